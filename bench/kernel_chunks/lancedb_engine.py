"""LanceDB. It is a library, so a child process hosts it, which can be measured like a server."""

import importlib.metadata
import os
import pickle
import subprocess
import sys
import time

from bench.harness import BenchError
from vectron_tools import ROOT

from .engine import Engine


class LanceDbEngine(Engine):
    """Starting Python and importing LanceDB count neither as start time nor as memory."""

    process = None

    def __init__(self, name, directory, workload, refine_factor):
        super().__init__(name, directory)
        self._passages = workload.passages
        self._refine_factor = refine_factor
        self._backed_up = set()

    def start(self, launcher=()):
        env = {
            "PYTHONPATH": os.pathsep.join([str(ROOT), str(ROOT / "python")]),
            "LANCEDB_LOG": "error",  # Each hybrid search would log two deprecation warnings.
        }
        self.process = subprocess.Popen(
            [*launcher, sys.executable, "-m", f"{__package__}.lancedb_host", self.data_dir],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=os.environ | env,
        )
        self._call("ping")
        self.host_bytes = 0
        self.host_bytes = self.memory_bytes()
        return time.monotonic()

    def stop(self):
        if self.is_running():
            self.process.communicate()

    def _call(self, method, *arguments):
        try:
            pickle.dump((method, arguments), self.process.stdin)
            self.process.stdin.flush()
            return pickle.load(self.process.stdout)
        except EOFError, BrokenPipeError:
            raise BenchError(f"{self.name} exited with {self.process.wait()}") from None

    def load(self):
        self._call("load", self._passages.directory, self._passages.rows)

    def describe(self):
        return {"version": importlib.metadata.version("lancedb"), "index": "IVF with RaBitQ codes"}

    def efforts(self, ef):
        return [{"probes": ef // 8, "refine_factor": factor} for factor in (3, 10)]

    def prepare(self, search, probes=None, refine_factor=None):
        return search.vector, search.text, search.area, probes, refine_factor or self._refine_factor

    def search(self, request):
        return self._call("search", *request)

    def replace(self, point):
        self._call("replace", point)

    def back_up(self):
        """LanceDB's files are immutable, so a backup would copy the new ones."""
        files = {path for path in self.data_dir.rglob("*") if path.is_file()} - self._backed_up
        self._backed_up |= files
        return sum(path.stat().st_size for path in files)
