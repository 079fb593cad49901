"""Reads a data directory that no server can serve as it is, through a salvaged copy of it."""

import contextlib
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

from vectron import binary, embedded
from vectron.data.errors import TransferError, print_status
from vectron.data.rest import Endpoint, RestClient, Retrier

# The layout is that of src/server/data_dir.h.
_FORMAT_OF_1_0 = b"vectron data, format 2\n"
_NODE_FILES = ("FORMAT", "identity*", "generation*", "map", "time", "raft", "placement", "shards")
_IMMUTABLE_SUFFIXES = (".sst", ".blob")
_REPLICA_NAME = re.compile(r"shard-\d+-r\d+$")
_RECOVERED_PREFIX = "recovered-"  # src/server/stray_replicas.h
_RETRY_S = 30


@contextlib.contextmanager
def connect(path, collection, scratch_parent, api_key):
    """Yields an embedded.Connection for reading `collection` from `path`, and its name there.

    `path` is a node's data directory, or the directory of one replica, such as a quarantined one.
    Unless it is a running node or an intact standalone one in the current format, this works on a
    temporary copy in `scratch_parent`. Raises TransferError or EmbeddedError.
    """
    with contextlib.ExitStack() as cleanup:
        server = _connect_in_place(path, collection, api_key)
        if server:
            yield cleanup.enter_context(server), collection
            return
        scratch_parent.mkdir(parents=True, exist_ok=True)
        scratch = tempfile.TemporaryDirectory(prefix="vectron-rescue-", dir=scratch_parent)
        copy = Path(cleanup.enter_context(scratch))
        print_status(f"reading a salvaged copy of {path}, so LOST means missing from this export")
        _copy(path.resolve(), copy)
        _salvage(copy, collection)
        server = cleanup.enter_context(embedded.connect(copy, is_copy=True))
        yield server, _find_collection(_rest(server), collection)


def _rest(server):
    return RestClient(Endpoint(server.url, server.api_key), Retrier(_RETRY_S))


def _connect_in_place(path, collection, api_key):
    """Returns None if the directory needs a salvage."""
    if embedded.is_served(path):
        return embedded.connect(path, api_key=api_key)
    if not any(path.glob("identity*")):
        return None  # A server would take it for a new node.
    with contextlib.suppress(OSError):
        if (path / "FORMAT").read_bytes() == _FORMAT_OF_1_0:
            return None  # A server would upgrade it, which cannot be undone.
    with contextlib.suppress(embedded.EmbeddedError), contextlib.ExitStack() as cleanup:
        server = cleanup.enter_context(embedded.connect(path, api_key=api_key))
        if _is_intact(server, collection):
            cleanup.pop_all()
            return server
    return None


def _is_intact(server, collection):
    groups = _rest(server).call("GET", "/cluster/status")["groups"]
    shards = [group for group in groups if group.get("collection") == collection]
    if any("failure" in replica for shard in shards for replica in shard["replicas"]):
        return False
    # A server finds a damaged block only when it reads it, which would be during the export.
    command = [binary.find(), "admin", "verify", "--server", server.grpc_address]
    environment = {**os.environ, "VECTRON_API_KEY": server.api_key or ""}
    completed = subprocess.run(
        [*command, "--collection", collection], capture_output=True, env=environment
    )
    return not shards or completed.returncode == 0


def _copy(path, copy):
    if replica := _REPLICA_NAME.search(path.name):
        _copy_tree(path, copy / "shards" / replica[0])
        # A damaged replica is quarantined with the entries that it could not apply.
        with contextlib.suppress(FileNotFoundError):
            (copy / "shards" / replica[0] / "raft").rename(copy / "raft")
    elif (path / "shards").is_dir():
        for pattern in (*_NODE_FILES, "quarantine/*-raft"):
            for source in path.glob(pattern):
                _copy_tree(source, copy / source.relative_to(path))
    else:
        raise TransferError(f"{path} is neither a data directory with shards nor one of a replica")
    (copy / "raft").mkdir(exist_ok=True)
    if not (copy / "FORMAT").exists():
        (copy / "FORMAT").write_bytes(_FORMAT_OF_1_0)


def _copy_tree(source, target):
    if source.is_dir():
        target.mkdir(parents=True)
        for child in source.iterdir():
            if not child.name.startswith("ballast-"):
                _copy_tree(child, target / child.name)
        return
    if source.suffix in _IMMUTABLE_SUFFIXES:
        with contextlib.suppress(OSError):
            os.link(source, target)
            return
    with open(source, "rb", buffering=0) as reader, open(target, "wb") as writer:
        shutil.copyfileobj(_SkippingReader(reader), writer)


class _SkippingReader:
    """Reads zeros in place of a file's unreadable blocks, which salvage then takes for damage."""

    _BLOCK_BYTES = 4096

    def __init__(self, file):
        self._file = file

    def read(self, size):
        start = self._file.tell()
        for length in (size, self._BLOCK_BYTES):
            with contextlib.suppress(OSError):
                self._file.seek(start)
                return self._file.read(length)
        end = min(start + self._BLOCK_BYTES, os.fstat(self._file.fileno()).st_size)
        return bytes(self._file.seek(end) - start)


def _salvage(copy, collection):
    command = [binary.find(), "admin", "salvage", "--data-dir", copy]
    completed = subprocess.run(
        [*command, "--abandon-peers", "--accept-data-loss"],
        capture_output=True,
        text=True,
        errors="replace",
    )
    if completed.returncode != 0:
        raise TransferError(f"the salvage failed:\n{completed.stdout}{completed.stderr}".strip())
    for line in completed.stdout.splitlines():
        if f"'{collection}'" in line or f"'{_RECOVERED_PREFIX}" in line or "no catalog" in line:
            print_status(line)


def _find_collection(rest, name):
    if rest.collection_info(name):
        return name
    names = sorted(each["name"] for each in rest.call("GET", "/collections")["collections"])
    if len(names) == 1 and names[0].startswith(_RECOVERED_PREFIX):
        print_status(f"no name is stored, so this exports the only collection, {names[0]}")
        return names[0]
    raise TransferError(f"there is no collection {name}, only {', '.join(names) or 'none'}")
