"""Pages of a search that goes on behind the last hit that was shown."""

import itertools

import grpc
import pytest


@pytest.fixture(scope="module")
def found(shared_server):
    """The path of a collection of 600 points, many of them as far from (0, 0) as others, and all of
    them in the order in which a search from there has them."""
    path = "/collections/pages"
    settings = {"vectors": {"size": 2, "distance": "Euclid"}, "shard_number": 3}
    assert shared_server.http("PUT", path, settings)[0] == 200
    points = [{"id": i, "vector": [i % 5, i % 4]} for i in range(600)]
    assert shared_server.http("PUT", path + "/points", {"points": points})[0] == 200
    squares = {point["id"]: sum(x * x for x in point["vector"]) for point in points}
    return path + "/points", sorted(squares, key=lambda i: (squares[i], i))


def test_pages_have_everything_once(shared_server, found):
    path, expected = found
    for route, field in (("/query", "query"), ("/search", "vector")):
        ids, after = [], None
        for page in itertools.count():
            # What an answer holds beside the hits makes no difference.
            body = {field: [0, 0], "limit": 70, "after": after, "with_payload": page % 2 == 0}
            code, answer = shared_server.http("POST", path + route, body)
            assert code == 200, answer
            hits = answer["result"]["points"] if route == "/query" else answer["result"]
            ids += [hit["id"] for hit in hits]
            if len(hits) < 70:
                break
            after = {"score": hits[-1]["score"], "id": hits[-1]["id"]}
        assert ids == expected


def test_grpc_goes_on_where_rest_ended(shared_server, grpc_api, found):
    path, expected = found
    _, answer = shared_server.http("POST", path + "/query", {"query": [0, 0], "limit": 100})
    last = answer["result"]["points"][-1]
    v1 = grpc_api.messages
    after = v1.Query.After(score=last["score"], id=v1.PointId(number=last["id"]))
    with grpc.insecure_channel(shared_server.grpc_address) as channel:
        answer = grpc_api.stub(channel).Search(v1.SearchRequest(collection="pages", queries=[
            v1.Query(vector=[0, 0], k=50, after=after)]), timeout=30)
    assert [hit.id.number for hit in answer.results[0].points] == expected[100:150]


@pytest.mark.parametrize("fields, named", [
    ({"after": {"score": 1}}, "'id'"),
    ({"after": {"score": "1", "id": 1}}, "after.score"),
    ({"after": {"score": 1, "id": ""}}, "after.id"),
    ({"after": {"score": 1, "id": 1}, "offset": 10}, "offset"),
])
def test_what_is_no_hit_is_refused(shared_server, found, fields, named):
    code, answer = shared_server.http("POST", found[0] + "/query", {"query": [0, 0], **fields})
    assert code == 400 and named in answer["status"]["error"], answer
