"""Tests the `vectron backup` command, with a local directory as the target (backup location)."""

import json
import os
import pathlib
import re
import subprocess

import pytest
from backup_helpers import (
    DIMENSION,
    backup,
    backup_names,
    contents,
    exists,
    fill,
    last_success,
    ok,
    run_backup,
    upsert,
)

from vectron_tools import local_cluster
from vectron_tools.polling import wait_until


@pytest.fixture(scope="module")
def cluster(binary, tmp_path_factory):
    """Three nodes that share the backup target `default` and have the collection `shoes`."""
    directory = tmp_path_factory.mktemp("backup")
    cluster = local_cluster.Cluster(
        binary, directory / "nodes", [f"--backup-target=default={directory / 'target'}"]
    )
    try:
        cluster.up(3)
        cluster.target = directory / "target"
        cluster.shoes = fill(cluster.nodes[0], "shoes", 1000, shard_number=3, replication_factor=3)
        alias = {"create_alias": {"alias_name": "products", "collection_name": "shoes"}}
        ok(cluster.nodes[0], "POST", "/collections/aliases", {"actions": [alias]})
        backup(cluster.nodes[0], "create", "base")
        yield cluster
    finally:
        cluster.delete()


def test_a_cluster_is_restored_on_one_new_node(cluster, make_server):
    server = make_server(f"--backup-target=old={cluster.target}").start()
    assert backup_names(server) == []
    assert "shoes (998 points)" in run_backup(server, "list", "--target=old").stdout
    assert "Restored shoes" in run_backup(server, "restore", "base", "--target=old").stdout
    assert contents(server, "shoes") == contents(server, "products") == cluster.shoes
    upsert(server, "shoes", [5000])
    written = contents(server, "shoes")
    server.kill9()
    assert contents(server.start(), "shoes") == written != cluster.shoes


@pytest.mark.parametrize("shard_count, replica_count", [(3, 2), (1, 3), (4, 1)])
def test_restore_with_another_name_and_layout(cluster, shard_count, replica_count):
    node, name = cluster.nodes[1], f"copy{shard_count}"
    layout = (f"--shards={shard_count}", f"--replication-factor={replica_count}")
    backup(node, "restore", "base", "--as", name, *layout)
    assert contents(cluster.nodes[2], name) == cluster.shoes
    params = ok(node, "GET", f"/collections/{name}")["config"]["params"]
    assert (params["shard_number"], params["replication_factor"]) == (shard_count, replica_count)
    assert ok(node, "GET", "/collections/shoes/aliases")["aliases"] != []
    cluster.check_replicas()
    ok(node, "DELETE", f"/collections/{name}")


def test_backups_during_and_after_a_resharding_restore_the_same_points(cluster):
    node = cluster.nodes[0]
    backup(node, "restore", "base", "--as", "moving")
    ok(node, "PUT", "/collections/moving/reshard", {"shard_number": 4})
    names = []
    while not names or ok(node, "GET", "/cluster/status")["reshardings"]:
        names.append(f"moving-{len(names)}")
        backup(node, "create", names[-1], "--collection=moving")
    backup(node, "create", "moved", "--collection=moving")
    for name in {names[0], names[-1], "moved"}:
        backup(node, "restore", name, "--replace")
        assert contents(node, "moving") == cluster.shoes
    for name in [*names, "moved"]:
        backup(node, "delete", name)
    ok(node, "DELETE", "/collections/moving")


def test_a_restored_collection_survives_restarts_and_a_leader_kill(cluster):
    def check(expected):
        for node in cluster.running:
            assert contents(node, "durable") == expected

    def check_all_replicas(expected):
        cluster.wait_healthy()
        check(expected)
        cluster.check_replicas()
        verify_output = cluster.nodes[0].client("admin", "verify", "--collection", "durable").stdout
        assert verify_output.count("equal") == 9, verify_output

    backup(cluster.nodes[0], "restore", "base", "--as=durable", "--replication-factor=3")
    for node in cluster.nodes:
        node.kill9()
    cluster.up()
    check_all_replicas(cluster.shoes)

    shard = next(each for each in cluster.shards() if each["collection"] == "durable")
    cluster.node_of(shard["leader_node_id"]).kill9()
    check(cluster.shoes)
    upsert(cluster.running[0], "durable", range(990, 1020), seed=2)
    written = contents(cluster.running[0], "durable")
    assert len(written["points"]) == len(cluster.shoes["points"]) + 20
    cluster.up()
    check_all_replicas(written)

    cluster.down()
    cluster.up()
    check_all_replicas(written)
    ok(cluster.nodes[0], "DELETE", "/collections/durable")


@pytest.mark.parametrize("victim", ["coordinator", "worker"])
@pytest.mark.parametrize("kind", ["create", "restore"])
def test_job_is_atomic_when_a_node_is_killed(cluster, kind, victim):
    """The coordinator is the node that runs the job. The worker is one of the other nodes."""
    node, name = cluster.nodes[0], f"{kind}-{victim}"
    killed = node if victim == "coordinator" else cluster.nodes[1]
    if kind == "create":
        command = ("create", name, "--collection=shoes")
        job = ok(node, "POST", "/backups?wait=false", {"name": name, "collections": ["shoes"]})
    else:
        command = ("restore", "base", "--as", name)
        job = ok(node, "POST", "/backups/base/restore?wait=false", {"new_name": name})

    def poll():
        return ok(node, "GET", f"/backup-jobs/{job['id']}")

    wait_until(
        lambda: (state := poll())["done_bytes"] > 0 or "finished_at" in state, interval_s=0.005
    )
    killed.kill9()
    cluster.up()
    if killed is node:
        assert node.http("GET", f"/backup-jobs/{job['id']}")[0] == 404
    else:
        wait_until(lambda: "finished_at" in poll(), timeout_s=120)
    if not (name in backup_names(node) if kind == "create" else exists(node, name)):
        assert killed is node or poll()["error"]
        backup(node, *command)
    if kind == "create":
        backup(node, "restore", name, "--as", name, "--replication-factor=1")
    assert contents(node, name) == contents(node, "shoes") == cluster.shoes
    ok(node, "DELETE", f"/collections/{name}")


@pytest.mark.parametrize("shard_count", [2, 3], ids=["same_shard_count", "new_shard_count"])
def test_restore_after_adding_and_removing_vector_fields(server, shard_count):
    ids = range(100)

    def add(collection, name, size):
        dense = {"size": size, "distance": "Dot"}
        ok(server, "PUT", f"/collections/{collection}/vectors/{name}", {"dense": dense})

    def write(collection, name, size, ids):
        points = [{"id": i, "vector": {name: [i + 1] * size}} for i in ids]
        ok(server, "PUT", f"/collections/{collection}/points/vectors", {"points": points})

    def state(collection):
        path = f"/collections/{collection}"
        vectors = ok(server, "GET", path)["config"]["params"]["vectors"]
        nearest = {}
        for name, params in vectors.items():
            query = {"query": [1] * params["size"], "using": name, "limit": len(ids)}
            hits = ok(server, "POST", f"{path}/points/query", query | {"params": {"exact": True}})
            nearest[name] = [hit["id"] for hit in hits["points"]]
        points = ok(server, "POST", f"{path}/points/scroll", {"limit": 200, "with_vector": True})
        return {"vectors": vectors, "nearest": nearest, "points": points["points"]}

    saved = {}

    def save(name, **counts):
        saved[name] = state("c")
        assert {vector: len(hits) for vector, hits in saved[name]["nearest"].items()} == counts
        backup(server, "create", name)

    vectors = {"old": {"size": 2, "distance": "Dot"}}
    ok(server, "PUT", "/collections/c", {"vectors": vectors, "shard_number": 2})
    points = [{"id": i, "vector": {"old": [i, 1]}} for i in ids]
    ok(server, "PUT", "/collections/c/points", {"points": points})
    add("c", "new", 3)
    write("c", "new", 3, ids[:60])
    save("added", old=100, new=60)
    ok(server, "DELETE", "/collections/c/vectors/old")
    save("removed", new=60)
    add("c", "old", 4)
    write("c", "old", 4, ids[50:70])
    save("added-again", old=20, new=60)

    for name, expected in saved.items():
        backup(server, "restore", name, "--as", name, f"--shards={shard_count}")
        assert state(name) == expected

    # Vector fields can be added to and removed from a restored collection. Adding a removed field
    # again does not bring back its old vectors.
    add("removed", "old", 2)
    write("removed", "old", 2, [7])
    ok(server, "DELETE", "/collections/added/vectors/new")
    add("added", "new", 3)
    saved |= {name: state(name) for name in ("added", "removed")}
    assert saved["removed"]["nearest"]["old"] == [7]
    assert saved["added"]["nearest"]["new"] == []
    assert all(list(point["vector"]) == ["old"] for point in saved["added"]["points"])
    server.kill9()
    server.start()
    assert {name: state(name) for name in saved} == saved

    backup(server, "restore", "added-again", "--as=added", "--replace")
    assert state("added") == saved["added-again"]


def test_a_backup_without_changes_reads_almost_nothing(server):
    def bytes_read_by_backup(name):
        def total():
            return int(pathlib.Path(f"/proc/{server.process.pid}/io").read_text().split()[1])

        before = total()
        return backup(server, "create", name)["total_bytes"], total() - before

    ok(server, "PUT", "/collections/c", {"vectors": {}})
    for first in range(0, 100, 10):
        payloads = {i: {"text": os.urandom(200_000).hex()} for i in range(first, first + 10)}
        points = [{"id": i, "vector": {}, "payload": payload} for i, payload in payloads.items()]
        ok(server, "PUT", "/collections/c/points", {"points": points})
    size, read = bytes_read_by_backup("first")
    assert read > 2 * size
    # Scrubbing may read at the same time, and a file that was just stored is read once more.
    assert min(bytes_read_by_backup(f"later-{i}")[1] for i in range(3)) < size / 4


def test_incremental_backup_reuses_files_and_survives_deleting_the_first(server):
    def stored_bytes():
        return sum(path.stat().st_size for path in (server.data_dir / "backups/files").iterdir())

    before = fill(server, "shoes", 1000)
    # RocksDB may rewrite a new SST file in its last level to zero the sequence numbers. If that
    # happened between the two backups, the file could not be reused, so compact before the first.
    server.client("admin", "compact", "--collection", "shoes")
    first = backup(server, "create", "first")
    assert first["reused_bytes"] == 0
    upsert(server, "shoes", [1, 2, 2000], seed=2)
    after = contents(server, "shoes")
    second = backup(server, "create", "second")
    # The vectors are stored both in the index checkpoint and in a RocksDB file. The checkpoint has
    # changed, so this many bytes can be reused only if the RocksDB file was reused.
    assert second["reused_bytes"] > len(before["points"]) * DIMENSION * 4
    assert stored_bytes() == first["total_bytes"] + second["total_bytes"] - second["reused_bytes"]
    assert "already exists" in run_backup(server, "create", "second").stderr
    jobs = {job["id"]: job["state"] for job in backup(server, "jobs")}
    assert jobs[first["id"]] == jobs[second["id"]] == "succeeded"

    assert run_backup(server, "restore", "first").returncode == 1
    assert contents(server, "shoes") == after
    backup(server, "restore", "first", "--replace")
    assert contents(server, "shoes") == before != after
    backup(server, "delete", "first")
    backup(server, "restore", "second", "--replace")
    assert contents(server, "shoes") == after
    backup(server, "delete", "second")
    assert list((server.data_dir / "backups/files").iterdir()) == []


def test_retention_applies_only_to_backups_with_the_same_label(server):
    fill(server, "shoes", 10)
    backup(server, "create", "manual")
    for name in ("a", "b", "c"):
        backup(server, "create", name, "--label=nightly", "--keep=2")
    assert "needs a label" in run_backup(server, "create", "--keep=1").stderr
    assert backup_names(server) == ["manual", "b", "c"]


def test_the_schedule_of_a_replacement_cluster_keeps_the_last_copy(make_server, tmp_path):
    target = f"--backup-target=default={tmp_path / 'target'}"
    schedule = ("--label=nightly", "--keep=1")
    old = make_server(target, name="old").start()
    shoes = fill(old, "shoes", 10)
    assert last_success(old) == [0]
    assert "was created" in backup(old, "create", "last", *schedule)["warnings"][0]
    [time_s] = last_success(old)
    old.restart()
    wait_until(lambda: last_success(old) == [time_s] != [0], "the metric")
    old.kill9()

    new = make_server(target, name="new").start()
    assert "no collections" in backup(new, "create", "empty", *schedule)["warnings"][0]
    assert last_success(new) == [0]
    fill(new, "shoes", 6)  # The application creates its collection again.
    for name in ("a", "b"):
        assert "keeping backup 'last'" in backup(new, "create", name, *schedule)["warnings"][0]
    assert backup_names(new) == ["last", "b"]
    backup(new, "restore", "last", "--replace")
    assert contents(new, "shoes") == shoes


def test_a_target_that_was_unmounted_is_an_error(make_server, tmp_path):
    target = tmp_path / "target"
    server = make_server(f"--backup-target=default={target}").start()
    fill(server, "shoes", 10)
    backup(server, "create", "first")
    target.rename(tmp_path / "unmounted")
    assert "does not exist" in run_backup(server, "create").stderr
    target.mkdir()  # The mount point.
    assert run_backup(server, "create").returncode == 1
    assert run_backup(server.restart(), "create").returncode == 1
    assert list(target.iterdir()) == []
    (tmp_path / "unmounted").replace(target)
    backup(server, "create", "second")


def test_backups_without_points_replace_only_each_other(server):
    schedule = ("--label=nightly", "--keep=2")
    fill(server, "shoes", 10)
    for name in ("a", "b"):
        backup(server, "create", name, *schedule)
    ok(server, "DELETE", "/collections/shoes")
    ok(server, "PUT", "/collections/shoes", {"vectors": {"size": 2, "distance": "Dot"}})
    for name in ("x", "y", "z"):
        assert "no points" in backup(server, "create", name, *schedule)["warnings"][0]
    assert backup_names(server) == ["a", "b", "y", "z"]
    assert last_success(server) == [0]


def test_the_last_good_backup_is_that_of_the_worst_protected_collection(server):
    def create(name, *flags):
        backup(server, "create", name, *flags)
        return last_success(server)

    for name in ("main", "tiny"):
        fill(server, name, 10)
    server.client("admin", "compact", "--collection", "main")
    only_tiny = create("a", "--collection=tiny")
    assert create("b", "--collection=tiny") == only_tiny
    both = create("d")
    assert create("e", "--collection=tiny") == both > only_tiny

    for path in files_of(server.data_dir / "backups", "d", rb"\.sst"):
        flip_a_bit(path)
    assert run_backup(server, "verify", "d").returncode == 4
    assert last_success(server) <= only_tiny
    assert create("f") > both


def test_an_unavailable_collection_does_not_stop_the_backup_of_others(cluster):
    node = cluster.nodes[0]
    fill(node, "cache", 10, shard_number=3, replication_factor=1)
    cluster.nodes[2].kill9()
    failed = run_backup(node, "create", "partial")
    cluster.up()
    ok(node, "DELETE", "/collections/cache")
    assert failed.returncode == 1 and "collection 'cache'" in failed.stderr
    assert "cache (MISSING)" in run_backup(node, "list").stdout
    backup(node, "restore", "partial", "--collection=shoes", "--as=rest", "--replication-factor=1")
    assert contents(node, "rest") == cluster.shoes
    ok(node, "DELETE", "/collections/rest")


def flip_a_bit(path):
    data = bytearray(path.read_bytes())
    data[len(data) // 2] ^= 1
    path.write_bytes(data)


def files_of(target, name, pattern):
    """Returns the stored files of a backup whose paths in their shard match `pattern`."""
    entry = pattern + rb"\x10[\x80-\xff]*[\x00-\x7f]\x1a\x40([0-9a-f]{64})"
    hashes = re.findall(entry, (target / "manifests" / name).read_bytes())
    assert hashes
    return [target / "files" / each.decode() for each in hashes]


def test_damage_in_the_target_is_detected_and_repaired(server):
    shoes = fill(server, "shoes")
    server.client("admin", "compact", "--collection", "shoes")
    backup(server, "create", "first")
    target = server.data_dir / "backups"

    for path in files_of(target, "first", rb"(?:index/|store/OPTIONS)[\w/.-]+"):
        flip_a_bit(path)
    assert run_backup(server, "verify", "first").returncode == 4
    job = backup(server, "restore", "first", "--as=rebuilt")
    assert any("rebuilding the index" in warning for warning in job["warnings"])
    assert contents(server.restart(), "rebuilt") == shoes
    backup(server, "restore", "first", "--as=resharded", "--shards=3")

    for path in files_of(target, "first", rb"\.sst"):
        flip_a_bit(path)
    for command in (["restore", "--replace"], ["restore", "--as=copy"]):
        assert run_backup(server, *command, "first").returncode == 4
    assert contents(server, "shoes") == shoes and not exists(server, "copy")

    job = backup(server, "create", "second", "--collection=shoes")
    assert "uploading it again" in job["warnings"][0]
    backup(server, "verify", "second")
    flip_a_bit(target / "manifests/second")
    assert run_backup(server, "verify", "second").returncode == 4


def test_api_keys_are_restored_on_request_and_jobs_are_audited(make_server, tmp_path):
    audit_log = tmp_path / "audit"
    server = make_server(f"--audit-log={audit_log}").start()
    for name in ("test", "orders"):
        fill(server, name, 10)
    secret = ok(server, "PUT", "/cluster/keys/app", {"global": "manage"})["secret"]
    backup(server, "create", "plain", "--collection=test")
    backup(server, "create", "keys", "--collection=test", "--with-api-keys")
    assert secret.encode() not in (server.data_dir / "backups/manifests/keys").read_bytes()
    ok(server, "DELETE", "/cluster/keys/app")

    assert "no API keys" in run_backup(server, "restore", "plain", "--with-api-keys").stderr
    backup(server, "restore", "keys", "--as=orders", "--replace")
    assert run_backup(server, "list", f"--api-key={secret}").returncode == 1
    backup(server, "restore", "keys", "--as=copy", "--with-api-keys")
    assert backup_names(server, f"--api-key={secret}") == ["plain", "keys"]

    server.stop()
    records = [json.loads(line) for line in audit_log.read_text().splitlines()]

    def outcomes(text):
        return sorted(each["outcome"] for each in records if text in each.get("subject", ""))

    assert outcomes("restore backup plain") == ["INVALID_ARGUMENT", "QUEUED"]
    assert outcomes("replace collection orders") == outcomes("restore API key app") == ["OK"]


def test_unusable_targets_fail_cleanly(make_server, tmp_path):
    (tmp_path / "blocked").write_text("not a directory")
    [port] = local_cluster.free_ports(1)
    server = make_server(
        f"--backup-target=blocked={tmp_path / 'blocked/backups'}",
        f"--backup-target=down=s3://bucket?endpoint=http://127.0.0.1:{port}",
        env={"AWS_ACCESS_KEY_ID": "user", "AWS_SECRET_ACCESS_KEY": "hunter2"},
    ).start()
    shoes = fill(server, "shoes", 10)
    for target, exit_code in (("blocked", 1), ("down", 1), ("unknown", 2)):
        completed = run_backup(server, "create", "first", "--target", target)
        assert completed.returncode == exit_code and target in completed.stderr, completed.stderr
        assert "hunter2" not in completed.stderr + server.log()
    assert run_backup(server, "create", "../escape").returncode == 2
    assert contents(server, "shoes") == shoes
    (tmp_path / "blocked").unlink()
    assert "does not exist" in run_backup(server, "create", "--target=blocked").stderr
    (tmp_path / "blocked/backups").mkdir(parents=True)
    backup(server, "create", "first", "--target=blocked")


def test_backup_to_full_target_fails_and_is_not_listed(make_server, tmp_path):
    target = tmp_path / "small"
    target.mkdir()
    script = 'mount -t tmpfs -o size=192k tmpfs "$0" && exec "$@"'
    launcher = ["unshare", "--map-root-user", "--mount", "sh", "-c", script, str(target)]
    if subprocess.run([*launcher, "true"], capture_output=True, check=False).returncode != 0:
        pytest.skip("cannot mount a file system in a user namespace")
    server = make_server(f"--backup-target=default={target}")
    server.launcher = launcher
    fill(server.start(), "large", 2000)
    fill(server, "small", 10)
    status, response = server.http("POST", "/backups", {"name": "first"})
    assert (status, response["status"]["reason"]) == (507, "DISK_FULL"), response
    assert backup_names(server) == []
    backup(server, "create", "first", "--collection=small")


def test_the_command_sends_its_api_key(make_server):
    server = make_server(
        "--api-key=manage-key-0123456789", "--read-only-api-key=read-key-0123456789"
    ).start()
    assert run_backup(server, "list").returncode == 1
    assert run_backup(server, "list", "--api-key=read-key-0123456789").returncode == 1
    assert backup_names(server, "--api-key=manage-key-0123456789") == []
