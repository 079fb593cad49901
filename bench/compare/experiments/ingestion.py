"""Measures how long a bulk load takes to be acknowledged, and how long to be fully indexed."""

import math
import time

from bench.harness import BenchError, RequestError
from bench.harness.load import Load
from bench.harness.usage import Usage

from ..util import run_with_progress, wait_for

_REQUEST_TIMEOUT_S = 3600
_ATTEMPTS_MAX = 10


def measure(deployment, driver, data, cell):
    """Loads the first `cell.size` vectors into the empty collection and verifies their count.

    `cell` holds the parameters of this benchmark case. `driver` is the client for the database.
    """
    vectors = data.base[: cell.size]
    requests = [
        driver.encode_write(start, vectors[start : start + cell.batch])
        for start in range(0, cell.size, cell.batch)
    ]

    def send(index):
        """Sends one batch, and returns the number of retries (stored as `sample.response`)."""
        # An overloaded server may reject a write, so back off and retry.
        for retries in range(_ATTEMPTS_MAX):
            try:
                driver.write(requests[index], _REQUEST_TIMEOUT_S)
                return retries
            except RequestError as error:
                last_error = error
                time.sleep(0.1 * 2**retries)
        raise BenchError(f"a batch failed {_ATTEMPTS_MAX} times: {last_error}")

    with Usage(deployment.pids(), memory=True) as usage:
        with Usage([]) as generator_usage:
            samples = run_with_progress(Load(send, cell.clients, len(requests)), "ingestion")
        driver.finish_load()
        wait_for("the index", driver.is_indexed, math.inf)
        indexed = time.monotonic()
    wait_for(f"a count of {cell.size} vectors", lambda: driver.count() == cell.size, 60)
    driver.wait_for_cleanup()
    started = min(sample.scheduled for sample in samples)
    return {
        "acknowledged_s": max(sample.finished for sample in samples) - started,
        "indexed_s": indexed - started,
        "active_clients": min(cell.clients, len(requests)),
        "retries": sum(sample.response for sample in samples),
        "disk_bytes": deployment.disk_bytes(),
        **usage.result,
        # True if the load generator (this process), not the server, was the bottleneck.
        "generator_limited": generator_usage.result["generator_limited"],
    }
