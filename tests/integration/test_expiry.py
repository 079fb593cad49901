"""Points expire by a time to live or a payload field. The simulator tests clocks in clusters."""

import datetime
import subprocess
import time

import pytest
from access import Caller

from vectron_tools.polling import wait_until

PATH = "/collections/sessions"
DAY = 86_400
WRONG_CLOCK = """
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec* now) {
  int result = syscall(SYS_clock_gettime, clock, now);
  if (clock == CLOCK_REALTIME) now->tv_sec += atol(getenv("CLOCK_ERROR_S"));
  return result;
}
"""


@pytest.fixture(scope="module")
def restart_with_clock(tmp_path_factory):
    """restart_with_clock(server, error_s) restarts the server with only its wall clock shifted."""
    library = tmp_path_factory.mktemp("clock") / "wrong_clock.so"
    command = ["cc", "-shared", "-fPIC", "-xc", "-", "-o", library]
    subprocess.run(command, input=WRONG_CLOCK, text=True, check=True)

    def restart(server, error_s):
        server.env = {"LD_PRELOAD": str(library), "CLOCK_ERROR_S": str(error_s)}
        server.restart()

    return restart


def create(server, **expiry):
    client = Caller(server, None)
    client.result("PUT", PATH, {"vectors": {"size": 1, "distance": "Dot"}, "expiry": expiry})
    return client


def put(client, payloads):
    points = [{"id": i, "vector": [1], "payload": payload} for i, payload in payloads.items()]
    return client.result("PUT", f"{PATH}/points", {"points": points})["operation_id"]


def ids(client, path=PATH):
    return {
        point["id"]
        for point in client.result("POST", f"{path}/points/scroll", {"limit": 99})["points"]
    }


def after(seconds):
    return (datetime.datetime.now(datetime.UTC) + datetime.timedelta(seconds=seconds)).isoformat()


def advice(server):
    return "\n".join(server.call("GET", "/cluster/status")["advice"])


def await_expiry_run(server):
    """Returns once expiry has visited every collection, by watching a point in a new one."""
    path = "/collections/probe"
    server.call("PUT", path, {"vectors": {}, "expiry": {"ttl_seconds": 1}})
    server.call("PUT", f"{path}/points", {"points": [{"id": 1, "vector": {}}]})
    wait_until(lambda: not ids(Caller(server, None), path), "the probe to expire")
    server.call("DELETE", path)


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
    now = int(time.time())
    times += [now + 3600, (now + 3600) * 1000, 253_402_300_799, 10**18, 0, 20_200_101]
    times += [now - 10, now - 10.5, *((now - 10) * 1000**unit for unit in (1, 2, 3))]
    put(client, {i: {"meta": {"until": until}} for i, until in enumerate(times)})
    wait_until(lambda: ids(client) == set(range(2, 12)), "the points that are due to expire")
    wait_until(lambda: "not a time in 3 of the points" in advice(server), "the advice")

    before = put(client, {99: {}})
    time.sleep(3)
    assert put(client, {99: {}}) == before + 1, "nothing may be written while nothing expires"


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


def test_restore_pauses_expiry_that_would_delete_most_points(server):
    client = create(server, field="until")
    put(client, {1: {"until": after(5)}, 2: {"until": after(5)}, 3: {}})
    client.result("POST", "/backups?wait=true", {"name": "early"})
    wait_until(lambda: ids(client) == {3}, "the points to expire")

    job = client.result("POST", "/backups/early/restore?wait=true", {"replace": True})
    command = "admin resume-expiry --collection sessions"
    assert "2 of the 3 points" in job["warnings"][0] and command in job["warnings"][0]
    await_expiry_run(server)
    assert ids(client) == {1, 2, 3}
    assert command in server.client("admin", "status").stdout
    server.client(*command.split())
    wait_until(lambda: ids(client) == {3}, "expiry to resume")


def test_wrong_clock_at_startup_deletes_nothing(server, restart_with_clock):
    client = create(server, ttl_seconds=90 * DAY)
    put(client, {1: {}})
    restart_with_clock(server, -3650 * DAY)
    put(client, {2: {}})
    assert "3650 days behind" in advice(server)
    restart_with_clock(server, 3650 * DAY)
    put(client, {3: {}})
    server.kill9()
    server.start()
    await_expiry_run(server)
    assert ids(client) == {1, 2, 3}
    assert "3650 days ahead" in server.log()

    command = "admin resume-expiry --time-has-passed"
    assert command in server.client("admin", "status").stdout
    wait_until(lambda: server.metric("vectron_placement_expiry_paused") == 1, "the metric")
    server.client(*command.split())
    server.kill9()
    server.start()
    wait_until(lambda: ids(client) == {3}, "expiry to resume")
    assert not advice(server)


def test_restore_elsewhere_does_not_count_a_clock_correction(
    make_server, restart_with_clock, tmp_path
):
    flag = f"--backup-target=shared={tmp_path}/backups"
    old, new = make_server(flag, name="old"), make_server(flag, name="new")
    restart_with_clock(old, -10 * DAY)
    client = create(old, ttl_seconds=5 * DAY)
    put(client, {1: {}})
    restart_with_clock(old, 0)
    old.client("admin", "resume-expiry")
    put(client, {2: {}, 3: {}})
    client.result("POST", "/backups?wait=true&target=shared", {"name": "corrected"})

    client = Caller(new.start(), None)
    job = client.result("POST", "/backups/corrected/restore?wait=true&target=shared", {})
    assert "a slow clock was corrected" in job["warnings"][0]
    await_expiry_run(new)
    assert ids(client) == {1, 2, 3}


def test_rule_that_deletes_most_points_needs_confirmation(server):
    client = create(server, field="created", ttl_seconds=30 * DAY)
    put(client, {i: {"created": after(-days * DAY)} for i, days in enumerate([1, 3, 3, 9, 9])})

    def change(expiry, query=""):
        status, response = server.http("PATCH", PATH + query, {"expiry": expiry})
        return None if status == 200 else response["status"]["error"]

    for attempt in (None, {}, {"ttl_seconds": 0}, {"field": ""}):
        assert '"Disabled"' in change(attempt)
    client.result("PATCH", PATH, {"expiry": None, "metadata": {"a": 1}})
    assert "4 of the collection's 5 points" in change({"ttl_seconds": 2 * DAY})
    assert "force=true" in change({"ttl_seconds": 1, "field": "", "paused": True})
    assert change({"ttl_seconds": 5 * DAY}) is None
    wait_until(lambda: ids(client) == {0, 1, 2}, "a minority to expire")
    assert change({"ttl_seconds": 2 * DAY}, "?force=true") is None
    wait_until(lambda: ids(client) == {0}, "a majority to expire")

    assert change("Disabled") is None
    assert "expiry" not in client.result("GET", PATH)["config"]
    put(client, {9: {"created": after(-99 * DAY)}})
    await_expiry_run(server)
    assert ids(client) == {0, 9}


@pytest.mark.parametrize("expiry", ["off", {"ttl": 1}, {"ttl_seconds": -1}, {"field": "a..b"}])
def test_invalid_rule_is_rejected(shared_server, expiry):
    assert shared_server.http("PUT", PATH, {"vectors": {}, "expiry": expiry})[0] == 400
