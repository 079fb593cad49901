"""Text in place of dense vectors, with a fake provider whose embeddings the tests can compute."""

import concurrent.futures
import contextlib
import http.client
import itertools
import json
import re
import socket
import uuid

import pytest
from access import API_KEY, READ_ONLY_KEY, Caller, scoped_jwt
from fake_provider import DIMENSION, FakeProvider, embedding
from qdrant_client import QdrantClient
from qdrant_client import models as m

from vectron_tools import vectron_process
from vectron_tools.polling import wait_until

PROVIDER_KEY = "sk-Zq83hT1xW0pLmv52"
CONFIG = """
embedding-model:
  - plain={url}
  - name: org/E5
    url: {url}/
    provider-model: e5-small
    query-prefix: "query, short: "
    passage-prefix: "passage: "
    send-input-type: true
    dimensions: 6
    batch-size: 3
  - {{name: keyed, url: "{url}", api-key-env: PROVIDER_KEY, batch-size: 2}}
  - {{name: serial, url: "{url}", concurrency: 1, batch-size: 1, timeout-seconds: 600}}
  - {{name: hasty, url: "{url}", timeout-seconds: 1}}
  - {{name: wide, url: "{url}", dimensions: 8192}}
  - {{name: azure, url: "{url}/deployments/d/?api-version=2024-10-21", api-key-env: PROVIDER_KEY}}
  - picky={url}
  - down=http://127.0.0.1:{closed_port}
"""


@pytest.fixture(scope="module")
def shared_provider():
    with contextlib.closing(FakeProvider()) as fake:
        yield fake


@pytest.fixture
def provider(shared_provider):
    shared_provider.calls.clear()
    shared_provider.embedded.clear()
    shared_provider.seen.clear()
    shared_provider.resume.clear()
    yield shared_provider
    shared_provider.refuse = None
    shared_provider.resume.set()


@pytest.fixture(scope="module")
def node(binary, tmp_path_factory, shared_provider):
    directory = tmp_path_factory.mktemp("embedding")
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        port = closed.getsockname()[1]
        (directory / "config").write_text(CONFIG.format(url=shared_provider.url, closed_port=port))
        env = {
            "PROVIDER_KEY": PROVIDER_KEY,
            "VECTRON_API_KEY": API_KEY,
            "VECTRON_READ_ONLY_API_KEY": READ_ONLY_KEY,
            # Loopback providers must be reached without the proxy.
            "http_proxy": f"http://127.0.0.1:{port}",
            "no_proxy": "example.com",
        }
        flags = ["--config", str(directory / "config"), "--log-level", "debug"]
        server = vectron_process.Server(binary, directory / "data", directory / "log", flags, env)
        with contextlib.closing(server):
            yield server.start()


@pytest.fixture
def pool(provider):
    with concurrent.futures.ThreadPoolExecutor() as executor:
        yield executor
        provider.resume.set()


class Collection:
    def __init__(self, server, vectors, **settings):
        self.caller = Caller(server, API_KEY)
        self.name = uuid.uuid4().hex
        self.path = f"/collections/{self.name}"
        self.caller.result("PUT", self.path, {"vectors": vectors} | settings)

    def send(self, method, path, body=None):
        """Returns the status code, and the result or the error message."""
        status, response = Caller(self.caller.server, API_KEY).send(method, self.path + path, body)
        return status, response["result"] if status == 200 else response["status"]["error"]

    def ok(self, method, path, body=None):
        status, result = self.send(method, path, body)
        assert status == 200, result
        return result

    def upsert(self, *texts, query="", **members):
        return self.send("PUT", "/points" + query, points(*texts, **members))

    def query(self, text, query="", **members):
        return self.send("POST", "/points/query" + query, {"query": {"text": text} | members})

    def vectors(self):
        page = self.ok("POST", "/points/scroll", {"with_vector": True, "limit": 100})
        return [point["vector"] for point in page["points"]]


def field(model=None, size=DIMENSION):
    return {"size": size, "distance": "Dot", "model": model}


def points(*texts, **members):
    return {"points": [{"id": i, "vector": {"text": t} | members} for i, t in enumerate(texts)]}


def metric(server, name, model):
    text = server.http("GET", "/metrics")[1]
    return float(re.search(rf'^vectron_embedding_{name}{{model="{model}"}} (.*)', text, re.M)[1])


def test_texts_are_embedded_in_batches_with_prefixes(node, provider):
    collection = Collection(node, field("org/e5", 6), shard_number=2)
    texts = [f'text "{i}"\n\u00e9' for i in range(8)]
    before = metric(node, "texts_total", "org/E5")
    assert collection.upsert(*texts)[0] == 200
    assert collection.vectors() == [embedding(f"passage: {t}", "e5-small", 6) for t in texts]
    assert sorted(len(call["input"]) for call in provider.calls) == [2, 3, 3]
    assert {call["input_type"] for call in provider.calls} == {"passage"}
    assert metric(node, "texts_total", "org/E5") == before + 8

    vector = embedding("query, short: why", "e5-small", 6)
    assert collection.query("why")[1] == collection.ok("POST", "/points/query", {"query": vector})
    assert provider.calls[-1]["input_type"] == "query"
    # A provider that adds prefixes itself must not add a second one.
    assert {call["role"] for call in provider.calls} == {None}


def test_every_form_of_write_takes_text(node, provider):
    unnamed = Collection(node, field())
    for number, options in enumerate([None, {}]):
        document = {"options": options, "model": "plain", "text": str(number)}
        unnamed.ok("PUT", "/points", {"points": [{"id": number, "vector": document}]})
    batch = {"ids": [2, 3], "vectors": [{"text": "2", "model": "plain"}, embedding("3", "plain")]}
    unnamed.ok("PUT", "/points", {"batch": batch})
    assert unnamed.vectors() == [embedding(str(i), "plain") for i in range(4)]

    # These field names are also the members of a document.
    models = {"options": "plain", "text": "keyed", "model": "plain"}
    named = Collection(node, {name: field(model) for name, model in models.items()})
    for first in models:
        vector = {first: {"text": "a"}} | {name: {"text": "a"} for name in models}
        named.ok("PUT", "/points", {"points": [{"id": 0, "vector": vector}]})
        assert named.vectors() == [{name: embedding("a", model) for name, model in models.items()}]
    update = {"points": [{"id": 0, "vector": {"text": {"text": "b"}}}]}
    named.ok("PUT", "/points/vectors", update)
    assert named.vectors()[0]["text"] == embedding("b", "keyed")
    assert provider.calls[-1]["key"] == PROVIDER_KEY


def queries(make):
    """One query of each kind, in which `make(text)` gives each vector."""
    a, b, c = map(make, "abc")
    pair = m.ContextPair(positive=b, negative=c)
    feedback = m.RelevanceFeedbackInput(
        target=a,
        feedback=[m.FeedbackItem(example=b, score=1), m.FeedbackItem(example=c, score=0)],
        strategy=m.NaiveFeedbackStrategy(naive=m.NaiveFeedbackStrategyParams(a=1, b=1, c=1)),
    )
    keywords = m.Prefetch(query=m.Document(text="fox", model="Qdrant/bm25"), using="words")
    nested = m.Prefetch(prefetch=m.Prefetch(query=a, using="v", limit=5), query=b, using="v")
    kinds = [
        m.NearestQuery(nearest=a),
        m.NearestQuery(nearest=a, mmr=m.Mmr(diversity=0.5)),
        m.RecommendQuery(recommend=m.RecommendInput(positive=[a, 1], negative=[b])),
        m.DiscoverQuery(discover=m.DiscoverInput(target=a, context=[pair])),
        m.ContextQuery(context=[pair]),
        m.RelevanceFeedbackQuery(relevance_feedback=feedback),
    ]
    fusion = m.QueryRequest(prefetch=[keywords, nested], query=m.FusionQuery(fusion="rrf"))
    return [m.QueryRequest(query=kind, using="v") for kind in kinds] + [fusion]


@pytest.mark.filterwarnings("ignore:Api key is used with an insecure connection")
@pytest.mark.parametrize("prefer_grpc", [False, True], ids=["rest", "grpc"])
def test_qdrant_client_gets_the_same_results_with_texts_as_with_vectors(node, prefer_grpc):
    def text(value):
        return m.Document(text=value, model="plain")

    def vector(value):
        return embedding(value, "plain")

    name = Collection(node, {"v": field("plain")}, sparse_vectors={"words": {}}).name
    client = QdrantClient(
        node.http_url,
        grpc_port=node.grpc_port,
        prefer_grpc=prefer_grpc,
        api_key=API_KEY,
        timeout=60,
        cloud_inference=True,
    )
    with contextlib.closing(client):
        assert client.get_collection(name).config.params.vectors["v"].size == DIMENSION
        words = m.Document(text="red fox", model="qdrant/bm25")
        rows = [
            m.PointStruct(id=i, vector={"v": text(str(i)), "words": words}, payload={"g": i % 3})
            for i in range(12)
        ]
        client.upsert(name, rows[:6])
        client.update_vectors(name, [m.PointVectors(id=0, vector={"v": text("new")})])
        client.batch_update_points(name, [m.UpsertOperation(upsert=m.PointsList(points=rows[6:]))])
        stored = [
            point.vector["v"] for point in client.scroll(name, limit=12, with_vectors=True)[0]
        ]
        assert stored == [vector("new")] + [vector(str(i)) for i in range(1, 12)]

        expected = client.query_batch_points(name, queries(vector))
        assert all(response.points for response in expected)
        assert client.query_batch_points(name, queries(text)) == expected
        by_text, by_vector = (
            client.query_points_groups(name, "g", query=make("a"), using="v", group_size=4)
            for make in (text, vector)
        )
        assert by_text == by_vector and len(by_text.groups) == 3


def test_legacy_searches_take_text(node):
    collection = Collection(node, field("plain"))
    collection.upsert(*"abcdef")
    for path, body in [
        ("search", lambda x: {"vector": x}),
        ("recommend", lambda x: {"positive": [x]}),
        ("discover", lambda x: {"target": x, "context": [{"positive": 0, "negative": x}]}),
    ]:
        by_text, by_vector = (
            collection.ok("POST", f"/points/{path}", body(x) | {"limit": 3})
            for x in ({"text": "q"}, embedding("q", "plain"))
        )
        assert by_text == by_vector != []


def test_a_field_records_its_model_and_learns_its_size(make_server, provider):
    entry = json.dumps({"name": "*", "url": provider.url, "dimensions": 5})
    server = make_server("--embedding-model", entry, "--embedding-model", f"a={provider.url}")
    server.start()
    assert server.http("GET", "/models")[1]["result"] == {"models": [{"name": "*"}, {"name": "a"}]}
    collection = Collection(server, {"model": "any/model:v1", "on_disk": False})
    for _ in range(2):
        collection.ok("PUT", "/vectors/second", {"dense": {"model": "a", "distance": "Dot"}})
    collection.ok("PUT", "/vectors/third", {"dense": field()})
    collection.ok("PATCH", "", {"vectors": {"third": {"model": "a"}}})
    server.restart()
    config = collection.ok("GET", "")["config"]
    assert config["embedding_models"] == {"": "any/model:v1", "second": "a", "third": "a"}
    assert config["params"]["vectors"][""] == {"size": 5, "distance": "Cosine", "on_disk": False}
    assert config["params"]["vectors"]["second"] == {"size": DIMENSION, "distance": "Dot"}
    assert collection.upsert("x")[0] == 200
    assert provider.calls[-1]["model"] == "any/model:v1"
    collection.ok("PATCH", "", {"vectors": {"third": {"model": ""}}})
    assert "third" not in collection.ok("GET", "")["config"]["embedding_models"]

    # A stalled provider does not keep the server from stopping.
    server.stop()
    server.args = [*server.args, "--drain-seconds", "0"]
    server.start()
    with concurrent.futures.ThreadPoolExecutor() as executor:
        executor.submit(collection.upsert, "stall")
        wait_until(lambda: provider.seen["stall"])
        server.stop(timeout_s=20)
    assert server.process.returncode == 0


def test_text_that_cannot_be_embedded_is_explained_without_calling_the_provider(node, provider):
    multi = field() | {"multivector_config": {"comparator": "max_sim"}}
    vectors = {"fixed": field("plain"), "free": field(), "multi": multi}
    collection = Collection(node, vectors, sparse_vectors={"sparse": {}})
    for name, members, error in [
        ("fixed", {"model": "keyed"}, "uses the embedding model 'plain'"),
        ("fixed", {"options": {"url": provider.url}}, "configured on the server"),
        ("free", {}, "needs an embedding model"),
        ("free", {"model": "other"}, "unknown embedding model 'other'; this server has 'plain', "),
        ("free", {"model": provider.url}, "must not be a URL"),
        ("multi", {"model": "plain"}, "holds multivectors"),
        ("sparse", {"model": "plain"}, "qdrant/bm25"),
        ("fixed", {"model": "qdrant/bm25", "text": "tides"}, "Use a sparse vector field"),
        ("missing", {"model": "plain"}, "missing"),
    ]:
        text = {"text": "a"} | members
        for status, message in (
            collection.send("PUT", "/points", {"points": [{"id": 1, "vector": {name: text}}]}),
            collection.send("POST", "/points/query", {"query": text, "using": name}),
        ):
            assert status == 400 and error in message, message
    status, message = Collection(node, field("wide", 8192)).upsert(*["a"] * 2049)
    assert status == 400 and "use smaller batches" in message
    for settings in ({"model": "other"}, {"model": "qdrant/bm25"}, multi | {"model": "plain"}):
        assert collection.caller.status("PUT", "/collections/new", {"vectors": settings}) == 400
    assert provider.calls == []


def test_a_bare_string_is_explained(node):
    collection = Collection(node, {"dense": field("plain")})
    sentence = "what is this " * 50
    for path, body in [
        ("", {"points": [{"id": 1, "vector": "hello there"}]}),
        ("", {"points": [{"id": 1, "vector": {"dense": "hello there"}}]}),
        ("", {"batch": {"ids": [1], "vectors": ["hello"]}}),
        ("/search", {"vector": "hello", "limit": 1}),
        ("/search", {"vector": {"name": "dense", "vector": "hello"}, "limit": 1}),
        ("/query", {"query": ["hello", "x"], "using": "dense"}),
        ("/query", {"query": sentence, "using": "dense"}),
    ]:
        status, message = collection.send("POST" if path else "PUT", "/points" + path, body)
        assert status == 400 and 'send {"text": ..., "model": ...}' in message, message
    assert "Name one of 'dense'; in a query, set 'using'" in collection.query("a")[1]


def test_models_are_not_mixed_by_a_patch_or_a_lookup(node, provider):
    source, target = Collection(node, field("plain")), Collection(node, field())
    source.upsert("a")
    lookup = ("POST", "/points/query", {"query": 0, "lookup_from": {"collection": source.name}})
    target.ok(*lookup)
    for model, error in [("typo", "unknown embedding model"), ("org/E5", "have dimension 6")]:
        status, message = target.send("PATCH", "", {"vectors": {"": {"model": model}}})
        assert status == 400 and error in message
    target.ok("PATCH", "", {"vectors": {"": {"model": "PLAIN"}}})
    target.ok(*lookup)
    target.ok("PATCH", "", {"vectors": {"": {"model": "keyed"}}})
    status, message = target.send(*lookup)
    assert status == 400 and "cannot be compared" in message


def test_a_server_without_models_says_how_to_add_one(shared_server):
    path = "/collections/no_models"
    assert shared_server.http("PUT", path, {"vectors": field("plain")})[0] == 200
    status, response = shared_server.http("PUT", path + "/points", points("a"))
    assert status == 400 and "--embedding-model" in response["status"]["error"]


def test_only_authorized_requests_reach_the_provider(node, provider):
    limit = {"enabled": True, "write_rate_limit": 1}
    collection = Collection(node, field("plain"), strict_mode_config=limit)
    write = ("PUT", collection.path + "/points", points("a"))
    batch = ("POST", collection.path + "/points/batch", {"operations": [{"upsert": points("a")}]})
    query = ("POST", collection.path + "/points/query", {"query": {"text": "a"}})
    create = ("PUT", "/collections/denied", {"vectors": {"model": "plain"}})
    add = ("PUT", collection.path + "/vectors/v", {"dense": {"model": "plain"}})
    reader = scoped_jwt("r", collection.name)
    for key, requests in [
        (None, [write, batch, query, create, add]),
        (scoped_jwt("rw", "other"), [write, batch, query, create, add]),
        (READ_ONLY_KEY, [write, batch, create, add]),
        (reader, [write, batch, create, add]),
    ]:
        for request in requests:
            assert Caller(node, key).status(*request) in (401, 403, 404), request
    assert provider.calls == []
    assert Caller(node, reader).status(*query) == 200
    assert [collection.caller.status(*write) for _ in range(2)] == [200, 429]
    assert len(provider.calls) == 2


@pytest.fixture(scope="module")
def keyed(node):
    return Collection(node, field("keyed"))


MALFORMED = ["html", "no data", "too few", "same index", "large index", "base64", "empty"]
MALFORMED += ["null", "nan", "overflow", "ragged"]


@pytest.mark.parametrize(
    ("fault", "status", "error"),
    [(fault, 503, "response is malformed") for fault in MALFORMED]
    + [
        ("short", 400, "dimension 1, but the vector field has 4"),
        ("huge", 503, "response is larger than"),
        ("hang up", 503, "the call to the provider failed"),
        ("redirect", 503, "HTTP 307"),
        ("too long", 400, "HTTP 400: at most 512 tokens"),
        ("not pulled", 400, "HTTP 404: pull the model first"),
        ("no route", 503, "HTTP 404: check the model's url"),
        ("bad key", 503, "rejected this server's API key"),
        ("echo", 400, "HTTP 400"),
        ("quota", 429, "slow down"),
        ("crash", 400, "HTTP 500: out of memory"),
    ],
)
def test_a_provider_fault_is_reported_and_nothing_is_written(node, keyed, fault, status, error):
    # The fault is in the second call to the provider, and in the second operation.
    a, b, c = (f"{letter} {fault}" for letter in "abc")
    operations = [{"upsert": points(a, b)}, {"upsert": points(c, fault)}]
    actual, message = keyed.send("POST", "/points/batch", {"operations": operations})
    assert actual == status and error in message and "embedding model 'keyed'" in message
    assert keyed.vectors() == []
    assert PROVIDER_KEY[:10] not in message + node.log()


def test_brief_failures_are_retried_and_long_delays_are_passed_on(node, keyed, provider):
    assert keyed.query("flaky")[0] == 200
    assert keyed.caller.status("PUT", keyed.path + "/points", points("quota")) == 429
    assert keyed.caller.headers["Retry-After"] == "40"
    assert provider.seen == {"flaky": 2, "quota": 1}


def unique_texts(count):
    return [uuid.uuid4().hex for _ in range(count)]


@pytest.mark.parametrize("headers", [[], [("Retry-After", "0.3")], [("retry-after-ms", "300")]])
def test_a_write_waits_for_a_rate_limit(node, provider, headers):
    numbers = itertools.count()
    provider.refuse = lambda call: next(numbers) % 6 >= 2 and (429, b"", *headers)
    collection, texts = Collection(node, field("keyed")), unique_texts(10)
    assert collection.upsert(*texts)[0] == 200
    assert collection.vectors() == [embedding(text, "keyed") for text in texts]
    assert sorted(provider.embedded) == sorted(texts)


def test_retries_pay_only_for_the_remaining_texts(node, provider):
    """Each attempt gets three calls. The limit is met in both fields."""
    collection = Collection(node, {"a": field("keyed"), "b": field("serial")})
    texts = unique_texts(8)
    rows = [{"id": i, "vector": {"a": {"text": t}, "b": {"text": t}}} for i, t in enumerate(texts)]
    statuses = []
    for _ in range(4):
        numbers = itertools.count()
        provider.refuse = lambda _, n=numbers: next(n) >= 3 and (429, b"", ("Retry-After", "999"))
        statuses.append(collection.send("PUT", "/points", {"points": rows})[0])
    assert statuses == [429, 429, 429, 200]
    assert sorted(provider.embedded) == sorted(texts * 2)
    expected = [{"a": embedding(t, "keyed"), "b": embedding(t, "serial")} for t in texts]
    assert collection.vectors() == expected


def test_kept_vectors_go_only_to_the_same_client_and_role(node, provider):
    collection, [text] = Collection(node, field("keyed")), unique_texts(1)
    assert collection.upsert(text, "filler", "quota")[0] == 429
    assert collection.query(text)[0] == 200
    other = Caller(node, scoped_jwt("rw", collection.name))
    other.result("PUT", collection.path + "/points", points(text))
    assert collection.upsert(text)[0] == 200
    assert provider.seen[text] == 3


@pytest.mark.parametrize(
    ("status", "message"), [(413, "at most 3 inputs"), (429, "Request too large for the model")]
)
def test_a_batch_that_is_too_large_is_split(node, provider, status, message):
    provider.refuse = lambda call: len(call["input"]) > 3 and (status, {"error": message})
    collection, texts = Collection(node, field("plain")), unique_texts(20)
    assert collection.upsert(*texts)[0] == 200
    assert collection.vectors() == [embedding(text, "plain") for text in texts]


@pytest.mark.parametrize("status", [400, 500])
def test_an_overlong_text_is_named_and_told_from_an_outage(node, provider, status):
    collection, texts = Collection(node, field("plain")), unique_texts(9)
    texts[6] = "\u20ac" * 1000
    provider.refuse = lambda call: texts[6] in call["input"] and (status, {"error": "too large"})
    actual, message = collection.upsert(*texts)
    assert actual == 400 and "too large (text 7 of 9, with 3000 bytes)" in message
    provider.refuse = lambda call: (500, b"")
    assert collection.upsert(*texts)[0] == 503
    # One failure proves nothing.
    numbers = itertools.count()
    provider.refuse = lambda call: next(numbers) == 0 and (500, b"")
    assert collection.upsert(texts[6])[0] == 200


def test_azure_gets_its_query_and_its_key_header(node, provider):
    assert Collection(node, field("azure")).upsert("a")[0] == 200
    assert provider.calls[-1]["key"] == PROVIDER_KEY


def test_encoding_format_is_sent_only_to_a_provider_that_requires_it(node, provider):
    collection, error = Collection(node, field("picky")), (400, {"detail": "bad encoding_format"})
    provider.refuse = lambda call: "encoding_format" in call and error
    assert collection.upsert("a")[0] == 200
    provider.refuse = lambda call: "encoding_format" not in call and error
    assert [collection.upsert(text)[0] for text in "bc"] == [200, 200]
    assert provider.seen == {"a": 1, "b": 2, "c": 1}


def test_uint8_is_refused_unless_the_model_returns_bytes(node, provider):
    as_bytes = field("plain") | {"datatype": "uint8"}
    collection = Collection(node, as_bytes | {"model": None})
    for method, path, body in [
        ("PUT", "_new", {"vectors": as_bytes}),
        ("PUT", "_new", {"vectors": {"model": "plain", "datatype": "uint8"}}),
        ("PUT", "/vectors/v", {"dense": as_bytes}),
        ("PATCH", "", {"vectors": {"": {"model": "plain"}}}),
        ("PUT", "/points", points("a", model="plain")),
    ]:
        status, message = collection.send(method, path, body)
        assert status == 400 and "has the datatype uint8" in message, message
    provider.refuse = lambda call: (200, {"data": [{"embedding": [0, 1, 128, 255]}]})
    collection = Collection(node, as_bytes)
    assert collection.upsert("a")[0] == 200 and collection.vectors() == [[0, 1, 128, 255]]


def test_an_unreachable_or_slow_provider_is_reported(node, provider):
    collection = Collection(node, field())
    status, message = collection.upsert("a", model="down")
    assert status == 503 and "connect" in message
    status, message = collection.upsert("stall", model="hasty")
    assert status == 504 and "did not respond within 1 s" in message
    assert collection.vectors() == []


def test_a_stalled_provider_delays_no_other_request(node, provider, pool):
    collection = Collection(node, field())
    stalled = pool.submit(collection.upsert, "stall", "b", "c", "d", model="serial")
    wait_until(lambda: provider.seen["stall"])
    assert collection.upsert("a", model="plain")[0] == 200
    assert collection.query("a", model="plain")[0] == 200

    # Requests leave the queue when they time out, or when their client disconnects.
    status, message = collection.query("late", "?timeout=1", model="serial")
    assert status == 504 and "timed out while it waited for the provider" in message
    with contextlib.closing(http.client.HTTPConnection(node.host, node.http_port)) as connection:
        body = json.dumps({"query": {"text": "gone", "model": "serial"}})
        connection.request("POST", collection.path + "/points/query", body, {"api-key": API_KEY})
        wait_until(lambda: metric(node, "pending_requests", "serial") == 2)
    wait_until(lambda: metric(node, "pending_requests", "serial") == 1)

    # The queue has no room for a large write, but has room for a query, which then overtakes the
    # rest of the stalled write.
    status, message = Collection(node, field("serial", 8192)).upsert(*unique_texts(1024))
    assert status == 429 and "too many texts are waiting" in message
    query = pool.submit(collection.query, "q", model="serial")
    wait_until(lambda: metric(node, "pending_requests", "serial") == 2)
    provider.resume.set()
    assert stalled.result()[0] == query.result()[0] == 200
    order = [call["input"][0] for call in provider.calls if call["model"] == "serial"]
    assert order == ["stall", "b", "q", "c", "d"]


def test_one_client_cannot_fill_the_queue_or_take_every_turn(node, provider, pool):
    collection = Collection(node, field("serial"))
    path = collection.path + "/points/query"
    with contextlib.ExitStack() as connections:
        for _ in range(512):
            connection = http.client.HTTPConnection(node.host, node.http_port)
            connections.callback(connection.close)
            body = json.dumps({"query": {"text": "stall"}})
            connection.request("POST", path, body, {"api-key": READ_ONLY_KEY})
        share = 341  # Two thirds of the queue.
        wait_until(lambda: metric(node, "pending_requests", "serial") == share)
        query = pool.submit(collection.query, "q")
        wait_until(lambda: metric(node, "pending_requests", "serial") == share + 1)
        provider.resume.set()
        assert query.result()[0] == 200
    assert provider.calls[1]["input"] == ["q"]
    wait_until(lambda: metric(node, "pending_requests", "serial") == 0)


def test_an_alias_that_moves_during_embedding_does_not_mix_models(node, provider, pool):
    old, new = Collection(node, field("plain")), Collection(node, field("keyed"))
    new.upsert("a", "b")
    before = new.vectors()
    caller = Caller(node, API_KEY)

    def point_alias_at(collection, *actions):
        create = {"create_alias": {"collection_name": collection.name, "alias_name": "live"}}
        caller.result("POST", "/collections/aliases", {"actions": [*actions, create]})

    point_alias_at(old)
    write = pool.submit(node.http, "PUT", "/collections/live/points", points("stall"))
    body = {"query": {"text": "stall"}}
    query = pool.submit(node.http, "POST", "/collections/live/points/query", body)
    wait_until(lambda: provider.seen["stall"] == 2)
    point_alias_at(new, {"delete_alias": {"alias_name": "live"}})
    provider.resume.set()
    status, response = write.result()
    assert status == 503 and "changed to 'keyed'" in response["status"]["error"]
    assert (old.vectors(), new.vectors()) == ([], before)
    expected = new.ok("POST", "/points/query", {"query": embedding("stall", "keyed")})
    assert query.result()[1]["result"] == expected


@pytest.mark.parametrize(
    ("value", "error"),
    [
        ("SECRET", "must be NAME=URL"),
        ("a=file:///SECRET", "must be an http:// or https:// URL"),
        ("a=https://user:SECRET@host/v1", "without a user, password or fragment"),
        ("a=http://host,A=http://host", "defined twice"),
        ("[{name: a, api-key: SECRET}]", "needs a name and a url"),
        ("{name: a, api-key:SECRET}", "api-key: must be followed by"),
        ("{name: a, api-key-file: SECRET}", "api-key-file: cannot read the file"),
        ("{name: a, api-key-env: SECRET}", "api-key-env: the environment variable is not set"),
        ("{name: a, batch-size: 0}", "batch-size: must be an integer from 1"),
        ("{name: a, apikey: SECRET}", "apikey: unknown option"),
        ("{api-key: 'SECRET", "invalid YAML"),
    ],
)
def test_an_invalid_setting_is_rejected_without_quoting_keys(run, tmp_path, value, error):
    result = run("serve", "--data-dir", tmp_path, env={"VECTRON_EMBEDDING_MODEL": value})
    assert result.returncode != 0 and error in result.stderr
    assert "SECRET" not in result.stdout + result.stderr
