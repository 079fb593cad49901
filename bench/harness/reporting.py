"""Runs a benchmark in a temporary directory and reports the results as a table and as JSON."""

import argparse
import contextlib
import json
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
from typing import NamedTuple

from bench.harness import BenchError
from vectron_tools import BUILD_DIR, texmex, vectron_process

DEFAULT_BINARY = BUILD_DIR / "release" / "vectron"
EXPECTED_ERRORS = (
    BenchError,
    texmex.DataError,
    vectron_process.ServerFailed,
    OSError,
    subprocess.SubprocessError,
)


class Row(NamedTuple):
    """A row of the results table. `met` is None if the row has no target."""

    what: str
    measured: str
    target: str = ""
    met: bool | None = None


def at_most(what, value, limit, unit="", measured=None):
    """Returns a row that compares `value` with a limit. `measured` replaces the value's text."""
    target = f"<= {limit:g}{unit}" if limit else "0"
    return Row(what, measured or f"{value:.2f}{unit}", target, value <= limit)


def at_least(what, value, limit, measured=None):
    return Row(what, measured or f"{value:.2f}", f">= {limit:g}", value >= limit)


def existing_path(text):
    """An argparse type. Returns the absolute path."""
    if not pathlib.Path(text).exists():
        raise argparse.ArgumentTypeError(f"{text} does not exist")
    return pathlib.Path(text).resolve()


def make_parser(name, description, **options):
    """Returns a parser with --binary and --out. A benchmark may redefine them."""
    parser = argparse.ArgumentParser(
        prog=f"bench/run {name}", description=description, conflict_handler="resolve", **options
    )
    parser.add_argument("--binary", default=DEFAULT_BINARY, help="the vectron executable")
    out = BUILD_DIR / "bench" / f"{name}.json"
    parser.add_argument("--out", type=pathlib.Path, default=out, help="the JSON result file")
    parser.set_defaults(name=name)
    return parser


def print_status(text):
    print(text, file=sys.stderr, flush=True)


@contextlib.contextmanager
def workspace(name, print_status=print_status, keep=False):
    """Yields a temporary directory. Exits the process with a message on an expected error."""
    # Exit through the `finally` blocks on SIGTERM too, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    directory = pathlib.Path(tempfile.mkdtemp(prefix=f"vectron-{name}-"))
    try:
        yield directory
    except KeyboardInterrupt:
        print_status(f"{name}: interrupted")
        sys.exit(130)
    except EXPECTED_ERRORS as error:
        print_status(f"{name}: failed: {error}")
        sys.exit(1)
    finally:
        if keep:
            print_status(f"Kept the temporary directory: {directory}")
        else:
            shutil.rmtree(directory, ignore_errors=True)


def report(arguments, measure, table_rows):
    """Runs `measure(arguments, directory)`, prints a table and writes the full result to --out.

    `table_rows(result)` must return a list of Row, which this function returns too.
    """
    with workspace(arguments.name) as directory:
        result = measure(arguments, directory)
    rows = table_rows(result)
    result["table"] = [row._asdict() for row in rows]
    arguments.out.parent.mkdir(parents=True, exist_ok=True)
    arguments.out.write_text(json.dumps(result, indent=2) + "\n")
    cells = [(*row[:3], {None: "", True: "met", False: "MISSED"}[row.met]) for row in rows]
    widths = [max(map(len, column)) for column in zip(*cells)]
    for row in cells:
        print("  ".join(cell.ljust(width) for cell, width in zip(row, widths)).rstrip())
    print(f"\nFull results: {arguments.out}")
    return rows
