"""CPU time per search and per write on 1 to 7 nodes, for one build or two."""

import argparse
import contextlib
import itertools
import pathlib
import re
import statistics
import time
from typing import NamedTuple

from bench.harness import load, measures, rest, texts
from bench.harness.reporting import (
    DEFAULT_BINARY,
    Row,
    at_most,
    make_parser,
    print_status,
    report,
)
from vectron_tools import local_cluster
from vectron_tools.polling import wait_until

COLLECTION = "/collections/bench"
REPLICAS_MAX = 3
UPLOAD_BATCH = 500
UPSERT_COUNT = 1000  # Distinct upsert requests. They are sent repeatedly.
SEARCH = "linearizable search, payloads"
EVENTUAL_SEARCH = "eventual search, payloads"
UPSERT = "single upsert"
LOAD = "load and index, per point"
# Goal for the SEARCH workload: the maximum ratio of its CPU time on three nodes to its CPU time on
# one node, with the same number of shards.
REPLICATED_RATIO_MAX = 1.3
# A node whose CPU usage is below this fraction of a core is assumed to have finished indexing.
IDLE_CORES = 0.05
IDLE_TIMEOUT_SECONDS = 600

FULL = {"layouts": "1x1,1x3,1x16,3x1,3x3,3x16,5x5,7x7", "rows": None, "rounds": 5, "seconds": 2}
QUICK = {"layouts": "1x3,1x16,3x3,3x16,5x5,7x7", "rows": 6_000, "rounds": 2, "seconds": 0.4}


class Layout(NamedTuple):
    """The size of a cluster and of its collection."""

    nodes: int
    shards: int
    has_read_replicas: bool = False  # on all nodes without a voter

    def __str__(self):
        return f"{self.nodes}x{self.shards}{'r' * self.has_read_replicas}"


def cpu_seconds(cluster):
    return sum(node.cpu_seconds() for node in cluster.nodes)


def wait_idle(cluster):
    """Waits until the nodes use almost no CPU.

    Waiting for the collection status "green" is not enough, as followers may still be indexing.
    """
    interval = 0.2

    def is_idle():
        before = cpu_seconds(cluster)
        time.sleep(interval)
        return cpu_seconds(cluster) - before < IDLE_CORES * interval * len(cluster.nodes)

    wait_until(is_idle, "an idle cluster", IDLE_TIMEOUT_SECONDS, interval_s=0)


class Bench:
    """One run of the benchmark. All requests are encoded in advance."""

    def __init__(self, arguments, directory):
        self.arguments = arguments
        self.directory = directory
        self.data = texts.TextDataset(arguments.texts, needs_texts=False)
        self.rows = min(arguments.rows or self.data.base.count, self.data.base.count)
        self.uploads = [
            self.upsert(range(first, min(first + UPLOAD_BATCH, self.rows)))
            for first in range(0, self.rows, UPLOAD_BATCH)
        ]
        # Upserts come last, because they change the index.
        self.workloads = {
            SEARCH: self.searches("linearizable", with_payload=True),
            "linearizable search, ids only": self.searches("linearizable", with_payload=False),
            "filtered search, payloads": self.searches("linearizable", True, is_filtered=True),
            EVENTUAL_SEARCH: self.searches("eventual", with_payload=True),
            "eventual search, ids only": self.searches("eventual", with_payload=False),
            UPSERT: [self.upsert([row]) for row in range(min(UPSERT_COUNT, self.rows))],
        }

    def upsert(self, rows):
        points = [
            {"id": row, "vector": self.data.base.row(row), "payload": self.data.payloads[row]}
            for row in rows
        ]
        return rest.request("PUT", f"{COLLECTION}/points?wait=true", {"points": points})

    def searches(self, consistency, with_payload, is_filtered=False):
        path = f"{COLLECTION}/points/query?consistency={consistency}"
        body = {"limit": 10, "with_payload": with_payload}
        if self.arguments.ef:
            body["params"] = {"hnsw_ef": self.arguments.ef}
        return [
            rest.request(
                "POST",
                path,
                body
                | {"query": [round(x, 6) for x in query["vector"]]}
                | ({"filter": query["filter"]} if is_filtered else {}),
            )
            for query in self.data.queries
        ]

    def run(self):
        return {
            "binaries": [str(binary) for binary in self.arguments.binary],
            "rows": self.rows,
            "ef": self.arguments.ef,
            "clients": self.arguments.clients,
            "layouts": {str(layout): self.run_layout(layout) for layout in self.arguments.layouts},
        }

    def run_layout(self, layout):
        """Returns, for each workload and each binary, the measurements of all rounds."""
        with contextlib.ExitStack() as stack:
            clusters = []
            for number, binary in enumerate(self.arguments.binary):
                directory = self.directory / f"{layout}-{number}"
                cluster = local_cluster.temporary(binary, directory, print_status, layout.nodes)
                clusters.append(stack.enter_context(cluster))
            print_status(f"{layout}: loading {self.rows:,} points")
            result = {LOAD: [[] for _ in clusters]}
            for number in range(max(1, self.arguments.rounds // 2)):
                for cluster, rounds in measures.alternating(zip(clusters, result[LOAD]), number):
                    if rounds:
                        cluster.nodes[0].call("DELETE", COLLECTION)
                        wait_idle(cluster)
                    rounds.append(self.load_collection(cluster, layout))
            for name, requests in self.workloads.items():
                result[name] = [[] for _ in clusters]
                for cluster in clusters:  # The first filter on a field builds its payload index.
                    rest.send_all(cluster.nodes[0], requests[:300], self.arguments.clients)
                for number in range(self.arguments.rounds):
                    for cluster, rounds in measures.alternating(
                        zip(clusters, result[name]), number
                    ):
                        rounds.append(self.measure(cluster, requests, until_idle=name == UPSERT))
                print_status(f"{layout}: {name}: {describe(result[name])}")
            return result

    def load_collection(self, cluster, layout):
        replicas = min(layout.nodes, REPLICAS_MAX)
        distance = "Cosine" if self.data.has_texts else "Euclid"
        settings = {
            "vectors": {"size": self.data.base.dimension, "distance": distance},
            "shard_number": layout.shards,
            "replication_factor": replicas,
            **({"read_replicas": "all"} if layout.has_read_replicas else {}),
        }
        cluster.nodes[0].call("PUT", COLLECTION, settings)
        cluster.wait_healthy(replicas)
        cpu, begin = cpu_seconds(cluster), time.monotonic()
        latencies = rest.send_all(cluster.nodes[0], self.uploads, clients=2)
        rest.wait_indexed(cluster.nodes[0], COLLECTION, interval_s=0.1)
        wait_idle(cluster)
        return summary(self.rows, cpu_seconds(cluster) - cpu, time.monotonic() - begin, latencies)

    def measure(self, cluster, requests, until_idle):
        """Runs one round. With `until_idle`, the CPU time includes the indexing that follows it."""
        cpu = cpu_seconds(cluster)
        begin = time.monotonic()
        end = begin + self.arguments.seconds
        timed = itertools.takewhile(lambda _: time.monotonic() < end, itertools.cycle(requests))
        latencies = rest.send_all(cluster.nodes[0], timed, self.arguments.clients)
        seconds = time.monotonic() - begin
        if until_idle:
            wait_idle(cluster)
        return summary(len(latencies), cpu_seconds(cluster) - cpu, seconds, latencies)


def summary(count, cpu_s, wall_s, latencies_s):
    return {
        "cpu_us": 1e6 * cpu_s / count,
        "per_second": count / wall_s,
        "p99_ms": load.percentile_ms(latencies_s, 99),
    }


def medians(rounds_by_binary, key):
    """Returns the median over the rounds of a workload, for each binary."""
    return [statistics.median(each[key] for each in rounds) for rounds in rounds_by_binary]


def describe(rounds_by_binary):
    keys = {"cpu_us": "CPU", "per_second": "rate", "p99_ms": "p99"}
    cells = [
        f"{cost:6,.0f} µs {rate:7,.0f}/s p99 {p99:5.1f} ms"
        for cost, rate, p99 in zip(*(medians(rounds_by_binary, key) for key in keys))
    ]
    if len(rounds_by_binary) == 2:
        # The machine's speed drifts, so compare each round only with its neighbor in time.
        pairs = list(zip(*rounds_by_binary))
        cells.append(
            ", ".join(
                f"{label} x{statistics.median(new[key] / old[key] for old, new in pairs):.2f}"
                for key, label in keys.items()
            )
        )
    return " | ".join(cells)


def table_rows(result):

    def search_costs(layout):
        return medians(result["layouts"][str(layout)][SEARCH], "cpu_us")

    rows = [
        Row(f"{layout}: {name}", describe(rounds_by_binary))
        for layout, workloads in result["layouts"].items()
        for name, rounds_by_binary in workloads.items()
    ]
    for layout in map(parse_layout, result["layouts"]):
        single_node = Layout(1, layout.shards)
        if layout.nodes != 3 or str(single_node) not in result["layouts"]:
            continue
        pairs = zip(search_costs(layout), search_costs(single_node))
        ratios = [replicated / single for replicated, single in pairs]
        measured = " | ".join(f"{ratio:.2f}" for ratio in ratios)
        what = f"{layout} / {single_node}: {SEARCH}"
        rows.append(at_most(what, ratios[-1], REPLICATED_RATIO_MAX, measured=measured))
    return rows


def parse_layout(text):
    match = re.fullmatch(r"([1-9]\d*)x([1-9]\d*)(r?)", text)
    if not match:
        raise argparse.ArgumentTypeError(f"'{text}' is not NODESxSHARDS, such as 3x16")
    return Layout(int(match[1]), int(match[2]), bool(match[3]))


def parse_arguments(parser, **defaults):
    """Adds the options that choose the data and the clusters to `parser`, and parses them."""
    layouts = (FULL | defaults)["layouts"]
    parser.add_argument("texts", type=pathlib.Path, help="data set (see bench/README.md)")
    parser.add_argument(
        "--layouts",
        type=lambda text: [parse_layout(each) for each in text.split(",")],
        help=f"NODESxSHARDS,..., with an r for read replicas (default: {layouts})",
    )
    parser.add_argument("--rows", type=int, help="points to load (default: all)")
    parser.add_argument("--rounds", type=int, help="rounds per workload")
    parser.add_argument("--clients", type=int, default=8, help="connections per node that is used")
    parser.add_argument(
        "--ef", type=int, default=24, help="hnsw_ef of the searches; 0: the default"
    )
    parser.add_argument("--quick", action="store_true", help="fewer points and shorter rounds")
    parser.set_defaults(**(QUICK if parser.parse_args().quick else FULL) | defaults)
    return parser.parse_args()


if __name__ == "__main__":
    parser = make_parser("replication", __doc__)
    parser.add_argument("--binary", action="append", help="give it twice to compare two builds")
    parser.add_argument("--seconds", type=float, help="duration of a round")
    arguments = parse_arguments(parser)
    arguments.binary = arguments.binary or [DEFAULT_BINARY]
    report(arguments, lambda *setup: Bench(*setup).run(), table_rows)
