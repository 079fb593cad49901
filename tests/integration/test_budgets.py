"""Work and memory budgets bound expensive requests, and do not reject cheap ones."""

import concurrent.futures
import os
import pathlib
import random

import grpc
import pytest
from qdrant_client import grpc as pb

from vectron_tools import expensive_requests as expensive


def has_sanitizer(server):
    return "san.so" in pathlib.Path(f"/proc/{server.pid}/maps").read_text()


def send_expensive_grpc_requests(server, grpc_api):
    """Asserts that each request is rejected for exceeding its work or memory budget."""
    v1 = grpc_api.messages
    name = expensive.COLLECTION.rpartition("/")[2]
    large = {"id": {"num": expensive.LARGE_IDS[-1]}}
    queries = {
        "multivector": [{"query": {"nearest": large}, "using": "multi"}],
        "examples": [{"query": {"recommend": {"positive": [large] * 5_000}}, "using": "multi"}],
        "batch": [{"limit": 2**32 - 1}] * 1_000,
    }
    requests = {
        case: (
            "/qdrant.Points/QueryBatch",
            pb.QueryBatchPoints(collection_name=name, query_points=batch).SerializeToString(),
        )
        for case, batch in queries.items()
    }
    # These messages need far more memory once parsed than on the wire, where an empty submessage
    # takes two bytes and an unknown field takes three.
    search = "/vectron.v1.Vectron/Search"
    empty_query = v1.SearchRequest(queries=[{}]).SerializeToString()
    requests["empty submessages"] = search, empty_query * 4_000_000
    requests["unknown fields"] = search, b"\xc2\x3e\x00" * 4_000_000
    options = [("grpc.max_send_message_length", -1)]
    with grpc.insecure_channel(server.grpc_address, options=options) as channel:
        for case, (method, message) in requests.items():
            with pytest.raises(grpc.RpcError) as raised:
                channel.unary_unary(method)(message, timeout=60)
            assert "budget" in raised.value.details(), (case, raised.value)


def test_expensive_requests_stay_within_budget_and_do_not_block_others(make_server, grpc_api):
    """Set VECTRON_EXPENSIVE_SEED to vary the request sizes and the sample of filtered requests."""
    rng = random.Random(os.environ.get("VECTRON_EXPENSIVE_SEED", "1"))
    server = make_server(
        "--read-work-max",
        "50000000",
        "--write-scan-bytes-max",
        "4MiB",
        "--total-request-memory-bytes-max",
        "64MiB",
    ).start()
    expensive.load(server, shard_number=2)
    requests = expensive.unfiltered(rng) + rng.sample(expensive.filtered(rng), 12)
    rng.shuffle(requests)

    def send(request):
        code, response = server.http(request.method, request.path, request.body)
        error = "" if code == 200 else response["status"]["error"]
        hit_limit = code == 400 and ("budget" in error or "bytes of payload" in error)
        assert code in (200, 429) or hit_limit, (request.name, request.path, code, error)

    before = server.memory_bytes("VmHWM")
    with expensive.Probe([server]), concurrent.futures.ThreadPoolExecutor(3) as clients:
        list(clients.map(send, requests))
        send_expensive_grpc_requests(server, grpc_api)
    if not has_sanitizer(server):
        assert server.memory_bytes("VmHWM") - before < 700 << 20
    # Check that the failed requests have released their memory: a large query must still succeed.
    assert (
        server.http(
            "POST", expensive.COLLECTION + "/points/query", {"limit": 1_000, "with_payload": True}
        )[0]
        == 200
    )


@pytest.mark.parametrize("shard_count", [1, 3])
def test_only_selected_fields_and_existing_points_count_toward_budgets(make_server, shard_count):
    server = make_server(
        "--response-bytes-max", "64KiB", "--request-memory-bytes-max", "1MiB"
    ).start()
    server.http(
        "PUT",
        "/collections/c",
        {"vectors": {"size": 2, "distance": "Dot"}, "shard_number": shard_count},
    )

    def call(route, body, method="POST"):
        code, response = server.http(method, "/collections/c/points" + route, body)
        assert code == 200, response
        return response["result"]

    ids = list(range(70))
    call(
        "",
        {
            "points": [
                {"id": i, "vector": [-i, 1], "payload": {"k": i, "blob": "x" * 20_000}} for i in ids
            ]
        },
        "PUT",
    )
    nearest = {"query": [1, 0], "limit": 10_000}
    for selector in ({"with_payload": ["k"]}, {"with_payload": {"exclude": ["blob"]}}):
        groups = call("/query/groups", nearest | selector | {"group_by": "k"})["groups"]
        for points in (
            call("", selector | {"ids": ids}),
            call("/scroll", selector | {"limit": 100_000})["points"],
            call("/scroll", selector | {"limit": 100_000, "order_by": "k"})["points"],
            call("/query", selector | nearest)["points"],
            call(
                "/query",
                selector
                | {
                    "prefetch": nearest | {"limit": 100_000},
                    "limit": 100,
                    "query": {"formula": {"neg": "k"}},
                },
            )["points"],
            [group["hits"][0] for group in groups],
        ):
            assert [point["payload"] for point in points] == [{"k": i} for i in ids]
    single = nearest | {"filter": {"must": [{"has_id": [1]}]}}
    fused = {"prefetch": single, "query": {"fusion": "rrf"}}
    for query in (single, fused, {"filter": single["filter"]}):
        results = call("/query/batch", {"searches": [query | {"with_payload": ["k"]}] * 101})
        assert [result["points"][0]["payload"] for result in results] == [{"k": 1}] * 101

    # A page that exceeds the memory budget is read in parts.
    for first in range(0, 10_000, 2_000):
        call("", {"points": [{"id": first + i, "vector": {}} for i in range(2_000)]}, "PUT")
    page = call("/scroll", {"limit": 100_000})
    assert [point["id"] for point in page["points"]] == list(range(10_000))
    assert page["next_page_offset"] is None


def test_large_limits_are_accepted_within_the_budgets(make_server):
    server = make_server("--batch-queries-max", "8").start()
    config = {
        "vectors": {"size": 2, "distance": "Euclid"},
        "shard_number": 2,
        "hnsw_config": {"m": 4, "ef_construct": 8},
    }
    server.http("PUT", "/collections/c", config)

    def call(route, body, method="POST"):
        code, response = server.http(method, "/collections/c/points" + route, body)
        assert code == 200, response
        return response["result"]

    def query(body):
        return [point["id"] for point in call("/query", body)["points"]]

    ids = list(range(17_000))
    call("", {"points": [{"id": i, "vector": [i, 0]} for i in ids]}, "PUT")
    assert [point["id"] for point in call("", {"ids": ids})] == ids
    exact = {"query": [-1, 0], "params": {"exact": True}}
    assert query(exact | {"offset": 16_500, "limit": 10**12}) == ids[16_500:]
    assert query({"query": [-1, 0], "offset": 10**9}) == []
    mmr = {"nearest": [-1, 0], "mmr": {"diversity": 1, "candidates_limit": 10**9}}
    assert query({"query": mmr, "limit": 2}) == [0, ids[-1]]
    assert query(exact | {"query": {"recommend": {"positive": [0] * 2_000}}, "limit": 1}) == [1]

    matrix = {"sample": 10**9, "limit": 10**9, "filter": {"must": [{"has_id": ids[:20]}]}}
    pairs = call("/search/matrix/pairs", matrix)["pairs"]
    assert sorted((pair["a"], pair["b"], round(pair["score"])) for pair in pairs) == [
        (a, b, abs(a - b)) for a in range(20) for b in range(20) if a != b
    ]
    call("/delete", {"points": ids})
    assert call("/count", {}) == {"count": 0}


@pytest.mark.parametrize("has_explicit_index", [False, True])
def test_text_index_with_many_terms_stays_within_the_memory_limit(make_server, has_explicit_index):
    server = make_server("--memory-limit-bytes", "256MiB").start()
    if has_sanitizer(server):
        pytest.skip("a sanitizer's own memory exceeds the limit")
    server.http(
        "PUT", "/collections/c", {"vectors": {"size": 2, "distance": "Dot"}, "shard_number": 1}
    )
    if has_explicit_index:
        server.http("PUT", "/collections/c/index", {"field_name": "t", "field_schema": "text"})
    rng = random.Random(1)
    points = [
        {
            "id": i,
            "vector": {},
            "payload": {"t": rng.randbytes(400_000).hex(" ", 3) + " needle" * (i % 2)},
        }
        for i in range(8)
    ]
    assert server.http("PUT", "/collections/c/points", {"points": points})[0] == 200
    for _ in range(2):
        _, response = server.http(
            "POST",
            "/collections/c/points/count",
            {"filter": {"must": {"key": "t", "match": {"text": "needle"}}}},
        )
        assert response["result"] == {"count": 4}
        assert server.memory_bytes("VmHWM") - server.memory_bytes("RssFile") < 256 << 20
        server.restart()


def test_requests_that_expand_when_decoded_are_rejected(make_server):
    server = make_server("--total-request-memory-bytes-max", "16MiB").start()
    paths = ["k" + ".a" * 400] * 600

    def batch(query):
        return "query/batch", {"searches": [{"prefetch": {"query": [1]}, "query": query}] * 500}

    # The collection does not exist, so only the decoder can exceed the memory budget.
    for route, body in [
        ("payload/delete", {"points": [1], "keys": paths}),
        ("count", {"filter": {"must": [{"is_null": {"key": path}} for path in paths]}}),
        ("batch", {"operations": [{"delete": {"points": [1] * 1_000}}] * 1_000}),
        batch({"formula": {"sum": paths[:2]}}),
        batch({"formula": {"sum": [1] * 500}}),
        batch({"recommend": {"positive": [1] * 500}}),
        ("batch", {"operations": [{"upsert": {"batch": {"vectors": [[]] * 200_000}}}]}),
        ("query", {"query": {"formula": {"sum": [1] * 500_000}}}),
    ]:
        code, response = server.http("POST", "/collections/c/points/" + route, body)
        assert code == 400 and "memory budget" in response["status"]["error"], (route, response)
