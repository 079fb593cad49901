"""Search pagination with `after`, which continues from the last hit of the previous page."""

import itertools

import grpc
import pytest


@pytest.fixture(scope="module")
def collection(shared_server):
    """Stores 600 points with many tied distances.

    Returns the REST path of the collection's points, and the ids sorted by distance from (0, 0).
    """
    path = "/collections/pages"
    settings = {"vectors": {"size": 2, "distance": "Euclid"}, "shard_number": 3}
    assert shared_server.http("PUT", path, settings)[0] == 200
    points = [{"id": i, "vector": [i % 5, i % 4]} for i in range(600)]
    assert shared_server.http("PUT", path + "/points", {"points": points})[0] == 200
    squares = {point["id"]: sum(x * x for x in point["vector"]) for point in points}
    return path + "/points", sorted(squares, key=lambda i: (squares[i], i))


def test_pages_return_every_point_once(shared_server, collection):
    path, expected = collection
    for route, field in (("/query", "query"), ("/search", "vector")):
        ids, after = [], None
        for page in itertools.count():
            # Request payloads on every other page, to check that this does not affect pagination.
            body = {field: [0, 0], "limit": 70, "after": after, "with_payload": page % 2 == 0}
            code, response = shared_server.http("POST", path + route, body)
            assert code == 200, response
            hits = response["result"]["points"] if route == "/query" else response["result"]
            ids += [hit["id"] for hit in hits]
            if len(hits) < 70:
                break
            after = {"score": hits[-1]["score"], "id": hits[-1]["id"]}
        assert ids == expected


def test_grpc_continues_from_a_rest_page(shared_server, grpc_api, collection):
    path, expected = collection
    _, response = shared_server.http("POST", path + "/query", {"query": [0, 0], "limit": 100})
    last = response["result"]["points"][-1]
    v1 = grpc_api.messages
    after = v1.Query.After(score=last["score"], id=v1.PointId(number=last["id"]))
    with grpc.insecure_channel(shared_server.grpc_address) as channel:
        response = grpc_api.stub(channel).Search(
            v1.SearchRequest(
                collection="pages", queries=[v1.Query(vector=[0, 0], k=50, after=after)]
            ),
            timeout=30,
        )
    assert [hit.id.number for hit in response.results[0].points] == expected[100:150]


@pytest.mark.parametrize(
    "fields, fragment",
    [
        ({"after": {"score": 1}}, "'id'"),
        ({"after": {"score": "1", "id": 1}}, "after.score"),
        ({"after": {"score": 1, "id": ""}}, "after.id"),
        ({"after": {"score": 1, "id": 1}, "offset": 10}, "offset"),
    ],
)
def test_invalid_after_is_rejected(shared_server, collection, fields, fragment):
    code, response = shared_server.http(
        "POST", collection[0] + "/query", {"query": [0, 0], **fields}
    )
    assert code == 400 and fragment in response["status"]["error"], response
