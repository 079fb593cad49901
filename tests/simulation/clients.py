"""Clients that record what they observe, and the models that their observations must fit."""

import dataclasses
import itertools
import json
import math
import subprocess

from metadata_workload import MetadataWorkload

from simulation.cluster import Response
from simulation.world import MS, Failure


def may_have_applied(response):
    """Applies the rule in docs/concepts/consistency.md to a write that did not succeed."""
    if response.status is None:
        return True
    status = response.body["status"]
    is_partial = status.get("details", {}).get("applied") == "partial"
    return is_partial or status["reason"] in ("OUTCOME_UNKNOWN", "OUTCOME_FORGOTTEN")


class Registers:
    """Overwrites, deletes and reads a few points, whose history must be linearizable.

    Every write has a unique value, so one that is applied twice, or despite an error that says
    otherwise, makes the history invalid.
    """

    NAME = "registers"
    PATH = f"/collections/{NAME}"
    DIMENSION = 2
    POINTS = (1, 2, 3)

    def __init__(self, cluster):
        self.history = []  # in the format of src/consensus/testing/history.h
        self._cluster = cluster
        self._rng = cluster.world.rng
        self._values = itertools.count(1)

    def step(self, node):
        operations = [self._upsert] * 4 + [self._delete, self._get, self._get, self.read_all]
        self._rng.choice(operations)(node)

    def read_all(self, node):
        path, body = self._rng.choice(
            [("scroll", {}), ("query", {"query": [1, 1], "params": {"exact": True}})]
        )
        body = {**body, "limit": 100, "with_payload": True}
        response = self._cluster.request(node, "POST", f"{self.PATH}/points/{path}", body)
        if response.status == 200:
            points = response.body["result"]["points"]
            found = {point["id"]: point["payload"]["value"] for point in points}
            if len(found) < len(points):
                raise Failure(f"a {path} returned a point twice: {points}")
            self._record({"search": found, "points": self.POINTS}, response)
        return response.status == 200

    def check(self, program):
        lines = "\n".join(map(json.dumps, self.history))
        checked = subprocess.run(
            [program], input=lines, capture_output=True, text=True, check=False
        )
        if checked.returncode != 0:
            raise Failure(checked.stdout[-3_000:] + checked.stderr)

    def _upsert(self, node):
        point, value = self._rng.choice(self.POINTS), next(self._values)
        body = {"points": [{"id": point, "vector": [point, value], "payload": {"value": value}}]}
        self._write({"point": point, "write": value}, node, "PUT", "points", body)

    def _delete(self, node):
        point = self._rng.choice(self.POINTS)
        body = {"points": [point]}
        self._write({"point": point, "delete": True}, node, "POST", "points/delete", body)

    def _write(self, entry, node, method, path, body):
        response = self._cluster.request(node, method, f"{self.PATH}/{path}", body)
        if response.status == 200:
            self._record(entry, response)
        elif may_have_applied(response):
            self._record(entry, response._replace(end=None))

    def _get(self, node):
        point = self._rng.choice(self.POINTS)
        response = self._cluster.request(node, "GET", f"{self.PATH}/points/{point}")
        if response.status in (200, 404):
            value = response.body["result"]["payload"]["value"] if response.status == 200 else None
            self._record({"point": point, "read": value}, response)

    def _record(self, entry, response):
        self.history.append({**entry, "begin": response.begin, "end": response.end})


@dataclasses.dataclass
class Version:
    """A state of a point, and the times between which a linearizable read may see it."""

    point: dict | None  # None: it does not exist
    since: int
    until: float = math.inf


class Documents:
    """Inserts and changes many points. Checks filtered counts, scrolls and exact searches.

    A point is changed only while its state is certain, so the model needs no search for an order.
    """

    NAME = "documents"
    PATH = f"/collections/{NAME}"
    DIMENSION = 8
    COLORS = ("red", "green", "blue")

    def __init__(self, cluster):
        self._cluster = cluster
        self._world = cluster.world
        self._rng = cluster.world.rng
        self._versions = []  # by point id
        self._certain = []  # the points that exist, and have no write with an unknown outcome

    def step(self, node):
        operations = [self.insert, self._change, self._change, self._count, self._search]
        self._rng.choices([*operations, self._index, self.read_all], [5] * 5 + [1, 1])[0](node)

    def insert(self, node):
        points = []
        for _ in range(6):
            payload = {"color": self._rng.choice(self.COLORS), "edits": 0}
            points.append({"id": len(self._versions), "vector": self._vector(), "payload": payload})
            self._versions.append([Version(None, 0)])
        changes = {point["id"]: point for point in points}
        return self._write(changes, node, "PUT", "points", {"points": points})

    def read_all(self, node):
        body = {"limit": len(self._versions) + 100, "with_vector": True}
        response = self._cluster.request(node, "POST", f"{self.PATH}/points/scroll", body)
        if response.status != 200:
            return False
        found = {point["id"]: point for point in response.body["result"]["points"]}
        for point_id, states in enumerate(self._possible_states(response)):
            if (point := found.pop(point_id, None)) not in states:
                raise Failure(f"a scroll has point {point_id} as {point}, not as one of {states}")
        if found:
            raise Failure(f"a scroll returned points that nobody wrote: {found}")
        return True

    def _vector(self):
        return [self._rng.randrange(1_000) for _ in range(self.DIMENSION)]

    def _change(self, node):
        if len(self._certain) < 3:
            return
        points = self._rng.sample(self._certain, 3)
        self._certain = [point for point in self._certain if point not in points]
        ids, color, vector = (
            [p["id"] for p in points],
            self._rng.choice(self.COLORS),
            self._vector(),
        )
        selected = {
            "filter": {"must": [{"has_id": ids}, {"key": "color", "match": {"value": color}}]}
        }
        by_id, new = {"points": ids}, {"edits": self._world.now}
        vectors = {"points": [{"id": point_id, "vector": vector} for point_id in ids]}

        def payload(change):
            return lambda point: {**point, "payload": change(point["payload"])}

        method, path, body, apply = self._rng.choice(
            [
                ("POST", "/delete", by_id, lambda p: None),
                ("POST", "/delete", selected, lambda p: None if _has(p, color) else p),
                ("PUT", "/vectors", vectors, lambda p: {**p, "vector": vector}),
                ("POST", "/payload", {**by_id, "payload": new}, payload(lambda old: old | new)),
                (
                    "PUT",
                    "/payload",
                    {**by_id, "payload": {"color": color}},
                    payload(lambda _: {"color": color}),
                ),
                ("POST", "/payload/clear", by_id, payload(lambda _: {})),
            ]
        )
        self._write({p["id"]: apply(p) for p in points}, node, method, f"points{path}", body)

    def _write(self, changes, node, method, path, body):
        for point_id, point in changes.items():
            self._versions[point_id].append(Version(point, self._world.now))
        response = self._cluster.request(node, method, f"{self.PATH}/{path}", body)
        if response.status == 200 or not may_have_applied(response):
            for point_id in changes:
                versions = self._versions[point_id]
                if response.status == 200:
                    versions[-2].until = response.end
                else:
                    versions.pop()
                if versions[-1].point:
                    self._certain.append(versions[-1].point)
        return response.status == 200

    def _possible_states(self, read):
        """Returns, for each point, the states in which the finished `read` may have seen it."""
        return [
            [v.point for v in versions if v.since <= read.end and v.until >= read.begin]
            for versions in self._versions
        ]

    def _count(self, node):
        color = self._rng.choice(self.COLORS)
        body = {"exact": True, "filter": {"must": [{"key": "color", "match": {"value": color}}]}}
        response = self._cluster.request(node, "POST", f"{self.PATH}/points/count", body)
        if response.status == 200:
            matches = [
                [_has(p, color) for p in states] for states in self._possible_states(response)
            ]
            least, most = sum(map(all, matches)), sum(map(any, matches))
            if not least <= (count := response.body["result"]["count"]) <= most:
                raise Failure(f"counted {count} {color} points, not {least} to {most}")

    def _search(self, node):
        """Searches for the vector of a recently written point."""
        if self._certain:
            point = self._rng.choice(self._certain[-6:])
            body = {"query": point["vector"], "limit": 5, "params": {"exact": True}}
            response = self._cluster.request(node, "POST", f"{self.PATH}/points/query", body)
            if response.status == 200 and self._possible_states(response)[point["id"]] == [point]:
                hits = response.body["result"]["points"]
                if point["id"] not in [hit["id"] for hit in hits if hit["score"] == 0]:
                    raise Failure(f"an exact search for point {point['id']} found {hits}")

    def _index(self, node):
        """Adds or drops a payload index, which must not change any result."""
        if self._rng.random() < 0.7:
            body = {"field_name": "color", "field_schema": "keyword"}
            self._cluster.request(node, "PUT", f"{self.PATH}/index", body)
        else:
            self._cluster.request(node, "DELETE", f"{self.PATH}/index/color")


def _has(point, color):
    return point is not None and point["payload"].get("color") == color


class Metadata(MetadataWorkload):
    """The metadata clients of the tests with real time. They add to `history`."""

    def __init__(self, cluster, history, stop):
        self.incorrect = []
        self._cluster = cluster
        seed = cluster.world.rng.getrandbits(32)
        super().__init__(cluster.nodes, seed, history.append, self.incorrect, stop)

    def _send(self, node, method, path, body=None):
        if self._stop.is_set:
            return Response(None, None, self._cluster.world.now, None)
        return self._cluster.request(node, method, path, body)


class Stop:
    """Like a threading.Event, on virtual time. Waits are longer, which keeps the load low."""

    def __init__(self, world):
        self.is_set = False
        self._world = world

    def wait(self, seconds):
        self._world.wait(int((0.5 + self._world.rng.random()) * (100 + 1_000 * seconds) * MS))
        return self.is_set
