"""A machine's disk: its speed, its failures, and which writes would survive a power loss."""

import collections
import errno
import os

from simulation.world import MS

SECTOR_BYTES = 512
FREE_BYTES = 100 << 30

# What undoes a write or a truncation that has not been synced.
Undo = collections.namedtuple("Undo", "offset size old_bytes old_size")


class Disk:
    """Changes to file contents are durable once synced. Changes to directories are at once."""

    def __init__(self, world):
        self.free_bytes = FREE_BYTES
        self.slowdown = 1
        self.write_failure_rate = 0  # of writes and syncs
        self.read_failure_period = 0  # one in this many reads fails
        self._world = world
        self._sync_time = world.rng.choice([MS // 10, MS, 5 * MS])
        self._dirty = {}  # inode -> (descriptor, list of Undo)

    # These take the path and the inode of a file, and return (errno, latency).

    def write(self, path, inode, offset, size):
        return self._change(path, inode, offset, size)

    def truncate(self, path, inode, new_size, _):
        return self._change(path, inode, new_size, 0)

    def sync(self, _path, inode, *_):
        latency = int((0.5 + self._world.rng.random()) * self._sync_time * self.slowdown)
        if self._fails():
            return errno.EIO, latency
        if inode in self._dirty:
            undos = self._dirty[inode][1]
            self._world.at(self._world.now + latency, self._synced, inode, undos, undos[-1])
        return 0, latency

    def lose_power(self):
        """Each file loses its latest unsynced writes, or any of their sectors."""
        rng = self._world.rng
        for fd, undos in self._dirty.values():
            if rng.random() < 0.7:
                for undo in reversed(undos[rng.choice([0, rng.randint(0, len(undos))]) :]):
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
        self.flush()

    def flush(self):
        """Makes all writes durable."""
        for fd, _ in self._dirty.values():
            os.close(fd)
        self._dirty.clear()

    def _fails(self):
        return self.write_failure_rate and self._world.rng.random() < self.write_failure_rate

    def _change(self, path, inode, offset, size):
        if self._fails():
            return errno.EIO, 0
        fd, undos = self._dirty.get(inode) or (os.open(path, os.O_RDWR), [])
        old_size = os.fstat(fd).st_size
        old_bytes = os.pread(fd, size or max(0, old_size - offset), offset)
        undos.append(Undo(offset, size, old_bytes, old_size))
        self._dirty[inode] = fd, undos
        return 0, 0

    def _synced(self, inode, undos, last):
        if self._dirty.get(inode, (None, None))[1] is not undos:
            return
        del undos[: next((i + 1 for i, undo in enumerate(undos) if undo is last), 0)]
        if not undos:
            os.close(self._dirty.pop(inode)[0])
