"""A standby of one node. The simulator runs larger ones through faults."""

import concurrent.futures
import itertools
import json
import math
import shutil
import subprocess
import time

import pytest
from standby_helpers import (
    await_equal,
    create,
    reason_of,
    reshard,
    scroll,
    standby_command,
    upsert,
)

from bench.standby import slow_link
from vectron_tools import local_cluster
from vectron_tools.polling import wait_until

LAG = "vectron_standby_lag_seconds"
READ_ONLY = (409, "READ_ONLY")


@pytest.fixture
def make_pair(binary, tmp_path):
    """make_pair(*flags) starts two independent nodes, which keep their ports across restarts."""
    clusters = []

    def make(*flags):
        clusters.extend(local_cluster.Cluster(binary, tmp_path / name, flags) for name in "ab")
        return [cluster.up(1).nodes[0] for cluster in clusters]

    yield make
    for cluster in clusters:
        cluster.delete()


def follow(standby, primary, *flags):
    return standby_command(standby, "follow", primary.grpc_address, "--wait", *flags)


def catalog(server):
    """Returns what clients see of all collections, except for their statistics."""
    found = {}
    for each in server.call("GET", "/collections")["collections"]:
        status, info = server.http("GET", f"/collections/{each['name']}")
        if status == 200:
            fields = {k: v["data_type"] for k, v in info["result"]["payload_schema"].items()}
            info["result"]["config"]["params"].pop("shard_number")
            found[each["name"]] = info["result"]["config"], fields
    return found, server.call("GET", "/aliases")


def await_same_catalog(standby, primary):
    def check():
        assert catalog(standby) == catalog(primary)
        return True

    wait_until(check, "the same collections", timeout_s=30, ignore=AssertionError)


def point_alias(server, alias, collection):
    action = {"create_alias": {"alias_name": alias, "collection_name": collection}}
    return server.http("POST", "/collections/aliases", {"actions": [action]})


def test_it_mirrors_data_and_metadata_and_refuses_changes(make_pair):
    primary, standby = make_pair()
    create(primary, shard_number=2, metadata={"owner": "me"})
    upsert(primary, range(500))
    primary.call("PUT", "/collections/docs/id-sets/team", {"ids": [1, 2, 3]})
    primary.call(
        "PUT", "/collections/docs/index", {"field_name": "value", "field_schema": "integer"}
    )
    point_alias(primary, "live", "docs")
    assert follow(standby, primary)["collections"] == ["docs"]
    assert (catalog(standby), scroll(standby)) == (catalog(primary), scroll(primary))
    query = {"query": [2.1, 0], "limit": 2, "filter": {"must": {"has_id_set": "team"}}}
    hits = standby.call("POST", "/collections/live/points/query", query)["points"]
    assert [hit["id"] for hit in hits] == [2, 3]

    for request in [
        ("PUT", "/collections/live/points", {"points": [{"id": 1, "vector": [1, 1]}]}),
        ("POST", "/collections/docs/points/delete", {"filter": {"must": {"has_id": [1]}}}),
        ("PUT", "/collections/docs/id-sets/team", {"ids": []}),
        ("PUT", "/collections/docs/index", {"field_name": "x", "field_schema": "integer"}),
        ("PATCH", "/collections/docs", {"metadata": {"owner": "you"}}),
        ("POST", "/collections/docs/rename", {"new_name": "other"}),
        ("POST", "/collections/docs/clone?wait=true", {"new_name": "other"}),
        ("DELETE", "/collections/docs"),
        ("PUT", "/collections/other", {"vectors": {"size": 2, "distance": "Dot"}}),
    ]:
        assert reason_of(standby.http(*request)) == READ_ONLY, request
    assert reason_of(point_alias(standby, "mine", "docs")) == READ_ONLY

    reshard(standby, 3)
    reshard(primary, 1)
    create(primary, "tenants", sharding_method="custom")
    upsert(primary, range(5), "tenants", shard_key="acme")
    primary.call(
        "PUT", "/collections/docs/vectors/extra", {"dense": {"size": 1, "distance": "Dot"}}
    )
    extra = {"points": [{"id": 1, "vector": {"extra": [5]}}]}
    primary.call("PUT", "/collections/docs/points/vectors", extra)
    primary.call("POST", "/collections/docs/id-sets/team/remove", {"ids": [2]})
    primary.call("DELETE", "/collections/docs/index/value")
    primary.call("POST", "/collections/docs/rename", {"new_name": "renamed"})
    point_alias(primary, "live", "tenants")
    await_same_catalog(standby, primary)
    for name in ("renamed", "tenants"):
        await_equal(standby, primary, name)
    verdict = standby_command(standby, "verify", primary.grpc_address)
    assert [each["equal_count"] for each in verdict["collections"]] == [500, 5]
    assert standby.log().count("copying collection") == 2


def test_a_drop_can_be_undone_on_either_side(make_pair):
    primary, standby = make_pair()
    create(primary)
    upsert(primary, range(20))
    follow(standby, primary)
    primary.call("DELETE", "/collections/docs")
    await_equal(standby, primary)
    primary.call("POST", "/collections/docs/undelete", {})
    upsert(primary, [20])
    await_equal(standby, primary)
    assert standby.log().count("copying collection") == 1

    points = scroll(primary)
    primary.call("DELETE", "/collections/docs")
    primary.call("POST", "/collections/docs/purge", {})
    await_equal(standby, primary)
    standby.call("POST", "/collections/docs/undelete", {"new_name": "saved"})
    upsert(standby, [21], "saved")  # It is the standby's own now.
    create(primary, "later")
    await_equal(standby, primary, "later")
    assert scroll(standby, "saved").keys() == {*points, 21}


def test_it_follows_only_the_listed_collections_and_keeps_its_own(make_pair):
    primary, standby = make_pair()
    for name in ("docs", "private"):
        create(primary, name)
    create(standby, "own")
    follow(standby, primary, "--collection=docs", "--collection=later")
    create(primary, "later")
    upsert(standby, [1], "own")
    wait_until(lambda: catalog(standby)[0].keys() == {"docs", "later", "own"}, "the new collection")
    standby_command(primary, "switch", standby.grpc_address)
    upsert(primary, [1], "private")
    upsert(standby, [1])
    await_equal(primary, standby)
    assert scroll(primary, "own") is None


def test_the_list_follows_renames_and_can_be_shortened(make_pair):
    primary, standby = make_pair()
    for name in ("docs", "other"):
        create(primary, name)
        upsert(primary, range(5), name)
    listed = [f"--collection={name}" for name in ("docs", "other", "typo")]
    assert follow(standby, primary, *listed)["awaited"] == ["typo"]
    primary.call("POST", "/collections/docs/rename", {"new_name": "new"})
    await_equal(standby, primary, "new")
    primary.call("DELETE", "/collections/new")
    create(primary, "new")
    upsert(primary, [7], "new")
    await_equal(standby, primary, "new")

    assert follow(standby, primary, "--collection=new")["collections"] == ["new"]
    upsert(primary, [8], "other")
    upsert(primary, [8], "new")
    await_equal(standby, primary, "new")
    assert scroll(standby, "other").keys() == set(range(5))
    standby.call("DELETE", "/collections/other")


def test_shard_keys_are_created_and_deleted(make_pair):
    primary, standby = make_pair()
    create(primary, sharding_method="custom")
    follow(standby, primary)
    for path, method in (("shards", "PUT"), ("shards/delete", "POST"), ("shards", "PUT")):
        primary.call(method, f"/collections/docs/{path}", {"shard_key": "x"})
        if method == "PUT":
            upsert(primary, range(3), shard_key="x")
        await_equal(standby, primary)
    assert standby_command(standby, "verify", primary.grpc_address)["equal"]
    assert standby.log().count("copying collection") == 1


def test_a_collection_that_will_be_replaced_takes_no_more_writes(make_pair):
    primary, standby = make_pair()
    for server, count in ((primary, 3000), (standby, 5)):
        create(server)
        upsert(server, range(count))
    standby_command(standby, "follow", primary.grpc_address, "--replace")
    body = {"points": [{"id": 1, "vector": [0, 0]}]}
    assert reason_of(standby.http("PUT", "/collections/docs/points", body)) == READ_ONLY
    await_equal(standby, primary)


def test_a_standby_that_falls_behind_serves_its_old_copy_until_it_has_a_new_one(make_pair):
    primary, standby = make_pair("--change-log-bytes=4096")
    create(primary)
    create(primary, "fields", vectors={"a": {"size": 1, "distance": "Dot"}})
    primary.call("PUT", "/collections/fields/points", {"points": [{"id": 1, "vector": {"a": [1]}}]})
    upsert(primary, range(50))
    follow(standby, primary)
    standby.call("PATCH", "/collections/docs", {"params": {"read_replicas": "all"}})
    standby.kill9()
    primary.call("POST", "/collections/docs/points/delete", {"points": [0]})
    for value in range(30):
        upsert(primary, range(1, 20), value=value)
    # The field has the same name and size as before, but none of the vectors.
    primary.call("DELETE", "/collections/fields/vectors/a")
    primary.call("PUT", "/collections/fields/vectors/a", {"dense": {"size": 1, "distance": "Dot"}})
    standby.start()
    expected = scroll(primary)
    while (found := scroll(standby)) != expected:
        assert len(found) == 50
    await_equal(standby, primary, "fields")
    assert "the cursor has expired" in standby.log()
    assert standby.call("GET", "/collections/docs")["config"]["params"]["read_replicas"] == "all"


def test_a_batch_that_is_too_large_for_the_standbys_memory_arrives_in_a_new_copy(make_pair):
    primary, standby = make_pair()
    create(primary, shard_number=1)
    follow(standby, primary)
    standby.stop()
    points = [{"id": i, "vector": [i, 0], "payload": {"text": "x" * 10_000}} for i in range(3000)]
    body = {"operations": [{"upsert": {"points": points}}], "atomic": True}
    primary.call("POST", "/collections/docs/points/batch", body)
    standby.args.append("--memory-limit-bytes=256MiB")
    standby.start()
    count = "/collections/docs/points/count"
    wait_until(lambda: standby.call("POST", count, {})["count"] == len(points), "the batch")
    assert "not enough memory" in standby.log()


@pytest.mark.parametrize("loses_collection", [False, True])
def test_a_primary_that_has_lost_data_does_not_overwrite_the_standby(
    make_pair, tmp_path, loses_collection
):
    primary, standby = make_pair()
    create(primary)
    upsert(primary, range(5))
    follow(standby, primary)
    primary.stop()
    shutil.copytree(primary.data_dir, tmp_path / "snapshot")
    primary.start()
    name = "later" if loses_collection else "docs"
    if loses_collection:
        create(primary, name)
    upsert(primary, range(50), name)
    await_equal(standby, primary, name)
    primary.stop()
    shutil.rmtree(primary.data_dir)
    shutil.copytree(tmp_path / "snapshot", primary.data_dir)
    primary.start()
    wait_until(
        lambda: "earlier state" in standby_command(standby, "status").get("error", ""), "a problem"
    )
    assert len(scroll(standby, name)) == 50
    follow(standby, primary, "--replace")
    await_same_catalog(standby, primary)
    assert scroll(standby) == scroll(primary)


def test_no_read_sees_part_of_a_batch_when_either_side_splits(make_pair):
    primary, standby = make_pair()
    create(primary, shard_number=1)
    ids, values = list(range(8)), itertools.count(1)
    upsert(primary, ids)
    follow(standby, primary)
    is_done = False

    def write_batch():
        edit = {"payload": {"value": next(values)}}
        operations = [{"set_payload": {"points": [i], **edit}} for i in ids]
        primary.call(
            "POST", "/collections/docs/points/batch", {"operations": operations, "atomic": True}
        )

    def read():
        while not is_done:
            assert len({point["payload"]["value"] for point in scroll(standby).values()}) == 1

    def watch_while(change):
        nonlocal is_done
        is_done = False
        with concurrent.futures.ThreadPoolExecutor() as pool:
            reader = pool.submit(read)
            try:
                change()
                await_equal(standby, primary)
            finally:
                is_done = True
        reader.result()

    reshard(standby, 3)
    watch_while(lambda: [write_batch() for _ in range(20)])
    assert "spans several of the standby's shards" in standby.log()

    # It finds these batches in the logs of the new shards, each of which has a part.
    standby.stop()
    for _ in range(20):
        write_batch()
    reshard(primary, 3)
    primary.pause()
    standby.start()
    watch_while(primary.resume)
    assert standby.log().count("copying collection") == 2


def test_the_lag_grows_while_the_primary_hangs_or_is_another_cluster(make_pair):
    primary, standby = make_pair()
    create(primary)
    upsert(primary, range(5))
    follow(standby, primary)
    primary.pause()
    cut_at = time.monotonic()
    wait_until(lambda: time.monotonic() - cut_at > 2.5, "time to pass")
    assert standby.metric(LAG) >= 2
    primary.wipe()
    primary.start()
    wait_until(
        lambda: "no longer" in standby_command(standby, "status").get("error", ""), "an error"
    )
    standby.restart()
    elapsed = time.monotonic() - cut_at
    assert elapsed <= standby_command(standby, "status")["lag_seconds"] < math.inf
    assert len(scroll(standby)) == 5


def test_switches_under_load_lose_no_write(make_pair):
    servers = make_pair()
    create(servers[0], shard_number=2)
    follow(servers[1], servers[0])
    acknowledged, ids, is_done = [], itertools.count(), False

    def write(server):
        while not is_done:
            point = {"id": next(ids), "vector": [1, 1]}
            answer = server.http("PUT", "/collections/docs/points", {"points": [point]})
            if answer[0] == 200:
                acknowledged.append(point["id"])
            else:
                assert reason_of(answer) == READ_ONLY or answer[0] == 503, answer
                time.sleep(0.01)

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, server) for server in servers]
        try:
            for old, new in (servers, servers[::-1], servers):
                count = len(acknowledged)
                wait_until(lambda count=count: len(acknowledged) > count + 20, "writes")
                assert standby_command(old, "switch", new.grpc_address)["role"] == "standby"
                assert standby_command(new, "status")["role"] == "primary"
        finally:
            is_done = True
    for writer in writers:
        writer.result()
    assert scroll(servers[1]).keys() == set(acknowledged)
    await_equal(*servers)
    assert "copying collection" not in servers[0].log()


def test_a_switch_that_cannot_end_is_cancelled(make_pair):
    primary, standby = make_pair()
    create(primary)
    follow(standby, primary)
    failed = primary.client("standby", "switch", standby.grpc_address, timeout=0.001, check=False)
    assert failed.returncode == 1 and "cancelled" in failed.stderr
    upsert(primary, range(5))
    await_equal(standby, primary)
    wait_until(lambda: standby_command(standby, "status")["role"] == "standby", "the old role")


def test_the_primary_cancels_a_switch_that_the_standby_and_the_command_abandon(make_pair, binary):
    primary, standby = make_pair()
    create(primary)
    follow(standby, primary)
    # With an address that no longer works, the standby never learns of the switch.
    with slow_link(primary, 0) as address:
        standby_command(standby, "follow", address)
    standby.stop()
    standby.start()
    arguments = ["standby", "switch", standby.grpc_address, "--server", primary.grpc_address]
    with subprocess.Popen([binary, *arguments, "--timeout=2"]) as command:
        wait_until(lambda: standby_command(primary, "status")["role"] == "switching", "the switch")
        command.kill()
    wait_until(lambda: standby_command(primary, "status")["role"] == "primary", "the old role")
    upsert(primary, [1])


def test_verify_names_the_points_that_differ(make_pair, tmp_path):
    """The primary gets the files of a twin, which has made the same number of other writes."""
    primary, standby = make_pair()
    create(primary)
    follow(standby, primary)

    def write(value, ids):
        upsert(primary, [1], value=value)
        upsert(primary, ids)
        # The last change is the same, so the cursor looks valid.
        primary.call("POST", "/collections/docs/points/delete", {"points": [2]})

    primary.stop()
    shutil.copytree(primary.data_dir, tmp_path / "twin")
    primary.start()
    write(1, [2, 3])
    await_equal(standby, primary)
    standby.stop()
    primary.stop()
    shutil.rmtree(primary.data_dir)
    shutil.copytree(tmp_path / "twin", primary.data_dir)
    primary.start()
    write(2, [2, 4])
    standby.start()
    completed = standby.client("standby", "verify", primary.grpc_address, "--json", check=False)
    assert completed.returncode == 1
    assert sorted(json.loads(completed.stdout)["collections"][0]["examples"]) == [
        "point 1 differs",
        "point 3 is only on the standby",
        "point 4 is missing",
    ]


def test_roles_that_make_no_sense_are_refused(make_pair):
    primary, standby = make_pair()

    def refusal(server, *arguments):
        completed = server.client("standby", *arguments, check=False)
        assert completed.returncode != 0
        return completed.stderr

    assert "same cluster" in refusal(primary, "follow", primary.grpc_address)
    assert "not a standby" in refusal(primary, "switch", standby.grpc_address)
    assert "127.0.0.1:1" in refusal(standby, "follow", "127.0.0.1:1")
    follow(standby, primary)
    assert "itself a standby" in refusal(primary, "follow", standby.grpc_address)
    assert "against the primary" in refusal(standby, "switch", primary.grpc_address)
