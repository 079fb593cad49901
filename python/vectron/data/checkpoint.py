"""Crash-safe files for resuming an import or export: checkpoints and the log of skipped rows."""

import contextlib
import hashlib
import os

import msgspec

from vectron.data.errors import TransferError


@contextlib.contextmanager
def atomic_write(path):
    """Yields a binary file that atomically and durably replaces `path` if the block succeeds."""
    temporary = path.with_name(path.name + ".tmp")
    with open(temporary, "wb") as file:
        yield file
        file.flush()
        os.fsync(file.fileno())
    os.replace(temporary, path)
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


def save(path, value):
    with atomic_write(path) as file:
        file.write(msgspec.json.format(msgspec.json.encode(value)) + b"\n")


def load(path, value_type):
    """Returns what `save` wrote, or None if the file does not exist."""
    try:
        return msgspec.json.decode(path.read_bytes(), type=value_type)
    except FileNotFoundError:
        return None
    except msgspec.MsgspecError as error:
        raise TransferError(f"{path} is invalid: {error}") from None


def digest(value):
    return hashlib.sha256(msgspec.json.encode(value)).hexdigest()


class SkipLog:
    """A JSONL file that lists input rows in order, each with an error. The first append creates it.

    `size_bytes` is the size that the log had at the last checkpoint. The constructor truncates the
    log to that size, because a resumed import reads and logs the later rows again.
    """

    def __init__(self, path, size_bytes):
        self.path = path
        self.size_bytes = size_bytes
        if not size_bytes:
            path.unlink(missing_ok=True)
        elif path.exists() and path.stat().st_size >= size_bytes:
            os.truncate(path, size_bytes)
        else:
            raise TransferError(f"{path} is missing or incomplete. Start again with --restart.")

    def append(self, batch, reasons):
        """Durably logs rows. `reasons` maps a row's index in `batch` to its error."""
        with open(self.path, "ab") as file:
            for index, reason in sorted(reasons.items()):
                entry = {"file": batch.origin, "row": batch.first_row + index, "reason": reason}
                file.write(msgspec.json.encode(entry | {"position": batch.position + index}))
                file.write(b"\n")
            file.flush()
            os.fsync(file.fileno())
            self.size_bytes = file.tell()

    def positions(self):
        """Yields each logged row's zero-based position in the whole input."""
        if self.size_bytes:
            with open(self.path, "rb") as file:
                yield from (msgspec.json.decode(line)["position"] for line in file)
