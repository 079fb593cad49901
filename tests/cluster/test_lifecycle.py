"""Behavior for orchestrators: readiness, scaling, stateless gateways, graceful shutdown."""

import http.client
import os
import signal

import workload
from test_bootstrap import get, put

from vectron_tools.polling import wait_until

POINTS = f"/collections/{workload.COLLECTION}/points"


def is_ready(node):
    return node.http("GET", "/readyz")[0] == 200


def node_id(node):
    return node.http("GET", "/cluster")[1]["result"]["peer_id"]


def test_rolling_replacement_of_all_disks_loses_no_data(cluster, make_collection, make_server):
    """Wipes each node's disk as soon as the previously wiped node reports that it is ready."""
    # A wiped node rejoins with a new node id. This extra node is down during all the replacements,
    # so when it restarts, the ids that it has cached for its peers are all stale.
    offline_node = make_server(
        "--roles",
        "placement",
        "--internal-listen",
        "127.0.0.1:0",
        "--join",
        ",".join(node.internal_address for node in cluster.nodes),
    ).start()
    assert offline_node.stop() == 0
    make_collection(cluster.nodes[0], shards=6)
    points = [
        {"id": i, "vector": [1, 2, 3, 4], "payload": {"value": os.urandom(2000).hex()}}
        for i in range(300)
    ]
    assert cluster.nodes[0].http("PUT", POINTS, {"points": points})[0] == 200
    for node in cluster.nodes:
        cluster.wipe(node)
    assert offline_node.start().http("POST", f"{POINTS}/count", {})[1]["result"]["count"] == 300
    cluster.check_replicas()


def test_a_node_restarts_and_is_ready_while_a_shard_is_unavailable(cluster, make_collection):
    first, second, third = cluster.nodes
    make_collection(first, shards=3, replication_factor=2)
    cluster.wait_healthy(replica_count=2)
    third.kill9()
    second.restart()
    wait_until(lambda: is_ready(first) and is_ready(second))
    wait_until(lambda: "cannot serve" in first.http("GET", "/readyz")[1])


def test_decommissioned_node_restarts_only_with_rejoin_flag(cluster, make_collection):
    first = cluster.nodes[0]
    make_collection(first)
    put(first, 1, 11)
    old_id = node_id(cluster.nodes[2])
    rejected = first.client("admin", "decommission", "--node", old_id, check=False)
    assert rejected.returncode == 2 and "only 2 would remain" in rejected.stderr, rejected.stderr

    leaving = cluster.nodes[2]
    cluster.add()
    first.client("admin", "decommission", "--node", old_id, timeout_s=120)
    assert leaving.wait_exit() == 5
    cluster.wait_healthy()
    leaving.spawn()
    assert leaving.wait_exit() == 5
    leaving.args.append("--rejoin")
    leaving.start()
    assert node_id(leaving) != old_id
    assert get(leaving, 1) == 11


def test_node_not_listed_in_peers_flag_joins_the_cluster(make_cluster, make_server):
    first = make_cluster(1).nodes[0]
    second = make_server("--peers", first.internal_address, "--internal-listen", "127.0.0.1:0")
    second.start()
    assert [node["node_id"] for node in first.admin("status")["workers"]] == [1, node_id(second)]


def test_gateway_is_stateless_and_unready_without_its_cluster(
    make_cluster, make_server, make_collection
):
    node = make_cluster(1).nodes[0]
    gateway = make_server("--roles", "gateway", "--join", node.internal_address).start()
    make_collection(gateway)
    put(gateway, 1, 11)
    version = node.admin("status")["map_version"]
    assert gateway.stop() == 0
    (gateway.data_dir / "FORMAT").write_text("damaged")
    assert get(gateway.start(), 1) == 11
    status = gateway.admin("status")
    assert (len(status["workers"]), status["map_version"]) == (1, version)
    assert {path.name for path in gateway.data_dir.iterdir()} == {"FORMAT", "LOCK", "ports.json"}
    node.kill9()
    wait_until(lambda: not is_ready(gateway))
    node.start()
    gateway.wait_ready()
    assert get(gateway, 1) == 11


def test_a_collection_created_while_workers_join_gets_all_replicas(make_cluster, make_collection):
    cluster = make_cluster(1, "--default-replication-factor", "3")
    make_collection(cluster.nodes[0])
    cluster.add()
    cluster.add()
    cluster.wait_healthy(replica_count=3)


def test_a_terminating_node_is_unready_but_keeps_serving(make_server, make_collection):
    server = make_server("--shutdown-delay-seconds", "600").start()
    make_collection(server)
    assert server.admin("ready") == {"ready": True}
    connection = http.client.HTTPConnection(server.host, server.http_port, timeout=30)

    def connection_header():
        connection.request("GET", "/collections")
        with connection.getresponse() as response:
            assert response.status == 200 and response.read()
            return response.headers["Connection"]

    assert connection_header() == "keep-alive"
    server.process.send_signal(signal.SIGTERM)
    wait_until(lambda: not is_ready(server))
    assert server.client("admin", "ready", check=False).returncode == 1
    assert connection_header() == "close"
    put(server, 1, 11)
    assert server.stop() == 128 + signal.SIGTERM


def test_unreachable_initial_member_is_reported_with_the_cause(make_server):
    server = make_server(
        "--internal-listen",
        "127.0.0.1:0",
        "--advertise",
        "127.0.0.1:1",
        "--peers",
        "127.0.0.1:1,127.0.0.1:2",
    )
    server.spawn()
    server.wait_ports()
    wait_until(lambda: "refused" in str(server.http("GET", "/readyz")))


def test_interrupted_data_directory_erase_is_completed_at_startup(server, make_collection):
    make_collection(server)
    assert server.stop() == 0
    (server.data_dir / "ERASE").touch()
    (server.data_dir / "identity").unlink()
    assert server.start().http("GET", "/collections")[1]["result"]["collections"] == []
    assert not (server.data_dir / "ERASE").exists()
