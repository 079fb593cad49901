"""Search and write capacity of up to 9 nodes, relative to the smallest cluster."""

import contextlib
import itertools
import statistics

from bench import replication
from bench.harness import measures, rest
from bench.harness.reporting import Row, at_least, make_parser, print_status, report
from bench.replication import EVENTUAL_SEARCH, SEARCH, UPSERT
from vectron_tools import local_cluster

LAYOUTS = "1x1,3x1,7x1r,3x3,9x9"
REQUESTS_PER_NODE = 1_500
# By workload: the layout to compare with, and the goals for the others.
GOALS = {
    SEARCH: ("1x1", {"3x1": 2.3, "7x1r": 5}),
    # These need no messages between nodes, so they show what the nodes lose by sharing a machine.
    EVENTUAL_SEARCH: ("1x1", {}),
    UPSERT: ("3x3", {"9x9": 2.5}),
}


def busiest_cpu_us(cluster, requests, clients_per_node):
    """Returns the CPU time per request of the busiest node. Each node gets an equal share."""
    nodes = cluster.nodes
    count = REQUESTS_PER_NODE * len(nodes)
    before = [node.cpu_seconds() for node in nodes]
    requests = itertools.islice(itertools.cycle(requests), count)
    rest.send_all(nodes, requests, clients_per_node * len(nodes))
    replication.wait_idle(cluster)
    return max(1e6 * (node.cpu_seconds() - start) / count for node, start in zip(nodes, before))


def measure(arguments, directory):
    """Returns, by workload and layout, the result of each round. All clusters run side by side."""
    bench = replication.Bench(arguments, directory)
    with contextlib.ExitStack() as stack:
        clusters = {}
        for layout in arguments.layouts:
            print_status(f"{layout}: loading {bench.rows:,} points")
            clusters[str(layout)] = stack.enter_context(
                local_cluster.temporary(
                    arguments.binary, directory / str(layout), print_status, layout.nodes
                )
            )
            bench.load_collection(clusters[str(layout)], layout)
        result = {name: {layout: [] for layout in clusters} for name in GOALS}
        for name, number in itertools.product(GOALS, range(arguments.rounds)):
            print_status(f"{name}: round {number + 1}")
            for layout, cluster in measures.alternating(clusters.items(), number):
                cpu_us = busiest_cpu_us(cluster, bench.workloads[name], arguments.clients)
                result[name][layout].append(cpu_us)
    return {"rows": bench.rows, "cpu_us": result}


def table_rows(result):
    rows = []
    for name, (baseline, goals) in GOALS.items():
        costs = result["cpu_us"][name]
        for layout, rounds in costs.items():
            what, measured = f"{layout}: {name}", f"{statistics.median(rounds):,.0f} µs"
            if baseline not in costs:
                rows.append(Row(what, measured))
                continue
            ratio = statistics.median(base / own for base, own in zip(costs[baseline], rounds))
            measured += f", {ratio:.2f} times the capacity of {baseline}"
            goal = goals.get(layout)
            rows.append(at_least(what, ratio, goal, measured) if goal else Row(what, measured))
    return rows


if __name__ == "__main__":
    parser = make_parser("capacity", __doc__)
    report(replication.parse_arguments(parser, layouts=LAYOUTS, ef=0), measure, table_rows)
