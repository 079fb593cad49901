"""Requests stay within their budgets of instructions, allocations and system calls.

Unlike times, these counts barely depend on the machine or its load, so a loss of a few percent
shows. They cover a REST request from socket to socket, on one node. See budgets.toml.

`make check-costs` runs this file alone. Valgrind runs one thread at a time, so other tests would
stall the whole server whenever they preempt one of its low-priority threads.
"""

import http.client
import pathlib
import platform
import socket
import time
import tomllib

import numpy as np
import orjson
import pytest
from callgrind import Callgrind

from vectron_tools import vectron_process
from vectron_tools.polling import wait_until

BUDGETS = tomllib.loads(pathlib.Path(__file__).with_name("budgets.toml").read_text())
COLLECTION = "/collections/passages"
DIMENSION = 768
POINT_COUNT = 12_500  # just too many to be scanned
REQUEST_COUNT = 40
ROUND_COUNT = 4
# The threads that work on a request before it is answered. Indexing comes later.
READ_THREADS = ("http", "rest-codec", "search", "query")
WRITE_THREADS = (*READ_THREADS, "raft-step", "raft-log", "raft-apply")


def make_points(ids):
    """Returns points like a text model's, which vary along far fewer axes than they have."""
    axes = np.random.default_rng(0).normal(size=(24, DIMENSION)) / 100
    rng = np.random.default_rng(ids.start + 1)
    vectors = (rng.normal(size=(len(ids), len(axes))) @ axes).astype(np.float32)
    words = rng.zipf(1.3, size=(len(ids), 100))
    return [
        {
            "id": id_,
            "vector": vector,
            "payload": {"area": f"area {id_ % 4}", "text": " ".join(f"word{n}" for n in text)},
        }
        for id_, vector, text in zip(ids, vectors, words.tolist())
    ]


def encode(method, path, body):
    """Returns a request as one buffer, so that the server always needs as many reads for it."""
    data = orjson.dumps(body, option=orjson.OPT_SERIALIZE_NUMPY)
    head = f"{method} {COLLECTION}{path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(data)}"
    return f"{head}\r\n\r\n".encode() + data


def upsert(ids):
    return encode("PUT", "/points?wait=true", {"points": make_points(ids)})


def search(query, **members):
    body = {"query": query, "limit": 10, "with_payload": True, "params": {"hnsw_ef": 24}}
    return encode("POST", "/points/query", body | members)


def area_filter(number):
    return {"must": [{"key": "area", "match": {"value": f"area {number % 4}"}}]}


def send(server, requests):
    """Sends encoded requests over one connection, and returns the last response."""
    with socket.create_connection((server.host, server.http_port), timeout=600) as connection:
        for request in requests:
            connection.sendall(request)
            response = http.client.HTTPResponse(connection)
            response.begin()
            body = response.read()
            assert response.status == 200, body
    return orjson.loads(body)


def wait_idle(server):
    """Waits until indexing and compaction have finished."""

    def is_idle():
        before = server.cpu_seconds()
        time.sleep(1)
        return server.cpu_seconds() - before < 0.3

    wait_until(lambda: server.call("GET", COLLECTION)["status"] == "green", "the index", 600)
    wait_until(is_idle, "an idle server", 600)


@pytest.fixture(scope="module")
def traced(binary, tmp_path_factory):
    """A server with an indexed collection, and the Callgrind under which it runs."""
    system = platform.freedesktop_os_release()
    here = f"{system['ID']} {system.get('VERSION_ID')} {platform.machine()}"
    if here != BUDGETS["platform"] or binary.parent.name == "debug":
        pytest.skip(f"the budgets are for a release build on {BUDGETS['platform']}")

    directory = tmp_path_factory.mktemp("costs")
    files = (binary, directory / "data", directory / "server.log")
    with vectron_process.Server(*files).start() as server:
        vectors = {"size": DIMENSION, "distance": "Cosine"}
        server.call("PUT", COLLECTION, {"vectors": vectors, "shard_number": 1})
        # The shutdown saves this index as one segment. The segments of an index that is built on
        # demand depend on the timing of its merges.
        index = {"field_name": "area", "field_schema": "keyword"}
        server.call("PUT", f"{COLLECTION}/index?wait=true", index)
        send(server, (upsert(range(i, i + 2_500)) for i in range(0, POINT_COUNT, 2_500)))
        wait_idle(server)
        # This write makes the shutdown save the finished graph.
        send(server, [upsert(range(POINT_COUNT, POINT_COUNT + 1))])
        server.stop()

    # Valgrind's slowness must not cause work that depends on time.
    flags = vectron_process.flags(recall_cpu_percent=0, slow_request_ms=600_000)
    callgrind = Callgrind(directory)
    with vectron_process.Server(*files, flags, launcher=callgrind.launcher) as server:
        server.start(timeout_s=600)
        wait_idle(server)
        # Loads the payload index.
        server.call("POST", f"{COLLECTION}/points/count?timeout=600", {"filter": area_filter(0)})
        # A search starts to fill the cache of vectors.
        send(server, [search(make_points(range(1))[0]["vector"])])
        vector_bytes = 4 * DIMENSION * POINT_COUNT
        wait_until(
            lambda: server.metric("vectron_memory_cached_bytes") >= vector_bytes, "the cache", 600
        )
        wait_idle(server)
        callgrind.start(server.pid)
        yield server, callgrind
        server.kill9()


def check_costs(traced, name, threads, make_requests):
    """Sends `make_requests(round)` in several rounds, and compares their costs with the budget."""
    server, callgrind = traced

    def count(function, *arguments):
        start = time.monotonic()
        callgrind.take(threads)
        function(*arguments)
        return callgrind.take(threads), time.monotonic() - start

    send(server, make_requests(0))  # fills the caches
    rounds = []
    for number in range(1, ROUND_COUNT + 1):
        requests = list(make_requests(number))
        # Raft's threads also work without requests.
        idle, idle_s = count(time.sleep, 1 if threads == WRITE_THREADS else 0)
        busy, busy_s = count(send, server, requests)
        rounds.append(
            {key: (busy[key] - idle[key] * busy_s / idle_s) / len(requests) for key in busy}
        )
    # Background work raises a round's counts. A stall lowers them, because idle work that the
    # server never did is subtracted. So only a bound that every round misses is a failure.
    print()
    for key, entry in BUDGETS[name].items():
        low, *_, high = sorted(each[key] for each in rounds)
        message = f"{name} takes {low:,.1f} to {high:,.1f} {key}; its budget is {entry['budget']:,}"
        print(message)
        assert low <= entry["budget"] + entry["noise"], f"{message}: see {callgrind.directory}"
        # A count far below its budget would leave room for an unnoticed loss.
        assert high >= 0.9 * entry["budget"] - 2 * entry["noise"], f"{message}: lower it"


@pytest.mark.parametrize("name", ["search", "filtered_search"])
def test_search_stays_within_budget(traced, name):
    def make_requests(_, **members):
        for point in make_points(range(10**6, 10**6 + REQUEST_COUNT)):
            if name == "filtered_search":
                members["filter"] = area_filter(point["id"])
            yield search(point["vector"], **members)

    (explanation,) = send(traced[0], [next(make_requests(0, explain=True))])["explanations"]
    assert "hnsw" in explanation["plan"], explanation
    check_costs(traced, name, READ_THREADS, make_requests)


def test_upsert_stays_within_budget(traced):
    def make_requests(number):
        first = 2 * POINT_COUNT + number * REQUEST_COUNT
        return (upsert(range(id_, id_ + 1)) for id_ in range(first, first + REQUEST_COUNT))

    check_costs(traced, "upsert", WRITE_THREADS, make_requests)
