"""A node with a damaged disk loses no acknowledged write silently, and does not harm its cluster.

The matrix applies every damage to every kind of file, on a leader, a follower and a single node.
`make test` runs a sample of it, and `make test-disk-faults` all of it.
"""

import hashlib
import http.client
import itertools
import os
import shutil
import uuid

import pytest
from disk_faults import (
    DAMAGES,
    FILE_KINDS,
    STORE,
    FailingDisk,
    damage_file,
    files_of_kind,
    pretend_reboot,
)

from vectron_tools import local_cluster, vectron_process
from vectron_tools.polling import wait_until

POINTS = "/collections/c/points"
DIMENSION = 64  # large enough that vectors are stored in blob files
STORED_COUNT = 600
INDEX = {"field_name": "text", "field_schema": "keyword"}
TRANSIENT = (AssertionError, OSError, http.client.HTTPException, vectron_process.ServerFailed)

SAMPLE = [
    ("leader", "blob", "unreadable"),
    ("follower", "catalog", "flipped"),
    ("single", "log", "flipped"),
    ("single", "table", "flipped"),
    ("single", "index_postings", "flipped"),
    ("single", "catalog", "deleted"),
    ("single", "identity", "deleted"),
    ("single", "store_identity", "unreadable"),
    ("single", "generation", "zeroed"),
    ("single", "format", "truncated"),
]
MATRIX = itertools.product(("leader", "follower", "single"), FILE_KINDS, DAMAGES)
CASES = list(MATRIX) if os.environ.get("VECTRON_DISK_FAULTS") == "all" else SAMPLE
# A single node repairs or ignores damage to these files. Damage to others may need a salvage.
REDUNDANT_KINDS = set(FILE_KINDS) - {
    *("log", "watermark", "catalog", "replica_cluster", "replica_current"),
    *("table", "blob", "store_manifest", "store_current"),
}
# The stored points that a salvage must keep, if not all. The largest table holds all payloads, in
# blocks of about 35 points, and the blob file all vectors, in records of about 300 bytes.
KEPT_MIN = {
    ("table", "flipped"): STORED_COUNT - 2 * 40,
    ("table", "truncated"): STORED_COUNT // 2 - 40,
    ("blob", "flipped"): STORED_COUNT - 1,
    ("blob", "truncated"): STORED_COUNT // 2 - 10,
    ("blob", "zeroed"): STORED_COUNT - 4,
    **dict.fromkeys(itertools.product(("table", "blob"), ("deleted", "unreadable")), 0),
}


def point_id(i):
    return (i, str(uuid.UUID(int=i)), f"doc#{i}")[i % 3]


def point(i):
    text = hashlib.shake_128(str(i).encode()).hexdigest(100)
    vector = [100_001.0 + i + j for j in range(DIMENSION)]  # needs 32 bits per component
    return {"id": point_id(i), "vector": vector, "payload": {"i": i, "text": text}}


def request(node, method, path, body=None):
    code, response = node.http(method, path, body)
    assert code == 200, response
    return response["result"]


def eventually(action, what):
    """Repeats `action` until it does not raise, and returns its result."""
    return wait_until(lambda: [action()], what, interval_s=0.2, ignore=TRANSIENT)[0]


class Scenario:
    """A cluster with one shard, and a record of the points that it has acknowledged."""

    def __init__(self, cluster, disks):
        self.cluster = cluster
        self.disks = disks
        self.ids = set()
        self._next_id = itertools.count()
        eventually(self._create_collection, "the collection")

    def _create_collection(self):
        # On a busy machine, an election can leave the outcome of an earlier attempt unknown.
        vectors = {"size": DIMENSION, "distance": "Euclid", "hnsw_config": {"ef_construct": 8}}
        body = {"vectors": vectors, "shard_number": 1}
        code, response = self.cluster.nodes[0].http("PUT", "/collections/c", body)
        assert code in (200, 409), response

    def write(self, node, count=1):
        ids = list(itertools.islice(self._next_id, count))
        body = {"points": [point(i) for i in ids]}
        eventually(lambda: request(node, "PUT", POINTS, body), "a write")
        self.ids.update(ids)

    def fill_store(self):
        """Writes points, and leaves them only in the stores by truncating the Raft logs."""
        first = self.cluster.nodes[0]
        index = {"field_name": "i", "field_schema": "integer"}
        eventually(lambda: request(first, "PUT", "/collections/c/index", index), "the index")
        self.write(first, STORED_COUNT + 1)
        request(first, "POST", f"{POINTS}/delete", {"points": [0]})
        self.ids.remove(0)
        first.client("admin", "compact", "--collection", "c")

    def read(self, node):
        """Returns the numbers of all points, after checking their content and the indexes."""
        body = {"limit": 10_000, "with_payload": True, "with_vector": True}
        points = request(node, "POST", f"{POINTS}/scroll", body)["points"]
        for found in points:
            expected = point(found["payload"]["i"])
            assert {key: found[key] for key in expected} == expected
        search = {"query": point(0)["vector"], "params": {"exact": True}}
        for query in (search, {"filter": {"must": [{"key": "i", "range": {"gte": 0}}]}}):
            hits = request(node, "POST", f"{POINTS}/query", {**query, "limit": 10_000})["points"]
            assert {hit["id"] for hit in hits} == {found["id"] for found in points}
        return {found["payload"]["i"] for found in points}

    def make_leader(self, node):
        node_id = request(node, "GET", "/cluster")["peer_id"]
        shard_id = self.cluster.shards()[0]["shard_id"]
        command = ("admin", "transfer-leader", "--shard", shard_id, "--to", node_id)
        eventually(lambda: node.client(*command), "the leadership transfer")

    def check_repaired(self, victim):
        """Checks that the cluster heals by itself, and then needs `victim` for a quorum."""
        other, third = (node for node in self.cluster.nodes if node is not victim)

        def check_healthy():
            assert victim.http("GET", "/readyz")[0] == 200
            other.client("admin", "verify")  # reads all stored points
            status = other.admin("status", "--check")
            assert len(status["placement"]["replicas"]) == 3

        eventually(check_healthy, "the repair")
        third.kill9()
        self.write(victim)
        assert eventually(lambda: self.read(victim), "a read") == self.ids
        eventually(lambda: request(victim, "PUT", "/collections/c/index", INDEX), "the catalog")


@pytest.fixture
def make_scenario(binary, tmp_path, tmp_path_factory):
    cluster = local_cluster.Cluster(binary, tmp_path / "cluster")
    disks = {}

    def make(node_count):
        for node in cluster.create(node_count):
            disks[node] = FailingDisk(node, tmp_path_factory.getbasetemp())
        return Scenario(cluster.up(), disks)

    yield make
    for node, disk in disks.items():
        print(f"{node.name}:\n{node.log_tail()}")  # shown if the test fails
        disk.heal()
    cluster.delete()


def create_all_files(scenario, node):
    """Leaves `node` running, with points in its store, in a checkpoint and only in its log."""
    scenario.fill_store()
    node.restart()
    for _ in range(10):
        scenario.write(node, 5)


def test_matrix_covers_every_file(make_scenario):
    scenario = make_scenario(1)
    (node,) = scenario.cluster.nodes
    create_all_files(scenario, node)
    node.kill9()
    kinds = {kind: files_of_kind(node.data_dir, kind) for kind in FILE_KINDS}
    assert [kind for kind, files in kinds.items() if not files] == []
    files = {path for path in node.data_dir.rglob("*") if path.is_file() and path.stat().st_size}
    unknown = files - set(itertools.chain(*kinds.values()))
    assert not unknown, unknown


@pytest.mark.parametrize(
    ("role", "kind", "damage"), [case for case in CASES if case[0] != "single"]
)
def test_damaged_file_is_repaired_from_peers(make_scenario, role, kind, damage):
    """A leader's file is damaged while it runs, and a follower's while it is down."""
    scenario = make_scenario(3)
    victim, other, _ = scenario.cluster.nodes
    create_all_files(scenario, victim)
    scenario.make_leader(victim if role == "leader" else other)
    if role == "follower":
        victim.kill9()
    damage_file(files_of_kind(victim.data_dir, kind)[0], damage, scenario.disks[victim])
    scenario.write(other)
    assert eventually(lambda: scenario.read(other), "a read") == scenario.ids
    victim.kill9()
    victim.spawn()
    scenario.check_repaired(victim)
    assert not (kind.startswith("index") and (victim.data_dir / "quarantine").exists())


@pytest.mark.parametrize("kind", ["index_vectors", "index_postings"])
def test_unreadable_index_stops_neither_backups_nor_snapshots(make_scenario, run, kind):
    scenario = make_scenario(1)
    (node,) = scenario.cluster.nodes
    scenario.fill_store()
    node.restart()
    damage_file(files_of_kind(node.data_dir, kind)[0], "unreadable", scenario.disks[node])
    assert run("backup", "create", "first", "--url", node.http_url).returncode == 0
    other = scenario.cluster.add()
    request(node, "PATCH", "/collections/c", {"params": {"replication_factor": 2}})
    scenario.cluster.wait_healthy(replica_count=2)
    scenario.make_leader(other)
    assert scenario.read(other) == scenario.ids
    assert "leaving out an index" in node.log()


@pytest.mark.parametrize("damage", DAMAGES if CASES is not SAMPLE else ["flipped"])
def test_summary_of_an_unloaded_shard_is_redundant(make_scenario, damage):
    scenario = make_scenario(1)
    (node,) = scenario.cluster.nodes
    scenario.fill_store()

    def stop_with_summary():  # A shard that is still indexing writes none.
        node.stop()
        paths = list(node.data_dir.glob("shards/*/*/SUMMARY"))
        return paths or not node.start()

    (path,) = wait_until(stop_with_summary, interval_s=1)
    damage_file(path, damage, scenario.disks[node])
    assert start_and_verify(node) is None
    assert scenario.read(node) == scenario.ids


def test_log_damaged_after_an_interrupted_first_start_is_replaced(make_scenario):
    scenario = make_scenario(3)
    other, _, victim = scenario.cluster.nodes
    scenario.write(other)
    victim.wipe()
    scenario.disks[victim].fail_syncs(".log")
    with pytest.raises(vectron_process.ServerFailed):
        victim.start()
    damage_file(files_of_kind(victim.data_dir, "log")[0], "flipped", None)
    victim.spawn()
    scenario.check_repaired(victim)


def start_and_verify(node):
    """Returns None if the node starts and has intact data, and otherwise its complaint."""
    try:
        node.start()
    except vectron_process.ServerFailed:
        assert node.process.poll() == 4, node.log_tail()
        return node.log().splitlines()[-1]
    verified = node.client("admin", "verify", check=False)
    if verified.returncode == 0:
        return None
    wait_until(lambda: node.client("admin", "status", "--check", check=False).returncode == 1)
    return node.client("admin", "status").stdout


@pytest.mark.parametrize(("kind", "damage"), [case[1:] for case in CASES if case[0] == "single"])
def test_single_node_recovers_or_is_salvaged(make_scenario, run, kind, damage):
    scenario = make_scenario(1)
    (node,) = scenario.cluster.nodes
    create_all_files(scenario, node)
    node.kill9()
    path = files_of_kind(node.data_dir, kind)[0]
    damage_file(path, damage, scenario.disks[node])
    complaint = start_and_verify(node)
    if complaint is None:
        assert scenario.read(node) == scenario.ids
        if kind.startswith("index") and (kind, damage) != ("index_manifest", "deleted"):
            assert path.name in node.log(), "the damage was not noticed"
        return
    assert kind not in REDUNDANT_KINDS, complaint
    node.kill9()

    salvage = ("admin", "salvage", "--data-dir", node.data_dir)
    preview = run(*salvage, env=node.env)
    assert preview.returncode == 2 and "--accept-data-loss" in preview.stderr, preview
    assert not (node.data_dir / "quarantine").exists()
    salvaged = run(*salvage, "--accept-data-loss", env=node.env)
    assert salvaged.returncode == 0 and salvaged.stdout.startswith(preview.stdout), salvaged
    assert path.exists() or damage == "deleted" or any((node.data_dir / "quarantine").iterdir())
    assert run(*salvage, env=node.env).stdout.startswith("Nothing needs salvage")

    assert start_and_verify(node) is None
    found = scenario.read(node)
    print(salvaged.stdout, f"{len(found)} of {len(scenario.ids)} points were kept")
    shard_report = next((line for line in salvaged.stdout.splitlines() if "of 'c'" in line), "")
    assert found == scenario.ids or "LOST" in shard_report
    assert found <= scenario.ids
    stored = {i for i in found if i <= STORED_COUNT}
    assert len(stored) >= KEPT_MIN.get((kind, damage), STORED_COUNT)
    assert kind == "log" or found - stored == {i for i in scenario.ids if i > STORED_COUNT}
    scenario.write(node)
    node.restart()
    assert scenario.read(node) == found | {max(scenario.ids)}


def test_salvage_keeps_intact_points_and_admits_outdated_ones(make_scenario, run, tmp_path):
    """Damages each table of a store in which newer tables delete points of older ones."""
    scenario = make_scenario(1)
    (node,) = scenario.cluster.nodes
    scenario.fill_store()
    request(node, "PUT", "/collections/c/id-sets/team", {"ids": [3, 6]})
    scenario.write(node, 5)
    request(node, "POST", f"{POINTS}/delete", {"points": [point_id(1)]})
    scenario.ids.remove(1)
    node.stop()
    shutil.copytree(node.data_dir, tmp_path / "intact")

    def salvage(paths, damage):
        shutil.rmtree(node.data_dir)
        shutil.copytree(tmp_path / "intact", node.data_dir)
        for path in paths:
            damage_file(path, damage, None)
        report = run("admin", "salvage", "--data-dir", node.data_dir, "--accept-data-loss").stdout
        assert "Salvaged" in report
        found = scenario.read(node.start())
        team = node.http("POST", "/collections/c/id-sets/team/scroll", {"limit": 9})
        node.kill9()
        assert (found == scenario.ids and team[0] == 200) or "LOST" in report
        assert found <= scenario.ids or "earlier state" in report
        return found, report

    tables = files_of_kind(node.data_dir, "table")
    for paths, damage in (
        (tables, "zeroed"),  # They lose their footers and the names of their column families.
        (files_of_kind(node.data_dir, "store_manifest"), "deleted"),
        ([node.data_dir / "identity", node.data_dir / "identity.copy"], "deleted"),
        ([node.data_dir / "identity", node.data_dir / "identity.copy"], "flipped"),
    ):
        found, report = salvage(paths, damage)
        assert found == scenario.ids and (paths is tables or "LOST" not in report), report
    for path in tables[1:]:  # The largest one holds the only copy of most payloads.
        assert salvage([path], "deleted")[0] >= set(range(2, STORED_COUNT + 1))


@pytest.mark.parametrize("other_fault", [None, "crash", "lost log"])
def test_salvage_finds_the_flushes_that_a_manifest_has_lost(
    make_scenario, run, tmp_path, other_fault
):
    """To RocksDB, their files look like the remains of a crash."""
    scenario = make_scenario(1)
    (node,) = scenario.cluster.nodes
    scenario.write(node)
    node.stop()
    (store,) = node.data_dir.glob(STORE)
    shutil.copytree(store, tmp_path / "earlier")
    scenario.write(node.start(), 2_000)
    wait_until(lambda: node.metric("vectron_shard_log_entries") > 0)
    assert run("backup", "create", "flush", "--url", node.http_url).returncode == 0
    wait_until(lambda: node.metric("vectron_shard_log_entries") == 0, "the truncation")
    request(node, "PUT", "/collections/syncs-the-log", {"vectors": {}})
    node.kill9() if other_fault == "crash" else node.stop()
    # The earlier manifest needs its tables, which a compaction may have replaced.
    files_of_kind(node.data_dir, "store_manifest")[0].unlink()
    shutil.copytree(tmp_path / "earlier", store, dirs_exist_ok=True)

    if other_fault == "lost log":
        for path in files_of_kind(node.data_dir, "log"):
            path.unlink()
    else:
        assert start_and_verify(node) is not None
        assert "is at log index" in node.log()
        node.kill9()
    report = run("admin", "salvage", "--data-dir", node.data_dir, "--accept-data-loss").stdout
    assert scenario.read(node.start()) == scenario.ids, report


def test_salvage_finds_the_identity_of_a_node_with_peers(make_scenario, run):
    scenario = make_scenario(3)
    victim = scenario.cluster.nodes[1]
    scenario.write(victim)
    scenario.make_leader(victim)
    victim.kill9()
    for name in ("identity", "identity.copy"):
        (victim.data_dir / name).unlink()
    salvaged = run("admin", "salvage", "--data-dir", victim.data_dir, "--accept-data-loss")
    assert salvaged.returncode == 0 and "LOST" not in salvaged.stdout, salvaged
    victim.spawn()
    scenario.check_repaired(victim)


def test_node_that_lost_its_log_tail_does_not_elect_a_lagging_replica(make_scenario):
    scenario = make_scenario(3)
    intact, lagging, damaged = scenario.cluster.nodes
    scenario.write(intact)
    lagging.kill9()
    for _ in range(20):
        scenario.write(intact)
    intact.pause()
    damaged.kill9()
    intact.kill9()
    damage_file(files_of_kind(damaged.data_dir, "log")[0], "zeroed", None)
    lagging.spawn()
    damaged.spawn()
    wait_until(lambda: "raft log" in str(damaged.http("GET", "/readyz")), ignore=OSError)
    assert not (damaged.data_dir / "quarantine").exists(), "the log may be the last copy"
    intact.spawn()
    scenario.check_repaired(damaged)
    assert [path.name for path in (damaged.data_dir / "quarantine").iterdir()] == ["000001-raft"]
    assert "vectron_quarantine_entries 1" in damaged.http("GET", "/metrics")[1]


@pytest.mark.parametrize("is_reboot_seen", [True, False])
def test_disk_that_drops_synced_records_without_a_trace(make_scenario, is_reboot_seen):
    scenario = make_scenario(3)
    intact, lagging, forgetful = scenario.cluster.nodes
    scenario.write(intact)
    assert eventually(lambda: scenario.read(forgetful), "a read") == scenario.ids
    lagging.kill9()
    scenario.write(intact)
    kept_ids = set(scenario.ids)
    # The watermark is read first, so that it does not lie beyond the end of the log.
    files = [forgetful.data_dir / "raft/SYNCED", *files_of_kind(forgetful.data_dir, "log")]
    earlier = {path: path.read_bytes() for path in files}
    for _ in range(5):
        scenario.write(intact)
    intact.pause()
    forgetful.kill9()
    intact.kill9()
    for path, content in earlier.items():
        path.write_bytes(content)
    if is_reboot_seen:
        pretend_reboot(forgetful.data_dir)
    lagging.spawn()
    forgetful.spawn()
    if is_reboot_seen:
        wait_until(lambda: "the machine restarted" in forgetful.log())
        for node in (lagging, forgetful):
            node.wait_ports()
        code, response = lagging.http("POST", f"{POINTS}/scroll?timeout=3", {})
        assert code != 200, response
    else:  # the writes are lost, but not silently, and the node that has them does not hang
        scenario.ids = kept_ids
        assert eventually(lambda: scenario.read(lagging), "a read") == kept_ids
    intact.spawn()
    if not is_reboot_seen:
        wait_until(lambda: any(intact.data_dir.glob("quarantine/*-shard-*")), "the replacement")
        assert "a disk has lost acknowledged entries" in intact.log()
    scenario.check_repaired(intact)


def test_node_whose_disk_keeps_failing_gets_no_replicas(make_scenario, tmp_path):
    scenario = make_scenario(3)
    cluster = scenario.cluster
    other = cluster.nodes[0]
    victim = cluster.add()  # not in the placement group, so it will be in no group at all
    disk = scenario.disks[victim] = FailingDisk(victim, tmp_path)
    victim.restart()
    victim_id = request(victim, "GET", "/cluster")["peer_id"]
    request(other, "PATCH", "/collections/c", {"params": {"replication_factor": 4}})
    cluster.wait_healthy(replica_count=4)

    def hosts():
        return {replica["node_id"] for shard in cluster.shards() for replica in shard["replicas"]}

    scenario.write(other, 10)
    request(other, "POST", f"{POINTS}/delete", {"points": [point_id(1)]})
    scenario.ids.remove(1)
    disk.fail_writes("shards")
    other.client("admin", "compact", "--collection", "c", check=False)
    wait_until(lambda: victim_id not in hosts(), "the replacement")
    body = {"vectors": {"size": 2, "distance": "Dot"}, "shard_number": 8, "replication_factor": 1}
    request(other, "PUT", "/collections/new", body)
    assert victim_id not in hosts()
    status = other.client("admin", "status", "--check", check=False)
    assert status.returncode == 1, status
    assert f"node {victim_id} has a full, stalled or failing disk" in status.stdout
    # Both are refreshed periodically.
    wait_until(lambda: "the disk is failing" in str(victim.http("GET", "/readyz")))
    wait_until(lambda: "vectron_disk_failing 1" in victim.http("GET", "/metrics")[1])

    disk.heal()
    wait_until(lambda: victim_id in hosts(), "a new replica")
    assert eventually(lambda: scenario.read(victim), "a read") == scenario.ids


def test_failed_syncs_are_recovered_in_place(make_scenario):
    scenario = make_scenario(1)
    (node,) = scenario.cluster.nodes
    disk = scenario.disks[node]
    scenario.write(node)
    disk.fail_syncs(".log")
    scenario.write(node)
    assert disk.pending_sync_failures == 0
    request(node, "POST", f"{POINTS}/delete", {"points": [0]})
    disk.fail_syncs(".sst")
    node.client("admin", "compact", "--collection", "c", check=False)
    assert disk.pending_sync_failures == 0
    scenario.write(node)
    assert scenario.read(node) == {1, 2}
    assert not (node.data_dir / "quarantine").exists()


def test_corrupt_leader_lets_a_new_replica_be_built_from_the_last_intact_one(make_scenario):
    scenario = make_scenario(3)
    leader, intact, wiped = scenario.cluster.nodes
    scenario.fill_store()
    scenario.make_leader(leader)
    damage_file(files_of_kind(leader.data_dir, "blob")[0], "flipped", None)
    scenario.cluster.wipe(wiped)
    scenario.check_repaired(wiped)
    assert any((leader.data_dir / "quarantine").glob("*-shard-*"))


def test_cluster_whose_logs_are_all_damaged_continues_from_one_node(make_scenario, run):
    scenario = make_scenario(3)
    survivor = scenario.cluster.nodes[0]
    scenario.fill_store()
    scenario.cluster.down()
    damage_file(files_of_kind(survivor.data_dir, "log")[0], "zeroed", None)
    command = ("admin", "salvage", "--data-dir", survivor.data_dir, "--abandon-peers")
    salvaged = run(*command, "--accept-data-loss")
    assert salvaged.returncode == 0 and "only nodes" in salvaged.stdout, salvaged
    survivor.spawn()
    assert eventually(lambda: scenario.read(survivor), "a read") == scenario.ids
