"""A graph needs only its links and codes in memory, and chooses the width of those (ADR 110)."""

import grpc
import numpy
import pytest
from google.protobuf.wrappers_pb2 import BytesValue

from vectron_tools.polling import wait_until
from vectron_tools.vectron_process import SMALL_THRESHOLDS

MIB = 1 << 20
PATH = "/collections/c"
BATCH = 100
EIGHT_BITS = {"scalar": {"type": "int8"}}
SLOW = {"timeout_s": 600, "interval_s": 0.2}


def make_rows(count, dimension, seed):
    """Returns unit vectors that lie near a subspace of 12 dimensions, as embeddings do."""
    basis = numpy.random.default_rng(0).standard_normal((12, dimension), numpy.float32)
    rows = numpy.random.default_rng(seed).standard_normal((count, 12), numpy.float32) @ basis
    return rows / numpy.linalg.norm(rows, axis=1, keepdims=True)


def load(server, grpc_api, rows, quantization=EIGHT_BITS):
    """Creates and fills a collection that keeps its graph."""
    vectors = {"size": rows.shape[1], "distance": "Cosine"}
    graph = {"kind": "hnsw", "m": 8, "ef_construct": 32}  # These rows need no better one.
    server.call(
        "PUT", PATH, {"vectors": vectors, "hnsw_config": graph, "quantization_config": quantization}
    )
    store(server, grpc_api, rows)


def store(server, grpc_api, rows):
    """Retries writes while the node is overloaded, and waits for the index."""
    v1 = grpc_api.messages

    def point_of(number):
        # A packed field has the encoding of bytes, which spares converting each float.
        packed = BytesValue(value=rows[number].astype("<f4").tobytes()).SerializeToString()
        point = v1.Point.FromString(bytes([v1.Point.VECTOR_FIELD_NUMBER << 3 | 2]) + packed[1:])
        point.id.number = number
        return point

    def send(request):
        try:
            return stub.StoreVector(request, timeout=120) is not None
        except grpc.RpcError as error:
            assert error.code() == grpc.StatusCode.RESOURCE_EXHAUSTED, error
            return False

    with grpc.insecure_channel(server.grpc_address) as channel:
        stub = grpc_api.stub(channel)
        for first in range(0, len(rows), BATCH):
            points = [point_of(i) for i in range(first, min(first + BATCH, len(rows)))]
            request = v1.StoreVectorRequest(collection="c", points=points)
            wait_until(lambda request=request: send(request), "an accepted write", **SLOW)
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

    def unaccounted_bytes():
        parts = ["index", "store_block_cache", "store_write_buffer", "store_table_reader"]
        parts += ["memory_free_heap", "memory_other"]
        accounted = sum(server.metric(f"vectron_{part}_bytes") for part in parts)
        return server.metric("vectron_memory_used_bytes") - accounted

    wait_until(lambda: abs(unaccounted_bytes()) < 1 << 20, "parts that add up")


def test_results_are_exact_while_vectors_are_evicted_and_read_again(make_server, grpc_api):
    rows = make_rows(500, 64, seed=1)
    server = make_server(env=SMALL_THRESHOLDS).start()
    load(server, grpc_api, rows)
    wait_until(lambda: check_searches(server, rows, 5) == 0, "a full cache")
    wait_until(lambda: check_searches(server, rows, 5) > 0, "an eviction")
    wait_until(lambda: check_searches(server, rows, 5) == 0, "a full cache")


def codes_of(server):
    index = server.call("GET", PATH)["vector_indexes"][""]
    assert index["kind"] == "hnsw"
    return index["codes"]["bits"], index["codes"]["reason"]


def test_default_codes_follow_the_vectors_and_a_setting_wins(make_server, grpc_api):
    rows = make_rows(1_500, 512, seed=1)
    server = make_server(env=SMALL_THRESHOLDS).start()
    load(server, grpc_api, rows, quantization=None)
    assert server.call("GET", PATH)["config"]["quantization_config"] is None
    wait_until(lambda: codes_of(server)[0] < 8, "narrow codes")
    chosen = codes_of(server)
    assert chosen[1] == "keeps_recall"
    assert check_searches(server, rows, 20) > 0
    server.restart()
    assert codes_of(server) == chosen

    server.call("PATCH", PATH, {"quantization_config": EIGHT_BITS})
    wait_until(lambda: codes_of(server) == (8, "configured"), "the configured codes")
    server.call("PATCH", PATH, {"quantization_config": "Auto"})
    wait_until(lambda: "codes" in server.call("GET", PATH)["vector_indexes"][""], "a new graph")
    wait_until(lambda: codes_of(server) == chosen, "narrow codes again")
    check_searches(server, rows, 20)


def test_graph_gets_narrower_codes_instead_of_ivf_when_memory_is_short(make_server, grpc_api):
    # These take 100 MiB. Because of the near-duplicates, they keep 8 bits while there is room.
    rows = numpy.round(128 + 1_500 * make_rows(12_800, 8_192, seed=1)).clip(0, 254)
    rows[-900:] = rows[-1] + (numpy.random.default_rng(2).random((900, 8_192)) < 0.05)
    small, large = ["--memory-limit-bytes=160MiB"], ["--memory-limit-bytes=2GiB"]
    server = make_server().start()
    common = server.args
    graph = {"m": 8, "ef_construct": 16}
    vectors = {"size": rows.shape[1], "distance": "Euclid", "datatype": "uint8"}
    server.call("PUT", PATH, {"vectors": vectors, "hnsw_config": graph})

    def restart_with(limit):
        server.stop()
        server.args = [*common, *limit]
        server.start(timeout_s=300)

    def wait_for_codes(reason):
        def has_codes():
            found = server.call("POST", f"{PATH}/points/query", {"query": rows[7].tolist()})
            assert found["points"][0]["id"] == 7
            return codes_of(server)[1] == reason

        wait_until(has_codes, f"codes that are {reason}", **SLOW)

    restart_with(small)
    store(server, grpc_api, rows)
    wait_for_codes("exceeds_memory")
    restart_with(large)
    wait_for_codes("lossless")
    # Loading 8 bits would end between the soft limit and the high watermark, then above both.
    for limit in ["--memory-limit-bytes=170MiB", "--memory-limit-bytes=128MiB"]:
        restart_with([limit])
        assert codes_of(server) == (4, "exceeds_memory")
        wait_for_codes("exceeds_memory")
        assert server.call("GET", PATH)["status"] == "green"
        server.kill9()  # The checkpoint keeps its 8 bits.
    assert "rebuilding" not in server.log()
