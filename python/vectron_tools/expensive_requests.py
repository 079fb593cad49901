"""Generates REST requests that are legal and small, but expensive to execute.

`load` stores the test data. The cost of each request is proportional to the request's size times
the data's size (for example, the number of filter conditions times the number of payload values).
While the requests run, `Probe` checks that the nodes still serve another collection and can still
list the collections.
"""

import concurrent.futures
import math
import threading
import typing

COLLECTION = "/collections/expensive"
SMALL_IDS = list(range(100, 500))
LARGE_IDS = list(range(8))  # points with very large payloads


class Request(typing.NamedTuple):
    name: str
    method: str
    path: str
    body: dict


def _call(node, method, path, body=None, timeout_s=60):
    code, response = node.http(method, path, body, timeout_s=timeout_s)
    assert code == 200, (method, path, response)


def load(node, **settings):
    """Creates COLLECTION with `settings` (such as shard_number) and stores a few megabytes."""
    multi = {"size": 2, "distance": "Dot", "multivector_config": {"comparator": "max_sim"}}
    _call(
        node,
        "PUT",
        COLLECTION,
        {
            "vectors": {"dense": {"size": 64, "distance": "Dot"}, "multi": multi},
            "sparse_vectors": {"sparse": {}},
            **settings,
        },
    )
    points = [
        {"id": i, "vector": {"dense": [i % 7 + 1] * 64}, "payload": {"blob": "x" * 10_000}}
        for i in SMALL_IDS
    ]
    points += [
        {
            "id": i,
            "vector": {"dense": [9] * 64},
            "payload": {
                "text": "a " * 50_000 + str(i),
                "items": [{"n": n} for n in range(5_000)],
                "tags": [f"{i}-{n}" for n in range(3_000)],
                "places": [{"lat": 9 + n / 1e4, "lon": 9} for n in range(2_000)],
            },
        }
        for i in LARGE_IDS
    ]
    points[-1]["vector"] |= {
        "multi": [[1, 1]] * 100_000,
        "sparse": {"indices": list(range(10_000)), "values": [1] * 10_000},
    }
    _call(node, "PUT", COLLECTION + "/points", {"points": points})


def filters(rng):
    """Returns expensive filters by name. They match no point, so evaluation cannot stop early."""

    def many(condition):
        return {"should": [condition] * rng.randint(2_000, 4_000)}

    corners = rng.randint(10_000, 15_000)
    ring = [
        {
            "lat": round(10 * math.sin(math.tau * i / corners), 4),
            "lon": round(10 * math.cos(math.tau * i / corners), 4),
        }
        for i in range(corners)
    ]
    return {
        "text": many({"key": "text", "match": {"text_any": "b c"}}),
        "substring": many({"key": "text", "match": {"substring": "a a b"}}),
        "phrase": {"must": [{"key": "text", "match": {"phrase": "a " * 4_000 + "0 a"}}]},
        "range": {
            "must_not": [{"must": [{"key": "items[].n", "range": {"gte": 1}}] * 3_000}],
            "must": [{"has_id": LARGE_IDS}],
        },
        "nested": {
            "must": [
                {"nested": {"key": "items", "filter": many({"key": "n", "match": {"value": -1}})}}
            ]
        },
        "polygon": {
            "must": [{"key": "places", "geo_polygon": {"exterior": {"points": ring + ring[:1]}}}]
        },
    }


def _requests_using_filter(condition):
    nearest = {"query": [1] * 64, "using": "dense"}
    points = [{"id": i, "vector": {"dense": [9] * 64}} for i in LARGE_IDS]
    return [
        ("POST", "/points/count", {"filter": condition}),
        ("POST", "/points/scroll", {"filter": condition}),
        ("POST", "/facet", {"key": "tags", "filter": condition}),
        ("POST", "/points/query", nearest | {"filter": condition}),
        ("POST", "/points/query", {"prefetch": nearest, "query": {"formula": condition}}),
        ("POST", "/points/query/groups", nearest | {"filter": condition, "group_by": "tags"}),
        ("POST", "/points/search/matrix/pairs", {"using": "dense", "filter": condition}),
        ("POST", "/points/delete", {"filter": condition}),
        ("PUT", "/points", {"points": points, "update_filter": condition}),
        ("PUT", "/points/vectors", {"points": points, "update_filter": condition}),
    ]


def filtered(rng):
    """Returns a request for each expensive filter and each kind of request that takes a filter."""
    return [
        Request(f"{name} filter", method, COLLECTION + path, body)
        for name, condition in filters(rng).items()
        for method, path, body in _requests_using_filter(condition)
    ]


def unfiltered(rng):
    """Requests that are expensive without a filter."""

    def batch(query, count):
        return "/points/query/batch", {"searches": [query] * rng.randint(count // 2, count)}

    def recommend(using, strategy):
        return {
            "using": using,
            "query": {"recommend": {"positive": [LARGE_IDS[-1]] * 1_000, "strategy": strategy}},
        }

    nearest = {"query": [1] * 64, "using": "dense", "limit": 1_000}
    fusion = {"query": {"fusion": "rrf"}, "limit": 1_000}
    requests = {
        "scroll batch": batch({"limit": 1_000, "with_payload": True}, 1_000),
        "search batch": batch(nearest | {"with_payload": True}, 1_000),
        "fusion batch": batch(fusion | {"prefetch": nearest, "with_payload": True}, 200),
        "prefetches": batch(fusion | {"prefetch": [{"limit": 1_000}] * 250}, 100),
        "inherited filter": (
            "/points/query",
            fusion
            | {"prefetch": [nearest] * 250, "filter": {"must": [{"has_id": list(range(50_000))}]}},
        ),
        "multivector": ("/points/query", {"query": LARGE_IDS[-1], "using": "multi"}),
        "multivector examples": batch(recommend("multi", "average_vector"), 10),
        "sparse examples": batch(recommend("sparse", "best_score"), 10),
        "dense examples": batch(recommend("dense", "sum_scores"), 20),
        "mmr": batch(nearest | {"query": {"nearest": [1] * 64, "mmr": {}}}, 40),
        "deep pages": batch(nearest | {"offset": 10**9, "limit": 10**9}, 200),
        "formula": (
            "/points/query",
            {
                "prefetch": nearest,
                "query": {
                    "formula": {"sum": ["items[4999].n"] * 900},
                    "defaults": {"items[4999].n": 0},
                },
            },
        ),
        "groups": (
            "/points/query/groups",
            nearest | {"group_by": "tags", "limit": 10_000, "with_payload": True},
        ),
        "matrix": ("/points/search/matrix/pairs", {"using": "dense", "sample": 400, "limit": 400}),
        "projection": (
            "/points/scroll",
            {"limit": 1_000, "with_payload": [f"k{i}" + ".a" * 100 for i in range(1_000)]},
        ),
        "set payload": (
            "/points/payload",
            {"points": LARGE_IDS, "key": "items[]", "payload": {f"k{i}": None for i in range(15)}},
        ),
        "delete keys": (
            "/points/payload/delete",
            {"points": SMALL_IDS, "keys": [f"k{i}" + ".a" * 20 for i in range(2_000)]},
        ),
    }
    return [
        Request(name, "POST", COLLECTION + path, body) for name, (path, body) in requests.items()
    ]


class Probe:
    """Context manager that queries every node in the background, using a collection of its own.

    On exit, raises if a request failed or took longer than `timeout_s`.
    """

    PATH = "/collections/probe"

    def __init__(self, nodes, timeout_s=15):
        self._nodes = nodes
        self._timeout_s = timeout_s
        self._stop = threading.Event()
        self._thread = concurrent.futures.ThreadPoolExecutor(1)
        self._result = None

    def __enter__(self):
        _call(self._nodes[0], "PUT", self.PATH, {"vectors": {"size": 2, "distance": "Dot"}})
        self._result = self._thread.submit(self._run)
        return self

    def __exit__(self, *error):
        self._stop.set()
        self._thread.shutdown()
        self._result.result()
        _call(self._nodes[0], "DELETE", self.PATH)

    def check(self):
        """Sends one round of requests that exercises every thread pool of every node."""
        fusion = {
            "prefetch": {"query": [1, 1], "filter": {"must": [{"has_id": [1]}]}},
            "query": {"fusion": "rrf"},
        }
        for node in self._nodes:
            for request in [
                ("GET", "/livez"),
                ("GET", "/collections"),
                ("PUT", self.PATH + "/points", {"points": [{"id": 1, "vector": [1, 1]}]}),
                ("GET", self.PATH + "/points/1"),
                ("POST", self.PATH + "/points/query", fusion),
            ]:
                _call(node, *request, timeout_s=self._timeout_s)

    def _run(self):
        while not self._stop.wait(0.1):
            self.check()
