"""Clients that record what they observe, and the models that their observations must fit."""

import itertools
import json
import random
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

    PATH = "/collections/registers"
    DIMENSION = 2
    POINTS = tuple(range(1, 7))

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


class Ledger:
    """Appends points, enough to cause checkpoints, log truncation and snapshots."""

    PATH = "/collections/ledger"
    DIMENSION = 8
    BATCH_SIZE = 8

    def __init__(self, cluster):
        self._cluster = cluster
        self._rng = cluster.world.rng
        self._ids = itertools.count()
        self._acknowledged = []
        self._possible = set()  # the points that may exist

    def step(self, node):
        self._rng.choice([self.append, self.append, self._count, self._search])(node)

    def append(self, node):
        ids = list(itertools.islice(self._ids, self.BATCH_SIZE))
        self._possible.update(ids)
        points = [self._point(point_id) for point_id in ids]
        response = self._cluster.request(node, "PUT", f"{self.PATH}/points", {"points": points})
        if response.status == 200:
            self._acknowledged += ids
        elif not may_have_applied(response):
            self._possible.difference_update(ids)
        return response.status == 200

    def read_all(self, node):
        required = set(self._acknowledged)
        body = {"limit": len(self._possible) + 1, "with_vector": True}
        response = self._cluster.request(node, "POST", f"{self.PATH}/points/scroll", body)
        if response.status != 200:
            return False
        points = response.body["result"]["points"]
        found = {point["id"] for point in points}
        changed = [point["id"] for point in points if point != self._point(point["id"])]
        lost, unexpected = sorted(required - found), sorted(found - self._possible)
        if lost or unexpected or changed:
            raise Failure(f"points lost: {lost}; never written: {unexpected}; changed: {changed}")
        return True

    def _point(self, point_id):
        rng = random.Random(point_id)
        vector = [float(rng.randrange(1_000)) for _ in range(self.DIMENSION)]
        return {"id": point_id, "vector": vector, "payload": {"text": rng.randbytes(1_000).hex()}}

    def _count(self, node):
        least = len(self._acknowledged)
        response = self._cluster.request(node, "POST", f"{self.PATH}/points/count", {"exact": True})
        if response.status == 200:
            count = response.body["result"]["count"]
            if not least <= count <= len(self._possible):
                raise Failure(f"counted {count} points, not {least} to {len(self._possible)}")

    def _search(self, node):
        if self._acknowledged:
            point = self._point(self._rng.choice(self._acknowledged[-2 * self.BATCH_SIZE :]))
            body = {"query": point["vector"], "limit": 1, "params": {"exact": True}}
            response = self._cluster.request(node, "POST", f"{self.PATH}/points/query", body)
            if response.status == 200:
                found = [hit["id"] for hit in response.body["result"]["points"]]
                if found != [point["id"]]:
                    raise Failure(f"an exact search for point {point['id']} found {found}")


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
        self._world.wait(int((0.5 + self._world.rng.random()) * (100 + 5_000 * seconds) * MS))
        return self.is_set
