#!/usr/bin/env bash
# Measures how much TLS and a running backup slow searches, and the speed of a restore. Prints a
# table and writes build/bench/security-backup.json.
#
#   bench/security-backup.sh DIRECTORY [--rows N] [--binary build/release/vectron]
set -euo pipefail
exec "$(dirname "$0")/../scripts/run-tool" bench.security_backup "$@"
