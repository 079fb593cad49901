"""Tools for Vectron: data import and export, process launchers, the demo and benchmarks."""

import pathlib

_CHECKOUT = pathlib.Path(__file__).resolve().parents[2]

# Base of default paths: the checkout that contains this package, else the working directory.
ROOT = _CHECKOUT if (_CHECKOUT / "CMakeLists.txt").exists() else pathlib.Path.cwd()
BUILD_DIR = ROOT / "build"
