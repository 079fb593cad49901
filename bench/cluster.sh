#!/usr/bin/env bash
# Measures what users of three processes notice when one of them fails, and what idle shards cost:
# prints a table, writes build/bench/cluster.json.
#
#   bench/cluster.sh [--quick] [--kills N] [--binary build/release/vectron]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.cluster "$@"
