"""Idle shards leave memory when it is needed, and return on first use (ADR 91)."""

import numpy as np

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
