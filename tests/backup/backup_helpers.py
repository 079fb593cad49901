"""Data and requests that the backup tests share."""

import glob
import json
import random
import re
import subprocess

import pytest

from vectron_tools import vectron_process

DIMENSION = 32
UPLOADED = 'vectron_backup_transferred_bytes_total{direction="upload"}'
DOWNLOADED = 'vectron_backup_transferred_bytes_total{direction="download"}'


def ok(server, method, path, body=None):
    """Sends a request, asserts that the status is 200 and returns the `result` field."""
    status, response = server.http(method, path, body)
    assert status == 200, response
    return response["result"]


def exists(server, collection):
    return ok(server, "GET", f"/collections/{collection}/exists")["exists"]


def upsert(server, collection, ids, seed=1):
    rng = random.Random(seed)
    points = [
        {
            "id": number if number % 7 else f"00000000-0000-4000-8000-{number:012x}",
            "vector": {
                "": [rng.random() for _ in range(DIMENSION)],
                "words": {"indices": [number % 50], "values": [rng.random()]},
            },
            "payload": {"color": rng.choice(["red", "grün"]), "nested": {"n": [number, 0.5]}},
        }
        for number in ids
    ]
    ok(server, "PUT", f"/collections/{collection}/points", {"points": points})


def fill(server, collection, count=300, **settings):
    """Creates a collection that uses every feature a backup stores; returns its contents."""
    path = f"/collections/{collection}"
    vectors = {"vectors": {"size": DIMENSION, "distance": "Dot"}, "sparse_vectors": {"words": {}}}
    ok(server, "PUT", path, vectors | {"metadata": {"owner": "shop"}} | settings)
    ok(server, "PUT", f"{path}/index", {"field_name": "color", "field_schema": "keyword"})
    upsert(server, collection, range(count))
    ok(server, "POST", f"{path}/points/delete", {"points": [3, 4]})
    ok(server, "PUT", f"{path}/id-sets/team", {"ids": [1, 2, 5, 999_999]})
    state = contents(server, collection)
    assert len(state["points"]) == count - 2
    return state


def contents(server, collection):
    """Returns the state that a restore must preserve, even with a new shard or replica count."""
    path = f"/collections/{collection}"
    info = ok(server, "GET", path)
    query = {"query": [1] * DIMENSION, "params": {"exact": True}}
    query["filter"] = {"must": [{"key": "color", "match": {"value": "red"}}]}
    hits = ok(server, "POST", f"{path}/points/query", query)["points"]
    everything = {"limit": 5000, "with_vector": True}
    return {
        "points": ok(server, "POST", f"{path}/points/scroll", everything)["points"],
        "nearest": [hit["id"] for hit in hits],
        "id_set": ok(server, "POST", f"{path}/id-sets/team/scroll", {"limit": 100}),
        "indexes": {name: index["data_type"] for name, index in info["payload_schema"].items()},
        "vectors": info["config"]["params"]["vectors"],
        "metadata": info["config"]["metadata"],
    }


def run_backup(server, *args):
    """Runs `vectron backup ARGS` against `server` and returns the CompletedProcess."""
    return subprocess.run(
        [server.binary, "backup", *map(str, args), "--url", server.http_url],
        env=vectron_process.environment(),
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )


def backup(server, *args):
    """Returns the JSON output of a `vectron backup` command that must succeed."""
    completed = run_backup(server, *args, "--json")
    assert completed.returncode == 0, completed.stdout + completed.stderr
    return json.loads(completed.stdout)


def backup_names(server, *args):
    return [each["name"] for each in backup(server, "list", *args)]


def last_success(server):
    metric = r"^vectron_backup_last_success_timestamp_seconds\S* (\S+)"
    return [float(v) for v in re.findall(metric, server.http("GET", "/metrics")[1], re.MULTILINE)]


def shifted_clock(days, shifts_files=False):
    """Returns the environment of a process whose wall clock is wrong by `days`."""
    libraries = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not libraries:
        pytest.skip("needs libfaketime")
    env = {"LD_PRELOAD": libraries[0], "FAKETIME": f"{days:+}d"}
    env |= {"FAKETIME_DONT_FAKE_MONOTONIC": "1"} | ({} if shifts_files else {"NO_FAKE_STAT": "1"})
    return env if days else {}
