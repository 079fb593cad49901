"""Tests `vectron admin` commands on a multi-node cluster."""

import subprocess

from vectron_tools.polling import wait_until


def admin(cluster, *args, check=True):
    return cluster.running[0].client("admin", *args, check=check, timeout_s=120)


def test_admin_commands_change_replicas_leaders_and_membership(cluster):
    node = cluster.nodes[0]
    assert (
        node.http(
            "PUT",
            "/collections/c",
            {"vectors": {"size": 2, "distance": "Dot"}, "shard_number": 2, "replication_factor": 1},
        )[0]
        == 200
    )
    points = [{"id": i, "vector": [i, 1]} for i in range(100)]
    assert node.http("PUT", "/collections/c/points", {"points": points})[0] == 200

    admin(cluster, "replication", "--collection", "c", "--factor", 3)
    assert all(len(shard["replicas"]) == 3 for shard in cluster.shards())
    first = cluster.shards()[0]
    follower = next(r["node_id"] for r in first["replicas"] if not r["leader"])
    admin(cluster, "transfer-leader", "--shard", first["shard_id"], "--to", follower)
    leaders = {shard["shard_id"]: shard["leader_node_id"] for shard in cluster.shards()}
    assert leaders[first["shard_id"]] == follower

    verify_output = admin(cluster, "verify", "--collection", "c").stdout
    assert verify_output.count("equal") == 6 and "DIFFERENT" not in verify_output
    alias = {"create_alias": {"alias_name": "live", "collection_name": "c"}}
    assert node.http("POST", "/collections/aliases", {"actions": [alias]})[0] == 200
    assert admin(cluster, "verify", "--collection", "live").stdout.count("equal") == 6
    rejected = admin(cluster, "verify", "--shard", 999, check=False)
    assert rejected.returncode == 2 and "shard 999 does not exist" in rejected.stderr

    # Replace the third node with a fourth.
    cluster.add()
    status = cluster.running[0].admin("status")
    third_node_id = next(
        w["node_id"]
        for w in status["workers"]
        if w["internal_address"] == cluster.nodes[2].internal_address
    )
    rejected = admin(cluster, "remove-worker", "--node", third_node_id, check=False)
    assert rejected.returncode == 2 and "drain it first" in rejected.stderr
    admin(cluster, "drain", "--node", third_node_id)
    for shard in cluster.shards():
        assert third_node_id not in [r["node_id"] for r in shard["replicas"]]
    assert any(f"removing those on nodes [{third_node_id}]" in n.log() for n in cluster.nodes)
    cluster.nodes[2].stop()
    admin(cluster, "remove-worker", "--node", third_node_id)
    for alive in cluster.running:
        assert alive.http("POST", "/collections/c/points/count", {})[1]["result"]["count"] == 100

    code, body = cluster.running[0].http("GET", "/cluster")
    assert code == 200 and len(body["result"]["peers"]) == 3
    assert body["result"]["raft_info"]["commit"] > 0
    body = cluster.running[0].http("GET", "/collections/c/cluster")[1]["result"]
    assert len(body["local_shards"]) == 2 and len(body["remote_shards"]) == 4


def test_verify_whose_client_was_killed_does_not_block_shutdown(cluster):
    node = cluster.nodes[0]
    assert (
        node.http(
            "PUT",
            "/collections/c",
            {"vectors": {"size": 2, "distance": "Dot"}, "shard_number": 3, "replication_factor": 1},
        )[0]
        == 200
    )
    leader = next(
        other
        for other in cluster.nodes
        if other is not node
        and other in [cluster.node_of(shard["leader_node_id"]) for shard in cluster.shards()]
    )
    leader.kill9()
    before = node.metric("vectron_worker_requests_total")
    verify = subprocess.Popen(
        [node.binary, "admin", "verify", "--server", node.grpc_address],
        stdout=subprocess.DEVNULL,
        stderr=subprocess.DEVNULL,
    )
    wait_until(
        lambda: verify.poll() is not None or node.metric("vectron_worker_requests_total") > before
    )
    verify.kill()
    verify.wait()
    assert node.stop(timeout_s=15) == 0
