"""Damages the files of a data directory, and makes a node's reads, writes and syncs fail."""

import os
import pathlib
import struct
import subprocess

STORE = "shards/*/state-*/store"
INDEX = "shards/*/state-*/index"

# Every kind of file in a data directory, as a glob pattern.
FILE_KINDS = {
    "lock": "LOCK",
    "format": "FORMAT",
    "identity": "identity",
    "identity_copy": "identity.copy",
    "generation": "generation",
    "generation_copy": "generation.copy",
    "map": "map",
    "time": "time",
    "time_copy": "time.copy",
    "ports": "ports.json",
    "log": "raft/*.log",
    "watermark": "raft/SYNCED",
    "ballast": "raft/ballast-*",
    "catalog": "placement/catalog",
    "replica_cluster": "shards/*/CLUSTER",
    "replica_current": "shards/*/CURRENT",
    "table": f"{STORE}/*.sst",
    "blob": f"{STORE}/*.blob",
    "store_manifest": f"{STORE}/MANIFEST-*",
    "store_current": f"{STORE}/CURRENT",
    "store_identity": f"{STORE}/IDENTITY",
    "store_options": f"{STORE}/OPTIONS-*",
    "index_manifest": f"{INDEX}/MANIFEST",
    "index_vectors": f"{INDEX}/*.vectors",
    "index_postings": f"{INDEX}/*.postings",
}
DAMAGES = ("flipped", "truncated", "zeroed", "deleted", "unreadable")


def files_of_kind(data_dir, kind):
    """Returns the files that have content to damage, largest first."""
    files = [path for path in data_dir.glob(FILE_KINDS[kind]) if path.stat().st_size > 0]
    return sorted(files, key=lambda path: path.stat().st_size, reverse=True)


class FailingDisk:
    """Injects EIO into a server, from its next start on. Keeps its own files in `directory`."""

    _LAYOUT = struct.Struct("QQq16s16s")  # see failing_disk.c

    def __init__(self, server, directory):
        directory = pathlib.Path(directory)
        library = directory / "failing_disk.so"
        if not library.exists():
            source = pathlib.Path(__file__).with_name("failing_disk.c")
            subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True)
        self._faults = directory / f"{server.data_dir.name}.faults"
        self._faults.write_bytes(bytes(self._LAYOUT.size))
        self._unreadable = None
        server.env = {**server.env, "LD_PRELOAD": str(library), "FAILING_DISK": str(self._faults)}

    def fail_reads(self, path):
        """Makes the file unreadable wherever it is moved, like a bad sector."""
        self.heal()
        # While the file is open, no other file can get its inode.
        self._unreadable = os.open(path, os.O_RDONLY)
        info = os.fstat(self._unreadable)
        self._write(device=info.st_dev, inode=info.st_ino)

    def fail_syncs(self, suffix, count=1):
        """Fails the next `count` syncs of files whose names end in `suffix`."""
        self._write(sync_count=count, sync_suffix=suffix)

    def fail_writes(self, directory):
        """Fails every write and sync below the subdirectory `directory` of the data directory."""
        self._write(unwritable=f"/{directory}/")

    @property
    def pending_sync_failures(self):
        return max(0, self._LAYOUT.unpack(self._faults.read_bytes())[2])

    def heal(self):
        self._write()
        if self._unreadable is not None:
            os.close(self._unreadable)
            self._unreadable = None

    def _write(self, device=0, inode=0, sync_count=0, sync_suffix="", unwritable=""):
        fields = (device, inode, sync_count, sync_suffix.encode(), unwritable.encode())
        with open(self._faults, "r+b") as file:
            file.write(self._LAYOUT.pack(*fields))


def pretend_reboot(data_dir):
    """Makes a killed node find at its next start that its machine has restarted."""
    for marker in data_dir.glob("raft/OPEN-*"):
        marker.rename(marker.with_name("OPEN-earlier"))


def damage_file(path, damage, disk):
    """Applies one of DAMAGES. `disk` is the FailingDisk of the server that owns the file."""
    if damage == "deleted":
        return path.unlink()
    if damage == "unreadable":
        return disk.fail_reads(path)
    size = path.stat().st_size
    with open(path, "r+b") as file:
        if damage == "truncated":
            file.truncate(size // 2)
        elif damage == "zeroed":  # the last sectors, where it looks most like a torn write
            start = file.seek(max(0, size - 512) // 512 * 512)
            file.write(bytes(size - start))
        else:
            os.pwrite(
                file.fileno(), bytes([os.pread(file.fileno(), 1, size // 2)[0] ^ 16]), size // 2
            )
    return None
