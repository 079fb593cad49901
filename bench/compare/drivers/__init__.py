"""Client drivers for the databases that the benchmark compares.

Every driver implements the same operations on one collection, using its database's protocol.
"""

import abc
import importlib
import itertools
import json
import secrets
from dataclasses import dataclass

import grpc

from bench.harness import MissingDependency, RequestError
from bench.harness.rest import http

ADMIN_TIMEOUT_S = 60
_CHANNEL_OPTIONS = [
    ("grpc.enable_http_proxy", 0),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.max_reconnect_backoff_ms", 1000),
]


def find(system):
    """Returns a system's driver class. Imports its client package on first use."""
    try:
        return getattr(importlib.import_module(f".{system}", __name__), f"{system.title()}Driver")
    except ModuleNotFoundError as error:
        raise MissingDependency(f"the Python module {error.name} is not installed") from None


def gauge_is_set(node, name):
    """Returns whether a Prometheus gauge without labels has the value 1 on a node."""
    return f"{name} 1" in http("GET", node.http, "/metrics").decode().splitlines()


@dataclass(frozen=True)
class Options:
    dimension: int
    replicas: int = 1  # also the number of shards and of data nodes
    quantized: bool = False


def plan_moves(placement):
    """Yields the (shard, source, target) with which an operator evens out the replica counts."""
    shards = {node: set(replicas) for node, replicas in sorted(placement.items())}
    while True:
        target, *_, source = sorted(shards, key=lambda node: len(shards[node]))
        if len(shards[source]) - len(shards[target]) <= 1:
            return
        shard = min(shards[source] - shards[target])
        shards[source].remove(shard)
        shards[target].add(shard)
        yield shard, source, target


class Driver(abc.ABC):
    """Sends requests to its nodes round-robin, without retries; failures raise RequestError.

    Encoding is separate from sending so that it can be excluded from timing. The encode_* methods
    and the methods with a timeout parameter are thread-safe. Vectors are float32 arrays.
    """

    search_method = None  # "/package.Service/Method"
    # Whether the system moves data to new nodes by itself. If not, `rebalance` is called.
    rebalances_itself = True
    steps_before_growth = ()  # what an operator must have done, besides starting the new nodes
    survives_pause = True  # If not, a paused node is replaced instead of resumed.
    optimizing_takes_disk_space = False  # If so, disk space is measured before `optimize`.

    def __init__(self, nodes, options):
        self.options = options
        # The name is random, because an existing server (--address) may hold other collections.
        self.collection = f"Compare{secrets.token_hex(4)}"
        self.ef = None
        self._channels = []
        self.connect(nodes)

    def connect(self, nodes):
        """Directs further requests to `nodes`."""
        self.close()
        self.nodes = nodes
        self._addresses = itertools.cycle([node.http for node in nodes])
        self._channels = [grpc.insecure_channel(node.grpc, _CHANNEL_OPTIONS) for node in nodes]
        self._stubs = {}

    def close(self):
        for channel in self._channels:
            channel.close()

    def rpc(self, method, request, timeout_s):
        """Calls a unary gRPC method and returns the serialized response.

        `request` is a protobuf message, which may already be serialized.
        """
        if method not in self._stubs:
            self._stubs[method] = itertools.cycle([c.unary_unary(method) for c in self._channels])
        if not isinstance(request, bytes):
            request = request.SerializeToString()
        try:
            return next(self._stubs[method])(request, timeout=timeout_s)
        except grpc.RpcError as error:
            raise RequestError(f"{method}: {error.code().name}: {error.details()}") from None

    def rest(self, method, path, body=None, timeout_s=ADMIN_TIMEOUT_S, missing_ok=False):
        """Returns the decoded JSON response, or None if it is empty."""
        response = http(method, next(self._addresses), path, body, timeout_s, missing_ok)
        return json.loads(response) if response else None

    @abc.abstractmethod
    def configuration(self):
        """Describes the server version and the index, consistency, durability and replica settings.

        "synced" says whether a write is synced to disk before it is acknowledged. The benchmark
        report shows this description.
        """

    @abc.abstractmethod
    def is_cluster_formed(self):
        """Returns whether enough nodes have joined to create the collection."""

    @abc.abstractmethod
    def create_collection(self):
        """Creates the collection, with Euclidean distance."""

    @abc.abstractmethod
    def drop_collection(self):
        """Deletes the collection."""

    @abc.abstractmethod
    def encode_write(self, first_id, vectors):
        """Returns the request that stores (n, d) `vectors` under consecutive ids."""

    @abc.abstractmethod
    def write(self, request, timeout_s):
        """Returns once the whole batch is acknowledged."""

    def finish_load(self):
        """Runs any steps required after a bulk load. Their duration counts as indexing time."""

    @abc.abstractmethod
    def is_indexed(self):
        """Returns whether all replicas have finished indexing and can be searched."""

    def wait_for_cleanup(self):
        """Waits until the files that indexing has replaced are deleted. It is not timed."""

    def optimize(self):
        """Completes background work that would disturb searches. It is not timed."""

    @abc.abstractmethod
    def count(self):
        """Returns the exact number of stored vectors."""

    def set_ef(self, ef):
        """Sets HNSW ef for requests encoded afterwards. None selects the server's default."""
        self.ef = ef

    @abc.abstractmethod
    def encode_search(self, vector):
        """Returns the request for the ids of the K nearest neighbors of a (d,) vector."""

    def search(self, request, timeout_s):
        """Sends an encoded search and returns the serialized response."""
        return self.rpc(self.search_method, request, timeout_s)

    @abc.abstractmethod
    def result_ids(self, response):
        """Returns the integer ids in a search response, or raises the error that it reports."""

    @abc.abstractmethod
    def existing_ids(self, ids, timeout_s):
        """Returns the subset of `ids` that exist, using a strongly consistent or quorum read."""

    @abc.abstractmethod
    def change_schema(self, text, timeout_s):
        """Stores `text` in the collection's metadata, to test that the control plane is up."""

    @abc.abstractmethod
    def is_healthy(self):
        """Returns whether every replica is serving, so that any one process may be killed."""

    @abc.abstractmethod
    def is_control_leader(self, node):
        """Returns whether `node` leads the consensus group that holds the metadata."""

    @abc.abstractmethod
    def placement(self):
        """Returns {node: {shard or segment: relative size}}, with the system's own ids.

        Shards of equal hash ranges may all have the size 1.
        Returns None while a replica is known to be moving. A system that does not rebalance itself
        must also list its empty nodes.
        """

    def rebalance(self, placement):
        """Evens out `placement` as an operator would, one move at a time. Returns the steps."""
        moves = list(plan_moves(placement))
        for move in moves:
            self.move_replica(*move)
        return ["move a replica"] * len(moves)

    def move_replica(self, shard, source, target):
        """Moves a replica between two nodes of `placement`, and returns when it has arrived."""
        raise NotImplementedError

    def deregister(self, node, control_nodes):
        """Removes a killed node from service discovery, if that speeds up its restart."""

    def busiest_node(self, nodes):
        """Returns the data node whose failure has the most impact. Defaults to the last node."""
        return nodes[-1]
