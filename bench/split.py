"""Search latency, recall and the longest write while a shard splits."""

import json
import pathlib
import statistics
import time

from bench import replication
from bench.harness import load, rest
from bench.harness.reporting import Row, at_most, make_parser, print_status, report
from vectron_tools import local_cluster, texmex

COLLECTION = "/collections/bench"
SEARCH_RATE = 100
WRITE_RATE = 50
QUIET_SECONDS = 15
QUERY_COUNT = 200
PAUSE_SECONDS_MAX = 0.3
P99_RATIO_MAX = 2


def measure(arguments, directory):
    data = texmex.find_texmex(arguments.data)
    base, queries = texmex.VectorReader(data.base), texmex.VectorReader(data.queries)
    rows = min(arguments.rows or base.count, base.count)
    with local_cluster.temporary(
        arguments.binary, directory / "cluster", print_status, arguments.nodes
    ) as cluster:
        node = cluster.nodes[0]

        def point(row):
            return {"id": row, "vector": base.row(row), "payload": {"row": row}}

        def search(index, exact=False):
            query = queries.row(index % min(QUERY_COUNT, queries.count))
            body = {"query": query, "params": {"exact": exact}}
            response = rest.http("POST", node.http_address, f"{COLLECTION}/points/query", body, 60)
            return {hit["id"] for hit in json.loads(response)["result"]["points"]}

        def write(index):
            body = {"points": [point(index * 7_919 % rows)]}
            rest.http("PUT", node.http_address, f"{COLLECTION}/points", body, 60)

        print_status(f"loading {rows:,} points")
        node.call("PUT", COLLECTION, {"vectors": {"size": base.dimension, "distance": "Euclid"}})
        rest.store_points(node, COLLECTION, rows, 500, point)
        rest.wait_indexed(node, COLLECTION)
        replication.wait_idle(cluster)
        nearest = [search(index, exact=True) for index in range(QUERY_COUNT)]

        def observe(name, action):
            print_status(name)
            begin = time.monotonic()
            with (
                load.Load(search, 16, rate=SEARCH_RATE) as searches,
                load.Load(write, 16, rate=WRITE_RATE) as writes,
            ):
                action()
            found, written = load.check(searches.completed()), load.check(writes.completed())
            return load.summarize(found) | {
                "seconds": time.monotonic() - begin,
                "recall": statistics.mean(
                    len(each.response & nearest[each.index % QUERY_COUNT]) / 10 for each in found
                ),
                "longest_write_s": max(each.latency_s for each in written),
            }

        def split():
            node.client("admin", "reshard", collection="bench", shards=2, timeout_s=24 * 3600)

        phases = {
            "before": observe("before the split", lambda: time.sleep(QUIET_SECONDS)),
            "during": observe("during the split", split),
            "after": observe("after the split", lambda: time.sleep(QUIET_SECONDS)),
        }
    return {"rows": rows, "nodes": arguments.nodes, "phases": phases}


def table_rows(result):
    phases = result["phases"]
    rows = [
        Row(
            f"{name} ({phase['seconds']:.0f} s)",
            f"search p50 {phase['p50_ms']:.1f} ms, p99 {phase['p99_ms']:.1f} ms, "
            f"recall {phase['recall']:.3f}",
        )
        for name, phase in phases.items()
    ]
    before, during = phases["before"], phases["during"]
    return [
        *rows,
        at_most("longest write", during["longest_write_s"], PAUSE_SECONDS_MAX, " s"),
        at_most("search p99, during / before", during["p99_ms"] / before["p99_ms"], P99_RATIO_MAX),
    ]


if __name__ == "__main__":
    parser = make_parser("split", __doc__)
    parser.add_argument("data", type=pathlib.Path, help="directory with a TEXMEX data set")
    parser.add_argument("--rows", type=int, help="points to load (default: all)")
    parser.add_argument("--nodes", type=int, choices=(1, 3), default=3)
    report(parser.parse_args(), measure, table_rows)
