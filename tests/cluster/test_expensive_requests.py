"""Expensive reads stop on timeout or disconnect. All replicas enforce a write's scan budget."""

import http.client
import json
import random

import grpc
import pytest
from qdrant_client import grpc as pb

from vectron_tools import expensive_requests as expensive
from vectron_tools.polling import wait_until


def wait_for_searches(cluster, is_expected):
    """Waits until is_expected(count) is true for the number of searches running in the cluster."""
    wait_until(
        lambda: is_expected(
            sum(node.metric("vectron_worker_searches_running") for node in cluster.nodes)
        ),
        "the number of running searches",
        timeout_s=20,
        interval_s=0.1,
    )


def test_reads_stop_on_timeout_and_disconnect(make_cluster, grpc_api):
    cluster = make_cluster(3, "--search-threads", "1", "--read-work-max", str(10**15))
    # The shard has one replica, so two of the three nodes must forward their requests.
    expensive.load(cluster.nodes[0], shard_number=1, replication_factor=1)
    path = expensive.COLLECTION + "/points/query/batch"
    slow_batch = {"searches": [{"query": expensive.LARGE_IDS[-1], "using": "multi"}] * 10}
    with expensive.Probe(cluster.nodes) as probe:
        clients = [http.client.HTTPConnection(node.host, node.http_port) for node in cluster.nodes]
        for client in clients:
            client.request("POST", path + "?timeout=3600", json.dumps(slow_batch))
        wait_for_searches(cluster, lambda running: running > 0)
        for node in cluster.nodes:  # these requests time out in the queue
            assert node.http("POST", path + "?timeout=1", slow_batch, timeout_s=20)[0] == 504
        probe.check()
        assert cluster.nodes[0].http("GET", expensive.COLLECTION + "/points/100")[0] == 200
        for client in clients:
            client.close()
    wait_for_searches(cluster, lambda running: running == 0)
    assert cluster.nodes[0].http("POST", path + "?timeout=1", slow_batch, timeout_s=20)[0] == 504
    wait_for_searches(cluster, lambda running: running == 0)

    by_id = {"query": {"nearest": {"id": {"num": expensive.LARGE_IDS[-1]}}}, "using": "multi"}
    query_batch = pb.QueryBatchPoints(collection_name="expensive", query_points=[by_id] * 10)
    by_value = {"vector": [1, 1] * 100_000, "vector_name": "multi", "k": 10}
    search = grpc_api.messages.SearchRequest(collection="expensive", queries=[by_value] * 10)
    for make_stub, method, request in (
        (pb.PointsStub, "QueryBatch", query_batch),
        (grpc_api.stub, "Search", search),
    ):
        for node in cluster.nodes[:2]:  # at least one of these nodes does not host the shard
            with grpc.insecure_channel(node.grpc_address) as channel:
                call = getattr(make_stub(channel), method).future(request, timeout=3600)
                wait_for_searches(cluster, lambda running: running > 0)
                assert call.cancel()
                wait_for_searches(cluster, lambda running: running == 0)
        with grpc.insecure_channel(cluster.nodes[0].grpc_address) as channel:
            with pytest.raises(grpc.RpcError) as raised:
                getattr(make_stub(channel), method)(request, timeout=0.5)
            assert raised.value.code() == grpc.StatusCode.DEADLINE_EXCEEDED
            wait_for_searches(cluster, lambda running: running == 0)


def test_every_replica_rejects_a_write_that_exceeds_the_scan_budget(make_cluster):
    cluster = make_cluster(3, "--write-scan-bytes-max", "4MiB")
    node = cluster.nodes[0]
    expensive.load(node, shard_number=1)
    points = [{"id": i, "vector": {}} for i in [*expensive.LARGE_IDS, 99]]
    for name, condition in expensive.filters(random.Random(1)).items():
        code, response = node.http(
            "PUT", expensive.COLLECTION + "/points", {"points": points, "update_filter": condition}
        )
        assert code == 400 and "scan budget" in response["status"]["error"], (name, response)
    assert node.http("GET", expensive.COLLECTION + "/points/99")[0] == 404
    cluster.nodes[1].kill9()
    cluster.nodes[1].start()
    cluster.check_replicas()
