"""The status of a replicated collection, for which the gateway asks every replica."""

from vectron_tools.polling import wait_until

PATH = "/collections/c"


def test_status_loads_no_shard_and_survives_a_hung_or_dead_node(cluster):
    first, _, last = cluster.nodes
    first.call("PUT", PATH, {"vectors": {"size": 2, "distance": "Dot"}, "shard_number": 1})
    points = [{"id": i, "vector": [i, 1]} for i in range(10)]
    first.call("PUT", f"{PATH}/points", {"points": points})

    def is_green():
        info = first.call("GET", PATH)
        return (info["status"], info["indexed_vectors_count"]) == ("green", len(points))

    def are_unloaded():
        return all(node.metric("vectron_worker_shards_unloaded") == 1 for node in cluster.nodes)

    wait_until(is_green)
    cluster.down()
    cluster.up()
    wait_until(are_unloaded)
    wait_until(is_green)
    # A write to another collection shows when the metrics have been updated.
    first.call("PUT", "/collections/other", {"vectors": {"size": 2, "distance": "Dot"}})
    first.call("PUT", "/collections/other/points", {"points": points})
    wait_until(lambda: all(node.metric("vectron_points") == 20 for node in cluster.nodes))
    assert are_unloaded()

    last.pause()
    wait_until(is_green)
    last.kill9()
    wait_until(is_green)
