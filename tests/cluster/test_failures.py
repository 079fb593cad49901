"""Processes of a cluster die, hang and lose their disks, while clients go on.

Whatever happens: what was acknowledged is there, what was deleted stays away, and every answer can
be explained by some order of all that was asked.
"""

import contextlib
import itertools
import pathlib
import time

import pytest
import workload


@contextlib.contextmanager
def under_load(cluster):
    load = workload.Workload(cluster.nodes).start()
    time.sleep(0.5)
    try:
        yield load
    finally:
        load.stop()


@pytest.fixture
def busy(cluster, make_collection):
    """A cluster under load, and its clients."""
    make_collection(cluster.nodes[0])
    with under_load(cluster) as load:
        yield cluster, load


def run_and_check(cluster, load, check_history):
    time.sleep(0.5)
    load.stop()
    assert len(load.writes) > 50, load.failures[-5:]
    load.check(check_history)
    cluster.wait_whole()
    cluster.check_replicas()


def left_behind(cluster):
    """Processes that a killed one of the cluster began, and that still run."""
    present = {node.pid for node in cluster.nodes}
    left = []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            is_ours = str(cluster.folder).encode() in (process / "cmdline").read_bytes()
            parent = int((process / "stat").read_text().rpartition(")")[2].split()[1])
        except OSError:
            continue  # it has just ended
        if is_ours and int(process.name) not in present and parent not in present:
            left.append(process.name)
    return left


def test_each_process_is_killed_once(busy, check_history):
    cluster, load = busy
    for node in list(cluster.nodes):
        node.kill9()
        time.sleep(1)
        node.start()
    run_and_check(cluster, load, check_history)
    assert not left_behind(cluster)


def test_a_process_that_hangs_for_longer_than_an_election(busy, check_history):
    cluster, load = busy
    for node in list(cluster.nodes):
        node.pause()
        time.sleep(1.5)
        node.resume()
        time.sleep(0.3)
    run_and_check(cluster, load, check_history)


def test_a_process_that_lost_its_disk_comes_back(busy, check_history):
    cluster, load = busy
    cluster.nodes[1].wipe()
    time.sleep(0.5)
    cluster.nodes[1].start()
    run_and_check(cluster, load, check_history)


def test_all_processes_die_at_once(busy, check_history):
    cluster, load = busy
    for _ in range(2):
        for node in cluster.nodes:
            node.kill9()
        cluster.up()
        time.sleep(1)
    run_and_check(cluster, load, check_history)


def test_nobody_notices_that_processes_are_stopped_in_turn(busy, check_history):
    cluster, load = busy
    for number, node in enumerate(list(cluster.nodes)):
        # Its own clients lose their connections: the others must not lose anything.
        begin = time.monotonic_ns()
        assert node.stop() == 0
        node.start()
        end = time.monotonic_ns()
        failed = [failure for failure in load.failures
                  if begin <= failure[0] <= end and failure[1] % len(cluster.nodes) != number]
        assert not failed, failed[:5]
        time.sleep(0.5)
    run_and_check(cluster, load, check_history)


def test_the_network_is_cut_and_healed(make_fault_cluster, make_collection, check_history):
    cluster = make_fault_cluster()
    make_collection(cluster.nodes[0])
    with under_load(cluster) as load:
        for node in cluster.nodes:
            cluster.isolate(node)
            time.sleep(1.5)
            cluster.heal()
            time.sleep(0.5)
        # Two do not hear of each other, but both of the third.
        for one, other in itertools.combinations(cluster.nodes, 2):
            cluster.cut_link(one, other)
            time.sleep(1.5)
            cluster.heal()
            time.sleep(0.5)
        run_and_check(cluster, load, check_history)
