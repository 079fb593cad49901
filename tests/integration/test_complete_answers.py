"""A request that meets a limit gets the complete answer, an error or a warning."""

import collections
import contextlib
import http.client
import json
import random
import uuid

import grpc
import pytest
from qdrant_client import QdrantClient
from qdrant_client import grpc as qdrant_grpc

from vectron_tools import vectron_process
from vectron_tools.polling import wait_until


@pytest.fixture(scope="module")
def small(binary, tmp_path_factory):
    """A server whose responses hold only 4 kB of points or of facet values."""
    directory = tmp_path_factory.mktemp("small")
    flags = ["--response-bytes-max", "4096", "--payload-bytes-max", "1024"]
    server = vectron_process.Server(binary, directory / "data", directory / "log", flags)
    with contextlib.closing(server):
        yield server.start()


def create(server, payloads, shards=2, **settings):
    """Creates a collection whose points have the ids 0, 1, ..., and returns its name and path."""
    name = uuid.uuid4().hex
    server.call("PUT", f"/collections/{name}", {"shard_number": shards} | settings)
    points = [{"id": i, "vector": {}, "payload": each} for i, each in enumerate(payloads)]
    if points:
        server.call("PUT", f"/collections/{name}/points", {"points": points})
    return name, f"/collections/{name}"


def grpc_client(server):
    return contextlib.closing(
        QdrantClient(server.http_url, grpc_port=server.grpc_port, prefer_grpc=True, timeout=60)
    )


def warnings_of(server, path, body):
    status, response = server.http("POST", path, body)
    assert status == 200, response
    return [each["code"] for each in response.get("warnings", [])]


@pytest.mark.parametrize("shards", [1, 3])
def test_a_scroll_page_is_whole_over_rest_and_an_error_over_grpc(small, shards):
    payloads = [{"odd": i % 2, "text": "x" * 500} for i in range(100)]
    name, path = create(small, payloads, shards)

    def scroll(**body):
        page = small.call("POST", path + "/points/scroll", body)
        assert all(each["payload"] == payloads[each["id"]] for each in page["points"])
        return [each["id"] for each in page["points"]], page["next_page_offset"]

    assert scroll(limit=999_999_999) == scroll(limit=100) == (list(range(100)), None)
    assert scroll(limit=50, offset=7) == (list(range(7, 57)), 57)
    odd = {"must": [{"key": "odd", "match": {"value": 1}}]}
    assert scroll(limit=30, filter=odd) == (list(range(1, 60, 2)), 61)
    with grpc_client(small) as client:
        assert len(client.scroll(name, limit=3)[0]) == 3
        with pytest.raises(Exception, match="lower the limit"):
            client.scroll(name, limit=100)


@pytest.mark.parametrize("tenants", [[None], ["a", "b"]])
def test_a_facet_is_exact_although_its_values_exceed_a_response(small, tenants):
    rng = random.Random(1)
    kinds = (lambda n: f"tag{n}", lambda n: n - 99, lambda n: n - 99.5, lambda n: 2**63 + n)
    values = [[kind(rng.randrange(200)) for kind in kinds] for _ in range(400)]
    settings = {"sharding_method": "custom"} if tenants[0] else {}
    _, path = create(small, [], 3, **settings)
    for first, tenant in enumerate(tenants):
        points = [
            {"id": i, "vector": {}, "payload": {"v": values[i] + ([True] if i < 6 else [])}}
            for i in range(first, len(values), len(tenants))
        ]
        small.call("PUT", path + "/points", {"points": points, "shard_key": tenant})

    # True equals 1 in Python, so the keys include the type. They sort as ties do in the server.
    def key(value):
        return [str, int, bool, None, float].index(None if value in large else type(value)), value

    large = {each[3] for each in values}
    counts = collections.Counter(key(value) for each in values for value in each)
    counts[key(True)] = 6
    best = sorted(counts.items(), key=lambda item: (-item[1], item[0]))[:60]
    expected = [{"value": str(v) if kind == 4 else v, "count": n} for (kind, v), n in best]
    assert {kind for (kind, _), _ in best} == set(range(5))
    assert small.call("POST", path + "/facet", {"key": "v", "limit": 60})["hits"] == expected
    status, response = small.http("POST", path + "/facet", {"key": "v", "limit": 1000})
    assert (status, response["status"]["reason"]) == (400, "RESPONSE_TOO_LARGE")


def test_a_paged_facet_counts_all_spellings_of_a_uuid_as_one(small):
    ids = [str(uuid.UUID(int=(n + 1) * 0xABCDEF << 90)) for n in range(100)]
    payloads = [{"v": each} for each in [*ids, ids[90].upper(), ids[90].upper(), ids[5].upper()]]
    _, path = create(small, payloads)
    small.call("PUT", path + "/index?wait=true", {"field_name": "v", "field_schema": "uuid"})
    hits = small.call("POST", path + "/facet", {"key": "v", "limit": 3})["hits"]
    assert [(each["value"], each["count"]) for each in hits] == [
        (ids[90], 3),
        (ids[5], 2),
        (ids[0], 1),
    ]


@pytest.mark.parametrize("shards", [1, 2])
def test_a_facet_counts_fractions_in_a_form_that_clients_accept(small, shards):
    name, _ = create(small, [{"v": v} for v in [4.5, 4.5, 4.5, 4.0, 4, 1e300]], shards)
    with grpc_client(small) as client, contextlib.closing(QdrantClient(small.http_url)) as rest:
        for each in client, rest:
            hits = [(hit.value, hit.count) for hit in each.facet(name, "v").hits]
            assert hits == [("4.5", 3), (4, 2), ("1e+300", 1)]


@pytest.mark.parametrize("kind", ["filter", "batch", "grpc"])
def test_a_long_write_goes_on_after_its_client_has_left(shared_server, kind):
    count = 20_500 if kind != "batch" else 1_000
    name, path = create(shared_server, [{}] * count)

    def left():
        return shared_server.call("POST", path + "/points/count", {})["count"]

    if kind == "grpc":
        with grpc.insecure_channel(shared_server.grpc_address) as channel:
            points = qdrant_grpc.PointsSelector(filter=qdrant_grpc.Filter())
            request = qdrant_grpc.DeletePoints(collection_name=name, points=points)
            call = qdrant_grpc.PointsStub(channel).Delete.future(request)
            wait_until(lambda: left() < count, interval_s=0.001)
            call.cancel()
    else:
        body = {"filter": {}}
        if kind == "batch":
            body = {"operations": [{"delete": {"points": [i]}} for i in range(count)]}
        route = "/points/batch" if kind == "batch" else "/points/delete"
        with contextlib.closing(http.client.HTTPConnection(shared_server.http_address)) as client:
            client.request("POST", path + route, json.dumps(body))
            wait_until(lambda: left() < count, interval_s=0.001)
    # What the client writes next must survive.
    later = [{"id": count + i, "vector": {}} for i in range(10)]
    shared_server.call("PUT", path + "/points", {"points": later})
    ids = [point["id"] for point in later]
    wait_until(lambda: left() <= len(later))
    assert len(shared_server.call("POST", path + "/points", {"ids": ids})) == left() == len(later)


def test_a_text_query_warns_when_it_leaves_out_terms(shared_server):
    words = [
        f"item{n:04}".translate(str.maketrans("0123456789", "bcfghjkmpq")) for n in range(1100)
    ]
    _, path = create(shared_server, [{"t": word} for word in words])
    index = {"field_name": "t", "field_schema": {"type": "text", "scoring": True}}
    shared_server.call("PUT", path + "/index?wait=true", index)

    def query(text, **options):
        return {"query": {"text": {"query": text} | options}, "using": "t", "limit": 2000}

    route = path + "/points/query"
    long_text = " ".join(f"word{a}{b}" for a in "abcdef" for b in "abcdef")
    assert warnings_of(shared_server, route, query(long_text)) == []
    assert warnings_of(shared_server, route, query(long_text, typos=True)) == [
        "TYPOS_NOT_CORRECTED"
    ]
    assert len(shared_server.call("POST", route, query("itemb*"))["points"]) == 1000
    assert warnings_of(shared_server, route, query("itemb*")) == []
    assert warnings_of(shared_server, route, query("item*")) == ["TOO_MANY_COMPLETIONS"]


def test_collection_info_counts_the_points_of_every_index(shared_server):
    fields = [f"f{number:02}" for number in range(34)]
    _, path = create(shared_server, [dict.fromkeys(fields, 1)] * 2)
    for field in fields:
        shared_server.call("PUT", f"{path}/index", {"field_name": field, "field_schema": "integer"})
    schema = shared_server.call("GET", path)["payload_schema"]
    assert [schema[field]["points"] for field in fields] == [2] * len(fields)


def test_a_grouped_query_warns_when_it_leaves_out_points(shared_server):
    name, path = create(shared_server, [{"g": i + 0.5, "k": i % 2} for i in range(5000)])
    route, body = path + "/points/query/groups", {"limit": 1, "group_size": 1}
    assert warnings_of(shared_server, route, body | {"group_by": "k"}) == []
    expected = ["UNGROUPED_VALUES", "GROUPS_INCOMPLETE"]
    assert warnings_of(shared_server, route, body | {"group_by": "g"}) == expected
    with grpc.insecure_channel(shared_server.grpc_address) as channel:
        request = qdrant_grpc.QueryPointGroups(collection_name=name, group_by="g", **body)
        _, call = qdrant_grpc.PointsStub(channel).QueryGroups.with_call(request)
    assert dict(call.trailing_metadata())["vectron-warnings"] == ",".join(expected)
