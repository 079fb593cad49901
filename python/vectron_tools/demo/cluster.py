"""The demo's second part: the same data on three processes, one of which is killed under load."""

import array
import contextlib
import math
import time
from dataclasses import dataclass

from vectron_tools import cluster_load, local_cluster, texmex

COLLECTION = "demo"
# Stored one by one while a process is killed; the rest before.
ROWS_UNDER_LOAD = 3_000
QUIET_SECONDS = 3  # of load before the kill, and after it


class ClusterFailed(Exception):
    """Something was lost, or answered wrongly."""


@dataclass
class Outcome:
    """What the table and the picture show. Times are seconds from the kill."""

    points: int
    stored_s: float
    write_gap_s: float
    search_gap_s: float
    slowest_write_s: float
    slowest_search_s: float
    failed: int
    answered: list  # (seconds, "write" or "search"), of every request that was answered

    def rows(self):
        return [
            ("three processes, three replicas",
             f"{self.points:,} points stored in {self.stored_s:.2f} s"),
            ("kill -9 under load: longest time without a write",
             f"{self.write_gap_s * 1000:.0f} ms; the slowest took "
             f"{self.slowest_write_s * 1000:.0f} ms"),
            ("longest time without a search",
             f"{self.search_gap_s * 1000:.0f} ms; the slowest took "
             f"{self.slowest_search_s * 1000:.0f} ms"),
            ("requests that failed", f"{self.failed}"),
            ("points lost, wrong answers", "0, 0"),
        ]


def run(binary, folder, data, say):
    """Stores, kills, checks; the Outcome. ClusterFailed names what was wrong."""
    reader = texmex.VectorReader(data.base)
    before = max(reader.count - ROWS_UNDER_LOAD, reader.count // 2)
    with (contextlib.closing(reader),
          local_cluster.temporary(binary, folder / "cluster", say) as cluster):
        say("\nThree processes are one database now: "
            + ", ".join(node.http_url for node in cluster.nodes))
        stored = cluster.nodes[0].bench(
            "ingest", "--create", "--collection", COLLECTION, "--input", data.base, "--rows",
            before, "--shards", 6, "--clients", 8, "--batch", 500, timeout_s=7200, progress=True)
        outcome = kill_under_load(cluster, reader, before, stored["acked_seconds"], say)
        cluster.down()
        return outcome


def kill_under_load(cluster, reader, before, stored_s, say):
    def write(number):
        row = before + number % (reader.count - before)
        return ("PUT", f"/collections/{COLLECTION}/points?wait=true",
                {"points": [{"id": row, "vector": reader.row(row)}]})

    # A stored image's nearest is itself, or one that is equal.
    def search(rng):
        return ("POST", f"/collections/{COLLECTION}/points/query",
                {"query": reader.row(rng.randrange(before)), "limit": 10})

    def check(answer):
        hits = answer["result"]["points"]
        if hits and hits[0]["score"] == 0 and len(hits) == 10:
            return ""
        return f"a stored image was not found: {hits[:3]}"

    victim = cluster.leader_of_most()
    load = cluster_load.Load(cluster.nodes, write, search, check).start()
    time.sleep(QUIET_SECONDS)
    say(f"Under load: kill -9 {victim.pid}, the process that leads most shards")
    killed = time.monotonic()
    victim.kill9()
    time.sleep(QUIET_SECONDS)
    load.stop()
    if load.wrong:
        raise ClusterFailed(f"{len(load.wrong)} wrong answers: {load.wrong[0]}")
    span = (killed - 0.5, killed + QUIET_SECONDS)
    say("Starting it again, and asking it for every point")
    victim.start()
    points = check_points(victim, reader, before, load.written)
    return Outcome(
        points=points, stored_s=stored_s, write_gap_s=load.gap("write", *span),
        search_gap_s=load.gap("search", *span), slowest_write_s=load.longest("write", *span),
        slowest_search_s=load.longest("search", *span), failed=len(load.failures),
        answered=[(request.end - killed, request.kind) for request in load.requests
                  if not request.error])


def check_points(node, reader, before, written):
    """That every row which was stored is there, as it was; how many there are."""
    count = min(before + written, reader.count)
    for first in range(0, count, 500):
        ids = list(range(first, min(first + 500, count)))
        status, answer = node.http("POST", f"/collections/{COLLECTION}/points",
                                   {"ids": ids, "with_vector": True, "with_payload": False})
        if status != 200:
            raise ClusterFailed(f"reading points: {status} {answer}")
        found = {point["id"]: point["vector"] for point in answer["result"]}
        for row in ids:
            if row not in found:
                raise ClusterFailed(f"point {row} is lost")
            if array.array("f", found[row]) != array.array("f", reader.row(row)):
                raise ClusterFailed(f"point {row} has another vector")
    return count


def picture(outcome, width=900, height=160):
    """Answered requests in each tenth of a second around the kill, as SVG."""
    first, last = -20, 25  # tenths of a second
    step = width / (last - first)
    parts = []
    for kind, label, colour, floor in (("search", "searches", "var(--accent)", 70),
                                       ("write", "writes", "var(--right)", 140)):
        tenths = [math.floor(seconds * 10) for seconds, each in outcome.answered if each == kind]
        counts = [tenths.count(tenth) for tenth in range(first, last)]
        for place, count in enumerate(counts):
            tall = 52 * count / max(*counts, 1)
            parts.append(f'<rect x="{place * step + 1:.1f}" y="{floor - tall:.1f}" '
                         f'width="{step - 2:.1f}" height="{tall:.1f}" fill="{colour}">'
                         f'<title>{count} {label}</title></rect>')
        parts.append(f'<text x="2" y="{floor - 56}" fill="currentColor">{label}</text>')
    kill = -first * step
    parts.append(f'<line x1="{kill}" x2="{kill}" y1="0" y2="140" stroke="var(--wrong)" '
                 f'stroke-width="2"/><text x="{kill + 5}" y="12" fill="var(--wrong)">kill -9</text>')
    for second in range(first // 10, last // 10 + 1):
        parts.append(f'<text x="{(second * 10 - first) * step + 2}" y="{height - 4}" '
                     f'fill="currentColor">{second} s</text>')
    return (f'<svg viewBox="0 0 {width} {height}" width="100%" role="img" font-size="12" '
            f'aria-label="Requests answered in each tenth of a second around the kill">'
            f'{"".join(parts)}</svg>')
