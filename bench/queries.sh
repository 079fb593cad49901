#!/usr/bin/env bash
# Measures the cost of filtered, BM25 and hybrid search on a text data set with real filters. Prints
# a table and writes build/bench/queries.json.
#
#   bench/queries.sh TEXTS [--vectors DIRECTORY [--count N]] [--only filters,...] [--binary build/release/vectron]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.queries "$@"
