"""Turns a folder into chunks of text. Nothing here talks to a server.

`listing` chooses the files, with the `patterns` of .gitignore. For each file, `reader` has a child
process extract the text (`formats`, `decoding`), remove what must not be indexed (`cleaning`), and
split the rest (`chunking`).
"""

import enum
from typing import NamedTuple


class Cause(enum.Enum):
    IGNORED = "ignored"  # A rule excludes the file.
    UNSUPPORTED = "unsupported"  # It is not a document.
    FAILED = "failed"  # It may be a document, but its text is not available.


class Skip(NamedTuple):
    """Why a file or directory is not indexed."""

    cause: Cause
    reason: str


class Unreadable(Exception):
    """A file yields no chunks."""

    def __init__(self, reason, cause=Cause.FAILED):
        super().__init__(reason)
        self.skip = Skip(cause, reason)
