"""Binary and product quantization over REST: configuration, search, restart and changes."""

import random

import pytest

from vectron_tools.polling import wait_until
from vectron_tools.vectron_process import SMALL_THRESHOLDS

DIMENSION = 96
COUNT = 1300  # An index is quantized only once it has 1,024 vectors.
PATH = "/collections/quantized"
RANDOM = random.Random(1)
ROWS = [[round(RANDOM.gauss(0, 1), 3) for _ in range(DIMENSION)] for _ in range(COUNT + 5)]
QUERIES = ROWS[COUNT:]
BINARY = {"binary": {"always_ram": True}}
EVEN = {"must": [{"key": "even", "match": {"value": True}}]}


def call(server, method, path, body=None):
    code, response = server.http(method, PATH + path, body)
    assert code == 200, response
    return response["result"]


def search(server, query, **params):
    """Returns {id: score} for the ten nearest points that have even ids."""
    body = {"query": query, "filter": EVEN, "params": params}
    return {
        hit["id"]: hit["score"] for hit in call(server, "POST", "/points/query", body)["points"]
    }


def estimation_error(server):
    """Returns the mean absolute error of the scores that a search returns without rescoring.

    Fewer bits per dimension give a larger error, so the error shows which quantization is in use.
    """
    errors = []
    for query in QUERIES:
        for row, score in search(server, query, quantization={"rescore": False}).items():
            errors.append(abs(score - sum(a * b for a, b in zip(query, ROWS[row], strict=True))))
    return sum(errors) / len(errors)


def wait_for_estimation_error(server, low, high):
    wait_until(lambda: low <= estimation_error(server) <= high, f"an error of {low} to {high}")


def assert_finds_the_nearest(server, **params):
    wait_until(lambda: call(server, "GET", "")["status"] == "green", "the index")
    found = 0
    for query in QUERIES:
        exact = search(server, query, exact=True)
        (plan,) = server.plans("quantized", query=query, filter=EVEN, params=params)
        assert plan.startswith("hnsw" if server.env else "scan"), plan
        found += len(exact.items() & search(server, query, **params).items())
    assert found >= 0.95 * 10 * len(QUERIES)


@pytest.mark.parametrize("env", [{}, SMALL_THRESHOLDS], ids=["scan", "graph"])
def test_low_bit_codes_survive_a_restart_and_can_be_changed(make_server, env):
    server = make_server("--memory-limit-bytes=4GiB", env=env).start()
    vectors = {"size": DIMENSION, "distance": "Dot", "on_disk": True}
    call(server, "PUT", "", {"vectors": vectors, "quantization_config": BINARY, "shard_number": 1})
    assert call(server, "GET", "")["config"]["quantization_config"] == BINARY
    points = [{"id": i, "vector": ROWS[i], "payload": {"even": i % 2 == 0}} for i in range(COUNT)]
    call(server, "PUT", "/points", {"points": points})
    wait_for_estimation_error(server, 3, 15)
    assert_finds_the_nearest(server)
    assert_finds_the_nearest(server, quantization={"oversampling": 4})
    assert_finds_the_nearest(server, quantization={"ignore": True, "rescore": False})

    deleted = list(search(server, QUERIES[0]))
    call(server, "POST", "/points/delete", {"points": deleted})
    server.restart()
    wait_for_estimation_error(server, 3, 15)
    assert_finds_the_nearest(server)
    assert not search(server, QUERIES[0]).keys() & deleted
    # The index caches fewer vectors than there are.
    exact = {"query": QUERIES[0], "params": {"exact": True}, "explain": True}
    [explanation] = server.http("POST", PATH + "/points/query", exact)[1]["explanations"]
    assert 0 < explanation["vector_read_count"] <= COUNT

    for config, low, high in (
        ({"product": {"compression": "x8"}}, 0.3, 1.5),
        ({"scalar": {"type": "int8"}}, 0, 0.001),  # 8-bit codes are always rescored
    ):
        call(server, "PATCH", "", {"quantization_config": config})
        assert call(server, "GET", "")["config"]["quantization_config"] == config
        wait_for_estimation_error(server, low, high)
        assert_finds_the_nearest(server)


@pytest.mark.parametrize(("oversampling", "is_accepted"), [(0.5, False), (2, True), (3, False)])
def test_oversampling_is_limited(shared_server, oversampling, is_accepted):
    path = f"/collections/oversampling{oversampling}"
    limits = {"enabled": True, "search_max_oversampling": 2}
    settings = {"vectors": {"size": 2, "distance": "Dot"}, "strict_mode_config": limits}
    assert shared_server.http("PUT", path, settings)[0] == 200
    body = {"query": [1, 2], "params": {"quantization": {"oversampling": oversampling}}}
    status, response = shared_server.http("POST", path + "/points/query", body)
    assert (status == 200) == is_accepted, response
    assert status == 200 or "oversampling" in response["status"]["error"]
