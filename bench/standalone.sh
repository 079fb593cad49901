#!/usr/bin/env bash
# Benchmarks a single Vectron node against hnswlib (libhnswlib-dev) on a TEXMEX data set. Prints a
# table and writes build/bench/standalone.json.
#
#   bench/standalone.sh DIRECTORY [--quick] [--kills N] [--binary build/release/vectron]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.standalone "$@"
