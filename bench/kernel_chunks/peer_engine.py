"""What Milvus, Weaviate and Qdrant have in common: a server that `compare` knows how to run."""

import abc
import time

from bench.compare import drivers
from bench.compare.plan import Cell
from bench.compare.util import accepts_connections, wait_for
from bench.harness import BenchError, rest

from .engine import TIMEOUT_S, Engine

COLLECTION = "Passages"


class PeerEngine(Engine):
    """One node of another database. It supports only the phases in phases.PEER_PHASES."""

    process = None
    driver_class = None

    def __init__(self, name, directory, workload, program):
        super().__init__(name, directory)
        self.workload = workload
        [self.spec] = self.processes(program, Cell("search", name, "single"))
        options = drivers.Options(workload.passages.vectors.shape[1], quantized=True)
        self.driver = self.driver_class([], options)
        self.driver.collection = COLLECTION

    @abc.abstractmethod
    def processes(self, program, cell):
        """Returns the ProcessSpec of the server, in a list."""

    @abc.abstractmethod
    def create(self):
        """Creates the collection."""

    @abc.abstractmethod
    def encode_points(self, points):
        """Returns the request with which the driver stores a list of data.Point."""

    def start(self, launcher=()):
        home, node = self.data_dir / self.spec.node.name, self.spec.node
        self.spec.install(home)
        begin = time.monotonic()
        self.process = self.spec.spawn(home, self.directory / "server.log", launcher)

        def is_listening():
            self.check_running()
            return accepts_connections(node.grpc)

        # A gRPC channel that connects too early backs off, which would count as start time.
        wait_for(f"{self.name} to listen", is_listening, TIMEOUT_S, interval_s=0.005)
        self.driver.connect([node])
        return begin

    def stop(self):
        if self.is_running():
            self.process.terminate()
            self.process.wait(rest.TIMEOUT_SECONDS)

    def check_running(self):
        if not self.is_running():
            log = (self.directory / "server.log").read_text(errors="replace")[-2000:]
            raise BenchError(f"{self.name} exited with {self.process.returncode}:\n{log}")

    def load(self):
        passages = self.workload.passages
        wait_for(f"{self.name} to start", self.driver.is_cluster_formed)
        self.create()
        self.store_all(
            passages,
            lambda batch: self.driver.write(self.encode_points(batch), rest.TIMEOUT_SECONDS),
        )
        self.driver.finish_load()
        wait_for("the index", self.driver.is_indexed, TIMEOUT_S)
        wait_for(f"{passages.rows} points", lambda: self.driver.count() == passages.rows)

    def optimize(self):
        self.driver.wait_for_cleanup()
        self.driver.optimize()

    def describe(self):
        configuration = self.driver.configuration()
        return {key: configuration[key] for key in ("version", "index")}

    def search(self, request):
        return list(self.driver.result_ids(self.driver.search(request, rest.TIMEOUT_SECONDS)))
