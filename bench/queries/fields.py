"""Measures the cost of five payload indexes on a large collection."""

import statistics
import time

from bench.harness import BenchError, K, load, rest
from bench.harness.reporting import Row, at_most, print_status
from vectron_tools import texmex

COLLECTION = "/collections/points"
FIELDS = {
    "tenant": "keyword",
    "colour": "keyword",
    "size": "integer",
    "price": "float",
    "seen": "datetime",
}
LATE_FIELD = "owner"  # Its payload index is created after the upload, while searches are running.
BATCH = 1000
FILTER = {
    "must": [
        {"key": "colour", "match": {"value": "c3"}},
        {"key": "size", "range": {"gte": 500_000}},
    ]
}


def payload(row):
    """Returns a deterministic payload whose fields have realistic cardinalities."""
    hashed = row * 2_654_435_761 % 2**32
    return {
        "tenant": f"tenant {hashed % 1000}",
        "colour": f"c{hashed % 10}",
        "size": hashed % 1_000_000,
        "price": hashed % 10_000 / 100,
        "seen": f"2026-{hashed % 12 + 1:02}-{hashed % 28 + 1:02}T{hashed % 24:02}:00:00Z",
        LATE_FIELD: f"owner {hashed % 5000}",
    }


class PayloadIndexBench:
    """Loads the same vectors twice: without payloads, and with indexed payload fields."""

    def __init__(self, directory, count, settle_s, make_server):
        self.data = texmex.find_texmex(directory)
        self.base = texmex.VectorReader(self.data.base)
        self.count = min(count or self.base.count, self.base.count)
        reader = texmex.VectorReader(self.data.queries)
        self.queries = [reader.row(row) for row in range(min(1000, reader.count))]
        self.settle_s = settle_s
        self.make_server = make_server

    def run(self):
        result = {"data": self.data.name, "points": self.count}
        for name in ("without", "with"):
            with self.make_server(name) as server:
                server.start()
                result[name] = self.measure_ingest(server, with_fields=name == "with")
                if name == "with":
                    result["new_index"] = self.measure_index_build(server)
                    result["restart"] = self.measure_restart(server)
        return result

    def measure_ingest(self, server, with_fields):
        print_status(
            f"fields: storing {self.count:,} points {'with' if with_fields else 'without'} indexes"
        )
        settings = {
            "vectors": {"size": self.base.dimension, "distance": "Euclid"},
            "shard_number": 1,
        }
        server.call("PUT", COLLECTION, settings)
        for field, kind in FIELDS.items() if with_fields else ():
            server.call("PUT", COLLECTION + "/index", {"field_name": field, "field_schema": kind})

        def point(row):
            record = {"id": row, "vector": self.base.row(row)}
            return record | {"payload": payload(row)} if with_fields else record

        begin = time.monotonic()
        rest.store_points(server, COLLECTION, self.count, BATCH, point)
        result = {"acked_s": time.monotonic() - begin, "acked_cpu_s": server.cpu_seconds()}
        rest.wait_indexed(server, COLLECTION)
        result |= {"indexed_s": time.monotonic() - begin, "indexed_cpu_s": server.cpu_seconds()}
        if with_fields:  # force the indexes to be loaded, so that their memory is counted
            for field in FIELDS:
                self.count_matches(server, {"must_not": [{"is_empty": {"key": field}}]})
        time.sleep(2 * self.settle_s)  # let the server release unused memory
        return result | {"resident_bytes": server.memory_bytes()}

    def count_matches(self, server, condition):
        return server.call("POST", COLLECTION + "/points/count", {"filter": condition})["count"]

    def measure_index_build(self, server):
        """Measures the time to create a payload index and query it once, while searches run."""
        print_status(f"fields: indexing {LATE_FIELD} during searches")

        def search(index):
            body = {"query": self.queries[index % len(self.queries)], "limit": K}
            rest.http("POST", server.http_address, COLLECTION + "/points/query", body, 600)

        def p99_ms(first, last):
            samples = load.check(searches.completed())
            return load.percentile_ms(
                [s.latency_s for s in samples if first <= s.scheduled <= last], 99
            )

        with load.Load(search, 1, pause_s=lambda: 0.005) as searches:
            time.sleep(self.settle_s)
            begin = time.monotonic()
            index = {"field_name": LATE_FIELD, "field_schema": "keyword"}
            server.call("PUT", COLLECTION + "/index?wait=true", index)
            found = self.count_matches(
                server, {"must": [{"key": LATE_FIELD, "match": {"value": "owner 7"}}]}
            )
            end = time.monotonic()
            time.sleep(1)  # collect enough samples even if the index is built instantly
        if found != sum(payload(row)[LATE_FIELD] == "owner 7" for row in range(self.count)):
            raise BenchError(f"the new index returned a wrong count: {found}")
        return {
            "seconds": end - begin,
            "p99_before_ms": p99_ms(0, begin),
            "p99_during_ms": p99_ms(begin, end + 1),
        }

    def measure_restart(self, server):
        """Measures the time from a restart after kill -9 to the first correct filtered search."""
        print_status("fields: kill -9 and restart")
        query = {"query": self.queries[0], "limit": K, "filter": FILTER, "params": {"exact": True}}
        expected = server.call("POST", COLLECTION + "/points/query", query)
        # A long-running server would have saved its vector index to disk by the time it crashes.
        # Restart cleanly once, so that this server saves its index too.
        server.restart(timeout_s=600)
        ready, searchable = [], []
        for _ in range(3):
            server.kill9()
            begin = time.monotonic()
            server.start(timeout_s=600)
            ready.append(time.monotonic() - begin)
            if server.call("POST", COLLECTION + "/points/query", query) != expected:
                raise BenchError("search results changed after the restart")
            searchable.append(time.monotonic() - begin)
        return {
            "ready_s": statistics.median(ready),
            "first_search_s": statistics.median(searchable),
            "cpu_s": server.cpu_seconds(),
        }


def table_rows(result):
    without, with_fields, index = result["without"], result["with"], result["new_index"]
    restart = result["restart"]
    extra_bytes = (with_fields["resident_bytes"] - without["resident_bytes"]) / result["points"]
    during_ms, before_ms = index["p99_during_ms"], index["p99_before_ms"]

    def times(key):
        return f"{with_fields[key]:.1f} s vs. {without[key]:.1f} s"

    def cpu(what, stage, limit):
        ratio = with_fields[f"{stage}_cpu_s"] / without[f"{stage}_cpu_s"]
        measured = f"{ratio:.2f}x ({times(f'{stage}_cpu_s')}; wall {times(f'{stage}_s')})"
        return at_most(what, ratio, limit, "x", measured)

    points = f"{result['points']:,} points"
    return [
        cpu(f"{points} with 5 indexed fields: server CPU until acknowledged", "acked", 1.3),
        cpu("with indexed fields: server CPU until the vectors are indexed", "indexed", 1.2),
        at_most("with indexed fields: extra memory", extra_bytes, 150, " bytes per point"),
        at_most("building a keyword index during searches", index["seconds"], 10, " s"),
        at_most("search p99 during the build", during_ms / before_ms, 2, "x"),
        Row("  during and before", f"{during_ms:.1f} vs. {before_ms:.1f} ms"),
        at_most("kill -9 to first correct filtered search", restart["first_search_s"], 2, " s"),
        Row("  ready after", f"{restart['ready_s']:.2f} s; server CPU {restart['cpu_s']:.1f} s"),
    ]
