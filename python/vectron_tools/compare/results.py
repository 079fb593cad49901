"""results.json: the settings of a run and the outcome of each cell."""

import dataclasses
import datetime
import json
import os

from . import CompareError

FORMAT = 1


def read(path):
    """Returns the document at `path`. Raises CompareError if it is not a results file."""
    try:
        document = json.loads(path.read_text())
    except (OSError, ValueError) as error:
        raise CompareError(f"cannot read {path}: {error}") from None
    if not isinstance(document, dict) or document.get("format") != FORMAT:
        raise CompareError(f"{path} is not a results file of format {FORMAT}")
    return document


class Results:
    """Replaces the file atomically after each cell, so a crash or a full disk loses only that cell.

    `settings` holds whatever must be equal for cells to be comparable; resuming with different
    settings raises CompareError. A new run keeps the old file as results.TIMESTAMP.json.
    """

    def __init__(self, path, settings, resume):
        self._path = path
        self.document = {
            "format": FORMAT,
            "date": str(datetime.date.today()),
            "settings": settings,
            "cells": {},
        }
        if path.exists() and resume:
            self.document = read(path)
            for name, value in settings.items():
                if (stored := self.document["settings"].get(name)) != value:
                    raise CompareError(f"cannot resume {path}: {name} was {stored}, not {value}")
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
