"""Every query type gives the same results for any shard count, over REST and gRPC."""

import json
import random

import grpc
import pytest

SHARD_COUNTS = (1, 4, 16)
WORDS = "red green blue cat dog bird runs sleeps sings".split()
DENSE = {"query": [1, 0.2, -0.3], "using": "dense", "limit": 20}
TEXT = {"query": {"text": "red cats", "model": "qdrant/bm25"}, "using": "words", "limit": 20}
PAIRS = [{"positive": 1, "negative": 2}]
FEEDBACK = {
    "target": 3,
    "feedback": [{"example": 4, "score": 0.9}, {"example": 5, "score": 0.1}],
    "strategy": {"naive": {"a": 1, "b": 1, "c": 1}},
}
QUERIES_BY_KIND = {
    "nearest": DENSE,
    "bm25": TEXT,
    "rrf": {"prefetch": [DENSE, TEXT], "query": {"fusion": "rrf"}},
    "dbsf": {"prefetch": [DENSE, TEXT], "query": {"fusion": "dbsf"}},
    "rescore": DENSE | {"prefetch": TEXT},
    "formula": {"prefetch": DENSE, "query": {"formula": {"sum": ["$score", "n"]}}},
    "recommend": DENSE | {"query": {"recommend": {"positive": [1], "strategy": "best_score"}}},
    "discover": DENSE | {"query": {"discover": {"target": 3, "context": PAIRS}}},
    "context": DENSE | {"query": {"context": PAIRS}},
    "feedback": DENSE | {"query": {"relevance_feedback": FEEDBACK}},
    "mmr": DENSE | {"query": {"nearest": DENSE["query"], "mmr": {"diversity": 0.5}}},
    "order": {"query": {"order_by": "several"}},
    "filter": {"filter": {"must": {"key": "n", "range": {"gte": 100}}}},
}


@pytest.fixture(scope="module")
def db(shared_server, grpc_api):
    """Returns a gRPC client. Collections c1, c4 and c16 hold the same points in 1, 4, 16 shards."""
    rng = random.Random(1)
    points = [
        {
            "id": {"number": n},
            "payload": json.dumps({"n": n, "group": n % 13, "several": [n, n + 1]}),
            "vectors": [
                {"name": "dense", "values": [rng.gauss(0, 1) for _ in range(3)]},
                {
                    "name": "words",
                    "bm25": {"text": " ".join(rng.choices(WORDS, k=rng.randint(2, 9)))},
                },
            ],
        }
        for n in range(200)
    ]
    with grpc.insecure_channel(shared_server.grpc_address) as channel:
        stub = grpc_api.stub(channel)
        for count in SHARD_COUNTS:
            status, response = shared_server.http(
                "PUT",
                f"/collections/c{count}",
                {
                    "vectors": {"dense": {"size": 3, "distance": "Dot"}},
                    "shard_number": count,
                    "sparse_vectors": {"words": {"modifier": "idf"}},
                },
            )
            assert status == 200, response
            stub.StoreVector(
                grpc_api.messages.StoreVectorRequest(collection=f"c{count}", points=points)
            )
        yield stub


@pytest.fixture
def v1(grpc_api):
    return grpc_api.messages


@pytest.fixture
def rest(shared_server, db):
    def post(route, body, shards=4, status=200):
        actual, response = shared_server.http("POST", f"/collections/c{shards}/{route}", body)
        assert actual == status, response
        return response

    return post


def scores(hits):
    return [(hit["id"], hit["score"]) for hit in hits]


def grpc_scores(hits):
    return [(hit.id.number, pytest.approx(hit.score)) for hit in hits]


@pytest.mark.parametrize("kind", QUERIES_BY_KIND)
def test_hits_and_groups_are_the_same_for_any_shard_count(rest, kind):
    def results(shards):
        hits = rest("points/query", QUERIES_BY_KIND[kind], shards)["result"]["points"]
        groups = rest(
            "points/query/groups", QUERIES_BY_KIND[kind] | {"group_by": "group", "limit": 4}, shards
        )["result"]["groups"]
        assert hits and len(groups) == 4
        if "prefetch" not in QUERIES_BY_KIND[kind]:  # otherwise there may be too few candidates
            assert [len({hit["id"] for hit in group["hits"]}) for group in groups] == [3] * 4
        return scores(hits), [(group["id"], scores(group["hits"])) for group in groups]

    assert results(1) == results(4) == results(16)


def test_facets_are_the_same_for_any_shard_count(rest):
    for shards in SHARD_COUNTS:
        hits = rest("facet", {"key": "group", "limit": 6}, shards)["result"]["hits"]
        assert [(hit["value"], hit["count"]) for hit in hits] == [
            (0, 16),
            (1, 16),
            (2, 16),
            (3, 16),
            (4, 16),
            (5, 15),
        ]


@pytest.mark.parametrize("prefetch_limit", [1, 20, 200])
@pytest.mark.parametrize("kind", ["rrf", "dbsf", "rescore", "formula", "order"])
def test_groups_over_prefetches_follow_the_ungrouped_ranking(rest, kind, prefetch_limit):
    query = QUERIES_BY_KIND[kind] | {
        "prefetch": [each | {"limit": prefetch_limit} for each in (DENSE, TEXT)]
    }
    ranking = {}
    for hit in rest("points/query", query | {"limit": 1000})["result"]["points"]:
        ranking.setdefault(hit["id"] % 13, {}).setdefault(hit["id"], hit)
    for limit, size in (1, 1), (2, 15), (20, 3):
        groups = rest(
            "points/query/groups", query | {"group_by": "group", "limit": limit, "group_size": size}
        )
        assert [(group["id"], scores(group["hits"])) for group in groups["result"]["groups"]] == [
            (value, scores(hits.values())[:size]) for value, hits in ranking.items()
        ][:limit]


@pytest.mark.parametrize("query", [*QUERIES_BY_KIND.values(), {"query": {"sample": "random"}}])
def test_explain_reports_a_plan_from_every_shard(rest, query):
    for route, options in (("points/query", {}), ("points/query/groups", {"group_by": "group"})):
        explanations = rest(route, query | options | {"explain": True})["explanations"]
        assert len({each["shard"] for each in explanations}) == 4
        assert all(each["plan"] and each["phases_us"] for each in explanations)


@pytest.mark.parametrize(
    "query, plan",
    [
        ({}, "order_by_id"),
        (QUERIES_BY_KIND["order"], "order_by_field"),
        (DENSE | {"filter": {"must": [{"key": "group", "match": {"value": -1}}]}}, "no_matches"),
    ],
)
def test_explain_names_the_plan(rest, query, plan):
    explanations = rest("points/query", query | {"explain": True})["explanations"]
    assert {each["plan"] for each in explanations} == {plan}


def test_explain_counts_the_matching_points(rest):
    explained = rest("points/query", QUERIES_BY_KIND["order"] | {"explain": True})
    assert [hit["order_value"] for hit in explained["result"]["points"][:4]] == [0, 1, 1, 2]
    assert sum(each["matching_count"] for each in explained["explanations"]) == 200


def test_grpc_results_match_rest(rest, db, v1):
    text = {"bm25": {"text": "red cats"}, "vector_name": "words", "k": 20}
    dense = {"vector": DENSE["query"], "vector_name": "dense", "k": 20, "explain": True}
    response = db.Search(v1.SearchRequest(collection="c4", queries=[text, dense]))
    for query, result in zip([TEXT, DENSE], response.results, strict=True):
        assert grpc_scores(result.points) == scores(rest("points/query", query)["result"]["points"])
    assert {each.query for each in response.explanations} == {1}
    assert sum(each.matching_count for each in response.explanations) == 200

    stop_words = v1.SearchRequest(collection="c4", queries=[text | {"bm25": {"text": "the"}}])
    assert not db.Search(stop_words).results[0].points
    with pytest.raises(grpc.RpcError, match="either a vector or bm25 text"):
        db.Search(v1.SearchRequest(collection="c4", queries=[text | dense]))


def test_plain_search_over_grpc_applies_idf(rest, db, v1):
    words = rest("points", {"ids": [0], "with_vector": True})["result"][0]["vector"]["words"]
    found = db.Search(
        v1.SearchRequest(
            collection="c4",
            queries=[
                {
                    "vector": words["values"],
                    "indices": words["indices"],
                    "vector_name": "words",
                    "k": 20,
                }
            ],
        )
    )
    expected = rest("points/query", TEXT | {"query": words})["result"]["points"]
    assert grpc_scores(found.results[0].points) == scores(expected)


def test_groups_support_lookup_and_payload_selection(rest):
    query = {
        "query": 7,
        "using": "dense",
        "lookup_from": {"collection": "c1"},
        "group_by": "group",
        "with_payload": ["group"],
        "with_lookup": {"collection": "c1", "with_payload": {"exclude": ["group", "several"]}},
    }
    groups = rest("points/query/groups", query)["result"]["groups"]
    assert len(groups) == 10
    for group in groups:
        assert [hit["payload"] for hit in group["hits"]] == [{"group": group["id"]}] * 3
        assert group["lookup"]["payload"] == {"n": group["id"]}


def test_grpc_validates_the_payload_selector_before_reading(db, v1):
    # The collection does not exist, so a request that got as far as reading would fail with a
    # different error.
    select = {"payload": True, "payload_include": ["a..b"]}
    for call, request, fields in (
        (db.GetVectors, v1.GetVectorsRequest, {"ids": [{"number": 1}], "select": select}),
        (db.Scroll, v1.ScrollRequest, {"limit": 1, "select": select}),
        (db.Search, v1.SearchRequest, {"queries": [{"vector": [1], "k": 1}], "select": select}),
    ):
        with pytest.raises(grpc.RpcError, match="payload_include"):
            call(request(collection="missing", **fields))


def test_grpc_rejects_a_negative_radius(db, v1):
    circle = {"center": {"lat": 0, "lon": 0}, "radius_m": -1}
    outside = {"must_not": [{"field": {"path": "place", "geo_circle": circle}}]}
    with pytest.raises(grpc.RpcError, match="radius is -1"):
        db.Count(v1.CountRequest(collection="c4", filter=outside))


def test_count_over_grpc_returns_the_session_token(db, v1):
    counted = db.Count(v1.CountRequest(collection="c4")).token
    assert counted.ByteSize() > 0
    assert counted == db.Scroll(v1.ScrollRequest(collection="c4", limit=1)).token


def test_distance_matrix_is_the_same_for_any_shard_count(rest):
    def pairs(shards):
        matrix = rest("points/search/matrix/pairs", {"using": "dense", "sample": 200}, shards)
        return [(pair["a"], pair["b"]) for pair in matrix["result"]["pairs"]]

    assert len(pairs(4)) == 600
    assert pairs(1) == pairs(4) == pairs(16)


def test_distance_matrix_has_the_neighbors_that_exact_searches_find(make_server):
    # Sparse vectors need one search per row, which this limit splits into several batches.
    server = make_server("--batch-queries-max", "8").start()
    metrics, count, rng = ("Cosine", "Dot", "Euclid", "Manhattan"), 90, random.Random(1)
    dense = {metric: {"size": 5, "distance": metric} for metric in metrics}
    server.call("PUT", "/collections/c", {"vectors": dense, "sparse_vectors": {"sparse": {}}})
    rows = [[rng.gauss(0, 1) for _ in range(5)] for _ in range(count - 6)]
    rows += [rows[0]] * 6  # Ties.
    vectors = [
        dict.fromkeys(metrics, row) | {"sparse": {"indices": [i % 9], "values": row[:1]}}
        for i, row in enumerate(rows)
    ]
    path = "/collections/c/points"
    server.call("PUT", path, {"points": [{"id": i, "vector": v} for i, v in enumerate(vectors)]})
    for name in vectors[0]:
        expected = [
            {"a": i, "b": hit["id"], "score": pytest.approx(hit["score"], abs=1e-5)}
            for i in range(count)
            for hit in server.call(
                "POST",
                path + "/query",
                {"query": i, "using": name, "limit": 3, "params": {"exact": True}},
            )["points"]
        ]
        for sample in count, count + 1:
            body = {"using": name, "sample": sample, "limit": 3}
            assert server.call("POST", path + "/search/matrix/pairs", body)["pairs"] == expected


def test_write_batch_over_grpc_runs_in_order_and_stops_at_the_first_error(db, v1):
    point = {"number": 1000}
    store = {"store": {"points": [{"id": point}]}}
    mark = {"set_payload": {"ids": [point], "payload": '{"marked": 1}'}}
    marked = {"must": [{"field": {"path": "marked", "is_empty": False}}]}
    response = db.WriteBatch(
        v1.WriteBatchRequest(
            collection="c4",
            operations=[store, mark, {"delete_points": {"filter": marked}}, mark, store],
        )
    )
    assert list(response.changed_counts) == [1, 1, 1]
    assert response.error.reason == "POINT_NOT_FOUND" and "operations[3]" in response.error.message
    for invalid in ({}, {"delete_points": {"filter": {"min_should": marked["must"]}}}):
        with pytest.raises(grpc.RpcError, match=r"operations\[1\]"):
            db.WriteBatch(v1.WriteBatchRequest(collection="c4", operations=[store, invalid]))
    assert db.Count(v1.CountRequest(collection="c4")).count == 200


def test_overly_complex_filters_are_rejected(rest):
    def error_of(route, body):
        return rest(route, body, status=400)["status"]["error"]

    many = {"should": [{"key": "n", "match": {"value": n}} for n in range(3000)]}
    assert "'text_analysis' is not supported" in error_of(
        "points/count", {"filter": {"text_analysis": {str(n): {} for n in range(60_000)}}}
    )
    assert "values and tokens" in error_of(
        "points/count", {"filter": {"should": [{"key": "n", "match": {"text": "a " * 4000}}] * 251}}
    )
    # A filter shared by a query and its prefetches counts only once toward the filter size limits.
    same = {"filter": many}
    assert rest(
        "points/query",
        QUERIES_BY_KIND["rrf"]
        | same
        | {"prefetch": [DENSE | same, TEXT | same], "with_payload": True},
    )["result"]["points"]


def test_strict_mode_limits_a_matrix_request_but_not_its_internal_searches(shared_server, rest):
    def set_mode(**mode):
        assert (
            shared_server.http("PATCH", "/collections/c4", {"strict_mode_config": mode})[0] == 200
        )

    matrix = {"sample": 10, "limit": 2, "using": "dense"}
    set_mode(enabled=True, max_query_limit=20, search_allow_exact=False, search_max_batchsize=1)
    try:
        assert len(rest("points/search/matrix/pairs", matrix)["result"]["pairs"]) == 20
        rejected = rest("points/search/matrix/pairs", matrix | {"limit": 3}, status=400)
        # 10 sampled points with 3 neighbors each exceed max_query_limit.
        assert "30 > 20" in rejected["status"]["error"]
    finally:
        set_mode(enabled=False)
