#!/usr/bin/env bash
# Measures what conditions, words and their combinations cost a search, on real texts with real
# filters: prints a table, writes build/bench/queries.json.
#
#   bench/queries.sh TEXTS [--vectors FOLDER [--count N]] [--only filters,...] [--binary build/release/vectron]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.queries "$@"
