#!/usr/bin/env bash
# Measures the disk space, memory, restart time and search latency of N x D synthetic vectors. Prints
# a table and writes build/bench/footprint.json. The interpreter in $PYTHON needs NumPy.
#
#   [PYTHON=build/venv/bin/python] bench/footprint.sh [--count N] [--dimension D] [--cgroup-mib MIB] [--binary build/release/vectron]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.footprint "$@"
