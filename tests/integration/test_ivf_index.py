"""The index beyond memory (ADR 96), and recall targets (ADR 97)."""

import grpc
import numpy as np
import pytest

from vectron_tools.polling import wait_until
from vectron_tools.vectron_process import SMALL_THRESHOLDS

MIB = 1 << 20
PATH = "/collections/c"
IVF = {"hnsw_config": {"kind": "ivf"}}
SLOW = {"timeout_s": 300, "interval_s": 0.2}


def make_rows(count, dimension, seed, rank=12):
    """Returns unit vectors that lie in a subspace, as embeddings nearly do."""
    basis = np.random.default_rng(0).standard_normal((rank, dimension), np.float32)
    rows = np.random.default_rng(seed).standard_normal((count, rank), np.float32) @ basis
    return rows / np.linalg.norm(rows, axis=1, keepdims=True)


def create(server, dimension, distance="Cosine", datatype="float32", **settings):
    vectors = {"size": dimension, "distance": distance, "datatype": datatype}
    server.call("PUT", PATH, {"vectors": vectors} | settings)


def upsert(server, rows, first=0, **extra):
    for begin in range(0, len(rows), 500):
        points = [
            {"id": i, "vector": row, "payload": {"tens": i % 10}}
            for i, row in enumerate(rows[begin : begin + 500].tolist(), first + begin)
        ]
        server.call("PUT", f"{PATH}/points", {"points": points} | extra)


def search(server, vector, **body):
    """Returns the hits, and how the first shard found them."""
    query = vector.tolist() if isinstance(vector, np.ndarray) else vector
    body |= {"query": query, "explain": True}
    status, response = server.http("POST", f"{PATH}/points/query", body)
    assert status == 200, response
    return response["result"]["points"], response["explanations"][0]


def recall(server, rows, queries, plan="ivf", ids=None, **body):
    """Returns the mean recall by inner product among `ids`, and checks the scores."""
    ids = np.arange(len(rows)) if ids is None else np.array(ids)
    found = 0
    for query in queries:
        hits, explanation = search(server, query, **body)
        assert explanation["plan"] == plan
        scores = rows @ query
        assert [hit["score"] for hit in hits] == pytest.approx(
            [scores[hit["id"]] for hit in hits], rel=1e-3, abs=1e-3
        )
        found += len({hit["id"] for hit in hits} & set(ids[np.argsort(-scores[ids])[:10]].tolist()))
    return found / 10 / len(queries)


def index_of(server):
    index = server.call("GET", PATH)["vector_indexes"][""]
    return index["kind"], index["reason"]


def wait_for_index(server, kind, reason):
    wait_until(lambda: index_of(server) == (kind, reason), f"the {kind} index", **SLOW)
    wait_until(lambda: server.call("GET", PATH)["status"] == "green", "the backlog", **SLOW)


def test_searches_see_every_write_through_crashes(server):
    rows, queries = make_rows(8_000, 32, 1), make_rows(30, 32, 2)
    create(server, 32, **IVF)
    assert index_of(server) == ("ivf", "pinned")
    for end in range(2_000, len(rows) + 1, 2_000):
        upsert(server, rows[end - 2_000 : end], end - 2_000)
        assert search(server, rows[end - 1])[0][0]["id"] == end - 1
        server.kill9() if end % 4_000 else server.stop()
        server.start()
        assert recall(server, rows[:end], queries) >= 0.95
    assert search(server, queries[0])[1]["index_reason"] == "pinned"

    only = {"must": [{"key": "tens", "match": {"value": 3}}]}
    assert recall(server, rows, queries, ids=range(3, len(rows), 10), filter=only) >= 0.95
    assert recall(server, rows, queries[:3], "scan", params={"exact": True}) == 1
    pages = [search(server, queries[0], offset=offset)[0] for offset in range(0, 50, 10)]
    assert len({hit["id"] for page in pages for hit in page}) == 50
    liked = {"recommend": {"positive": [1, 2], "negative": [3], "strategy": "best_score"}}
    hits, explanation = search(server, liked)
    assert explanation["plan"] == "ivf_from_examples"
    assert hits == search(server, liked, params={"exact": True})[0]

    server.call("POST", f"{PATH}/points/delete", {"filter": {"must_not": only["must"]}})
    server.call("POST", f"{PATH}/points/payload", {"payload": {"new": 1}, "filter": only})
    assert recall(server, rows, queries, ids=range(3, len(rows), 10)) >= 0.95


@pytest.mark.parametrize("datatype", ["float16", "uint8"])
def test_serves_every_datatype(server, datatype):
    rows = np.rint(make_rows(2_000, 24, 1) * 100 + 100)
    create(server, 24, "Dot", datatype, **IVF)
    upsert(server, rows)
    assert recall(server, rows, make_rows(20, 24, 2)) >= 0.95


def test_manhattan_stays_on_the_graph(server):
    create(server, 4, "Manhattan", **IVF)
    assert index_of(server) == ("hnsw", "only_kind")


def test_empty_field_returns_to_the_graph_when_it_is_unpinned(server):
    create(server, 4, **IVF)
    server.call("PATCH", PATH, {"hnsw_config": {"kind": "auto"}})
    wait_for_index(server, "hnsw", "fits_in_memory")


def test_kind_changes_online_and_survives_split_backup_and_erasure(make_server, tmp_path):
    backups = f"--backup-target=default={tmp_path}/backups"
    server = make_server(backups, env=SMALL_THRESHOLDS).start()
    rows, queries = make_rows(1_500, 16, 1), make_rows(20, 16, 2)
    create(server, 16)
    upsert(server, rows[:1_000])
    assert index_of(server) == ("hnsw", "fits_in_memory")
    server.call("PATCH", PATH, IVF)
    upsert(server, rows[1_000:], 1_000)
    wait_for_index(server, "ivf", "pinned")
    assert recall(server, rows, queries) >= 0.95

    server.admin("reshard", "--collection=c", "--shards", "2")
    wait_until(lambda: server.call("GET", PATH)["vector_indexes"][""]["ivf_shards_count"] == 2)
    server.call("POST", "/backups", {"name": "b"})
    server.call("DELETE", PATH)
    server.call("POST", f"{PATH}/purge", {})
    server.call("POST", "/backups/b/restore", {})
    assert recall(server, rows, queries) >= 0.95

    def files():
        return {path: path.stat().st_size for path in server.data_dir.rglob("*.ivf")}

    server.restart()
    before = files()
    server.call("POST", f"{PATH}/points/delete", {"points": list(range(100, 1_500))})
    server.admin("compact", "--collection=c")
    assert before and not before.keys() & files().keys()
    assert recall(server, rows[:100], queries) >= 0.95

    server.call("PATCH", PATH, {"hnsw_config": {"kind": "hnsw"}})
    wait_for_index(server, "hnsw", "pinned")
    wait_until(lambda: not files(), "the removal of the lists")


def test_tenants_of_any_size_see_only_their_points(server):
    rows = make_rows(6_050, 16, 1)
    create(server, 16, sharding_method="custom", **IVF)
    for key in ("large", "small"):
        server.call("PUT", f"{PATH}/shards", {"shard_key": key})
    upsert(server, rows[:6_000], shard_key="large")
    upsert(server, rows[6_000:], 6_000, shard_key="small")
    queries, params = make_rows(20, 16, 2), {"hnsw_ef": 64}
    assert recall(server, rows, queries, ids=range(6_000), shard_key="large", params=params) >= 0.95
    assert recall(server, rows, queries, "scan", range(6_000, 6_050), shard_key="small") == 1


@pytest.mark.parametrize("damage", ["codes", "directory"])
def test_damaged_files_are_repaired(server, damage):
    rows, queries = make_rows(3_000, 16, 1), make_rows(20, 16, 2)
    create(server, 16, **IVF)
    upsert(server, rows)
    wait_for_index(server, "ivf", "pinned")
    server.stop()
    path = max(server.data_dir.rglob("*.ivf"), key=lambda path: path.stat().st_size)
    content = bytearray(path.read_bytes())
    content[len(content) // 2 if damage == "codes" else -20] ^= 1
    path.write_bytes(content)
    server.start()
    assert recall(server, rows, queries, params={"hnsw_ef": 1_000}) == 1
    wait_until(lambda: not path.exists(), "the removal of the file", **SLOW)


def store(server, grpc_api, rows):
    """Writes without retries, so that a refusal fails the test."""
    v1 = grpc_api.messages
    with grpc.insecure_channel(server.grpc_address) as channel:
        stub = grpc_api.stub(channel)
        for first in range(0, len(rows), 100):
            points = [
                v1.Point(id=v1.PointId(number=i), vector=row)
                for i, row in enumerate(rows[first : first + 100].tolist(), first)
            ]
            stub.StoreVector(v1.StoreVectorRequest(collection="c", points=points), timeout=120)


# Without quantization, a graph needs its vectors in memory.
WIDE_GRAPH = {"hnsw_config": {"m": 4, "ef_construct": 8}, "quantization_config": "Disabled"}


def test_collection_outgrows_memory_and_returns_to_the_graph(make_server, grpc_api):
    limit = 192 * MIB
    rows, queries = make_rows(24_000, 2_048, 1), make_rows(20, 2_048, 2)
    server = make_server(f"--memory-limit-bytes={limit}").start()
    create(server, 2_048, **WIDE_GRAPH)
    store(server, grpc_api, rows)
    wait_for_index(server, "ivf", "exceeds_memory")
    assert server.memory_bytes("VmHWM") - server.memory_bytes("RssFile") < limit
    server.restart()
    assert recall(server, rows, queries) >= 0.95
    assert index_of(server) == ("ivf", "exceeds_memory")

    server.call("POST", f"{PATH}/points/delete", {"points": list(range(100, len(rows)))})
    wait_for_index(server, "hnsw", "fits_in_memory")
    assert search(server, rows[7])[0][0]["id"] == 7


def test_graph_that_no_longer_fits_is_replaced_at_startup(make_server, grpc_api):
    rows = make_rows(16_000, 2_048, 1)
    server = make_server().start()
    create(server, 2_048, **WIDE_GRAPH)
    store(server, grpc_api, rows)
    server.stop()
    server.args = [*server.args, "--memory-limit-bytes=128MiB"]
    server.start(timeout_s=300)
    wait_for_index(server, "ivf", "exceeds_memory")
    assert recall(server, rows, make_rows(20, 2_048, 2)) >= 0.95
    assert server.memory_bytes("VmHWM") - server.memory_bytes("RssFile") < 128 * MIB


@pytest.mark.parametrize("kind", ["hnsw", "ivf"])
def test_effort_follows_the_recall_target(make_server, kind):
    server = make_server(env=SMALL_THRESHOLDS).start()
    # Easy data exceeds any target.
    size = 128
    rows = make_rows(3_000, size, 1, rank=size)
    create(server, size, hnsw_config={"kind": kind, "recall": 0.8})
    upsert(server, rows)
    wait_for_index(server, kind, "pinned")

    def ef(**params):
        return search(server, rows[0], params=params)[1]["ef"]

    # Stored vectors are easy queries, and the threshold leaves no hit. Neither lowers the effort.
    first_ef = ef()
    for row in rows[:200]:
        search(server, row)
        search(server, row, score_threshold=2)
    assert ef() >= first_ef
    assert ef(recall=0.5) <= ef() < ef(recall=0.99)
    held_out = make_rows(300, size, 10_000, rank=size)
    assert 0.75 <= recall(server, rows, held_out, kind) < 0.97
    assert recall(server, rows, held_out, kind, params={"recall": 0.98}) >= 0.95
    assert ef(hnsw_ef=33) == 33

    body = {"query": rows[0].tolist(), "params": {"recall": 0.9, "hnsw_ef": 10}}
    assert server.http("POST", f"{PATH}/points/query", body)[0] == 400
    server.call("PATCH", PATH, {"strict_mode_config": {"enabled": True, "search_max_hnsw_ef": 64}})
    assert server.http("POST", f"{PATH}/points/query", body | {"params": {"recall": 1}})[0] == 400
    assert ef() > 0
