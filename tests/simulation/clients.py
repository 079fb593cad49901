"""Clients that record what they observe, and the models that their observations must fit."""

import dataclasses
import heapq
import itertools
import json
import math
import statistics
import subprocess
import typing

from metadata_workload import ALIAS, MetadataWorkload

from simulation.cluster import Response
from simulation.world import MS, SECOND, Failure

TOLERANCE = 0.01  # of a distance


def may_have_applied(response):
    """Applies the rule in docs/concepts/consistency.md to a write that did not succeed."""
    if response.status is None:
        return True
    status = response.body["status"]
    is_partial = status.get("details", {}).get("applied") == "partial"
    return is_partial or status["reason"] in ("OUTCOME_UNKNOWN", "OUTCOME_FORGOTTEN")


class Workload:
    """The clients of a collection, whose history must be linearizable."""

    SETTINGS = ()  # of the collection, as pairs of a name and a value

    def __init__(self, cluster):
        self.history = []  # in the format of src/consensus/testing/history.h
        self._cluster = cluster
        self._rng = cluster.world.rng

    def check(self, program):
        lines = "\n".join(map(json.dumps, self.history))
        checked = subprocess.run(
            [program], input=lines, capture_output=True, text=True, check=False
        )
        if checked.returncode != 0:
            raise Failure(checked.stdout[-3_000:] + checked.stderr)

    def _record(self, entry, response):
        self.history.append({**entry, "begin": response.begin, "end": response.end})

    def _record_write(self, entry, response):
        if response.status == 200:
            self._record(entry, response)
        elif may_have_applied(response):
            self._record(entry, response._replace(end=None))


class Registers(Workload):
    """Overwrites, deletes and reads a few points, whose history must be linearizable.

    Every write has a unique value, so one that is applied twice, or despite an error that says
    otherwise, makes the history invalid.
    """

    NAME = "registers"
    PATH = f"/collections/{NAME}"
    DIMENSION = 2
    POINTS = (1, 2, 3)
    SEARCH = ("query", {"query": [1, 1], "params": {"exact": True}})

    def __init__(self, cluster):
        super().__init__(cluster)
        self._values = itertools.count(1)
        # Each takes a node, and returns whether it succeeded. Some are listed more than once.
        self.operations = [self._upsert] * 4 + [self._delete, self._get, self._get, self.read_all]

    def search_behind_a_partition(self):
        """A node that has missed a write searches its own replica before it can confirm the read."""
        cluster, world = self._cluster, self._cluster.world
        node, *others = self._rng.sample(cluster.nodes, len(cluster.nodes))
        links = [link for other in others for link in ((node, other), (other, node))]
        for duration in (20 * MS, 6 * SECOND):  # The first read is confirmed late, the other never.
            world.wait_until("a search", lambda: self._read(node, *self.SEARCH))
            with cluster.network.cutting(links):
                self._upsert(others[0])
                search = world.spawn(self._read, node, *self.SEARCH)
                world.wait(duration)
            world.wait_until("the search to end", lambda search=search: search.dead)

    def read_all(self, node):
        return self._read(node, *self._rng.choice([("scroll", {}), self.SEARCH]))

    def _read(self, node, path, body):
        body = {**body, "limit": 100, "with_payload": True}
        response = self._cluster.request(node, "POST", f"{self.PATH}/points/{path}", body)
        if response.status == 200:
            points = response.body["result"]["points"]
            found = {point["id"]: point["payload"]["value"] for point in points}
            if len(found) < len(points):
                raise Failure(f"a {path} returned a point twice: {points}")
            self._record({"search": found, "points": self.POINTS}, response)
        return response.status == 200

    def _upsert(self, node):
        point, value = self._rng.choice(self.POINTS), next(self._values)
        body = {"points": [{"id": point, "vector": [point, value], "payload": {"value": value}}]}
        return self._write({"point": point, "write": value}, node, "PUT", "points", body)

    def _delete(self, node):
        point = self._rng.choice(self.POINTS)
        body = {"points": [point]}
        return self._write({"point": point, "delete": True}, node, "POST", "points/delete", body)

    def _write(self, entry, node, method, path, body):
        response = self._cluster.request(node, method, f"{self.PATH}/{path}", body)
        self._record_write(entry, response)
        return response.status == 200

    def _get(self, node):
        point = self._rng.choice(self.POINTS)
        response = self._cluster.request(node, "GET", f"{self.PATH}/points/{point}")
        if response.status in (200, 404):
            value = response.body["result"]["payload"]["value"] if response.status == 200 else None
            self._record({"point": point, "read": value}, response)
        return response.status in (200, 404)


@dataclasses.dataclass
class Version:
    """A state of a point, and the times between which a linearizable read may see it."""

    point: dict | None  # None: it does not exist
    since: int
    until: float = math.inf


@dataclasses.dataclass
class Filter:
    """A condition on one payload field, and the same as a test of its value."""

    condition: dict
    test: typing.Callable

    def passes(self, point):
        key = self.condition["key"]
        return point is not None and key in point["payload"] and self.test(point["payload"][key])


class Documents:
    """Inserts and changes many points. Checks filtered counts, scrolls and searches.

    A point is changed only while its state is certain, so the model needs no search for an order.
    """

    NAME = "documents"
    PATH = f"/collections/{NAME}"
    DIMENSION = 8
    # In so sparse a graph, a few hundred points are enough for a search to depend on good links.
    SETTINGS = (("hnsw_config", {"m": 4, "ef_construct": 48}), ("sparse_vectors", {"terms": {}}))
    COLORS = ("red", "green", "blue")
    # None is part of another, so a word matches the same texts with a text index and without.
    WORDS = ("oak", "elm", "fir", "yew", "ash", "pine")
    INDEXES = (("color", "keyword"), ("edits", "integer"), ("text", "text"))
    LIMIT = 5  # of a search
    # The parameters of searches. If the beam is wider than the graph, the result is exact.
    EXACT = (("exact", True),)
    WIDE = (("hnsw_ef", 4_096), ("quantization", {"ignore": True}))
    NARROW = (("hnsw_ef", 16),)
    RECALL_MIN = 0.8  # of narrow searches

    def __init__(self, cluster):
        self._cluster = cluster
        self._world = cluster.world
        self._rng = cluster.world.rng
        self._versions = []  # by point id
        self._certain = []  # the points that exist, and have no write with an unknown outcome
        changes = [self._delete, self._delete_by_filter, self._update_vectors]
        changes += [self._set_payload, self._overwrite_payload, self._clear_payload]
        frequent = [self.insert, self._count, self._search] * 3 + [self._search_terms, self._index]
        self.operations = (frequent + changes) * 2 + [self.read_all]  # like those of Registers
        self.operations += [self._insert_batch] * cluster.has_small_thresholds
        if cluster.starts_upgraded and cluster.focus != "memory":  # There, the nodes choose.
            self.operations.append(self._change_kind)

    def insert(self, node, count=6):
        points = []
        for _ in range(count):
            payload = self._payload() | {"edits": 0}
            vectors = {"": self._vector(), "terms": self._terms()}
            points.append({"id": len(self._versions), "vector": vectors, "payload": payload})
            self._versions.append([Version(None, 0)])
        changes = {point["id"]: point for point in points}
        body = {"points": points, "update_mode": self._rng.choice(["upsert", "insert_only"])}
        return self._write(changes, node, "PUT", "points", body)

    def read_all(self, node):
        return self.scroll(node, self.PATH) is not None

    def check_restore(self, node, name, replication_factor):
        """Makes a backup, restores it as `name` and checks that. Returns whether it all worked."""
        path = f"/collections/{name}"
        body = {"name": name, "collections": [self.NAME]}
        backup = self._cluster.request(node, "POST", "/backups?wait=true", body)
        if backup.status != 200:
            return False
        body = {"collection": self.NAME, "new_name": name}
        body["replication_factor"] = replication_factor
        restore = self._cluster.request(node, "POST", f"/backups/{name}/restore?wait=true", body)
        points = self.scroll(node, path, as_of=backup) if restore.status == 200 else None
        if points is None:
            return False
        query = self._vector()
        body = {"query": query, "params": dict(self.WIDE), "limit": self.LIMIT}
        search = self._cluster.request(node, "POST", f"{path}/points/query", body)
        if search.status != 200:
            return False
        hits = [(hit["id"], hit["score"]) for hit in search.body["result"]["points"]]
        distances = {point["id"]: [math.dist(query, point["vector"][""])] for point in points}
        if problem := _check_hits(hits, distances, self.LIMIT, is_exact=True):
            raise Failure(f"the search {body} of a restored copy found {hits}, but {problem}")
        return True

    def scroll(self, node, path, as_of=None):
        """Checks and returns all points, or None. They are from the time of the request `as_of`."""
        body = {"limit": len(self._versions) + 100, "with_vector": True}
        response = self._cluster.request(node, "POST", f"{path}/points/scroll", body)
        if response.status != 200:
            return None
        points = response.body["result"]["points"]
        found = {point["id"]: point for point in points}
        for point_id, states in enumerate(self._possible_states(as_of or response)):
            if (point := found.pop(point_id, None)) not in states:
                raise Failure(f"a scroll has point {point_id} as {point}, not as one of {states}")
        if found:
            raise Failure(f"a scroll returned points that nobody wrote: {found}")
        return points

    def check_postings(self, node):
        """Checks each payload index and the sparse one. Returns whether `node` has answered."""
        return all(self._count(node, each) for each in self._filters()) and self._search_terms(node)

    def check_vectors(self, node, params=EXACT):
        """Checks the distance of every point on `node`. Returns whether it could.

        An exact search may read the store, whereas one with WIDE reads the indexes.
        """
        plans, _ = self._query(node, self._vector(), params, limit=len(self._versions))
        return plans is not None

    def check_graphs(self, node):
        """Checks the recall of the graphs or lists of `node`. Returns whether it searched them.

        A search that cannot reach every point falls back to a scan, so this stays false for a graph
        that has come apart.
        """
        recalls = []
        for params in [self.WIDE] + [self.NARROW] * 10:
            # On a slow disk, loading the shards again may take longer than a short timeout.
            for _ in range(3):
                plans, recall = self._query(node, self._vector(), params)
                if plans:
                    break
            if not plans or plans - {"hnsw", "ivf"}:
                return False
            recalls.append(recall)
        if statistics.mean(recalls[1:]) < self.RECALL_MIN:
            # Ten queries are a small sample, so a low result is measured again with many more.
            results = [self._query(node, self._vector(), self.NARROW) for _ in range(100)]
            recalls += [recall for plans, recall in results if plans]
        if (recall := statistics.mean(recalls[1:])) < self.RECALL_MIN:
            raise Failure(f"graph searches through {node.name} have a recall of {recall:.2f}")
        return True

    def thin_out(self, node):
        """Deletes most points, so that IVF lists dissolve, and searches for each of the others."""
        deleted = self._rng.sample(self._certain, len(self._certain) * 7 // 8)
        self._certain = [point for point in self._certain if point not in deleted]
        changes = dict.fromkeys(point["id"] for point in deleted)
        self._write(changes, node, "POST", "points/delete", {"points": list(changes)})
        self._world.wait(3 * SECOND)
        self.insert(node, len(deleted))
        self._world.wait(SECOND)
        for point in self._certain[: len(deleted) // 7]:
            self._query(node, point["vector"][""], self.WIDE)

    def renumber(self, node):
        """Changes all payloads under IVF indexes, which must then replace their members' numbers.

        Returns whether that worked, and `node` has searched the indexes afterwards.
        """
        self._cluster.request(node, "PATCH", self.PATH, {"hnsw_config": {"kind": "ivf"}})
        if self._query(node, self._vector(), self.WIDE)[0] != {"ivf"}:
            return False
        # An earlier attempt may have left every point with a write of unknown outcome.
        if not self._certain and not self.insert(node, 64):
            return False
        points, self._certain = self._certain, []
        new = {"edits": self._world.now}
        changes = {point["id"]: point | {"payload": point["payload"] | new} for point in points}
        body = {"points": list(changes), "payload": new}
        if not self._write(changes, node, "POST", "points/payload", body):
            return False
        self._world.wait(SECOND)
        return self.check_vectors(node, self.WIDE)

    def trickle(self, node):
        """Inserts single points, which wait in an index's queue, and searches for each at once."""
        for _ in range(6):
            if self.insert(node, 1):
                self._query(node, self._certain[-1]["vector"][""], self.WIDE)

    def _insert_batch(self, node):
        """Inserts enough points to be indexed in bulk."""
        return self.insert(node, 40)

    def _change_kind(self, node):
        """Has the shards replace their graphs by lists, or the reverse."""
        body = {"hnsw_config": {"kind": self._rng.choice(["hnsw", "ivf", "ivf"])}}
        return self._cluster.request(node, "PATCH", self.PATH, body).status == 200

    def _vector(self):
        return [self._rng.randrange(1_000) for _ in range(self.DIMENSION)]

    def _terms(self):
        indices = sorted(self._rng.sample(range(16), 3))
        return {"indices": indices, "values": [self._rng.randint(1, 999) for _ in indices]}

    def _payload(self):
        text = " ".join(self._rng.sample(self.WORDS, 2))
        return {"color": self._rng.choice(self.COLORS), "text": text}

    def _filters(self):
        """Returns a Filter for each field."""
        color, word = self._rng.choice(self.COLORS), self._rng.choice(self.WORDS)
        time = self._rng.randint(0, self._world.now)
        return [
            Filter({"key": "color", "match": {"value": color}}, lambda value: value == color),
            Filter({"key": "edits", "range": {"lte": time}}, lambda value: value <= time),
            Filter({"key": "text", "match": {"text": word}}, lambda value: word in value),
        ]

    def _delete(self, node):
        return self._change(node, "POST", "/delete", lambda ids: {"points": ids}, lambda _: None)

    def _delete_by_filter(self, node):
        match = self._rng.choice(self._filters())
        return self._change(
            node,
            "POST",
            "/delete",
            lambda ids: {"filter": {"must": [{"has_id": ids}, match.condition]}},
            lambda point: None if match.passes(point) else point,
        )

    def _update_vectors(self, node):
        new = self._rng.choice([{"": self._vector()}, {"terms": self._terms()}])
        return self._change(
            node,
            "PUT",
            "/vectors",
            lambda ids: {"points": [{"id": point_id, "vector": new} for point_id in ids]},
            lambda point: point | {"vector": point["vector"] | new},
        )

    def _set_payload(self, node):
        new = {"edits": self._world.now}
        return self._change_payload(node, "POST", "", {"payload": new}, lambda old: old | new)

    def _overwrite_payload(self, node):
        new = self._payload()
        return self._change_payload(node, "PUT", "", {"payload": new}, lambda _: new)

    def _clear_payload(self, node):
        return self._change_payload(node, "POST", "/clear", {}, lambda _: {})

    def _change_payload(self, node, method, path, body, apply):
        return self._change(
            node,
            method,
            f"/payload{path}",
            lambda ids: {"points": ids, **body},
            lambda point: point | {"payload": apply(point["payload"])},
        )

    def _change(self, node, method, path, make_body, apply):
        if len(self._certain) < 3:
            self.insert(node)
            return False
        points = self._rng.sample(self._certain, 3)
        self._certain = [point for point in self._certain if point not in points]
        changes = {point["id"]: apply(point) for point in points}
        return self._write(changes, node, method, f"points{path}", make_body(list(changes)))

    def _write(self, changes, node, method, path, body):
        for point_id, point in changes.items():
            self._versions[point_id].append(Version(point, self._world.now))
        response = self._cluster.request(node, method, f"{self.PATH}/{path}", body)
        is_insert = response.status == 200 and "update_mode" in body
        if is_insert and response.body["result"]["changed_count"] != len(changes):
            raise Failure(f"an insert of {list(changes)} found them there, so it ran twice")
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

    def _count(self, node, match=None):
        match = match or self._rng.choice(self._filters())
        body = {"exact": True, "filter": {"must": [match.condition]}}
        response = self._cluster.request(node, "POST", f"{self.PATH}/points/count", body)
        if response.status == 200:
            passes = [list(map(match.passes, states)) for states in self._possible_states(response)]
            least, most = sum(map(all, passes)), sum(map(any, passes))
            if not least <= (count := response.body["result"]["count"]) <= most:
                raise Failure(f"counted {count} points for {body}, not {least} to {most}")
        return response.status == 200

    def _search(self, node):
        """Searches for the vector of a recently written point."""
        recent = self._certain[-6:]
        query = self._rng.choice(recent)["vector"][""] if recent else self._vector()
        params = self._rng.choice([self.EXACT, self.WIDE, self.NARROW])
        plans, _ = self._query(node, query, params, self._maybe_filter())
        return plans is not None

    def _maybe_filter(self):
        return self._rng.choice([None, None, self._rng.choice(self._filters())])

    def _query(self, node, query, params, match=None, limit=LIMIT):
        """Checks a search, and returns its set of plans and its recall. Both are None on an error."""
        body = {"query": query, "params": dict(params), "limit": limit, "explain": True}
        response = self._send_query(node, body, match)
        if response.status != 200:
            return None, None
        hits = [(hit["id"], hit["score"]) for hit in response.body["result"]["points"]]
        distances = self._distances(response, match, lambda vectors: math.dist(query, vectors[""]))
        if problem := _check_hits(hits, distances, limit, is_exact=params != self.NARROW):
            raise Failure(f"the search {body} found {hits}, but {problem}")
        bound = max(heapq.nsmallest(limit, map(max, distances.values())), default=math.inf)
        recall = sum(score < bound + TOLERANCE for _, score in hits) / limit
        return {each["plan"] for each in response.body["explanations"]}, recall

    def _search_terms(self, node):
        query, match = self._terms(), self._maybe_filter()
        weights = dict(zip(query["indices"], query["values"]))

        def distance(vectors):
            terms = zip(vectors["terms"]["indices"], vectors["terms"]["values"])
            return -sum(weights.get(term, 0) * value for term, value in terms) or math.inf

        body = {"query": query, "using": "terms", "limit": self.LIMIT}
        response = self._send_query(node, body, match)
        if response.status == 200:
            hits = [(hit["id"], -hit["score"]) for hit in response.body["result"]["points"]]
            distances = self._distances(response, match, distance)
            if problem := _check_hits(hits, distances, self.LIMIT, is_exact=True):
                raise Failure(f"the search {body} found {hits}, but {problem}")
        return response.status == 200

    def _send_query(self, node, body, match):
        """Adds the Filter `match`, which may be None, to `body`."""
        if match:
            body["filter"] = {"must": [match.condition]}
        return self._cluster.request(node, "POST", f"{self.PATH}/points/query", body)

    def _distances(self, search, match, distance):
        """Returns each point's possible distances. That of a point which is no hit is infinite."""
        return {
            point_id: [
                distance(p["vector"]) if p and (not match or match.passes(p)) else math.inf
                for p in states
            ]
            for point_id, states in enumerate(self._possible_states(search))
        }

    def _index(self, node):
        """Adds or drops a payload index, which must not change any result."""
        name, schema = self._rng.choice(self.INDEXES)
        if self._rng.random() < 0.7:
            body = {"field_name": name, "field_schema": schema}
            return self._cluster.request(node, "PUT", f"{self.PATH}/index", body).status == 200
        return self._cluster.request(node, "DELETE", f"{self.PATH}/index/{name}").status == 200

    def declare_indexes(self, node):
        """Declares each payload index with a probability of a half. Returns whether that worked."""
        bodies = [{"field_name": name, "field_schema": schema} for name, schema in self.INDEXES]
        return all(
            self._cluster.request(node, "PUT", f"{self.PATH}/index", body).status == 200
            for body in bodies
            if self._rng.random() < 0.5
        )


def _check_hits(hits, distances, limit, is_exact):
    """Returns what is wrong with the (id, score) `hits`, given each point's possible distances."""
    found, scores = dict(hits), [score for _, score in hits]
    if len(found) < len(hits) or len(hits) > limit or scores != sorted(scores):
        return "they are repeated, too many or out of order"
    for point_id, score in hits:
        if not any(abs(score - d) < TOLERANCE for d in distances.get(point_id, [])):
            return f"point {point_id} is not at that distance"
    if not is_exact and len(hits) == limit:
        return None
    farthest = scores[-1] - TOLERANCE if len(hits) == limit else math.inf
    for point_id, possible in distances.items():
        if point_id not in found and max(possible) < farthest:
            return f"point {point_id} is nearer"
    return None


class IdSets:
    """Creates, changes and reads id sets of the Documents collection. Has a single client."""

    PATH = f"{Documents.PATH}/id-sets"

    def __init__(self, cluster):
        self._cluster = cluster
        self._rng = cluster.world.rng
        self._ids = itertools.count()
        # By name and id: whether the id is in the set, or None after a write with an unknown outcome.
        self._sets = {}
        self.operations = [self._create, self._add, self._add, self._remove, self._read]

    def read_all(self, node):
        return all(self._read(node, name) for name in self._sets)

    def _create(self, node):
        name, ids = f"set-{next(self._ids)}", self._new_ids()
        response = self._cluster.request(node, "PUT", f"{self.PATH}/{name}", {"ids": ids})
        if response.status == 200:
            self._sets[name] = dict.fromkeys(ids, True)
        return response.status == 200

    def _add(self, node):
        return self._change(node, "add", lambda _: self._new_ids())

    def _remove(self, node):
        return self._change(node, "remove", lambda ids: [i for i in ids if ids[i]][:2])

    def _new_ids(self):
        return list(itertools.islice(self._ids, 4))

    def _change(self, node, action, choose):
        if not self._sets:
            self._create(node)
            return False
        name = self._rng.choice(list(self._sets))
        ids = choose(self._sets[name])
        response = self._cluster.request(node, "POST", f"{self.PATH}/{name}/{action}", {"ids": ids})
        if response.status == 200:
            self._sets[name] |= dict.fromkeys(ids, action == "add")
        elif may_have_applied(response):
            self._sets[name] |= dict.fromkeys(ids)
        return response.status == 200

    def _read(self, node, name=None):
        if not self._sets:
            return self._create(node)
        name = name or self._rng.choice(list(self._sets))
        response = self._cluster.request(node, "POST", f"{self.PATH}/{name}/scroll", {"limit": 999})
        if response.status in (200, 404):
            found = response.body["result"]["ids"] if response.status == 200 else []
            expected = self._sets[name]
            certain = [i for i in found if expected.get(i, False) is not None]
            if certain != [i for i in sorted(expected) if expected[i]]:
                raise Failure(f"the id set {name} has {found}, but its writes were {expected}")
        return response.status == 200


class Metadata(MetadataWorkload):
    """The metadata clients of the tests with real time. They add to `history`."""

    def __init__(self, cluster, history, stop):
        self.incorrect = []
        self._alias_value = None
        self._cluster = cluster
        seed = cluster.world.rng.getrandbits(32)
        super().__init__(cluster.nodes, seed, history.append, self.incorrect, stop)

    def has_switched_alias(self):
        return self.changes[ALIAS] >= 2  # the first change only creates it

    def _point_alias_at(self, node, name, value):
        """Switches the alias behind a paused node, which then gets a query with its old map."""
        world = self._cluster.world
        paused = world.rng.choice([other for other in self._nodes if other is not node])
        old_value, self._alias_value = self._alias_value, value
        if old_value is None or not paused.process:
            return super()._point_alias_at(node, name, value)
        with paused.process.paused():
            world.wait(SECOND)  # for elections
            is_switched = super()._point_alias_at(node, name, value)
            query = world.spawn(self._query_field, paused, ALIAS, str(old_value))
            world.wait(50 * MS)
        world.wait_until("a query to end", lambda: query.dead)
        return is_switched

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
