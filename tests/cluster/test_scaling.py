"""Splits, merges, read replicas and placement, on real processes."""

import collections
import concurrent.futures
import itertools
import threading

import workload

from vectron_tools.polling import wait_until

PATH = "/collections/c"
WORDS = ["raft", "shard", "vector", "index", "graph", "quorum", "leader"]


def reshard(node, shards, collection="c"):
    node.client("admin", "reshard", collection=collection, shards=shards, timeout_s=120)


def groups(node):
    return node.call("GET", "/cluster/status")["groups"][1:]


def shard_count(node):
    return sum("is_resharding_target" not in group for group in groups(node))


def reshardings(node):
    return node.call("GET", "/cluster/status")["reshardings"]


def create(node, point_count, **settings):
    body = {
        "vectors": {"size": 4, "distance": "Euclid"},
        "sparse_vectors": {"words": {"modifier": "idf"}},
    }
    node.call("PUT", PATH, body | settings)
    for first in range(0, point_count, 2_000):
        points = [point(i) for i in range(first, min(first + 2_000, point_count))]
        node.call("PUT", f"{PATH}/points", {"points": points})


def point(i):
    words = {"indices": [i % 7, 7 + i % 11], "values": [1 + i / 8192, 1]}
    return {
        "id": i,
        "vector": {"": [i, i % 13, i % 17, 1], "words": words},
        "payload": {"word": WORDS[i % 7]},
    }


def count(node, **body):
    return node.call("POST", f"{PATH}/points/count", {"exact": True, **body})["count"]


def test_history_is_linearizable_and_no_request_fails(cluster, make_collection, check_history):
    node = cluster.nodes[0]
    make_collection(node, shards=1)
    load = workload.Workload(cluster.nodes).start()
    for shards in (2, 5, 3, 1):
        load.wait_for_writes()
        reshard(node, shards, workload.COLLECTION)
        assert shard_count(node) == shards
    load.stop()
    assert not load.failures
    load.check(check_history)
    cluster.check_replicas()


def test_results_do_not_depend_on_the_shards(make_cluster):
    node = make_cluster(1).nodes[0]
    create(node, 3_000)
    node.call("PUT", f"{PATH}/index", {"field_name": "word", "field_schema": "keyword"})
    node.call("PUT", f"{PATH}/id-sets/s", {"ids": list(range(0, 6_000, 3))})
    node.call("PUT", f"{PATH}/id-sets/empty", {"ids": []})

    def answers():
        def query(**body):
            hits = node.call("POST", f"{PATH}/points/query", body)["points"]
            return [(hit["id"], round(hit["score"], 4)) for hit in hits]

        return [
            count(node, filter={"must": {"key": "word", "match": {"value": "raft"}}}),
            node.call("POST", f"{PATH}/points/scroll", {"limit": 5_000, "with_vector": True}),
            node.call("POST", f"{PATH}/id-sets/s/scroll", {"limit": 5_000}),
            node.call("GET", f"{PATH}/id-sets"),
            node.call("GET", PATH)["payload_schema"],
            query(query=[500.3, 1, 1, 1], params={"exact": True}),
            query(query={"indices": [3, 9], "values": [1, 1]}, using="words"),
        ]

    expected = answers()
    for shards in (4, 3, 1):
        reshard(node, shards)
        assert answers() == expected
    node.restart()
    assert answers() == expected


def test_verify_covers_all_points_while_shards_are_replaced(cluster):
    node = cluster.nodes[0]
    create(node, 2_000)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for shards in (5, 2, 4, 1):
            resharding = pool.submit(reshard, node, shards)
            while not resharding.done():
                compared = node.admin("verify")["shards"]
                # A point counts twice if both its old and its new shard were compared.
                assert sum(shard["replicas"][0]["points"] for shard in compared) >= 2_000
            resharding.result()


def test_conditional_increments_are_applied_once(cluster):
    create(cluster.nodes[0], 0)
    counter = {"id": 1, "vector": {}, "payload": {"n": 0}}
    cluster.nodes[0].call("PUT", f"{PATH}/points", {"points": [counter]})
    stop = threading.Event()

    def increment(node):
        """Returns the values that it tried to write."""
        values = []
        while not stop.is_set():
            n = node.call("GET", f"{PATH}/points/1")["payload"]["n"]
            assert n >= max(values, default=0)
            is_unchanged = {"must": {"key": "n", "match": {"value": n}}}
            points = [counter | {"payload": {"n": n + 1}}]
            node.call("PUT", f"{PATH}/points", {"points": points, "update_filter": is_unchanged})
            values.append(n + 1)
        return values

    with concurrent.futures.ThreadPoolExecutor() as pool:
        results = pool.map(increment, cluster.nodes)
        try:
            for shards in (3, 1, 2):
                reshard(cluster.nodes[0], shards)
        finally:
            stop.set()
        values = set(itertools.chain(*results))
    assert values == set(range(1, len(values) + 1))
    assert cluster.nodes[0].call("GET", f"{PATH}/points/1")["payload"]["n"] == len(values)


def test_a_split_survives_the_loss_of_all_nodes(cluster):
    node = cluster.nodes[0]
    create(node, 20_000)
    node.call("PUT", f"{PATH}/reshard", {"shard_number": 2})
    wait_until(lambda: any(each["stage"] != "waiting" for each in reshardings(node)))
    for each in cluster.nodes:
        each.kill9()
    cluster.up()
    reshard(node, 2)
    assert count(node) == 20_000
    cluster.check_replicas()


def test_a_split_waits_for_workers_and_can_be_cancelled(cluster):
    node = cluster.nodes[0]
    create(node, 100)
    cluster.wait_healthy()
    cluster.nodes[2].stop()
    wait_until(lambda: not all(each["alive"] for each in node.admin("status")["workers"]))
    node.call("PUT", f"{PATH}/reshard", {"shard_number": 2})
    wait_until(lambda: "need 3 healthy workers" in node.client("admin", "status").stdout)
    node.client("admin", "reshard", collection="c", cancel=True)
    cluster.up().wait_healthy()
    assert reshardings(node) == [] and shard_count(node) == 1 and count(node) == 100


def test_invalid_requests_are_rejected(make_cluster):
    node = make_cluster(1, "--memory-limit-bytes=256MiB").nodes[0]
    create(node, 0)
    for body in ({}, {"shard_number": 0}, {"shard_number": 1025}, {"shards": 2}):
        assert node.http("PUT", f"{PATH}/reshard", body)[0] in (400, 422)
    assert node.http("PUT", f"{PATH}/reshard", {"shard_number": 500})[0] == 400, "too many to fit"
    assert node.http("PUT", "/collections/other/reshard", {"shard_number": 2})[0] == 404


def test_shards_follow_the_data(make_cluster):
    node = make_cluster(1, "--memory-limit-bytes=256MiB").nodes[0]  # Shards split at 19 MiB.
    size, point_count = 4_096, 1_500  # 23 MiB
    graph = {"kind": "hnsw", "m": 4, "ef_construct": 4}
    vectors = {"size": size, "distance": "Dot", "hnsw_config": graph}
    # With codes, the vectors would only be cached, and would not count toward the shard's size.
    node.call("PUT", PATH, {"vectors": vectors, "quantization_config": "Disabled"})
    assert shard_count(node) == 1
    for first in range(0, point_count, 100):
        points = [
            {"id": i, "vector": [i + 0.5] + [1] * (size - 1)} for i in range(first, first + 100)
        ]
        node.call("PUT", f"{PATH}/points", {"points": points})
    wait_until(lambda: shard_count(node) > 1, "a split", timeout_s=120)
    assert count(node) == point_count
    node.call("POST", f"{PATH}/points/delete", {"points": list(range(20, point_count))})
    wait_until(lambda: shard_count(node) == 1, "a merge", timeout_s=120)
    assert count(node) == 20


def test_a_target_that_is_lost_in_the_switch_can_be_refilled(make_cluster):
    cluster = make_cluster(1)
    node = cluster.nodes[0]
    other = cluster.add(args=["--roles=worker"])

    def is_stuck_in_the_switch():
        other.resume()
        wait_until(lambda: all(each["alive"] for each in node.admin("status")["workers"]))
        node.http("DELETE", PATH)
        create(node, 4_000, replication_factor=1)
        source_node_id = groups(node)[0]["replicas"][0]["node_id"]
        node.call("PUT", f"{PATH}/reshard", {"shard_number": 2})
        wait_until(lambda: stages() in (["switching"], []), interval_s=0)
        other.pause()
        wait_until(lambda: not all(each["alive"] for each in node.admin("status")["workers"]))
        return source_node_id == 1 and stages() == ["switching"]

    def stages():
        return [each["stage"] for each in reshardings(node)]

    wait_until(is_stuck_in_the_switch, "a pause at the right moment", timeout_s=120)
    other.wipe()

    def recover():
        for group in groups(node):
            if not group["replicas"][0]["live"]:
                node.client(
                    "admin", "recover-shard", shard=group["shard_id"], accept_data_loss=True
                )
        return not reshardings(node)

    wait_until(recover, "the end of the split", interval_s=0.5)
    assert count(node) == 4_000


def test_a_collection_gains_replicas_as_the_cluster_grows(make_cluster):
    cluster = make_cluster(1)
    node = cluster.nodes[0]
    create(node, 100)
    single = {"vectors": {"size": 2, "distance": "Dot"}, "replication_factor": 1}
    node.call("PUT", "/collections/single", single)
    cluster.add()
    cluster.add()

    def replica_counts():
        return {group["collection"]: len(group["replicas"]) for group in groups(node)}

    wait_until(lambda: replica_counts() == {"c": 3, "single": 1})
    assert node.call("GET", PATH)["config"]["params"]["replication_factor"] == 3


def test_a_paused_read_replica_harms_nobody(cluster, make_collection, check_history):
    node = cluster.nodes[0]
    make_collection(node, shards=1)
    reader = cluster.add(args=["--label", "zone=far"])
    cluster.add()
    node.client(
        "admin", "read-replicas", collection=workload.COLLECTION, count="all", label="zone=far"
    )
    (replica,) = groups(node)[0]["read_replicas"]
    assert cluster.node_of(replica["node_id"]) is reader

    load = workload.Workload([node, reader]).start()
    load.wait_for_writes()
    node.client("admin", "reshard", collection=workload.COLLECTION, shards=2)
    reader.pause()
    load.wait_for_writes()
    reader.resume()
    load.wait_for_writes()
    load.stop().check(check_history)
    assert not [failure for failure in load.failures if failure[1] % 2 == 0]


def test_a_read_replica_answers_alone_and_is_promoted_first(cluster):
    node = cluster.nodes[0]
    create(node, 100)
    cluster.add()
    cluster.add()
    node.client("admin", "read-replicas", collection="c", count=1)
    (shard,) = groups(node)
    reader_id = shard["read_replicas"][0]["node_id"]
    reader = cluster.node_of(reader_id)
    voters = [cluster.node_of(each["node_id"]) for each in shard["replicas"]]

    for voter in voters:
        voter.pause()
    found = reader.call("POST", f"{PATH}/points/query?consistency=eventual", {"query": [0] * 4})
    assert len(found["points"]) == 10
    assert reader.http("POST", f"{PATH}/points/query?timeout=1", {"query": [0] * 4})[0] >= 500
    for voter in voters:
        voter.resume()

    cluster.wait_healthy()
    node.client("admin", "drain", node=shard["replicas"][0]["node_id"], timeout_s=120)
    assert reader_id in [each["node_id"] for each in groups(node)[0]["replicas"]]


def test_voters_leave_the_nodes_of_read_replicas_and_are_spread_over_the_others(make_cluster):
    cluster = make_cluster(1, node_args=[["--label=zone=far"]])
    node = cluster.nodes[0]
    settings = {"shard_number": 4, "replication_factor": 1, "read_replicas": "all"}
    create(node, 100, **settings)
    cluster.add()
    cluster.add()

    def voter_counts():
        return collections.Counter(each["node_id"] for g in groups(node) for each in g["replicas"])

    wait_until(lambda: sorted(voter_counts().values()) == [1, 1, 2], "spread voters")
    node.call("PATCH", PATH, {"params": {"read_replica_label": "zone=far"}})
    wait_until(lambda: voter_counts().keys() == {2, 3}, "the voters to leave")


def test_status_says_how_to_use_idle_workers(cluster):
    node = cluster.nodes[0]
    create(node, 100)
    cluster.add()

    def advice():
        for _ in range(20):  # In batches, even a busy machine reaches the rate for the advice.
            node.call("POST", f"{PATH}/points/query/batch", {"searches": [{"query": [0] * 4}] * 50})
        return node.call("GET", "/cluster/status")["advice"]

    assert "read-replicas --collection c --count all" in wait_until(advice)[0]
