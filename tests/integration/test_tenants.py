"""Multi-tenant collections: isolation, administration and limits.

The `manager` fixture is a client whose API key permits every operation.
"""

import itertools
import json

import grpc
import numpy as np
import pytest
from access import API_KEY, Caller, scoped_jwt

from vectron_tools.polling import wait_until
from vectron_tools.vectron_process import SMALL_THRESHOLDS

OWN_IDS = [1, 2, 3, 4]
OTHER_IDS = [3, 4, 11, 12, 13, 14]
EVERYTHING = {"with_payload": True, "with_vector": True}
ANY_POINT = {"must_not": [{"has_id": [999]}]}
COLLECTION_NUMBERS = itertools.count()


def point(number, offset=0):
    words = {"indices": [1, number + 2], "values": [1, 1 + offset]}
    payload = {"n": number + offset, "parent": number % 2 + 3, "word": f"w{number + offset}"}
    return {"id": number, "vector": {"": [number + offset, 1], "words": words}, "payload": payload}


class Collection:
    """A new multi-tenant collection, in which "acme" has points and an id set."""

    def __init__(self, manager, others=(), **settings):
        self.name = f"shared{next(COLLECTION_NUMBERS)}"
        self.path = f"/collections/{self.name}"
        self.manager = manager
        settings = {
            "vectors": {"size": 2, "distance": "Euclid"},
            "sparse_vectors": {"words": {"modifier": "idf"}},
            "sharding_method": "custom",
        } | settings
        manager.result("PUT", self.path, settings)
        self.manage("PUT", "/index?wait=true", {"field_name": "n", "field_schema": "integer"})
        for tenant in others:
            self.put(tenant, [point(n, offset=0.5) for n in OTHER_IDS])
            for name in ("chosen", "private"):
                self.manage("PUT", f"/id-sets/{name}?shard_key={tenant}", {"ids": OTHER_IDS})
        self.put("acme", list(map(point, OWN_IDS)))
        self.manage("PUT", "/id-sets/chosen?shard_key=acme", {"ids": [1, 11]})

    def manage(self, method, path, body=None):
        return self.manager.result(method, self.path + path, body)

    def put(self, tenant, points):
        return self.manage("PUT", "/points", {"points": points, "shard_key": tenant})

    def stored(self, tenant):
        return self.manage("POST", "/points/scroll", {"shard_key": tenant, **EVERYTHING})["points"]

    def shard_number(self):
        return self.manage("GET", "")["config"]["params"]["shard_number"]

    def send(self, method, path, body=None, tenant="acme", **claims):
        """Returns the status and the response to a request with a tenant's credential."""
        body = json.loads(json.dumps(body).replace("THIS", self.name))
        token = scoped_jwt("rw", self.name, tenant=tenant, **claims)
        return Caller(self.manager.server, token).send(method, self.path + path, body)


@pytest.fixture(scope="module")
def alone(manager):
    return Collection(manager)


@pytest.fixture(scope="module")
def shared(manager):
    # The keys of the first two are next to those of "acme".
    collection = Collection(manager, others=["acm", "acme2", "globex"])
    collection.manage("PUT", "/tenants/globex/limits", {"max_points": 99})
    return collection


def without_observables(value):
    """Removes what SECURITY.md lists as observable: the ids and log indexes of shards."""
    if isinstance(value, dict):
        observable = ("version", "request_id", "shard")
        return {k: without_observables(item) for k, item in value.items() if k not in observable}
    return list(map(without_observables, value)) if isinstance(value, list | tuple) else value


NEAR = {"query": [12, 1]}
WORDS = {"query": {"indices": [1, 5, 12], "values": [1, 1, 1]}, "using": "words"}
# Each entry is (expected HTTP status, method, path, body).
READS = [
    (200, "GET", "/points/3", None),
    (404, "GET", "/points/11", None),
    (200, "POST", "/points", {"ids": OWN_IDS + OTHER_IDS} | EVERYTHING),
    (200, "POST", "/points/scroll", {"limit": 4}),
    (200, "POST", "/points/scroll", {"limit": 1, "offset": 3}),
    (200, "POST", "/points/scroll", {"filter": {"should": [{"has_id": [1, 3, 11]}]}}),
    (200, "POST", "/points/scroll", {"order_by": {"key": "n", "direction": "desc"}}),
    (200, "POST", "/points/count", {}),
    (200, "POST", "/points/count", {"filter": {"must_not": [{"has_id": [1]}]}}),
    (200, "POST", "/points/count", {"filter": {"must": [{"has_id_set": "chosen"}]}}),
    (404, "POST", "/points/count", {"filter": {"must": [{"has_id_set": "private"}]}}),
    (200, "GET", "/id-sets", None),
    (404, "GET", "/id-sets/private", None),
    (200, "POST", "/id-sets/chosen/scroll", {}),
    (200, "POST", "/facet", {"key": "word"}),
    (200, "POST", "/points/search", {"vector": [12, 1], "limit": 9} | EVERYTHING),
    (200, "POST", "/points/query", {"explain": True}),
    (200, "POST", "/points/query", NEAR | {"explain": True}),
    (200, "POST", "/points/query", NEAR | {"after": {"score": 8, "id": 4}}),
    (200, "POST", "/points/query", WORDS | {"explain": True}),
    (200, "POST", "/points/query", {"query": 3} | EVERYTHING),
    (404, "POST", "/points/query", {"query": 11}),
    (404, "POST", "/points/query", {"query": 11, "lookup_from": {"collection": "THIS"}}),
    (404, "POST", "/points/recommend", {"positive": [1], "negative": [11], "limit": 3}),
    (200, "POST", "/points/query", {"prefetch": [NEAR, WORDS], "query": {"fusion": "rrf"}}),
    (200, "POST", "/points/query/groups", NEAR | {"group_by": "parent", "with_lookup": "THIS"}),
    (200, "POST", "/points/search/matrix/pairs", {"sample": 20, "limit": 20}),
    (200, "GET", "/tenants", None),
    (200, "GET", "/shards", None),
    (200, "GET", "/tenant-limits", None),
    (200, "GET", "/tenants/acme/export", None),
]


@pytest.mark.parametrize(("status", "method", "path", "body"), READS)
def test_reads_do_not_depend_on_other_tenants(alone, shared, status, method, path, body):
    expected = without_observables(alone.send(method, path, body))
    assert expected[0] == status, expected
    assert without_observables(shared.send(method, path, body)) == expected


def test_collection_info_counts_only_own_points(shared):
    info = shared.send("GET", "")[1]["result"]
    assert info["points_count"] == info["payload_schema"]["n"]["points"] == len(OWN_IDS)
    assert info["indexed_vectors_count"] == 0


OTHER = {"shard_key": "globex"}


@pytest.mark.parametrize(
    ("method", "path", "body"),
    [
        ("GET", "/points/11?shard_key=globex", None),
        ("GET", "/id-sets?shard_key=globex", None),
        ("GET", "/tenants/globex", None),
        ("GET", "/tenants/globex/export", None),
        ("DELETE", "/tenants/globex", None),
        ("PUT", "/tenants/acme/limits", {}),
        ("PUT", "/shards", OTHER),
        ("POST", "/shards/delete", OTHER),
        ("POST", "/points/count", {"shard_key": {"target": "globex", "fallback": "acme"}}),
        ("POST", "/points/payload/clear", {"points": [1], "shard_key": ["acme", "globex"]}),
        ("POST", "/points/scroll", {"shard_key": ["acme", "globex"]}),
        ("POST", "/points/query/batch", {"searches": [NEAR, NEAR | OTHER]}),
        ("POST", "/points/query", {"query": 11, "lookup_from": {"collection": "THIS"} | OTHER}),
        ("POST", "/points/query/groups", NEAR | {"group_by": "parent"} | OTHER),
        ("PUT", "/points", {"points": [point(1), point(1) | OTHER]}),
        ("POST", "/points/delete", {"filter": {}} | OTHER),
        ("POST", "/points/batch", {"operations": [{"delete": {"filter": {}} | OTHER}]}),
    ],
)
def test_credential_cannot_name_another_tenant(shared, method, path, body):
    assert shared.send(method, path, body)[0] == 403


@pytest.mark.parametrize(
    ("claim", "status"),
    [("shard_key", 401), ("shardKeys", 401), ("org_id", 403), ("namespace", 403), ("", 403)],
)
def test_token_that_may_name_a_tenant_does_not_get_all(shared, claim, status):
    caller = Caller(shared.manager.server, scoped_jwt("prw", shared.name, **{claim: "acme"}))
    assert caller.status("POST", f"{shared.path}/points/scroll", {}) == status
    assert caller.status("DELETE", f"{shared.path}/tenants/globex") == status
    bound_status = shared.send("POST", "/points/scroll", {}, **{claim: "acme"})[0]
    assert bound_status == (200 if status == 403 else 401)


def test_cursor_of_another_tenant_stays_within_own_tenant(shared):
    page = shared.manage("POST", "/points/scroll", {"shard_key": ["acm", "globex"], "limit": 1})
    found = shared.send("POST", "/points/scroll", {"offset": page["next_page_offset"]})[1]
    assert {each["shard_key"] for each in found["result"]["points"]} == {"acme"}


def test_writes_leave_other_tenants_unchanged(manager):
    collection = Collection(manager, others=["globex"])
    before = collection.stored("globex")
    for status, changed_count, method, path, body in [
        (404, None, "PUT", "/points/vectors", {"points": [{"id": 11, "vector": [0, 0]}]}),
        (404, None, "POST", "/points/payload", {"points": [1, 11], "payload": {"n": 0}}),
        (200, 1, "POST", "/points/payload/clear", {"points": [3]}),
        (200, 1, "PUT", "/points", {"points": [point(11)], "update_mode": "insert_only"}),
        (200, 5, "POST", "/points/payload", {"filter": ANY_POINT, "payload": {"n": 0}}),
        (200, 1, "POST", "/points/delete", {"points": [1, 12]}),
        (200, 4, "POST", "/points/delete", {"filter": ANY_POINT}),
    ]:
        code, response = collection.send(method, path, body)
        assert code == status, (path, response)
        assert (response["result"] or {}).get("changed_count") == changed_count, path
        assert collection.stored("globex") == before, (path, body)
    assert collection.stored("acme") == []


def test_tenants_do_not_share_write_sessions(manager, grpc_api):
    collection = Collection(manager)
    request = grpc_api.messages.StoreVectorRequest(
        collection=collection.name,
        points=[{"id": {"number": 7}, "vector": [1, 1]}],
        session={"session": 5, "sequence": 1},
    )
    with grpc.insecure_channel(manager.server.grpc_address) as channel:
        for tenant in ("first", "second"):
            metadata = [("api-key", scoped_jwt("rw", collection.name, tenant=tenant))]
            grpc_api.stub(channel).StoreVector(request, metadata=metadata, timeout=30)
            assert [each["id"] for each in collection.stored(tenant)] == [7]


@pytest.mark.parametrize("shard_number", [1, 5])
@pytest.mark.parametrize("filter_", [None, ANY_POINT])
def test_manager_reads_several_tenants_or_all(manager, shard_number, filter_):
    others = ["a", "b", 7, "z"]
    collection = Collection(manager, others, shard_number=shard_number)
    ids = {tenant: OTHER_IDS for tenant in others} | {"acme": OWN_IDS}
    for tenants in (None, ["z", "acme", 7]):
        expected = [(t, i) for t in sorted(tenants or ids, key=str) for i in ids[t]]
        scope = {"shard_key": tenants, "filter": filter_}
        assert collection.manage("POST", "/points/count", scope)["count"] == len(expected)

        def keys_of(points):
            return [(each["shard_key"], each["id"]) for each in points]

        scrolled, page = [], {"next_page_offset": None}
        while not scrolled or page["next_page_offset"]:
            body = scope | {"limit": 5, "offset": page["next_page_offset"]}
            page = collection.manage("POST", "/points/scroll", body)
            scrolled += keys_of(page["points"])
        assert scrolled == expected

        hits, body = [], NEAR | scope | {"limit": 3, "with_payload": True}
        while page := collection.manage("POST", "/points/query", body)["points"]:
            hits += page
            body["after"] = {key: page[-1][key] for key in ("score", "id", "shard_key")}
        assert sorted(keys_of(hits), key=str) == sorted(expected, key=str)

        found = collection.manage("POST", "/points", {"ids": [3], "shard_key": tenants})
        assert sorted(keys_of(found), key=str) == sorted(
            (k for k in expected if k[1] == 3), key=str
        )

    searches = [NEAR | {"shard_key": tenant, "limit": 1} for tenant in ("a", "acme", "z")]
    results = collection.manage("POST", "/points/query/batch", {"searches": searches})
    assert [each["points"][0]["shard_key"] for each in results] == ["a", "acme", "z"]


def test_request_of_a_tenant_goes_to_one_shard(manager):
    collection = Collection(manager, shard_number=16)
    assert (
        len(collection.send("POST", "/points/query", NEAR | {"explain": True})[1]["explanations"])
        == 1
    )


def test_only_a_credential_without_a_tenant_gets_timings(manager, shared):
    body = WORDS | {"explain": True, "shard_key": "acme"}
    _, own = shared.send("POST", "/points/query", body)
    assert (own["time"], own["explanations"][0]["phases_us"], own.get("stages")) == (0, {}, None)
    _, managed = manager.send("POST", f"{shared.path}/points/query", body)
    assert managed["time"] > 0 and managed["explanations"][0]["phases_us"] and managed["stages"]


def test_tenant_must_be_named_exactly_where_there_are_tenants(manager, shared):
    manager.result("PUT", "/collections/plain", {"vectors": {"size": 2, "distance": "Dot"}})
    for path, method, route, body, message in [
        (shared.path, "PUT", "/points", {"points": [point(1)]}, "Shard key not specified"),
        (shared.path, "POST", "/points/delete", {"filter": {}}, "Shard key not specified"),
        (shared.path, "PUT", "/id-sets/a", {"ids": []}, "Shard key not specified"),
        (shared.path, "POST", "/points/scroll", {"shard_key": []}, "at least one"),
        (shared.path, "POST", "/points/scroll", {"shard_key": "a\0"}, "control characters"),
        (shared.path, "POST", "/points/scroll", {"offset": 3}, "several tenants"),
        (shared.path, "POST", "/points/query", {"query": 3}, "several tenants have"),
        (shared.path, "GET", "/points/3", None, "several tenants have"),
        ("/collections/plain", "POST", "/points/count", OTHER, "has no tenants"),
        ("/collections/plain", "POST", "/points/delete", {"points": [1]} | OTHER, "has no tenants"),
        ("/collections/plain", "PATCH", "", {"tenant_limits": {"max_points": 1}}, "multi-tenant"),
    ]:
        status, response = manager.send(method, path + route, body)
        assert status == 400 and message in response["status"]["error"], response


def test_list_export_and_delete(manager):
    collection = Collection(manager, others=["b", "c"], shard_number=3)
    points = [point(n) for n in range(700)]
    collection.put("large", points)
    listed, page = [], {"next_page_offset": ""}
    while page["next_page_offset"] is not None:
        page = collection.manage("GET", f"/tenants?limit=3&offset={page['next_page_offset']}")
        listed += [(each["name"], each["points_count"]) for each in page["tenants"]]
    assert listed == [("acme", 4), ("b", 6), ("c", 6), ("large", 700)]

    status, text = manager.send("GET", f"{collection.path}/tenants/large/export")
    assert status == 200
    assert list(map(json.loads, text.splitlines())) == [p | {"shard_key": "large"} for p in points]
    assert manager.send("GET", f"{collection.path}/tenants/nobody/export") == (200, "")

    assert collection.manage("DELETE", "/tenants/b")["changed_count"] == len(OTHER_IDS)
    assert collection.stored("b") == [] and len(collection.stored("c")) == len(OTHER_IDS)
    assert collection.manage("GET", "/id-sets?shard_key=b") == {"id_sets": []}
    assert collection.manage("GET", "/tenants/b")["size_bytes"] == 0
    keys = collection.manage("GET", "/shards")["shard_keys"]
    assert [each["key"] for each in keys] == ["acme", "c", "large"]


def test_created_keys_last_until_they_are_deleted(manager):
    collection = Collection(manager, others=["gone"])
    for key in ("2024", 7, "empty", "gone"):
        collection.manage("PUT", "/shards", {"shard_key": key})
    for key in (2024, "7"):
        collection.put(key, [point(9)])
    collection.manage("POST", "/shards/delete", {"shard_key": "gone"})
    late = {"shard_key": "gone", "points": [point(1)]}
    for shard_number in (3, 1):
        collection.manage("PUT", "/reshard", {"shard_number": shard_number})
        wait_until(lambda n=shard_number: collection.shard_number() == n, "the resharding")
        listed = collection.manage("GET", "/shards")["shard_keys"]
        assert [each["key"] for each in listed] == ["2024", 7, "acme", "empty"]
        fused = {"prefetch": [NEAR, WORDS], "query": {"fusion": "rrf"}}
        for path, body in (("scroll", {}), ("query", NEAR | EVERYTHING), ("query", fused)):
            found = collection.manage("POST", f"/points/{path}", body)["points"]
            assert {each["shard_key"] for each in found} == {"2024", 7, "acme"}
        assert manager.status("PUT", f"{collection.path}/points", late) == 400
    assert [each["name"] for each in collection.manage("GET", "/id-sets")["id_sets"]] == ["chosen"]
    assert collection.manage("GET", "/tenants/empty")["size_bytes"] == 0
    assert collection.send("DELETE", "/id-sets/%01key3", tenant="gone")[0] == 400
    manager.server.client("admin", "verify", "--api-key", API_KEY)

    assert collection.send("PUT", "/shards", {"shard_key": "gone"}, tenant="gone")[0] == 403
    collection.manage("PUT", "/shards", {"shard_key": "gone"})
    collection.manage("PUT", "/points", late)
    assert [each["id"] for each in collection.stored("gone")] == [1]


def test_fallback_applies_unless_the_target_exists(manager):
    collection = Collection(manager, others=["default"], shard_number=2)
    collection.manage("PUT", "/shards", {"shard_key": "promoted"})

    def scope(target):
        return {"shard_key": {"target": target, "fallback": "default"}}

    searches = [NEAR | scope(target) for target in ("small", "acme", "promoted")]
    results = collection.manage("POST", "/points/query/batch", {"searches": searches})
    keys = [{hit["shard_key"] for hit in each["points"]} for each in results]
    assert keys == [{"default"}, {"acme"}, set()]
    lookup = {"query": 11, "lookup_from": {"collection": collection.name} | scope("small")}
    assert collection.manage("POST", "/points/query", lookup | scope("acme"))["points"]

    # The second operation stays with the target, although the first has emptied it.
    collection.put("single", [point(3)])
    deletes = [{"delete": {"filter": ANY_POINT} | scope("single")}] * 2
    deletes.append({"delete": {"points": [11]} | scope("small")})
    collection.manage("POST", "/points/batch", {"operations": deletes})
    assert [each["id"] for each in collection.stored("default")] == [3, 4, 12, 13, 14]
    deleted = collection.manage("POST", "/points/delete", {"filter": ANY_POINT} | scope("small"))
    assert deleted["changed_count"] == 5


@pytest.mark.parametrize("shard_number", [1, 5])
def test_update_changes_each_id_in_the_tenants_that_have_it(manager, shard_number):
    collection = Collection(manager, others=["globex"], shard_number=shard_number)
    scope = {"shard_key": ["acme", "globex", "nobody"]}
    ids = [1, 3, 11]  # Both have point 3.
    for method, path, body in [
        ("POST", "payload", {"points": ids, "payload": {"x": 1}}),
        ("POST", "payload/delete", {"points": ids, "keys": ["x"]}),
        ("PUT", "vectors", {"points": [{"id": i, "vector": {"": [0, 0]}} for i in ids]}),
        ("POST", "vectors/delete", {"points": ids, "vector": ["words"]}),
    ]:
        assert collection.manage(method, f"/points/{path}", body | scope)["changed_count"] == 4
    operations = [
        {"upsert": {"points": [point(20)], "shard_key": "globex"}},
        {"delete": {"points": [3], "shard_key": "acme"}},
        {"clear_payload": {"points": [1, 3, 20]} | scope},
    ]
    results = collection.manage("POST", "/points/batch", {"operations": operations})
    assert [each["changed_count"] for each in results] == [1, 1, 3]
    missing = {"points": [99]} | scope
    assert manager.status("POST", f"{collection.path}/points/payload/clear", missing) == 404
    assert collection.manage("GET", "/points/1")["shard_key"] == "acme"


@pytest.mark.parametrize("shard_number", [1, 2])
def test_full_tenants_do_not_fail_the_points_of_others(manager, grpc_api, shard_number):
    collection = Collection(manager, shard_number=shard_number, tenant_limits={"max_points": 4})
    # One error cannot name them all.
    full = [f"{n:x>200}" for n in range(20)]
    for tenant in full:
        collection.put(tenant, list(map(point, OWN_IDS)))
    collection.manage("POST", "/shards/delete", {"shard_key": "gone"})
    others = [f"t{n}" for n in range(10)]
    points = [point(9) | {"shard_key": tenant} for tenant in [*full, "gone", *others]]
    response = manager.send("PUT", f"{collection.path}/points", {"points": points})[1]
    details = response["status"]["details"]
    assert details["tenant"] in [*full, "gone"] and details["changed_count"] == "10"
    for outcome, tenants in (("done", others), ("not_done", [*full, "gone"]), ("unknown", [])):
        listed = sorted((each["shard_key"], each["id"]) for each in response["result"][outcome])
        assert listed == sorted((tenant, 9) for tenant in tenants)
    assert collection.manage("POST", "/points/count", {"shard_key": others})["count"] == 10

    request = grpc_api.messages.StoreVectorsRequest(
        collection=collection.name,
        tenant="acme",
        points=[{"id": {"number": 7, "tenant": name}, "vector": [1, 1]} for name in ("t0", "")],
        session={"session": 5, "sequence": 1},
    )
    with grpc.insecure_channel(manager.server.grpc_address) as channel:
        for is_retry in (False, True):
            [ack] = grpc_api.stub(channel).StoreVectors(
                iter([request]), metadata=[("api-key", API_KEY)], timeout=30
            )
            assert ack.error.metadata["tenant"] == "acme"
            assert ack.error.outcome.outcomes == bytes([1 | 2 << 2])  # done, not done
            deleted = collection.manage(
                "POST", "/points/delete", {"points": [7], "shard_key": "t0"}
            )
            assert deleted["changed_count"] == (0 if is_retry else 1)


def test_size_is_what_is_stored(make_server):
    """It begins with the estimates of cluster version 1, which the first write corrects."""
    server = make_server("--api-key", API_KEY, "--cluster-version-max=1").start()
    extra = {"size": 1000, "distance": "Dot", "datatype": "uint8"}
    vectors = {"": {"size": 2, "distance": "Euclid"}, "extra": extra}
    collection = Collection(Caller(server, API_KEY), vectors=vectors)
    long_ids = [f"{n:x>500}" for n in range(100)]

    def size(tenant="acme"):
        server.client("admin", "verify", "--api-key", API_KEY)
        return collection.manage("GET", f"/tenants/{tenant}")["size_bytes"]

    def fill(tenant):
        full = point(1)
        full["vector"]["extra"] = [1] * 1000
        collection.put(tenant, [full])
        collection.manage("PUT", f"/id-sets/long?shard_key={tenant}", {"ids": long_ids})

    fill("old")
    assert size("old") < 10_000
    server.stop()
    server = make_server("--api-key", API_KEY).start()
    collection.manager = Caller(server, API_KEY)

    def is_converted():
        collection.manage("POST", "/points/delete", {"points": [99], "shard_key": "old"})
        fill("new")
        return size("old") == size("new") > 50_000

    wait_until(is_converted, "exact sizes")
    before = size("new")
    assert before < 54_000
    collection.manage("DELETE", "/vectors/extra")
    assert size("old") == size("new") == before - 1000

    collection.manage("PUT", "/tenants/new/limits", {"max_bytes": 60_000})
    assert collection.send("PUT", "/id-sets/more", {"ids": long_ids}, "new")[0] == 403
    collection.manage("POST", "/id-sets/long/remove?shard_key=new", {"ids": long_ids[:90]})
    assert size("new") < 6_000
    for tenant in ("old", "new"):
        collection.manage("DELETE", f"/id-sets/long?shard_key={tenant}")
        collection.manage("POST", "/points/delete", {"points": [1], "shard_key": tenant})
        assert size(tenant) == 0


def test_quotas_stop_only_the_tenant_that_exceeds_them(manager):
    collection = Collection(manager, tenant_limits={"max_points": 5, "max_bytes": 2000})

    def upsert(*points, **caller):
        status, response = collection.send("PUT", "/points", {"points": points}, **caller)
        return response["status"]["reason"] if status != 200 else status

    assert upsert(point(5), point(6)) == "QUOTA_EXCEEDED"
    assert len(collection.stored("acme")) == 4
    assert upsert(point(5), point(1)) == 200
    assert upsert(point(1) | {"payload": {"text": "x" * 2000}}) == "QUOTA_EXCEEDED"
    assert collection.send("PUT", "/id-sets/big", {"ids": list(range(2000))})[0] == 403
    assert upsert(*map(point, range(5)), tenant="globex") == 200

    assert upsert(point(6), tenant_limits={"max_points": 6}) == 200
    assert upsert(point(6)) == 200, "a tenant above its quota may still replace points"
    collection.manage("PUT", "/tenants/acme/limits", {"max_points": 7})
    assert collection.manage("GET", "/tenants/acme")["limits"] == {
        "max_points": 7,
        "max_bytes": 2000,
    }
    assert "acme" not in json.dumps(collection.send("GET", "", tenant="globex"))
    assert (upsert(point(7)), upsert(point(8))) == (200, "QUOTA_EXCEEDED")
    assert collection.send("POST", "/points/delete", {"points": [1]})[0] == upsert(point(8)) == 200


def test_rate_limit_is_shared_by_the_credentials_of_a_tenant(manager):
    collection = Collection(manager, tenant_limits={"read_rate_limit": 2})
    key = manager.create_key(collection.name, {"global": "read", "tenant": "acme"})
    count = ("POST", f"{collection.path}/points/count", {})
    assert Caller(manager.server, key).status(*count) == 200
    statuses = [collection.send("POST", "/points/count", {}, sub=name)[0] for name in "ab"]
    assert statuses == [200, 429]
    refusal = manager.send(*count[:2], {"shard_key": ["acme", "other"]})[1]
    assert refusal["status"]["details"]["tenant"] == "acme"
    assert collection.send("POST", "/points/count", {}, tenant="globex")[0] == 200
    assert collection.send("POST", "/points/delete", {"points": [1]})[0] == 200
    assert collection.send("GET", "/tenants/acme")[0] == 429
    assert collection.manage("GET", "/tenants/acme")["points_count"] == len(OWN_IDS) - 1


def test_rate_limit_of_one_tenant_does_not_fail_the_points_of_others(manager):
    collection = Collection(manager)
    for tenant in ("a", "b"):
        collection.manage("PUT", f"/tenants/{tenant}/limits", {"write_rate_limit": 1})
        collection.put(tenant, [point(1)])
    points = [point(9) | {"shard_key": tenant} for tenant in "abc"]
    status, response = manager.send("PUT", f"{collection.path}/points", {"points": points})[:2]
    assert status == 429 and "retry_after_ms" in response["status"]["details"]
    for outcome, tenants in (("done", "c"), ("not_done", "ab")):
        assert sorted(each["shard_key"] for each in response["result"][outcome]) == list(tenants)
    assert collection.manage("POST", "/points/count", {"shard_key": list("abc")})["count"] == 3


def test_another_tenant_cannot_revive_a_revoked_token(manager):
    collection = Collection(manager)
    claim = {"collection": collection.name, "matches": [{"key": "word", "value": "w99"}]}

    def status():
        return collection.send("POST", "/points/count", {}, value_exists=claim)[0]

    collection.put("globex", [point(99)])
    assert status() == 401
    collection.put("acme", [point(99)])
    assert status() == 200
    claim["collection"] = users = f"{collection.name}-users"
    manager.result("PUT", f"/collections/{users}", {"vectors": {}})
    assert status() == 401
    user = {"id": 1, "vector": {}, "payload": {"word": "w99"}}
    manager.result("PUT", f"/collections/{users}/points", {"points": [user]})
    assert status() == 200


def test_large_tenant_spreads_over_shards_and_keeps_its_recall(make_server):
    flags = ["--api-key", API_KEY, "--memory-limit-bytes=1GiB"]
    server = make_server(*flags, env=SMALL_THRESHOLDS).start()
    collection, rng = Collection(Caller(server, API_KEY)), np.random.default_rng(1)
    vectors = rng.standard_normal((6_000, 2))
    collection.put("large", [{"id": i, "vector": {"": v.tolist()}} for i, v in enumerate(vectors)])

    def search(tenant, query):
        body = {"query": query, "params": {"hnsw_ef": 16}, "explain": True}
        return collection.send("POST", "/points/query", body, tenant)[1]

    wait_until(lambda: len(search("large", [0, 0])["explanations"]) > 1, "a split", timeout_s=120)
    assert len(search("acme", [0, 0])["explanations"]) == 1
    assert collection.manage("GET", "/tenants/large")["points_count"] == len(vectors)
    wait_until(lambda: collection.manage("GET", "")["status"] == "green", "the graphs")
    found, plans = 0, []
    for query in rng.standard_normal((20, 2)):
        truth = np.argsort(np.linalg.norm(vectors - query, axis=1))[:10]
        response = search("large", query.tolist())
        found += len({hit["id"] for hit in response["result"]["points"]} & set(truth))
        plans += [each["plan"] for each in response["explanations"]]
    assert found >= 190
    assert set(plans) <= {"hnsw_inline_filter", "hnsw_two_hop"}
    body = {"shard_number": 16}
    status, response = collection.manager.send("PUT", f"{collection.path}/reshard", body)
    assert status == 400 and "large tenant" in response["status"]["error"]
    assert collection.manage("DELETE", "/tenants/large")["changed_count"] == len(vectors)
    assert collection.manage("POST", "/points/count", {})["count"] == len(OWN_IDS)
