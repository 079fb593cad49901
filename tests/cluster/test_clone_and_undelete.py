"""Clones, renames, drops, undeletes and purges collections."""

import collections
import concurrent.futures
import contextlib
import itertools
import json
import random
import threading
from pathlib import Path

import pytest

from vectron_tools.polling import wait_until

DIMENSION = 256  # Vectors this wide are in files that no routine compaction rewrites.
BOOKKEEPING = ("LOG", "OPTIONS", "MANIFEST")


def call(node, method, path, body=None, status=200):
    code, response = node.http(method, "/collections/" + path, body)
    assert code == status, response
    return response["result"] if code == 200 else response["status"]["error"]


def create(node, name, count=0, **settings):
    call(node, "PUT", name, {"vectors": {"size": DIMENSION, "distance": "Euclid"}, **settings})
    for first in range(0, count, 1_000):
        points = [point(i) for i in range(first, min(count, first + 1_000))]
        call(node, "PUT", f"{name}/points", {"points": points})


def point(number):
    rng = random.Random(number)
    vector = [rng.randrange(1_000) for _ in range(DIMENSION)]
    return {"id": number, "vector": vector, "payload": {"parity": number % 2}}


def count(node, name, **body):
    return call(node, "POST", f"{name}/points/count", body)["count"]


def dropped(node):
    return node.http("GET", "/dropped-collections")[1]["result"]["collections"]


def shard_files(node):
    return [path for path in (node.data_dir / "shards").rglob("*") if path.is_file()]


def has_open_shard(node):
    with contextlib.suppress(FileNotFoundError):  # A file was closed meanwhile.
        return any(
            "/shards/" in str(fd.readlink()) for fd in Path(f"/proc/{node.pid}/fd").iterdir()
        )
    return True


def shared_fraction(node):
    """Returns the part of the shards' bytes, except bookkeeping, that belongs to several shards."""
    files = [path.stat() for path in shard_files(node) if not path.name.startswith(BOOKKEEPING)]
    counts = collections.Counter(info.st_ino for info in files)
    shared = sum(info.st_size for info in files if counts[info.st_ino] > 1)
    return shared / sum(info.st_size for info in files)


@pytest.mark.parametrize("kind", ["hnsw", "ivf"])
def test_a_clone_shares_files_and_indexes_and_is_independent(cluster, run, kind):
    node = cluster.nodes[0]
    create(node, "c", 4_000, shard_number=2, hnsw_config={"kind": kind, "m": 8})
    call(node, "PUT", "c/index?wait=true", {"field_name": "parity", "field_schema": "integer"})
    call(node, "PUT", "c/vectors/added", {"dense": {"size": 2, "distance": "Dot"}})
    call(node, "PUT", "c/points/vectors", {"points": [{"id": 1, "vector": {"added": [1, 2]}}]})
    for each in cluster.nodes:
        wait_until(lambda each=each: call(each, "GET", "c")["status"] == "green")

    cloned = run("admin", "clone", "--collection", "c", "--as", "copy", "--url", node.http_url)
    assert cloned.returncode == 0, cloned.stderr

    assert min(map(shared_fraction, cluster.nodes)) > 0.9
    info, original = call(node, "GET", "copy"), call(node, "GET", "c")
    for key in ("config", "payload_schema", "points_count", "vector_indexes"):
        assert info[key] == original[key]
    # A change of the clone's settings must not disturb the field that was added to the original.
    call(node, "PATCH", "copy", {"metadata": {"a": 1}})
    call(node, "POST", "c/points/delete", {"filter": {}})
    node.client("admin", "compact", "--collection", "c")
    call(node, "PUT", "copy/points", {"points": [point(4_000)]})
    for each in cluster.nodes:
        each.kill9()
    cluster.up()
    assert (count(node, "c"), count(node, "copy")) == (0, 4_001)
    is_odd = {"must": [{"key": "parity", "match": {"value": 1}}]}
    for each in cluster.nodes:
        assert count(each, "copy", filter=is_odd) == 2_000
        hits = call(each, "POST", "copy/points/query", {"query": point(7)["vector"]})["points"]
        assert hits[0]["id"] == 7
    assert call(node, "GET", "copy/points/1")["vector"]["added"] == [1, 2]
    cluster.check_replicas()


def test_a_clone_under_writes_has_whole_batches_and_needs_only_a_majority(cluster):
    node = cluster.nodes[0]
    create(node, "c")
    stop, acknowledged = threading.Event(), [0]

    def write():
        for first in itertools.takewhile(lambda _: not stop.is_set(), itertools.count(0, 3)):
            steps = [{"upsert": {"points": [point(first + i)]}} for i in range(3)]
            request = ("POST", "/collections/c/points/batch", {"operations": steps})
            wait_until(lambda request=request: node.http(*request)[0] == 200)
            acknowledged[0] = first + 3

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        writer = pool.submit(write)
        try:
            for number in range(4):
                if number == 3:
                    cluster.nodes[2].kill9()
                least = acknowledged[0]
                job = call(node, "POST", "c/clone", {"new_name": f"copy-{number}"})
                assert bool(job["warnings"]) == (number == 3)
                assert (found := count(node, f"copy-{number}")) >= least and found % 3 == 0
        finally:
            stop.set()
        writer.result()
    cluster.nodes[2].start()
    cluster.wait_healthy()
    cluster.check_replicas()
    assert "exists" in call(node, "POST", "c/clone", {"new_name": "copy-0"}, status=409)


def test_a_write_during_a_swap_of_names_lands_in_exactly_one_collection(cluster):
    node = cluster.nodes[0]
    create(node, "a", shard_number=2)
    create(node, "b", shard_number=2)
    actions = [{"create_alias": {"alias_name": "live", "collection_name": "a"}}]
    call(node, "POST", "aliases", {"actions": actions})
    stop, numbers = threading.Event(), itertools.count(0, 4)

    def write(gateway, name):
        written = []
        while not stop.is_set():
            first = next(numbers)
            points = [point(first + i) for i in range(4)]
            code, response = gateway.http("PUT", f"/collections/{name}/points", {"points": points})
            assert code == 200 or (code, name) == (404, "a"), response
            written += [{each["id"] for each in points}] * (code == 200)
        return written

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        writers = [pool.submit(write, *args) for args in zip(cluster.nodes[1:], ["a", "live"])]
        try:
            for old, new in [("a", "spare"), ("b", "a"), ("spare", "b")] * 3:
                call(node, "POST", f"{old}/rename", {"new_name": new})
        finally:
            stop.set()
        by_name, by_alias = (writer.result() for writer in writers)

    def ids(name):
        page = call(node, "POST", f"{name}/points/scroll", {"limit": 10**5})
        return {each["id"] for each in page["points"]}

    in_a, in_b = ids("a"), ids("b")
    assert ids("live") == in_b and all(batch <= in_b for batch in by_alias)
    assert all(batch <= in_a or batch <= in_b for batch in by_name)
    assert len(in_a) + len(in_b) == 4 * (len(by_name) + len(by_alias)) > 0


def test_a_rename_gives_no_key_more_access(server):
    node = server
    create(node, "secret")
    node.client("admin", "keys", "create", "--name", "reader", "--read", "public")
    assert "'reader'" in call(node, "POST", "secret/rename", {"new_name": "public"}, status=400)
    call(node, "DELETE", "secret")
    assert "'reader'" in call(node, "POST", "secret/undelete", {"new_name": "public"}, status=400)


def test_undelete_after_a_restart_and_a_reuse_of_the_name(cluster):
    node = cluster.nodes[0]

    def admin(*arguments):
        return node.client("admin", *arguments).stdout

    create(node, "c", 500, shard_number=2)
    actions = [{"create_alias": {"alias_name": "live", "collection_name": "c"}}]
    call(node, "POST", "aliases", {"actions": actions})
    admin("drop", "--collection", "c")
    create(node, "c", 7)
    call(node, "DELETE", "c")
    create(node, "c", 1)
    assert [(each["name"], each["points_count"]) for each in dropped(node)] == [
        ("c", 500),
        ("c", 7),
    ]
    assert len(cluster.shards()) == 1
    call(node, "GET", "live", status=404)
    assert "exists" in call(node, "POST", "c/undelete", {}, status=409)
    admin("compact", "--collection", "c")  # The dropped collections' files are not stray ones.

    for each in cluster.nodes:
        each.kill9()
    cluster.up()
    first = json.loads(admin("collections", "--dropped", "--json"))["collections"][0]
    admin("undelete", "--collection", "c", "--id", str(first["id"]), "--as", "old")
    admin("rename", "--collection", "old", "--to", "older")
    assert [count(each, "live") for each in cluster.nodes] == [500] * 3
    call(node, "PUT", "older/points", {"points": [point(500)]})
    cluster.check_replicas()

    admin("purge", "--collection", "c")
    assert dropped(node) == [] and count(node, "c") == 1
    call(node, "POST", "c/undelete", {"new_name": "other"}, status=404)
    wait_until(lambda: len(list((node.data_dir / "shards").iterdir())) == 3)
    for change in (
        "drop collection c",
        "undelete collection c as old",
        "purge dropped collection c",
    ):
        assert f"{change}: done, at the request of a client at 127." in node.log()


def test_a_dropped_collection_closes_and_is_purged_when_its_time_is_up(make_server):
    node = make_server("--undelete-seconds", "4").start()
    create(node, "c", 100)
    call(node, "DELETE", "c")
    wait_until(lambda: not has_open_shard(node))
    call(node, "POST", "c/undelete", {})
    assert count(node, "c") == 100
    call(node, "DELETE", "c")
    assert shard_files(node)
    wait_until(lambda: not dropped(node) and not any((node.data_dir / "shards").iterdir()))


def test_a_collection_that_a_restore_replaced_can_be_undeleted(server):
    create(server, "c", 3)
    assert server.http("POST", "/backups", {"name": "three"})[0] == 200
    call(server, "PUT", "c/points", {"points": [point(3)]})
    assert server.http("POST", "/backups/three/restore", {"replace": True})[0] == 200
    call(server, "POST", "c/undelete", {"new_name": "four"})
    assert (count(server, "c"), count(server, "four")) == (3, 4)
