"""Finds the server binary."""

import os
import pathlib

import vectron
from vectron.errors import EmbeddedError


def find():
    """Returns the absolute path of $VECTRON_BINARY, or else of the binary in this package."""
    if override := os.environ.get("VECTRON_BINARY"):
        candidates = [pathlib.Path(override).absolute()]
    else:
        # An editable installation has two directories: the sources and the built files.
        candidates = [pathlib.Path(directory, "bin", "vectron") for directory in vectron.__path__]
    for path in candidates:
        if path.is_file() and os.access(path, os.X_OK):
            return str(path)
    raise EmbeddedError(
        f"the server binary {candidates[0]} is missing or not executable: run `pip install .` in "
        "the repository without VECTRON_CLIENT_ONLY, or set VECTRON_BINARY to a built binary"
    )
