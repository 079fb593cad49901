"""Runs seeds, each as a simulated cluster of its own."""

import collections
import ctypes
import functools
import itertools
import multiprocessing
import os
import pathlib
import re
import resource
import signal
import sys
import tempfile
import time
import traceback

from simulation import clocks, copies, derived, memory, recovery, scenario, standby
from simulation.cluster import Cluster
from simulation.world import SECOND, Failure, World

ADDR_NO_RANDOMIZE = 0x40000
EXIT_RETRY_S = 0.1
SOURCE = pathlib.Path(__file__).resolve().parents[2] / "src"
# What a seed runs, by its remainder. Those of the other remainders run scenario.py.
SEED_PERIOD = 8
# Those for "ivf" and "memory" run it too, with that as the focus of their Cluster.
SCENARIOS = {
    "clocks": (0, clocks),
    "ivf": (2, None),
    "recovery": (4, recovery),
    "standby": (5, standby),
    "memory": (6, None),
    "derived": (7, derived),
}
DIVERGENCE_LOG = "data differs from the majority's"
STORE_DAMAGE_LOG = re.compile(r" fault .*shards/shard-(\d+)-r(\d+)/[^/]+/store/")

# `failure` is a message, and `trace_path` is set if the trace was written. `marks` are the coverage
# marks that the run reached.
Result = collections.namedtuple(
    "Result", "seed digest node_count simulated_s real_s failure trace_path marks"
)


def parse_seeds(text):
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def seeds_of(name, seeds):
    """Returns those of `seeds` that run the scenario `name`, a key of SCENARIOS."""
    return [seed for seed in seeds if seed % SEED_PERIOD == SCENARIOS[name][0]]


def coverage_marks():
    """Returns the names of the server's coverage marks (src/base/coverage_mark.h), and ours."""
    texts = (path.read_text() for path in SOURCE.rglob("*") if path.suffix in (".cc", ".h"))
    names = {name for text in texts for name in re.findall(r'CoverageMark\("(\w+)"', text)}
    return sorted({*names, *memory.MARKS, *copies.MARKS, *standby.MARKS})


def run_seeds(build, seeds, job_count, traces, planted_bug=""):
    """Yields a Result for each seed, in order.

    Writes a seed's trace into the directory `traces` if it fails, or if it is the only seed.
    """
    # The iteration order of Abseil's hash tables depends on addresses.
    if ctypes.CDLL(None).personality(ADDR_NO_RANDOMIZE) < 0:
        print("cannot turn off address randomization; seeds may not repeat", file=sys.stderr)
    _, file_count_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (file_count_max, file_count_max))
    exit_on_signals()
    context = multiprocessing.get_context("fork")  # The workers inherit the signal handlers.
    cores = context.SimpleQueue()
    for core in itertools.islice(itertools.cycle(os.sched_getaffinity(0)), job_count):
        cores.put(core if job_count > 1 else ctypes.CDLL(None).sched_getcpu())
    with (
        tempfile.TemporaryDirectory(prefix="vectron-", dir="/dev/shm") as scratch,
        context.Pool(job_count, _start_worker, [cores]) as pool,
    ):
        run = functools.partial(
            _run_seed, build.resolve(), scratch, traces, len(seeds) == 1, planted_bug
        )
        yield from pool.imap(run, seeds)


def exit_on_signals():
    """Makes SIGTERM and SIGHUP raise SystemExit, so that all is cleaned up.

    Python discards an exception in a finalizer, and a pool signals a worker only once before it
    waits for it. So a timer repeats an exit that was discarded.
    """

    def repeat_exit(discarded):
        if discarded.exc_type is not SystemExit:
            return sys.__unraisablehook__(discarded)
        status = discarded.exc_value.code
        signal.signal(signal.SIGALRM, lambda *_: sys.exit(status))
        signal.setitimer(signal.ITIMER_REAL, EXIT_RETRY_S)

    sys.unraisablehook = repeat_exit
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))


def _start_worker(cores):
    # Only one thread of a cluster runs at a time, and switching is fastest within a core.
    os.sched_setaffinity(0, {cores.get()})
    signal.signal(signal.SIGINT, signal.SIG_IGN)


def _check_no_divergence(trace):
    """The cluster repairs a replica that differs, but only a disk fault excuses one.

    A replica with a damaged store fails its verification, which counts as a difference.
    """
    damaged = set()
    for line in itertools.takewhile(lambda line: "lies_about" not in line, trace):
        if damage := STORE_DAMAGE_LOG.search(line):
            damaged.add(f"replica {damage[2]} of shard {damage[1]} ")
        if DIVERGENCE_LOG in line and not any(replica in line for replica in damaged):
            raise Failure(line)


def _run_seed(build, scratch, traces, keeps_trace, planted_bug, seed):
    world, start, failure, trace_path = World(seed), time.monotonic(), None, None
    with tempfile.TemporaryDirectory(dir=scratch) as directory:
        arguments = (world, pathlib.Path(directory), build, planted_bug)
        if module := dict(SCENARIOS.values()).get(seed % SEED_PERIOD):
            cluster = Cluster(*arguments, module.NODE_COUNTS)
            run = functools.partial(module.run, cluster)
        else:
            focus = next((name for name in SCENARIOS if seeds_of(name, [seed])), None)
            cluster = Cluster(*arguments, focus=focus)
            run = functools.partial(scenario.run, cluster, build / "tests/check_history")
        node_count = len(cluster.nodes)
        try:
            world.run(run)
            _check_no_divergence(world.trace)
        except Failure as error:
            failure = str(error)
        except Exception:  # often a response that the clients did not expect
            failure = traceback.format_exc()
        finally:
            cluster.close()
    if failure or keeps_trace:
        traces.mkdir(parents=True, exist_ok=True)
        trace_path = traces / f"seed-{seed}.log"
        trace_path.write_text("\n".join([*world.trace, failure or "passed", ""]))
    real_s = time.monotonic() - start
    marks = set(re.findall(r"coverage mark: (\w+)", "\n".join(world.trace)))
    simulated_s = world.now / SECOND
    return Result(seed, world.digest(), node_count, simulated_s, real_s, failure, trace_path, marks)
