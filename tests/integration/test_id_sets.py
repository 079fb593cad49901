"""Tests filtering by id sets, which are named sets of point ids stored in a collection."""

import grpc

COUNT = 2000
SETS = "/collections/docs/id-sets"


def ok(response):
    status, body = response
    assert status == 200, body
    return body["result"]


def make_points(server):
    ok(
        server.http(
            "PUT",
            "/collections/docs",
            {"vectors": {"size": 2, "distance": "Euclid"}, "shard_number": 4},
        )
    )
    points = [{"id": i, "vector": [i, 0], "payload": {"even": i % 2 == 0}} for i in range(COUNT)]
    ok(server.http("PUT", "/collections/docs/points", {"points": points}))


def nearest(server, condition, **options):
    found = ok(
        server.http(
            "POST",
            "/collections/docs/points/query",
            {"query": [0, 0], "limit": 3, "filter": condition, **options},
        )
    )
    return [point["id"] for point in found["points"]]


def test_id_set_filter_applies_on_every_shard_and_after_a_crash(server):
    make_points(server)
    allowed = {"must": [{"has_id_set": "team a"}]}
    # A filter that refers to a set that does not exist is an error, even under must_not.
    status, body = server.http(
        "POST",
        "/collections/docs/points/query",
        {"query": [0, 0], "filter": {"must_not": [{"has_id_set": "team a"}]}},
    )
    assert (status, body["status"]["reason"]) == (404, "INVALID_ARGUMENT")

    # Build the set "next" with two requests, then replace "team a" by renaming "next".
    ok(server.http("PUT", f"{SETS}/team%20a", {"ids": [1, 2, 3]}))
    ok(server.http("PUT", f"{SETS}/next", {"ids": list(range(500, 1000))}))
    assert ok(server.http("POST", f"{SETS}/next/add", {"ids": list(range(990, 3000))})) == {
        "changed_count": 2000
    }
    assert nearest(server, allowed) == [1, 2, 3]
    ok(server.http("PUT", f"{SETS}/team%20a", {"rename_from": "next"}))
    assert nearest(server, allowed) == [500, 501, 502]
    ok(server.http("POST", f"{SETS}/team%20a/remove", {"ids": [500, 502]}))

    def check():
        assert nearest(server, allowed) == [501, 503, 504]
        assert nearest(server, {"must_not": allowed["must"]}) == [0, 1, 2]
        both = {"must": [{"has_id_set": "team a"}, {"key": "even", "match": {"value": True}}]}
        assert nearest(server, both) == [504, 506, 508]
        counted = ok(server.http("POST", "/collections/docs/points/count", {"filter": allowed}))
        assert counted["count"] == COUNT - 502
        assert ok(server.http("GET", SETS)) == {"id_sets": [{"name": "team a", "count": 2498}]}

    check()
    server.kill9()
    server.start()
    check()
    seen = []
    offset = None
    while True:
        page = ok(server.http("POST", f"{SETS}/team%20a/scroll", {"limit": 999, "offset": offset}))
        seen += page["ids"]
        offset = page["next_page_offset"]
        if offset is None:
            break
    assert seen == [501, *range(503, 3000)]


def test_grpc_writes_that_select_points_with_a_filter(server, grpc_api):
    make_points(server)
    m = grpc_api.messages
    with grpc.insecure_channel(server.grpc_address) as channel:
        stub = grpc_api.stub(channel)
        ids = [m.PointId(number=i) for i in range(0, COUNT, 4)]
        stub.ChangeIdSet(
            m.ChangeIdSetRequest(collection="docs", name="old", replace=m.IdList(ids=ids))
        )
        old = m.Filter(must=[m.Condition(has_id_set="old")])
        even = m.Filter(
            must=[
                m.Condition(field=m.FieldCondition(path="even", any_of=m.ValueList(boolean=True)))
            ]
        )
        response = stub.SetPayload(
            m.SetPayloadRequest(collection="docs", filter=old, payload='{"old": true}')
        )
        assert response.changed_count == COUNT / 4
        assert (
            stub.DeleteVectors(m.DeleteVectorsRequest(collection="docs", filter=even)).changed_count
            == COUNT / 2
        )
        assert stub.Count(m.CountRequest(collection="docs")).count == COUNT / 2
        assert stub.Count(m.CountRequest(collection="docs", filter=old)).count == 0
        listed = stub.ListIdSets(m.ListIdSetsRequest(collection="docs")).id_sets
        assert [(s.name, s.count) for s in listed] == [("old", COUNT / 4)]
