"""A batch that falls on one shard is applied as a whole. The simulator tests that under faults."""

import concurrent.futures
import itertools
import time

import pytest
from access import Caller

PATH = "/collections/chunks"


@pytest.fixture
def client(shared_server):
    caller = Caller(shared_server, None)
    yield caller
    caller.result("DELETE", PATH)


def create(client, **settings):
    vectors = {"vectors": {"size": 2, "distance": "Euclid"}, "sparse_vectors": {"words": {}}}
    client.result("PUT", PATH, vectors | settings)


def upsert(ids, **payload):
    vector = {"": [1, 1], "words": {"indices": [1], "values": [1]}}
    return {"upsert": {"points": [{"id": i, "vector": vector, "payload": payload} for i in ids]}}


def match(key, value):
    return {"must": [{"key": key, "match": {"value": value}}]}


def batch(client, *operations, **options):
    return client.send("POST", f"{PATH}/points/batch", {"operations": operations, **options})


def payloads(client):
    points = client.result("POST", f"{PATH}/points/scroll", {"limit": 100})["points"]
    return {point["id"]: point["payload"] for point in points}


def test_each_operation_sees_the_earlier_ones(client):
    create(client)
    status, response = batch(
        client,
        upsert([1, 2], color="red"),
        upsert([3], color="blue"),
        {"set_payload": {"points": [2], "payload": {"color": "blue"}}},
        {"delete": {"filter": match("color", "blue")}},
    )
    assert status == 200 and response["atomic"], response
    assert [each["changed_count"] for each in response["result"]] == [2, 1, 1, 2]
    assert payloads(client) == {1: {"color": "red"}}


def test_failed_operation_undoes_the_earlier_ones(client):
    create(client)
    batch(client, upsert([1], n=1))
    missing = {"set_payload": {"points": [1], "payload": {"n": 3}}}
    status, response = batch(client, upsert([2], n=2), {"delete": {"points": [1]}}, missing)
    assert status == 404, response
    assert payloads(client) == {1: {"n": 1}}
    hits = client.result("POST", f"{PATH}/points/query", {"query": [1, 1]})["points"]
    assert [hit["id"] for hit in hits] == [1]


def test_batch_over_several_shards_is_refused_only_if_it_must_be_atomic(client):
    create(client, shard_number=4)
    status, response = batch(client, upsert(range(20)), atomic=True)
    assert (status, response["status"]["reason"]) == (400, "NOT_ATOMIC")
    assert payloads(client) == {}
    assert batch(client, upsert(range(20)))[1]["atomic"] is False
    assert len(payloads(client)) == 20
    assert batch(client, upsert([1]), {"clear_payload": {"points": [1]}}, atomic=True)[1]["atomic"]


def test_compare_and_set_loses_no_increment(client):
    create(client)
    batch(client, upsert([0], n=0))

    def increment(number):
        while True:
            n = client.result("GET", f"{PATH}/points/0")["payload"]["n"]
            guarded = upsert([0], n=n + 1)
            guarded["upsert"] |= {"update_mode": "update_only", "update_filter": match("n", n)}
            log = upsert([f"{number} {n}"], n=n)
            status, response = batch(client, log, guarded, abort_on_failed_condition=True)
            if status == 200:
                return
            assert (status, response["status"]["reason"]) == (409, "CONDITION_FAILED")

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(increment, range(40)))
    assert sorted(payload["n"] for payload in payloads(client).values()) == list(range(41))


def test_batch_that_rewrites_too_much_for_one_entry_is_not_atomic(client):
    create(client)
    batch(client, upsert(range(100), n=0))
    ids = list(range(100))
    steps = [{"overwrite_payload": {"points": ids, "payload": {"text": "x" * 100_000}}}] * 8
    steps.append({"clear_payload": {"points": ids}})
    status, response = batch(client, *steps, atomic=True)
    assert (status, response["status"]["reason"]) == (400, "NOT_ATOMIC")
    assert payloads(client) == dict.fromkeys(ids, {"n": 0})
    status, response = batch(client, *steps)
    assert status == 200 and not response["atomic"], response
    assert payloads(client) == dict.fromkeys(ids, {})


@pytest.mark.parametrize("tenant", [None, "acme"])
def test_term_statistics_do_not_see_half_of_a_batch(client, tenant):
    sharding = {"sharding_method": "custom"} if tenant else {}
    create(client, sparse_vectors={"words": {"modifier": "idf"}}, **sharding)
    scope, end = {"shard_key": tenant}, time.monotonic() + 2

    def replace(version):
        new = upsert(range(version * 100, version * 100 + 100), document=1)
        delete = {"delete": {"filter": match("document", 1)} | scope}
        assert batch(client, delete, {"upsert": new["upsert"] | scope}, atomic=True)[0] == 200

    def read():
        scores = set()
        while time.monotonic() < end:
            hits = client.result("POST", f"{PATH}/points/query", SPARSE | scope | {"limit": 1})
            scores.add(hits["points"][0]["score"])
        return scores

    replace(0)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        scores, versions = pool.submit(read), itertools.count(1)
        while not scores.done():
            replace(next(versions))
        assert len(scores.result()) == 1


DENSE = {"query": [1, 1], "limit": 500}
SPARSE = {"query": {"indices": [1], "values": [1]}, "using": "words", "limit": 500}
DIVERSE = {"query": {"nearest": [1, 1], "mmr": {"candidates_limit": 500}}, "limit": 500}
READS = [
    ("query", DENSE),
    ("query", DENSE | {"filter": match("document", 1)}),
    ("query", SPARSE),
    ("query", {"prefetch": [DENSE, SPARSE], "query": {"fusion": "rrf"}, "limit": 500}),
    ("query", {"prefetch": SPARSE} | DENSE),
    # MMR needs the vectors, so these prefetches are concurrent calls to the shard.
    ("query", {"prefetch": [DIVERSE, SPARSE], "query": {"fusion": "rrf"}, "limit": 500}),
    ("scroll", {"limit": 500}),
    ("scroll", {"limit": 500, "filter": match("document", 1)}),
]


@pytest.mark.parametrize("tenant", [None, "acme"])
def test_no_read_finds_a_replaced_document_missing_or_doubled(client, tenant):
    create(client, **({"sharding_method": "custom", "shard_number": 3} if tenant else {}))
    scope, end = {"shard_key": tenant}, time.monotonic() + 4

    def replace(version):
        count, first = 60 + version % 7, version % 3 * 40  # Some ids are reused.
        new = upsert(range(first, first + count), document=1, version=version, count=count)
        delete = {"delete": {"filter": match("document", 1)} | scope}
        status, response = batch(client, delete, {"upsert": new["upsert"] | scope}, atomic=True)
        assert status == 200, response

    def write(versions):
        while time.monotonic() < end:
            replace(next(versions))

    def read():
        seen = set()
        for route, body in itertools.cycle(READS):
            body = body | scope | {"with_payload": True}
            found = [
                p["payload"]
                for p in client.result("POST", f"{PATH}/points/{route}", body)["points"]
            ]
            assert found and found == found[:1] * found[0]["count"], (body, len(found))
            seen.add(found[0]["version"])
            if time.monotonic() > end:
                return len(seen)

    replace(0)
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        writers = [pool.submit(write, itertools.count(first, 2)) for first in (1, 2)]
        readers = [pool.submit(read) for _ in range(2)]
        assert [writer.result() for writer in writers] and all(r.result() > 3 for r in readers)
