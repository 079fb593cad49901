#!/usr/bin/env bash
# Measures the latency of searches and writes before and during the split of a shard.
# Prints a table and writes build/bench/split.json.
#
#   bench/split.sh TEXMEX_DIRECTORY [--rows N] [--nodes 1|3]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.split "$@"
