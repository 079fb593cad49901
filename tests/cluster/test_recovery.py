"""Recovery commands use the best copy of a shard, and `admin status` names the next one."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest
from disk_faults import damage_file, files_of_kind
from test_placement_recovery import spawn_with

from vectron_tools import ROOT, vectron_process
from vectron_tools.polling import wait_until

PATH = "/collections/c"
POINT_COUNT = 300
TRANSIENT = (OSError, vectron_process.ServerFailed)


def create(node, **settings):
    node.call("PUT", PATH, {"vectors": {"size": 2, "distance": "Dot"}, **settings})


def write(node, ids=range(POINT_COUNT)):
    points = [{"id": i, "vector": [i, 1], "payload": {"text": os.urandom(500).hex()}} for i in ids]
    node.call("PUT", f"{PATH}/points", {"points": points})


def read(node):
    """Returns the ids of all points, as soon as the collection serves."""

    def scroll():
        return node.call("POST", f"{PATH}/points/scroll?timeout=2", {"limit": 1_000})

    return {each["id"] for each in wait_until(scroll, "a scroll", ignore=TRANSIENT)["points"]}


def advice(node, pattern):
    """Waits until `admin status` prints a match of `pattern`, and returns its group as words."""

    def find():
        return re.search(pattern, node.client("admin", "status").stdout)

    return wait_until(find, pattern, interval_s=0.3, ignore=TRANSIENT)[1].split()


def recover_shard(node):
    """Runs the command that `admin status` names. Returns its preview and its outcome."""
    command = advice(node, r"`vectron (admin recover-shard --shard \d+)`")

    def preview():
        text = node.client(*command, check=False).stderr
        return "--accept-data-loss" in text and text

    text = wait_until(preview, "the preview", interval_s=0.3)
    return text, node.client(*command, "--accept-data-loss", check=False, timeout_s=60)


def export(directory, *flags):
    """Runs `vectron export`, and returns the ids in its files."""
    command = [sys.executable, "-m", "vectron", "export", "c", directory, "--format=jsonl", *flags]
    subprocess.run(command, check=True, cwd=ROOT / "python", timeout=120)
    lines = (line for path in directory.glob("points-*") for line in path.read_text().splitlines())
    return {json.loads(line)["id"] for line in lines}


@pytest.fixture
def salvage(run):
    def call(node, *flags):
        return run("admin", "salvage", "--data-dir", node.data_dir, "--accept-data-loss", *flags)

    return call


def damage_log(node):
    """Damages every large record of the Raft log, which are those with points."""
    path = files_of_kind(node.data_dir, "log")[0]
    data = bytearray(path.read_bytes())
    for offset in range(50_000, len(data), 50_000):
        data[offset] ^= 1
    path.write_bytes(data)


def test_shards_of_a_split_are_salvaged(make_cluster, salvage, tmp_path):
    (node,) = make_cluster(1).nodes
    create(node, shard_number=1)
    write(node)
    node.client("admin", "reshard", collection="c", shards=2)
    node.kill9()
    shutil.copytree(node.data_dir, tmp_path / "split")

    def salvage_after(*damages):
        shutil.rmtree(node.data_dir)
        shutil.copytree(tmp_path / "split", node.data_dir)
        for damage in damages:
            damage(node)
        salvaged = salvage(node)
        assert salvaged.returncode == 0, salvaged
        found = read(node.start())
        write(node, range(1_000, 1_010))
        node.kill9()
        return found, salvaged.stdout

    def delete_stores(node):
        for path in node.data_dir.glob("shards/*/state-*"):
            shutil.rmtree(path)

    # When the split ends, both the stores and the log have every point.
    assert salvage_after(damage_log)[0] == set(range(POINT_COUNT))
    assert salvage_after(delete_stores)[0] == set(range(POINT_COUNT))
    found, report = salvage_after(damage_log, delete_stores)
    assert not found and "an unknown number are LOST" in report


def test_salvage_finds_the_shards_of_a_split_that_only_the_lost_log_had(make_cluster, salvage):
    (node,) = make_cluster(1).nodes
    create(node, shard_number=1)
    write(node)
    (source,) = node.data_dir.glob("shards/shard-*")
    node.call("PUT", f"{PATH}/reshard", {"shard_number": 2})
    wait_until(lambda: not source.exists(), "the deletion of the source", interval_s=0.005)
    node.kill9()
    shutil.rmtree(node.data_dir / "raft")
    assert salvage(node).returncode == 0
    assert read(node.start()) == set(range(POINT_COUNT))


def test_salvage_names_the_shards_that_its_map_lacks(
    make_cluster, salvage, binary, tmp_path, monkeypatch
):
    (node,) = make_cluster(1).nodes
    node.stop()
    old_map = (node.data_dir / "map").read_bytes()
    create(node.start(), shard_number=1)
    write(node)
    node.stop()
    for name in ("raft", "placement"):
        shutil.rmtree(node.data_dir / name)
    (node.data_dir / "map").write_bytes(old_map)
    (replica,) = re.findall(r"`vectron export .* --data-dir (.+)`", salvage(node).stdout)
    monkeypatch.setenv("VECTRON_BINARY", str(binary))
    assert export(tmp_path / "export", "--data-dir", replica) == set(range(POINT_COUNT))


def test_salvage_without_a_catalog_says_why_it_cannot_use_a_shard(make_cluster, salvage):
    (node,) = make_cluster(1).nodes
    create(node, shard_number=1)
    node.stop()
    for pattern in ("raft", "placement", "shards/*/state-*"):
        for path in node.data_dir.glob(pattern):
            shutil.rmtree(path)
    (node.data_dir / "map").unlink()
    assert "--abandon-peers" in salvage(node).stderr
    assert "its descriptor is lost" in salvage(node, "--abandon-peers").stdout
    assert node.start().call("GET", "/collections")["collections"] == []


def test_entries_after_a_lost_batch_of_a_split_are_salvaged(make_cluster, salvage):
    (node,) = make_cluster(1).nodes
    create(node, shard_number=2)
    count = 200  # From 256 KiB on, the new shard would truncate its log at any moment.
    write(node, range(count))
    node.client("admin", "reshard", collection="c", shards=1)
    write(node, [count])
    node.kill9()
    for path in node.data_dir.glob("shards/*/state-*"):
        shutil.rmtree(path)
    log = files_of_kind(node.data_dir, "log")[0]
    data = bytearray(log.read_bytes())
    data[-60_000] ^= 1  # The log ends with the points of two sources, of 100 KB each.
    log.write_bytes(data)
    assert "are LOST, starting at entry" in salvage(node).stdout
    found = read(node.start())
    assert count in found and len(found) < count


def test_interrupted_split_finishes_after_a_salvage(make_cluster, salvage):
    (node,) = make_cluster(1).nodes
    create(node, shard_number=1)
    write(node)
    node.restart()  # flushes the store
    log = files_of_kind(node.data_dir, "log")[0]
    size = log.stat().st_size
    node.call("PUT", f"{PATH}/reshard", {"shard_number": 2})
    wait_until(lambda: log.stat().st_size > size + 100_000, "the first batch", interval_s=0)
    node.kill9()
    damage_log(node)
    assert salvage(node).returncode == 0
    node.start().client("admin", "reshard", collection="c", shards=2, timeout_s=60)
    assert read(node) == set(range(POINT_COUNT))


@pytest.mark.parametrize(
    ("kind", "is_read_replica_lost"), [("table", False), ("log", False), ("table", True)]
)
def test_damaged_voter_is_salvaged_only_without_a_read_replica(
    make_cluster, salvage, kind, is_read_replica_lost
):
    cluster = make_cluster(1)
    (voter,) = cluster.nodes
    create(voter, shard_number=1, read_replicas=1)
    reader = cluster.add()
    write(voter)
    voter.client("admin", "read-replicas", collection="c", count=1)
    voter.client("admin", "compact", collection="c")
    voter.stop()
    damage_file(files_of_kind(voter.data_dir, kind)[0], "flipped", None)
    salvaged = salvage(voter)
    assert "left unchanged because it has a read replica on node 2" in salvaged.stdout, salvaged
    assert salvaged.returncode == (0 if kind == "log" else 2)  # The catalog needs its log too.

    if is_read_replica_lost:
        reader.kill9()
    voter.start()
    voter.client("admin", "verify", check=False, timeout=2)  # finds the damage
    preview, recovered = recover_shard(voter)
    assert "replica on node 1: cannot serve" in preview
    if not is_read_replica_lost:
        assert f"read replica on node 2: running, has {POINT_COUNT} points" in preview
        assert recovered.returncode == 0, recovered
        assert read(voter) == set(range(POINT_COUNT))
        wait_until(lambda: any(voter.data_dir.glob("quarantine/*-shard-*")), "the quarantine")
        return
    assert recovered.returncode != 0 and "admin salvage" in recovered.stderr, recovered
    assert advice(voter, r"stop node (\d+), and run `vectron admin salvage") == ["1"]
    voter.stop()
    assert salvage(voter).returncode == 0
    assert len(read(voter.start())) > POINT_COUNT * 0.9


def test_lost_shard_is_replaced_and_its_points_can_come_back(
    make_cluster, binary, tmp_path, monkeypatch
):
    cluster = make_cluster(1)
    (first,) = cluster.nodes
    second = cluster.add()
    create(first, shard_number=2, replication_factor=1)
    write(first)
    first.call("PUT", f"{PATH}/id-sets/all", {"ids": list(range(POINT_COUNT))})
    second.stop()
    preview, recovered = recover_shard(first)
    assert "replaced by an empty shard" in preview and recovered.returncode == 0, recovered
    kept = read(first)
    assert 0 < len(kept) < POINT_COUNT

    second.spawn()
    assert second.wait_exit() != 0  # It was removed.
    monkeypatch.setenv("VECTRON_BINARY", str(binary))
    assert export(tmp_path / "export", "--data-dir", second.data_dir) == (
        set(range(POINT_COUNT)) - kept
    )
    write(first)
    assert read(first) == set(range(POINT_COUNT))


@pytest.mark.parametrize("is_damaged", [False, True])
def test_replica_that_returns_after_a_recovery_keeps_its_writes(
    make_cluster, is_damaged, binary, tmp_path, monkeypatch
):
    cluster = make_cluster(1)
    (first,) = cluster.nodes
    second, third = (cluster.add(args=["--roles=worker,gateway"]) for _ in range(2))
    create(first, shard_number=1, replication_factor=3)
    write(first, [0])
    cluster.check_replicas()
    first.kill9()
    write(second)
    second.kill9()
    third.kill9()
    assert recover_shard(first.start())[1].returncode == 0
    assert read(first) == {0}

    if is_damaged:  # Its writes are only in its log.
        damage_file(files_of_kind(second.data_dir, "store_manifest")[0], "flipped", None)
    second.spawn()
    (kept,) = wait_until(lambda: list(second.data_dir.glob("quarantine/*-shard-*")), "quarantine")
    monkeypatch.setenv("VECTRON_BINARY", str(binary))
    assert export(tmp_path / "export", "--data-dir", kept) == set(range(POINT_COUNT))


@pytest.mark.parametrize(
    ("node_count", "lost", "is_flushed"),
    [
        (3, [], False),
        (3, ["placement", "map", "identity*", "raft"], True),
        (1, ["placement", "map", "raft"], True),
    ],
)
def test_export_reads_a_stopped_node(
    make_cluster, binary, tmp_path, monkeypatch, node_count, lost, is_flushed
):
    cluster = make_cluster(node_count)
    node = cluster.nodes[0]
    create(node, shard_number=2)
    write(node)
    cluster.check_replicas()
    for each in cluster.nodes:
        each.stop() if is_flushed else each.kill9()
    for path in (path for pattern in lost for path in list(node.data_dir.glob(pattern))):
        shutil.rmtree(path) if path.is_dir() else path.unlink()

    def contents():
        paths = (path for name in ("shards", "raft") for path in (node.data_dir / name).rglob("*"))
        return {path: hash(path.read_bytes()) for path in paths if path.suffix in (".sst", ".log")}

    before = contents()
    monkeypatch.setenv("VECTRON_BINARY", str(binary))
    assert export(tmp_path / "export", "--data-dir", node.data_dir) == set(range(POINT_COUNT))
    assert contents() == before and not any(tmp_path.glob("vectron-rescue-*"))


@pytest.mark.parametrize("is_offline", [False, True])
def test_survivor_of_two_nodes_is_recovered(make_cluster, salvage, is_offline):
    cluster = make_cluster(1)
    (first,) = cluster.nodes
    second = cluster.add()
    create(first, shard_number=1, replication_factor=2)
    write(first)
    cluster.check_replicas()
    first.kill9()
    if is_offline:
        second.stop()
        for _ in range(2):  # Repeating it is safe.
            salvaged = salvage(second, "--abandon-peers")
            assert salvaged.returncode == 0, salvaged
        second.start()
    else:
        flags = advice(second, r"`(--recover-placement .*?)`")
        second.stop()
        spawn_with(second, [*flags, "--accept-data-loss"])
        second.wait_ports()
        assert recover_shard(second)[1].returncode == 0
    assert read(second) == set(range(POINT_COUNT))


def test_workers_outlive_the_only_placement_member(make_cluster, tmp_path):
    roles = [["--roles=placement,gateway"], *[["--roles=worker,gateway"]] * 2]
    first, *workers = make_cluster(3, node_args=roles).nodes
    create(first, shard_number=2, replication_factor=1)
    for worker in workers:
        write(worker)
    first.kill9()
    survivor, other = workers
    addresses = ("--url", survivor.http_url, "--grpc", survivor.grpc_address)
    assert export(tmp_path / "export", *addresses) == set(range(POINT_COUNT))

    flags = advice(survivor, r"`(--recover-placement .*?)`")
    survivor.stop()
    spawn_with(survivor, flags)
    assert survivor.wait_exit() == 2 and "nothing was changed" in survivor.log()
    spawn_with(survivor, [*flags, "--accept-data-loss"])
    survivor.wait_ready()
    assert read(survivor) == set(range(POINT_COUNT))
    body = {"vectors": {"size": 2, "distance": "Dot"}, "replication_factor": 2}
    wait_until(lambda: other.http("PUT", "/collections/new", body)[0] in (200, 409))
    survivor.restart()
    assert read(survivor) == set(range(POINT_COUNT))


def test_export_salvages_a_damaged_block_of_a_single_node(
    make_cluster, binary, tmp_path, monkeypatch
):
    (node,) = make_cluster(1).nodes
    create(node, shard_number=1)
    write(node)
    node.client("admin", "compact", collection="c")
    node.stop()
    damage_file(files_of_kind(node.data_dir, "table")[0], "flipped", None)
    monkeypatch.setenv("VECTRON_BINARY", str(binary))
    found = export(tmp_path / "export", "--data-dir", node.data_dir)
    assert POINT_COUNT * 0.9 < len(found) < POINT_COUNT
