"""Import, export and migration keep each point with its tenant."""

import json
import pathlib
import re

import pytest
from data_support import rest

POLICIES = {"expiry": {"field": "until"}, "tenant_limits": {"max_points": 50}}
OWN_LIMITS = {"max_points": 5000, "read_rate_limit": 0}
SHARD_KEYS = ["2024", 7, "a/b", "empty", "z"]
POINTS = [
    {"id": point_id, "shard_key": tenant, "vector": [n], "payload": {"owner": tenant}}
    for tenant in (7, "a/b", "z")
    for n, point_id in enumerate([1, 2, 3, "x"])
]


def stored(server, name):
    body = {"limit": 99, "with_vector": True}
    return rest(server, "POST", f"/collections/{name}/points/scroll", body)["points"]


@pytest.fixture(scope="module")
def original(shared_server):
    settings = {"vectors": {"size": 1, "distance": "Dot"}, "sharding_method": "custom"}
    rest(shared_server, "PUT", "/collections/shared", settings | POLICIES | {"shard_number": 2})
    rest(shared_server, "PUT", "/collections/shared/points", {"points": POINTS})
    for tenant, ids in (("a%2Fb", [1, 9]), ("z", [2])):
        rest(
            shared_server, "PUT", f"/collections/shared/id-sets/s?shard_key={tenant}", {"ids": ids}
        )
    for key in ("2024", "empty"):
        rest(shared_server, "PUT", "/collections/shared/shards", {"shard_key": key})
    for tenant in ("a%2Fb", "new"):
        rest(shared_server, "PUT", f"/collections/shared/tenants/{tenant}/limits", OWN_LIMITS)
    return "shared"


def shard_keys(server, name):
    listed = rest(server, "GET", f"/collections/{name}/shards")["shard_keys"]
    return [each["key"] for each in listed]


@pytest.mark.parametrize("file_format", ["parquet", "jsonl", "npy"])
def test_export_and_import(tool, shared_server, original, file_format):
    tool.ok(
        "export", original, "out", "--format", file_format, "--batch-size", 5, "--part-bytes", 1
    )
    assert tool.ok("import", file_format, "out")["verified"]
    assert stored(shared_server, file_format) == POINTS
    path = f"/collections/{file_format}"
    assert rest(shared_server, "GET", path)["config"].items() >= POLICIES.items()
    sets = rest(shared_server, "GET", f"{path}/id-sets")["id_sets"]
    assert [(each["shard_key"], each["count"]) for each in sets] == [("a/b", 2), ("z", 1)]
    assert shard_keys(shared_server, file_format) == SHARD_KEYS
    limits = rest(shared_server, "GET", f"{path}/tenant-limits")["limits"]
    assert limits == {"a/b": OWN_LIMITS, "new": OWN_LIMITS}


def test_import_pauses_expiry_that_would_delete_most_points(tool, shared_server):
    rule = {"field": "until", "paused": True}
    rest(shared_server, "PUT", "/collections/due", {"vectors": {}, "expiry": rule})
    point = {"id": 1, "vector": {}, "payload": {"until": "2020-01-01"}}
    rest(shared_server, "PUT", "/collections/due/points", {"points": [point]})
    tool.ok("export", "due", "out")
    manifest = pathlib.Path("out/manifest.json")
    text, count = re.subn(r'"paused": ?true', '"paused": false', manifest.read_text())
    assert count == 1
    manifest.write_text(text)
    tool.ok("import", "due-copy", "out")
    assert rest(shared_server, "GET", "/collections/due-copy")["config"]["expiry"] == rule


def test_migrate_keeps_shard_keys(tool, shared_server, original):
    tool.ok("migrate", shared_server.http_url, original, "--rename", "copy", "--batch-size", 3)
    assert stored(shared_server, "copy") == POINTS
    assert shard_keys(shared_server, "copy") == SHARD_KEYS


def test_import_takes_the_tenant_from_a_column(tool, shared_server):
    pathlib.Path("rows.jsonl").write_text("\n".join(map(json.dumps, POINTS)))
    tool.ok("import", "rows", "rows.jsonl", "--distance", "Dot")
    assert stored(shared_server, "rows") == POINTS

    pathlib.Path("rows.csv").write_text('id,customer,vector\n1,007,"[1.5]"\n1,8,"[2.5]"\n')
    tool.ok("import", "csv", "rows.csv", "--tenant", "customer")
    assert [(p["shard_key"], p["id"]) for p in stored(shared_server, "csv")] == [("007", 1), (8, 1)]


def test_move_from_a_payload_field_to_tenants(tool, shared_server):
    rest(shared_server, "PUT", "/collections/old", {"vectors": {"size": 1, "distance": "Dot"}})
    owners = [{"owner": "a"}, {"owner": 5}, {}]
    points = [{"id": i, "vector": [1], "payload": owner} for i, owner in enumerate(owners)]
    rest(shared_server, "PUT", "/collections/old/points", {"points": points})
    tool.ok("export", "old", "out")
    assert "id 2: the tenant is None" in tool.fails("import", "new", "out", "--tenant", "owner")
    assert tool.ok("import", "new", "out", "--tenant", "owner", "--skip-bad-rows")["skipped"] == 1
    assert [(p["shard_key"], p["id"]) for p in stored(shared_server, "new")] == [(5, 1), ("a", 0)]
