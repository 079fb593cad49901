"""Vector fields that the server derives from payloads, and changes of their model."""

import concurrent.futures
import contextlib
import time
import uuid

import pytest
from access import API_KEY, Caller, scoped_jwt
from fake_provider import FakeProvider, embedding
from qdrant_client import QdrantClient
from qdrant_client import models as m

from vectron_tools import vectron_process
from vectron_tools.polling import wait_until

DIMENSIONS = {"a": 4, "b": 4, "wide": 6}


@pytest.fixture(scope="module")
def shared_provider():
    with contextlib.closing(FakeProvider()) as fake:
        yield fake


@pytest.fixture
def provider(shared_provider):
    shared_provider.resume.clear()
    yield shared_provider
    shared_provider.refuse = None
    shared_provider.resume.set()


@pytest.fixture(scope="module")
def node(binary, tmp_path_factory, shared_provider):
    directory = tmp_path_factory.mktemp("derived")
    models = "".join(
        f'  - {{name: {name}, url: "{shared_provider.url}", dimensions: {size}}}\n'
        for name, size in DIMENSIONS.items()
    )
    (directory / "config").write_text(f"embedding-model:\n{models}")
    flags, env = ["--config", str(directory / "config")], {"VECTRON_API_KEY": API_KEY}
    with vectron_process.Server(
        binary, directory / "data", directory / "log", flags, env
    ) as server:
        yield server.start()


@pytest.fixture
def create(node, provider):
    """create(field, **settings) -> a Collection, which is dropped when the test ends."""
    with contextlib.ExitStack() as cleanup:

        def make(field=None, **settings):
            vectors = (
                {"model": "a", "source": "text", "distance": "Dot"} if field is None else field
            )
            collection = Collection(node, provider, uuid.uuid4().hex)
            collection.ok("PUT", "", {"vectors": vectors} | settings)
            cleanup.callback(collection.send, "DELETE", "")
            collection.take_embedded()
            return collection

        yield make


class Collection:
    def __init__(self, server, provider, name, key=API_KEY):
        self.server, self.name = server, name
        self._provider, self._key = provider, key

    def send(self, method, path, body=None):
        return Caller(self.server, self._key).send(method, f"/collections/{self.name}{path}", body)

    def ok(self, method, path, body=None, warnings=()):
        status, response = self.send(method, path, body)
        assert status == 200, response
        assert [each["code"] for each in response.get("warnings", [])] == list(warnings)
        return response["result"]

    def error(self, method, path, body=None, status=400):
        code, response = self.send(method, path, body)
        assert code == status, response
        return response["status"]["error"]

    def upsert(self, *texts, warnings=(), **members):
        points = [{"id": i, "payload": {"text": text}} for i, text in enumerate(texts)]
        self.ok("PUT", "/points", {"points": points} | members, warnings)

    def vectors(self):
        page = self.ok("POST", "/points/scroll", {"with_vector": True, "limit": 9_999})
        return [point.get("vector") or None for point in page["points"]]

    def status(self, field=""):
        return self.ok("GET", "")["derived_vectors"][field]

    def await_model(self, model, field=""):
        wait_until(lambda: self.status(field).get("model") == model)

    def await_alternate(self, state):
        wait_until(lambda: self.status().get("alternate", {}).get("state") == state)

    def take_embedded(self):
        """Returns the texts that the provider has embedded since the last call, without probes."""
        texts, self._provider.embedded = self._provider.embedded, []
        return sorted(text for text in texts if text not in ("dimension", "a"))


def vectors_of(model, *texts):
    return [text and embedding(text, model, DIMENSIONS[model]) for text in texts]


FIRST = {"filter": {"must": [{"has_id": [0]}]}}
NEW = {"payload": {"text": "new"}}


@pytest.mark.parametrize("shard_number", [1, 3])
@pytest.mark.parametrize(
    ("method", "path", "body", "text"),
    [
        ("PUT", "/points", {"points": [{"id": 0} | NEW]}, "new"),
        ("PUT", "/points", {"points": [{"id": 0, "vector": {"text": "new"}} | NEW]}, "new"),
        ("PUT", "/points", {"points": [{"id": 0, "vector": {}}]}, None),
        ("POST", "/points/payload", {"points": [0]} | NEW, "new"),
        ("POST", "/points/payload", FIRST | NEW, "new"),
        ("PUT", "/points/payload", {"points": [0]} | NEW, "new"),
        ("POST", "/points/payload", {"points": [0], "payload": {"other": 1}}, "old"),
        ("POST", "/points/payload/delete", {"points": [0], "keys": ["text"]}, None),
        ("POST", "/points/payload/clear", FIRST, None),
        ("POST", "/points/batch", {"operations": [{"set_payload": FIRST | NEW}]}, "new"),
        (
            "POST",
            "/points/batch",
            {
                "operations": [
                    {"upsert": {"points": [{"id": 0} | NEW]}},
                    {"delete": {"points": [7, 8, 9]}},
                ]
            },
            "new",
        ),
    ],
)
def test_every_write_updates_the_vector_before_it_is_acknowledged(
    create, shard_number, method, path, body, text
):
    collection = create(shard_number=shard_number)
    collection.upsert("old", "other")
    collection.take_embedded()
    collection.ok(method, path, body)
    assert collection.vectors() == vectors_of("a", text, "other")
    assert collection.take_embedded() == ["new"] * (text == "new")


def test_template_and_nested_fields(create):
    source = {"source": ["title", "body.parts"], "template": "{title}: {body.parts}"}
    collection = create({"model": "a", "distance": "Dot"} | source)
    payload = {"title": "T", "body": {"parts": ["x", 1]}}
    collection.ok("PUT", "/points", {"points": [{"id": 0, "payload": payload}]})
    collection.ok(
        "POST", "/points/payload", {"points": [0], "key": "body", "payload": {"parts": "y"}}
    )
    assert collection.take_embedded() == ["T: x, 1", "T: y"]
    assert collection.vectors() == vectors_of("a", "T: y")


@pytest.mark.parametrize("source", [{"source": "text"}, {}])
def test_unchanged_text_is_not_embedded_again_after_a_restart(create, node, source):
    collection = create({"model": "a", "distance": "Dot", "datatype": "float16"} | source)

    def upsert(*texts):
        points = [
            {"id": i, "vector": {} if source else {"text": text}, "payload": {"text": text}}
            for i, text in enumerate(texts)
        ]
        collection.ok("PUT", "/points", {"points": points})
        return collection.take_embedded()

    assert upsert("x", "y", "y") == ["x", "y"]
    node.restart()
    assert upsert("z", "y", "y") == ["z"]
    copy = {"id": 3, "vector": {"text": "z", "options": {"same_as": 0}}, "payload": {"text": "z"}}
    collection.ok("PUT", "/points", {"points": [copy]})
    assert collection.take_embedded() == []
    assert collection.vectors() == vectors_of("a", "z", "y", "y", "z")


def test_invalid_requests_say_what_to_do(create):
    collection = create()
    collection.upsert("old")
    for path, point in [
        ("/points", {"vector": [1, 2, 3, 4]} | NEW),
        ("/points", {"vector": {"text": "another"}} | NEW),
        ("/points/vectors", {"vector": [1, 2, 3, 4]}),
    ]:
        assert "leave it out" in collection.error("PUT", path, {"points": [{"id": 0} | point]})
    for patch in ({"model": "b"}, {"model": ""}, {"source": "title"}):
        assert "POST /collections/NAME/model" in collection.error(
            "PATCH", "", {"vectors": {"": patch}}
        )
    assert "already has" in collection.error("POST", "/model", {"model": "a"})
    assert "unknown embedding model" in collection.error("POST", "/model", {"model": "missing"})
    assert "no other model" in collection.error("POST", "/model/switch", {})
    assert "needs a 'model'" in collection.error("PUT", "/vectors/v", {"dense": {"source": "text"}})
    assert collection.vectors() == vectors_of("a", "old")
    plain = create({"size": 1, "distance": "Dot"})
    assert "'vector' is missing" in plain.error("PUT", "/points", {"points": [{"id": 0} | NEW]})


def test_a_slow_embedding_never_overwrites_that_of_a_later_text(create, provider):
    collection = create()
    collection.upsert("old")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        edit = {"points": [0], "payload": {"text": "stall"}}
        slow = pool.submit(collection.ok, "POST", "/points/payload", edit)
        wait_until(lambda: provider.seen["stall"])
        assert collection.vectors() == [None]
        collection.ok("POST", "/points/payload", {"points": [0]} | NEW)
        provider.resume.set()
        slow.result()
    assert collection.vectors() == vectors_of("a", "new")


def test_an_outage_fails_upserts_and_leaves_edits_to_the_backfill(create, provider):
    collection = create()
    collection.upsert("old", "other")
    provider.refuse = lambda call: (401, {})
    collection.error("PUT", "/points", {"points": [{"id": 1} | NEW]}, 503)
    collection.ok("POST", "/points/payload", {"points": [0]} | NEW, ["EMBEDDING_PENDING"])
    assert collection.vectors() == vectors_of("a", None, "other")
    wait_until(lambda: "HTTP 401" in collection.status().get("error", ""))
    assert collection.status()["pending_count"] == 1
    assert collection.ok("GET", "")["status"] == "yellow"
    provider.refuse = None
    wait_until(lambda: "error" not in collection.status())
    assert collection.vectors() == vectors_of("a", "new", "other")


def test_a_new_field_is_filled_and_rejected_points_can_be_retried(create, provider):
    collection = create(
        {}, shard_number=2, strict_mode_config={"enabled": True, "max_query_limit": 9}
    )
    texts = [f"text {number}" for number in range(1_200)] + [None, "bad"]
    collection.upsert(
        points=[{"id": i, "vector": {}, "payload": {"text": t}} for i, t in enumerate(texts)]
    )
    provider.refuse = lambda call: "bad" in call["input"] and (400, {"error": "no good"})
    collection.ok("PUT", "/vectors/v", {"dense": {"model": "a", "source": "text"}})
    wait_until(lambda: collection.ok("GET", "")["status"] == "green")
    counts = {"embedded_count": 1_200, "pending_count": 0, "textless_count": 1, "rejected_count": 1}
    assert collection.status("v") == {"model": "a", "source": ["text"]} | counts
    assert collection.take_embedded() == sorted(texts[:-2])
    [rejected] = collection.ok("POST", "/points/embed", {})["rejected"]
    assert rejected["id"] == 1_201 and "no good" in rejected["reason"]
    collection.upsert("bad", warnings=["TEXTS_REJECTED"])
    provider.refuse = None
    assert collection.ok("POST", "/points/embed", {})["embedded_count"] == 2
    assert collection.status("v")["rejected_count"] == 0

    collection.ok("PATCH", "", {"strict_mode_config": {"enabled": False}})
    collection.ok("POST", "/points/payload", {"filter": {}} | NEW, ["EMBEDDING_PENDING"])
    wait_until(lambda: collection.status("v")["embedded_count"] == len(texts))


def test_a_held_change_can_be_compared_switched_and_undone(create, node):
    collection = create(shard_number=2)
    collection.upsert("x", "y", None)
    wait_until(lambda: collection.status()["textless_count"] == 1)
    change = {"model": "wide", "hold": True, "keep_seconds": 3_600}
    assert collection.ok("POST", "/model", change | {"dry_run": True}) == {"texts_count": 2}
    assert "alternate" not in collection.status()
    collection.ok("POST", "/model", change)
    collection.await_alternate("held")
    assert "cancel that first" in collection.error("POST", "/model", {"model": "b"})
    collection.upsert("z")
    assert collection.vectors() == vectors_of("a", "z", "y", None)
    assert collection.ok("GET", "")["config"]["params"]["vectors"]["size"] == 4
    query = {"query": {"text": "z"}, "using": "/alternate", "filter": FIRST["filter"]}
    [hit] = collection.ok("POST", "/points/query", query)["points"]
    assert hit["score"] == pytest.approx(sum(x * x for x in vectors_of("wide", "z")[0]))

    collection.take_embedded()
    collection.ok("POST", "/model/switch", {"model": "wide"})
    collection.await_model("wide")
    collection.ok("POST", "/model/switch", {"model": "wide"})
    assert collection.status()["alternate"]["state"] == "kept"
    assert collection.vectors() == vectors_of("wide", "z", "y", None)
    node.restart()
    collection.ok("POST", "/points/payload", {"points": [1]} | NEW)
    collection.ok("POST", "/model/switch", {})
    collection.await_model("a")
    assert collection.vectors() == vectors_of("a", "z", "new", None)
    assert collection.take_embedded() == ["new", "new"]
    collection.ok("POST", "/model/cancel", {})
    assert "alternate" not in collection.status()
    node.admin("verify")


def test_a_switch_that_would_lose_vectors_waits_for_consent(create, provider):
    collection = create()
    collection.upsert("x", "y")
    provider.refuse = lambda call: call["model"] == "b" and "y" in call["input"] and (400, {})
    collection.ok("POST", "/model", {"model": "b", "keep_seconds": 1})
    collection.await_alternate("blocked")
    assert collection.status()["alternate"]["lost_count"] == 1
    collection.ok("POST", "/model/switch", {"accept_loss": True})
    wait_until(lambda: "alternate" not in collection.status())
    assert collection.vectors() == vectors_of("b", "x", None)


def test_the_provider_of_a_new_model_cannot_hold_up_writes(create, provider):
    collection = create()
    collection.upsert("x")
    collection.ok("POST", "/model", {"model": "b", "hold": True})
    collection.await_alternate("held")
    provider.refuse = lambda call: call["model"] == "b" and (401, {})
    collection.upsert("y")
    collection.ok("POST", "/model/switch", {})
    wait_until(lambda: "error" in collection.status()["alternate"])
    assert collection.vectors() == vectors_of("a", "y")
    provider.refuse = None
    collection.await_model("b")
    assert collection.vectors() == vectors_of("b", "y")


def test_a_field_with_the_clients_vectors_can_be_adopted_or_replaced(create, node):
    points = [{"id": 0, "vector": [1, 2, 3, 4], "payload": {"text": "x"}}]
    adopted, replaced = (create({"size": 4, "distance": "Dot"}) for _ in range(2))
    for collection in (adopted, replaced):
        collection.ok("PUT", "/points", {"points": points})
    assert "no 'source' yet" in replaced.error("POST", "/model", {"model": "a"})
    replaced.ok("POST", "/model", {"model": "a", "source": "text"})
    replaced.await_model("a")
    assert replaced.vectors() == vectors_of("a", "x")

    adoption = {"vectors": {"": {"model": "a", "source": "text"}}}
    adopted.ok("POST", "/model", {"model": "a", "source": "text", "hold": True})
    assert "cancel that first" in adopted.error("PATCH", "", adoption)
    adopted.ok("POST", "/model/cancel", {})
    adopted.ok("PATCH", "", adoption)
    adopted.upsert("x", "y")
    assert adopted.vectors() == [[1, 2, 3, 4], *vectors_of("a", "y")]
    adopted.ok("POST", "/points/payload", {"points": [0]} | NEW)
    assert adopted.vectors() == vectors_of("a", "new", "y")
    node.admin("verify")


def test_a_clients_vector_that_arrives_during_the_last_pass_blocks_the_switch(create, provider):
    collection = create({"size": 4, "distance": "Dot"})

    def upsert(point_id, text, **members):
        point = {"id": point_id, "vector": [1, 2, 3, 4], "payload": {"text": text}}
        collection.ok("PUT", "/points", {"points": [point]}, **members)

    collection.ok("POST", "/model", {"model": "a", "source": "text", "hold": True})
    collection.await_alternate("held")
    provider.refuse = lambda call: (401, {})
    upsert(9, "stall")
    provider.refuse = None
    collection.ok("POST", "/model/switch", {})
    calls_before = provider.seen["stall"]
    wait_until(lambda: provider.seen["stall"] > calls_before)
    upsert(0, "too long", warnings=["TEXTS_REJECTED"])
    provider.resume.set()
    collection.await_alternate("blocked")
    assert collection.vectors() == [[1, 2, 3, 4]] * 2


def test_a_new_distance_reuses_the_vectors_and_keeps_later_index_settings(create):
    collection = create()
    collection.upsert("x", "y")
    collection.take_embedded()
    collection.ok("POST", "/model", {"model": "a", "distance": "Euclid", "hold": True})
    collection.ok("PATCH", "", {"vectors": {"": {"hnsw_config": {"m": 40}, "on_disk": True}}})
    collection.ok("POST", "/model/switch", {})
    wait_until(lambda: "alternate" not in collection.status())
    field = collection.ok("GET", "")["config"]["params"]["vectors"]
    assert (field["distance"], field["hnsw_config"]["m"], field["on_disk"]) == ("Euclid", 40, True)
    assert collection.vectors() == vectors_of("a", "x", "y")
    assert collection.take_embedded() == []


def test_an_alternate_does_not_count_toward_limits(create, node):
    collection = create(
        sharding_method="custom",
        strict_mode_config={"enabled": True, "max_collection_vector_size_bytes": 60},
    )

    def size():
        return collection.ok("GET", "/tenants")["tenants"][0]["size_bytes"]

    collection.upsert("x", "y", shard_key="own")
    size_before = size()
    collection.ok("POST", "/model", {"model": "wide", "hold": True, "keep_seconds": 3_600})
    collection.await_alternate("held")
    collection.upsert("z", shard_key="own")
    assert size() == size_before
    collection.ok("POST", "/model/switch", {})
    collection.await_model("wide")
    collection.upsert("x", shard_key="own")
    assert size() == size_before + 2 * 4 * (DIMENSIONS["wide"] - DIMENSIONS["a"])
    node.admin("verify")


@pytest.mark.parametrize("is_upsert", [False, True])
def test_a_write_does_not_follow_its_name_to_another_collection(create, node, provider, is_upsert):
    renamed, other = create(), create()
    for collection in (renamed, other):
        collection.upsert("old")
    name, payload = renamed.name, {"payload": {"text": "stall"}}
    request = ("PUT", "/points", {"points": [{"id": 0} | payload]})
    if not is_upsert:
        request = ("POST", "/points/payload", {"points": [0]} | payload)
    calls_before = provider.seen["stall"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        write = pool.submit(Collection(node, provider, name).send, *request)
        wait_until(lambda: provider.seen["stall"] > calls_before)
        for collection, new_name in ((renamed, f"{name}-old"), (other, name)):
            collection.ok("POST", "/rename", {"new_name": new_name})
            collection.name = new_name
        provider.resume.set()
        status, response = write.result()
    assert other.vectors() == vectors_of("a", "old")
    if is_upsert:
        assert status == 503, response
    else:
        assert [each["code"] for each in response["warnings"]] == ["EMBEDDING_PENDING"]
    wait_until(lambda: renamed.vectors() == vectors_of("a", "old" if is_upsert else "stall"))


def test_edits_among_points_without_a_text(create, provider):
    collection = create()
    collection.upsert(*[None] * 1_500)
    wait_until(lambda: collection.status()["textless_count"] == 1_500)
    edit = {"filter": {"must": [{"has_id": [1_499]}]}} | NEW
    collection.ok("POST", "/points/batch", {"operations": [{"set_payload": edit}] * 2})
    assert collection.vectors()[-1:] == vectors_of("a", "new")
    wait_until(lambda: collection.status()["textless_count"] == 1_499)

    provider.refuse = lambda call: (401, {})
    collection.ok("POST", "/points/payload", {"points": [0]} | NEW, ["EMBEDDING_PENDING"])
    assert collection.ok("GET", "")["status"] == "yellow"
    provider.refuse = None
    wait_until(lambda: collection.status()["embedded_count"] == 2, timeout_s=20)


def test_the_backfill_keeps_within_a_small_limit_on_requests(binary, tmp_path, provider):
    model = f'{{name: a, url: "{provider.url}", dimensions: 768}}'
    flags = ["--embedding-model", model, "--request-bytes-max", "1MiB"]
    with vectron_process.Server(binary, tmp_path / "data", tmp_path / "log", flags) as server:
        collection = Collection(server.start(), provider, "small")
        collection.ok("PUT", "", {"vectors": {}})
        points = [{"id": i, "vector": {}, "payload": {"text": str(i)}} for i in range(400)]
        collection.ok("PUT", "/points", {"points": points})
        collection.ok("PUT", "/vectors/v", {"dense": {"model": "a", "source": "text"}})
        wait_until(lambda: collection.status("v")["embedded_count"] == len(points))


def test_clones_restores_and_splits_keep_the_vectors_of_a_renamed_field(create, node, provider):
    collection = create()
    texts = [f"text {number}" for number in range(50)]
    collection.upsert(*texts)
    collection.ok("POST", "/model", {"model": "b", "keep_seconds": 3_600})
    collection.await_model("b")
    collection.take_embedded()
    name = collection.name
    collection.ok("POST", "/clone?wait=true", {"new_name": f"{name}-clone"})
    node.call("POST", "/backups?wait=true", {"name": name, "collections": [name]})
    restore = {"collection": name, "new_name": f"{name}-restored"}
    node.call("POST", f"/backups/{name}/restore?wait=true", restore)
    node.admin("reshard", "--collection", name, "--shards", "2")
    copies = [Collection(node, provider, name + suffix) for suffix in ("", "-clone", "-restored")]
    for copy in copies:
        copy.upsert(*texts[:5])
        assert copy.vectors() == vectors_of("b", *texts)
        copy.ok("POST", "/model/switch", {})
    for copy in copies:
        copy.await_model("a")
        assert copy.vectors() == vectors_of("a", *texts)
    assert collection.take_embedded() == []
    node.admin("verify")


def test_tenants_reuse_and_see_only_their_own(create, node, provider):
    collection = create(sharding_method="custom")
    collection.upsert("x", "too long", shard_key="other", warnings=["TEXTS_REJECTED"])
    own = Collection(
        node, provider, collection.name, scoped_jwt("rw", collection.name, tenant="own")
    )
    own.upsert("x")
    own.upsert("x")
    own.ok("POST", "/points/payload", {"points": [0]} | NEW)
    assert collection.take_embedded() == ["new", "x", "x"]
    assert own.ok("POST", "/points/embed", {})["rejected"] == []
    assert own.status() == {"model": "a", "source": ["text"]}
    [rejected] = collection.ok("POST", "/points/embed", {})["rejected"]
    assert (rejected["shard_key"], rejected["id"]) == ("other", 1)
    collection.ok("POST", "/model", {"model": "b"})
    collection.await_model("b")
    assert own.vectors() == vectors_of("b", "new")


def test_a_change_of_model_does_not_count_as_a_write_for_expiry(create):
    collection = create()
    collection.upsert("x")
    written_at = time.monotonic()
    collection.ok("POST", "/model", {"model": "b"})
    collection.await_model("b")
    # A rule that the point's own write has outlived, but not yet the backfill's.
    age_s = int(time.monotonic() - written_at)
    assert "would delete" in collection.error("PATCH", "", {"expiry": {"ttl_seconds": age_s + 1}})


@pytest.mark.parametrize("prefer_grpc", [False, True])
def test_qdrants_client_writes_payloads_and_searches_by_text(create, node, prefer_grpc):
    name = create({"model": "a", "source": "text"}).name
    options = {"grpc_port": node.grpc_port, "prefer_grpc": prefer_grpc, "cloud_inference": True}
    client = QdrantClient(
        node.http_url, headers={"api-key": API_KEY}, check_compatibility=False, **options
    )
    with contextlib.closing(client):
        client.upsert(name, [m.PointStruct(id=i, vector={}, payload={"text": "x"}) for i in (1, 2)])
        client.set_payload(name, {"text": "y"}, [2])
        assert client.query_points(name, m.Document(text="y", model="a"), limit=1).points[0].id == 2
        assert client.get_collection(name).points_count == 2
