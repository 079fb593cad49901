"""CPU and memory use of the servers, the load generator and the rest of the machine."""

import contextlib
import os
import platform
import resource
import threading
import time

import psutil

from vectron_tools.vectron_process import cpu_seconds

CORES = os.sched_getaffinity(0)
_SAMPLE_INTERVAL_S = 0.5
_VECTOR_FLAGS = {"avx512f": "AVX-512", "avx2": "AVX2", "sve": "SVE", "asimd": "NEON"}


def describe_machine():
    """Names the widest vector instructions too, because the systems gain unequally from them."""
    with open("/proc/cpuinfo") as file:
        flags = set(file.read().split())
    vector = next((f" with {name}" for flag, name in _VECTOR_FLAGS.items() if flag in flags), "")
    gib = psutil.virtual_memory().total / 2**30
    return f"{len(CORES)} {platform.machine()} cores{vector}, {gib:.0f} GiB"


def generator_limited(generator_cores, machine_cores, core_count):
    """Returns whether the load generator was the bottleneck.

    `generator_cores` and `machine_cores` are the average numbers of cores that the generator and
    the whole machine used. The generator can use at most one core. On a
    saturated machine it also lowers the measured throughput by taking CPU time from the servers.
    """
    saturated = machine_cores > 0.8 * core_count
    return generator_cores > 0.8 or (saturated and generator_cores > 0.25 * core_count)


def _machine_cpu_s():
    """Returns the CPU time that all programs used, or that the hypervisor gave to other guests."""
    times = enumerate(psutil.cpu_times(percpu=True))
    return sum(t.user + t.nice + t.system + t.steal for core, t in times if core in CORES)


class Usage:
    """Context manager that measures CPU and memory use and stores it as a dict in `result`.

    `pids` are the servers' processes. If there are none, the servers are remote and their
    figures are None. If a process exits, its CPU time up to the last sample is counted.
    `memory=True` also samples each process's proportional set size (PSS), which is too slow to do
    while measuring latency. `children=True` counts child processes that exit meanwhile as part of
    the load generator.
    """

    def __init__(self, pids, memory=False, children=False):
        self._memory = memory
        self._children = children
        self.result = None
        self.follow(pids)
        self._cpu_s = {}
        self._peak_bytes = 0
        self._stopped = threading.Event()
        self._thread = threading.Thread(target=self._sample_until_stopped, daemon=True)

    def follow(self, pids):
        """Sets the servers' processes. All CPU time of one that is added meanwhile is counted."""
        self._processes = [psutil.Process(pid) for pid in pids]

    def __enter__(self):
        self._before = self._counters()
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._stopped.set()
        self._thread.join()
        seconds, generator, server, machine = (
            after - before for before, after in zip(self._before, self._counters())
        )
        local = bool(self._processes)
        self.result = {
            "seconds": seconds,
            "server_cpu_s": server if local else None,
            "peak_memory_bytes": self._peak_bytes or None,
            "generator_cpu_s": generator,
            "generator_limited": generator_limited(
                generator / seconds, machine / seconds, len(CORES)
            ),
            "machine_busy": local and machine - server - generator > 0.25 * len(CORES) * seconds,
        }

    def _counters(self):
        self._sample()
        generator_s = time.process_time()
        if self._children:
            generator_s += sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])  # user, system
        return time.monotonic(), generator_s, sum(self._cpu_s.values()), _machine_cpu_s()

    def _sample(self):
        resident_bytes = 0
        for process in self._processes:
            with contextlib.suppress(psutil.NoSuchProcess, OSError):
                self._cpu_s[process.pid] = cpu_seconds(process.pid)
                if self._memory:
                    resident_bytes += process.memory_full_info().pss
        self._peak_bytes = max(self._peak_bytes, resident_bytes)

    def _sample_until_stopped(self):
        while not self._stopped.wait(_SAMPLE_INTERVAL_S):
            self._sample()
