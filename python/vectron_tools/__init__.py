"""Development tools for Vectron: process launchers, the demo and the release checks."""

import pathlib

ROOT = pathlib.Path(__file__).resolve().parents[2]
BUILD_DIR = ROOT / "build"
