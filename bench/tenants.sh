#!/usr/bin/env bash
# Measures what tenants cost in memory and CPU, and how well they are protected from each other.
# Prints a table and writes build/bench/tenants.json.
#
#   bench/tenants.sh TEXMEX_DIRECTORY [--tenants N] [--only memory|search|flood]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.tenants "$@"
