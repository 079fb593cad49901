#!/usr/bin/env bash
# Measures server CPU time per search and per write for clusters of several sizes.
# Prints a table and writes build/bench/replication.json.
#
#   bench/replication.sh TEXTS [--quick] [--layouts 1x3,3x3] [--binary OLD --binary NEW]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.replication "$@"
