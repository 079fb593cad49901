"""The memory limit of a process, and the removal of deleted data from memory and files."""

import concurrent.futures
import contextlib
import functools
import http.client
import itertools
import json
import os
import pathlib
import random
import threading

import numpy
import pytest

from vectron_tools.polling import wait_until

MIB = 1 << 20
MEMORY_LIMIT = 192 * MIB
LIMIT_ARGS = ["--memory-limit-bytes", str(MEMORY_LIMIT)]
DIMENSION = 2048
BATCH = 100
BATCHES_IN_LIMIT = MEMORY_LIMIT // (BATCH * DIMENSION * 4)
# For conditions that are expensive to check and wait for low-priority background work.
SLOW = {"timeout_s": 180, "interval_s": 0.2}


def call(node, method, path, body=None):
    status, response = node.http(method, "/collections/" + path, body)
    assert status == 200, response
    return response["result"]


def create(node, name, size=DIMENSION, shards=1, kind="hnsw"):
    call(
        node,
        "PUT",
        name,
        {
            "vectors": {"size": size, "distance": "Euclid"},
            "shard_number": shards,
            "hnsw_config": {"kind": kind, "m": 4, "ef_construct": 8},
            "quantization_config": "Disabled",  # so that vectors fill the memory, and not a cache
        },
    )


@functools.cache
def vector_suffixes():
    """Returns all but the first two components of each vector in a batch, as JSON text."""
    rows = numpy.random.default_rng(1).integers(0, 9, (BATCH, DIMENSION - 2))
    return [",".join(map(str, row)) for row in rows]


def upsert(node, batch, name="big"):
    """Writes one batch of distinct vectors, retrying on 429. Returns (status, response)."""
    points = ",".join(
        f'{{"id":{batch * BATCH + i},"vector":[0.5,{batch / 100},{suffix}]}}'
        for i, suffix in enumerate(vector_suffixes())
    )

    def send():
        with contextlib.closing(
            http.client.HTTPConnection(node.host, node.http_port, 60)
        ) as connection:
            connection.request(
                "PUT",
                f"/collections/{name}/points",
                f'{{"points":[{points}]}}',
                {"Content-Type": "application/json"},
            )
            response = connection.getresponse()
            return response.status != 429 and (response.status, json.load(response))

    return wait_until(send, "a response other than 429", **SLOW)


def fill(node):
    """Writes until a write is rejected. Returns the number of points and the error message."""
    for batch in range(BATCHES_IN_LIMIT):
        status, response = upsert(node, batch)
        if status != 200:
            assert (status, response["status"]["reason"]) == (507, "MEMORY_FULL"), response
            return batch * BATCH, response["status"]["error"]
    pytest.fail("more data was accepted than fits into the limit")


def delete(node, ids, name="big"):
    ids = list(ids)
    for first in range(0, len(ids), 5000):
        call(node, "POST", f"{name}/points/delete", {"points": ids[first : first + 5000]})


def assert_stayed_within_limit(node):
    """Checks the peak resident memory, without file-backed pages, against the limit."""
    assert node.memory_bytes("VmHWM") - node.memory_bytes("RssFile") < MEMORY_LIMIT


def unscramble(segment, data):
    """Decodes a Raft log segment, which is XORed with a pseudorandom stream.

    Must match XorScramble in src/consensus/log/log_record.cc.
    """
    words = numpy.frombuffer(data + bytes(-len(data) % 8), numpy.uint64)
    mask = numpy.arange(1, len(words) + 1, dtype=numpy.uint64) * 0x9E3779B97F4A7C15
    mask += segment * 0xD1342543DE82EF95 % 2**64
    mask = (mask ^ (mask >> 30)) * 0xBF58476D1CE4E5B9
    mask = (mask ^ (mask >> 27)) * 0x94D049BB133111EB
    return (words ^ mask ^ (mask >> 31)).tobytes()


def data_files(node):
    """Yields (path, content) for each file in the data directory.

    Skips the ballast files, which only reserve disk space.
    """
    # Unlike rglob, os.walk tolerates a directory that is deleted meanwhile.
    walk = os.walk(node.data_dir)
    for path in (pathlib.Path(parent, name) for parent, _, names in walk for name in names):
        if path.is_file() and not path.name.startswith("ballast"):
            with contextlib.suppress(FileNotFoundError):
                data = path.read_bytes()
                is_segment = path.suffix == ".log" and len(path.stem) == 16
                yield path, unscramble(int(path.stem, 16), data) if is_segment else data


def secret(seed, size=100):
    return random.Random(seed).randbytes(size).hex()


def extensions_of_files_containing(node, text):
    # Search for fragments, because compression may split the text.
    pieces = [text[i : i + 20].encode() for i in range(0, 100, 20)]
    return {path.suffix for path, data in data_files(node) if any(p in data for p in pieces)}


def put_texts(node, name, texts):
    call(
        node,
        "PUT",
        f"{name}/points",
        {
            "points": [
                {"id": i, "vector": [i, 1], "payload": {"text": text}}
                for i, text in enumerate(texts)
            ]
        },
    )


def test_node_at_memory_limit_serves_reads_and_accepts_writes_after_deletes(make_server):
    node = make_server(*LIMIT_ARGS).start()
    for name in ("big", "other", "dropped"):
        create(node, name)
    count, error = fill(node)
    assert "--memory-limit-bytes" in error and count * DIMENSION * 4 > MEMORY_LIMIT / 8
    assert node.metric("vectron_memory_limit_bytes") == MEMORY_LIMIT
    assert len(call(node, "POST", "big/points/query", {"query": [1] * DIMENSION})["points"]) == 10
    call(node, "DELETE", "dropped")
    assert_stayed_within_limit(node)

    node.kill9()
    node.start()
    assert call(node, "POST", "big/points/count", {})["count"] == count

    # Deleting three of every four points frees memory that another collection can use.
    delete(node, (i for i in range(count) if i % 4))
    for batch in range(count // BATCH // 2):
        wait_until(lambda batch=batch: upsert(node, batch, "other")[0] == 200, **SLOW)
    assert_stayed_within_limit(node)


def test_full_node_rejects_writes_while_small_collections_leave_and_return(make_server):
    node = make_server(*LIMIT_ARGS).start()
    names = [f"small{number}" for number in range(8)]
    for name in names:
        create(node, name, size=1)
        call(node, "PUT", f"{name}/points", {"points": [{"id": 1, "vector": [1]}]})
    create(node, "big")
    is_full = threading.Event()

    def search_in_turn():
        for name in itertools.cycle(names):
            node.http("POST", f"/collections/{name}/points/query", {"query": [1]})
            call(node, "POST", "big/points/query", {"query": [1] * DIMENSION})
            if is_full.wait(0.1):
                return

    with concurrent.futures.ThreadPoolExecutor() as pool:
        searches = pool.submit(search_in_turn)
        try:
            fill(node)
        finally:
            is_full.set()
        searches.result()
    assert node.metric("vectron_worker_shard_unloads_total") > 0


def upsert_sparse(node, ids):
    """Writes points with 1,000 sparse indices each, none shared. Returns (status, response)."""
    points = [
        {
            "id": i,
            "vector": {
                "s": {"indices": list(range(i * 1000, (i + 1) * 1000)), "values": [1] * 1000}
            },
        }
        for i in ids
    ]
    return node.http("PUT", "/collections/c/points", {"points": points})


def test_sparse_vectors_with_unique_indices_stay_within_the_limit(make_server):
    node = make_server(*LIMIT_ARGS).start()
    call(node, "PUT", "c", {"sparse_vectors": {"s": {}}})
    for first in range(0, 2000, 400):
        assert upsert_sparse(node, range(first, first + 400))[0] == 200
    query = {"query": {"indices": [1_234_567], "values": [1]}, "using": "s"}
    assert [hit["id"] for hit in call(node, "POST", "c/points/query", query)["points"]] == [1234]
    assert_stayed_within_limit(node)


def lead_from_first_node(cluster):
    """Moves the leader of the only shard. Returns the id of each node."""
    cluster.wait_healthy()
    node, shard = cluster.nodes[0], cluster.shards()[0]
    ids = {cluster.node_of(r["node_id"]): r["node_id"] for r in shard["replicas"]}
    node.client("admin", "transfer-leader", "--shard", shard["shard_id"], "--to", ids[node])
    return ids


def test_writes_continue_while_a_follower_outgrows_its_memory(make_cluster):
    cluster = make_cluster(node_args=[[], [], ["--memory-limit-bytes=128MiB"]])
    node, _, small_node = cluster.nodes
    create(node, "big", kind="auto")
    lead_from_first_node(cluster)
    for batch in range(100):  # 78 MiB. The soft limit is 77 MiB, for the whole process.
        status, response = upsert(node, batch)
        assert status == 200, response
    wait_until(lambda: "as ivf" in small_node.log(), "the IVF index", **SLOW)
    assert "memory is short" not in node.log()
    cluster.check_replicas(timeout_s=180)


def test_follower_with_less_memory_than_the_leader_stays_within_its_limit(make_cluster):
    cluster = make_cluster(node_args=[[], [], LIMIT_ARGS])
    node, _, small_node = cluster.nodes
    create(node, "big")
    ids = lead_from_first_node(cluster)
    # While the follower is down, the other nodes accept more data than fits in its memory.
    small_node.stop()
    for batch in range(BATCHES_IN_LIMIT):
        assert upsert(node, batch)[0] == 200
    small_node.spawn()
    small_node.wait_ports()
    wait_until(lambda: small_node.metric("vectron_memory_pressure") > 0, **SLOW)

    def is_rejected_for_the_follower():
        status, response = upsert(node, 0)
        return status == 507 and f"node {ids[small_node]} " in response["status"]["error"]

    wait_until(is_rejected_for_the_follower, **SLOW)
    delete(node, range(40 * BATCH, BATCHES_IN_LIMIT * BATCH))
    wait_until(lambda: upsert(node, 0)[0] == 200, **SLOW)
    cluster.check_replicas(timeout_s=180)
    assert_stayed_within_limit(small_node)


def test_rolling_restart_stops_at_a_node_without_room_for_its_graph(cluster):
    create(cluster.nodes[0], "big")
    for batch in range(130):  # 102 MiB
        assert upsert(cluster.nodes[0], batch)[0] == 200
    wait_until(lambda: call(cluster.nodes[0], "GET", "big")["status"] == "green", **SLOW)

    def restart_with_less_memory(node):
        node.stop()
        node.args.append("--memory-limit-bytes=128MiB")
        node.spawn()
        node.wait_ports()

    def wait_for_readiness(node, expected_status):
        def has_status():
            status, response = node.http("GET", "/readyz")
            return status == expected_status and "cannot be searched" in str(response)

        wait_until(has_status, f"status {expected_status} from {node.name}", **SLOW)

    first, *others = cluster.nodes
    restart_with_less_memory(first)
    wait_for_readiness(first, 503)
    # The other node leaves this replica out until it has reconnected.
    wait_until(lambda: call(others[0], "GET", "big")["indexed_vectors_count"] == 0, "the count")
    wait_until(lambda: "cannot be searched" in str(others[0].admin("status")), "the status")
    query = {"query": [1] * DIMENSION}
    assert len(call(others[0], "POST", "big/points/query", query)["points"]) == 10
    # If the graph fits nowhere, clients must still be able to reach the nodes and delete points.
    for node in others:
        restart_with_less_memory(node)
    for node in cluster.nodes:
        wait_for_readiness(node, 200)


def test_an_idle_node_reclaims_deleted_and_purged_data(make_server):
    delete_node, drop_node = (
        make_server(name="delete_node").start(),
        make_server(name="drop_node").start(),
    )
    create(drop_node, "c", size=2)
    put_texts(drop_node, "c", [secret(1)])
    assert extensions_of_files_containing(drop_node, secret(1))
    call(drop_node, "DELETE", "c")

    create(delete_node, "big")
    empty_bytes = delete_node.memory_bytes("RssAnon")
    for batch in range(60):
        assert upsert(delete_node, batch)[0] == 200
    data_bytes = 60 * BATCH * DIMENSION * 4
    delete(delete_node, range(60 * BATCH))
    wait_until(
        lambda: delete_node.metric('vectron_compactions_total{outcome="completed"}') > 0, **SLOW
    )
    call(drop_node, "POST", "c/purge", {})
    wait_until(lambda: delete_node.memory_bytes("RssAnon") < empty_bytes + data_bytes / 2, **SLOW)
    wait_until(lambda: sum(len(data) for _, data in data_files(delete_node)) < MIB, **SLOW)
    wait_until(lambda: not extensions_of_files_containing(drop_node, secret(1)), **SLOW)


def test_one_deleted_point_is_erased_within_the_maximum_delay(make_server):
    node = make_server("--compaction-delay-seconds-max", "1").start()
    create(node, "c", size=2)
    put_texts(node, "c", [secret(i) for i in range(100)])
    assert extensions_of_files_containing(node, secret(0))
    delete(node, [0], "c")
    wait_until(
        lambda: not extensions_of_files_containing(node, secret(0)), timeout_s=50, interval_s=0.2
    )
    assert extensions_of_files_containing(node, secret(1))


def test_compact_erases_payloads_on_all_replicas_or_reports_failed_ones(cluster):
    node, _, offline_node = cluster.nodes
    texts = [secret(0), secret(1, 5000), secret(2), secret(3, 5000), secret(4)]
    create(node, "c", size=2, shards=2)
    create(node, "unrelated", size=2)
    put_texts(node, "c", texts)
    call(
        node,
        "POST",
        "aliases",
        {"actions": [{"create_alias": {"collection_name": "c", "alias_name": "a"}}]},
    )
    node.admin("compact", "--collection", "a")
    put_texts(node, "c", texts)
    put_texts(node, "unrelated", ["only in the log"])
    cluster.check_replicas()
    for each in cluster.nodes:
        assert extensions_of_files_containing(each, texts[0]) >= {".sst"}
        assert extensions_of_files_containing(each, texts[1]) >= {".blob"}

    offline_id = next(
        r["node_id"]
        for r in cluster.shards()[0]["replicas"]
        if cluster.node_of(r["node_id"]) is offline_node
    )
    offline_node.kill9()
    delete(node, [0, 1], "c")
    call(node, "POST", "c/points/payload", {"points": [2, 3], "payload": {"text": "new"}})
    failed = node.client("admin", "compact", "--collection", "c", check=False)
    assert failed.returncode != 0
    assert failed.stderr.count(f"on node {offline_id}:") == 2, failed.stderr

    offline_node.start()
    cluster.wait_healthy()
    assert len(node.admin("compact", "--collection", "c")["replicas"]) == 6
    for each in cluster.nodes:
        each.kill9()
        assert not any(extensions_of_files_containing(each, text) for text in texts[:4])
    cluster.up()
    assert call(node, "GET", "c/points/4")["payload"]["text"] == texts[4]
    assert call(node, "GET", "unrelated/points/0")["payload"]["text"] == "only in the log"
    cluster.check_replicas()


def test_compact_covers_the_nodes_of_former_shards(make_cluster):
    cluster = make_cluster(3)
    node = cluster.nodes[0]
    call(node, "PUT", "c", {"vectors": {"size": 2, "distance": "Dot"}, "replication_factor": 1})
    put_texts(node, "c", [secret(0), secret(1)])
    node.admin("reshard", "--collection", "c", "--shards", 2)
    delete(node, [0], "c")
    node.admin("compact", "--collection", "c")
    for each in cluster.nodes:
        assert not extensions_of_files_containing(each, secret(0))

    def failure():
        result = node.client("admin", "compact", "--collection", "c", check=False)
        assert result.returncode != 0
        return result.stderr

    hosts = {cluster.node_of(shard["replicas"][0]["node_id"]) for shard in cluster.shards()}
    bystander = next(each for each in cluster.nodes if each not in hosts)
    node = hosts.pop()
    damaged = bystander.data_dir / "quarantine" / "000001-shard-16-r1"
    damaged.mkdir(parents=True)
    assert str(damaged) in failure()
    damaged.rmdir()
    bystander.kill9()
    assert "may still hold deleted data" in failure()
