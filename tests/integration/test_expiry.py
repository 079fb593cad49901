"""Points expire by a time to live or a payload field. The simulator tests wrong clocks."""

import datetime
import time

import pytest
from access import Caller

from vectron_tools.polling import wait_until

PATH = "/collections/sessions"


def create(server, **expiry):
    client = Caller(server, None)
    client.result("PUT", PATH, {"vectors": {"size": 1, "distance": "Dot"}, "expiry": expiry})
    return client


def put(client, payloads):
    points = [{"id": i, "vector": [1], "payload": payload} for i, payload in payloads.items()]
    return client.result("PUT", f"{PATH}/points", {"points": points})["operation_id"]


def ids(client, path=PATH):
    return {point["id"] for point in client.result("POST", f"{path}/points/scroll", {})["points"]}


def after(seconds):
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)).isoformat()


def test_point_lives_for_its_ttl_after_its_last_write(server):
    client, start = create(server, ttl_seconds=3), time.monotonic()
    put(client, {1: {}, 2: {}})

    def has_first_expired():
        client.result("POST", f"{PATH}/points/payload", {"points": [2], "payload": {"a": 1}})
        return ids(client) == {2}

    wait_until(has_first_expired, "the first point to expire")
    assert time.monotonic() - start >= 3
    server.kill9()
    server.start()
    wait_until(lambda: not ids(client), "the second point to expire")


def test_point_expires_at_the_time_in_its_payload(server):
    client = create(server, field="meta.until")
    times = [after(-10), after(2), after(3600), "never", None, [after(-10), after(3600)]]
    put(client, {i: {"meta": {"until": until}} for i, until in enumerate(times)})
    wait_until(lambda: ids(client) == {2, 3, 4, 5}, "two points to expire")

    before = put(client, {9: {}})
    time.sleep(3)
    assert put(client, {9: {}}) == before + 1, "nothing may be written while nothing expires"


def test_restore_can_pause_expiry(server):
    client = create(server, field="until")
    put(client, {1: {"until": after(5)}, 2: {}})
    client.result("POST", "/backups?wait=true", {"name": "early"})
    wait_until(lambda: ids(client) == {2}, "the point to expire")

    for name, pause in (("paused", True), ("running", False)):
        body = {"collection": "sessions", "new_name": name, "pause_expiry": pause}
        client.result("POST", "/backups/early/restore?wait=true", body)
    wait_until(lambda: ids(client, "/collections/running") == {2}, "the restored point to expire")
    assert ids(client, "/collections/paused") == {1, 2}
    client.result("PATCH", "/collections/paused", {"expiry": {"paused": False}})
    wait_until(lambda: ids(client, "/collections/paused") == {2}, "expiry to resume")


@pytest.mark.parametrize("expiry", [{"ttl": 1}, {"ttl_seconds": -1}, {"field": "a..b"}])
def test_invalid_rule_is_rejected(shared_server, expiry):
    assert shared_server.http("PUT", PATH, {"vectors": {}, "expiry": expiry})[0] == 400
