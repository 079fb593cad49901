"""Faults, and changes that an operator makes. Each public method of Faults is one of them."""

import contextlib
import itertools
from collections import defaultdict

from simulation.clients import Documents, Registers
from simulation.cluster import OLD_RELEASE_FLAG, Node
from simulation.disk import SECTOR_BYTES
from simulation.world import MS, SECOND

NODE_COUNT_MAX = 6
NO_WAIT = "--no-wait"
SWITCH_LOG = "switching to the new shards"
# Vectron promises to survive these on one node at a time, so they hit only one, the victim.
DESTRUCTIVE = ["corrupt_file", "failing_reads", "failing_writes", "lost_syncs", "wipe"]
# Every run has one of these, because most bugs need a change of leader or a restart.
BASIC = ["crash", "crash_during_index_write", "moving_partition", "power_loss"]
AT_SWITCH = ["partition_during_switch", "lost_responses_at_switch"]


class Faults:
    """Each fault begins, waits and ends. Any number of them may overlap."""

    def __init__(self, cluster, collections):
        self._cluster = cluster
        self._collections = collections
        self._network = cluster.network
        self._world = cluster.world
        self._rng = cluster.world.rng
        others = [name for name in FAULTS if name not in DESTRUCTIVE]
        # The faults of this run.
        self.names = [self._rng.choice(BASIC), *self._rng.sample(others, self._rng.randint(0, 5))]
        self.is_destructive = self._rng.random() < 0.4
        # An aimed run repeats one fault that takes several steps, which other faults would upset.
        self.is_aimed = self._rng.random() < 0.3
        self.is_for_switches = self.is_aimed and not self.is_destructive
        if self.is_aimed:
            self.names = [self._rng.choice(AT_SWITCH) if self.is_for_switches else "lost_syncs"]
        elif self.is_destructive:
            self.names += self._rng.sample(DESTRUCTIVE, self._rng.randint(1, 2))
        self._victim = self._rng.choice(cluster.nodes)
        self._victim.may_exit = cluster.may_lose_data = self.is_destructive
        # By node and attribute of its disk: the normal value, then those of the faults in progress.
        self._disk_values = defaultdict(list)

    # Processes ----------------------------------------------------------------

    def crash(self):
        self._restart(self._some_nodes(), Node.kill)

    def power_loss(self):
        # A torn log on one node and a destroyed log on another need an operator (ADR 13).
        nodes = [self._victim] if self.is_destructive else self._some_nodes()
        self._restart(nodes, Node.lose_power)

    def crash_during_index_write(self):
        """Stops a node at one of the syncs of an index's file, its directory or its manifest."""
        node = self._victim if self.is_destructive else self._cluster.any_node()
        for _ in range(self._rng.randint(1, 6)):
            self._world.wait(2 * SECOND, node.disk.on_index_sync.append)
            if node.disk.on_index_sync:  # There was none.
                node.disk.on_index_sync.pop()
                break
        else:
            self._world.log("fault", f"{node.name} is writing an index")
        self._restart([node], self._rng.choice([Node.kill, Node.lose_power]))

    def long_outage(self):
        """Lasts until the placement driver replaces the node's replicas."""
        self._restart([self._cluster.any_node()], Node.kill, duration=35 * SECOND)

    def shutdown(self):
        self._restart([self._cluster.any_node()], Node.terminate)

    def pause(self):
        if process := self._cluster.any_node().process:
            with process.paused():
                self._wait()

    def memory_shortage(self):
        """The memory usage of nodes approaches or passes the level at which they reject data."""
        nodes, percent = self._some_nodes(), self._rng.choice([65, 81, 81, 95, 95])
        for node in nodes:
            self._world.log("fault", f"{node.name} uses {percent}% of its memory")
            node.shortage_percent = percent
        self._world.wait(SECOND + self._duration())  # A node may miss a shorter one.
        for node in nodes:
            node.shortage_percent = None

    def clock_jump(self):
        jump = self._rng.choice([-1, 1]) * 10 ** self._rng.randint(8, 14)
        self._cluster.any_node().wall_offset += jump

    def clock_ahead(self):
        """The victim's clock gains a day, so that every point seems to have expired."""
        self._victim.wall_offset += 86_400 * SECOND

    # The network --------------------------------------------------------------

    def partition(self):
        self._isolate(self._some_nodes())

    def moving_partition(self):
        """Isolates one node after another, so that each new quorum includes a lagging replica."""
        for _ in range(4):
            self._isolate([self._cluster.any_node()], self._rng.randint(300, 2_000) * MS)

    def cut_links(self):
        """Cuts each direction of each link independently."""
        links = itertools.permutations(self._cluster.nodes, 2)
        self._cut([link for link in links if self._rng.random() < 0.3])

    def slow_network(self):
        node, delay = self._cluster.any_node(), self._rng.choice([20, 200, 1_000]) * MS
        self._network.delays[node] += delay
        self._wait()
        self._network.delays[node] -= delay

    def lost_responses(self):
        with self._losing_responses():
            self._wait()

    def reset_connections(self):
        self._network.reset(self._cluster.any_node())

    # Disks --------------------------------------------------------------------

    def slow_disk(self):
        with self._disk_with(self._cluster.any_node(), "slowdown", [20, 300]):
            self._wait()

    def full_disk(self):
        with self._disk_with(self._cluster.any_node(), "free_bytes", [0, 1 << 20, 300 << 20]):
            self._wait()

    def failing_writes(self):
        with self._disk_with(self._victim, "write_failure_rate", [0.02, 1]):
            self._wait()

    def failing_reads(self):
        with self._disk_with(self._victim, "read_failure_period", [1, 20]):
            self._wait()

    def corrupt_file(self):
        self._restart([self._victim], Node.kill, self._corrupt)

    def lost_syncs(self):
        """The victim loses synced log entries, then is alone with a node that never had them."""
        victim = self._victim
        lagging = self._rng.choice([node for node in self._cluster.nodes if node is not victim])
        duration = self._rng.randint(500, 2_000) * MS
        # The partitions overlap, or the entries would arrive between them.
        self._world.spawn(self._isolate, [lagging], duration + 20 * MS)
        with self._disk_with(victim, "lies_about", ["raft"]):
            self._world.wait(duration)
            isolation = self._world.spawn(self._isolate, [victim, lagging], 5 * SECOND)
            self._restart([victim], Node.lose_power, duration=50 * MS)
        self._world.wait_until("the partition to end", lambda: isolation.dead)

    def wipe(self):
        self._restart([self._victim], Node.kill, self._victim.disk.wipe)

    # An operator's changes. They may fail, because of the faults. ---------------

    def join(self):
        if len(self._cluster.nodes) < NODE_COUNT_MAX:
            self._cluster.add_node()

    def upgrade(self):
        for node in list(self._cluster.nodes):
            if OLD_RELEASE_FLAG in node.arguments:
                node.arguments.remove(OLD_RELEASE_FLAG)
                self._restart([node], Node.terminate, duration=self._rng.randint(200, 2_000) * MS)

    def drain(self):
        path = f"/cluster/nodes/{self._rng.randint(1, len(self._cluster.nodes))}/drain"
        self._cluster.request(self._cluster.any_node(), "PUT", path)
        self._wait()
        self._world.wait_until(
            "a node to be undrained",
            lambda: (
                self._cluster.request(self._cluster.any_node(), "DELETE", path).status
                in (200, 400, 404, 409)
            ),
        )

    def move_replica(self):
        if shard := self._any_shard():
            hosts = [replica["node_id"] for replica in shard["replicas"]]
            others = [i for i in range(1, len(self._cluster.nodes) + 1) if i not in hosts]
            route = ["--from", self._rng.choice(hosts), "--to", self._rng.choice(others or hosts)]
            self._cluster.admin("move", "--shard", shard["shard_id"], *route, NO_WAIT)

    def transfer_leader(self):
        if shard := self._any_shard():
            target = self._rng.choice(shard["replicas"])["node_id"]
            self._cluster.admin("transfer-leader", "--shard", shard["shard_id"], "--to", target)

    def change_replication(self):
        name = self._rng.choice(self._collections)
        factor = self._rng.randint(3, len(self._cluster.nodes))
        self._cluster.admin("replication", "--collection", name, "--factor", factor, NO_WAIT)

    def reshard(self):
        name = self._rng.choice(self._collections)
        self._start_resharding(name, self._rng.randint(1, 3))
        if self._rng.random() < 0.2:
            self._wait()
            self._cluster.request(
                self._cluster.any_node(), "DELETE", f"/collections/{name}/reshard"
            )

    def partition_during_switch(self):
        """Splits and merges in turn. A switch is too short to meet a fault by chance."""
        for _ in self._switches(Registers.NAME):
            self._world.wait(self._rng.randrange(5) * self._world.tick)
            self._isolate([self._cluster.any_node()], self._rng.randint(300, 2_000) * MS)

    def lost_responses_at_switch(self):
        """Makes a gateway retry on the new shards what the old ones have already applied."""
        for _ in self._switches(Documents.NAME):
            with self._losing_responses():
                self._world.wait(self._rng.randint(200, 600) * MS)
            self._world.wait(SECOND)

    def change_read_replicas(self):
        path = f"/collections/{self._rng.choice(self._collections)}"
        body = {"params": {"read_replicas": self._rng.choice([0, "all", "all"])}}
        self._cluster.request(self._cluster.any_node(), "PATCH", path, body)

    def compact(self):
        """Also writes checkpoints and truncates the logs, so that lagging replicas need snapshots."""
        self._cluster.admin("compact", "--collection", self._rng.choice(self._collections))

    def _switches(self, likely):
        """Splits and merges one collection, most often `likely`, and yields as each switch begins."""
        name = self._rng.choice([likely, *self._collections])
        for count in (3, 1, 2, 1):
            self._start_resharding(name, count)
            if self._world.wait_for_log(SWITCH_LOG, 3 * SECOND):
                yield

    def _start_resharding(self, name, count):
        body = {"shard_number": count}
        self._cluster.request(self._cluster.any_node(), "PUT", f"/collections/{name}/reshard", body)

    def _any_shard(self):
        status = self._cluster.status()
        shards = status["groups"][1:] if status else []  # the first is the placement group
        return self._rng.choice(shards or [None])

    def _some_nodes(self):
        nodes = self._cluster.nodes
        return self._rng.sample(nodes, min(len(nodes), self._rng.choice([1, 1, 2, len(nodes)])))

    def _duration(self):
        return int(self._rng.choice([0.05, 0.5, 2, 5]) * (0.5 + self._rng.random()) * SECOND)

    def _wait(self):
        self._world.wait(self._duration())

    def _restart(self, nodes, stop, while_down=None, duration=None):
        duration = duration or self._duration()
        for node in nodes:
            if node.process:
                self._world.log("fault", f"stopping {node.name}")
                node.hold(stop)
                self._world.spawn(node.release, duration, while_down)
        self._world.wait(duration)

    def _isolate(self, side, duration=None):
        links = itertools.permutations(self._cluster.nodes, 2)
        self._cut([(a, b) for a, b in links if (a in side) != (b in side)], duration)

    def _cut(self, links, duration=None):
        with self._network.cutting(links):
            self._world.wait(duration or self._duration())

    @contextlib.contextmanager
    def _losing_responses(self):
        """A node's requests arrive, and so do those of others, but no response to its own does."""
        node = self._cluster.any_node()
        self._world.log("fault", f"losing the responses to {node.name}")
        self._network.unanswered[node] += 1
        yield
        self._network.unanswered[node] -= 1
        self._network.reset(node, spares_clients=True)

    @contextlib.contextmanager
    def _disk_with(self, node, name, choices):
        """Sets an attribute of the node's disk to one of `choices`."""
        value, values = self._rng.choice(choices), self._disk_values[node, name]
        self._world.log("fault", f"{name} of {node.name} is {value}")
        values += [value] if values else [getattr(node.disk, name), value]
        setattr(node.disk, name, value)
        yield
        values.remove(value)
        setattr(node.disk, name, values[-1])

    def _corrupt(self):
        node, rng = self._victim, self._rng
        node.disk.flush()
        paths = sorted(node.directory.rglob("*"))
        files = [path for path in paths if path.is_file() and path.stat().st_size]
        if not files:
            return
        logs = [path for path in files if path.suffix == ".log"]
        path = rng.choice(rng.choice([files, logs or files]))
        if path.stem == "identity":
            # A node that loses both copies needs an operator.
            copies = [path.with_suffix(suffix) for suffix in ("", ".copy")]
            if len({copy.exists() and copy.read_bytes() for copy in copies}) > 1:
                return
        size = path.stat().st_size
        offset = rng.choice([rng.randrange(size), (size - 1) // SECTOR_BYTES * SECTOR_BYTES])
        damage = rng.choice(["flipping a bit", "zeroing a sector", "truncating"])
        self._world.log("fault", f"{damage} at {offset} of {path.relative_to(node.directory)}")
        with open(path, "r+b") as file:
            file.seek(offset)
            old = file.read(SECTOR_BYTES)
            file.seek(offset)
            if damage == "truncating":
                file.truncate()
            else:
                file.write(bytes([old[0] ^ 1]) if damage == "flipping a bit" else bytes(len(old)))


FAULTS = [name for name in vars(Faults) if not name.startswith("_")]
