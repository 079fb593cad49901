"""An export followed by an import reproduces the collection."""

import json
import uuid

import grpc
import numpy as np
import pyarrow.parquet as pq
import pytest
from data_support import Tool, block_after, grpc_proxy, rest

from vectron_tools import local_cluster
from vectron_tools.polling import wait_until

# Negative zero, the smallest subnormal, and both signs of a float32 that changes if its shortest
# decimal form is parsed as a float64 and then rounded to float32.
SPECIAL_FLOATS = np.array([0x80000000, 1, 0x15AE43FD, 0x95AE43FD], np.uint32).view(np.float32)
PAYLOADS = [
    "",
    "{}",
    '{"n":null,"a":[1,1.0,-0.0,1E2,null],"z":{"é":"\\u00e9\\n😀"}}',
    '{"big": 123456789012345678901234567890, "fine": 0.1234567890123456789012345}',
    '{"max":18446744073709551615,"city":"Oslo"}',
]
IDS = [0, 2**64 - 1, str(uuid.UUID(int=7)), "7", 'a "key"\n', *range(1, 56)]


@pytest.fixture(scope="module")
def call(shared_server, grpc_api):
    """Yields call(method, **fields), a gRPC client that shares no code with the export tool."""
    with grpc.insecure_channel(shared_server.grpc_address) as channel:
        stub = grpc_api.stub(channel)
        yield lambda method, **fields: getattr(stub, method)(
            getattr(grpc_api.messages, f"{method}Request")(**fields), timeout=30
        )


def id_message(value):
    return {"number": value} if isinstance(value, int) else {"text": value}


def make_point(number, rng):
    def floats(count):
        return (rng.standard_normal(count) * 10.0 ** rng.integers(-30, 15, count)).tolist()

    named = [
        {"name": "a.b", "values": rng.random(3).tolist()},
        {"name": "words", "indices": [3, 2**32 - 1][: number % 3], "values": floats(number % 3)},
        {"name": "tokens", "values": floats(2 * (1 + number % 3)), "vector_count": 1 + number % 3},
    ]
    return {
        "id": id_message(IDS[number]),
        "vector": [] if number % 7 == 6 else floats(4) if number else SPECIAL_FLOATS.tolist(),
        "vectors": [vector for bit, vector in enumerate(named) if (number + 1) >> bit & 1],
        "payload": PAYLOADS[number % len(PAYLOADS)],
    }


@pytest.fixture(scope="module")
def original(shared_server, call):
    """The name of a collection that uses every kind of id, vector and setting."""
    hnsw = {"m": 8, "ef_construction": 50, "ef_search": 77}
    vectors = [
        {"dimension": 4, "metric": "METRIC_L2", "quantization": "QUANTIZATION_NONE"},
        {"name": "a.b", "dimension": 3, "metric": "METRIC_COSINE", "hnsw": hnsw, "on_disk": True},
        {"name": "words", "kind": "VECTOR_KIND_SPARSE", "idf_weighting": True},
        {"name": "tokens", "kind": "VECTOR_KIND_MULTI", "dimension": 2, "metric": "METRIC_DOT"},
    ]
    call("CreateCollection", config={"name": "original", "vectors": vectors, "shard_count": 2})
    rng = np.random.default_rng(1)
    call("StoreVector", collection="original", points=[make_point(n, rng) for n in range(len(IDS))])
    for name, ids in {"some": IDS[:5], "empty": [], "paged": range(20)}.items():
        ids = {"ids": list(map(id_message, ids))}
        call("ChangeIdSet", collection="original", name=name, replace=ids)
    text = {"type": "text", "tokenizer": "prefix", "min_token_len": 2, "lowercase": False}
    for field, schema in {"city": "keyword", "z.é": text}.items():
        body = {"field_name": field, "field_schema": schema}
        rest(shared_server, "PUT", "/collections/original/index?wait=true", body)
    limits = {"enabled": True, "max_query_limit": 7, "upsert_max_batchsize": 1, "max_timeout": 5}
    body = {"metadata": {"model": "m", "n": 10**30}, "strict_mode_config": limits}
    rest(shared_server, "PATCH", "/collections/original", body)
    return "original"


def contents(call, name):
    """Returns the client-visible state. Points are serialized so that floats compare bitwise."""
    collection = call("GetCollection", name=name).collection
    for field in ("id", "shards", "created_at_ms"):
        collection.ClearField(field)
    collection.config.ClearField("name")
    collection.config.vectors.sort(key=lambda vector: vector.name)
    select = {"payload": True, "vectors": True}
    ids = list(map(id_message, IDS))
    points = call("GetVectors", collection=name, ids=ids, select=select).points
    for point in points:
        point.ClearField("version")
        point.vectors.sort(key=lambda vector: vector.name)
    id_sets = {}
    for id_set in call("ListIdSets", collection=name).id_sets:
        page = call("ScrollIdSet", collection=name, name=id_set.name, limit=7)
        id_sets[id_set.name] = id_set.count, list(page.ids)
    count = call("Count", collection=name).count
    return collection, count, [point.SerializeToString() for point in points], id_sets


@pytest.mark.parametrize("file_format", ["parquet", "jsonl", "npy"])
def test_round_trip_is_exact(tool, call, original, file_format, tmp_path):
    summary = tool.ok("export", original, "out", "--format", file_format, "--part-bytes", 8000)
    assert summary["written"] == len(IDS) and summary["verified"]
    assert len(list(tmp_path.glob(f"out/points-*.{file_format}"))) > 1
    assert tool.ok("import", file_format, "out")["written"] == len(IDS)
    assert contents(call, file_format) == contents(call, original)
    assert [path.name for path in tmp_path.iterdir()] == ["out"]
    assert "not empty" in tool.fails("export", original, "out", "--format", file_format)


@pytest.mark.parametrize("file_format", ["parquet", "jsonl", "npy"])
def test_empty_collection_and_unnamed_multivector(tool, shared_server, file_format):
    name = f"multi_{file_format}"
    vectors = {"size": 2, "distance": "Dot", "multivector_config": {"comparator": "max_sim"}}
    rest(shared_server, "PUT", f"/collections/{name}", {"vectors": vectors})
    assert tool.ok("export", name, "empty", "--format", file_format)["written"] == 0
    assert tool.ok("import", f"{name}_copy", "empty")["written"] == 0
    point = {"id": 1, "vector": [[1, 2], [3, 4]], "payload": {}}
    rest(shared_server, "PUT", f"/collections/{name}/points", {"points": [point]})
    tool.ok("export", name, "one", "--format", file_format)
    tool.ok("import", f"{name}_copy", "one", "--append")
    assert rest(shared_server, "GET", f"/collections/{name}_copy/points/1") == point


@pytest.mark.parametrize("file_format", ["parquet", "jsonl", "npy"])
def test_collection_without_vectors(tool, shared_server, stored_points, file_format):
    name, point = f"payloads_{file_format}", {"vector": {}, "payload": {"a": 1}}
    rest(shared_server, "PUT", f"/collections/{name}", {"vectors": {}})
    rest(shared_server, "PUT", f"/collections/{name}/points", {"points": [point | {"id": 1}]})
    tool.ok("export", name, "out", "--format", file_format)
    tool.ok("import", f"{name}_copy", "out")
    assert stored_points(shared_server, f"{name}_copy") == {1: point}


def test_tuning_hints_are_kept(tool, shared_server):
    scalar = {"scalar": {"type": "int8", "quantile": 0.99}}
    settings = {
        "vectors": {"a": {"size": 2, "distance": "Dot", "hnsw_config": {"payload_m": 8}}},
        "sparse_vectors": {"b": {"index": {"full_scan_threshold": 5}}},
        "hnsw_config": {"m": 0, "payload_m": 16},
        "optimizers_config": {"indexing_threshold": 123},
        "wal_config": {"wal_capacity_mb": 64},
        "quantization_config": scalar,
        "on_disk_payload": False,
    }
    rest(shared_server, "PUT", "/collections/hints", settings)
    rest(shared_server, "PATCH", "/collections/hints", {"params": {"read_fan_out_factor": 2}})
    tool.ok("export", "hints", "out")
    tool.ok("import", "hints_copy", "out")
    config = rest(shared_server, "GET", "/collections/hints_copy")["config"]
    assert config == rest(shared_server, "GET", "/collections/hints")["config"]
    assert config["hnsw_config"]["m"] == 0 and config["quantization_config"] == scalar


def test_one_exported_parquet_file_can_be_imported(tool, shared_server, stored_points, original):
    tool.ok("export", original, "out")
    tool.ok("import", "one_part", "out/points-00000.parquet", "--distance", "Dot")
    assert stored_points(shared_server, "one_part").keys() == set(IDS)


def test_id_set_larger_than_one_request(tool, shared_server):
    rest(shared_server, "PUT", "/collections/sets", {"vectors": {"size": 1, "distance": "Dot"}})
    rest(shared_server, "PUT", "/collections/sets/id-sets/large", {"ids": list(range(10_050))})
    tool.ok("export", "sets", "out")
    tool.ok("import", "sets_copy", "out")
    assert rest(shared_server, "GET", "/collections/sets_copy/id-sets/large")["count"] == 10_050


def test_killed_export_resumes(tool, shared_server, call, original, tmp_path):
    manifest = tmp_path / "out" / "manifest.json"

    def has_three_parts():
        return manifest.exists() and len(json.loads(manifest.read_text())["parts"]) == 3

    arguments = ["export", original, "out", "--part-bytes", 1]
    with grpc_proxy(shared_server.grpc_address, block_after("Scroll", 3)) as address:
        tool.kill_when(has_three_parts, *arguments, "--grpc", address)
    assert "incomplete" in tool.fails("import", "resumed", "out")
    assert tool.ok(*arguments)["resumed_at"] == 21  # 3 parts of 7 points (max_query_limit)
    assert pq.read_table(sorted(tmp_path.glob("out/*.parquet"))).num_rows == len(IDS)
    tool.ok("import", "resumed", "out")
    assert contents(call, "resumed") == contents(call, original)


def test_corrupt_or_malicious_export_is_rejected(tool, original, tmp_path):
    tool.ok("export", original, "out", "--format", "jsonl", "--no-verify")
    part, manifest = tmp_path / "out/points-00000.jsonl", tmp_path / "out/manifest.json"
    part.write_bytes(part.read_bytes().replace(b"Oslo", b"Osla"))
    assert "points-00000.jsonl is corrupt" in tool.fails("import", "corrupt", "out")
    manifest.write_text(manifest.read_text().replace('"points-0', '"../points-0'))
    assert "manifest.json is invalid" in tool.fails("import", "escape", "out")


def test_export_detects_a_concurrent_write(tool, shared_server):
    rest(shared_server, "PUT", "/collections/live", {"vectors": {"size": 1, "distance": "Dot"}})

    def write_after_scroll(method, context, forward):
        response = forward()
        if method == "Scroll":
            body = {"points": [{"id": 1, "vector": [1]}]}
            rest(shared_server, "PUT", "/collections/live/points", body)
        return response

    with grpc_proxy(shared_server.grpc_address, write_after_scroll) as address:
        assert "1 points instead of 0" in tool.fails("export", "live", "out", "--grpc", address)
    assert tool.ok("export", "live", "out", "--no-verify")["written"] == 0


def test_copies_from_a_single_node_are_replicated_in_a_cluster(
    tool, shared_server, binary, tmp_path
):
    rest(shared_server, "PUT", "/collections/laptop", {"vectors": {"size": 1, "distance": "Dot"}})
    tool.ok("export", "laptop", "out")
    with local_cluster.temporary(binary, tmp_path / "cluster", print) as cluster:
        node = cluster.nodes[0]
        wait_until(lambda: len(rest(node, "GET", "/cluster/status")["nodes"]) == 3)
        assert "has 3 replicas" in Tool(node).run("import", "imported", "out").stderr
        Tool(node).ok("migrate", shared_server.http_url, "laptop", "--rename", "migrated")
        Tool(node).ok("import", "single", "out", "--replication-factor", 1)
        for name, factor in {"imported": 3, "migrated": 3, "single": 1}.items():
            params = rest(node, "GET", f"/collections/{name}")["config"]["params"]
            assert params["replication_factor"] == factor
