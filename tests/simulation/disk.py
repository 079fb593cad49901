"""A machine's disk: its speed, its failures, and which writes would survive a power loss."""

import collections
import errno
import os
import shutil

from simulation.world import MS

SECTOR_BYTES = 512

# What undoes a write or a truncation that has not been synced.
Undo = collections.namedtuple("Undo", "offset size old_bytes old_size")


class Disk:
    """A change to a file, or to the entries of a directory, is durable once that is synced."""

    def __init__(self, world, root):
        self.root = root
        self.free_bytes = 100 << 30
        self.slowdown = 1
        self.write_failure_rate = 0  # of writes and syncs
        self.read_failure_period = 0  # one in this many reads fails
        self.lies_about = None  # syncs of the files in this subdirectory do nothing
        self.on_index_sync = []  # functions to call once, as a sync in an index directory begins
        self._world = world
        self._sync_time = world.rng.choice([MS // 10, 5 * MS, 30 * MS])
        self._dirty = {}  # inode -> (descriptor, list of Undo)
        self._listings = {}  # inode of a directory -> its durable entries, as name -> inode
        self._files = {}  # inode of a file in a listing -> descriptor
        root.mkdir()

    # These take the path and the inode of a file, and return (errno, latency).

    def write(self, path, inode, offset, size):
        return self._change(path, inode, offset, size)

    def truncate(self, path, inode, new_size, _):
        return self._change(path, inode, new_size, 0)

    def sync(self, path, inode, *_):
        latency = int((0.5 + self._world.rng.random()) * self._sync_time * self.slowdown)
        if self.on_index_sync and "index" in os.readlink(path).split("/")[-2:]:
            self.on_index_sync.pop()()
        if self._fails():
            return errno.EIO, latency
        if inode not in self._dirty:
            if os.path.isdir(path):
                self._sync_directory(path)
        elif not (self.lies_about and self._is_within(path, self.lies_about)):
            undos = self._dirty[inode][1]
            self._world.at(self._world.now + latency, self._synced, inode, undos, undos[-1])
        return 0, latency

    def lose_power(self):
        """Each file loses its latest unsynced writes, or any of their sectors.

        Directories lose all their unsynced changes, or none.
        """
        rng = self._world.rng
        for fd, undos in self._dirty.values():
            if self.lies_about or rng.random() < 0.7:
                kept_count = 0 if self.lies_about else rng.choice([0, rng.randint(0, len(undos))])
                for undo in reversed(undos[kept_count:]):
                    os.pwrite(fd, undo.old_bytes, undo.offset)
                    os.ftruncate(fd, undo.old_size)
                continue
            is_lost = collections.defaultdict(lambda: rng.random() < 0.5)
            for undo in reversed(undos):
                end = min(undo.offset + undo.size, os.fstat(fd).st_size)
                old_bytes = undo.old_bytes.ljust(undo.size, b"\0")
                for sector in range(undo.offset // SECTOR_BYTES, -(-end // SECTOR_BYTES)):
                    first = max(undo.offset, sector * SECTOR_BYTES)
                    last = min(end, (sector + 1) * SECTOR_BYTES)
                    if first < last and is_lost[sector]:
                        os.pwrite(fd, old_bytes[first - undo.offset : last - undo.offset], first)
        if rng.random() < 0.5:
            restored = self.root.with_name("restored")
            self._restore_directory(self.root.stat().st_ino, restored)
            shutil.rmtree(self.root)
            restored.rename(self.root)
        self.flush()

    def flush(self):
        """Makes all changes durable."""
        self.close()
        for path, _, _ in os.walk(self.root):
            self._sync_directory(path)

    def wipe(self):
        self.close()
        shutil.rmtree(self.root)
        self.root.mkdir()

    def close(self):
        for fd in [*self._files.values(), *(fd for fd, _ in self._dirty.values())]:
            os.close(fd)
        self._dirty, self._listings, self._files = {}, {}, {}

    def _sync_directory(self, path):
        entries = sorted(os.scandir(path), key=lambda entry: entry.name)
        directory = os.stat(path).st_ino
        previous = self._listings.get(directory, {})
        self._listings[directory] = {entry.name: entry.inode() for entry in entries}
        # No power loss brings these back, and a long run would have too many open.
        unlisted = set(previous.values()).difference(*map(dict.values, self._listings.values()))
        for inode in unlisted & self._files.keys():
            os.close(self._files.pop(inode))
        for entry in entries:
            if entry.inode() not in self._files and not entry.is_dir():
                self._files[entry.inode()] = os.open(entry.path, os.O_RDONLY)

    def _restore_directory(self, inode, path):
        path.mkdir()
        for name, child in self._listings.get(inode, {}).items():
            if child not in self._files:
                self._restore_directory(child, path / name)
                continue
            fd = self._files[child]
            if os.fstat(fd).st_nlink > 0:
                # With a directory descriptor, Python calls linkat, which follows the source.
                os.link(f"/proc/self/fd/{fd}", path / name, src_dir_fd=fd)
            else:
                shutil.copyfile(f"/proc/self/fd/{fd}", path / name)

    def _is_within(self, link, subdirectory):
        return os.readlink(link).startswith(f"{self.root}/{subdirectory}/")

    def _fails(self):
        return self.write_failure_rate and self._world.rng.random() < self.write_failure_rate

    def _change(self, path, inode, offset, size):
        if self._fails():
            return errno.EIO, 0
        if self.free_bytes == 0 and offset + size > os.stat(path).st_size:
            return errno.ENOSPC, 0
        fd, undos = self._dirty.get(inode) or (os.open(path, os.O_RDWR), [])
        old_size = os.lseek(fd, 0, os.SEEK_END)
        old_bytes = os.pread(fd, size or old_size - offset, offset) if offset < old_size else b""
        undos.append(Undo(offset, size, old_bytes, old_size))
        self._dirty[inode] = fd, undos
        return 0, 0

    def _synced(self, inode, undos, last):
        if self._dirty.get(inode, (None, None))[1] is not undos:
            return
        del undos[: next((i + 1 for i, undo in enumerate(undos) if undo is last), 0)]
        if not undos:
            os.close(self._dirty.pop(inode)[0])
