"""What the measuring scripts have in common: a folder for the time of the run, a table, a file."""

import json
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile

from vectron_tools import texmex, vectron_process


class BenchFailed(Exception):
    """A measurement is not to be had, or something that was stored is not there."""


def say(text):
    print(text, file=sys.stderr, flush=True)


def report(name, out, measure, rows_of):
    """Prints what `measure(folder)` found as a table, and writes all of it to `out`.

    `rows_of(result)` gives the table's rows: (what, measured, target, whether it was met; None: it
    is only told). Returns them; exits if there is nothing to tell.
    """
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    folder = pathlib.Path(tempfile.mkdtemp(prefix="vectron-bench-"))
    try:
        result = measure(folder)
    except KeyboardInterrupt:
        say(f"{name}: interrupted")
        sys.exit(130)
    except (BenchFailed, texmex.DataError, vectron_process.ServerFailed, OSError,
            subprocess.SubprocessError) as error:
        say(f"{name}: failed: {error}")
        sys.exit(1)
    finally:
        shutil.rmtree(folder, ignore_errors=True)
    rows = rows_of(result)
    result["table"] = [{"what": what, "measured": value, "target": target, "met": met}
                       for what, value, target, met in rows]
    out.parent.mkdir(parents=True, exist_ok=True)
    out.write_text(json.dumps(result, indent=2) + "\n")
    print_table(rows)
    print(f"\nAll figures: {out}")
    return rows


def print_table(rows):
    cells = [(what, value, target, "" if met is None else "met" if met else "MISSED")
             for what, value, target, met in rows]
    widths = [max(len(row[i]) for row in cells) for i in range(4)]
    for row in cells:
        print("  ".join(cell.ljust(width) for cell, width in zip(row, widths)).rstrip())
