"""The original vectors are a cache: a collection may have more of them than fit into memory."""

import grpc
import numpy
import pytest

from vectron_tools.polling import wait_until
from vectron_tools.vectron_process import SMALL_THRESHOLDS

MIB = 1 << 20
PATH = "/collections/c"
BATCH = 250
SLOW = {"timeout_s": 600, "interval_s": 0.2}


def make_rows(count, dimension, seed):
    """Returns unit vectors that lie near a subspace of 12 dimensions, as embeddings do."""
    basis = numpy.random.default_rng(0).standard_normal((12, dimension), numpy.float32)
    rows = numpy.random.default_rng(seed).standard_normal((count, 12), numpy.float32) @ basis
    return rows / numpy.linalg.norm(rows, axis=1, keepdims=True)


def load(server, grpc_api, rows):
    """Creates a collection that keeps its graph. Retries writes while the node is overloaded."""
    v1 = grpc_api.messages
    vectors = {"size": rows.shape[1], "distance": "Cosine"}
    graph = {"kind": "hnsw", "m": 8, "ef_construct": 32}  # These rows need no better one.
    server.call("PUT", PATH, {"vectors": vectors, "hnsw_config": graph})

    def store(request):
        try:
            return stub.StoreVector(request, timeout=120) is not None
        except grpc.RpcError as error:
            assert error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED, error
            return False

    with grpc.insecure_channel(server.grpc_address) as channel:
        stub = grpc_api.stub(channel)
        for first in range(0, len(rows), BATCH):
            points = [
                v1.Point(id=v1.PointId(number=first + i), vector=row)
                for i, row in enumerate(rows[first : first + BATCH].tolist())
            ]
            request = v1.StoreVectorRequest(collection="c", points=points)
            wait_until(lambda request=request: store(request), "an accepted write", **SLOW)
    wait_until(lambda: server.call("GET", PATH)["status"] == "green", "the index", **SLOW)


def check_searches(server, rows, query_count):
    """Checks plans, scores and recall. Returns the number of vectors read from the store."""
    found = read_count = 0
    for query in make_rows(query_count, rows.shape[1], seed=2):
        body = {"query": query.tolist(), "explain": True}
        status, response = server.http("POST", PATH + "/points/query", body, timeout_s=600)
        assert status == 200, response
        assert {each["plan"] for each in response["explanations"]} == {"hnsw"}
        read_count += sum(each["vector_read_count"] for each in response["explanations"])
        scores = rows @ query
        hits = {hit["id"]: hit["score"] for hit in response["result"]["points"]}
        assert list(hits.values()) == pytest.approx(scores[list(hits)], abs=1e-5)
        found += len(hits.keys() & set(numpy.argsort(-scores)[:10].tolist()))
    assert found >= 0.95 * 10 * query_count
    return read_count


def test_more_vector_bytes_than_the_memory_limit_are_loaded_and_searched(make_server, grpc_api):
    limit = 256 * MIB
    # 320 MiB, about three times what the limit leaves for data. The codes take a quarter of that.
    rows = make_rows(20_480, 4096, seed=1)
    server = make_server("--memory-limit-bytes", str(limit)).start()
    load(server, grpc_api, rows)
    for _ in range(2):
        assert check_searches(server, rows, 30) > 0
        assert server.memory_bytes("VmHWM") - server.memory_bytes("RssFile") < limit
        server.restart()


def test_cache_fills_after_a_restart_and_is_not_counted_as_used(make_server, grpc_api):
    rows = make_rows(12_000, 1024, seed=1)
    server = make_server().start()
    load(server, grpc_api, rows)
    assert check_searches(server, rows, 5) == 0
    server.restart()
    check_searches(server, rows, 5)
    wait_until(lambda: server.metric("vectron_memory_cached_bytes") == rows.nbytes, "a full cache")
    assert check_searches(server, rows, 5) == 0
    wait_until(lambda: 0 < server.metric("vectron_index_bytes") < rows.nbytes / 2, "the index size")


def test_results_are_exact_while_vectors_are_evicted_and_read_again(make_server, grpc_api):
    rows = make_rows(500, 64, seed=1)
    server = make_server(env=SMALL_THRESHOLDS).start()
    load(server, grpc_api, rows)
    wait_until(lambda: check_searches(server, rows, 5) == 0, "a full cache")
    wait_until(lambda: check_searches(server, rows, 5) > 0, "an eviction")
    wait_until(lambda: check_searches(server, rows, 5) == 0, "a full cache")
