"""A cluster under load moves to the next cluster version, one node at a time.

VECTRON_TEST_NEXT_RELEASE makes the binary under test support one more cluster version, and the old
release is simulated by running it with `--cluster-version-max 1`. To use a real older build
instead, set VECTRON_OLD_BINARY, as `make test-upgrade` does. That build must support cluster
version 1.
"""

import concurrent.futures
import math
import os
import pathlib
import random
import re
import threading

import pytest

from vectron_tools import local_cluster
from vectron_tools.polling import wait_until

PIN_VERSION = ["--cluster-version-max", "1"]
NEXT_RELEASE = {"VECTRON_TEST_NEXT_RELEASE": "1"}
EXIT_BAD_DATA = 4
EXIT_REJECTED = 5


def gauge(node, name):
    return float(re.search(rf"^{name} (\S+)$", node.http("GET", "/metrics")[1], re.M)[1])


def versions(node):
    """Returns the cluster version and a sorted list of each node's highest supported version."""
    status = node.admin("status")
    return status["cluster_version"], sorted(w["version_max"] for w in status["workers"])


class Load:
    """Runs as many clients as there are nodes.

    A client repeatedly writes a new point through one node and searches for it through another.
    Clients exclude the node that is being restarted, as a load balancer would, and never retry.
    """

    def __init__(self, nodes):
        self._nodes = nodes
        self._in_service = list(nodes)
        self._busy = [threading.Lock() for _ in nodes]  # held by each client during a request
        self._stop = threading.Event()
        self._pool = concurrent.futures.ThreadPoolExecutor(len(nodes))
        self.written = []
        self._clients = [self._pool.submit(self._run, n) for n in range(len(nodes))]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._pool.shutdown()
        for client in self._clients:
            client.result()

    def exclude(self, node):
        """Stops sending requests to `node` and waits for the requests in flight.

        `exclude(None)` puts all nodes back into service.
        """
        self._in_service = [each for each in self._nodes if each is not node]
        for lock in self._busy:
            with lock:
                pass

    def wait_for_progress(self):
        target = len(self.written) + 20
        wait_until(
            lambda: len(self.written) >= target or any(client.done() for client in self._clients),
            "writes",
        )

    def _run(self, number):
        point = number
        while not self._stop.wait(0.02):
            with self._busy[number]:
                nodes = self._in_service
                self._write(nodes[point % len(nodes)], point)
                self.written.append(point)
                self._find(nodes[(point + 1) % len(nodes)], point)
            point += len(self._nodes)

    @staticmethod
    def _write(node, point):
        body = {"points": [{"id": point, "vector": [point, 1], "payload": {"number": point}}]}
        status, response = node.http("PUT", "/collections/docs/points?wait=true", body)
        assert status == 200, (node.name, response)

    @staticmethod
    def _find(node, point):
        body = {"query": [0, 0], "filter": {"must": [{"key": "number", "match": {"value": point}}]}}
        status, response = node.http("POST", "/collections/docs/points/query", body)
        assert status == 200, (node.name, response)
        assert [hit["id"] for hit in response["result"]["points"]] == [point]


class Archive:
    """A collection that the old release has loaded and indexed, and that nobody changes."""

    PATH = "/collections/archive"

    def __init__(self, node):
        rng = random.Random(1)
        self._vectors = [[rng.randrange(1000) for _ in range(8)] for _ in range(2000)]
        node.call("PUT", self.PATH, {"vectors": {"size": 8, "distance": "Euclid"}})
        index = {"field_name": "title", "field_schema": "text"}
        node.call("PUT", f"{self.PATH}/index?wait=true", index)
        points = [
            {"id": id, "vector": vector, "payload": {"title": f"volume v{id % 7}"}}
            for id, vector in enumerate(self._vectors)
        ]
        node.call("PUT", f"{self.PATH}/points?wait=true", {"points": points})

    def check(self, node):
        assert node.call("POST", f"{self.PATH}/points/count", {})["count"] == len(self._vectors)
        query = self._vectors[0]
        body = {
            "query": query,
            "filter": {"must": [{"key": "title", "match": {"text": "v3"}}]},
            "params": {"hnsw_ef": 2000},
        }
        hits = node.call("POST", f"{self.PATH}/points/query", body)["points"]
        matching = range(3, len(self._vectors), 7)
        nearest = sorted(matching, key=lambda id: math.dist(query, self._vectors[id]))[:10]
        assert [hit["id"] for hit in hits] == nearest


@pytest.fixture
def old_binary(binary):
    return pathlib.Path(os.environ.get("VECTRON_OLD_BINARY") or binary).resolve()


@pytest.fixture
def old_cluster(old_binary, tmp_path):
    flags = [f"--backup-target=default={tmp_path}/backups", *PIN_VERSION]
    cluster = local_cluster.Cluster(old_binary, tmp_path / "cluster", flags, NEXT_RELEASE)
    try:
        yield cluster.up(3)
    finally:
        cluster.delete()


def install(node, binary, pin_version):
    """Sets the binary for the node's next start, and adds or removes --cluster-version-max."""
    node.binary = binary
    if node.args[-len(PIN_VERSION) :] == PIN_VERSION:
        del node.args[-len(PIN_VERSION) :]
    if pin_version:
        node.args += PIN_VERSION


def test_rolling_upgrade_under_load(old_cluster, old_binary, binary, run, tmp_path):
    cluster = old_cluster
    first, second, third = cluster.nodes
    config = {"vectors": {"size": 2, "distance": "Euclid"}, "shard_number": 3}
    assert first.http("PUT", "/collections/docs", config)[0] == 200
    archive = Archive(first)
    cluster.wait_healthy()
    first.call("POST", "/backups?wait=true", {"name": "before"})

    with Load(cluster.nodes) as load:

        def restart(node, program, pin_version):
            load.exclude(node)
            assert node.stop() == 0
            load.wait_for_progress()
            install(node, program, pin_version)
            node.start()
            cluster.wait_healthy()
            load.exclude(None)
            load.wait_for_progress()
            archive.check(node)

        assert versions(first) == (1, [1, 1, 1])
        restart(first, binary, pin_version=False)
        newest = int(gauge(first, "vectron_cluster_version_max"))
        assert newest > 1
        restart(second, binary, pin_version=False)
        assert versions(first) == (1, [1, newest, newest])
        ivf = {"hnsw_config": {"kind": "ivf"}}
        vectors = {"vectors": config["vectors"]}
        for method, path, body in [("PATCH", Archive.PATH, {}), ("PUT", "/collections/a", vectors)]:
            refusal = first.http(method, path, body | ivf)[1]["status"]
            assert refusal["reason"] == "UNSUPPORTED" or "newer version" in refusal["error"]

        # Hold the first node back and upgrade the third. One such node is enough to keep the cluster
        # at version 1.
        restart(first, binary, pin_version=True)
        restart(third, binary, pin_version=False)
        assert versions(third) == (1, [1, newest, newest])

        restart(first, binary, pin_version=False)
        assert versions(third) == (newest, [newest] * 3)
        load.wait_for_progress()

    for node in cluster.nodes:
        wait_until(lambda n=node: gauge(n, "vectron_cluster_version") == newest, "the metric")
    assert f"cluster version {newest}" in first.client("admin", "status").stdout

    # The old release can neither open an upgraded data directory nor join the upgraded cluster.
    refusal = f"incompatible versions: the cluster is at version {newest}, but this node supports 1"
    assert third.stop() == 0
    install(third, old_binary, pin_version=True)
    third.spawn()
    assert third.wait_exit() == EXIT_BAD_DATA
    if old_binary != binary.resolve():
        refusal = "written by a newer version"
    assert refusal in third.log_tail()
    install(third, binary, pin_version=False)
    third.start()
    ports = [f"--{name}-listen=127.0.0.1:0" for name in ("http", "grpc", "internal")]
    for roles in ("worker", "gateway"):
        join = ["--join", first.internal_address, "--roles", roles, "--data-dir", tmp_path / roles]
        rejected = run("serve", *ports, *join, *PIN_VERSION)
        assert rejected.returncode == EXIT_REJECTED
        assert f"the cluster is at version {newest}" in rejected.stderr, rejected.stderr

    cluster.wait_healthy()
    body = {"limit": len(load.written) + 1, "with_payload": False}
    status, response = third.http("POST", "/collections/docs/points/scroll", body)
    assert status == 200, response
    assert [point["id"] for point in response["result"]["points"]] == sorted(load.written)
    cluster.check_replicas()  # vectron admin verify

    # The old release's backup can be restored, and takes the new release's settings.
    for name in ("docs", "archive"):
        first.call("DELETE", f"/collections/{name}")
    second.call("POST", "/backups/before/restore?wait=true", {})
    second.call("PATCH", Archive.PATH, ivf)
    for node in cluster.nodes:
        archive.check(node)
