"""Deployments of a database under test: local processes, Kubernetes, or an existing server."""

import abc
from dataclasses import dataclass

from bench.harness import BenchError, MissingDependency

from ..util import accepts_connections

ALL_ROLES = ("client", "control", "data")


@dataclass(frozen=True)
class Node:
    """A process or pod, with its addresses as HOST:PORT.

    Roles: "client" accepts requests, "control" is a member of the metadata consensus group, and
    "data" serves shards.
    """

    name: str
    roles: tuple
    http: str
    grpc: str | None = None


class Deployment(abc.ABC):
    """One server or cluster of a database. Not thread-safe; failures raise BenchError."""

    outlives_run = False  # if True, the harness must drop the collections that it created

    @abc.abstractmethod
    def nodes(self, role):
        """Returns the current nodes that have `role`."""

    def require(self, cell):
        """Raises MissingDependency if this kind of deployment cannot run `cell`."""

    def start(self):
        """Starts the nodes and blocks until all are ready."""

    def close(self):
        """Removes whatever `start` created, even if `start` failed part-way."""

    def describe_crash(self):
        """Describes a process that has exited unexpectedly, if any. Must not block."""

    def pids(self):
        """Returns the PIDs of the deployment's processes that run on this machine."""
        return []

    def disk_bytes(self):
        """Returns the disk space in use, or None if it is unknown."""


class ManagedDeployment(Deployment):
    """A deployment that the harness owns and may inject faults into."""

    @abc.abstractmethod
    def kill(self, node):
        """Kills a node and returns the time.monotonic() at which it stopped serving."""

    @abc.abstractmethod
    def restart(self, node, timeout_s):
        """Restarts a killed node with its existing data and blocks until it is ready."""


class ExternalDeployment(Deployment):
    """A running server. The harness only creates, uses and drops a collection of its own."""

    outlives_run = True

    def __init__(self, http, grpc=None):
        self._node = Node("external", ("client",), http, grpc)

    def nodes(self, role):
        return [self._node] if role in self._node.roles else []

    def require(self, cell):
        if cell.experiment in ("faults", "elasticity"):
            raise MissingDependency("an existing server (--address) cannot be killed or grown")

    def start(self):
        if not accepts_connections(self._node.http):
            raise BenchError(f"cannot connect to {self._node.http}")
