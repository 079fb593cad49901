"""Idle shards leave memory when it is needed, and return on first use (ADR 91)."""

import re

import numpy as np
from access import API_KEY, Caller, scoped_jwt
from qdrant_client import QdrantClient

from vectron_tools.polling import wait_until
from vectron_tools.vectron_process import SMALL_THRESHOLDS

UNLOADED = "vectron_worker_shards_unloaded"


def create(server, name, vectors, **settings):
    path = f"/collections/{name}"
    server.call(
        "PUT", path, {"vectors": {"size": vectors.shape[1], "distance": "Euclid"}} | settings
    )
    points = [{"id": i, "vector": vector} for i, vector in enumerate(vectors.tolist())]
    # The node may need a moment to unload others.
    wait_until(lambda: server.http("PUT", f"{path}/points", {"points": points})[0] == 200)
    wait_until(lambda: server.call("GET", path)["indexed_vectors_count"] == len(points))


def nearest(server, name, vector):
    body = {"query": vector.tolist(), "limit": 1}
    return server.call("POST", f"/collections/{name}/points/query", body)["points"][0]["id"]


def count(server, name):
    return server.call("GET", f"/collections/{name}")["points_count"]


def test_node_starts_without_loading_and_loads_only_what_is_searched(server):
    vectors = np.random.default_rng(1).standard_normal((50, 8))
    for name in "abc":
        create(server, name, vectors)
    server.restart()
    assert [count(server, name) for name in "abc"] == [50] * 3
    wait_until(lambda: server.metric(UNLOADED) == 3)
    assert server.metric("vectron_points") == 150
    assert server.metric("vectron_index_bytes") == 0

    assert nearest(server, "b", vectors[7]) == 7
    wait_until(lambda: server.metric("vectron_index_bytes") > 0 and server.metric(UNLOADED) == 2)


def store_files(server):
    """Opening a store changes them."""
    return set(server.data_dir.glob("shards/*/*/store/*"))


def test_monitoring_does_not_open_an_unloaded_shard(server):
    path = "/collections/docs"
    create(server, "docs", np.random.default_rng(1).standard_normal((50, 8)), shard_number=2)
    for name, kind, point_count in [("tag", "keyword", 30), ("body", "text", 20)]:
        body = {"payload": {name: "word"}, "points": list(range(point_count))}
        server.call("POST", f"{path}/points/payload", body)
        server.call("PUT", f"{path}/index?wait=true", {"field_name": name, "field_schema": kind})
    # A shard with indexing to do is not unloaded. Collection info would also count its fields.
    wait_until(lambda: server.admin("collections")["collections"][0]["pending_vectors"] == 0)
    server.restart()
    wait_until(lambda: server.metric(UNLOADED) == 2)
    files = store_files(server)

    for prefer_grpc in (False, True):
        client = QdrantClient(server.http_url, grpc_port=server.grpc_port, prefer_grpc=prefer_grpc)
        schema = client.get_collection("docs").payload_schema
        assert {name: index.points for name, index in schema.items()} == {"tag": 30, "body": 20}
        client.close()
    urls = ["/collections", "/aliases", "/cluster", "/cluster/status", "/telemetry", "/metrics"]
    urls += ["/healthz", "/readyz", f"{path}/cluster", f"{path}/exists", f"{path}/shards"]
    for url in urls:
        assert server.http("GET", url)[0] == 200, url
    for command in ("status", "shards", "collections"):
        server.admin(command)
    assert store_files(server) == files

    server.call("POST", f"{path}/points/delete", {"points": [0, 25]})
    schema = server.call("GET", path)["payload_schema"]
    assert {name: index["points"] for name, index in schema.items()} == {"tag": 28, "body": 19}


def test_monitoring_of_tenants_is_not_a_use(make_server):
    server = make_server(env={"VECTRON_API_KEY": API_KEY}).start()
    manager, path = Caller(server, API_KEY), "/collections/shared"
    settings = {"vectors": {"size": 2, "distance": "Dot"}, "sharding_method": "custom"}
    manager.result("PUT", path, settings)
    manager.result("PUT", f"{path}/index?wait=true", {"field_name": "n", "field_schema": "integer"})
    points = [{"id": i, "vector": [i, 1], "payload": {"n": i} if i else {}} for i in range(3)]
    for name in ("a", "b"):
        manager.result("PUT", f"{path}/points", {"points": points, "shard_key": name})

    def metric(name):
        return sum(
            map(float, re.findall(rf"(?m)^{name} (\S+)", manager.send("GET", "/metrics")[1]))
        )

    wait_until(lambda: manager.result("GET", path)["status"] == "green")
    server.restart()
    wait_until(lambda: metric(UNLOADED) == 1)
    info = Caller(server, scoped_jwt("r", "shared", tenant="a")).result("GET", path)
    assert (info["points_count"], info["payload_schema"]["n"]["points"]) == (3, 2)
    for url in ("tenants", "tenants/a", "shards", "id-sets?shard_key=a"):
        manager.result("GET", f"{path}/{url}")
    # With so much free memory, a shard that had been used would stay.
    wait_until(lambda: metric("vectron_worker_shard_unloads_total") > 0)


def test_node_holds_more_than_its_memory(make_server):
    server = make_server("--memory-limit-bytes=128MiB").start()
    vectors = np.random.default_rng(1).integers(-9, 10, (200, 2048))
    # Their vectors alone take more than the 85 MiB at which writes are rejected.
    names = [f"c{number}" for number in range(54)]
    settings = {"hnsw_config": {"m": 4, "ef_construct": 8}, "quantization_config": "Disabled"}
    for name in names:
        create(server, name, vectors, **settings)
    assert server.metric("vectron_worker_shard_unloads_total") > 0
    for name in names:
        assert nearest(server, name, vectors[7]) == 7
        assert server.memory_bytes("RssAnon") < 128 << 20


def test_unloaded_shard_expires_points_and_is_backed_up(make_server, tmp_path):
    server = make_server(
        f"--backup-target=default={tmp_path}/backups", env=SMALL_THRESHOLDS
    ).start()
    vectors = np.random.default_rng(1).standard_normal((20, 8))
    create(server, "kept", vectors)
    create(server, "brief", vectors, expiry={"ttl_seconds": 5})
    wait_until(lambda: server.metric(UNLOADED) == 2)
    server.call("POST", "/backups", {"name": "idle", "collections": ["kept"]})
    wait_until(lambda: count(server, "brief") == 0)

    server.call("DELETE", "/collections/kept")
    server.call("POST", "/backups/idle/restore", {})
    assert nearest(server, "kept", vectors[7]) == 7
