"""Backups on nodes whose wall clock is wrong."""

import time

import pytest
from backup_helpers import backup, backup_names, fill, last_success, shifted_clock

from vectron_tools.polling import wait_until

YEAR_S = 365 * 86400


def restart(server, env):
    server.stop()
    server.env = env
    return server.start()


@pytest.mark.parametrize("days", [-365, 365])
def test_retention_and_the_metric_survive_a_wrong_clock(server, days):
    fill(server, "shoes", 10)
    names = []
    for shift in (0, days, 0):
        restart(server, shifted_clock(shift))
        for _ in range(2):
            names.append(f"night{len(names)}")
            before = time.time()
            job = backup(server, "create", names[-1], "--label=nightly", "--keep=3")
            assert any("clock" in warning for warning in job["warnings"]) == (shift != 0)
            assert backup_names(server) == names[-3:]
            assert before - 1 < last_success(server)[0] < time.time() + 1


def test_times_in_the_future_do_not_silence_the_alert(server):
    fill(server, "shoes", 10)
    backup(server, "create", "right")
    [right] = last_success(server)

    # The target has the same wrong clock as the node, as a local directory does.
    restart(server, shifted_clock(365, shifts_files=True))
    backup(server, "create", "ahead")
    assert last_success(server)[0] > right + YEAR_S - 60
    restart(server, {})
    assert wait_until(lambda: last_success(server), "the metric") == [right]

    restart(server, shifted_clock(365, shifts_files=True))
    fill(server, "hats", 10)
    restart(server, {})
    assert wait_until(lambda: last_success(server), "the metric") == [0]
    backup(server, "create", "all")
    assert right < last_success(server)[0] < time.time() + 1
