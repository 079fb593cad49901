#!/usr/bin/env bash
# Compares `vectron import` of Parquet with `vectron-bench ingest`. Prints a table and writes
# build/bench/import.json. The interpreter in $PYTHON needs `pip install ".[parquet]"`.
#
#   [PYTHON=build/venv/bin/python] bench/import.sh VECTORS [--rows N] [--rounds N] [--binary build/release/vectron]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.data_import "$@"
