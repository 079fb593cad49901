"""Tests which files a backup has, which nodes copy them, and how interrupted jobs continue."""

import contextlib
import hashlib
import os
import random
import secrets
import time

import pytest
from backup_helpers import (
    DOWNLOADED,
    UPLOADED,
    backup,
    backup_names,
    contents,
    exists,
    fill,
    ok,
    run_backup,
)

from vectron_tools import local_cluster
from vectron_tools.polling import wait_until

SLOW = "--backup-bytes-per-second-max=400KiB"


def index_files(server):
    paths = [path for path in server.data_dir.glob("shards/**/index/*") if path.suffix]
    return {hashlib.sha256(path.read_bytes()).hexdigest(): path.suffix for path in paths}


def hidden_collections(server):
    names = {
        group.get("collection") or "" for group in ok(server, "GET", "/cluster/status")["groups"]
    }
    return {name for name in names if name.startswith(".restore-")}


def start_job(server, path, body):
    """Returns a function that returns the state of the job."""
    job = ok(server, "POST", f"{path}?wait=false", body)
    return lambda: ok(server, "GET", f"/backup-jobs/{job['id']}")


def test_a_restore_builds_no_index(make_server, tmp_path):
    rng = random.Random(1)
    path = "/collections/c"
    target = f"--backup-target=default={tmp_path / 'target'}"

    def write(server, ids):
        points = [
            {
                "id": i,
                "vector": {
                    "": [rng.gauss(0, 1) for _ in range(16)],
                    "words": {"indices": [i % 50], "values": [rng.random()]},
                },
                "payload": {
                    "text": f"common word{i % 20} rare{i}",
                    "any": [i % 3, i / 4, True, None, "2020-01-02", {"lat": i % 90, "lon": 1}],
                },
            }
            for i in ids
        ]
        ok(server, "PUT", f"{path}/points", {"points": points})

    def answers(server):
        queries = [
            {"query": [1] * 16},
            {"query": {"indices": [7], "values": [1]}, "using": "words"},
            {"filter": {"must": [{"key": "text", "match": {"text": "word7"}}]}},
            {"filter": {"must": [{"key": "any", "range": {"gt": 300, "lt": 310}}]}},
        ]
        results = [ok(server, "POST", f"{path}/points/query", each) for each in queries]
        ids = [[hit["id"] for hit in result["points"]] for result in results]
        assert all(len(each) == 10 for each in ids)
        return ids

    source = make_server(target, name="source").start()
    settings = {"vectors": {"size": 16, "distance": "Dot"}, "sparse_vectors": {"words": {}}}
    ok(source, "PUT", path, settings | {"hnsw_config": {"kind": "ivf"}})
    for name, schema in (("text", "text"), ("any", "float")):
        ok(source, "PUT", f"{path}/index", {"field_name": name, "field_schema": schema})
    write(source, range(2_000))
    # The points' numbers now have gaps, and another order than their ids.
    write(source, range(0, 2_000, 7))
    ok(source, "POST", f"{path}/points/delete", {"points": list(range(0, 2_000, 11))})
    source.admin("compact", "--collection=c")
    wait_until(lambda: ok(source, "GET", path)["status"] == "green")
    expected = answers(source)
    backup(source, "create", "first")
    stored = {each.name for each in (tmp_path / "target/files").iterdir()}
    index_bytes = sum(
        (tmp_path / "target/files" / each).stat().st_size
        for each in stored & {*index_files(source)}
    )
    assert backup(source, "create", "second")["reused_bytes"] > index_bytes > 0

    restored = make_server(target, name="restored").start()
    assert backup(restored, "restore", "first")["warnings"] == []
    assert answers(restored) == expected
    assert restored.plans("c", query=[1] * 16) == {"ivf"}
    restored.stop()  # This would save the indexes that it has built.
    files = index_files(restored)
    assert files.keys() <= stored
    assert sorted(files.values()).count(".postings") >= 3 and ".ivf" in files.values()
    assert "index again" not in restored.log()

    # The indexes go on from where they were.
    write(restored.start(), [5_007])
    restored.kill9()
    only = {"filter": {"must": [{"key": "text", "match": {"text": "rare5007"}}]}}
    assert ok(restored.start(), "POST", f"{path}/points/count", only)["count"] == 1
    restored.admin("verify")


def test_a_node_that_is_too_small_for_the_graph_builds_only_an_ivf_index(make_server, tmp_path):
    np = pytest.importorskip("numpy")
    path = "/collections/c"
    target = f"--backup-target=default={tmp_path / 'target'}"
    rng = np.random.default_rng(0)
    rows = np.rint(rng.standard_normal((6_000, 8)) @ rng.standard_normal((8, 4096))).astype(int)
    large = make_server(target, "--memory-limit-bytes=4GiB", name="large").start()
    settings = {"quantization_config": "Disabled", "hnsw_config": {"m": 4, "ef_construct": 8}}
    ok(large, "PUT", path, {"vectors": {"size": 4096, "distance": "Euclid"}} | settings)
    ok(large, "PUT", f"{path}/index", {"field_name": "n", "field_schema": "integer"})
    for first in range(0, len(rows), 500):
        ids = list(range(first, first + 500))
        batch = {"ids": ids, "vectors": rows[ids].tolist(), "payloads": [{"n": i} for i in ids]}
        ok(large, "PUT", f"{path}/points", {"batch": batch})
    backup(large, "create", "first")
    postings = {each for each, suffix in index_files(large).items() if suffix == ".postings"}
    assert ok(large, "GET", path)["vector_indexes"][""]["kind"] == "hnsw"
    large.kill9()

    small = make_server(target, "--memory-limit-bytes=128MiB", name="small").start()
    start_job(small, "/backups/first/restore", {})
    small.wait_for_log("rebuilding it as ivf")
    small.kill9()
    # A crash during the build loses none of the files that have arrived.
    job = backup(small.start(), "restore", "first")
    assert job["reused_bytes"] > 0.9 * job["total_bytes"]
    assert ok(small, "GET", path)["vector_indexes"][""]["kind"] == "ivf"
    hits = ok(small, "POST", f"{path}/points/query", {"query": rows[77].tolist()})["points"]
    assert hits[0]["id"] == 77
    small.stop()
    assert postings and postings <= index_files(small).keys()


@pytest.fixture(scope="module")
def cluster(binary, tmp_path_factory):
    """Three nodes with the collection `shoes`. Only the first has the target `own`.

    The key file of `rotating` has changed since the other two started.
    """
    directory = tmp_path_factory.mktemp("transfers")
    for name in ("keys", "rotated"):
        (directory / name).write_text(secrets.token_hex(32))
    cluster = local_cluster.Cluster(
        binary,
        directory / "nodes",
        [
            f"--backup-target=shared={directory}/shared",
            f"--backup-target=encrypted={directory}/encrypted?key_file={directory}/keys",
            f"--backup-target=rotating={directory}/rotating?key_file={directory}/rotated",
        ],
        node_args=[[f"--backup-target=own={directory / 'own'}"]],
    )
    with contextlib.ExitStack() as stack:
        stack.callback(cluster.delete)
        cluster.up(3)
        (directory / "rotated").write_text(secrets.token_hex(32))
        cluster.nodes[0].restart()
        cluster.shoes = fill(cluster.nodes[0], "shoes", 900, shard_number=3, replication_factor=3)
        yield cluster


@pytest.mark.parametrize("target", ["shared", "encrypted", "rotating", "own", "default"])
def test_workers_copy_their_files_if_they_have_the_target(cluster, target):
    def run(metric, *command):
        """Returns the nodes that have accessed the target's files."""
        before = [node.metric(metric) for node in cluster.nodes]
        job = backup(cluster.nodes[0], *command, f"--target={target}")
        assert job["done_bytes"] == job["total_bytes"] > 0
        assert not any("relaying" in warning for warning in job["warnings"])
        return [node.metric(metric) > count for node, count in zip(cluster.nodes, before)]

    is_direct = target in ("shared", "encrypted")
    expected = [True, is_direct, is_direct]
    assert run(UPLOADED, "create", "first", "--collection=shoes") == expected
    assert run(DOWNLOADED, "restore", "first", "--as=copy", "--replication-factor=1") == expected
    assert contents(cluster.nodes[1], "copy") == cluster.shoes
    ok(cluster.nodes[0], "DELETE", "/collections/copy")


def fill_with_files(server, **settings):
    """Gives each shard of the collection `c` many files of similar size. Returns its points."""
    ok(server, "PUT", "/collections/c", {"vectors": {}} | settings)
    for first in range(0, 120, 20):
        ids = range(first, first + 20)
        points = [{"id": i, "vector": {}, "payload": {"x": os.urandom(6_000).hex()}} for i in ids]
        ok(server, "PUT", "/collections/c/points", {"points": points})
        backup(server, "create", f"flush-{first}", "--target=scratch")
    return points_of(server, "c")


def points_of(server, collection):
    return ok(server, "POST", f"/collections/{collection}/points/scroll", {"limit": 200})["points"]


@pytest.fixture
def targets(tmp_path):
    for name in ("default", "scratch"):
        (tmp_path / name).mkdir()
    return [f"--backup-target={name}={tmp_path / name}" for name in ("default", "scratch")]


def test_a_backup_keeps_to_its_bandwidth_and_continues_after_a_crash(
    make_server, targets, tmp_path
):
    def stored_files():
        paths = (tmp_path / "default/files").glob("[0-9a-f]*")
        return {path.name: path.stat().st_ino for path in paths if path.stat().st_size > 50_000}

    server = make_server(*targets).start()
    points = fill_with_files(server)
    server.stop()
    server = make_server(*targets, SLOW).start()
    begin = time.monotonic()
    start_job(server, "/backups", {"name": "first"})
    wait_until(lambda: len(stored_files()) >= 2, interval_s=0.02)
    assert server.metric(UPLOADED) < 400 * 1024 * (time.monotonic() - begin + 0.5)
    server.kill9()
    uploaded = stored_files()

    server = make_server(*targets).start()
    assert backup_names(server) == []
    # This is what happens once the lock of the crashed job has expired, and makes the next job
    # collect the garbage.
    [lock] = (tmp_path / "default/locks").glob("shared-*")
    lock.rename(lock.with_name("garbage-crash"))
    ok(server, "PUT", "/collections/other", {"vectors": {}})
    backup(server, "create", "other", "--collection=other")
    assert not list((tmp_path / "default/locks").glob("garbage-crash"))

    job = backup(server, "create", "first", "--collection=c")
    assert job["reused_bytes"] > 50_000 * len(uploaded)
    assert uploaded.items() < stored_files().items()
    backup(server, "restore", "first", "--as=copy")
    assert points_of(server, "copy") == points
    for name in ("first", "other"):
        backup(server, "delete", name)
    assert not [path for path in (tmp_path / "default").glob("*/*") if path.is_file()]


def test_a_restore_continues_after_a_crash_within_a_shard(make_server, targets):
    source = make_server(*targets, name="source").start()
    points = fill_with_files(source, shard_number=2)
    size = backup(source, "create", "first")["total_bytes"]
    source.kill9()

    server = make_server(*targets, SLOW).start()
    job = start_job(server, "/backups/first/restore", {})
    received = server.data_dir / "shards-transfers/received"
    wait_until(lambda: job()["done_shards"] == 1, interval_s=0.02)
    shard_bytes = job()["done_bytes"]
    wait_until(lambda: list(received.glob("*/*")), interval_s=0.02)
    server.kill9()
    received_bytes = sum(path.stat().st_size for path in received.glob("*/*"))

    server = make_server(*targets).start()
    assert not exists(server, "c") and len(hidden_collections(server)) == 1
    resumed = backup(server, "restore", "first")
    assert size > resumed["reused_bytes"] > max(shard_bytes * 0.9, received_bytes + size / 4)
    assert server.metric(DOWNLOADED) == size - resumed["reused_bytes"]
    assert points_of(server, "c") == points
    assert not hidden_collections(server) and not list(received.iterdir())


def test_a_restore_skips_the_batch_that_it_has_published(make_server, targets):
    source = make_server(*targets, name="source").start()
    points = fill_with_files(source)
    for number in range(32):
        ok(source, "PUT", f"/collections/a{number:02}", {"vectors": {}})
    backup(source, "create", "first")
    source.kill9()

    server = make_server(*targets, "--backup-bytes-per-second-max=700KiB").start()
    start_job(server, "/backups/first/restore", {})
    wait_until(lambda: exists(server, "a31") and hidden_collections(server), interval_s=0.02)
    server.kill9()
    server = make_server(*targets).start()
    job = backup(server, "restore", "first")
    assert points_of(server, "c") == points
    assert job["collections"] == ["c"] and "skipping 32" in job["warnings"][0]


def test_an_unwanted_restore_leaves_nothing(make_server, targets):
    source = make_server(*targets, name="source").start()
    fill_with_files(source)
    backup(source, "create", "first")
    source.kill9()
    server = make_server(*targets, SLOW).start()

    def received():
        return list(server.data_dir.glob("shards-transfers/received/*/*"))

    job = start_job(server, "/backups/first/restore", {})
    wait_until(received, interval_s=0.02)
    assert run_backup(server, "cancel", job()["id"]).returncode == 0
    wait_until(lambda: not hidden_collections(server) and not received())

    # A shutdown keeps the work, until the operator drops it.
    start_job(server, "/backups/first/restore", {})
    wait_until(received, interval_s=0.02)
    [hidden] = hidden_collections(server.restart())
    assert received() and f"drop the hidden collection '{hidden}'" in server.log()
    ok(server, "DELETE", f"/collections/{hidden}")
    wait_until(lambda: not hidden_collections(server) and not received())


def test_another_node_continues_the_restore_of_a_crashed_one(
    binary, make_server, targets, tmp_path
):
    source = make_server(*targets, name="source").start()
    points = fill_with_files(source, shard_number=3)
    size = backup(source, "create", "first")["total_bytes"]
    source.kill9()
    slow = ["--backup-bytes-per-second-max=100KiB"]
    cluster = local_cluster.Cluster(binary, tmp_path / "nodes", targets, node_args=[slow])
    with contextlib.ExitStack() as stack:
        stack.callback(cluster.delete)
        first, second, third = cluster.up(3).nodes
        job = start_job(first, "/backups/first/restore", {"replication_factor": 3})
        # The slow node does not hold up the others.
        wait_until(lambda: job()["done_shards"] == 2, interval_s=0.02)
        first.kill9()
        before = [node.metric(DOWNLOADED) for node in (second, third)]
        cluster.up()
        resumed = backup(second, "restore", "first", "--replication-factor=3")
        assert resumed["reused_bytes"] >= sum(before) > size / 3
        assert [node.metric(DOWNLOADED) for node in (second, third)] == before
        assert points_of(third, "c") == points
        cluster.wait_healthy()
        cluster.check_replicas()
