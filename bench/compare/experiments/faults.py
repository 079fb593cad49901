"""Experiment 3: availability and correctness while one process is killed or paused."""

import contextlib
import statistics
import time

from bench.harness import BenchError, K, RequestError
from bench.harness.load import Load
from bench.harness.usage import Usage

from ..plan import FAULTS
from ..util import wait_for

KINDS = ("write", "search", "read", "schema")
# Requests per second. More would prolong Qdrant's outage, because it proposes again to deactivate a
# dead replica only after its Raft group has been idle for about 0.6 s.
_SCHEMA_RATE_MAX = 1
REQUEST_TIMEOUT_S = 2
_WRITE_BATCH = 20  # large enough to touch all three shards with probability above 0.999
_IDS_PER_CELL = 10**7  # each attempt at a plan.Cell writes to its own id range of this size
# Seconds from the start of the load to the fault. One request of each kind is scheduled at 1 s, so
# every kind is tried 20 ms after the fault.
_FAULT_AT_S = 0.98
_REPAIR_TIMEOUT_S = 30
_STALL_S_MIN = 0.25
_STALL_FACTOR = 4


def disrupted(samples, fault_time):
    """Returns the requests that failed or took far longer than the pre-fault median latency.

    A system that stalls requests during an outage is as unavailable as one that rejects them. If
    no request finished before the fault, the fastest later one takes the place of the median.
    """
    before = [s.latency_s for s in samples if s.finished < fault_time and not s.error]
    fastest_s = min((s.latency_s for s in samples if not s.error), default=0)
    limit_s = max(_STALL_S_MIN, _STALL_FACTOR * statistics.median(before or [fastest_s]))
    return [s for s in samples if s.error or s.latency_s > limit_s]


def recovery_s(samples, fault_time, stable_s):
    """Returns the time from the fault to the first success after the last disrupted request.

    Only requests scheduled after the fault count as successes. Returns None until there has been
    no disruption for `stable_s`.
    """
    since = max([fault_time] + [s.scheduled for s in disrupted(samples, fault_time)])
    successes = [s for s in samples if s.scheduled > since]
    if not successes or max(s.scheduled for s in successes) - since < stable_s:
        return None
    return min(s.finished for s in successes) - fault_time


class Workload:
    """One thread-safe method per kind of request. Writes insert new ids from `first_id` on."""

    def __init__(self, driver, schema_driver, data, first_id):
        self.acknowledged = []
        self._driver = driver
        self._schema_driver = schema_driver
        self._data = data
        self._first_id = first_id

    @contextlib.contextmanager
    def running(self, rates, start):
        """Sends `rates[kind]` requests per second from `start` on. Yields the Load of each kind."""
        with contextlib.ExitStack() as stack:
            loads = {}
            for kind, rate in rates.items():
                clients = rate * (REQUEST_TIMEOUT_S + 1)
                loads[kind] = stack.enter_context(
                    Load(getattr(self, kind), clients, rate=rate, start=start)
                )
            yield loads
            for load in loads.values():
                load.stop()

    def write(self, index):
        first = self._first_id + index * _WRITE_BATCH
        ids = range(first, first + _WRITE_BATCH)
        # Each new vector is the average of two base vectors. Reusing the base vectors unchanged
        # would create exact duplicates, which are a worst case for graph indexes.
        rows = self._data.base
        vectors = (
            rows[[i % len(rows) for i in ids]] + rows[first // _IDS_PER_CELL % len(rows)]
        ) / 2
        self._driver.write(self._driver.encode_write(first, vectors), REQUEST_TIMEOUT_S)
        self.acknowledged.extend(ids)

    def search(self, index, timeout_s=REQUEST_TIMEOUT_S):
        query = self._data.queries[index % len(self._data.queries)]
        response = self._driver.search(self._driver.encode_search(query), timeout_s)
        if len(self._driver.result_ids(response)) < K:
            raise RequestError(f"fewer than {K} results")

    def read(self, _index):
        """Reads the most recently acknowledged id and returns True if the response is stale."""
        return not self._driver.existing_ids(self.acknowledged[-1:] or [0], REQUEST_TIMEOUT_S)

    def schema(self, index):
        self._schema_driver.change_schema(str(self._first_id + index), REQUEST_TIMEOUT_S)

    def verify(self, loaded_count):
        """Checks the acknowledged writes, and a sample of the vectors that were loaded before."""
        self.acknowledged.extend(range(0, loaded_count, max(1, loaded_count // 500)))
        return {"acknowledged_writes": len(self.acknowledged), "lost_writes": self.count_lost()}

    def count_lost(self, repair_timeout_s=_REPAIR_TIMEOUT_S):
        """Returns how many acknowledged ids are still missing after `repair_timeout_s`.

        The timeout gives replicas time to catch up. Returns None if the reads keep failing.
        """
        missing = set(self.acknowledged)
        deadline = time.monotonic() + repair_timeout_s
        while True:
            expired = time.monotonic() >= deadline
            ids = sorted(missing)
            try:
                for start in range(0, len(ids), 500):
                    missing -= self._driver.existing_ids(ids[start : start + 500], 30)
            except RequestError:
                if expired:
                    return None
            if expired or not missing:
                return len(missing)
            time.sleep(0.5)


def choose_victim(deployment, driver, fault):
    """Returns the control plane's leader for "control", else a data node."""
    leader = next(filter(driver.is_control_leader, deployment.nodes("control")), None)
    if leader is None or fault == "control":
        return leader
    return driver.busiest_node([node for node in deployment.nodes("data") if node != leader])


def _run_with_fault(workload, inject, profile):
    """Runs the load, and returns (samples by kind, the time of the fault that `inject` returns)."""
    rates = dict.fromkeys(KINDS, profile.fault_rate)
    rates["schema"] = min(profile.fault_rate, _SCHEMA_RATE_MAX)
    start = time.monotonic() + 0.1
    with workload.running(rates, start) as loads:
        time.sleep(max(0, start + _FAULT_AT_S - time.monotonic()))
        fault_time = inject()
        while True:
            time.sleep(0.1)
            samples = {kind: load.completed() for kind, load in loads.items()}
            times = [recovery_s(s, fault_time, profile.stable_seconds) for s in samples.values()]
            if None not in times or time.monotonic() > fault_time + profile.outage_seconds:
                return samples, fault_time


def outcomes(samples, origin):
    """Counts the requests and failures, and lists each request's time since `origin`."""
    return {
        "requests": len(samples),
        "failed": sum(bool(s.error) for s in samples),
        "first_error": next((s.error for s in samples if s.error), None),
        # (scheduled time, latency) per request. A failure has the latency None.
        "timeline": [
            (round(s.scheduled - origin, 3), None if s.error else round(s.latency_s, 4))
            for s in samples
        ],
    }


def _summarize(samples, fault_time, stable_s):
    return {
        "recovery_s": recovery_s(samples, fault_time, stable_s),
        "disrupted": len(disrupted(samples, fault_time)),
        "slowest_s": max((s.latency_s for s in samples if not s.error), default=None),
        **outcomes(samples, fault_time),
    }


def _heal(deployment, driver, fault, victim, timeout_s):
    """Brings `victim` back and returns whether the cluster became healthy again in time."""
    try:
        if fault == "pause" and driver.survives_pause:
            deployment.resume(victim)
        else:
            if fault == "pause":
                deployment.kill(victim)
            driver.deregister(victim, deployment.nodes("control"))
            deployment.restart(victim, timeout_s)
        return wait_for("the cluster to heal", driver.is_healthy, timeout_s)
    except BenchError:
        return False


def measure(deployment, driver, schema_driver, data, cell, profile, attempt):
    """Measures one repetition of `cell.fault` and brings the victim back.

    Schema changes go to a separate collection, through `schema_driver`. Changing the schema of the
    collection under load would invalidate caches and make data requests depend on the control
    plane.
    """
    wait_for("a healthy cluster", driver.is_healthy)
    victim = None
    if cell.fault != "none":
        victim = wait_for("a leader", lambda: choose_victim(deployment, driver, cell.fault))
    # Connect to a single surviving node, because client-side failover is not under test.
    endpoint = next(node for node in deployment.nodes("client") if node != victim)
    driver.connect([endpoint])
    schema_driver.connect([endpoint])
    kinds = ("none", *FAULTS)
    number = (cell.repetition * len(kinds) + kinds.index(cell.fault)) * profile.attempts + attempt
    workload = Workload(driver, schema_driver, data, cell.size + number * _IDS_PER_CELL)
    wait_for("a first read", lambda: driver.existing_ids([0], REQUEST_TIMEOUT_S))

    def inject():
        if victim is None:
            return time.monotonic()
        return deployment.pause(victim) if cell.fault == "pause" else deployment.kill(victim)

    with Usage(deployment.pids()) as usage:
        samples, fault_time = _run_with_fault(workload, inject, profile)
    if not workload.acknowledged:
        raise BenchError(f"no write was acknowledged: {samples['write'][0].error}")
    healed = not victim or _heal(deployment, driver, cell.fault, victim, profile.heal_seconds)
    return {
        "victim": victim and victim.name,
        "healed": healed,
        "kinds": {
            kind: _summarize(samples[kind], fault_time, profile.stable_seconds) for kind in KINDS
        },
        "stale_reads": sum(bool(sample.response) for sample in samples["read"]),
        **workload.verify(cell.size),
        **usage.result,
    }
