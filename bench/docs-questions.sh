#!/usr/bin/env bash
# Asks 30 questions about the documentation. Prints a table and writes
# build/bench/docs-questions.json. The interpreter in $PYTHON needs `pip install ".[embed]"`.
#
#   [PYTHON=build/venv/bin/python] bench/docs-questions.sh [--docs docs] [--binary build/release/vectron]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.docs_questions "$@"
