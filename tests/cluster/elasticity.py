"""Grows a cluster from one node to seven and shrinks it to three, under constant load.

The collection grows to more than a node can cache, and a node is killed during a split. Most points
are then deleted, so that the shards merge again. No request may fail, the history must be
linearizable, and every point must be intact. The run ends with a plot of latency, shards and nodes.
"""

import argparse
import collections
import concurrent.futures
import json
import pathlib
import random
import signal
import statistics
import tempfile
import threading
import time

import workload
from matplotlib.figure import Figure

from vectron_tools import local_cluster
from vectron_tools.polling import wait_until

PATH = f"/collections/{workload.COLLECTION}"
MEMORY_LIMIT_BYTES = 512 << 20
MEMORY_FULL_BYTES = 384 << 20  # where a node with that limit rejects writes
NODE_COUNT_MAX = 7
NODE_COUNT_FINAL = 3
# The bulk of the data is in a vector field of its own, so the workload's searches do not find it.
BULK_SIZE = 2_048
BATCH_SIZE = 100
POINT_COUNT = 50_000
IDS = range(1_000, 1_000 + POINT_COUNT)
KEPT_IDS = IDS[::20]
SETTLE_TIMEOUT_S = 600
assert 4 * BULK_SIZE * POINT_COUNT > MEMORY_FULL_BYTES

Sample = collections.namedtuple("Sample", "time_s shard_count node_count point_count")


def bulk_point(point_id):
    rng = random.Random(point_id)
    vector = [value / 2 for value in rng.randbytes(16)] * (BULK_SIZE // 16)
    return {"id": point_id, "vector": {"bulk": vector}, "payload": {"text": rng.randbytes(9).hex()}}


def batches(ids):
    return (ids[first : first + BATCH_SIZE] for first in range(0, len(ids), BATCH_SIZE))


class Run:
    """All clients use the first node, which runs throughout."""

    def __init__(self, cluster):
        self.samples = []
        self.events = []  # (time in seconds, text)
        self.start_ns = time.monotonic_ns()
        self._cluster = cluster
        self._node = cluster.nodes[0]
        self._stop = threading.Event()
        self._has_killed = False

    def run(self):
        """Returns the stopped Workload."""
        bulk = {"size": BULK_SIZE, "distance": "Euclid", "hnsw_config": {"m": 4, "ef_construct": 8}}
        # With the 1-bit codes that the server may choose, the shard would stay too small to split.
        bulk["quantization_config"] = {"scalar": {"type": "int8"}}
        vectors = {"": {"size": workload.DIMENSION, "distance": "Euclid"}, "bulk": bulk}
        self._node.call("PUT", PATH, {"vectors": vectors})
        load = workload.Workload([self._node], clients=4, pause_s=0.01).start()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            sampler = pool.submit(self._sample)
            try:
                self._grow()
                self._shrink()
            finally:
                self._stop.set()
                load.stop()
            sampler.result()
        return load

    def _grow(self):
        first, rest = IDS[: POINT_COUNT // 8], IDS[POINT_COUNT // 8 :]
        self._log("load")
        self._insert(first)
        self._log("add nodes")
        while len(self._cluster.nodes) < NODE_COUNT_MAX:
            self._cluster.add()
        self._settle()
        self._log("load more")
        self._insert(rest, after_batch=self._kill_during_split)
        assert self._has_killed, "no split was seen"
        self._settle()
        self._check_points(IDS)
        assert self.samples[-1].shard_count > 1, "no split has finished"

    def _shrink(self):
        self._log("delete 95%")
        for ids in batches([i for i in IDS if i not in KEPT_IDS]):
            self._node.call("POST", f"{PATH}/points/delete", {"points": ids})
        self._log("remove nodes")
        for worker in self._node.admin("status")["workers"][NODE_COUNT_FINAL:]:
            node = self._cluster.node_of(worker["node_id"])
            self._node.client("admin", "drain", node=worker["node_id"])
            assert node.stop() == 0
            self._node.client("admin", "remove-worker", node=worker["node_id"])
        wait_until(lambda: self.samples[-1].shard_count == 1, "merges", SETTLE_TIMEOUT_S, 1)
        self._settle()
        self._check_points(KEPT_IDS)
        self._cluster.check_replicas()

    def _insert(self, ids, after_batch=lambda: None):
        for batch in batches(ids):
            self._node.call("PUT", f"{PATH}/points", {"points": list(map(bulk_point, batch))})
            after_batch()

    def _kill_during_split(self):
        """Kills the leader of a source if possible, or else another of its replicas."""
        if self._has_killed:
            return
        status = self._node.call("GET", "/cluster/status")
        for resharding in status["reshardings"]:
            if resharding["stage"] != "copying":
                continue
            source_id = resharding["source_shard_ids"][0]
            source = next(each for each in status["groups"][1:] if each["shard_id"] == source_id)
            node_ids = [source.get("leader_node_id"), *(r["node_id"] for r in source["replicas"])]
            victim = self._cluster.node_of(next(i for i in node_ids if i not in (None, 1)))
            victim.kill9()
            self._has_killed = True
            self._log(f"kill {victim.name}")
            threading.Timer(10, victim.spawn).start()

    def _settle(self):
        def is_settled():
            status = self._node.client("admin", "status", check=False)
            current = self._node.call("GET", "/cluster/status")
            assert not current["reshardings"], status.stdout
            for group in current["groups"][1:]:
                assert [r["state"] for r in group["replicas"]] == ["member"] * 3, status.stdout
            return self._node.client("admin", "status", "--check", check=False).returncode == 0

        wait_until(is_settled, "a quiet cluster", SETTLE_TIMEOUT_S, 1, ignore=AssertionError)

    def _check_points(self, ids):
        self._log("check points")
        body = {"limit": BATCH_SIZE, "with_vector": True, "offset": IDS[0]}
        for batch in batches(ids):
            page = self._node.call("POST", f"{PATH}/points/scroll", body)
            assert page["points"] == list(map(bulk_point, batch)), f"points {batch} differ"
            body["offset"] = page["next_page_offset"]
        assert body["offset"] is None, "there are too many points"

    def _sample(self):
        while not self._stop.wait(0.5):
            code, response = self._node.http("GET", "/cluster/status")
            if code != 200 or "placement_error" in response["result"]:
                continue
            shards = [
                g for g in response["result"]["groups"][1:] if "is_resharding_target" not in g
            ]
            point_count = sum(max(r["point_count"] for r in g["replicas"]) for g in shards)
            self.samples.append(
                Sample(self._now_s(), len(shards), len(self._cluster.running), point_count)
            )

    def _now_s(self):
        return (time.monotonic_ns() - self.start_ns) / 1e9

    def _log(self, text):
        self.events.append((self._now_s(), text))
        shards = f" ({self.samples[-1].shard_count} shards)" if self.samples else ""
        print(f"{self._now_s():5.0f} s  {text}{shards}", flush=True)


def latencies_by_second(run, load):
    """Returns the latencies of the workload, in milliseconds."""
    latencies = collections.defaultdict(list)
    for operation in map(json.loads, load.lines):
        second = (operation["begin"] - run.start_ns) // 10**9
        latencies[second].append((operation["end"] - operation["begin"]) / 1e6)
    return dict(sorted(latencies.items()))


def plot(run, latencies, path):
    figure = Figure(figsize=(10, 6.5), layout="constrained")
    latency, layout, points = figure.subplots(3, sharex=True, height_ratios=[3, 2, 1.5])
    for label, summary in (("maximum", max), ("median", statistics.median)):
        latency.plot(list(latencies), list(map(summary, latencies.values())), label=label, lw=1)
    latency.set(yscale="log", ylabel="latency per second, ms")
    times, shard_counts, node_counts, point_counts = zip(*run.samples)
    layout.step(times, shard_counts, label="shards")
    layout.step(times, node_counts, label="running nodes")
    layout.set(ylabel="count", ylim=0)
    points.plot(times, point_counts)
    points.set(ylabel="points", xlabel="seconds", ylim=0)
    for number, (time_s, text) in enumerate(run.events):
        for axes in figure.axes:
            axes.axvline(time_s, color="gray", lw=0.5)
        height = 1.02 + 0.08 * (number % 4)
        latency.text(time_s, height, text, transform=latency.get_xaxis_transform())
    latency.legend(loc="upper right")
    layout.legend(loc="lower center")
    figure.savefig(path)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--build",
        type=pathlib.Path,
        default="build/release",
        help="directory with vectron and tests/check_history",
    )
    parser.add_argument("--plot", type=pathlib.Path, default="build/elasticity.png")
    args = parser.parse_args()

    signal.signal(signal.SIGTERM, signal.default_int_handler)  # clean up as for Ctrl-C
    directory = tempfile.mkdtemp(prefix="elasticity-", dir=args.build)
    print(f"if the run fails, its logs stay in {directory}", flush=True)
    flags = [f"--memory-limit-bytes={MEMORY_LIMIT_BYTES}"]
    cluster = local_cluster.Cluster(args.build / "vectron", directory, flags)
    try:
        run = Run(cluster.up(1))
        load = run.run()
        assert not load.failures, f"{len(load.failures)} requests failed: {load.failures[:3]}"
        load.check(args.build / "tests/check_history")
    finally:
        for node in cluster.nodes:
            node.wipe()
    cluster.delete()
    latencies = latencies_by_second(run, load)
    plot(run, latencies, args.plot)
    print(
        f"passed: {len(load.lines):,} linearizable operations, the slowest in "
        f"{max(map(max, latencies.values())):,.0f} ms; up to "
        f"{max(sample.shard_count for sample in run.samples)} shards; see {args.plot}"
    )


if __name__ == "__main__":
    main()
