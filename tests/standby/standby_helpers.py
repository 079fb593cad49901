"""What the tests of the change feed and of the standby share."""

import json

from vectron_tools.polling import wait_until

VECTORS = {"size": 2, "distance": "Euclid"}


def create(server, name="docs", **settings):
    server.call("PUT", f"/collections/{name}", {"vectors": VECTORS, **settings})


def upsert(server, ids, name="docs", value=0, **more):
    points = [{"id": i, "vector": [i, value], "payload": {"value": value}} for i in ids]
    server.call("PUT", f"/collections/{name}/points", {"points": points, **more})


def key_of(point):
    return (point["shard_key"], point["id"]) if "shard_key" in point else point["id"]


def scroll(server, name="docs", **more):
    """Returns all points by their keys, or None if the collection does not exist."""
    body = {"limit": 100_000, "with_vector": True, **more}
    status, response = server.http("POST", f"/collections/{name}/points/scroll", body)
    if status == 503 and "replaced during the request" in response["status"]["error"]:
        return scroll(server, name, **more)
    assert status in (200, 404), response
    return {key_of(p): p for p in response["result"]["points"]} if status == 200 else None


def reshard(server, count, name="docs"):
    server.client("admin", "reshard", collection=name, shards=count)


def reason_of(answer):
    status, response = answer
    return status, response["status"]["reason"] if status != 200 else None


def standby_command(server, *arguments, **flags):
    """Returns the JSON output of `vectron standby ARGUMENTS`."""
    return json.loads(server.client("standby", *arguments, "--json", **flags).stdout)


def await_equal(standby, primary, name="docs"):
    wait_until(lambda: scroll(standby, name) == scroll(primary, name), f"equal copies of {name}")
