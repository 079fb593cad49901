"""An application of the previous release: its collections, a model of them, and its load.

The model is a dictionary of the acknowledged writes. Every expected answer is computed from it.
"""

import collections
import concurrent.futures
import contextlib
import copy
import math
import random
import threading
import time

from vectron_tools.polling import wait_until

DIMENSION = 16
VECTORS = {"size": DIMENSION, "distance": "Euclid"}
COLORS = ("red", "green", "blue")
WORDS = [f"word{chr(letter)}" for letter in range(ord("a"), ord("z"))]
INDEXES = {"color": "keyword", "number": "integer", "body": {"type": "text", "scoring": True}}
TENANTS = ("acme", "globex")
TENANT_POINTS_MAX = 200


def random_vector(rng):
    return [rng.randrange(-4096, 4096) / 64 for _ in range(DIMENSION)]  # Exact as float32.


def random_payload(rng):
    body = " ".join(rng.sample(WORDS, 3))
    return {"color": rng.choice(COLORS), "number": rng.getrandbits(40), "body": body}


def has(key, **condition):
    return {"must": [{"key": key, **condition}]}


class Table:
    """The model of a collection, or of one tenant's part of it.

    `plan` is how its vectors must be searched, or None if that depends on their number.
    """

    def __init__(self, name, id_count, plan=None, tenant=None):
        self.name, self.id_count, self.plan = name, id_count, plan
        self.points = {}
        self._scope = {"shard_key": tenant} if tenant else {}

    def create(self, node, **settings):
        """Creates the collection and its payload indexes."""
        node.call("PUT", f"/collections/{self.name}", {"vectors": VECTORS} | settings)
        for name, schema in INDEXES.items():
            body = {"field_name": name, "field_schema": schema}
            node.call("PUT", f"/collections/{self.name}/index?wait=true", body)
        return self

    def fill(self, node):
        self.upsert(node, random.Random(f"{self.name} {self._scope}"), range(self.id_count))
        return self

    def copy(self, name=None):
        """Returns the model of a backup or a clone that is made now."""
        table = copy.deepcopy(self)
        table.name = name or self.name
        return table

    def call(self, node, path, method="POST", **body):
        return node.call(method, f"/collections/{self.name}{path}", body | self._scope)

    def upsert(self, node, rng, ids):
        points = {
            id: {"id": id, "vector": random_vector(rng), "payload": random_payload(rng)}
            for id in ids
        }
        self.call(node, "/points?wait=true", "PUT", points=list(points.values()))
        self.points |= points

    def change(self, node, rng, id):
        """Writes, edits or deletes a point."""
        roll = rng.random()
        if id not in self.points or roll < 0.4:
            self.upsert(node, rng, [id])
        elif roll < 0.8:
            edit = random_payload(rng)
            del edit["color"]
            self.call(node, "/points/payload?wait=true", points=[id], payload=edit)
            self.points[id]["payload"] |= edit
        else:
            self.call(node, "/points/delete?wait=true", points=[id])
            del self.points[id]

    def recolor(self, node, color):
        """Edits the payloads of a quarter of the points."""
        ids = list(self.points)[::4]
        self.call(node, "/points/payload?wait=true", points=ids, payload={"color": color})
        for id in ids:
            self.points[id]["payload"]["color"] = color

    def check_point(self, node, id, earlier_number):
        """The point is found by its present `number`, and no longer by the one before."""
        point = self.points.get(id)
        numbers = [earlier_number, point["payload"]["number"] if point else -1]
        condition = has("number", match={"any": numbers})
        hits = self._query(node, query=[0] * DIMENSION, filter=condition, with_vector=True)
        assert self._by_id(hits) == ({id: point} if point else {}), (node.name, self.name)

    def check(self, node):
        """Compares the points, and an answer of each index, with the model."""
        where = (node.log_path.stem, self.name)
        page = self.call(node, "/points/scroll", limit=self.id_count + 1, with_vector=True)
        assert self._by_id(page["points"]) == self.points, where
        payloads = {id: point["payload"] for id, point in self.points.items()}

        facet = self.call(node, "/facet", key="color", exact=True)["hits"]
        colors = collections.Counter(payload["color"] for payload in payloads.values())
        assert {hit["value"]: hit["count"] for hit in facet} == colors, where
        count = self.call(node, "/points/count", filter=has("number", range={"lt": 2**39}))["count"]
        assert count == sum(payload["number"] < 2**39 for payload in payloads.values()), where
        hits = self._query(node, query={"text": WORDS[0]}, using="body", limit=self.id_count)
        matches = [id for id, payload in payloads.items() if WORDS[0] in payload["body"].split()]
        assert sorted(hit["id"] for hit in hits) == sorted(matches), where

        rng = random.Random(1)
        red = [id for id, payload in payloads.items() if payload["color"] == "red"]
        for ids, condition in (self.points, None), (red, has("color", match={"value": "red"})):
            found_count = 0
            for query in (random_vector(rng) for _ in range(5)):
                distances = {id: math.dist(query, self.points[id]["vector"]) for id in ids}
                bound = sorted(distances.values())[9]
                for hit in self._query(node, query=query, filter=condition):
                    assert math.isclose(hit["score"], distances[hit["id"]], rel_tol=1e-4), where
                    found_count += distances[hit["id"]] <= bound
            assert found_count >= 45, where
        if self.plan:
            wait_until(lambda: node.plans(self.name, query=query) == {self.plan}, f"{where}'s plan")

    def _query(self, node, **body):
        return self.call(node, "/points/query", with_payload=True, **body)["points"]

    @staticmethod
    def _by_id(points):
        by_id = {p["id"]: {name: p[name] for name in ("id", "vector", "payload")} for p in points}
        assert len(by_id) == len(points), "a point was returned twice"
        return by_id


class Application:
    """Creates its collections and keys through `node`. The load changes the tables in `active`."""

    def __init__(self, node):
        self.products = Table("products", 900, "hnsw").create(node, shard_number=1).fill(node)
        node.client("admin", "reshard", collection="products", shards=2)
        alias = {"create_alias": {"collection_name": "products", "alias_name": "shop"}}
        node.call("POST", "/collections/aliases", {"actions": [alias]})
        self.products.name = "shop"

        ivf = {"hnsw_config": {"kind": "ivf"}, "shard_number": 1}
        self.articles = Table("articles", 900, "ivf").create(node, **ivf).fill(node)

        tenants = [Table("notes", 100, tenant=tenant) for tenant in TENANTS]
        limits = {"max_points": TENANT_POINTS_MAX}
        tenants[0].create(node, sharding_method="custom", tenant_limits=limits, shard_number=1)
        self.active = [self.products, self.articles, *(each.fill(node) for each in tenants)]

        # Its shard is unloaded, because only `check_all` uses it.
        self.archive = Table("archive", 400, "hnsw").create(node, shard_number=1).fill(node)

        node.call("PUT", "/collections/sessions", {"expiry": {"field": "until"}, "shard_number": 1})
        self._put_sessions(node, range(5), time.time() + 86400)

        create_key = ("keys", "create", "--read=notes", "--tenant=acme")
        self._key = node.admin(*create_key, name="acme")["secret"]
        self._revoked_key = node.admin(*create_key, name="former")["secret"]
        node.admin("keys", "revoke", name="former")

    def check(self, node):
        for table in self.active:
            table.check(node)

    def check_all(self, node):
        self.check(node)
        self.archive.check(node)

        self._put_sessions(node, [9], time.time() - 60)
        scroll = ("POST", "/collections/sessions/points/scroll", {})
        wait_until(lambda: [p["id"] for p in node.call(*scroll)["points"]] == [*range(5)], "expiry")

        points = [{"id": 1000 + i, "vector": [0] * DIMENSION} for i in range(TENANT_POINTS_MAX)]
        body = {"points": points, "shard_key": "acme"}
        refusal = node.http("PUT", "/collections/notes/points", body)[1]["status"]
        assert refusal["reason"] == "QUOTA_EXCEEDED"

        caller = copy.copy(node)
        count = ("POST", "/collections/notes/points/count", {})
        caller.env = {"VECTRON_API_KEY": self._key}
        assert caller.call(*count)["count"] == len(self.active[2].points)
        assert caller.http("GET", "/collections/shop")[0] == 403
        caller.env = {"VECTRON_API_KEY": self._revoked_key}
        assert caller.http(*count)[0] == 401

    def back_up(self, node, name):
        """Makes a backup, and returns its model. Pause the load first."""
        node.call("POST", "/backups?wait=true", {"name": name, "api_keys": True})
        return copy.deepcopy(self)

    @staticmethod
    def _put_sessions(node, ids, until):
        points = [{"id": id, "vector": {}, "payload": {"until": int(until)}} for id in ids]
        node.call("PUT", "/collections/sessions/points?wait=true", {"points": points})


class Load:
    """Runs as many clients as there are nodes, each of which owns some ids of every table.

    A client repeatedly changes a point through one node and searches for it through another.
    Clients exclude the node that is being restarted, as a load balancer would, and never retry.
    """

    def __init__(self, nodes, application):
        self._nodes, self._tables = nodes, application.active
        self._in_service = list(nodes)
        self._write_count = 0
        self._busy = [threading.Lock() for _ in nodes]  # held by each client during its requests
        self._stop = threading.Event()
        self._pool = concurrent.futures.ThreadPoolExecutor(len(nodes))
        self._clients = [self._pool.submit(self._run, n) for n in range(len(nodes))]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def stop(self):
        self._stop.set()
        self._pool.shutdown()
        for client in self._clients:
            client.result()

    @contextlib.contextmanager
    def paused(self):
        """Waits for the requests in flight, after which the model is exact."""
        with contextlib.ExitStack() as locks:
            for lock in self._busy:
                locks.enter_context(lock)
            yield

    @contextlib.contextmanager
    def without(self, node):
        with self.paused():
            self._in_service.remove(node)
        yield
        with self.paused():
            self._in_service.append(node)

    def wait_for_progress(self):
        target = self._write_count + 30
        wait_until(
            lambda: self._write_count >= target or any(client.done() for client in self._clients),
            "writes",
        )
        for client in self._clients:
            if client.done():
                client.result()

    def _run(self, number):
        rng = random.Random(number)
        while not self._stop.wait(0.03):
            with self._busy[number]:
                writer, reader = rng.sample(self._in_service, 2)
                table = rng.choice(self._tables)
                id = rng.randrange(number, table.id_count, len(self._nodes))
                earlier = table.points[id]["payload"]["number"] if id in table.points else -1
                table.change(writer, rng, id)
                table.check_point(reader, id, earlier)
                self._write_count += 1
