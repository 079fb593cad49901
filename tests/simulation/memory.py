"""Runs in which each start of a node draws a new memory limit.

A simulated process has no real memory usage: the simulator tells it what it uses. For most of the
time in which faults are injected, every node is told the same large amount, as if the data had
grown. That leaves some nodes plenty of room, and makes others unload shards, replace graphs by IVF
indexes, or reject writes. A restart can thus turn one kind of node into the other.
"""

from simulation.clients import Documents
from simulation.cluster import Node
from simulation.machine import MEMORY_USED_BYTES
from simulation.world import SECOND

GROWN_BYTES = 2 << 30
# Their graph must be large enough to be worth replacing (TestConfig::large_index_bytes).
INITIAL_POINT_COUNT = 1_000
# The percentage of its limit that a node uses. It reclaims from 72 on, and is full at 80.
ROOMY, TIGHT, FULL = (5, 30), (73, 79), (80, 98)
JUST_FULL = (81, 84)  # no room for a graph, but enough for an IVF index
# Like the server's coverage marks, but seen through its API.
MARKS = ["graph_moved_to_ivf", "ivf_moved_to_graph"]


def vary_limits(cluster, first_level=TIGHT):
    """Makes the nodes draw their limits from ranges, so that some are beside each threshold.

    The first node draws from `first_level` if it has no limit yet.
    """
    rng = cluster.world.rng

    def draw(node):
        if node.memory_limit_bytes is not None:
            level = rng.choice([ROOMY, TIGHT, TIGHT, FULL])
        else:  # At first, no node is full, and one is sure to replace its graphs.
            level = first_level if node is cluster.nodes[0] else rng.choice([ROOMY, TIGHT])
        limit_bytes = int(GROWN_BYTES * 100 / rng.uniform(*level))
        cluster.world.log("fault", f"{node.name} starts with a limit of {limit_bytes >> 20} MiB")
        return limit_bytes

    cluster.next_memory_limit = draw


class MemoryPressure:
    """Makes the data grow and shrink, and watches what the nodes do with the documents' indexes."""

    def __init__(self, cluster, documents, stop):
        self._cluster, self._world = cluster, cluster.world
        self._documents = documents
        self._stop = stop
        self._restorer = None
        self._kinds = {}  # of the index, as each node last reported it

    def check_restart(self):
        """Makes the data grow while the first node is down, so that it cannot load its graph."""
        node = self._cluster.nodes[0]

        def restart(level):
            vary_limits(self._cluster, first_level=level)
            node.hold(Node.terminate)
            node.memory_limit_bytes = None
            node.release(0, lambda: self._use(GROWN_BYTES))

        restart(JUST_FULL)
        moves_end = self._world.now + 30 * SECOND
        self._world.wait_until(
            "a full node to search an IVF index",
            lambda: (
                (self._documents.check_graphs(node) and self._read_kind(node) == "ivf")
                # In a larger cluster, balancing may move all of its replicas away.
                or (self._world.now > moves_end and self._has_no_replica(node))
            ),
        )
        restart(TIGHT)  # A full node would reject the restore.
        self._world.wait_until(
            "a search after the restart", lambda: self._documents.check_graphs(node)
        )

    def check_restore(self):
        """Few restores complete under faults, so call this before anything disturbs the nodes."""
        self._world.wait_until("a restore with little memory", lambda: self._restore(1))

    def start(self, faults):
        """Returns tasks that run until the stop."""
        if not faults.is_aimed:
            # A restart draws a new limit, and the others make nodes receive replicas.
            faults.names += [
                "shutdown",
                self._world.rng.choice(["move_replica", "join", "reshard", "long_outage"]),
            ]
        self._restorer = self._world.spawn(self._keep_restoring)
        return [self._world.spawn(task) for task in (self._watch_indexes, self._vary_usage)]

    def end(self):
        """Frees the memory, and waits until every node has returned to the graph."""
        self._use(MEMORY_USED_BYTES)
        # It may have been waiting for nodes with room.
        self._world.wait_until("the last restore to end", lambda: self._restorer.dead)
        for node in self._cluster.nodes:
            self._world.wait_until(
                f"{node.name} to return to the graph",
                # Only a shard that is in use is worth a graph.
                lambda node=node: (
                    self._documents.check_vectors(node) and self._read_kind(node) == "hnsw"
                ),
            )

    def _use(self, used_bytes):
        self._world.log("fault", f"every node uses {used_bytes >> 20} MiB of memory")
        self._cluster.memory_used_bytes = used_bytes

    def _vary_usage(self):
        """Makes indexes change in both directions while the faults last."""
        while not self._stop.wait(3):
            self._use(MEMORY_USED_BYTES)
            self._stop.wait(1)
            self._use(GROWN_BYTES)

    def _watch_indexes(self):
        while not self._stop.wait(0.5):
            self._read_kind(self._cluster.any_node())

    def _read_kind(self, node):
        response = self._cluster.request(node, "GET", Documents.PATH)
        if response.status != 200:
            return None
        kind = response.body["result"]["vector_indexes"][""]["kind"]
        if self._kinds.get(node, "hnsw") != kind:
            self._mark("graph_moved_to_ivf" if kind == "ivf" else "ivf_moved_to_graph")
        self._kinds[node] = kind
        return kind

    def _has_no_replica(self, node):
        status = self._cluster.status(node)
        return status is not None and not any(
            replica["node_id"] == status["node_id"]
            for group in status["groups"]
            if group.get("collection") == Documents.NAME
            for replica in group["replicas"] + group["read_replicas"]
        )

    def _keep_restoring(self):
        while not self._stop.wait(2):
            self._restore(self._world.rng.choice([1, 3]))

    def _restore(self, factor):
        name = f"restored-{self._world.now}"
        is_restored = self._documents.check_restore(self._cluster.any_node(), name, factor)
        # A copy with one replica does not survive the loss of a disk.
        self._world.wait_until(f"the drop of {name}", lambda: self._drop(name))
        if not is_restored:
            self._world.wait_until("the drop of unfinished restores", self._drop_unfinished)
        return is_restored

    def _drop_unfinished(self):
        """They would wait for hours to be resumed."""
        status = self._cluster.status()
        if status is None:
            return False
        names = {group.get("collection") or "" for group in status["groups"]}
        return all(self._drop(name) for name in sorted(names) if name.startswith(".restore-"))

    def _drop(self, name):
        path = f"/collections/{name}?force=true"
        return self._cluster.request(self._cluster.any_node(), "DELETE", path).status in (200, 404)

    def _mark(self, name):
        self._world.log("client", f"coverage mark: {name}")
