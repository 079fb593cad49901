"""Reads, writes and merges results.json, which holds a benchmark run's settings and outcomes.

A "cell" (plan.Cell) is one benchmark case: one experiment on one database system with one set of
parameters. A "comparison" is the group of cells that the report compares with each other: the same
experiment, topology and load on all systems.
"""

import collections
import dataclasses
import datetime
import json
import os

from bench.harness import BenchError

FORMAT = 1
# Settings that the report states once for all cells, so merged runs must agree on them.
_SHARED_SETTINGS = ("data", "target", "machine", "external", "helm_values")


def read(path):
    """Returns the document at `path`. Raises BenchError if it is not a results file."""
    try:
        document = json.loads(path.read_text())
    except (OSError, ValueError) as error:
        raise BenchError(f"cannot read {path}: {error}") from None
    if not isinstance(document, dict) or document.get("format") != FORMAT:
        raise BenchError(f"{path} is not a results file of format {FORMAT}")
    return document


def run_of(document, cell):
    """Returns the "date", "commit" and "settings" of the run that measured `cell`."""
    return cell.get("run") or {name: document[name] for name in ("date", "commit", "settings")}


def _comparisons(document):
    """Returns the cells of `document`, grouped by comparison."""
    groups = collections.defaultdict(dict)
    for key, cell in document["cells"].items():
        name = tuple(cell[f] for f in ("experiment", "topology", "clients", "batch"))
        groups[name][key] = cell | {"run": run_of(document, cell)}
    return groups


def merge(older, newer):
    """Merges the results of two runs. A finished comparison in `newer` replaces the one in `older`.

    All cells of a comparison must come from the same run, because machines differ in speed. A
    comparison in `newer` counts as finished if:
    - none of its cells failed or is pending, and
    - it measured every system that the same comparison in `older` measured.

    Raises BenchError if the runs differ in _SHARED_SETTINGS or `newer` finished no comparison.
    """

    def measured_systems(cells):
        return {cell["system"] for cell in cells.values() if cell["status"] == "ok"}

    for name in _SHARED_SETTINGS:
        if (old := older["settings"].get(name)) != (new := newer["settings"].get(name)):
            raise BenchError(f"cannot merge the runs: {name} was {old}, not {new}")
    groups = _comparisons(older)
    finished = {
        name: cells
        for name, cells in _comparisons(newer).items()
        if all(cell["status"] in ("ok", "skipped") for cell in cells.values())
        and measured_systems(cells) >= measured_systems(groups.get(name, {}))
    }
    if not finished:
        raise BenchError("nothing to merge: no experiment was finished on all systems")
    cells = {key: cell for group in (groups | finished).values() for key, cell in group.items()}
    return newer | {"cells": cells}


class Results:
    """The results file of the current run.

    The file is replaced atomically after each cell, so a crash or a full disk loses only that cell.
    With `resume`, the run continues an existing file, and BenchError is raised if `settings`
    differs from the stored settings. Otherwise, an existing file is renamed to
    results.TIMESTAMP.json.
    """

    def __init__(self, path, settings, resume, commit=None):
        self._path = path
        self.document = {
            "format": FORMAT,
            "date": str(datetime.date.today()),
            "commit": commit,
            "settings": settings,
            "cells": {},
        }
        if path.exists() and resume:
            self.document = read(path)
            for name, value in settings.items():
                if (stored := self.document["settings"].get(name)) != value:
                    raise BenchError(f"cannot resume {path}: {name} was {stored}, not {value}")
        elif path.exists():
            path.replace(path.with_suffix(f".{path.stat().st_mtime_ns}.json"))

    def status(self, cell):
        """Returns "ok", "failed", "skipped" or "pending"."""
        return self.document["cells"].get(cell.key, {}).get("status", "pending")

    def record(self, cells, status, **fields):
        for cell in cells:
            previous = self.document["cells"].get(cell.key, {})
            failures = previous.get("earlier_failures", [])
            if previous.get("status") == "failed":
                failures.append(previous["reason"])
            outcome = {"status": status, "earlier_failures": failures}
            self.document["cells"][cell.key] = dataclasses.asdict(cell) | outcome | fields
        temporary = self._path.with_suffix(".tmp")
        with open(temporary, "w") as file:
            json.dump(self.document, file, allow_nan=False)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(self._path)
