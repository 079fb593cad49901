"""Runs every check that `make test` does not, and prints one table.

A step that has passed on the same sources is not repeated, so an interrupted run continues where it
stopped. The exit status is 0 if all selected steps have passed, and otherwise 1.
"""

import argparse
import fcntl
import hashlib
import json
import pathlib
import subprocess
import sys
import time

from vectron_tools import BUILD_DIR, ROOT

# The arguments of `make` by the name of the step. The short steps come first.
STEPS = {
    "lint": ["lint"],
    "s3": ["test-s3"],
    "clients": ["test-clients"],
    "security": ["test-security"],
    "wheel": ["wheel", "test-wheel"],
    "neon": ["neon"],
    "upgrade": ["test-upgrade"],
    "optimized": ["test-optimized"],
    "kubernetes": ["test-kubernetes"],
    "disk-faults": ["test-disk-faults"],
    "elasticity": ["elasticity"],
    "chaos": ["chaos"],
    "asan": ["asan"],
    "tsan": ["tsan"],
    "fuzz": ["fuzz"],
    "planted-bugs": ["planted-bugs"],
} | {f"simulate-{n + 1}": ["simulate", f"SEEDS={500 * n + 1}-{500 * n + 500}"] for n in range(4)}


# Files that affect only some steps, as git pathspecs. A file that matches several affects only the
# steps that they have in common, and one that matches none affects all.
_CPP_STEPS = {"lint", "neon", "asan", "tsan"}
_PYTHON_STEPS = STEPS.keys() - _CPP_STEPS - {"fuzz"}
_SIMULATOR_STEPS = {step for step in STEPS if step.startswith(("planted", "simulate"))}
_STEPS_BY_PATHSPEC = {
    # The wheel contains the README, and its test runs the README's example.
    "docs": {"wheel"},
    "*.md": {"wheel"},
    "*.py": _PYTHON_STEPS,
    "deploy": _PYTHON_STEPS,
    "bench/*.py": {"wheel"},
    "tests/compare": {"wheel"},
    "*_test.cc": _CPP_STEPS,
    "fuzz": {"lint", "asan", "fuzz"},
    "tests/cluster/chaos.py": {"chaos"},
    "tests/cluster/elasticity.py": {"elasticity"},
    "tests/cluster/test_disk_faults.py": {"disk-faults"},
    "tests/costs": set(),
    "tests/simulation/*.py": _SIMULATOR_STEPS | {"optimized"},
    "tests/simulation/os": _SIMULATOR_STEPS | {"lint", "optimized"},
}


def source_digest(root, step):
    """Hashes the files on which `step` depends, committed or not."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "."]
    command += [f":!{path}" for path, steps in _STEPS_BY_PATHSPEC.items() if step not in steps]
    digest = hashlib.sha256()
    for name in sorted(subprocess.check_output(command, cwd=root, text=True).split("\0")):
        if (path := root / name).is_file():
            digest.update(name.encode() + hashlib.sha256(path.read_bytes()).digest())
    return digest.hexdigest()


class Checks:
    """Runs steps in the checkout `root`, and keeps their logs and results in `directory`."""

    def __init__(self, root, directory):
        self._root = root
        self._directory = directory

    def result(self, step):
        """Returns the "status" of `step`, and its "seconds" if it has run."""
        try:
            result = json.loads((self._directory / f"{step}.json").read_text())
        except FileNotFoundError, json.JSONDecodeError:
            return {"status": "not run"}
        if result["sources"] != source_digest(self._root, step):
            result["status"] += " on other sources"
        return result

    def run(self, step):
        record = self._directory / f"{step}.json"
        record.unlink(missing_ok=True)
        sources, started = source_digest(self._root, step), time.monotonic()
        with open(self._log(step), "w") as log:
            status = subprocess.call(
                ["make", *STEPS[step]],
                cwd=self._root,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        result = {"status": "FAILED" if status else "passed", "seconds": time.monotonic() - started}
        record.write_text(json.dumps(result | {"sources": sources}))

    def row(self, step):
        result = self.result(step)
        minutes = f"{result['seconds'] / 60:.1f} min" if "seconds" in result else ""
        log = self._log(step) if result["status"].startswith("FAILED") else ""
        return f"{step:<14}{result['status']:<25}{minutes:>9}  {log}".rstrip()

    def _log(self, step):
        return self._directory / f"{step}.log"


def main():
    parser = argparse.ArgumentParser(prog="check_release", description=__doc__)
    parser.add_argument("steps", nargs="*", metavar="STEP", help=f"any of {', '.join(STEPS)}")
    parser.add_argument("--root", type=pathlib.Path, default=ROOT, help="the checkout")
    parser.add_argument("--out", type=pathlib.Path, default=BUILD_DIR / "check-release")
    arguments = parser.parse_args()
    if unknown := set(arguments.steps) - set(STEPS):
        parser.error(f"unknown steps: {', '.join(unknown)}; choose from {', '.join(STEPS)}")
    steps = arguments.steps or STEPS
    arguments.out.mkdir(parents=True, exist_ok=True)
    checks = Checks(arguments.root, arguments.out)
    with open(arguments.out / "lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            sys.exit(f"check-release: another run is using {arguments.out}")
        try:
            for step in steps:
                if checks.result(step)["status"] != "passed":
                    print(
                        f"{time.strftime('%H:%M')} make {' '.join(STEPS[step])}: ",
                        end="",
                        flush=True,
                    )
                    checks.run(step)
                    print(checks.result(step)["status"], flush=True)
        except KeyboardInterrupt:
            print("interrupted; run the same command to continue")
    print("", *map(checks.row, STEPS), sep="\n")
    return 0 if all(checks.result(step)["status"] == "passed" for step in steps) else 1


if __name__ == "__main__":
    sys.exit(main())
