"""Reads and writes results files.

A file has "runs", with the date, commit and settings of each, and "cells", each of which names its
run. A run is named PEER-PART. The harness writes a file for each run, and the documentation has one
file with all published runs.
"""

import dataclasses
import datetime
import json
import os

from bench.harness import BenchError

from . import plan

FORMAT = 2
# The statuses of cells that are not measured again. The others are "pending", "skipped", "failed"
# and "disturbed".
FINISHED = ("ok", "too slow")


def read(path):
    """Returns the document at `path`. Raises BenchError if it is not a results file."""
    try:
        document = json.loads(path.read_text())
    except (OSError, ValueError) as error:
        raise BenchError(f"cannot read {path}: {error}") from None
    if not isinstance(document, dict) or document.get("format") != FORMAT:
        raise BenchError(f"{path} is not a results file of format {FORMAT}")
    return document


def peer_of(run):
    return run.partition("-")[0]


def combine(documents):
    """Returns one document with all runs. A run replaces an earlier one of the same name whole."""
    sources = {run: document for document in documents for run in document["runs"]}
    return {
        "format": FORMAT,
        "runs": {run: document["runs"][run] for run, document in sources.items()},
        "cells": {
            key: cell
            for run, document in sources.items()
            for key, cell in document["cells"].items()
            if cell["run"] == run
        },
    }


def check_complete(document):
    """Raises BenchError unless every run has the outcome of each experiment on both systems.

    A failure is an outcome once it has happened twice.
    """
    for run in document["runs"]:
        peer, _, part = run.partition("-")
        if peer == "vectron":
            raise BenchError(f"{run} has no peer")
        cells = {key: cell for key, cell in document["cells"].items() if cell["run"] == run}
        for key, cell in cells.items():
            failed_again = cell["status"] == "failed" and cell["earlier_failures"]
            if cell["status"] not in FINISHED and not failed_again:
                raise BenchError(f"{key}: {cell['status']}: {cell['reason']}")
        measured = {(cell["experiment"], cell["system"]) for cell in cells.values()}
        for group in plan.plan(plan.Profile(), 1, part, ("vectron", peer)):
            for cell in group:
                if (cell.experiment, cell.system) not in measured:
                    raise BenchError(f"{run} lacks {cell.experiment} on {cell.system}")


class Results:
    """The results file of one run, RUN.json in `directory`.

    The file is replaced atomically after each cell, so a crash or a full disk loses only that cell.
    With `resume`, the run continues an existing file, and BenchError is raised if `settings`
    differs from the stored settings. Otherwise, an existing file is renamed to RUN.TIMESTAMP.old.
    """

    def __init__(self, directory, run, settings, resume, commit=None):
        self._path = path = directory / f"{run}.json"
        self._run = run
        about = {"date": str(datetime.date.today()), "commit": commit, "settings": settings}
        self.document = {"format": FORMAT, "runs": {run: about}, "cells": {}}
        if path.exists() and resume:
            self.document = read(path)
            for name, value in settings.items():
                if (stored := self.document["runs"][run]["settings"].get(name)) != value:
                    raise BenchError(f"cannot resume {path}: {name} was {stored}, not {value}")
        elif path.exists():
            path.replace(path.with_suffix(f".{path.stat().st_mtime_ns}.old"))

    def status(self, cell):
        return self.document["cells"].get(f"{self._run}/{cell.key}", {}).get("status", "pending")

    def record(self, cells, status, **fields):
        for cell in cells:
            key = f"{self._run}/{cell.key}"
            previous = self.document["cells"].get(key, {})
            failures = previous.get("earlier_failures", [])
            if previous.get("status") == "failed":
                failures.append(previous["reason"])
            outcome = {"run": self._run, "status": status, "earlier_failures": failures}
            self.document["cells"][key] = dataclasses.asdict(cell) | outcome | fields
        temporary = self._path.with_suffix(".tmp")
        with open(temporary, "w") as file:
            json.dump(self.document, file, allow_nan=False)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(self._path)
