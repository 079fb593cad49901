"""What bench/cluster.sh runs: see there, and bench/README.md for what the figures mean."""

import argparse
import json
import pathlib
import random
import statistics
import time

from vectron_tools import BUILD_DIR, cluster_load, local_cluster
from vectron_tools.bench.reporting import BenchFailed, report, say

COLLECTION = "bench"
DIMENSION = 64
SHARDS = 16
POINTS = 20_000
# Of one write: so many that most shards have some of them, so that a write is as slow as the
# slowest shard.
WRITE_POINTS = 64
SETTLE_SECONDS = 3


class Bench:
    """One run."""

    def __init__(self, arguments, folder):
        self.arguments = arguments
        self.folder = folder
        self.rng = random.Random(1)
        self.result = {}

    def cluster(self, name):
        return local_cluster.temporary(self.arguments.binary, self.folder / name, say)

    def run(self):
        with self.cluster("failures") as cluster:
            self.fill(cluster)
            self.failures(cluster)
            cluster.down()
        self.idle_shards()
        return self.result

    # Failures ---------------------------------------------------------------

    def fill(self, cluster):
        status, answer = cluster.nodes[0].http(
            "PUT",
            f"/collections/{COLLECTION}",
            {"vectors": {"size": DIMENSION, "distance": "Euclid"}, "shard_number": SHARDS},
        )
        if status != 200:
            raise BenchFailed(f"creating the collection: {answer}")
        for first in range(0, POINTS, 1000):
            points = [self.point(first + i) for i in range(1000)]
            status, answer = cluster.nodes[0].http(
                "PUT", f"/collections/{COLLECTION}/points", {"points": points}
            )
            if status != 200:
                raise BenchFailed(f"storing points: {answer}")

    def point(self, number):
        return {"id": number, "vector": [self.rng.random() for _ in range(DIMENSION)]}

    def load(self, cluster):
        def write(_):
            numbers = self.rng.sample(range(POINTS), WRITE_POINTS)
            return (
                "PUT",
                f"/collections/{COLLECTION}/points?wait=true",
                {"points": [self.point(number) for number in numbers]},
            )

        def search(rng):
            return (
                "POST",
                f"/collections/{COLLECTION}/points/query",
                {"query": [rng.random() for _ in range(DIMENSION)], "limit": 10},
            )

        def check(answer):
            return "" if len(answer["result"]["points"]) == 10 else "not ten points"

        return cluster_load.Load(
            cluster.nodes, write, search, check, writes_per_second=50, searches_per_second=200
        )

    def event(self, cluster, name, cause, mend):
        """Under load, `cause(cluster)` happens to a process, which `mend(node)` brings back."""
        cluster.wait_whole()
        load = self.load(cluster).start()
        time.sleep(1)
        begin = time.monotonic()
        node = cause(cluster)
        time.sleep(SETTLE_SECONDS)
        mend(node)
        end = time.monotonic()
        time.sleep(0.5)
        load.stop()
        if load.wrong:
            raise BenchFailed(f"{name}: a wrong answer: {load.wrong[0]}")
        hung = node if name == "pause" else None
        measured = {
            "write_s": load.longest("write", begin, end, hung),
            "search_s": load.longest("search", begin, end, hung),
            "failed": len(load.failures),
            "requests": len(load.requests),
            "errors": sorted({request.error for request in load.failures})[:5],
        }
        say(f"{name}: {json.dumps(measured)}")
        self.result.setdefault(name, []).append(measured)

    def failures(self, cluster):
        def then(choose, act):
            def cause(cluster):
                node = choose(cluster)
                act(node)
                return node

            return cause

        for _ in range(self.arguments.kills):
            self.event(
                cluster,
                "kill",
                then(local_cluster.Cluster.leader_of_most, lambda node: node.kill9()),
                lambda node: node.start(),
            )
        for _ in range(max(1, self.arguments.kills // 4)):
            # What the load costs by itself: where clients and three processes share few cores, that
            # may be most of it.
            self.event(cluster, "calm", lambda _: None, lambda _: None)
            self.event(
                cluster,
                "pause",
                then(local_cluster.Cluster.leader_of_most, lambda node: node.pause()),
                lambda node: node.resume(),
            )
        for node in list(cluster.nodes):
            self.event(
                cluster,
                "stop",
                then(lambda _, node=node: node, lambda node: node.stop()),
                lambda node: node.start(),
            )

    # What replicas cost -----------------------------------------------------

    def idle_shards(self):
        """Many shards of which nothing is asked: processor time and memory of a process."""
        count = 100 if self.arguments.quick else 500
        with self.cluster("idle") as cluster:
            before = [node.memory_bytes() for node in cluster.nodes]
            status, answer = cluster.nodes[0].http(
                "PUT",
                f"/collections/{COLLECTION}?timeout=120",
                {"vectors": {"size": 4, "distance": "Euclid"}, "shard_number": count},
                timeout_s=180,
            )
            if status != 200:
                raise BenchFailed(f"creating {count} shards: {answer}")
            time.sleep(10)
            memory = [after.memory_bytes() - was for after, was in zip(cluster.nodes, before)]
            cpu = [node.cpu_seconds() for node in cluster.nodes]
            time.sleep(10)
            cpu = [node.cpu_seconds() - was for node, was in zip(cluster.nodes, cpu)]
            self.result["idle"] = {
                "shards": count,
                "cores": max(cpu) / 10,
                "bytes_a_replica": max(memory) / count,
            }


def rows_of(result):
    """(what, measured, goal, whether it was met; None: it is only told)"""

    def times(events, key):
        seconds = [event[key] for event in events]
        return statistics.median(seconds), max(seconds)

    rows = []

    def row(name, what, key, goal_median=None, goal_max=None):
        middle, longest = times(result[name], key)
        measured = f"median {middle:.3f} s, max {longest:.3f} s, of {len(result[name])}"
        if goal_median is None:
            rows.append((what, measured, "", None))
            return
        goal = f"median {goal_median} s" + (f", max {goal_max} s" if goal_max else "")
        met = middle <= goal_median and (goal_max is None or longest <= goal_max)
        rows.append((what, measured, goal, met))

    def failed(name, what):
        count = sum(event["failed"] for event in result[name])
        asked = sum(event["requests"] for event in result[name])
        rows.append((what, f"{count} of {asked:,} requests", "0", count == 0))

    row("calm", "nothing happens: a write takes at most", "write_s")
    row("calm", "the same: a search", "search_s")
    row("kill", "kill -9 of who leads most: a write takes at most", "write_s", 0.15, 0.5)
    row("kill", "the same: a search", "search_s", 0.15, 0.5)
    failed("kill", "the same: failed")
    row("pause", "a process hangs: a write at the others takes at most", "write_s", 0.6, 1.2)
    failed("pause", "the same: failed")
    failed("stop", "SIGTERM of each process in turn: failed")
    idle = result["idle"]
    rows.append(
        (
            f"{idle['shards']} idle shards, three replicas: processor of a process",
            f"{100 * idle['cores']:.1f}% of a core",
            "2%",
            idle["cores"] <= 0.02,
        )
    )
    rows.append(
        (
            "the same: memory of a replica",
            f"{idle['bytes_a_replica'] / 1000:.0f} KB",
            "100 KB",
            idle["bytes_a_replica"] <= 100_000,
        )
    )
    return rows


def parse_arguments():
    parser = argparse.ArgumentParser(
        prog="bench/cluster.sh", description="Measure three processes of Vectron."
    )
    parser.add_argument("--binary", default=BUILD_DIR / "release" / "vectron")
    parser.add_argument("--kills", type=int, default=20, help="kill -9 so often")
    parser.add_argument("--quick", action="store_true", help="few events, to see that it works")
    parser.add_argument("--out", type=pathlib.Path, default=BUILD_DIR / "bench" / "cluster.json")
    arguments = parser.parse_args()
    if arguments.quick:
        arguments.kills = min(arguments.kills, 3)
    return arguments


def main():
    arguments = parse_arguments()
    report("cluster", arguments.out, lambda folder: Bench(arguments, folder).run(), rows_of)


if __name__ == "__main__":
    main()
