"""Text queries rank a payload field by BM25, with the same results for any shard count."""

import math
import random

import pytest
from qdrant_client import QdrantClient, models

from vectron_tools.polling import wait_until

SCORING = {"type": "text", "scoring": True}
WORDS = "red green blue cat dog bird run sleep sing".split()


class Texts:
    """A collection whose points have the ids 0, 1, ..."""

    def __init__(self, server, name, texts=(), fields=("body",), schema=SCORING, **settings):
        self.server, self.name = server, name
        self.call("PUT", "", {"shard_number": 3} | settings)
        for field in fields:
            self.call("PUT", "/index?wait=true", {"field_name": field, "field_schema": schema})
        if texts:
            self.put(dict(enumerate(texts)))

    def call(self, method, path, body=None, status=200):
        actual, response = self.server.http(method, f"/collections/{self.name}{path}", body)
        assert actual == status, response
        return response["result"] if status == 200 else response["status"]["error"]

    def put(self, texts, **options):
        points = [
            {"id": n, "vector": {}, "payload": text if isinstance(text, dict) else {"body": text}}
            for n, text in texts.items()
        ]
        self.call("PUT", "/points", {"points": points} | options)

    def hits(self, text, **request):
        body = {"query": {"text": text}, "using": "body", "limit": 1000} | request
        return self.call("POST", "/points/query", body)["points"]

    def ids(self, text, **options):
        using = None if "fields" in options else "body"
        return [hit["id"] for hit in self.hits({"query": text} | options, using=using)]

    def scores(self, text, **request):
        return {hit["id"]: hit["score"] for hit in self.hits(text, **request)}


@pytest.fixture
def make(shared_server, request):
    name = "".join(c if c.isalnum() else "_" for c in request.node.name)
    return lambda *args, **options: Texts(shared_server, name, *args, **options)


def random_texts(count, seed):
    rng = random.Random(seed)
    weights = range(1, len(WORDS) + 1)
    return {n: " ".join(rng.choices(WORDS, weights, k=rng.randint(1, 20))) for n in range(count)}


def bm25(texts, query, k=1.2, b=0.75):
    words = {n: text.split() for n, text in texts.items()}
    average = sum(map(len, words.values())) / len(words)
    scores = {}
    for term in query.split():
        found = {n: each.count(term) for n, each in words.items() if term in each}
        idf = math.log(1 + (len(words) - len(found) + 0.5) / (len(found) + 0.5))
        for n, count in found.items():
            saturation = k * (1 - b + b * len(words[n]) / average)
            scores[n] = scores.get(n, 0) + idf * count * (k + 1) / (count + saturation)
    return scores


def close_to(scores):
    return pytest.approx(scores, rel=1e-4)


@pytest.mark.parametrize("shard_count", [1, 5])
def test_scores_are_bm25_of_the_current_points(make, shard_count):
    texts = random_texts(400, seed=1)
    db = make(texts.values(), shard_number=shard_count)
    assert db.scores("red cat sing") == close_to(bm25(texts, "red cat sing"))

    texts |= random_texts(100, seed=2)
    db.put({n: texts[n] for n in range(100)})
    db.call("POST", "/points/delete", {"points": list(range(300, 400))})
    db.put({1000: {"other": "red"}})
    texts = {n: text for n, text in texts.items() if n < 300}
    expected = bm25(texts, "red cat sing", k=2, b=0.3)
    query = {"query": "red cat sing", "scoring": {"bm25": {"k": 2, "b": 0.3}}}
    assert db.scores(query) == close_to(expected)
    best = sorted(expected.values(), reverse=True)
    assert list(db.scores(query, limit=5, offset=2).values()) == close_to(best[2:7])
    assert min(db.scores(query, score_threshold=1).values()) >= 1
    some = {"must": {"has_id": list(range(50))}}
    assert db.scores(query, filter=some) == close_to({n: s for n, s in expected.items() if n < 50})
    assert db.scores("red", filter=some, params={"idf": {"corpus": some}}) == close_to(
        bm25({n: texts[n] for n in range(50)}, "red")
    )


def test_a_tenant_has_its_own_statistics_and_terms(make):
    db = make(sharding_method="custom")
    ours, theirs = random_texts(40, seed=1), random_texts(90, seed=2) | {0: "secretive"}
    db.put(ours, shard_key="a")
    db.put({n + 100: text for n, text in theirs.items()}, shard_key="b")
    assert db.scores("red dog", shard_key="a") == close_to(bm25(ours, "red dog"))
    assert db.hits("secret*", shard_key="a") == []
    assert list(db.scores("secret*")) == [100]
    everyone = ours | {n + 100: text for n, text in theirs.items()}
    assert db.scores("red dog") == close_to(bm25(everyone, "red dog"))


def test_fields_add_up_by_weight(make):
    titles, bodies = random_texts(200, seed=1), random_texts(200, seed=2)
    db = make([{"title": titles[n], "body": bodies[n]} for n in titles], fields=("title", "body"))
    in_title, in_body = bm25(titles, "red blue"), bm25(bodies, "red blue")
    expected = {n: 3 * in_title.get(n, 0) + in_body.get(n, 0) for n in in_title | in_body}
    query = {"query": "red blue", "fields": {"title": 3, "body": 1}}
    assert db.scores(query, using=None) == close_to(expected)
    best = sorted(expected.values(), reverse=True)[:5]
    assert list(db.scores(query, using=None, limit=5).values()) == close_to(best)


def test_any_language_needs_no_options(make):
    rows = {
        "数据库": "向量数据库支持全文检索。",
        "Redis": "使用Redis作为缓存",
        "天気": "東京の天気は晴れです",
        "도서관": "도서관을 찾았다",
        "ข้าว": "ฉันชอบกินข้าวผัด",
        "get_user_name": "return getUserName();",
        "the who": "The Who",
    }
    db = make(rows.values())
    for n, word in enumerate(rows):
        assert db.ids(word) == db.ids(f'"{word}"'.replace("get_user_name", "getUserName")) == [n]
        matching = {"filter": {"must": {"key": "body", "match": {"text": word}}}}
        assert [hit["id"] for hit in db.call("POST", "/points/scroll", matching)["points"]] == [n]
    assert db.ids("?!") == []


def test_phrases_are_required_and_prefixes_complete(make):
    db = make(
        ["to be or not to be", "not to be", ["read", "index"], "the read index", "configuration"]
    )
    assert db.ids('"be or not"') == [0]
    assert db.ids("“read index” configuration") == [3]
    assert sorted(db.ids('"read index"', syntax=False)) == sorted(db.ids('"read index')) == [2, 3]
    assert db.ids("conf*") == db.ids("Configurati*") == [4]
    assert db.ids("conf") == db.ids("conf*", syntax=False) == []


def test_typos_are_tolerated_on_request_and_exact_matches_rank_first(make):
    texts = ["a follower among many other words", "followers", "hollower hollower", "10420 cat"]
    db = make([*texts, "configurations"])
    assert db.ids("folower") == []
    assert db.ids("folower", typos=True) == [1, 0]
    assert db.ids("follower", typos=True) == [1, 0, 2]
    assert db.ids("cnofiguratons", typos=True) == db.ids("onfigurations", typos=True) == [4]
    assert db.ids("10430 cut", typos=True) == []
    # A word that only a deleted point had is no longer an exact match.
    before = db.scores({"query": "hollower", "typos": True})[1]
    db.call("POST", "/points/delete", {"points": [2]})
    assert db.scores({"query": "hollower", "typos": True})[1] > 5 * before


def test_a_correction_in_one_field_ranks_below_exact_matches_in_another(make):
    pages = [{"title": "Page", "body": f"the server handles item {n}"} for n in range(30)]
    db = make([*pages, {"title": "Sever ties", "body": "soup"}], fields=("title", "body"))
    assert db.ids("server", fields={"title": 1, "body": 1}, typos=True).index(30) == 30


def test_a_phrase_needs_no_accents_and_inch_marks_start_none(make):
    spanish = SCORING | {"stemmer": {"type": "snowball", "language": "spanish"}}
    db = make(["la información personal", 'un monitor de 27"'], schema=spanish)
    assert db.ids('"informacion personal"') == db.ids('"informaciones personales"') == [0]
    assert db.ids('monitor de 27" o 32"') == [1]


def test_filters_tell_words_with_symbols_from_those_without(make):
    texts = ["C++ daily", "with C++, too", "in C#.", "on .NET, mostly", "C", "a net", "ASP.NET"]
    db = make([*texts, "so...net", "C++20", "a+b", "#net @net"])

    def matches(text, kind="text"):
        body = {"filter": {"must": [{"key": "body", "match": {kind: text}}]}, "limit": 99}
        return [point["id"] for point in db.call("POST", "/points/scroll", body)["points"]]

    assert matches("c++") == matches("C++", "text_any") == [0, 1, 8]
    assert (matches("C#"), matches(".NET"), matches("@net")) == ([2], [3, 6], [10])
    assert (matches("C"), matches("net")) == ([0, 1, 2, 4, 8], [3, 5, 6, 7, 10])
    assert matches("with C++", "phrase") == [1] and matches("with C#", "phrase") == []
    assert matches("b+a") == [9]
    assert set(db.ids(".NET")[:2]) == {3, 6}


def test_an_index_of_cluster_version_2_keeps_its_analyzer_until_it_is_deleted(make_server):
    server = make_server("--cluster-version-max", "2").start()
    db = Texts(server, "c", [".NET", "net"])
    for option in {"tokenizer": "code"}, {"nested": "a"}:
        index = {"field_name": "a[].b", "field_schema": {"type": "text"} | option}
        assert "cluster version" in db.call("PUT", "/index", index, status=400)
    server.stop()
    db.server = make_server().start()
    wait_until(lambda: db.server.metric("vectron_cluster_version") > 2)

    def count_after_creating_the_index():
        db.call("PUT", "/index?wait=true", {"field_name": "body", "field_schema": SCORING})
        condition = {"key": "body", "match": {"text": ".NET"}}
        return db.call("POST", "/points/count", {"filter": {"must": [condition]}})["count"]

    assert count_after_creating_the_index() == 2
    db.call("DELETE", "/index/body")
    assert count_after_creating_the_index() == 1


def test_highlights_consider_the_end_of_a_text_with_many_matches(make):
    db = make(["cat " * 11_000 + "and dog", "cat"])
    assert "dog" in db.hits("cat dog", highlight=True)[0]["highlights"][0]["text"]


def test_deleted_words_do_not_hide_the_completions_of_a_prefix(make):
    texts = [f"inv{n:04}" for n in range(1100)] + ["invoice"] + ["other"] * 9000
    db = make(texts, shard_number=1)
    db.call("POST", "/points/delete", {"points": list(range(1100))})
    assert db.ids("inv*") == [1100]


def test_a_text_query_fuses_rescores_groups_and_highlights(make):
    db = make(
        [
            {"body": f"😀 {text}", "group": n % 2}
            for n, text in enumerate(["cats", "a dog", "cat dog"])
        ]
    )
    cats, dogs = ({"query": {"text": word}, "using": "body"} for word in ("cat", "dog"))
    request = {"prefetch": [cats, dogs], "query": {"fusion": "dbsf"}, "highlight": True, "limit": 1}
    (hit,) = db.call("POST", "/points/query", request)["points"]
    assert hit["highlights"] == [
        {"field": "body", "text": "😀 cat dog", "matches": [[2, 5], [6, 9]]}
    ]
    assert "payload" not in hit
    (hit,) = db.hits("cat", prefetch=dogs, with_payload=["group"], highlight={"length": 3})
    assert (hit["payload"], hit["highlights"][0]["text"]) == ({"group": 0}, "cat")
    groups = db.call("POST", "/points/query/groups", cats | {"group_by": "group"})["groups"]
    assert [[hit["id"] for hit in group["hits"]] for group in groups] == [[0, 2]]


@pytest.mark.parametrize("prefer_grpc", [False, True])
def test_qdrants_client_creates_and_searches_the_index(make, prefer_grpc):
    db = make(["running", "runs and runs", "walks"], fields=())
    client = QdrantClient(
        url=db.server.http_url,
        grpc_port=db.server.grpc_port,
        prefer_grpc=prefer_grpc,
    )
    # Over gRPC, this client turns a missing tokenizer into `word`, which does not stem by default.
    stemmer = models.SnowballParams(type="snowball", language="english") if prefer_grpc else None
    schema = models.TextIndexParams(type="text", scoring=True, stemmer=stemmer)
    client.create_payload_index(db.name, "body", schema)
    assert client.get_collection(db.name).payload_schema["body"].params.scoring
    scoring = models.Bm25Scoring(bm25=models.Bm25Params(b=0))
    for text, ids in [
        ("run", [0, 1]),
        (models.TextQueryInput(query="run", scoring=scoring), [1, 0]),
    ]:
        found = client.query_points(db.name, models.TextQuery(text=text), using="body")
        assert [hit.id for hit in found.points] == ids
    client.close()


def test_an_index_without_scoring_keeps_its_tokenizer(make):
    db = make(["running fast", "run"], schema="text")
    assert db.ids("run") == [1]
    assert db.ids("runing", typos=True) == [0]
    terms = db.call("POST", "/analyze", {"text": "é Runs", "field": "body"})["document"]
    assert terms == [{"term": "é", "begin": 0, "end": 1}, {"term": "runs", "begin": 2, "end": 6}]
    terms = db.call("POST", "/analyze", {"text": "Runs"})["document"]
    assert [each["term"] for each in terms] == ["run", "runs"]


@pytest.mark.parametrize(
    ("request_body", "message"),
    [
        ({"using": "other"}, "'other' has no text index"),
        ({"query": {"text": {"query": "a"}}, "using": None}, "'using' or 'fields'"),
        ({"query": {"text": {"query": "a", "fields": {"body": 0}}}, "using": None}, "weight"),
        ({"query": {"text": {"query": "a", "scoring": {"bm25": {"b": 2}}}}}, "bm25.b is 2"),
        ({"query": {"text": '"a b"'}}, "phrase_matching"),
        ({"query": {"text": "a* " * 33}}, "more than 32 prefixes"),
        ({"query": None, "highlight": True}, "needs a text query"),
    ],
    ids=range(7),
)
def test_bad_requests_are_explained(make, request_body, message):
    body = {"query": {"text": "a"}, "using": "body"} | request_body
    assert message in make(["a"], schema="text").call("POST", "/points/query", body, status=400)


def test_text_search_waits_for_the_cluster_version(make_server):
    server = make_server("--cluster-version-max", "1").start()
    db = Texts(server, "c", ["a"], schema="text")
    for method, path, body in [
        ("PUT", "/index", {"field_name": "title", "field_schema": SCORING}),
        ("POST", "/points/query", {"query": {"text": "a"}, "using": "body"}),
    ]:
        status, response = server.http(method, f"/collections/{db.name}{path}", body)
        assert status != 200 and "full-text search" in response["status"]["error"]
