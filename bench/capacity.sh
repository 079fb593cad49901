#!/usr/bin/env bash
# Measures how capacity grows with the number of nodes, from the CPU time of the busiest node.
# Prints a table and writes build/bench/capacity.json.
#
#   bench/capacity.sh TEXTS [--rows N] [--layouts 1x1,3x1,7x1r]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.capacity "$@"
