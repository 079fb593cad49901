"""`make simulate` runs many seeds. This checks that a seed passes, and that it repeats exactly."""

import os
import pathlib
import re
import subprocess
import sys

TESTS = pathlib.Path(__file__).resolve().parents[1]


def simulate(binary, traces):
    """Runs one seed in a new process, and returns the hash of its trace."""
    build = pathlib.Path(binary).parent
    completed = subprocess.run(
        [sys.executable, "-m", "simulation", "1", "--build", build, "--traces", traces],
        env={**os.environ, "PYTHONPATH": f"{TESTS}:{TESTS / 'cluster'}"},
        capture_output=True,
        text=True,
        check=False,
    )
    assert completed.returncode == 0, completed.stdout + completed.stderr
    return re.search(r"trace (\w+)", completed.stdout)[1]


def test_a_seed_gives_the_same_trace_in_two_processes(binary, tmp_path):
    assert simulate(binary, tmp_path / "first") == simulate(binary, tmp_path / "second")
