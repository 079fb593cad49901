"""All operations, over REST and gRPC, treat integers, UUIDs and text in payloads consistently."""

import operator
import urllib.request
import uuid

import grpc
import pytest
from qdrant_client import grpc as pb

LARGE_INTEGER = 1_800_000_000_000_000_000
INTEGERS = [
    -(2**63),
    -(2**63) + 1,
    -LARGE_INTEGER - 1,
    -LARGE_INTEGER,
    0,
    2**53,
    2**53 + 1,
    LARGE_INTEGER,
    LARGE_INTEGER + 1,
    LARGE_INTEGER + 2,
    2**63 - 1,
    2**63,
    2**63 + 1,
    2**64 - 2,
    2**64 - 1,
]
RANGE_OPERATORS = {"gt": operator.gt, "gte": operator.ge, "lt": operator.lt, "lte": operator.le}


class Collection:
    """A collection in which point i has values[i] in the payload fields `v` and `items[].v`."""

    def __init__(self, server, values, index=None):
        self.server = server
        self.name = uuid.uuid4().hex
        self.call("", {"vectors": {"size": 1, "distance": "Euclid"}, "shard_number": 2}, "PUT")
        for field in ("v", "items[].v") if index else ():
            self.call("/index", {"field_name": field, "field_schema": index}, "PUT")
        self.call(
            "/points",
            {
                "points": [
                    {"id": i, "vector": [i], "payload": {"v": value, "items": [{"v": value}]}}
                    for i, value in enumerate(values)
                ]
            },
            "PUT",
        )

    def call(self, route, body, method="POST"):
        status, response = self.server.http(method, f"/collections/{self.name}{route}", body)
        assert status == 200, response
        return response["result"]

    def scroll(self, field="id", **body):
        return [hit[field] for hit in self.call("/points/scroll", body | {"limit": 99})["points"]]

    def find(self, **predicate):
        """Returns the ids of the points whose `v` matches `predicate`.

        Also checks the equivalent nested filter, which reads payloads instead of the payload index.
        """
        condition = {"should": {"key": "v", **predicate}}
        ids = self.scroll(filter=condition)
        nested = {"must": {"nested": {"key": "items", "filter": condition}}}
        assert self.scroll(filter=nested) == ids
        return ids

    def facet(self):
        hits = self.call("/facet", {"key": "v", "limit": 99})["hits"]
        return [(hit["value"], hit["count"]) for hit in hits]

    def groups(self, limit=99, size=9):
        body = {"query": [0], "group_by": "v", "limit": limit, "group_size": size}
        return [
            (group["id"], [hit["id"] for hit in group["hits"]])
            for group in self.call("/points/query/groups", body)["groups"]
        ]


@pytest.mark.parametrize("index", [None, "integer"])
def test_integers_are_exact_over_rest(shared_server, index):
    points = Collection(shared_server, INTEGERS, index)
    for bound in [*INTEGERS, float(LARGE_INTEGER), 2.0**63, 2.0**64, -0.5, 1e300, -1e300]:
        for name, holds in RANGE_OPERATORS.items():
            assert points.find(range={name: bound}) == [
                i for i, value in enumerate(INTEGERS) if holds(value, bound)
            ], (name, bound)
        order = {"key": "v", "start_from": bound}
        assert points.scroll("order_value", order_by=order) == [v for v in INTEGERS if v >= bound]
        assert points.scroll("order_value", order_by=order | {"direction": "desc"}) == [
            v for v in reversed(INTEGERS) if v <= bound
        ]
    for i, value in enumerate(INTEGERS):
        assert points.find(match={"value": value}) == [i]
        assert points.find(match={"except": [v for v in INTEGERS if v != value]}) == [i]
    assert points.facet() == [(value, 1) for value in INTEGERS]
    assert points.groups() == [(value, [i]) for i, value in enumerate(INTEGERS)]
    points.call(
        "/points/delete", {"filter": {"must": {"key": "v", "range": {"lte": LARGE_INTEGER}}}}
    )
    assert points.scroll("order_value", order_by="v") == [v for v in INTEGERS if v > LARGE_INTEGER]


def test_integers_are_exact_over_grpc(shared_server, grpc_api):
    name = Collection(shared_server, INTEGERS).name
    v1 = grpc_api.messages

    def unwrap(message):
        [(_, value)] = message.ListFields()
        return value

    with grpc.insecure_channel(shared_server.grpc_address) as channel:
        db = grpc_api.stub(channel)

        def count(**predicate):
            condition = {"must": [{"field": {"path": "v", **predicate}}]}
            return db.Count(v1.CountRequest(collection=name, filter=condition)).count

        for i, value in enumerate(INTEGERS):
            kind = "integer" if value < 2**63 else "unsigned_integer"
            range_kind = "integer_range" if value < 2**63 else "unsigned_range"
            assert count(**{range_kind: {"lt": value}}) == i
            assert count(range={"lte": float(value)}) == sum(v <= float(value) for v in INTEGERS)
            assert count(any_of={kind + "s": [value]}) == 1
            order = {"path": "v", "start_from": {kind: value}}
            points = db.Scroll(v1.ScrollRequest(collection=name, order_by=order, limit=99)).points
            assert [unwrap(point.order_value) for point in points] == INTEGERS[i:]

        qdrant = pb.PointsStub(channel)
        request = pb.QueryPointGroups(collection_name=name, group_by="v", limit=99)
        assert [unwrap(each.id) for each in qdrant.QueryGroups(request).result.groups] == INTEGERS
        # Qdrant's facet values have no unsigned type.
        hits = qdrant.Facet(pb.FacetCounts(collection_name=name, key="v", limit=99)).hits
        assert [unwrap(hit.value) for hit in hits] == [v if v < 2**63 else str(v) for v in INTEGERS]


def test_an_integral_float_equals_the_integer(shared_server):
    points = Collection(shared_server, [2, 2.0, [2, 2.0], 2.5])
    assert points.find(match={"value": 2}) == [0, 1, 2]
    assert points.find(match={"except": [2]}) == [3]
    assert points.facet() == [(2, 3), ("2.5", 1)]
    assert points.groups() == [(2, [0, 1, 2])]
    assert points.scroll(order_by="v") == [0, 1, 2, 3]


def test_uuid_index_matches_all_uuid_formats(shared_server):
    one, other = uuid.UUID(int=0xABC), uuid.UUID(int=0xDEF)
    values = [str(one), str(one).upper(), [one.hex, one.urn.upper()], f"{{{other}}}", "none"]
    points = Collection(shared_server, values, "uuid")
    assert points.find(match={"value": one.hex}) == [0, 1, 2]
    assert points.find(match={"any": [other.urn, "none"]}) == [3, 4]
    assert points.find(match={"except": [one.urn]}) == [3, 4]
    assert points.facet() == [(str(one), 3), (str(other), 1), ("none", 1)]
    assert points.groups(limit=2, size=1) == [(str(one), [0]), (str(other), [3])]

    keywords = Collection(shared_server, values, "keyword")
    assert keywords.find(match={"value": str(one)}) == [0]
    assert len(keywords.facet()) == 6


@pytest.mark.parametrize("index", [None, {"type": "text", "phrase_matching": True}])
def test_text_match_spans_array_elements_but_phrase_match_does_not(shared_server, index):
    points = Collection(shared_server, [["red apple", "green pear"], "Good cheap coffee"], index)
    assert points.find(match={"text": "red pear"}) == [0]
    assert points.find(match={"text": "good coffee"}) == [1]
    assert points.find(match={"text": "red coffee"}) == []
    assert points.find(match={"phrase": "Green pear"}) == [0]
    assert points.find(match={"phrase": "apple green"}) == []


@pytest.mark.parametrize("kind", ["text", "text_any", "phrase"])
def test_unindexed_text_without_spaces_is_split_into_words(shared_server, kind):
    points = Collection(
        shared_server, ["我们使用缓存来加速", "東京都に住む", "Redis缓存v2", "缓慢的存款"]
    )
    assert points.find(match={kind: "缓存"}) == [0, 2]
    assert points.find(match={kind: "東京"}) == [1]
    assert points.find(match={kind: "redis"}) == [2]


def test_bm25_finds_a_word_missing_from_the_tokenizer_dictionary(shared_server):
    def document(text):
        return {
            "text": text,
            "model": "qdrant/bm25",
            "options": {"tokenizer": "multilingual", "min_token_len": 2},
        }

    path = "/collections/bm25"
    shared_server.http("PUT", path, {"sparse_vectors": {"words": {}}})
    shared_server.http(
        "PUT",
        path + "/points",
        {
            "points": [
                {"id": i, "vector": {"words": document(text)}}
                for i, text in enumerate(["我们使用缓存来加速", "缓慢的存款"])
            ]
        },
    )
    _, response = shared_server.http(
        "POST", path + "/points/query", {"query": document("缓存"), "using": "words"}
    )
    assert [hit["id"] for hit in response["result"]["points"]] == [0]


def test_the_last_of_two_duplicate_keys_counts(shared_server):
    path = f"/collections/{uuid.uuid4().hex}"
    assert shared_server.http("PUT", path, {})[0] == 200
    payload = '{"g": {"lat": 1, "lon": 1}, "g": {"lat": 10, "lon": 10, "lat": 50}}'
    request = urllib.request.Request(
        f"{shared_server.http_url}{path}/points",
        f'{{"points": [{{"id": 1, "vector": {{}}, "payload": {payload}}}]}}'.encode(),
        {"Content-Type": "application/json"},
        method="PUT",
    )
    urllib.request.urlopen(request, timeout=60).close()
    for lat in (1, 10, 50):
        for condition in (
            {"key": "g.lat", "range": {"gte": lat, "lte": lat}},
            {"key": "g", "geo_radius": {"center": {"lat": lat, "lon": 10}, "radius": 1}},
        ):
            body = {"filter": {"must": condition}, "with_payload": ["g.lat"]}
            points = shared_server.http("POST", f"{path}/points/scroll", body)[1]["result"][
                "points"
            ]
            assert [each["payload"] for each in points] == [{"g": {"lat": 50}}] * (lat == 50)


def test_nested_filter_whose_paths_are_too_long_for_an_index(shared_server):
    outer, inner = "a" * 600, "b" * 600
    points = Collection(shared_server, [1, 2])
    points.call("/points/payload", {"points": [1], "payload": {outer: [{inner: 7}]}})
    nested = {"key": outer, "filter": {"must": {"key": inner, "match": {"value": 7}}}}
    assert points.scroll(filter={"must": {"nested": nested}}) == [1]
