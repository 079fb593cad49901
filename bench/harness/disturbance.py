"""Repeats measurements during which other work took over a quarter of the machine."""

import time

from bench.harness import BenchError
from bench.harness.usage import Usage

_QUIET_S = 3
_WAIT_S_MAX = 120


class Disturbed(BenchError):
    """Other work disturbed every attempt."""


def _wait_until_quiet(pids):
    for _ in range(_WAIT_S_MAX // _QUIET_S):
        with Usage(pids) as usage:
            time.sleep(_QUIET_S)
        if not usage.result["machine_busy"]:
            return


def repeat(measure, attempts, server_pids):
    """Returns the first result of `measure(attempt)` that is not marked as "machine_busy".

    Waits for a while for the other work to end between attempts, and raises Disturbed after the
    last. A result is always returned if only one attempt is allowed, or if it has lost writes or
    stale reads, which no disturbance excuses.
    """
    for attempt in range(attempts):
        if attempt:
            _wait_until_quiet(server_pids())
        result = measure(attempt)
        is_wrong = result.get("lost_writes") or result.get("stale_reads")
        if attempts == 1 or is_wrong or not result.get("machine_busy"):
            return result | {"attempts": attempt + 1}
    raise Disturbed(f"other work took over a quarter of the machine in {attempts} attempts")
