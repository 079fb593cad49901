"""Reranking, with a fake provider whose scores the tests can compute."""

import concurrent.futures
import contextlib

import pytest
from access import API_KEY, Caller, scoped_jwt
from fake_provider import FakeProvider

from vectron_tools import vectron_process
from vectron_tools.polling import wait_until

PROVIDER_KEY = "sk-Zq83hT1xW0pLmv52"
CONFIG = """
rerank-model:
  - {{name: cohere, url: "{url}", provider-model: v4, api-key: {key}, batch-size: 2}}
  - {{name: tei, url: "{url}/tei", protocol: tei, query-prefix: "moon ", passage-prefix: "p: "}}
  - plain={url}
"""
# The provider's score is the number of a text's words that the query has. Point 1 is the nearest.
PAYLOADS = {
    1: {"text": "sun", "group": "a"},
    2: {"title": "tide", "text": ["sea", 7, "tide"], "group": "b"},
    3: {"text": None, "group": "c"},
    4: {"text": "moon sea sea", "group": "a"},
    5: {"text": "sea", "group": "b"},
    6: {"text": "sea sea sea sea", "group": "c"},
}


@pytest.fixture(scope="module")
def shared_provider():
    with contextlib.closing(FakeProvider()) as fake:
        yield fake


@pytest.fixture
def provider(shared_provider):
    shared_provider.calls.clear()
    shared_provider.embedded.clear()
    yield shared_provider
    shared_provider.refuse = None


def create(admin, name, payloads):
    settings = {"vectors": {"size": 1, "distance": "Euclid"}, "shard_number": 2}
    admin.result("PUT", f"/collections/{name}", settings)
    points = [{"id": i, "vector": [i], "payload": payload} for i, payload in payloads.items()]
    admin.result("PUT", f"/collections/{name}/points", {"points": points})


@pytest.fixture(scope="module")
def admin(binary, tmp_path_factory, shared_provider):
    directory = tmp_path_factory.mktemp("rerank")
    (directory / "config").write_text(CONFIG.format(url=shared_provider.url, key=PROVIDER_KEY))
    flags, env = ["--config", str(directory / "config")], {"VECTRON_API_KEY": API_KEY}
    server = vectron_process.Server(binary, directory / "data", directory / "log", flags, env)
    with contextlib.closing(server):
        caller = Caller(server.start(), API_KEY)
        create(caller, "c", PAYLOADS)
        yield caller


def nearest(limit=5):
    return {"query": [0], "limit": limit}


def rerank(prefetch=None, **members):
    query = {"text": "sea tide", "model": "cohere", "fields": ["title", "text"]} | members
    return {"prefetch": nearest() if prefetch is None else prefetch, "query": {"rerank": query}}


def send(caller, body, collection="c"):
    """Returns the status code, and (id, score) for each hit or the error message."""
    status, response = caller.send("POST", f"/collections/{collection}/points/query", body)
    if status != 200:
        return status, response["status"]["error"]
    return status, [(hit["id"], hit["score"]) for hit in response["result"]["points"]]


def test_both_protocols_order_the_prefetched_points_that_have_text(admin, provider):
    assert send(admin, rerank()) == (200, [(2, 3), (4, 2), (5, 1), (1, 0)])
    assert sorted(provider.embedded) == ["moon sea sea", "sea", "sun", "tide\nsea\ntide"]
    sent = [(call["model"], call["key"], len(call["documents"])) for call in provider.calls]
    assert sent == [("v4", PROVIDER_KEY, 2)] * 2
    assert send(admin, rerank(model="TEI")) == (200, [(2, 3), (4, 3), (5, 1), (1, 0)])
    assert provider.calls[-1]["truncate"] and "p: sun" in provider.calls[-1]["texts"]
    assert admin.result("GET", "/models") == {"models": []}


def test_the_options_of_a_query_apply(admin, provider):
    assert send(admin, rerank() | {"offset": 1, "limit": 2})[1] == [(4, 2), (5, 1)]
    assert send(admin, rerank() | {"score_threshold": 1.5})[1] == [(2, 3), (4, 2)]
    in_group = {"must": [{"key": "group", "match": {"value": "c"}}]}
    assert send(admin, rerank() | {"filter": in_group})[1] == [(6, 4)]
    assert send(admin, rerank() | {"filter": {"must": [{"has_id": [9]}]}}) == (200, [])
    path = "/collections/c/points/query"
    assert not admin.result("POST", path, rerank())["points"][0].get("payload")
    selection = {"with_payload": ["group"], "with_vector": True}
    best = admin.result("POST", path, rerank() | selection)["points"][0]
    assert (best["payload"], best["vector"]) == ({"group": "b"}, [2])


def test_it_composes_with_other_stages_and_scores_each_point_once(admin, provider):
    fused = {"prefetch": [nearest(2), {"query": [9], "limit": 1}], "query": {"fusion": "rrf"}}
    boost = {"sum": ["$score", {"mult": [9, {"key": "group", "match": {"value": "a"}}]}]}
    body = {"prefetch": rerank([fused, nearest(2)]), "query": {"formula": boost}}
    assert send(admin, body | {"with_payload": True})[1] == [(1, 9), (6, 4), (2, 3)]
    assert len(provider.embedded) == 3
    provider.embedded.clear()
    body = rerank({"query": [0]}) | {"group_by": "group", "group_size": 1}
    groups = admin.result("POST", "/collections/c/points/query/groups", body)["groups"]
    assert [group["hits"][0]["id"] for group in groups] == [6, 2, 4]
    assert len(provider.embedded) == 5


def test_a_point_that_changes_meanwhile_is_returned_as_it_was_scored(admin, provider):
    create(admin, "changing", {1: {"text": "stall"}})
    body = rerank() | {"with_payload": True}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        try:
            result = pool.submit(admin.result, "POST", "/collections/changing/points/query", body)
            wait_until(lambda: provider.calls)
            change = {"points": [1], "payload": {"text": "sea"}}
            admin.result("POST", "/collections/changing/points/payload", change)
        finally:
            provider.resume.set()
    assert result.result()["points"][0]["payload"] == {"text": "stall"} and len(provider.calls) == 1


def test_a_text_that_is_too_long_is_scored_by_its_beginning(admin, provider):
    create(admin, "long", {1: {"text": "sun"}, 2: {"text": "sea " + "é" * 2000 + " sea"}})
    provider.refuse = lambda call: max(map(len, call["documents"])) > 300 and (400, b"")
    assert send(admin, rerank(), "long") == (200, [(2, 1), (1, 0)])
    provider.refuse = lambda call: (400, {"message": "never"})
    status, error = send(admin, rerank(), "long")
    assert status == 400 and "never" in error


def refuse_above(length, status):
    """Returns a rule for a provider that reads only `length` characters of question and text."""
    return lambda call: (
        len(call["query"]) + max(map(len, call["documents"])) > length and (status, b"")
    )


@pytest.mark.parametrize("status", [400, 500])
def test_long_texts_are_shortened_together_and_a_long_question_is_rejected(admin, provider, status):
    name = f"long_{status}"
    create(admin, name, {i: {"text": "sea " * (2500 + i)} for i in range(70)} | {70: {}})
    provider.refuse = refuse_above(2000, status)
    path, body = f"/collections/{name}/points/query", rerank(nearest(71), model="plain")
    code, response = admin.send("POST", path, body | {"limit": 99})
    assert code == 200 and len(response["result"]["points"]) == 70 and len(provider.calls) <= 30
    assert [each["code"] for each in response["warnings"]] == [
        "RERANK_HITS_WITHOUT_TEXT",
        "RERANK_TEXTS_SHORTENED",
    ]
    for collection in name, "c":
        code, error = send(admin, rerank(text="why " * 750), collection)
        assert code == 400 and "a question of 3000 bytes" in error


def test_a_batch_with_too_many_texts_is_split_but_not_shortened(admin, provider):
    create(admin, "batches", {i: {"text": "sea " * (100 + i)} for i in range(8)})
    provider.refuse = lambda call: len(call["documents"]) > 2 and (413, b"")
    _, hits = send(admin, rerank(nearest(8), model="plain"), "batches")
    assert hits == [(i, 100 + i) for i in reversed(range(8))]


def test_an_outage_is_not_blamed_on_a_long_question(admin, provider):
    provider.refuse = lambda call: (500, b"")
    assert send(admin, rerank(text="why " * 750))[0] == 503


def test_scores_of_a_failed_query_are_reused_only_for_the_same_question(admin, provider):
    provider.refuse = lambda call: "sea" in call["documents"] and (429, b"", ("Retry-After", "40"))
    body = rerank(nearest(), text="tide sun")
    assert send(admin, body)[0] == 429
    provider.refuse = None
    assert send(admin, rerank(text="moon"))[1] == [(4, 1), (1, 0), (2, 0), (5, 0)]
    provider.embedded.clear()
    assert send(admin, body)[1] == [(2, 2), (1, 1), (4, 0), (5, 0)]
    assert sorted(provider.embedded) == ["moon sea sea", "sea"]


@pytest.mark.parametrize(
    "response",
    [
        b"<html>",
        {"results": []},
        {"results": [{"relevance_score": 1}, {"relevance_score": 1}]},
        {"results": [{"index": 0, "relevance_score": 1}] * 2},
        [{"index": 0, "score": 1}, {"index": 2, "score": 1}],
        [{"index": 0, "score": 1}, {"index": 1, "score": 1e39}],
        [{"index": 0, "score": 1}, 7],
    ],
)
def test_a_malformed_response_fails_the_query(admin, provider, response):
    provider.refuse = lambda call: (200, response)
    status, error = send(admin, rerank(nearest(2)))
    assert status == 503 and "reranking model 'cohere'" in error and "malformed" in error


@pytest.mark.parametrize(
    ("body", "error"),
    [
        (rerank(model="other"), "unknown reranking model 'other'"),
        (rerank(nearest() | {"score_threshold": 0.5}, model="other"), "unknown reranking model"),
        (rerank(model="http://host"), "must not be a URL"),
        (rerank(url="http://host"), "url"),
        (rerank(text=""), "needs a 'text'"),
        (rerank(text="a" * 20_000), "the limits are"),
        (rerank(fields=["txt"]), "none of the 5 candidates"),
        (rerank([]), "at least one prefetch"),
        (rerank() | {"using": "v"}, "'using'"),
    ],
)
def test_an_invalid_query_never_reaches_the_provider(admin, provider, body, error):
    status, message = send(admin, body)
    assert status == 400 and error in message and not provider.calls


def test_a_request_cannot_have_unlimited_texts_scored(admin, provider):
    create(admin, "many", {i: {"text": "sea"} for i in range(1001)})
    body = {"searches": [rerank(nearest(1001), model="plain")] * 10}
    status, response = admin.send("POST", "/collections/many/points/query/batch", body)
    assert status == 400 and "more than 10000" in response["status"]["error"] and not provider.calls


def test_only_readers_of_the_collection_reach_the_provider(admin, provider):
    assert send(Caller(admin.server, scoped_jwt("r", "other")), rerank())[0] == 403
    assert not provider.calls
    assert send(Caller(admin.server, scoped_jwt("r", "c")), rerank())[0] == 200


def test_a_server_without_rerankers_names_the_flag(shared_server):
    caller = Caller(shared_server, None)
    create(caller, "rerank", PAYLOADS)
    assert "--rerank-model" in send(caller, rerank(), "rerank")[1]


@pytest.mark.parametrize(
    ("flag", "option", "error"),
    [
        ("--rerank-model", "protocol: openai", "must be cohere or tei"),
        ("--rerank-model", "dimensions: 4", "unknown option"),
        ("--embedding-model", "protocol: tei", "unknown option"),
    ],
)
def test_an_option_of_the_other_kind_of_model_is_rejected(run, tmp_path, flag, option, error):
    result = run("serve", "--data-dir", tmp_path, flag, f"{{name: a, url: 'http://a', {option}}}")
    assert result.returncode != 0 and error in result.stderr
