"""Invalid REST requests get a descriptive error and change nothing.

test_bad_input_grpc.py covers gRPC.
"""

import http.client
import json

import pytest

POINT = {"id": 1, "vector": [1, 2, 3, 4]}


@pytest.fixture(scope="module")
def points(shared_server):
    """The URL path of the points endpoint of a two-point collection. Tests must not change it."""
    path = "/collections/bad_input"
    settings = {"vectors": {"size": 4, "distance": "Euclid"}}
    assert shared_server.http("PUT", path, settings)[0] == 200
    stored = {"points": [POINT, {"id": 2, "vector": [4, 3, 2, 1]}]}
    assert shared_server.http("PUT", path + "/points", stored)[0] == 200
    return path + "/points"


def put(*points):
    return "PUT", "", {"points": list(points)}


def query(**fields):
    return "POST", "/query", {"query": [1, 2, 3, 4], **fields}


# Maps a case name to (request, strings). The error message must contain one of the strings.
CASES = {
    "wrong dimension": (
        put(POINT, {"id": 7, "vector": [1, 2]}),
        ["point 1", "id 7", "dimension 2"],
    ),
    "wrong dimension of a query": (query(query=[1, 2]), ["dimension 2", "expected 4"]),
    "float32 overflow": (put({"id": 7, "vector": [1, 2, 3, 1e39]}), ["vector"]),
    "null in a vector": (put({"id": 7, "vector": [1, 2, 3, None]}), ["vector"]),
    "empty batch": (put(), ["point"]),
    "negative id": (put({"id": -1, "vector": [1, 2, 3, 4]}), ["id"]),
    "fractional id": (put({"id": 1.5, "vector": [1, 2, 3, 4]}), ["id"]),
    "empty string id": (put({"id": "", "vector": [1, 2, 3, 4]}), ["id"]),
    "non-object payload": (put({**POINT, "payload": [1]}), ["payload"]),
    "unknown field": (put({**POINT, "pay_load": {}}), ["pay_load"]),
    "unknown field of a query": (query(limits=3), ["limits"]),
    "limit of 0": (query(limit=0), ["k is 0", "limit"]),
    "ef out of range": (query(params={"hnsw_ef": 2**32}), ["4294967296", "4294967295"]),
}


@pytest.mark.parametrize("case", CASES)
def test_invalid_request_is_rejected_and_changes_nothing(shared_server, points, case):
    (method, path, body), fragments = CASES[case]
    code, response = shared_server.http(method, points + path, body)
    assert code in (400, 422), response
    message = response["status"]["error"]
    assert any(text in message for text in fragments), message
    _, found = shared_server.http("POST", points + "/scroll", {"with_vector": True})
    assert [(p["id"], p["vector"]) for p in found["result"]["points"]] == [
        (1, [1, 2, 3, 4]),
        (2, [4, 3, 2, 1]),
    ]


@pytest.mark.parametrize("name", ["..%2Fx", "x" * 256])
def test_invalid_collection_names_are_rejected(shared_server, name):
    settings = {"vectors": {"size": 4, "distance": "Euclid"}}
    code, response = shared_server.http("PUT", f"/collections/{name}", settings)
    assert code == 400 and "name" in response["status"]["error"], response


def test_error_names_the_unknown_collection(shared_server):
    code, response = shared_server.http(
        "POST", "/collections/nowhere/points/query", {"query": [1, 2, 3, 4]}
    )
    assert code == 404 and "nowhere" in response["status"]["error"], response


def test_recreating_a_collection_with_other_settings_conflicts(shared_server, points):
    code, response = shared_server.http(
        "PUT", points.removesuffix("/points"), {"vectors": {"size": 5, "distance": "Euclid"}}
    )
    assert code == 409 and "bad_input" in response["status"]["error"], response


@pytest.mark.parametrize(
    "payload, path",
    [
        ('{"a":[0,{"b":1e400}]}', "points[0].payload.a[1].b: a number too large"),
        ('{"a":' + "9" * 400 + "}", "points[0].payload.a: a number too large"),
        (r'{"a":{"b":"\ud800"}}', "points[0].payload.a.b: unpaired surrogate"),
    ],
)
def test_invalid_payload_value_is_reported_with_its_path(shared_server, points, payload, path):
    connection = http.client.HTTPConnection("127.0.0.1", shared_server.http_port, timeout=20)
    connection.request(
        "PUT",
        points,
        '{"points":[{"id":7,"vector":[1,2,3,4],"payload":' + payload + "}]}",
        {"Content-Type": "application/json"},
    )
    response = connection.getresponse()
    response_body = json.loads(response.read())
    connection.close()
    assert response.status == 400 and path in response_body["status"]["error"], response_body


def test_payload_depth_limit_is_configurable(make_server, run, tmp_path):
    def nested(depth):
        value = 1
        for _ in range(depth - 1):
            value = [value]
        return {"points": [{"id": 1, "vector": [1], "payload": {"a": value}}]}

    server = make_server("--payload-depth-max", "256").start()
    server.http("PUT", "/collections/c", {"vectors": {"size": 1, "distance": "Euclid"}})
    assert server.http("PUT", "/collections/c/points", nested(256))[0] == 200
    code, response = server.http("PUT", "/collections/c/points", nested(257))
    assert code == 400 and response["status"]["reason"] == "LIMIT_EXCEEDED", response
    code, response = server.http("GET", "/collections/c/points/1")
    assert code == 200 and response["result"]["payload"] == nested(256)["points"][0]["payload"]
    completed = run("serve", "--data-dir", tmp_path / "other", "--payload-depth-max", "257")
    assert completed.returncode == 2 and "256" in completed.stderr


def test_oversized_response_is_rejected_unless_it_is_a_scroll(make_server):
    server = make_server("--response-bytes-max", "16KiB").start()
    path = "/collections/c"
    server.http("PUT", path, {"vectors": {"size": 2, "distance": "Euclid"}})
    stored = [{"id": i, "vector": [i, 1], "payload": {"text": "x" * 5000}} for i in range(20)]
    assert server.http("PUT", path + "/points", {"points": stored})[0] == 200
    page = server.call("POST", path + "/points/scroll", {"limit": 20})
    seen = [point["id"] for point in page["points"]]
    assert seen == list(range(20))
    for route, body in [
        ("", {"ids": seen, "with_payload": True}),
        ("/query", {"query": [1, 1], "limit": 20, "with_payload": True}),
    ]:
        code, response = server.http("POST", path + "/points" + route, body)
        assert code == 400 and "16384 bytes" in response["status"]["error"], response
        body["with_payload"] = False
        assert server.http("POST", path + "/points" + route, body)[0] == 200
