"""What five indexed fields cost a collection of many vectors: a part of bench/queries.sh."""

import statistics
import threading
import time

from vectron_tools import texmex
from vectron_tools.bench.reporting import BenchFailed, say
from vectron_tools.bench.rest import Connection, store_points

POINTS = "/collections/points"
FIELDS = {"tenant": "keyword", "colour": "keyword", "size": "integer", "price": "float",
          "seen": "datetime"}
LATE_FIELD = "owner"  # indexed when everybody works
BATCH = 1000
FILTER = {"must": [{"key": "colour", "match": {"value": "c3"}},
                   {"key": "size", "range": {"gte": 500_000}}]}


def payload(row):
    """As different from row to row as such values are in life."""
    mixed = row * 2_654_435_761 % 2**32
    return {"tenant": f"tenant {mixed % 1000}", "colour": f"c{mixed % 10}",
            "size": mixed % 1_000_000, "price": mixed % 10_000 / 100,
            "seen": f"2026-{mixed % 12 + 1:02}-{mixed % 28 + 1:02}T{mixed % 24:02}:00:00Z",
            LATE_FIELD: f"owner {mixed % 5000}"}


class Searches(threading.Thread):
    """One client that searches at a steady pace, and how long it waited."""

    def __init__(self, server, vectors, pause_s=.005):
        super().__init__(daemon=True)
        self.taken = []  # (begin, seconds)
        self._client = Connection(server)
        self._vectors = vectors
        self._pause_s = pause_s
        self._ended = threading.Event()

    def run(self):
        while not self._ended.wait(self._pause_s):
            begin = time.monotonic()
            vector = self._vectors[len(self.taken) % len(self._vectors)]
            self._client.ask("POST", POINTS + "/points/query", {"query": vector, "limit": 10})
            self.taken.append((begin, time.monotonic() - begin))

    def end(self):
        self._ended.set()
        self.join(60)

    def p99_ms(self, begin, end):
        taken = sorted(seconds for moment, seconds in self.taken if begin <= moment <= end)
        return 1000 * taken[int(.99 * len(taken))] if taken else None


class Fields:
    """The same vectors twice: alone, and with the fields."""

    def __init__(self, folder, count, settle_s, make_server):
        self.data = texmex.find_texmex(folder)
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
                result[name] = self.store(server, with_fields=name == "with")
                if name == "with":
                    result["new_index"] = self.new_index(server)
                    result["restart"] = self.restart(server)
                server.stop()
            finally:
                server.close()
        return result

    def store(self, server, with_fields):
        say(f"fields: storing {self.count:,} points {'with' if with_fields else 'without'} them")
        Connection(server).ask("PUT", POINTS, {
            "vectors": {"size": self.base.dimension, "distance": "Euclid"}, "shard_number": 1})
        for field, kind in FIELDS.items() if with_fields else ():
            Connection(server).ask("PUT", POINTS + "/index",
                                   {"field_name": field, "field_schema": kind})

        def point(row):
            alone = {"id": row, "vector": self.base.row(row)}
            return alone | {"payload": payload(row)} if with_fields else alone

        begin = time.monotonic()
        store_points(server, POINTS, self.count, BATCH, point)
        result = {"acked_s": time.monotonic() - begin, "acked_cpu_s": server.cpu_seconds()}
        Connection(server).wait_green(POINTS)
        result |= {"indexed_s": time.monotonic() - begin, "indexed_cpu_s": server.cpu_seconds()}
        if with_fields:  # they take their memory when they are asked for, if not before
            for field in FIELDS:
                self.matches(server, {"must_not": [{"is_empty": {"key": field}}]})
        time.sleep(2 * self.settle_s)  # what is not needed any more is given back
        return result | {"resident_bytes": server.memory_bytes()}

    def matches(self, server, condition):
        return Connection(server).ask("POST", POINTS + "/points/count",
                                      {"filter": condition})["result"]["count"]

    def new_index(self, server):
        """Seconds from the wish for an index to the first answer from it, while others search."""
        say(f"fields: an index over {LATE_FIELD} while others search")
        searches = Searches(server, self.queries)
        searches.start()
        time.sleep(self.settle_s)
        begin = time.monotonic()
        Connection(server).ask("PUT", POINTS + "/index?wait=true",
                               {"field_name": LATE_FIELD, "field_schema": "keyword"})
        found = self.matches(server, {"must": [{"key": LATE_FIELD, "match": {"value": "owner 7"}}]})
        end = time.monotonic()
        time.sleep(1)  # so that there are enough searches even where it is done at once
        searches.end()
        if found != sum(payload(row)[LATE_FIELD] == "owner 7" for row in range(self.count)):
            raise BenchFailed(f"the new index finds {found} points")
        return {"seconds": end - begin, "p99_before_ms": searches.p99_ms(0, begin),
                "p99_during_ms": searches.p99_ms(begin, end + 1)}

    def restart(self, server):
        """Seconds from the start after a kill -9 to the first right answer through a filter."""
        say("fields: kill -9, then start again")
        query = {"query": self.queries[0], "limit": 10, "filter": FILTER, "params": {"exact": True}}
        expected = Connection(server).ask("POST", POINTS + "/points/query", query)["result"]
        # So that the index has a checkpoint, as it has in a server that runs for a while.
        server.restart(timeout_s=600)
        ready, answered = [], []
        for _ in range(3):
            server.kill9()
            begin = time.monotonic()
            server.start(timeout_s=600)
            ready.append(time.monotonic() - begin)
            if Connection(server).ask("POST", POINTS + "/points/query", query)["result"] != expected:
                raise BenchFailed("other points are found after a restart")
            answered.append(time.monotonic() - begin)
        return {"ready_s": statistics.median(ready), "answered_s": statistics.median(answered),
                "cpu_s": server.cpu_seconds()}


def rows_of(result):
    """(what, measured, goal, whether it was met)"""
    without, with_fields, index = result["without"], result["with"], result["new_index"]
    restart = result["restart"]
    acked, indexed = (with_fields[key] / without[key] for key in ("acked_cpu_s", "indexed_cpu_s"))
    more = (with_fields["resident_bytes"] - without["resident_bytes"]) / result["points"]
    slower = index["p99_during_ms"] / index["p99_before_ms"]

    def times(key):
        return f"{with_fields[key]:.1f} s by {without[key]:.1f} s"

    points = f"{result['points']:,} points"
    return [
        (f"{points} with 5 indexed fields: acknowledged, server CPU",
         f"{acked:.2f}x ({times('acked_cpu_s')}; clock {times('acked_s')})", "1.3x", acked <= 1.3),
        ("the same: until the vectors are linked",
         f"{indexed:.2f}x ({times('indexed_cpu_s')}; clock {times('indexed_s')})", "1.2x",
         indexed <= 1.2),
        ("the same: memory", f"{more:+.0f} bytes a point", "+150", more <= 150),
        ("a keyword index while others search", f"{index['seconds']:.2f} s", "10 s",
         index["seconds"] <= 10),
        ("the searches' p99 meanwhile", f"{slower:.2f}x ({index['p99_during_ms']:.1f} by "
         f"{index['p99_before_ms']:.1f} ms)", "2x", slower <= 2),
        ("kill -9 to the first right answer through a filter",
         f"{restart['answered_s']:.2f} s (ready after {restart['ready_s']:.2f} s; server CPU "
         f"{restart['cpu_s']:.1f} s)", "2 s", restart["answered_s"] <= 2),
    ]
