"""A client that keeps a copy of a collection through POST /collections/{name}/changes."""

import base64
import itertools
import random

import pytest
from standby_helpers import create, key_of, reason_of, reshard, scroll, upsert

from vectron_tools import local_cluster, vectron_process
from vectron_tools.polling import wait_until

CHANGES = "/collections/docs/changes"


class Copy:
    def __init__(self, server, start="copy", **options):
        self.server = server
        self.points = {}
        self.position = {"start": start}
        self._options = {"with_vector": True, **options}

    def read_page(self):
        page = self.server.call("POST", CHANGES, self.position | self._options)
        for point in page["points"]:
            self.points[key_of(point)] = point
            if point.get("deleted"):
                del self.points[key_of(point)]
        self.position = {"cursor": page["cursor"]}
        return page

    def catch_up(self):
        """Returns the points that the pages had."""
        pages = [self.read_page()]
        while not pages[-1]["caught_up"]:
            pages.append(self.read_page())
        return [point for page in pages for point in page["points"]]


def test_a_copy_follows_every_kind_of_write_and_expiry(server):
    vectors = {
        "dense": {"size": 2, "distance": "Cosine"},
        "multi": {"size": 2, "distance": "Dot", "multivector_config": {"comparator": "max_sim"}},
    }
    create(server, vectors=vectors, sparse_vectors={"words": {}}, shard_number=2)
    vector = {"dense": [3, 4], "multi": [[1, 2], [3, 4]], "words": {"indices": [7], "values": [1]}}
    points = [{"id": i, "vector": vector, "payload": {"n": i}} for i in [*range(10), "text"]]
    server.call("PUT", "/collections/docs/points", {"points": points})
    copy, from_now = Copy(server), Copy(server, "now")
    assert len(copy.catch_up()) == 11 and from_now.catch_up() == []
    assert copy.points == scroll(server)

    base = "/collections/docs/points"
    server.call("POST", f"{base}/payload", {"points": [1], "payload": {"old": "2001-01-01"}})
    server.call("POST", f"{base}/vectors/delete", {"points": [2], "vector": ["multi"]})
    server.call("POST", f"{base}/delete", {"filter": {"must": {"key": "n", "range": {"gt": 7}}}})
    server.call("PUT", "/collections/docs/id-sets/team", {"ids": [1]})
    assert from_now.read_page()["id_sets"] == [{"name": "team"}]
    assert from_now.points.keys() == {1, 2}
    server.call("PATCH", "/collections/docs", {"expiry": {"field": "old", "ttl_seconds": 1}})
    wait_until(lambda: 1 not in scroll(server), "the point to expire")
    assert {p["id"] for p in copy.catch_up() if p.get("deleted")} == {1, 8, 9}
    assert copy.points == scroll(server)
    assert copy.catch_up() == []


def test_cursors_survive_splits_and_merges_wherever_they_are(make_server):
    server = make_server(env=vectron_process.SMALL_THRESHOLDS).start()  # Pages are tiny.
    create(server)
    upsert(server, range(150))
    stopped, slow, copying = Copy(server), Copy(server), Copy(server)
    stopped.catch_up()
    slow.catch_up()
    rng, values = random.Random(1), itertools.count(1)
    for count in (3, 2, 1, 2):
        for _ in range(15):
            upsert(server, rng.sample(range(200), 5), value=next(values))
            server.call("POST", "/collections/docs/points/delete", {"points": [rng.randrange(200)]})
        reshard(server, count)
        assert not slow.read_page()["caught_up"] and not copying.read_page()["caught_up"]
    upsert(server, [1000])
    # Only the changes arrive, and not every point again.
    assert len(stopped.catch_up()) < len(stopped.points) + 60
    for copy in (stopped, slow, copying):
        copy.catch_up()
        assert copy.points == scroll(server)
    reshard(server, 1)
    assert stopped.catch_up() == []


def test_a_cursor_survives_the_loss_of_the_leader_and_of_its_gateway(binary, tmp_path):
    cluster = local_cluster.Cluster(binary, tmp_path / "cluster")
    try:
        create(cluster.up(3).nodes[0], shard_number=1)
        cluster.wait_healthy()
        leader = cluster.busiest_leader()
        copy = Copy(leader)
        copy.catch_up()
        upsert(leader, range(20))
        leader.kill9()
        copy.server = next(node for node in cluster.nodes if node is not leader)
        upsert(copy.server, range(10, 30), value=1)
        assert len(copy.catch_up()) == 30
        assert copy.points == scroll(copy.server)
    finally:
        cluster.delete()


def test_a_reader_that_stops_is_left_behind_and_one_that_reads_is_not(make_server):
    server = make_server("--change-log-bytes=4096").start()
    create(server)
    stopped, active = Copy(server), Copy(server)
    stopped.catch_up()
    for value in range(30):
        active.catch_up()
        upsert(server, range(10), value=value)
    active.catch_up()
    assert active.points == scroll(server)
    assert reason_of(server.http("POST", CHANGES, stopped.position)) == (410, "CURSOR_EXPIRED")

    # Once nobody reads, the shard stops recording. The next reader starts another log.
    for value in range(30):
        upsert(server, range(10), value=value)
    again = Copy(server)
    again.catch_up()
    assert again.points == scroll(server)
    assert reason_of(server.http("POST", CHANGES, active.position)) == (410, "CURSOR_EXPIRED")


@pytest.mark.parametrize("splits", [(), (20, 40)])
def test_no_page_ends_with_part_of_an_atomic_batch(make_server, splits):
    server = make_server(env=vectron_process.SMALL_THRESHOLDS).start()
    create(server, shard_number=1)
    upsert(server, range(4))
    copy, rng = Copy(server), random.Random(1)
    copy.catch_up()
    for value in range(120):
        a, b = sorted(rng.sample(range(4), 2))
        edits = [{"set_payload": {"points": [i], "payload": {f"{a}-{b}": value}}} for i in (a, b)]
        server.call("POST", "/collections/docs/points/batch", {"operations": edits, "atomic": True})
        server.call(
            "POST", "/collections/docs/points/payload", {"points": [a], "payload": {"n": value}}
        )
        if value in splits:
            reshard(server, 2)
            reshard(server, 1)
    page_count = 1
    while not copy.read_page()["caught_up"]:
        page_count += 1
        payloads = [copy.points[i]["payload"] for i in range(4)]
        for a, b in itertools.combinations(range(4), 2):
            assert payloads[a].get(f"{a}-{b}") == payloads[b].get(f"{a}-{b}")
    # The batches that a split has divided must come in one page.
    assert (splits or page_count > 10) and copy.points == scroll(server)


def test_a_page_has_the_large_points_of_only_one_shard(server):
    create(server, shard_number=24)
    for i in range(48):
        point = {"id": i, "vector": [i, 0], "payload": {"text": "x" * 500_000}}
        server.call("PUT", "/collections/docs/points", {"points": [point]})
    copy, page = Copy(server), {"caught_up": False}
    while not page["caught_up"]:
        page = copy.read_page()
        assert len(page["points"]) <= 9
    assert copy.points.keys() == set(range(48))


def test_an_erasure_covers_the_points_that_the_log_keeps_for_atomic_batches(server):
    def write(point, payload):
        upserts = [{"upsert": {"points": [{"id": point, "vector": [0, 0], "payload": payload}]}}]
        server.call(
            "POST", "/collections/docs/points/batch", {"operations": upserts * 2, "atomic": True}
        )

    def is_on_disk(text):
        # Compression keeps random text as it is, but may cut it.
        files = [path.read_bytes() for path in server.data_dir.rglob("*") if path.is_file()]
        return any(text[i : i + 16].encode() in file for file in files for i in range(0, 64, 16))

    rng = random.Random(1)
    erased, kept = (base64.b64encode(rng.randbytes(48)).decode() for _ in range(2))
    create(server, shard_number=1)
    stopped, active = Copy(server), Copy(server)
    stopped.catch_up()
    write(1, {"secret": erased})
    active.catch_up()
    write(2, {"secret": kept})
    server.call("POST", "/collections/docs/points/delete", {"points": [1]})
    server.client("admin", "compact", collection="docs")
    assert is_on_disk(kept) and not is_on_disk(erased)
    assert reason_of(server.http("POST", CHANGES, stopped.position)) == (410, "CURSOR_EXPIRED")
    reshard(server, 2)
    assert reason_of(server.http("POST", CHANGES, stopped.position)) == (410, "CURSOR_EXPIRED")
    active.catch_up()
    assert active.points == scroll(server)


def test_a_tenant_gets_only_its_own_changes(make_server):
    server = make_server(env={"VECTRON_API_KEY": "k" * 32}).start()
    create(server, sharding_method="custom")
    for tenant in ("acme", "other"):
        upsert(server, range(3), shard_key=tenant)
    everything = Copy(server)
    everything.catch_up()
    key = server.admin("keys", "create", name="acme", read="docs", tenant="acme")["secret"]
    admin_env, tenant_env = server.env, {"VECTRON_API_KEY": key}
    server.env = tenant_env
    copy = Copy(server)
    assert len(copy.catch_up()) == 3
    assert server.http("POST", CHANGES, {"start": "copy", "shard_key": "other"})[0] == 403
    assert server.http("POST", CHANGES, everything.position)[0] == 400
    server.env = admin_env
    upsert(server, [7], shard_key="other")
    server.call("PUT", "/collections/docs/id-sets/secret?shard_key=other", {"ids": [1]})
    server.call("DELETE", "/collections/docs/tenants/acme")
    everything.catch_up()
    assert everything.points == scroll(server)
    server.env = tenant_env
    page = copy.read_page()
    assert (len(page["points"]), page["id_sets"], copy.points) == (3, [], {})


def test_bad_cursors_are_refused(server):
    create(server)
    upsert(server, range(5))
    cursor = server.call("POST", CHANGES, {"start": "now"})["cursor"]
    for body in ({}, {"cursor": cursor, "start": "now"}, {"start": "later"}, {"cursor": "x"}):
        assert reason_of(server.http("POST", CHANGES, body)) == (400, "INVALID_ARGUMENT")
    original = base64.urlsafe_b64decode(cursor + "==")
    for offset, bits in itertools.product(range(len(original)), (1, 0x80)):
        damaged = bytearray(original)
        damaged[offset] ^= bits
        body = {"cursor": base64.urlsafe_b64encode(damaged).decode()}
        assert server.http("POST", CHANGES, body)[0] in (200, 400, 410)
    server.call("DELETE", "/collections/docs")
    create(server)
    assert reason_of(server.http("POST", CHANGES, {"cursor": cursor})) == (410, "CURSOR_EXPIRED")
