"""Runs simulated clusters, one for each seed, and prints a line for each."""

import argparse
import concurrent.futures
import ctypes
import functools
import os
import pathlib
import resource
import sys
import tempfile
import time

from simulation import scenario
from simulation.cluster import Cluster
from simulation.world import SECOND, Failure, World

ADDR_NO_RANDOMIZE = 0x40000


def parse_seeds(text):
    first, _, last = text.partition("-")
    return range(int(first), int(last or first) + 1)


def stay_on_this_core():
    """Only one thread runs at a time, and switching is fastest within a core."""
    os.sched_setaffinity(0, {ctypes.CDLL(None).sched_getcpu()})


def run_seed(build, traces, always_writes_trace, seed):
    """Returns whether the seed passed, and a report."""
    world, start, failure = World(seed), time.monotonic(), None
    cores = os.sched_getaffinity(0)
    stay_on_this_core()
    with tempfile.TemporaryDirectory(prefix="vectron-", dir="/dev/shm") as directory:
        library, node_count = build / "tests/libsimulated_os.so", world.rng.choice([3, 3, 3, 4, 5])
        cluster = Cluster(world, pathlib.Path(directory), build / "vectron", library, node_count)
        try:
            world.run(lambda: scenario.run(cluster, build / "tests/check_history"))
        except Failure as error:
            failure = error
        finally:
            cluster.close()
            os.sched_setaffinity(0, cores)
    report = (
        f"seed {seed}: trace {world.digest()}, {node_count} nodes, "
        f"{world.now / SECOND:.0f} s in {time.monotonic() - start:.1f} s"
    )
    if failure or always_writes_trace:
        traces.mkdir(parents=True, exist_ok=True)
        path = traces / f"seed-{seed}.log"
        path.write_text("\n".join([*world.trace, str(failure or "passed"), ""]))
        report += f", written to {path}"
    if failure:
        report += f"\nFAILED: {failure}\nTo repeat it: make simulate SEEDS={seed}"
    return failure is None, report


def main():
    parser = argparse.ArgumentParser(prog="simulation", description=__doc__)
    parser.add_argument("seeds", type=parse_seeds, help="N, or FIRST-LAST")
    parser.add_argument("--build", type=pathlib.Path, default="build/release")
    parser.add_argument("--traces", type=pathlib.Path, default="build/simulation")
    parser.add_argument("--jobs", type=int, default=1)
    args = parser.parse_args()
    # The iteration order of Abseil's hash tables depends on addresses.
    if ctypes.CDLL(None).personality(ADDR_NO_RANDOMIZE) < 0:
        print("cannot turn off address randomization; seeds may not repeat", file=sys.stderr)

    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)

    run = functools.partial(run_seed, args.build.resolve(), args.traces, len(args.seeds) == 1)
    failure_count = 0
    with concurrent.futures.ProcessPoolExecutor(args.jobs) as pool:
        for passed, report in pool.map(run, args.seeds):
            print(report, flush=True)
            failure_count += not passed
    print(f"{len(args.seeds) - failure_count} of {len(args.seeds)} seeds passed")
    return 1 if failure_count else 0


if __name__ == "__main__":
    sys.exit(main())
