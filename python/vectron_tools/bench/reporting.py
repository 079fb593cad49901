"""Runs a benchmark in a temporary directory and reports the results as a table and as JSON."""

import json
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

from vectron_tools import BUILD_DIR, texmex, vectron_process

DEFAULT_BINARY = BUILD_DIR / "release" / "vectron"


class BenchFailed(Exception):
    """A measurement could not be taken, or the server lost data."""


def add_common_arguments(parser, name):
    """Adds --binary and --out to the parser of the benchmark `name`."""
    parser.add_argument("--binary", default=DEFAULT_BINARY, help="the vectron executable")
    add_out_argument(parser, name)


def add_out_argument(parser, name):
    """Adds --out, which defaults to build/bench/`name`.json."""
    default = BUILD_DIR / "bench" / f"{name}.json"
    parser.add_argument("--out", type=pathlib.Path, default=default, help="the JSON result file")


def print_status(text):
    print(text, file=sys.stderr, flush=True)


def report(name, out, measure, table_rows):
    """Runs `measure(directory)`, prints a table and writes the full result to `out`.

    `table_rows(result)` must return rows of (label, measured value, target, met). `met` is whether
    the value meets the target, or None if the row has no target.

    Returns those rows. Exits the process if the measurement fails.
    """
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    directory = pathlib.Path(tempfile.mkdtemp(prefix="vectron-bench-"))
    try:
        result = measure(directory)
    except KeyboardInterrupt:
        print_status(f"{name}: interrupted")
        sys.exit(130)
    except (
        BenchFailed,
        texmex.DataError,
        vectron_process.ServerFailed,
        OSError,
        subprocess.SubprocessError,
    ) as error:
        print_status(f"{name}: failed: {error}")
        sys.exit(1)
    finally:
        shutil.rmtree(directory, ignore_errors=True)
    rows = table_rows(result)
    result["table"] = [
        {"what": label, "measured": value, "target": target, "met": met}
        for label, value, target, met in rows
    ]
    out.parent.mkdir(parents=True, exist_ok=True)
    out.write_text(json.dumps(result, indent=2) + "\n")
    print_table(rows)
    print(f"\nFull results: {out}")
    return rows


def print_table(rows):
    cells = [
        (label, value, target, "" if met is None else "met" if met else "MISSED")
        for label, value, target, met in rows
    ]
    widths = [max(len(row[i]) for row in cells) for i in range(4)]
    for row in cells:
        print("  ".join(cell.ljust(width) for cell, width in zip(row, widths)).rstrip())
