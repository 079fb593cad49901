"""Second part of the demo: a three-node cluster that loses one node under load."""

import array
import itertools
import math
import random
import time
from dataclasses import dataclass

from bench.harness import BenchError
from bench.harness.cluster_load import ClusterLoad
from vectron_tools import local_cluster, texmex

COLLECTION = "demo"
# Number of data set rows that are written one at a time during the failover test. The other rows
# are ingested before the test.
ROWS_UNDER_LOAD = 3_000
LOAD_SECONDS = 3  # duration of the load before the kill, and again after it
QUERY_COUNT = 200  # stored vectors that are candidates for the failover test's queries
QUERY_RECALL_MIN = 0.9  # share of the candidates that a healthy cluster must find


@dataclass
class Outcome:
    """Results of the failover test, for the table and the chart."""

    points: int
    ingest_s: float
    write_gap_s: float
    search_gap_s: float
    slowest_write_s: float
    slowest_search_s: float
    failed: int  # number of failed requests
    successes: list  # (seconds since the kill, "write" or "search") per successful request

    def rows(self):
        """Returns the (label, value) rows of the results table."""
        return [
            (
                "cluster of 3 nodes, 3 replicas",
                f"{self.points:,} points ingested in {self.ingest_s:.2f} s",
            ),
            (
                "failover: longest gap between writes",
                f"{self.write_gap_s * 1000:.0f} ms; slowest request "
                f"{self.slowest_write_s * 1000:.0f} ms",
            ),
            (
                "failover: longest gap between searches",
                f"{self.search_gap_s * 1000:.0f} ms; slowest request "
                f"{self.slowest_search_s * 1000:.0f} ms",
            ),
            ("failover: failed requests", f"{self.failed}"),
            ("failover: lost points, incorrect results", "0, 0"),
        ]


def run(binary, directory, data, print_status):
    """Runs the failover test and returns its Outcome. Raises BenchError if a check fails."""
    reader = texmex.VectorReader(data.base)
    preloaded = max(reader.count - ROWS_UNDER_LOAD, reader.count // 2)
    with local_cluster.temporary(binary, directory / "cluster", print_status) as cluster:
        print_status(
            "\nStarted a three-node cluster: " + ", ".join(node.http_url for node in cluster.nodes)
        )
        ingest = cluster.nodes[0].bench(
            "ingest",
            create=True,
            collection=COLLECTION,
            input=data.base,
            rows=preloaded,
            shards=6,
            clients=8,
            batch=500,
            wait_indexed=True,
            timeout_s=7200,
            progress=True,
        )
        outcome = kill_under_load(cluster, reader, preloaded, ingest["acked_seconds"], print_status)
        cluster.down()
        return outcome


def search_request(vector):
    return "POST", f"/collections/{COLLECTION}/points/query", {"query": vector, "limit": 10}


def check_search(result):
    """Returns an error message unless the search found its query, which is a stored vector."""
    hits = result["points"]
    if len(hits) == 10 and hits[0]["score"] == 0:
        return ""
    return f"a stored vector was not found: {hits[:3]}"


def choose_query_rows(nodes, reader, preloaded):
    """Returns a sample of stored rows that every node of the healthy cluster finds by search.

    HNSW is approximate and can miss an outlier even if nothing has failed. Excluding such rows
    means that a miss during the failover indicates a fault, such as an omitted shard.
    """

    def finds(node, row):
        return not check_search(node.call(*search_request(reader.row(row))))

    sample = random.Random(0).sample(range(preloaded), min(QUERY_COUNT, preloaded))
    found = [row for row in sample if all(finds(node, row) for node in nodes)]
    if len(found) < QUERY_RECALL_MIN * len(sample):
        raise BenchError(f"searches found only {len(found)} of {len(sample)} stored vectors")
    return found


def kill_under_load(cluster, reader, preloaded, ingest_s, print_status):
    numbers = itertools.count()

    def write(_rng):
        row = preloaded + next(numbers) % (reader.count - preloaded)
        points = [{"id": row, "vector": reader.row(row)}]
        return "PUT", f"/collections/{COLLECTION}/points?wait=true", {"points": points}

    query_rows = choose_query_rows(cluster.nodes, reader, preloaded)

    def search(rng):
        return search_request(reader.row(rng.choice(query_rows)))

    victim = cluster.busiest_leader()
    with ClusterLoad(cluster.nodes, write, search, check_search) as load:
        time.sleep(LOAD_SECONDS)
        print_status(
            f"Failover test: kill -9 {victim.pid}, the node that leads the most shards, under load"
        )
        killed = time.monotonic()
        victim.kill9()
        time.sleep(LOAD_SECONDS)
    span = (killed - 0.5, killed + LOAD_SECONDS)
    print_status("Restarting the node and reading every point through it")
    victim.start()
    points = check_points(victim, reader, preloaded, next(numbers))
    return Outcome(
        points=points,
        ingest_s=ingest_s,
        write_gap_s=load.longest_gap("write", *span),
        search_gap_s=load.longest_gap("search", *span),
        slowest_write_s=load.max_latency("write", *span),
        slowest_search_s=load.max_latency("search", *span),
        failed=len(load.errors()),
        successes=[
            (sample.finished - killed, kind)
            for kind in ("write", "search")
            for sample in load.samples(kind)
            if not sample.error
        ],
    )


def check_points(node, reader, preloaded, written):
    """Verifies that every written point is present and unchanged. Returns the point count."""
    count = min(preloaded + written, reader.count)
    for first in range(0, count, 500):
        ids = list(range(first, min(first + 500, count)))
        body = {"ids": ids, "with_vector": True, "with_payload": False}
        points = node.call("POST", f"/collections/{COLLECTION}/points", body)
        found = {point["id"]: point["vector"] for point in points}
        for row in ids:
            if row not in found:
                raise BenchError(f"point {row} is missing")
            if array.array("f", found[row]) != array.array("f", reader.row(row)):
                raise BenchError(f"the vector of point {row} has changed")
    return count


def failover_chart(outcome, width=900, height=160):
    """Returns an SVG chart of successful requests per 100 ms around the kill."""
    first, last = -20, 25  # tenths of a second
    step = width / (last - first)
    parts = []
    for kind, label, color, base_y in (
        ("search", "searches", "var(--accent)", 70),
        ("write", "writes", "var(--right)", 140),
    ):
        tenths = [math.floor(seconds * 10) for seconds, op in outcome.successes if op == kind]
        counts = [tenths.count(tenth) for tenth in range(first, last)]
        for index, count in enumerate(counts):
            bar_height = 52 * count / max(*counts, 1)
            parts.append(
                f'<rect x="{index * step + 1:.1f}" y="{base_y - bar_height:.1f}" '
                f'width="{step - 2:.1f}" height="{bar_height:.1f}" fill="{color}">'
                f"<title>{count} {label}</title></rect>"
            )
        parts.append(f'<text x="2" y="{base_y - 56}" fill="currentColor">{label}</text>')
    kill = -first * step
    parts.append(
        f'<line x1="{kill}" x2="{kill}" y1="0" y2="140" stroke="var(--wrong)" '
        f'stroke-width="2"/><text x="{kill + 5}" y="12" fill="var(--wrong)">kill -9</text>'
    )
    for second in range(first // 10, last // 10 + 1):
        parts.append(
            f'<text x="{(second * 10 - first) * step + 2}" y="{height - 4}" '
            f'fill="currentColor">{second} s</text>'
        )
    return (
        f'<svg viewBox="0 0 {width} {height}" width="100%" role="img" font-size="12" '
        f'aria-label="Successful requests per 100 ms around the kill">'
        f"{''.join(parts)}</svg>"
    )
