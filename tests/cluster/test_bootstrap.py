"""How processes become one database, and what keeps wrong ones apart."""

import re

import pytest
import workload


def put(node, point, value):
    status, answer = node.http("PUT", f"/collections/{workload.COLLECTION}/points?wait=true",
                               {"points": [{"id": point, "vector": [1, 2, 3, 4],
                                            "payload": {"value": value}}]})
    assert status == 200, answer


def get(node, point):
    status, answer = node.http("GET", f"/collections/{workload.COLLECTION}/points/{point}")
    return answer["result"]["payload"]["value"] if status == 200 else status


def test_any_process_answers_for_all(cluster, make_collection):
    make_collection(cluster.nodes[0], shards=4)
    for point in range(20):
        put(cluster.nodes[point % 3], point, point)
    for node in cluster.nodes:
        assert [get(node, point) for point in range(20)] == list(range(20))
    status, answer = cluster.nodes[2].http("GET", f"/collections/{workload.COLLECTION}")
    assert status == 200 and answer["result"]["points_count"] == 20
    assert answer["result"]["config"]["params"]["replication_factor"] == 3


def test_a_process_alone_is_joined_and_becomes_a_cluster(make_cluster, make_collection):
    cluster = make_cluster(1)
    first = cluster.nodes[0]
    make_collection(first, replication_factor=3)
    for point in range(10):
        put(first, point, point)
    second = cluster.add()
    third = cluster.add()
    assert [get(third, point) for point in range(10)] == list(range(10))
    # All of it is on the others too, in time: the first one may go.
    cluster.wait_whole()
    first.kill9()
    assert [get(second, point) for point in range(10)] == list(range(10))
    put(third, 3, 33)
    assert get(second, 3) == 33


def test_a_stranger_at_a_members_address_gets_nothing(cluster, make_collection):
    make_collection(cluster.nodes[0], shards=6)
    cluster.wait_whole()
    stranger, *members = cluster.nodes
    for point in range(30):  # so that they know who leads
        put(members[point % 2], point, 0)
    stranger.wipe()
    stranger.args = stranger.args[:stranger.args.index("--peers")]
    stranger.start()
    make_collection(stranger, shards=6)  # whose shards have the same numbers
    for point in range(30):
        put(members[point % 2], point, point)
    for node in members:
        assert [get(node, point) for point in range(30)] == list(range(30))
    assert {get(stranger, point) for point in range(30)} == {404}


def test_searches_are_spread_where_shards_are_as_many_as_replicas(cluster, make_collection):
    make_collection(cluster.nodes[0], shards=3)
    cluster.wait_whole()
    for _ in range(60):
        status, answer = cluster.nodes[0].http(
            "POST", f"/collections/{workload.COLLECTION}/points/query", {"query": [1, 2, 3, 4]})
        assert status == 200, answer
    for node in cluster.nodes:
        counts = re.findall(r'^vectron_worker_requests_total{.*"search".*} (\d+)$',
                            node.http("GET", "/metrics")[1], re.MULTILINE)
        assert sum(map(int, counts)) >= 30, node.name


def test_who_belongs_to_another_cluster_is_refused_by_name(make_cluster, tmp_path):
    one = make_cluster(1, name="one")
    other = make_cluster(1, name="other")
    stranger = other.nodes[0]
    assert stranger.stop() == 0
    stranger.args += ["--join", one.nodes[0].internal_address]
    stranger.spawn()
    assert stranger.wait_exit() != 0
    assert "cluster" in stranger.log_tail()


@pytest.mark.parametrize("flags, message", [
    (["--peers", "127.0.0.1:1,127.0.0.1:2"], "among"),
    (["--internal-listen", "0.0.0.0:0"], "insecure"),
])
def test_settings_that_cannot_work_are_refused(run, tmp_path, flags, message):
    done = run("serve", "--data-dir", tmp_path / "data", "--http-listen", "127.0.0.1:0",
               "--grpc-listen", "127.0.0.1:0", *flags)
    assert done.returncode == 2
    assert message in done.stderr, done.stderr
