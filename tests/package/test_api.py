"""`client.api` reaches everything in the OpenAPI document, and the clients work like Qdrant's."""

import asyncio
import inspect
import io
import json
import keyword
import os
import pickle
import signal
import typing

import httpx
import numpy as np
import pytest
from qdrant_client import AsyncQdrantClient, QdrantClient, models

import vectron
from vectron import api, embedded
from vectron_tools import openapi
from vectron_tools.polling import wait_until

DOCUMENT = json.loads(openapi.generate())
OPERATIONS = [
    (method.upper(), path, operation)
    for path, methods in DOCUMENT["paths"].items()
    for method, operation in methods.items()
]


def resolve(node):
    if "$ref" not in node:
        return node
    *_, kind, name = node["$ref"].split("/")
    return DOCUMENT["components"][kind][name]


def forms(schema):
    """Yields the schema and all of its alternatives, including those of its items or values."""
    yield (schema := resolve(schema))
    nested = [each for key in ("oneOf", "anyOf", "allOf") for each in schema.get(key, ())]
    nested += (schema.get(key) for key in ("items", "additionalProperties"))
    for each in nested:
        if isinstance(each, dict):
            yield from forms(each)


def body_properties(operation):
    content = operation.get("requestBody", {}).get("content", {})
    schema = content.get("application/json", {}).get("schema", {})
    return {key: each for form in forms(schema) for key, each in form.get("properties", {}).items()}


def python_name(key):
    return key + "_" * keyword.iskeyword(key)


class Blocking:
    """Runs an AsyncApi's methods to completion, so that one test serves both clients."""

    def __init__(self, runner, client):
        self._runner, self._api = runner, client.api

    def __getattr__(self, name):
        async def call(*args, **kwargs):
            result = getattr(self._api, name)(*args, **kwargs)
            return [each async for each in result] if inspect.isasyncgen(result) else await result

        return lambda *args, **kwargs: self._runner.run(call(*args, **kwargs))


@pytest.fixture(params=["blocking", "async"])
def connect(request):
    """connect(url, **options) returns the `api` of either kind of client."""
    with asyncio.Runner() as runner:
        if request.param == "blocking":
            yield lambda url, **options: vectron.connect(url, **options).api
        else:
            yield lambda url, **options: Blocking(
                runner, runner.run(vectron.connect_async(url, **options))
            )


def test_every_route_and_option_can_be_sent(connect):
    requests = []

    def record(request):
        requests.append(request)
        return httpx.Response(200, content=b"{}\n")

    client = connect("http://localhost:1/prefix", transport=httpx.MockTransport(record))
    for method, path, operation in OPERATIONS:
        parameters = list(map(resolve, operation.get("parameters", ())))
        values = {each["name"]: n for n, each in enumerate(parameters, 1)}
        body = {key: f"the {key}" for key in body_properties(operation)}
        arguments = {
            python_name(key.removeprefix("Vectron-").lower()): str(n) if "-" in key else n
            for key, n in values.items()
        }
        arguments |= {python_name(key): value for key, value in body.items()}
        if is_upload := "requestBody" in operation and not body:
            arguments["file"] = io.BytesIO(b"the file")
        list(getattr(client, operation["operationId"])(**arguments))
        sent = requests.pop()
        assert (sent.method, sent.url.path) == (method, "/prefix" + path.format(**values))
        for each in parameters:
            if place := {"query": sent.url.params, "header": sent.headers}.get(each["in"], ()):
                assert place[each["name"]] == str(values[each["name"]])
            else:
                assert each["in"] == "path", each
        assert (
            sent.content == b"the file" if is_upload else json.loads(sent.content or "{}") == body
        )


def typed_dicts(annotation, enclosing=()):
    if isinstance(annotation, typing.TypeAliasType) and annotation not in enclosing:
        yield from typed_dicts(annotation.__value__, (*enclosing, annotation))
    if typing.is_typeddict(annotation):
        yield annotation
    for each in typing.get_args(annotation):
        yield from typed_dicts(each, enclosing)


def test_every_option_and_result_is_typed_and_documented():
    checked = set()

    def check(schema, annotation, where):
        for form in forms(schema):
            keys = form.get("properties", {}).keys()
            if not keys or (id(form), str(annotation)) in checked:
                continue
            checked.add((id(form), str(annotation)))
            found = [
                each for each in typed_dicts(annotation) if keys <= each.__annotations__.keys()
            ]
            assert found, f"{where} has no type with {list(keys)}"
            check_members(
                form["properties"], min(found, key=lambda each: len(each.__annotations__))
            )

    def check_members(schemas, owner, rename=str):
        hints = typing.get_type_hints(owner)
        documentation = "".join(owner.__doc__.split())
        for key, schema in schemas.items():
            assert "".join(schema.get("description", "").split()) in documentation, (owner, key)
            check(schema, hints[rename(key)], f"{owner.__name__}.{key}")
        return hints

    for _, _, operation in OPERATIONS:
        for method in (getattr(each, operation["operationId"]) for each in (api.Api, api.AsyncApi)):
            assert operation["summary"] in method.__doc__
            hints = check_members(body_properties(operation), method, python_name)
            for content in operation["responses"]["200"]["content"].values():
                check(content.get("schema", {}), hints["return"], method.__name__)


def test_features_that_qdrants_client_lacks(connect, shared_server):
    client = connect(shared_server.http_url)
    name = "100% own?"
    client.delete_collection(name)
    vectors = models.VectorParams(size=2, distance="Dot")
    client.create_collection(name, vectors=vectors, expiry={"ttl_seconds": 3600}, shard_number=1)
    index = {"type": "text", "scoring": True}
    client.create_field_index(name, field_name="text", field_schema=index, wait=True)
    point = {"id": 1, "vector": np.eye(2)[:, 0], "payload": {"text": "Volcanoes", "none": None}}
    written = client.batch_update(name, operations=[{"upsert": {"points": [point]}}], atomic=True)
    assert written["atomic"]

    query = {"text": {"query": "volcanos", "typos": True}}
    session = {"consistency": "session", "session": written["session"]}
    found = client.query_points(name, query=query, using="text", highlight=True, **session)
    assert found["result"]["points"][0]["highlights"][0]["matches"] == [[0, 9]]
    found = client.query_points(name, query=np.ones(2), params={"recall": 0.9}, explain=True)
    assert found["explanations"][0]["plan"] == "scan"
    assert client.get_point(name, 1)["result"]["payload"] == point["payload"]
    assert "vectron_" in client.metrics()

    with pytest.raises(vectron.RequestFailed, match="dimension") as raised:
        client.query_points(name, query=[1.0])
    assert raised.value.reason == raised.value.response["status"]["reason"] == "INVALID_ARGUMENT"
    with pytest.raises(ValueError, match="cannot be a name"):
        client.delete_field_index(name, "..")


def test_downloads_and_uploads_are_streamed(connect, server):
    client = connect(server.http_url)
    client.create_collection("a", sharding_method="custom")
    points = [{"id": n, "vector": {}, "payload": {"text": "\u2028" * 9000}} for n in range(9)]
    client.upsert_points("a", points=points, shard_key="acme")
    exported = [each["payload"] for each in client.export_tenant("a", "acme")]
    assert exported == [each["payload"] for each in points]
    snapshot = client.create_snapshot("a")["result"]["name"]
    file = io.BytesIO(b"".join(client.get_snapshot("a", snapshot)))
    client.recover_from_uploaded_snapshot("b", file=file)
    assert client.count_points("b")["result"]["count"] == 9
    with pytest.raises(vectron.RequestFailed, match="status 404"):
        list(client.get_snapshot("missing", snapshot))
    server.stop()
    with pytest.raises(vectron.RequestFailed) as raised:
        client.healthz()
    assert raised.value.transient and raised.value.reason is None


def test_connect_reads_the_environment_and_returns_a_qdrant_client(make_server, monkeypatch):
    server = make_server("--api-key", "k" * 32).start()
    monkeypatch.setenv("VECTRON_URL", server.http_url)
    monkeypatch.setenv("VECTRON_GRPC", server.grpc_address)
    with pytest.raises(vectron.RequestFailed, match="status 401"):
        vectron.connect().api.list_collections()
    monkeypatch.setenv("VECTRON_API_KEY", "k" * 32)
    with pickle.loads(pickle.dumps(vectron.connect(prefer_grpc=True))) as client:
        assert isinstance(client, QdrantClient) and client.create_collection("c", {})
        assert client.api.collection_exists("c")["result"]["exists"]
    monkeypatch.delenv("VECTRON_API_KEY")
    assert vectron.connect("http://[::1]:6333").grpc_address == "[::1]:6334"
    assert vectron.connect("http://other").http.client.host == "http://other"
    with pytest.raises(ValueError, match="use vectron.open"):
        vectron.connect("./data")


def test_an_async_client_of_a_directory_outlasts_a_restart_and_stops_the_server(tmp_path):
    async def run():
        async with await vectron.open_async(tmp_path) as client:
            assert isinstance(client, AsyncQdrantClient)
            await client.collection("c").add(vectors=np.eye(2), ids=[1, 2])
            pid = json.loads((tmp_path / "ports.json").read_text())["pid"]
            os.kill(pid, signal.SIGKILL)
            wait_until(lambda: not os.path.exists(f"/proc/{pid}"))
            assert (await client.api.count_points("c"))["result"]["count"] == 2
            assert (await client.query_points("c", [0, 1])).points[0].id == 2
            assert (await client.collection("c").search([1, 0]))[0].id == 1
        assert not embedded.is_served(tmp_path)

    asyncio.run(run())
