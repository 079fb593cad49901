"""Facets, `order_by` and sliced scrolls give the same results for any shard count."""

import random

import pytest

SHARD_COUNTS = (1, 4, 16)
COUNT = 400


def create_collection(server, shards):
    """Creates a collection and returns its URL path. Every call inserts the same random points."""
    path = f"/collections/values_{shards}"
    settings = {"vectors": {"size": 2, "distance": "Euclid"}, "shard_number": shards}
    assert server.http("PUT", path, settings)[0] == 200
    rng = random.Random(1)
    points = []
    for number in range(COUNT):
        payload = {
            "colour": rng.choice(["red", "green", "blue", ["red", "blue"], None]),
            "price": rng.choice([rng.randrange(20), rng.randrange(40) / 2]),
            "day": f"2024-02-{rng.randrange(1, 29):02}",
            "sizes": [rng.randrange(5), rng.randrange(5)],
        }
        points.append({"id": number, "vector": [number, 1], "payload": payload})
    assert server.http("PUT", path + "/points", {"points": points})[0] == 200
    return path


@pytest.fixture(scope="module")
def paths(shared_server):
    return [create_collection(shared_server, shards) for shards in SHARD_COUNTS]


def query_all(server, paths, route, body):
    found = []
    for path in paths:
        code, response = server.http("POST", path + route, body)
        assert code == 200, response
        found.append(response["result"])
    return found


RED_FILTER = {"must": [{"key": "colour", "match": {"value": "red"}}]}


@pytest.mark.parametrize(
    "body",
    [
        {"key": "colour"},
        {"key": "colour", "filter": {"must_not": [{"has_id": [1, 2, 3]}]}},
        {"key": "sizes", "limit": 3},
        {"key": "sizes[]", "limit": 3, "filter": RED_FILTER},
        {"key": "day", "limit": 100},
        {"key": "missing"},
    ],
)
def test_facets(shared_server, paths, body):
    first, *others = query_all(shared_server, paths, "/facet", body)
    assert others == [first, first]
    counts = [hit["count"] for hit in first["hits"]]
    assert counts == sorted(counts, reverse=True)
    assert bool(counts) == (body["key"] != "missing")


@pytest.mark.parametrize(
    "body",
    [
        {"order_by": "price"},
        {
            "order_by": {"key": "price", "direction": "desc"},
            "filter": RED_FILTER,
            "with_vector": True,
        },
        {"order_by": {"key": "price", "start_from": 7.5}, "limit": 50},
        {"order_by": {"key": "day", "direction": "desc", "start_from": "2024-02-14T00:00:00Z"}},
        {"order_by": "sizes", "limit": 2 * COUNT},
        {"order_by": "colour"},
    ],
)
def test_order_by(shared_server, paths, body):
    first, *others = query_all(shared_server, paths, "/points/scroll", body)
    assert others == [first, first]
    assert first["next_page_offset"] is None
    assert all(point["payload"]["price"] is not None for point in first["points"])
    order = body["order_by"]
    is_descending = isinstance(order, dict) and order.get("direction") == "desc"
    values = [point["order_value"] for point in first["points"]]
    assert values == sorted(values, reverse=is_descending)
    if order == "sizes":
        # A point appears once for each of its distinct sizes.
        sizes = {point["id"]: set(point["payload"]["sizes"]) for point in first["points"]}
        assert len(sizes) == COUNT
        assert len(values) == sum(map(len, sizes.values()))
    elif order == "colour":
        assert values == []
    else:
        assert len(values) == body.get("limit", 10)


def test_slice_conditions_partition_the_points(shared_server, paths):
    parts = [
        query_all(
            shared_server,
            paths,
            "/points/scroll",
            {"limit": COUNT, "filter": {"must": [{"slice": {"total": 5, "index": index}}]}},
        )
        for index in range(5)
    ]
    assert all(others == [first, first] for first, *others in parts)
    ids = [point["id"] for first, *_ in parts for point in first["points"]]
    assert sorted(ids) == list(range(COUNT))
    assert all(len(first["points"]) > COUNT / 10 for first, *_ in parts)
