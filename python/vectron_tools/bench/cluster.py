"""Failover and idle-shard benchmark behind bench/cluster.sh; see bench/README.md."""

import json
import random
import statistics
import time

from vectron_tools import local_cluster
from vectron_tools.bench import rest
from vectron_tools.bench.cluster_load import ClusterLoad
from vectron_tools.bench.reporting import Row, at_most, make_parser, print_status, report
from vectron_tools.local_cluster import Node

COLLECTION = "/collections/bench"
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
        settings = {"vectors": {"size": DIMENSION, "distance": "Euclid"}, "shard_number": SHARDS}
        cluster.nodes[0].call("PUT", COLLECTION, settings)
        rest.store_points(cluster.nodes[0], COLLECTION, POINTS, 1000, self.random_point)

    def random_point(self, point_id):
        return {"id": point_id, "vector": [self.rng.random() for _ in range(DIMENSION)]}

    def make_load(self, cluster):
        def write(rng):
            points = map(self.random_point, rng.sample(range(POINTS), WRITE_POINTS))
            return "PUT", f"{COLLECTION}/points?wait=true", {"points": list(points)}

        def search(rng):
            query = [rng.random() for _ in range(DIMENSION)]
            return "POST", f"{COLLECTION}/points/query", {"query": query, "limit": 10}

        def check(result):
            return "" if len(result["points"]) == 10 else "expected 10 points"

        return ClusterLoad(cluster.nodes, write, search, check)

    def measure_fault(self, cluster, name, inject, heal, node=None):
        """Measures request latency under load between `inject(node)` and the end of `heal(node)`.

        `node` defaults to the one that leads the most shards.
        """
        cluster.wait_healthy()
        with self.make_load(cluster) as load:
            time.sleep(1)
            begin = time.monotonic()
            node = node or cluster.busiest_leader()
            inject(node)
            time.sleep(FAULT_SECONDS)
            heal(node)
            end = time.monotonic()
            time.sleep(0.5)
        paused = node if name == "pause" else None
        measured = {
            "write_s": load.max_latency("write", begin, end, paused),
            "search_s": load.max_latency("search", begin, end, paused),
            "failed": len(load.errors()),
            "requests": len(load.samples()),
            "errors": sorted(set(load.errors()))[:5],
        }
        print_status(f"{name}: {json.dumps(measured)}")
        self.result.setdefault(name, []).append(measured)

    def measure_faults(self, cluster):
        for _ in range(self.arguments.kills):
            self.measure_fault(cluster, "kill", Node.kill9, Node.start)
        for _ in range(max(1, self.arguments.kills // 4)):
            # Baseline without a fault. When clients and nodes share few cores, the load itself can
            # account for most of the latency.
            self.measure_fault(cluster, "no_fault", lambda _: None, lambda _: None)
            self.measure_fault(cluster, "pause", Node.pause, Node.resume)
        for node in cluster.nodes:
            self.measure_fault(cluster, "stop", Node.stop, Node.start, node)

    # Idle shards --------------------------------------------------------------

    def measure_idle_shards(self):
        """Measures the CPU time and memory that idle shards cost each node."""
        count = 100 if self.arguments.quick else 500
        with self.temporary_cluster("idle") as cluster:
            before = [node.memory_bytes() for node in cluster.nodes]
            settings = {"vectors": {"size": 4, "distance": "Euclid"}, "shard_number": count}
            cluster.nodes[0].call("PUT", f"{COLLECTION}?timeout=120", settings)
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
    def latency(name, what, key, goal_median=None, goal_max=None):
        seconds = [run[key] for run in result[name]]
        median, longest = statistics.median(seconds), max(seconds)
        measured = f"median {median:.3f} s, max {longest:.3f} s, {len(seconds)} runs"
        if goal_median is None:
            return Row(what, measured)
        goal = f"median {goal_median} s, max {goal_max} s"
        return Row(what, measured, goal, median <= goal_median and longest <= goal_max)

    def failures(name, what):
        count, total = (sum(run[key] for run in result[name]) for key in ("failed", "requests"))
        return at_most(what, count, 0, measured=f"{count} of {total:,} requests")

    idle = result["idle"]
    idle_cpu = f"{idle['shards']} idle shards, three replicas: CPU per node"
    return [
        latency("no_fault", "no fault: slowest write", "write_s"),
        latency("no_fault", "no fault: slowest search", "search_s"),
        # The "busiest leader" is the node that leads the most shards.
        latency("kill", "kill -9 of the busiest leader: slowest write", "write_s", 0.15, 0.5),
        latency("kill", "kill -9 of the busiest leader: slowest search", "search_s", 0.15, 0.5),
        failures("kill", "kill -9 of the busiest leader: failures"),
        latency("pause", "paused node: slowest write through the other nodes", "write_s", 0.6, 1.2),
        failures("pause", "paused node: failures"),
        failures("stop", "rolling restart: failures"),
        at_most(idle_cpu, 100 * idle["cores"], 2, "% of a core"),
        at_most("idle shards: memory per replica", idle["bytes_per_replica"] / 1000, 100, " KB"),
    ]


def parse_arguments():
    parser = make_parser("cluster", __doc__)
    parser.add_argument("--kills", type=int, default=20, help="number of kill -9 runs")
    parser.add_argument("--quick", action="store_true", help="smoke test with few faults")
    arguments = parser.parse_args()
    if arguments.kills < 1:
        parser.error("--kills must be at least 1")
    if arguments.quick:
        arguments.kills = min(arguments.kills, 3)
    return arguments


if __name__ == "__main__":
    report(parse_arguments(), lambda *setup: Bench(*setup).run(), table_rows)
