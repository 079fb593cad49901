"""Copies the results of `compare` into docs/comparison.md, README.md and report.html."""

import argparse
import pathlib
import sys

from bench.compare import results
from bench.compare.report import publish, write_html
from bench.harness import BenchError
from vectron_tools import BUILD_DIR, ROOT


def main():
    parser = argparse.ArgumentParser(prog="bench/run compare_publish", description=__doc__)
    parser.add_argument(
        "results", nargs="?", type=pathlib.Path, default=BUILD_DIR / "compare" / "results.json"
    )
    parser.add_argument(
        "--merge",
        action="store_true",
        help="merge the results into docs/comparison/results.json instead of replacing it",
    )
    arguments = parser.parse_args()
    try:
        document = results.read(arguments.results)
        write_html(document, arguments.results.with_name("report.html"))
        if arguments.merge:
            published = results.read(ROOT / "docs" / "comparison" / "results.json")
            document = results.merge(published, document)
        publish(document, ROOT)
    except (BenchError, OSError) as error:
        sys.exit(f"{parser.prog}: {error}")


if __name__ == "__main__":
    main()
