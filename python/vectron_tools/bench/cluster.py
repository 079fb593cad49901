"""Failover and idle-shard benchmark behind bench/cluster.sh; see bench/README.md."""

import argparse
import json
import random
import statistics
import time

from vectron_tools import cluster_load, local_cluster
from vectron_tools.bench.reporting import BenchFailed, add_common_arguments, print_status, report

COLLECTION = "bench"
DIMENSION = 64
SHARDS = 16
POINTS = 20_000
# Points per write. A write this large touches most shards, so the slowest shard sets its latency.
WRITE_POINTS = 64
FAULT_SECONDS = 3


class Bench:
    """One run of the benchmark."""

    def __init__(self, arguments, directory):
        self.arguments = arguments
        self.directory = directory
        self.rng = random.Random(1)
        self.result = {}

    def temporary_cluster(self, name):
        return local_cluster.temporary(self.arguments.binary, self.directory / name, print_status)

    def run(self):
        with self.temporary_cluster("failures") as cluster:
            self.load_collection(cluster)
            self.measure_faults(cluster)
            cluster.down()
        self.measure_idle_shards()
        return self.result

    # Faults -----------------------------------------------------------------

    def load_collection(self, cluster):
        status, response = cluster.nodes[0].http(
            "PUT",
            f"/collections/{COLLECTION}",
            {"vectors": {"size": DIMENSION, "distance": "Euclid"}, "shard_number": SHARDS},
        )
        if status != 200:
            raise BenchFailed(f"creating the collection: {response}")
        for first in range(0, POINTS, 1000):
            points = [self.random_point(first + i) for i in range(1000)]
            status, response = cluster.nodes[0].http(
                "PUT", f"/collections/{COLLECTION}/points", {"points": points}
            )
            if status != 200:
                raise BenchFailed(f"storing points: {response}")

    def random_point(self, point_id):
        return {"id": point_id, "vector": [self.rng.random() for _ in range(DIMENSION)]}

    def make_load(self, cluster):
        def write(_):
            ids = self.rng.sample(range(POINTS), WRITE_POINTS)
            return (
                "PUT",
                f"/collections/{COLLECTION}/points?wait=true",
                {"points": [self.random_point(point_id) for point_id in ids]},
            )

        def search(rng):
            return (
                "POST",
                f"/collections/{COLLECTION}/points/query",
                {"query": [rng.random() for _ in range(DIMENSION)], "limit": 10},
            )

        def check(response):
            return "" if len(response["result"]["points"]) == 10 else "expected 10 points"

        return cluster_load.Load(
            cluster.nodes, write, search, check, writes_per_second=50, searches_per_second=200
        )

    def measure_fault(self, cluster, name, inject, heal):
        """Measures request latency under load during a fault.

        `inject(cluster)` starts the fault and returns the affected node. `heal(node)` ends it.
        """
        cluster.wait_healthy()
        load = self.make_load(cluster).start()
        time.sleep(1)
        begin = time.monotonic()
        node = inject(cluster)
        time.sleep(FAULT_SECONDS)
        heal(node)
        end = time.monotonic()
        time.sleep(0.5)
        load.stop()
        if load.incorrect:
            raise BenchFailed(f"{name}: incorrect response: {load.incorrect[0]}")
        paused = node if name == "pause" else None
        measured = {
            "write_s": load.max_latency("write", begin, end, paused),
            "search_s": load.max_latency("search", begin, end, paused),
            "failed": len(load.failures),
            "requests": len(load.requests),
            "errors": sorted({request.error for request in load.failures})[:5],
        }
        print_status(f"{name}: {json.dumps(measured)}")
        self.result.setdefault(name, []).append(measured)

    def measure_faults(self, cluster):
        def fault(select_node, action):
            def inject(cluster):
                node = select_node(cluster)
                action(node)
                return node

            return inject

        for _ in range(self.arguments.kills):
            self.measure_fault(
                cluster,
                "kill",
                fault(local_cluster.Cluster.busiest_leader, lambda node: node.kill9()),
                lambda node: node.start(),
            )
        for _ in range(max(1, self.arguments.kills // 4)):
            # Baseline without a fault. When clients and nodes share few cores, the load itself can
            # account for most of the latency.
            self.measure_fault(cluster, "no_fault", lambda _: None, lambda _: None)
            self.measure_fault(
                cluster,
                "pause",
                fault(local_cluster.Cluster.busiest_leader, lambda node: node.pause()),
                lambda node: node.resume(),
            )
        for node in list(cluster.nodes):
            self.measure_fault(
                cluster,
                "stop",
                fault(lambda _, node=node: node, lambda node: node.stop()),
                lambda node: node.start(),
            )

    # Idle shards --------------------------------------------------------------

    def measure_idle_shards(self):
        """Measures the CPU time and memory that idle shards cost each node."""
        count = 100 if self.arguments.quick else 500
        with self.temporary_cluster("idle") as cluster:
            before = [node.memory_bytes() for node in cluster.nodes]
            status, response = cluster.nodes[0].http(
                "PUT",
                f"/collections/{COLLECTION}?timeout=120",
                {"vectors": {"size": 4, "distance": "Euclid"}, "shard_number": count},
                timeout_s=180,
            )
            if status != 200:
                raise BenchFailed(f"creating {count} shards: {response}")
            time.sleep(10)
            memory = [
                node.memory_bytes() - previous for node, previous in zip(cluster.nodes, before)
            ]
            cpu = [node.cpu_seconds() for node in cluster.nodes]
            time.sleep(10)
            cpu = [node.cpu_seconds() - previous for node, previous in zip(cluster.nodes, cpu)]
            self.result["idle"] = {
                "shards": count,
                "cores": max(cpu) / 10,
                "bytes_per_replica": max(memory) / count,
            }


def table_rows(result):
    """Returns the table rows; see reporting.report."""

    def median_and_max(runs, key):
        seconds = [run[key] for run in runs]
        return statistics.median(seconds), max(seconds)

    rows = []

    def row(name, label, key, goal_median=None, goal_max=None):
        median, longest = median_and_max(result[name], key)
        measured = f"median {median:.3f} s, max {longest:.3f} s, {len(result[name])} runs"
        if goal_median is None:
            rows.append((label, measured, "", None))
            return
        goal = f"median {goal_median} s" + (f", max {goal_max} s" if goal_max else "")
        met = median <= goal_median and (goal_max is None or longest <= goal_max)
        rows.append((label, measured, goal, met))

    def add_failed_requests_row(name, label):
        count = sum(run["failed"] for run in result[name])
        total = sum(run["requests"] for run in result[name])
        rows.append((label, f"{count} of {total:,} requests", "0", count == 0))

    row("no_fault", "no fault: slowest write", "write_s")
    row("no_fault", "no fault: slowest search", "search_s")
    # The "busiest leader" is the node that leads the most shards.
    row("kill", "kill -9 of the busiest leader: slowest write", "write_s", 0.15, 0.5)
    row("kill", "kill -9 of the busiest leader: slowest search", "search_s", 0.15, 0.5)
    add_failed_requests_row("kill", "kill -9 of the busiest leader: failures")
    row("pause", "paused node: slowest write through the other nodes", "write_s", 0.6, 1.2)
    add_failed_requests_row("pause", "paused node: failures")
    add_failed_requests_row("stop", "rolling restart: failures")
    idle = result["idle"]
    rows.append(
        (
            f"{idle['shards']} idle shards, three replicas: CPU per node",
            f"{100 * idle['cores']:.1f}% of a core",
            "2%",
            idle["cores"] <= 0.02,
        )
    )
    rows.append(
        (
            "idle shards: memory per replica",
            f"{idle['bytes_per_replica'] / 1000:.0f} KB",
            "100 KB",
            idle["bytes_per_replica"] <= 100_000,
        )
    )
    return rows


def parse_arguments():
    parser = argparse.ArgumentParser(
        prog="bench/cluster.sh",
        description="Measure failover and idle cost of a three-node cluster.",
    )
    parser.add_argument("--kills", type=int, default=20, help="number of kill -9 runs")
    parser.add_argument("--quick", action="store_true", help="smoke test with few faults")
    add_common_arguments(parser, "cluster")
    arguments = parser.parse_args()
    if arguments.kills < 1:
        parser.error("--kills must be at least 1")
    if arguments.quick:
        arguments.kills = min(arguments.kills, 3)
    return arguments


def main():
    arguments = parse_arguments()
    report(
        "cluster", arguments.out, lambda directory: Bench(arguments, directory).run(), table_rows
    )


if __name__ == "__main__":
    main()
