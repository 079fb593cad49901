"""Runs the benchmark of restores on a few vectors."""

import json
import subprocess
import sys

from vectron_tools import ROOT


def test_script_compares_a_restore_with_a_copy(binary, tmp_path):
    out = tmp_path / "out.json"
    command = [sys.executable, ROOT / "bench/run", "restore", "--binary", binary, "--out", out]
    subprocess.run(
        [*command, "--rows=1100", "--dimension=32", "--rounds=1"], timeout=300, check=True
    )
    result = json.loads(out.read_text())
    assert result["bytes"] > 1100 * 32 * 2
    assert result["table"][-1]["target"] == "<= 1.5"
