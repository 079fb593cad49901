"""All Python code in the repository passes ruff, as configured in ruff.toml."""

import subprocess
import sys

import pytest

from vectron_tools import ROOT


@pytest.mark.parametrize("command", ["check", "format --diff"])
def test_python_code_passes_ruff(command):
    subprocess.run([sys.executable, "-m", "ruff", *command.split()], cwd=ROOT, check=True)
