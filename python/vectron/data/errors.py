"""Errors and messages for the user."""

import sys

from tqdm import tqdm

# The server validates a request before writing it, so these reasons mean that nothing was written.
INVALID_REQUEST = ("INVALID_ARGUMENT", "LIMIT_EXCEEDED", "REQUEST_TOO_LARGE")
ELLIPSIS = "…"  # marks every place where text is left out


def shorten(text, length_max):
    return text if len(text) <= length_max else text[:length_max] + ELLIPSIS


class TransferError(Exception):
    """The call or command cannot continue. A command shows the message without a traceback."""


class RequestFailed(TransferError):
    """The server returned an error, or did not respond.

    Attributes:
        reason: Vectron's error reason, such as "COLLECTION_NOT_FOUND", or None if there was none.
        transient: Whether a later attempt may succeed. A write may have been applied nevertheless.
        retry_after_s: How long the server asked to wait before that, in seconds.
        response: The JSON of a REST error, which may list the points that were written, or None.
    """

    def __init__(self, message, reason=None, transient=False, retry_after_s=0.0, response=None):
        super().__init__(message)
        self.reason = reason
        self.transient = transient
        self.retry_after_s = retry_after_s
        self.response = response


def print_status(text):
    """Prints a line to stderr without disturbing a progress bar."""
    tqdm.write(text, file=sys.stderr)


def progress(label, total=None, initial=0, items=None, unit="rows"):
    """Returns a progress bar, which is shown after a second and only if stderr is a terminal.

    Iterating over the bar yields `items` and counts them.
    """
    options = {"unit": f" {unit}", "unit_scale": True, "delay": 1, "disable": None}
    return tqdm(items, label, total, initial=initial, **options)
