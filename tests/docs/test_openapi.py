"""Sends every example in openapi.json to a server and validates the request and the response."""

import contextlib
import json

import jsonschema
import pytest
from fake_provider import FakeProvider

from vectron_tools import openapi, vectron_process

PATH_PARAMETERS = {
    "collection_name": "shoes",
    "id": 1,
    "name": "team-a",
    "field_name": "color",
    "key_name": "storefront",
    "node_id": 1,
    "shard_id": 16,
    "file": "index.html",
    "vector_name": "extra",
    "tenant": "acme",
}
# These operations need several nodes, so they are skipped here. The web console's tests
# (tests/console) run them on a cluster.
CLUSTER_OPERATIONS = {"drain_node", "move_replica"}


def convert_nullable(node):
    """Rewrites OpenAPI 3.0's `nullable` as JSON Schema."""
    return {"anyOf": [node, {"type": "null"}]} if node.pop("nullable", False) else node


DOCUMENT = openapi.generate()
SPEC = json.loads(DOCUMENT, object_hook=convert_nullable)
TENANT_OPERATIONS = ("create_shard_key", "set_tenant_limits", "list_shard_keys", "list_tenants")
TENANT_OPERATIONS += ("list_tenant_limits",)
TENANT_OPERATIONS += ("get_tenant", "export_tenant", "delete_tenant", "delete_shard_key")
DROPPED_OPERATIONS = ("list_dropped_collections", "undelete_collection", "purge_collection")
MODEL_OPERATIONS = ("embed_points", "change_model", "get_collection", "switch_model")
MODEL_OPERATIONS += ("cancel_model_change",)
KEY_OPERATIONS = ("create_api_key", "list_api_keys", "revoke_api_key")
OPERATIONS = {
    operation["operationId"]: (method.upper(), path.format(**PATH_PARAMETERS), operation)
    for path, methods in SPEC["paths"].items()
    for method, operation in methods.items()
    # Backup and snapshot operations depend on each other, so tests/backup checks them in order.
    if operation["tags"][0] not in ("Backups", "Snapshots")
}


def validate(value, content):
    [media_type] = content.values()
    schema = media_type["schema"] | {"components": SPEC["components"]}
    jsonschema.Draft7Validator(schema).validate(value)


def send_example(server, operation_id):
    method, path, operation = OPERATIONS[operation_id]
    body = None
    if "requestBody" in operation:
        body = operation["requestBody"]["content"]["application/json"]["example"]
        validate(body, operation["requestBody"]["content"])
    status, response = server.http(method, path, body)
    assert status == 200, response
    validate(response, operation["responses"]["200"]["content"])
    return response


@pytest.fixture
def shoes(shared_server):
    """A server with a fresh copy of the example collection."""
    for operation_id in ("delete_collection", "create_collection", "upsert_points", "put_id_set"):
        send_example(shared_server, operation_id)
    return shared_server


@pytest.mark.parametrize(
    "operation_id",
    sorted(
        OPERATIONS.keys()
        - {"create_collection", *KEY_OPERATIONS, *CLUSTER_OPERATIONS, *TENANT_OPERATIONS}
        - {*DROPPED_OPERATIONS, *MODEL_OPERATIONS}
        | {"get_collection"}
    ),
)
def test_example(shoes, operation_id):
    send_example(shoes, operation_id)


@pytest.mark.parametrize("operation_id", DROPPED_OPERATIONS)
def test_examples_for_a_dropped_collection(shoes, operation_id):
    send_example(shoes, "delete_collection")
    send_example(shoes, operation_id)


def test_tenant_examples(shared_server):
    send_example(shared_server, "delete_collection")
    settings = {"vectors": {"size": 1, "distance": "Dot"}, "sharding_method": "custom"}
    assert shared_server.http("PUT", "/collections/shoes", settings)[0] == 200
    points = {"points": [{"id": 1, "vector": [1]}], "shard_key": "acme"}
    assert shared_server.http("PUT", "/collections/shoes/points", points)[0] == 200
    for operation_id in (*TENANT_OPERATIONS, "get_collection"):
        send_example(shared_server, operation_id)


def test_model_examples(binary, tmp_path):
    with contextlib.closing(FakeProvider()) as provider:
        flags = ["--embedding-model", f"*={provider.url}"]
        with vectron_process.Server(binary, tmp_path / "data", tmp_path / "log", flags) as server:
            server.start()
            server.call("PUT", "/collections/shoes", {"vectors": {"model": "m", "source": "text"}})
            points = [{"id": 1, "payload": {"text": "too long"}}]
            server.call("PUT", "/collections/shoes/points", {"points": points})
            for operation_id in MODEL_OPERATIONS:
                send_example(server, operation_id)


def test_api_key_examples(shared_server):
    created, listed, _ = (send_example(shared_server, name)["result"] for name in KEY_OPERATIONS)
    assert listed["keys"] == [created["key"]]


def test_query_examples_find_the_expected_points(shoes):
    def ids(result):
        return [hit["id"] for hit in result["points"]]

    assert ids(send_example(shoes, "query_points")["result"]) == [3, 1]
    nearest, in_set, next_page = send_example(shoes, "query_batch_points")["result"]
    assert (ids(nearest), ids(in_set), ids(next_page)) == ([1, 3, 2], [1, 2], [2])


def test_server_serves_the_generated_document(shared_server):
    assert shared_server.http("GET", "/openapi.json") == (200, json.loads(DOCUMENT))


def test_error_response(shared_server):
    status, response = shared_server.http("GET", "/collections/missing")
    assert status == 404
    validate(response, SPEC["components"]["responses"]["Error"]["content"])
