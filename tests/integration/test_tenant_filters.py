"""Tenant isolation in a shared collection under concurrent writes.

Points are constantly added, deleted and moved between tenants. A request that filters by tenant
must never return another tenant's points or payloads.
"""

import http.client
import json
import random
import threading

TENANTS = ["ada", "bob", "cleo", "dan"]
DIMENSION = 8
POINTS_PER_WRITER = 200
WRITERS = 3
SECONDS = 6
COLLECTION = "/collections/shared"


def tenant_filter(tenant, **fields):
    conditions = [{"key": key, "match": {"value": value}} for key, value in fields.items()]
    return {"must": [{"key": "tenant", "match": {"value": tenant}}, *conditions]}


def payload(tenant, writer):
    """Returns a payload whose `secret` field names the tenant, so that a leak can be detected."""
    return {"tenant": tenant, "secret": f"of {tenant}", "writer": writer}


class Client(threading.Thread):
    """Calls `step` repeatedly until stopped."""

    def __init__(self, server, number, stop):
        super().__init__(daemon=True)
        self.random = random.Random(number)
        self.stop = stop
        self.count = 0
        self.error = None
        self._connection = http.client.HTTPConnection(server.host, server.http_port, timeout=60)

    def run(self):
        try:
            while not self.stop.is_set():
                self.step()
                self.count += 1
        except Exception as error:  # re-raised by the thread that joins this one
            self.error = error
            self.stop.set()

    def call(self, method, path, body):
        self._connection.request(
            method, COLLECTION + path, json.dumps(body), {"Content-Type": "application/json"}
        )
        response = self._connection.getresponse()
        response_body = json.loads(response.read())
        assert response.status == 200, (path, body, response_body)
        return response_body["result"]

    def vector(self):
        return [self.random.gauss(0, 1) for _ in range(DIMENSION)]


class Writer(Client):
    """Writes to its own id range, so the final tenant of each point is predictable."""

    def __init__(self, server, number, stop):
        super().__init__(server, number, stop)
        self.number = number
        self.tenants = {}  # id -> tenant, for existing points

    def step(self):
        self.random.choice(
            [
                self.upsert,
                self.upsert,
                self.upsert,
                self.reassign,
                self.reassign_by_filter,
                self.delete,
                self.delete_by_filter,
            ]
        )()

    def random_ids(self):
        ids = range(self.number * POINTS_PER_WRITER, (self.number + 1) * POINTS_PER_WRITER)
        return self.random.sample(ids, 40)

    def upsert(self):
        """Inserts or overwrites points, giving each a random vector and a random tenant."""
        owners = {id_: self.random.choice(TENANTS) for id_ in self.random_ids()}
        self.call(
            "PUT",
            "/points",
            {
                "points": [
                    {"id": id_, "vector": self.vector(), "payload": payload(owner, self.number)}
                    for id_, owner in owners.items()
                ]
            },
        )
        self.tenants.update(owners)

    def reassign(self):
        ids = [id_ for id_ in self.random_ids() if id_ in self.tenants]
        owner = self.random.choice(TENANTS)
        if ids:
            self.call(
                "POST", "/points/payload", {"payload": payload(owner, self.number), "points": ids}
            )
            self.tenants.update(dict.fromkeys(ids, owner))

    def reassign_by_filter(self):
        """Moves all of this writer's points from one tenant to another."""
        old, new = self.random.sample(TENANTS, 2)
        self.call(
            "POST",
            "/points/payload",
            {
                "payload": payload(new, self.number),
                "filter": tenant_filter(old, writer=self.number),
            },
        )
        self.tenants = {id_: new if owner == old else owner for id_, owner in self.tenants.items()}

    def delete(self):
        ids = self.random_ids()
        self.call("POST", "/points/delete", {"points": ids})
        for id_ in ids:
            self.tenants.pop(id_, None)

    def delete_by_filter(self):
        tenant = self.random.choice(TENANTS)
        self.call("POST", "/points/delete", {"filter": tenant_filter(tenant, writer=self.number)})
        self.tenants = {id_: owner for id_, owner in self.tenants.items() if owner != tenant}


class Reader(Client):
    """Reads one tenant's points through every kind of read request."""

    def step(self):
        tenant = self.random.choice(TENANTS)
        for read in (
            self.search,
            self.fusion_query,
            self.scroll,
            self.count_leaked_points,
            self.facet,
            self.groups,
        ):
            read(tenant, tenant_filter(tenant))

    def check(self, tenant, points):
        for point in points:
            found = point["payload"]
            assert (found["tenant"], found["secret"]) == (tenant, f"of {tenant}"), point

    def search(self, tenant, filter_):
        for limit in (5, 500):
            self.check(
                tenant,
                self.call(
                    "POST",
                    "/points/query",
                    {
                        "query": self.vector(),
                        "limit": limit,
                        "filter": filter_,
                        "with_payload": True,
                    },
                )["points"],
            )

    def fusion_query(self, tenant, filter_):
        self.check(
            tenant,
            self.call(
                "POST",
                "/points/query",
                {
                    "prefetch": [{"query": self.vector(), "limit": 50}, {"query": self.vector()}],
                    "query": {"fusion": "rrf"},
                    "limit": 50,
                    "filter": filter_,
                    "with_payload": True,
                },
            )["points"],
        )

    def scroll(self, tenant, filter_):
        body = {"limit": 30, "filter": filter_, "with_payload": True}
        while body:
            page = self.call("POST", "/points/scroll", body)
            self.check(tenant, page["points"])
            body = page["next_page_offset"] and body | {"offset": page["next_page_offset"]}
        self.check(
            tenant,
            self.call(
                "POST",
                "/points/scroll",
                {"limit": 30, "filter": filter_, "order_by": "writer", "with_payload": True},
            )["points"],
        )

    def count_leaked_points(self, tenant, filter_):
        own_condition = {"key": "secret", "match": {"value": f"of {tenant}"}}
        assert (
            self.call("POST", "/points/count", {"filter": filter_ | {"must_not": [own_condition]}})[
                "count"
            ]
            == 0
        )

    def facet(self, tenant, filter_):
        hits = self.call("POST", "/facet", {"key": "secret", "filter": filter_})["hits"]
        assert {hit["value"] for hit in hits} <= {f"of {tenant}"}, hits

    def groups(self, tenant, filter_):
        groups = self.call(
            "POST",
            "/points/query/groups",
            {
                "query": self.vector(),
                "group_by": "secret",
                "group_size": 5,
                "limit": 4,
                "filter": filter_,
                "with_payload": True,
            },
        )["groups"]
        assert {group["id"] for group in groups} <= {f"of {tenant}"}, groups
        for group in groups:
            self.check(tenant, group["hits"])


def test_tenants_never_see_each_others_data(server):
    code, response = server.http(
        "PUT", COLLECTION, {"vectors": {"size": DIMENSION, "distance": "Cosine"}, "shard_number": 3}
    )
    assert code == 200, response
    code, response = server.http(
        "PUT",
        COLLECTION + "/index",
        {"field_name": "tenant", "field_schema": {"type": "keyword", "is_tenant": True}},
    )
    assert code == 200, response
    stop = threading.Event()
    writers = [Writer(server, number, stop) for number in range(WRITERS)]
    readers = [Reader(server, WRITERS + number, stop) for number in range(3)]
    for client in writers + readers:
        client.start()
    stop.wait(SECONDS)
    stop.set()
    for client in writers + readers:
        client.join(60)
        assert not client.is_alive(), "a client is stuck"
        if client.error:
            raise client.error
        assert client.count >= 5, "too few operations for a meaningful test"

    # After the writes have stopped, every point has the tenant that its writer expects.
    expected = {id_: owner for writer in writers for id_, owner in writer.tenants.items()}
    for tenant in TENANTS:
        _, response = server.http(
            "POST",
            COLLECTION + "/points/scroll",
            {"limit": 10_000, "filter": tenant_filter(tenant)},
        )
        assert {point["id"] for point in response["result"]["points"]} == {
            id_ for id_, owner in expected.items() if owner == tenant
        }
