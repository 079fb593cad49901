"""A client with a tenant's credential can neither see nor change other tenants' points.

The `manager` fixture is a client whose API key permits every operation.
"""

import itertools
import threading

import pytest
from access import API_KEY, Caller, scoped_jwt

OWN_IDS = [1, 2, 3, 4]
OTHER_IDS = [11, 12, 13, 14, 20]  # Point 20 has no tenant.
WITH_PAYLOAD_AND_VECTOR = {"with_payload": True, "with_vector": True}
ANY_POINT = {"must_not": [{"has_id": [999]}]}
COLLECTION_NUMBERS = itertools.count()


def point(number, tenant):
    words = {"indices": [1, number + 1], "values": [1, 1]}
    payload = {"n": number, "group": number % 2, "parent": number + 10, "word": f"w{number}"}
    return {
        "id": number,
        "vector": {"": [number, 1], "words": words},
        "payload": payload | ({"tenant": tenant} if tenant else {}),
    }


class Collection:
    """A new collection, with clients for the manager and for the tenant "acme"."""

    def __init__(self, manager, ids):
        self.name = f"shared{next(COLLECTION_NUMBERS)}"
        self.path = f"/collections/{self.name}"
        self.manager = manager
        token = scoped_jwt("rw", self.name, tenant={"key": "tenant", "value": "acme"})
        self.tenant = Caller(manager.server, token)
        settings = {
            "vectors": {"size": 2, "distance": "Euclid"},
            "sparse_vectors": {"words": {"modifier": "idf"}},
            "shard_number": 2,
        }
        manager.result("PUT", self.path, settings)
        manager.result(
            "PUT", f"{self.path}/index?wait=true", {"field_name": "n", "field_schema": "integer"}
        )
        points = [point(n, "acme" if n in OWN_IDS else None if n == 20 else "globex") for n in ids]
        manager.result("PUT", f"{self.path}/points", {"points": points})

    def stored(self, ids):
        return self.manager.result(
            "POST", f"{self.path}/points", {"ids": ids} | WITH_PAYLOAD_AND_VECTOR
        )

    def send(self, method, path, body=None):
        """Returns the status and the result of a request by the tenant."""
        if isinstance(body, dict) and "with_lookup" in body:
            body = body | {"with_lookup": self.name}  # Replaces the placeholder in READS.
        status, response = self.tenant.send(method, self.path + path, body)
        return status, response["result"]


@pytest.fixture(scope="module")
def single_tenant(manager):
    return Collection(manager, OWN_IDS)


@pytest.fixture(scope="module")
def shared(manager):
    return Collection(manager, OWN_IDS + OTHER_IDS)


def without_versions(value):
    if isinstance(value, dict):
        return {key: without_versions(item) for key, item in value.items() if key != "version"}
    return [without_versions(item) for item in value] if isinstance(value, list | tuple) else value


NEAR_OTHER_TENANT = {"query": [12, 1]}
GROUPS = NEAR_OTHER_TENANT | {"group_by": "parent"}
# Each entry is (expected HTTP status, method, path, body).
READS = [
    (200, "GET", "/points/1", None),
    (404, "GET", "/points/11", None),
    (200, "POST", "/points", {"ids": OWN_IDS + OTHER_IDS} | WITH_PAYLOAD_AND_VECTOR),
    (200, "POST", "/points", {"ids": OWN_IDS + OTHER_IDS, "with_payload": False}),
    (200, "POST", "/points", {"ids": OWN_IDS + OTHER_IDS, "with_payload": ["n"]}),
    (200, "POST", "/points", {"ids": OWN_IDS + OTHER_IDS, "with_payload": {"exclude": ["tenant"]}}),
    (200, "POST", "/points/scroll", {"limit": 4}),
    (200, "POST", "/points/scroll", {"filter": {"should": [{"has_id": [1, 11]}]}}),
    (200, "POST", "/points/scroll", {"order_by": {"key": "n", "direction": "desc"}}),
    (200, "POST", "/points/count", {}),
    (200, "POST", "/points/count", {"exact": False}),
    (200, "POST", "/facet", {"key": "word"}),
    (200, "POST", "/points/search", {"vector": [12, 1], "limit": 9} | WITH_PAYLOAD_AND_VECTOR),
    (200, "POST", "/points/query", {}),
    (200, "POST", "/points/query", {"query": 1} | WITH_PAYLOAD_AND_VECTOR),
    (404, "POST", "/points/query", {"query": 11}),
    (404, "POST", "/points/recommend", {"positive": [1], "negative": [11], "limit": 3}),
    (200, "POST", "/points/query", {"prefetch": [NEAR_OTHER_TENANT], "query": {"fusion": "rrf"}}),
    (
        200,
        "POST",
        "/points/query",
        {"query": {"indices": [1, 2], "values": [1, 1]}, "using": "words"},
    ),
    (200, "POST", "/points/query/groups", GROUPS | {"with_lookup": "this collection"}),
    (200, "POST", "/points/search/matrix/pairs", {"sample": 20, "limit": 20}),
]


@pytest.mark.parametrize(("status", "method", "path", "body"), READS)
def test_reads_do_not_depend_on_other_tenants(single_tenant, shared, status, method, path, body):
    expected = without_versions(single_tenant.send(method, path, body))
    assert expected[0] == status
    assert without_versions(shared.send(method, path, body)) == expected


def test_response_size_limit_ignores_points_of_other_tenants(make_server):
    server = make_server("--api-key", API_KEY, "--response-bytes-max", str(1 << 20)).start()
    collection = Collection(Caller(server, API_KEY), OWN_IDS + OTHER_IDS)
    for number in OTHER_IDS:
        large = {"points": [number], "payload": {"text": "x" * 300_000}}
        collection.manager.result("POST", f"{collection.path}/points/payload", large)
    request = {"ids": OWN_IDS + OTHER_IDS, "with_payload": True}
    assert collection.manager.status("POST", f"{collection.path}/points", request) == 400
    status, points = collection.send("POST", "/points", request)
    assert status == 200 and [found["id"] for found in points] == OWN_IDS


def test_collection_info_counts_only_own_points(shared):
    _, info = shared.send("GET", "")
    assert info["points_count"] == info["payload_schema"]["n"]["points"] == len(OWN_IDS)
    assert info["indexed_vectors_count"] == 0


def test_writes_leave_other_tenants_unchanged(manager):
    collection = Collection(manager, OWN_IDS + OTHER_IDS)
    before = collection.stored(OTHER_IDS)
    for status, method, path, body in [
        (403, "PUT", "/points", {"points": [point(11, "acme"), point(20, None)]}),
        (403, "PUT", "/points", {"points": [point(1, "acme"), point(11, "acme")]}),
        (403, "PUT", "/points/vectors", {"points": [{"id": 11, "vector": [0, 0]}]}),
        (404, "POST", "/points/payload", {"points": [1, 11], "payload": {"n": 0}}),
        (404, "PUT", "/points/payload", {"points": [11], "payload": {"n": 0}}),
        (404, "POST", "/points/payload/delete", {"points": [11], "keys": ["n"]}),
        (404, "POST", "/points/payload/clear", {"points": [20]}),
        (404, "POST", "/points/vectors/delete", {"points": [11], "vector": ["words"]}),
        (200, "POST", "/points/payload", {"filter": ANY_POINT, "payload": {"n": 0}}),
        (200, "POST", "/points/batch", {"operations": [{"delete": {"points": OTHER_IDS}}]}),
        (200, "POST", "/points/delete", {"points": [1, 11]}),
        (200, "POST", "/points/delete", {"filter": ANY_POINT}),
    ]:
        assert collection.send(method, path, body)[0] == status, (path, body)
        assert collection.stored(OTHER_IDS) == before, (path, body)
    assert collection.stored(OWN_IDS) == []


def test_tenant_cannot_change_or_remove_the_tenant_field(manager):
    collection = Collection(manager, OWN_IDS)
    one = {"points": [1]}
    for status, method, path, body in [
        (403, "PUT", "/points", {"points": [point(1, "globex")]}),
        (403, "PUT", "/points", {"points": [point(1, ["acme", "globex"])]}),
        (403, "POST", "/points/payload", one | {"payload": {"tenant": "globex"}}),
        (403, "POST", "/points/payload", one | {"payload": {"tenant": None}}),
        (403, "POST", "/points/payload", one | {"payload": {"a": 1}, "key": "tenant"}),
        (403, "PUT", "/points/payload", {"filter": ANY_POINT, "payload": {"tenant": "globex"}}),
        (403, "POST", "/points/payload/delete", one | {"keys": ["tenant"]}),
        (200, "PUT", "/points", {"points": [point(1, None)]}),
        (200, "PUT", "/points/payload", one | {"payload": {"a": 1}}),
        (200, "POST", "/points/payload/clear", one),
    ]:
        assert collection.send(method, path, body)[0] == status, (path, body)
        assert collection.stored([1])[0]["payload"]["tenant"] == "acme", (path, body)
    assert collection.stored([1])[0]["payload"] == {"tenant": "acme"}


def test_write_by_id_skips_a_point_whose_tenant_changes_concurrently(manager):
    collection = Collection(manager, OWN_IDS)
    stop = threading.Event()

    def edit():
        while not stop.is_set():
            collection.send("POST", "/points/payload", {"points": [1], "payload": {"edited": True}})

    editor = threading.Thread(target=edit)
    editor.start()
    try:
        for _ in range(50):
            for tenant in ("acme", "globex"):
                manager.result("PUT", f"{collection.path}/points", {"points": [point(1, tenant)]})
            assert "edited" not in collection.stored([1])[0]["payload"]
    finally:
        stop.set()
        editor.join()
