"""Runs simulated clusters, one for each seed, and prints a line for each."""

import argparse
import pathlib
import sys

from simulation import runner

MARKS_SEED_COUNT_MIN = 18  # A run of this many seeds must reach every coverage mark.


def main():
    parser = argparse.ArgumentParser(prog="simulation", description=__doc__)
    parser.add_argument("seeds", type=runner.parse_seeds, help="N, or FIRST-LAST")
    parser.add_argument("--build", type=pathlib.Path, default="build/release")
    parser.add_argument("--traces", type=pathlib.Path, default="build/simulation")
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--only", choices=runner.SCENARIOS, help="skip the seeds of other kinds")
    args = parser.parse_args()
    if args.only:
        args.seeds = runner.seeds_of(args.only, args.seeds)
    if not args.seeds:
        parser.error("the range of seeds is empty")

    results = []
    for result in runner.run_seeds(args.build, args.seeds, args.jobs, args.traces):
        results.append(result)
        print(
            f"seed {result.seed}: trace {result.digest}, {result.node_count} nodes, "
            f"{result.simulated_s:.0f} s in {result.real_s:.1f} s"
            + (f", written to {result.trace_path}" if result.trace_path else "")
        )
        if result.failure:
            print(f"FAILED: {result.failure}\nTo repeat it: make simulate SEEDS={result.seed}")
        sys.stdout.flush()
    failed = [result.seed for result in results if result.failure]
    speed = sum(r.simulated_s for r in results) / sum(r.real_s for r in results)
    print(
        f"{len(results) - len(failed)} of {len(results)} seeds passed, "
        f"at {speed:.1f} times real time on each core" + (f"; failed: {failed}" if failed else "")
    )
    counts = {name: sum(name in r.marks for r in results) for name in runner.coverage_marks()}
    print("seeds that reached each mark:", ", ".join(f"{k} {v}" for k, v in counts.items()))
    missed = [name for name, count in counts.items() if count == 0]
    if missed and not args.only and len(results) >= MARKS_SEED_COUNT_MIN:
        print(f"FAILED: no seed reached {', '.join(missed)}")
        return 1
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
