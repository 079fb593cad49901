"""As many seeds as it takes to reach every coverage mark. `make simulate` runs more."""

import os
import pathlib
import re
import subprocess
import sys

TESTS = pathlib.Path(__file__).resolve().parents[1]
SIGNAL_IN_FINALIZER = """
import signal, time, weakref
from simulation import runner

runner.exit_on_signals()
try:
    weakref.finalize(set(), signal.raise_signal, signal.SIGTERM)
    time.sleep(30)
except SystemExit as error:
    print(error.code)
"""


def python(*arguments):
    completed = subprocess.run(
        [sys.executable, *arguments],
        env={**os.environ, "PYTHONPATH": f"{TESTS}:{TESTS / 'cluster'}"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert completed.returncode == 0, completed.stdout + completed.stderr
    return completed.stdout


def simulate(binary, seeds):
    """Runs seeds in a new process, and returns the hash of each trace."""
    traces = TESTS.parent / "build/simulation"
    output = python("-m", "simulation", seeds, "--build", binary.parent, "--traces", traces)
    return re.findall(r"trace (\w+)", output)


def test_seeds_pass_reach_every_mark_and_repeat_in_another_process(binary):
    hashes = simulate(binary, "1-18")
    assert len(set(hashes)) == 18
    assert simulate(binary, "14-15") == hashes[13:15]


def test_the_planted_bugs_still_fit_the_source():
    python("-c", "from simulation import planted_bugs; planted_bugs.planted_sources()")


def test_a_signal_that_arrives_in_a_finalizer_ends_the_process():
    assert python("-c", SIGNAL_IN_FINALIZER) == "143\n"
