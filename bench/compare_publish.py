"""Copies the results of `compare` into docs/comparison.md, README.md and report.html."""

import argparse
import json
import pathlib
import sys

from bench.compare import results
from bench.compare.report import publish, publish_passages, write_html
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
    parser.add_argument(
        "--passages",
        type=pathlib.Path,
        nargs="+",
        metavar="FILE",
        help="publish these results of `make compare-passages` instead; later ones take precedence",
    )
    arguments = parser.parse_args()
    try:
        if arguments.passages:
            publish_passages([json.loads(path.read_text()) for path in arguments.passages], ROOT)
            return
        document = results.read(arguments.results)
        write_html(document, arguments.results.with_name("report.html"))
        if arguments.merge:
            published = results.read(ROOT / "docs" / "comparison" / "results.json")
            document = results.merge(published, document)
        publish(document, ROOT)
    except (BenchError, OSError, json.JSONDecodeError) as error:
        sys.exit(f"{parser.prog}: {error}")


if __name__ == "__main__":
    main()
