"""What the benchmark needs from a database, and how it measures one."""

import abc
import contextlib
import threading
import time

import psutil

from bench.harness import BenchError, load
from bench.harness.reporting import print_status
from vectron_tools.polling import wait_until
from vectron_tools.vectron_process import cpu_seconds

TIMEOUT_S = 24 * 3600
_BATCH = 250
_WRITERS = 4
_MEMORY_SAMPLES_PER_S = 5


class Engine(abc.ABC):
    """A database that runs in its own process, and keeps all of its data in `data_dir`.

    A failure raises BenchError. A search that may succeed later raises its subclass RequestError.
    """

    # Memory that does not belong to the database, if it is a library.
    host_bytes = 0
    # The CPU usage below which it is assumed to have no work.
    idle_cores = 0.05
    has_keywords = True
    # Whether it finds keywords with Vectron's text index.
    has_text_index = False
    # Vectron's settings for the dense vector field.
    dense_config = None

    def __init__(self, name, directory):
        self.name = name
        self.directory = directory
        self.data_dir = directory / "data"
        directory.mkdir(parents=True)

    @property
    @abc.abstractmethod
    def process(self):
        """The subprocess.Popen of the last start, or None."""

    @abc.abstractmethod
    def start(self, launcher=()):
        """Starts the process through the command prefix `launcher`. It may not be ready yet.

        Returns the time.monotonic() at which the database began to start.
        """

    @abc.abstractmethod
    def stop(self):
        """Shuts the process down cleanly, if it runs."""

    @abc.abstractmethod
    def load(self):
        """Stores and indexes all passages."""

    def optimize(self):
        """Completes work that would otherwise disturb the searches after a load."""

    @abc.abstractmethod
    def describe(self):
        """Returns the "version" and the "index" of the loaded database, as text."""

    @abc.abstractmethod
    def efforts(self, ef):
        """Returns alternative `params` of a dense search. Each finds more at a higher `ef`."""

    def configure(self, **params):
        """Applies those `params` of the next searches that are settings of the collection."""

    @abc.abstractmethod
    def prepare(self, search, **params):
        """Encodes a data.Search, for `search`. `params` are those of the dense search."""

    @abc.abstractmethod
    def search(self, request):
        """Fetches the K best points with their payloads, and returns their ids."""

    def replace(self, point):
        """Overwrites a stored data.Point."""
        raise NotImplementedError

    def back_up(self):
        """Makes a backup, and returns the bytes that it adds to the earlier ones."""
        raise NotImplementedError

    def store_all(self, passages, store):
        """Calls `store` with each batch of data.Point, from several threads."""
        batches, lock = passages.batches(_BATCH), threading.Lock()

        def store_next(_index):
            with lock:
                batch = next(batches)
            store(batch)
            if batch[0].id and batch[0].id % 50_000 == 0:
                print_status(f"{self.name}: stored {batch[0].id:,} passages")

        load.Load(store_next, _WRITERS, passages.rows / _BATCH).run()

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        if self.is_running():
            self.process.kill()
            self.process.wait()

    def check_running(self):
        if not self.is_running():
            raise BenchError(f"{self.name} exited with {self.process.returncode}")

    def cpu_s(self):
        return cpu_seconds(self.process.pid)

    def written_bytes(self):
        return psutil.Process(self.process.pid).io_counters().write_bytes

    def memory_bytes(self):
        """Returns the anonymous resident memory, which excludes the page cache."""
        self.check_running()
        memory = psutil.Process(self.process.pid).memory_info()
        return memory.rss - memory.shared - self.host_bytes

    def wait_idle(self, timeout_s=3600, window_s=0.5):
        """Waits until background work has ended."""

        def is_idle():
            self.check_running()
            before = self.cpu_s()
            time.sleep(window_s)
            return self.cpu_s() - before < self.idle_cores * window_s

        wait_until(is_idle, f"{self.name} to be idle", timeout_s, interval_s=0)

    @contextlib.contextmanager
    def measured(self):
        """Yields a dict, which receives the cost of the block and of the work that it triggers."""
        cost = {}
        cpu_s, written_bytes = self.cpu_s(), self.written_bytes()
        with load.Load(lambda _: self.memory_bytes(), 1, rate=_MEMORY_SAMPLES_PER_S) as memory:
            yield cost
            self.wait_idle()
        cost["cpu_s"] = self.cpu_s() - cpu_s
        cost["written_bytes"] = self.written_bytes() - written_bytes
        samples = [sample.response for sample in memory.completed() if not sample.error]
        cost["peak_memory_bytes"] = max([self.memory_bytes(), *samples])
