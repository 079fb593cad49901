"""Migration from Qdrant.

No Qdrant server is used. The source is a second Vectron server, behind a proxy that adds the
settings that only Qdrant returns. Those responses are validated with qdrant_client's models.
"""

import json
import uuid

import pytest
from data_support import rest, rest_proxy
from qdrant_client import models

from vectron_tools import vectron_process

HNSW = {"m": 24, "ef_construct": 64, "full_scan_threshold": 10000, "max_indexing_threads": 0}
QDRANT_CONFIG = {
    "params": {
        "vectors": {
            "text": {
                "size": 2,
                "distance": "Cosine",
                "hnsw_config": {"m": 0, "payload_m": 16},
                "quantization_config": {"binary": {"always_ram": True}},
                "on_disk": True,
                "datatype": "float16",
            },
            "image": {"size": 1, "distance": "Euclid", "hnsw_config": {"m": 128}},
            "multi": {
                "size": 2,
                "distance": "Dot",
                "multivector_config": {"comparator": "max_sim"},
            },
        },
        "sparse_vectors": {"words": {"index": {"on_disk": False}, "modifier": "idf"}},
        "shard_number": 2,
        "sharding_method": "auto",
        "replication_factor": 1,
        "write_consistency_factor": 1,
        "read_fan_out_factor": 1,
        "on_disk_payload": True,
    },
    "hnsw_config": HNSW | {"on_disk": False},
    "optimizer_config": {
        "deleted_threshold": 0.2,
        "vacuum_min_vector_number": 1000,
        "default_segment_number": 0,
        "max_segment_size": None,
        "memmap_threshold": None,
        "indexing_threshold": 10000,
        "flush_interval_sec": 5,
        "max_optimization_threads": None,
    },
    "wal_config": {"wal_capacity_mb": 32, "wal_segments_ahead": 0, "wal_retain_closed": 1},
    "quantization_config": None,
    "strict_mode_config": {"enabled": True, "max_query_limit": 1000, "read_rate_limit": 50},
    "metadata": {"owner": "search"},
}


@pytest.fixture(scope="module")
def source(binary, tmp_path_factory):
    """A server with the collections "docs", which has an alias, and "plain"."""
    directory = tmp_path_factory.mktemp("source")
    server = vectron_process.Server(binary, directory / "data", directory / "server.log")
    try:
        create_source_collections(server.start())
        yield server
    finally:
        server.close()


def create_source_collections(server):
    vectors = {
        name: {
            key: params[key]
            for key in ("size", "distance", "datatype", "multivector_config") & params.keys()
        }
        for name, params in QDRANT_CONFIG["params"]["vectors"].items()
    }
    rest(server, "PUT", "/collections/docs", {"vectors": vectors, "sparse_vectors": {"words": {}}})
    points = [
        {
            "id": n if n % 2 else str(uuid.UUID(int=n)),
            "vector": {
                "text": [0.6, 0.8],
                "multi": [[n, 0.1]] * (1 + n % 2),
                "words": {"indices": [n], "values": [n / 3]},
            },
            "payload": {"n": n, "big": 2**64 - 1, "none": None, "tenant": "a"},
        }
        for n in range(30)
    ]
    rest(server, "PUT", "/collections/docs/points", {"points": points})
    for field, schema in {"n": "integer", "tenant": {"type": "keyword", "is_tenant": True}}.items():
        body = {"field_name": field, "field_schema": schema}
        rest(server, "PUT", "/collections/docs/index?wait=true", body)
    action = {"create_alias": {"collection_name": "docs", "alias_name": "current"}}
    rest(server, "POST", "/collections/aliases", {"actions": [action]})
    rest(server, "PUT", "/collections/plain", {"vectors": {"size": 1, "distance": "Manhattan"}})
    points = [{"id": n, "vector": [n]} for n in range(12)]
    rest(server, "PUT", "/collections/plain/points", {"points": points})


def with_config(config):
    """Returns an interceptor that reports `config` for the collection "docs"."""

    def intercept(request, forward):
        status, body = forward()
        if request.path == "/collections/docs":
            response = json.loads(body)
            response["result"]["config"] = config
            models.CollectionInfo.model_validate(response["result"])
            body = json.dumps(response).encode()
        return status, body

    return intercept


def test_rerun_completes_a_failed_migration(tool, shared_server, stored_points, source):
    as_qdrant, scrolls = with_config(QDRANT_CONFIG), []

    def inject_scroll_errors(request, forward):
        if request.path == "/collections/plain/points/scroll":
            scrolls.append(json.loads(request.body)["offset"])
            statuses = {1: 429, 2: 503, 5: 500}
            if len(scrolls) in statuses:
                return statuses[len(scrolls)], b'{"status": {"error": "injected"}, "time": 0}'
        return as_qdrant(request, forward)

    with rest_proxy(source.http_url, inject_scroll_errors) as url:
        first = tool.run("migrate", url, "--batch-size", 4)
        assert first.code == 1 and "status 500: injected" in first.stderr
        second = tool.run("migrate", url, "--batch-size", 4)
    assert second.code == 0, second.stderr
    written = {each["collection"]: each["written"] for each in second.summaries}
    assert written == {"docs": 30, "plain": 12}
    for name in written:
        assert stored_points(shared_server, name) == stored_points(source, name)
    for warning in ("m 0", "m 128", "binary quantization"):
        assert warning in first.stderr

    info = rest(shared_server, "GET", "/collections/current")
    assert info["payload_schema"] == rest(source, "GET", "/collections/docs")["payload_schema"]
    config = info["config"]
    params = config["params"]
    hnsw = {
        name: config["hnsw_config"] | vector.get("hnsw_config", {})
        for name, vector in params["vectors"].items()
    }
    assert {name: (each["m"], each["ef_construct"]) for name, each in hnsw.items()} == {
        "text": (16, 64),
        "image": (64, 64),
        "multi": (24, 64),
    }
    assert params["vectors"]["text"]["on_disk"] and params["shard_number"] == 2
    assert params["vectors"]["text"]["datatype"] == "float16"
    assert params["sparse_vectors"] == {"words": {"modifier": "idf"}}
    assert config["metadata"] == {"owner": "search"}
    limits = config["strict_mode_config"]
    assert limits["enabled"] and limits["max_query_limit"] == 1000
    # Either the limit was copied or the tool warned about it, but not both.
    assert ("read_rate_limit" in limits) != ("read_rate_limit was not copied" in first.stderr)

    result = tool.run("migrate", source.http_url, "docs", "--rename", "docs2")
    assert result.code == 0 and "alias current was not copied" in result.stderr
    aliases = rest(shared_server, "GET", "/aliases")["aliases"]
    assert aliases == [{"alias_name": "current", "collection_name": "docs"}]


def test_migration_resumes_at_the_saved_offset(
    tool, shared_server, stored_points, source, tmp_path
):
    offsets = []

    def fail_after_progress(request, forward):
        if request.path.endswith("/scroll"):
            offsets.append(json.loads(request.body)["offset"])
            if len(offsets) == 4:
                return 500, b"injected"
        return forward()

    with rest_proxy(source.http_url, fail_after_progress) as url:
        arguments = ["migrate", url, "plain", "--rename", "resumed", "--batch-size", 2]
        tool.fails(*arguments, "--parallel", 1)
        summary = tool.ok(*arguments)
    assert offsets[4] == summary["resumed_at"] > 0 and summary["written"] == 12
    assert stored_points(shared_server, "resumed") == stored_points(source, "plain")


@pytest.mark.parametrize(
    ("name", "vector_config", "upserted", "stored"),
    [
        ("cosine", {"size": 2, "distance": "Cosine"}, [0, -3], [0, -1]),
        ("bytes", {"size": 2, "distance": "Cosine", "datatype": "uint8"}, [3.5, 4], [3, 4]),
        ("payloads", {}, {}, {}),
    ],
)
def test_migration_copies_vectors_as_the_source_stores_them(
    tool, shared_server, stored_points, source, name, vector_config, upserted, stored
):
    """The source may normalize or round a vector on upsert. The copy must equal that result."""
    rest(source, "PUT", f"/collections/{name}", {"vectors": vector_config})
    try:
        point = {"id": 1, "vector": upserted, "payload": {"a": 1}}
        rest(source, "PUT", f"/collections/{name}/points", {"points": [point]})
        assert tool.ok("migrate", source.http_url, name)["verified"]
    finally:
        rest(source, "DELETE", f"/collections/{name}")
    assert stored_points(shared_server, name) == {1: {"vector": stored, "payload": {"a": 1}}}


def test_source_has_its_own_credentials(tool, source, tls, monkeypatch):
    keys = set()

    def check(request, forward):
        keys.add(request.headers["api-key"])
        return forward() if request.headers["api-key"] == "source-key" else (401, b"no key")

    with rest_proxy(source.http_url, check, tls) as url:
        arguments = ["migrate", url, "plain", "--rename", "secure", "--api-key", "target-key"]
        assert "CERTIFICATE_VERIFY_FAILED" in tool.fails(*arguments)
        assert "status 401" in tool.fails(*arguments, "--source-ca-cert", tls.cert)
        monkeypatch.setenv("QDRANT_API_KEY", "source-key")
        tool.ok(*arguments, "--source-ca-cert", tls.cert)
    assert keys == {None, "source-key"}
