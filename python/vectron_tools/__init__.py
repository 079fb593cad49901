"""Tools for Vectron: data import and export, process launchers, the demo and benchmarks."""

import pathlib

_CHECKOUT = pathlib.Path(__file__).resolve().parents[2]

# Default paths are relative to the checkout that contains this package or, if there is none, to the
# working directory.
ROOT = _CHECKOUT if (_CHECKOUT / "CMakeLists.txt").exists() else pathlib.Path.cwd()
BUILD_DIR = ROOT / "build"
