"""Measurements that several benchmarks take."""

import contextlib
import os
import pathlib
import time

from bench.harness import K, MissingDependency
from vectron_tools import texmex
from vectron_tools.polling import wait_until

# A command prefix for servers. They cannot raise their priority, and are killed if the caller dies.
UNPRIVILEGED = ["setpriv", "--pdeathsig=KILL"]
if os.geteuid() == 0:
    UNPRIVILEGED += ["--bounding-set=-all", "--inh-caps=-all"]


def smallest_ef(recall_at, target, tolerance_percent=10, ef_max=2048):
    """Returns an ef whose recall reaches `target`, within a tolerance of the smallest such ef.

    Returns None if even `ef_max` does not reach the target.
    """
    low = high = K
    while recall_at(high) < target:
        if high >= ef_max:
            return None
        low, high = high, 2 ** high.bit_length()
    while high - low > max(1, high * tolerance_percent // 100):
        middle = (low + high) // 2
        low, high = (low, middle) if recall_at(middle) >= target else (middle, high)
    return high


def disk_bytes(directory):
    """Returns the disk space of the files below `directory`, which may be changing."""
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += 512 * os.lstat(os.path.join(parent, name)).st_blocks
    return total


def evict_from_page_cache(directory):
    for path in filter(pathlib.Path.is_file, directory.rglob("*")):
        with open(path, "rb") as file:
            os.fdatasync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def memory_cgroup(mib):
    """Yields a command prefix that limits a program's memory, including its page cache.

    There is no limit if `mib` is None. Raises MissingDependency if no cgroup can be created.
    """
    if not mib:
        yield []
        return
    root = pathlib.Path("/sys/fs/cgroup")
    is_v2 = (root / "cgroup.controllers").exists()
    group = (root if is_v2 else root / "memory") / f"vectron-bench-{os.getpid()}"
    with contextlib.ExitStack() as stack:
        try:
            group.mkdir()
            stack.callback(group.rmdir)
            (group / ("memory.max" if is_v2 else "memory.limit_in_bytes")).write_text(f"{mib}M")
        except OSError as error:
            raise MissingDependency(
                f"a memory limit needs root and a writable memory cgroup: {error}"
            ) from None
        yield ["sh", "-c", 'echo $$ > "$0" && exec "$@"', str(group / "cgroup.procs")]


def restart_s(server, stop, collection, queries, timeout_s=600):
    """Calls `stop()`, and returns the seconds from process start to the first correct search.

    The search is an exact one for the first vector of the file `queries`.
    """
    query = {"query": texmex.VectorReader(queries).row(0), "limit": K, "params": {"exact": True}}
    request = "POST", f"/collections/{collection}/points/query", query
    expected = server.call(*request)
    stop()
    begin = time.monotonic()
    server.spawn()

    def is_correct():
        server.wait_ports(timeout_s)  # raises if the server has exited
        with contextlib.suppress(OSError):
            status, body = server.http(*request)
            return status == 200 and body["result"] == expected

    wait_until(is_correct, "a correct search after the restart", timeout_s, interval_s=0.005)
    return time.monotonic() - begin


def alternating(items, round_number):
    """Reverses `items` in odd rounds, so that a drift in the machine's speed favors none."""
    return list(items)[:: -1 if round_number % 2 else 1]
