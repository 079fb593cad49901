"""Experiment 4: what it takes and what it costs to grow a cluster under load."""

import functools
import math
import time

from bench.harness.load import Load, check, summarize
from bench.harness.usage import Usage

from ..drivers import ADMIN_TIMEOUT_S
from ..util import wait_for
from .faults import REQUEST_TIMEOUT_S, Workload, outcomes

KINDS = ("write", "search", "read")
_SEARCH_CLIENTS = 8
_SEARCHES_MAX = 2_000


def _move_replicas(driver, node_count):
    """Does an operator's work, and returns its steps."""

    def complete_placement():
        placement = driver.placement()
        return placement if placement and len(placement) == node_count else None

    return driver.rebalance(wait_for("the new nodes to join", complete_placement))


def _wait_until_settled(driver, old_nodes, settle_s):
    """Waits until the new nodes' replicas stop changing. Returns when they last did."""
    latest, changed_at = None, None

    def is_settled():
        nonlocal latest, changed_at
        placement = driver.placement()
        current = placement and {n: set(placement[n]) for n in placement.keys() - old_nodes}
        if current is None or current != latest:
            latest, changed_at = current, time.monotonic()
        return time.monotonic() - changed_at >= settle_s

    wait_for("rebalancing", is_settled, math.inf, interval_s=0.5)
    return changed_at


def _load_share(deployment, driver, workload, new_nodes, search_count):
    """Returns the new nodes' part of the data nodes' CPU time for searches sent to every node."""
    driver.connect(deployment.nodes("client"))
    wait_for("the index", driver.is_indexed, math.inf)
    groups = (new_nodes, deployment.nodes("data"))
    before = [deployment.cpu_seconds(nodes) for nodes in groups]
    # These searches saturate the machine, so a slow one says nothing about availability.
    search = functools.partial(workload.search, timeout_s=ADMIN_TIMEOUT_S)
    check(Load(search, _SEARCH_CLIENTS, min(search_count, _SEARCHES_MAX)).run())
    new_s, all_s = (deployment.cpu_seconds(nodes) - s for nodes, s in zip(groups, before))
    return new_s / all_s


def _summarize(samples, started, settled):
    return {
        "before": summarize([s for s in samples if s.scheduled < started]),
        "during": summarize([s for s in samples if started <= s.scheduled <= settled]),
        **outcomes(samples, started),
    }


def measure(deployment, driver, data, cell, profile):
    """Adds the spare nodes, while the fault experiment's load runs against the old ones."""
    driver.connect(deployment.nodes("client"))
    wait_for("a healthy cluster", driver.is_healthy)
    old_nodes = set(wait_for("the placement", driver.placement))
    workload = Workload(driver, None, data, first_id=cell.size)
    steps = [*driver.steps_before_growth, "start the new nodes"]
    rates = dict.fromkeys(KINDS, profile.fault_rate)
    with Usage(deployment.pids()) as usage, workload.running(rates, time.monotonic()) as loads:
        time.sleep(profile.stable_seconds)
        started = time.monotonic()
        new_nodes = deployment.grow()
        usage.follow(deployment.pids())
        if not driver.rebalances_itself:
            steps += _move_replicas(driver, len(old_nodes) + len(new_nodes))
        settled = _wait_until_settled(driver, old_nodes, profile.settle_seconds)
    sizes = {n: sum(r.values()) for n, r in wait_for("the placement", driver.placement).items()}
    new_size = sum(size for node, size in sizes.items() if node not in old_nodes)
    # The requests that are sent just after the last move can still be affected by it.
    end = settled + REQUEST_TIMEOUT_S
    samples = {kind: load.completed() for kind, load in loads.items()}
    return {
        "steps": steps,
        "rebalanced_s": settled - started if new_size else None,
        "data_share": new_size / sum(sizes.values()),
        "load_share": _load_share(deployment, driver, workload, new_nodes, profile.queries),
        "kinds": {kind: _summarize(samples[kind], started, end) for kind in KINDS},
        "stale_reads": sum(bool(sample.response) for sample in samples["read"]),
        **workload.verify(cell.size),
        **usage.result,
    }
