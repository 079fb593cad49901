"""An export reads one state of a shard, through whichever node, or it fails visibly."""

import contextlib
import http.client
import json
import urllib.request

import pytest

PATH = "/collections/docs"
IDS = list(range(1024))
# Together, the points exceed the sockets' buffers, so an export waits for its reader.
PADDING = "x" * 24_000


def create(node, **settings):
    vectors = {"size": 1, "distance": "Dot"}
    node.call("PUT", PATH, {"vectors": vectors, "sharding_method": "custom", **settings})
    points = [{"id": i, "vector": [1], "payload": {"text": PADDING, "revision": 0}} for i in IDS]
    node.call("PUT", f"{PATH}/points", {"points": points, "shard_key": "acme"})


def set_revision(node, revision):
    body = {"points": [IDS[0], IDS[-1]], "payload": {"revision": revision}, "shard_key": "acme"}
    node.call("POST", f"{PATH}/points/payload", body)


@contextlib.contextmanager
def export(node):
    """Begins an export, and yields a function that ends it and returns the points' revisions."""
    with urllib.request.urlopen(f"{node.http_url}{PATH}/tenants/acme/export", timeout=60) as body:
        yield lambda: [json.loads(line)["payload"]["revision"] for line in body.read().splitlines()]


def test_export_ignores_later_writes_and_fails_if_its_view_is_lost(cluster):
    first = cluster.nodes[0]
    create(first, replication_factor=2)  # One node reads from another.
    for revision, node in enumerate(cluster.nodes):
        with export(node) as finish:
            set_revision(first, revision + 1)
            assert finish() == [revision, *[0] * (len(IDS) - 2), revision]

    for command in (["compact"], ["reshard", "--shards", "2"]):
        with export(first) as finish:
            set_revision(first, 9)
            first.admin(*command, "--collection", "docs")
            with pytest.raises(http.client.IncompleteRead):
                finish()
