"""What the benchmark needs from a database, and how it measures one."""

import abc
import contextlib
import time

import psutil

from bench.harness import BenchError, load
from vectron_tools.polling import wait_until
from vectron_tools.vectron_process import cpu_seconds

TIMEOUT_S = 24 * 3600
_IDLE_CORES = 0.05
_MEMORY_SAMPLES_PER_S = 5


class Engine(abc.ABC):
    """A database that runs in its own process, and keeps all of its data in `data_dir`.

    A failure raises BenchError. A search that may succeed later raises its subclass RequestError.
    """

    # Memory that does not belong to the database, if it is a library.
    host_bytes = 0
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

    @abc.abstractmethod
    def prepare(self, search):
        """Encodes a data.Search, for `search`."""

    @abc.abstractmethod
    def search(self, request):
        """Fetches the K best points with their payloads, and returns their ids."""

    @abc.abstractmethod
    def replace(self, point):
        """Overwrites a stored data.Point."""

    @abc.abstractmethod
    def back_up(self):
        """Makes a backup, and returns the bytes that it adds to the earlier ones."""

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
            return self.cpu_s() - before < _IDLE_CORES * window_s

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
