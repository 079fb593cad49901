"""Injects faults into a real cluster in random order and checks the client history.

Each round starts a workload of point and metadata operations, injects one fault, and checks that

  - the nodes that still have a quorum serve reads and writes while the fault lasts;
  - no node exits on its own, and the cluster becomes healthy after the fault;
  - the round's history is linearizable;
  - the append-only `ledger` collection still has every write that was acknowledged in any round;
  - all replicas of each shard hold the same data.

The seed determines the faults and their targets, but not the timing. Needs root and iproute2.
"""

import argparse
import concurrent.futures
import contextlib
import http.client
import itertools
import pathlib
import random
import shutil
import signal
import sys
import tempfile
import threading
import time

import disk_faults
import fault_cluster
import workload

from vectron_tools import expensive_requests
from vectron_tools.polling import wait_until

AVAILABILITY_TIMEOUT_S = 30
RECOVERY_TIMEOUT_S = 120
MEMORY_LIMIT_BYTES = 400 << 20
VECTORS = {"size": workload.DIMENSION, "distance": "Euclid"}
CONNECTION_ERRORS = (OSError, http.client.HTTPException)


class Faults:
    """Each public method injects one fault and returns the nodes that must keep serving."""

    def __init__(self, cluster, rng):
        self._cluster = cluster
        self._rng = rng
        self._nodes = rng.sample(cluster.nodes, len(cluster.nodes))
        self._target, *self._others = self._nodes
        half = len(self._nodes) // 2
        self._minority, self._majority = self._nodes[:half], self._nodes[half:]

    def kill(self):
        for node in self._minority:
            node.kill9()
        return self._majority

    def kill_all(self):
        for node in self._nodes:
            node.kill9()
        return []

    def power_loss(self):
        self.kill_all()
        for node in self._nodes:
            disk_faults.pretend_reboot(node.data_dir)
            node.spawn()
        return self._nodes

    def stop(self):
        assert self._target.stop() == 0
        return self._others

    def pause(self):
        self._target.pause()
        return self._others

    def pause_majority(self):
        for node in self._majority:
            node.pause()
        return []

    def wipe(self):
        self._target.wipe()
        return self._others

    def partition(self):
        self._cluster.isolate(*self._minority)
        return self._majority

    def cut_link(self):
        self._cluster.cut_link(*self._nodes[:2], one_way=self._rng.random() < 0.5)
        return self._nodes

    def slow_link(self):
        self._cluster.slow_link(self._target)
        create_collection(self._cluster, "bulk")
        points = [
            {"id": i, "vector": {}, "payload": {"text": self._rng.randbytes(250_000).hex()}}
            for i in range(16)
        ]
        request(self._target, "PUT", "/collections/bulk/points", {"points": points})
        return self._nodes

    def restart_with_broken_dns(self):
        self._cluster.break_dns(self._rng.choice(self._cluster.DNS_FAULTS))
        self._target.kill9()
        self._target.spawn()
        return self._nodes

    def swap_addresses_with_stale_dns(self):
        self._cluster.break_dns("stale")
        self._cluster.swap_addresses(*self._nodes[: self._rng.randint(1, len(self._nodes))])
        return self._nodes

    def full_disk(self):
        self._cluster.fill_disk(self._target)
        return self._nodes

    def damaged_file(self):
        self._target.kill9()
        self._damage(self._rng.choice(list(disk_faults.FILE_KINDS)))
        self._target.spawn()
        return self._others

    def damaged_log_after_crash_of_all(self):
        self.kill_all()
        self._damage("log")
        for node in self._nodes:
            node.spawn()
        return self._others

    def damaged_store_while_running(self):
        self._target.pause()  # so that it deletes no file meanwhile
        self._damage("table")
        self._target.resume()
        # This reads all stored points, but a cache or an open file can hide the damage. It must not
        # stay hidden until a later round, where it would be a second fault.
        verified = self._target.client("admin", "verify", check=False)
        if "CORRUPTION" not in verified.stdout + verified.stderr:
            self._target.kill9()
            self._target.spawn()
        return self._nodes

    def failed_log_sync(self):
        self._cluster.disks[self._target].fail_syncs(".log")
        return self._others

    def failed_store_syncs(self):
        self._cluster.disks[self._target].fail_syncs(".sst", self._rng.choice([1, 5]))
        self._target.client("admin", "compact", "--collection", workload.COLLECTION, check=False)
        return self._nodes

    def unwritable_shards(self):
        self._cluster.disks[self._target].fail_writes("shards")
        self._target.client("admin", "compact", "--collection", workload.COLLECTION, check=False)
        return self._nodes

    def _damage(self, kind):
        if files := disk_faults.files_of_kind(self._target.data_dir, kind):
            damage = self._rng.choice(disk_faults.DAMAGES)
            disk_faults.damage_file(files[0], damage, self._cluster.disks[self._target])

    def foreign_node(self):
        self._cluster.replace_with_foreign_node(self._target)
        self._others[0].kill9()
        self._others[0].spawn()
        return self._others

    def drop_collection_in_cluster_copy(self):
        self.kill_all()
        copies = self._cluster.start_restored_copy(self._majority)
        self._cluster.up()
        # Kill one node so that the copied cluster loses its quorum. A surviving node of the copy
        # then tries the other member addresses that it knows, which belong to the original cluster.
        # Its request to drop the collection must not take effect there.
        copies[1].kill9()
        code, response = copies[0].http("DELETE", f"/collections/{Ledger.NAME}?timeout=3")
        assert code != 200, response
        return self._nodes

    def create_while_draining(self):
        node_id = max(
            worker["node_id"]
            for worker in self._target.admin("status")["workers"]
            if worker["internal_address"] == self._target.internal_address
        )
        self._target.client("admin", "drain", "--node", node_id, "--no-wait")
        request(self._target, "PUT", "/collections/drained", {"vectors": VECTORS})
        self._target.client("admin", "undrain", "--node", node_id)
        config = request(self._target, "GET", "/collections/drained")["config"]
        assert config["params"]["replication_factor"] == 3, config
        return self._nodes

    def full_memory(self):
        size, batch = 4_096, 100
        create_collection(
            self._cluster,
            "bulk",
            {
                "size": size,
                "distance": "Dot",
                "quantization_config": "Disabled",
                "hnsw_config": {"kind": "hnsw", "m": 4, "ef_construct": 4},
            },
        )
        for first in range(0, MEMORY_LIMIT_BYTES // (4 * size), batch):
            points = [
                {"id": i, "vector": [i + 0.5] + [1] * (size - 1)}
                for i in range(first, first + batch)
            ]
            code, response = self._target.http(
                "PUT", "/collections/bulk/points", {"points": points}
            )
            if code == 507:
                break
        assert code == 507 and response["status"]["reason"] == "MEMORY_FULL", response
        self._target.kill9()
        self._target.start(RECOVERY_TIMEOUT_S)
        for node in self._nodes:
            request(node, "GET", "/collections/bulk/points/0")
            assert node.memory_bytes("RssAnon") < MEMORY_LIMIT_BYTES, node.name
        full_bytes = {node: node.memory_bytes("RssAnon") for node in self._nodes}
        request(self._target, "DELETE", "/collections/bulk")
        # Until a node returns the freed heap, which takes seconds, it may still reject a write.
        wait_until(
            lambda: all(n.memory_bytes("RssAnon") < 0.8 * full for n, full in full_bytes.items()),
            "the nodes to free the memory",
            AVAILABILITY_TIMEOUT_S,
        )
        return self._nodes

    def compact_and_kill(self):
        # No erasure is confirmed until the operator has deleted what earlier faults quarantined.
        for node in self._nodes:
            for path in node.data_dir.glob("quarantine/*"):
                shutil.rmtree(path) if path.is_dir() else path.unlink()
        # The command fails if a connection to a replica is reset, and is then safe to repeat.
        command = ("admin", "compact", "--collection", workload.COLLECTION)
        deadline = time.monotonic() + AVAILABILITY_TIMEOUT_S
        while (result := self._target.client(*command, check=False)).returncode != 0:
            assert "UNAVAILABLE" in result.stderr and time.monotonic() < deadline, result.stderr
            time.sleep(1)
        return self.kill()

    def kill_while_resharding(self):
        self._reshard()
        return self.kill()

    def partition_while_resharding(self):
        self._reshard()
        return self.partition()

    def _reshard(self):
        for name in (workload.COLLECTION, Ledger.NAME):
            body = {"shard_number": self._rng.choice([1, 2, 4, 5])}
            request(self._target, "PUT", f"/collections/{name}/reshard", body)
        time.sleep(self._rng.uniform(0, 1.5))

    def kill_read_replica(self):
        """Needs five nodes to have one, because three are voters."""
        params = {"replication_factor": 3, "read_replicas": "all"}
        request(self._target, "PATCH", f"/collections/{workload.COLLECTION}", {"params": params})
        time.sleep(self._rng.uniform(0, 5))
        self._target.kill9()
        return self._others

    def expensive_requests(self):
        expensive_requests.load(self._target, shard_number=2)
        requests = expensive_requests.unfiltered(self._rng) + expensive_requests.filtered(self._rng)
        with expensive_requests.Probe(self._nodes):
            for each in self._rng.sample(requests, 5):
                code, response = self._target.http(each.method, each.path + "?timeout=2", each.body)
                assert code != 500, (each.name, response)
        return self._nodes


FAULTS = [name for name in vars(Faults) if not name.startswith("_")]


def request(node, method, path, body=None):
    """Retries until the request succeeds and returns its result."""
    deadline = time.monotonic() + AVAILABILITY_TIMEOUT_S
    while True:
        try:
            code, response = node.http(method, path, body, timeout_s=AVAILABILITY_TIMEOUT_S)
        except CONNECTION_ERRORS as error:
            code, response = None, error
        if code == 200:
            return response["result"]
        assert time.monotonic() < deadline, f"{node.name}: {method} {path}: {code} {response}"
        time.sleep(0.2)


def create_collection(cluster, name, vectors=VECTORS):
    # Put a replica on every node, so that any majority of nodes is a quorum of every shard.
    request(
        cluster.nodes[0],
        "PUT",
        f"/collections/{name}",
        {"vectors": vectors, "shard_number": 3, "replication_factor": len(cluster.nodes)},
    )


class Ledger:
    """An append-only collection that is kept across all rounds, to detect lost writes."""

    NAME = "ledger"
    PATH = f"/collections/{NAME}/points"
    BATCH_SIZE = 12

    def __init__(self, cluster):
        self.acknowledged = []
        self._nodes = cluster.nodes
        self._first_ids = itertools.count(0, self.BATCH_SIZE)
        create_collection(cluster, self.NAME)

    @contextlib.contextmanager
    def appending(self):
        """Appends through every node in the background."""
        stop = threading.Event()

        def append(node):
            while not stop.wait(0.5):
                ids, body = self._next_batch()
                with contextlib.suppress(*CONNECTION_ERRORS):
                    if node.http("PUT", self.PATH, body)[0] == 200:
                        self.acknowledged.extend(ids)

        with concurrent.futures.ThreadPoolExecutor(len(self._nodes)) as pool:
            results = pool.map(append, self._nodes)
            try:
                yield
            finally:
                stop.set()
            list(results)

    def check_available(self, node):
        node.wait_ports()
        ids, body = self._next_batch()
        request(node, "PUT", self.PATH, body)
        self.acknowledged.extend(ids)
        self.check_present(node, ids)
        for _ in range(5):  # once the node has recovered, it must serve without client retries
            code, response = node.http("PUT", self.PATH, body)
            assert code == 200, (node.name, response)

    def check_present(self, node, ids):
        for start in range(0, len(ids), 5_000):
            page = ids[start : start + 5_000]
            found = request(node, "POST", self.PATH, {"ids": page, "with_payload": True})
            lost = set(page) - {point["payload"]["id"] for point in found}
            assert not lost, f"{node.name} lost acknowledged points: {sorted(lost)[:20]}"

    def _next_batch(self):
        first = next(self._first_ids)
        ids = list(range(first, first + self.BATCH_SIZE))
        return ids, {
            "points": [
                {"id": i, "vector": [i % 97, i % 89, i % 83, 1], "payload": {"id": i}} for i in ids
            ]
        }


def run_round(cluster, ledger, fault, rng, checker):
    """Runs one round with `fault`. Returns the number of operations in the round's history."""
    first = cluster.nodes[0]
    # The linearizability checker assumes that no point or metadata exists when the history starts.
    for collection in request(first, "GET", "/collections")["collections"]:
        if collection["name"] != Ledger.NAME:
            request(first, "DELETE", f"/collections/{collection['name']}")
    create_collection(cluster, workload.COLLECTION)

    load = workload.Workload(cluster.nodes, seed=rng.getrandbits(32), metadata=True).start()
    try:
        with ledger.appending():
            time.sleep(rng.uniform(1, 3))
            serving = getattr(Faults(cluster, rng), fault)()
            time.sleep(rng.choice([0.5, 2, 5, 20]))
            for node in serving:
                ledger.check_available(node)
            # Check for crashes now, because heal() restarts any node that is not running.
            for node in cluster.nodes:
                assert node.process.poll() in (None, 0, -signal.SIGKILL), node.log_tail()
            cluster.heal()
            time.sleep(2)
    finally:
        load.stop()
        (cluster.directory / "history.jsonl").write_text("\n".join(load.lines))

    assert load.writes, f"no write succeeded: {load.failures[-3:]}"
    load.check(checker)
    wait_healthy(cluster)
    ledger.check_present(rng.choice(cluster.nodes), ledger.acknowledged)
    # The comparison reads all stored points, so it may be the first to notice a damaged file.
    cluster.check_replicas(RECOVERY_TIMEOUT_S, await_repair=True)
    wait_healthy(cluster)
    return len(load.lines)


def wait_healthy(cluster):
    deadline = time.monotonic() + RECOVERY_TIMEOUT_S
    while (status := cluster.nodes[0].client("admin", "status", "--check", check=False)).returncode:
        assert time.monotonic() < deadline, f"the cluster did not recover: {status.stdout}"
        time.sleep(0.5)
    assert cluster.running == cluster.nodes, "a node exited"


def schedule(faults, rng):
    """Yields every fault once in random order, and repeats."""
    while True:
        yield from rng.sample(faults, len(faults))


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--build",
        type=pathlib.Path,
        default="build/release",
        help="directory with vectron and tests/check_history",
    )
    parser.add_argument("--minutes", type=float, help="default: until every fault has run once")
    parser.add_argument("--seed", type=int, default=random.randrange(10**6))
    parser.add_argument("--nodes", type=int, choices=(3, 5), default=3)
    parser.add_argument("--faults", nargs="+", choices=FAULTS, default=FAULTS)
    args = parser.parse_args()

    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up as for Ctrl-C
    rng = random.Random(args.seed)
    directory = tempfile.mkdtemp(prefix=f"chaos-{args.seed}-", dir=args.build)
    print(f"seed {args.seed}; logs and the last history are in {directory}", flush=True)
    try:
        cluster = fault_cluster.FaultCluster(
            args.build / "vectron",
            directory,
            args.nodes,
            ["--memory-limit-bytes", str(MEMORY_LIMIT_BYTES)],
        )
    except fault_cluster.NotPermitted as reason:
        sys.exit(f"chaos needs root to create namespaces and mounts: {reason}")
    with cluster:
        ledger = Ledger(cluster.up())
        start = time.monotonic()
        counts = []
        for fault in schedule(args.faults, rng):
            minutes = (time.monotonic() - start) / 60
            is_over = minutes >= args.minutes if args.minutes else len(counts) == len(args.faults)
            if counts and is_over:
                break
            print(f"{minutes:5.1f} min  {fault:32}", end="", flush=True)
            counts.append(
                run_round(cluster, ledger, fault, rng, args.build / "tests/check_history")
            )
            print(f"{counts[-1]:8,} operations", flush=True)
    print(
        f"passed: {len(counts)} faults, {sum(counts):,} linearizable operations, "
        f"{len(ledger.acknowledged):,} ledger points intact"
    )


if __name__ == "__main__":
    main()
