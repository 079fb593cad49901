#!/usr/bin/env bash
# Measures request latency while a node of a three-node cluster fails, and the cost of idle shards.
# Prints a table and writes build/bench/cluster.json.
#
#   bench/cluster.sh [--quick] [--kills N] [--binary build/release/vectron]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.cluster "$@"
