"""The faults. Each public method of Faults injects one, waits, and then ends it."""

import itertools
import signal

from simulation.disk import FREE_BYTES, SECTOR_BYTES
from simulation.world import MS, SECOND


class Faults:
    """Faults overlap freely, except that only the `victim` node may lose synced data."""

    def __init__(self, cluster):
        self._cluster = cluster
        self._network = cluster.network
        self._world = cluster.world
        self._rng = cluster.world.rng
        self._victim = self._rng.choice(cluster.nodes)

    def crash(self):
        self._restart(self._some_nodes(), lambda node: node.kill())

    def power_loss(self):
        self._restart(self._some_nodes(), lambda node: node.lose_power())

    def shutdown(self):
        self._restart([self._cluster.any_node()], lambda node: node.process.signal(signal.SIGTERM))

    def pause(self):
        if process := self._cluster.any_node().process:
            with process.paused():
                self._wait()

    def clock_jump(self):
        self._cluster.any_node().wall_offset += self._rng.choice([-1, 1]) * 10 ** self._rng.randint(
            8, 14
        )

    def partition(self):
        side = self._some_nodes()
        others = [node for node in self._cluster.nodes if node not in side]
        self._cut([*itertools.product(side, others), *itertools.product(others, side)])

    def cut_links(self):
        """Cuts each direction of each link independently."""
        links = itertools.permutations(self._cluster.nodes, 2)
        self._cut([link for link in links if self._rng.random() < 0.3])

    def slow_network(self):
        node, delay = self._cluster.any_node(), self._rng.choice([20, 200, 1_000]) * MS
        self._network.delays[node] += delay
        self._wait()
        self._network.delays[node] -= delay

    def reset_connections(self):
        self._network.reset(self._cluster.any_node())

    def slow_disk(self):
        self._set_disk(self._cluster.any_node(), "slowdown", self._rng.choice([20, 300]), 1)

    def low_disk_space(self):
        self._set_disk(
            self._cluster.any_node(), "free_bytes", self._rng.choice([1, 300]) << 20, FREE_BYTES
        )

    def failing_writes(self):
        self._victim.may_exit = True
        self._set_disk(self._victim, "write_failure_rate", self._rng.choice([0.02, 1]), 0)

    def failing_reads(self):
        self._victim.may_exit = True
        self._set_disk(self._victim, "read_failure_period", self._rng.choice([1, 20]), 0)

    def corrupt_file(self):
        self._victim.may_exit = True
        self._restart([self._victim], lambda node: node.kill(), self._corrupt)

    def drain(self):
        path = f"/cluster/nodes/{self._rng.randint(1, len(self._cluster.nodes))}/drain"
        self._cluster.request(self._cluster.any_node(), "PUT", path)
        self._wait()
        while self._cluster.request(self._cluster.any_node(), "DELETE", path).status not in (
            200,
            404,
        ):
            self._world.wait(200 * MS)

    def _some_nodes(self):
        nodes = self._cluster.nodes
        return self._rng.sample(nodes, self._rng.choice([1, 1, 2, len(nodes)]))

    def _duration(self):
        return int(self._rng.choice([0.05, 0.5, 3, 8]) * (0.5 + self._rng.random()) * SECOND)

    def _wait(self):
        self._world.wait(self._duration())

    def _restart(self, nodes, stop, while_down=lambda: None):
        duration = self._duration()
        for node in nodes:
            if node.process:
                self._world.log("fault", f"stopping {node.name}")
                node.hold(stop)
                self._world.spawn(node.release, duration, while_down)
        self._world.wait(duration)

    def _cut(self, links):
        self._world.log("fault", "cutting " + ", ".join(f"{a.name} > {b.name}" for a, b in links))
        self._network.cuts.update(links)
        self._wait()
        self._network.cuts.subtract(links)
        self._network.resume()

    def _set_disk(self, node, name, value, normal_value):
        self._world.log("fault", f"{name} of {node.name} is {value}")
        setattr(node.disk, name, value)
        self._wait()
        setattr(node.disk, name, normal_value)

    def _corrupt(self):
        node, rng = self._victim, self._rng
        node.disk.flush()
        paths = sorted(node.directory.rglob("*"))
        files = [path for path in paths if path.is_file() and path.stat().st_size]
        logs = [path for path in files if path.suffix == ".log"]
        path = rng.choice(rng.choice([files, logs or files]))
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
