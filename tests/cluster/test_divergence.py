"""A replica whose data differs from the majority's is rebuilt, and none is without a majority."""

import itertools
import json
import shutil

import pytest
from test_recovery import PATH, POINT_COUNT, advice, create, export, read, write

from vectron_tools.polling import wait_until

FOREIGN_IDS = range(5_000, 5_010)


def diverge(cluster, node, **settings):
    """Creates the collection, and gives the replica on `node` a store with another history."""
    first = cluster.nodes[0]
    body = {"vectors": {"size": 2, "distance": "Dot"}, "shard_number": 1, **settings}
    first.call("PUT", "/collections/other", body)
    points = [{"id": i, "vector": [i, 1]} for i in FOREIGN_IDS]
    first.call("PUT", "/collections/other/points", {"points": points})
    create(first, shard_number=1, **settings)
    for point in range(10):
        write(first, [point])
    wait_until(lambda: len(list(node.data_dir.glob("shards/shard-*"))) == 2, "the replicas")
    cluster.check_replicas()
    node.stop()
    other, replica = sorted(node.data_dir.glob("shards/shard-*"))
    shutil.rmtree(replica)
    shutil.copytree(other, replica)


@pytest.mark.parametrize("is_busy", [False, True])
def test_outvoted_replica_is_rebuilt(cluster, is_busy, binary, tmp_path, monkeypatch):
    first, _, node = cluster.nodes
    diverge(cluster, node)
    node.spawn()
    next_ids = itertools.cycle(range(10, POINT_COUNT))

    def has_stopped():
        if is_busy:
            write(first, [next(next_ids)])
        return "differs from the majority's" in node.log()

    wait_until(has_stopped, "the replica to stop", interval_s=0.01)
    verified = first.client("admin", "verify", check=False)
    assert verified.returncode != 4 or "is being rebuilt" in verified.stdout
    (kept,) = wait_until(lambda: list(node.data_dir.glob("quarantine/*-shard-*")), "quarantine")
    cluster.wait_healthy()
    cluster.check_replicas(await_repair=True)
    assert not read(node) & set(FOREIGN_IDS)
    if not is_busy:
        monkeypatch.setenv("VECTRON_BINARY", str(binary))
        assert export(tmp_path / "export", "--data-dir", kept) >= set(FOREIGN_IDS)


def test_two_voters_that_differ_are_both_kept(make_cluster):
    cluster = make_cluster(1)
    (first,) = cluster.nodes
    node = cluster.add()
    diverge(cluster, node, replication_factor=2)
    node.start()
    command = advice(first, r"no majority agrees.*`vectron (admin verify --shard \d+)`")
    verified = first.client(*command, check=False)
    assert verified.returncode == 4 and "no replica is being rebuilt" in verified.stdout
    (shard,) = json.loads(first.client(*command, "--json", check=False).stdout)["shards"]
    assert not shard["equal"] and shard["rebuilt_node_ids"] == []
    assert len({replica["content_hash"] for replica in shard["replicas"]}) == 2
    assert first.metric("vectron_placement_shards_diverged") == 1
    # Another replica would be a copy of the leader, which may be the wrong one.
    cluster.add()
    first.call("PATCH", PATH, {"params": {"replication_factor": 3}})
    with pytest.raises(TimeoutError):
        wait_until(lambda: len(cluster.shards()[-1]["replicas"]) > 2, timeout_s=3)
    assert not any(any(each.data_dir.glob("quarantine/*")) for each in cluster.nodes)
    assert first.call("POST", f"{PATH}/points/count", {})["count"] >= 10
