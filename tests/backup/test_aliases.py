"""An application that knows its collection only by the alias `items` backs it up and restores it."""

import httpx
import pytest
from backup_helpers import backup, contents, exists, fill, ok, run_backup
from qdrant_client import QdrantClient


def point_alias(server, collection):
    actions = [{"create_alias": {"alias_name": "items", "collection_name": collection}}]
    if exists(server, "items"):
        actions.insert(0, {"delete_alias": {"alias_name": "items"}})
    ok(server, "POST", "/collections/aliases", {"actions": actions})


def empty(server):
    ok(server, "POST", "/collections/items/points/delete", {"filter": {}})


@pytest.fixture
def items(server):
    state = fill(server, "v1", 20)
    point_alias(server, "v1")
    return state


def test_a_backup_is_restored_through_an_alias(server, items):
    newer = fill(server, "v2", 30)
    backup(server, "create", "one")
    empty(server)
    assert "already exists" in run_backup(server, "restore", "one", "--collection=items").stderr
    backup(server, "restore", "one", "--collection=items", "--replace")
    assert contents(server, "items") == items

    point_alias(server, "v2")
    job = backup(server, "restore", "one", "--collection=items", "--replace")
    assert job["collections"] == ["v2"] and contents(server, "items") == items
    backup(server, "restore", "one", "--collection=v2", "--as=items", "--replace")
    assert contents(server, "items") == newer

    for name in ("v1", "v2"):
        ok(server, "DELETE", f"/collections/{name}")
    assert backup(server, "restore", "one", "--collection=items")["collections"] == ["v1"]
    assert contents(server, "items") == items


def test_an_alias_that_is_newer_than_the_backup(server):
    first, second = fill(server, "items", 20), fill(server, "v2", 30)
    backup(server, "create", "one")
    ok(server, "DELETE", "/collections/items")
    point_alias(server, "v2")
    assert "one at a time" in run_backup(server, "restore", "one", "--replace").stderr
    backup(server, "restore", "one", "--collection=items", "--replace")
    assert contents(server, "v2") == first

    alias = {"create_alias": {"alias_name": "other", "collection_name": "v2"}}
    ok(server, "POST", "/collections/aliases", {"actions": [alias]})
    backup(server, "restore", "one", "--collection=other", "--replace")
    assert contents(server, "other") == second


def test_snapshots_through_an_alias_that_moves_and_disappears(server, items):
    path = "/collections/items/snapshots"
    snapshot = ok(server, "POST", path)
    empty(server)
    ok(server, "PUT", f"{path}/recover", {"location": snapshot["name"]})
    assert contents(server, "v1") == items

    fill(server, "v2", 30)
    point_alias(server, "v2")
    assert ok(server, "GET", path) == [snapshot]
    assert ok(server, "GET", "/collections/v2/snapshots") == []
    archive = httpx.get(f"{server.http_url}{path}/{snapshot['name']}").content
    httpx.post(f"{server.http_url}{path}/upload", content=archive, timeout=60).raise_for_status()
    assert contents(server, "v2") == items

    ok(server, "DELETE", "/collections/v2")
    client = QdrantClient(
        server.http_url, grpc_port=server.grpc_port, prefer_grpc=True, check_compatibility=False
    )
    assert [each.name for each in client.list_snapshots("items")] == [snapshot["name"]]
    client.delete_snapshot("items", snapshot["name"])
    assert ok(server, "GET", "/collections/v1/snapshots") == []
