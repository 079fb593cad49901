"""Publishes runs of `compare` in README.md and docs/; each replaces the run of the same name."""

import argparse
import json
import pathlib
import sys

from bench.compare import results
from bench.compare.report import publish, publish_passages
from bench.harness import BenchError
from vectron_tools import BUILD_DIR, ROOT


def publish_runs(paths, root):
    """Publishes the complete ones of the results files, and says why it leaves out the others."""
    complete = []
    for path in paths:
        try:
            document = results.read(path)
            results.check_complete(document)
        except BenchError as error:
            print(f"Not published: {error}", file=sys.stderr)
        else:
            complete.append(document)
    if not complete:
        raise BenchError("there is no complete run to publish")
    published = results.read(root / "docs" / "comparison" / "results.json")
    publish(results.combine([published, *complete]), root)
    print("Published:", ", ".join(results.combine(complete)["runs"]))


def main():
    parser = argparse.ArgumentParser(prog="bench/run compare_publish", description=__doc__)
    parser.add_argument(
        "results",
        nargs="*",
        type=pathlib.Path,
        default=sorted((BUILD_DIR / "compare" / "release").glob("*.json")),
        help="results files (default: all in build/compare/release)",
    )
    parser.add_argument(
        "--passages",
        type=pathlib.Path,
        metavar="FILE",
        help="publish this result of `make compare-passages` instead",
    )
    arguments = parser.parse_args()
    try:
        if arguments.passages:
            publish_passages(json.loads(arguments.passages.read_text()), ROOT)
        else:
            publish_runs(arguments.results, ROOT)
    except (BenchError, OSError, json.JSONDecodeError) as error:
        sys.exit(f"{parser.prog}: {error}")


if __name__ == "__main__":
    main()
