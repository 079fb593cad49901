"""Measures the cost of five payload indexes on a large collection; part of bench/queries.sh."""

import statistics
import threading
import time

from vectron_tools import texmex
from vectron_tools.bench.reporting import BenchFailed, print_status
from vectron_tools.bench.rest import Connection, store_points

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


class BackgroundSearcher(threading.Thread):
    """A client that searches at a steady rate and records the latencies."""

    def __init__(self, server, vectors, pause_s=0.005):
        super().__init__(daemon=True)
        self.samples = []  # (begin, seconds)
        self._client = Connection(server)
        self._vectors = vectors
        self._pause_s = pause_s
        self._stopped = threading.Event()

    def run(self):
        while not self._stopped.wait(self._pause_s):
            begin = time.monotonic()
            vector = self._vectors[len(self.samples) % len(self._vectors)]
            self._client.call("POST", COLLECTION + "/points/query", {"query": vector, "limit": 10})
            self.samples.append((begin, time.monotonic() - begin))

    def stop(self):
        self._stopped.set()
        self.join(60)

    def p99_ms(self, begin, end):
        latencies = sorted(seconds for started, seconds in self.samples if begin <= started <= end)
        return 1000 * latencies[int(0.99 * len(latencies))] if latencies else None


class PayloadIndexBench:
    """Loads the same vectors twice: without payloads, and with indexed payload fields."""

    def __init__(self, directory, count, settle_s, make_server):
        self.data = texmex.find_texmex(directory)
        self.base = texmex.VectorReader(self.data.base)
        self.count = min(count or self.base.count, self.base.count)
        reader = texmex.VectorReader(self.data.queries)
        self.queries = [reader.row(row) for row in range(min(1000, reader.count))]
        reader.close()
        self.settle_s = settle_s
        self.make_server = make_server

    def run(self):
        result = {"data": self.data.name, "points": self.count}
        for name in ("without", "with"):
            server = self.make_server(name)
            try:
                server.start()
                result[name] = self.measure_ingest(server, with_fields=name == "with")
                if name == "with":
                    result["new_index"] = self.measure_index_build(server)
                    result["restart"] = self.measure_restart(server)
                server.stop()
            finally:
                server.close()
        return result

    def measure_ingest(self, server, with_fields):
        print_status(
            f"fields: storing {self.count:,} points {'with' if with_fields else 'without'} indexes"
        )
        Connection(server).call(
            "PUT",
            COLLECTION,
            {"vectors": {"size": self.base.dimension, "distance": "Euclid"}, "shard_number": 1},
        )
        for field, kind in FIELDS.items() if with_fields else ():
            Connection(server).call(
                "PUT", COLLECTION + "/index", {"field_name": field, "field_schema": kind}
            )

        def point(row):
            record = {"id": row, "vector": self.base.row(row)}
            return record | {"payload": payload(row)} if with_fields else record

        begin = time.monotonic()
        store_points(server, COLLECTION, self.count, BATCH, point)
        result = {"acked_s": time.monotonic() - begin, "acked_cpu_s": server.cpu_seconds()}
        Connection(server).wait_until_indexed(COLLECTION)
        result |= {"indexed_s": time.monotonic() - begin, "indexed_cpu_s": server.cpu_seconds()}
        if with_fields:  # force the indexes to be loaded, so that their memory is counted
            for field in FIELDS:
                self.count_matches(server, {"must_not": [{"is_empty": {"key": field}}]})
        time.sleep(2 * self.settle_s)  # let the server release unused memory
        return result | {"resident_bytes": server.memory_bytes()}

    def count_matches(self, server, condition):
        return Connection(server).call("POST", COLLECTION + "/points/count", {"filter": condition})[
            "result"
        ]["count"]

    def measure_index_build(self, server):
        """Measures the time to create a payload index and query it once, while searches run."""
        print_status(f"fields: indexing {LATE_FIELD} during searches")
        searches = BackgroundSearcher(server, self.queries)
        searches.start()
        time.sleep(self.settle_s)
        begin = time.monotonic()
        Connection(server).call(
            "PUT",
            COLLECTION + "/index?wait=true",
            {"field_name": LATE_FIELD, "field_schema": "keyword"},
        )
        found = self.count_matches(
            server, {"must": [{"key": LATE_FIELD, "match": {"value": "owner 7"}}]}
        )
        end = time.monotonic()
        time.sleep(1)  # collect enough samples even if the index is built instantly
        searches.stop()
        if found != sum(payload(row)[LATE_FIELD] == "owner 7" for row in range(self.count)):
            raise BenchFailed(f"the new index returned a wrong count: {found}")
        return {
            "seconds": end - begin,
            "p99_before_ms": searches.p99_ms(0, begin),
            "p99_during_ms": searches.p99_ms(begin, end + 1),
        }

    def measure_restart(self, server):
        """Measures the time from a restart after kill -9 to the first correct filtered search."""
        print_status("fields: kill -9 and restart")
        query = {"query": self.queries[0], "limit": 10, "filter": FILTER, "params": {"exact": True}}
        expected = Connection(server).call("POST", COLLECTION + "/points/query", query)["result"]
        # A long-running server would have saved its vector index to disk by the time it crashes.
        # Restart cleanly once, so that this server saves its index too.
        server.restart(timeout_s=600)
        ready, searchable = [], []
        for _ in range(3):
            server.kill9()
            begin = time.monotonic()
            server.start(timeout_s=600)
            ready.append(time.monotonic() - begin)
            if (
                Connection(server).call("POST", COLLECTION + "/points/query", query)["result"]
                != expected
            ):
                raise BenchFailed("search results changed after the restart")
            searchable.append(time.monotonic() - begin)
        return {
            "ready_s": statistics.median(ready),
            "first_search_s": statistics.median(searchable),
            "cpu_s": server.cpu_seconds(),
        }


def table_rows(result):
    """Returns one (description, measured value, target, target met) row per measurement."""
    without, with_fields, index = result["without"], result["with"], result["new_index"]
    restart = result["restart"]
    acked, indexed = (with_fields[key] / without[key] for key in ("acked_cpu_s", "indexed_cpu_s"))
    extra_bytes = (with_fields["resident_bytes"] - without["resident_bytes"]) / result["points"]
    slowdown = index["p99_during_ms"] / index["p99_before_ms"]

    def times(key):
        return f"{with_fields[key]:.1f} s vs. {without[key]:.1f} s"

    points = f"{result['points']:,} points"
    return [
        (
            f"{points} with 5 indexed fields: server CPU until acknowledged",
            f"{acked:.2f}x ({times('acked_cpu_s')}; wall {times('acked_s')})",
            "1.3x",
            acked <= 1.3,
        ),
        (
            "with indexed fields: server CPU until the vectors are indexed",
            f"{indexed:.2f}x ({times('indexed_cpu_s')}; wall {times('indexed_s')})",
            "1.2x",
            indexed <= 1.2,
        ),
        (
            "with indexed fields: memory",
            f"{extra_bytes:+.0f} bytes per point",
            "+150",
            extra_bytes <= 150,
        ),
        (
            "building a keyword index during searches",
            f"{index['seconds']:.2f} s",
            "10 s",
            index["seconds"] <= 10,
        ),
        (
            "search p99 during the build",
            f"{slowdown:.2f}x ({index['p99_during_ms']:.1f} vs. {index['p99_before_ms']:.1f} ms)",
            "2x",
            slowdown <= 2,
        ),
        (
            "kill -9 to first correct filtered search",
            f"{restart['first_search_s']:.2f} s (ready after {restart['ready_s']:.2f} s; "
            f"server CPU {restart['cpu_s']:.1f} s)",
            "2 s",
            restart["first_search_s"] <= 2,
        ),
    ]
