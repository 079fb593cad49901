"""Regenerates report.html and the results in docs/comparison.md and README.md."""

import argparse
import pathlib
import sys

from ... import BUILD_DIR, ROOT
from .. import CompareError, results
from . import publish, write_html


def main():
    parser = argparse.ArgumentParser(prog="vectron-compare-publish", description=__doc__)
    parser.add_argument(
        "results", nargs="?", type=pathlib.Path, default=BUILD_DIR / "compare" / "results.json"
    )
    path = parser.parse_args().results
    try:
        document = results.read(path)
        write_html(document, path.with_name("report.html"))
        publish(document, ROOT)
    except (CompareError, OSError) as error:
        sys.exit(f"{parser.prog}: {error}")


if __name__ == "__main__":
    main()
