"""Runs a Vectron cluster as local processes, for tests, the demo and benchmarks."""

import atexit
import contextlib
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import statistics
import subprocess

from vectron_tools import vectron_process
from vectron_tools.polling import wait_until

STATE_FILE = "cluster.json"

_PORT_BLOCKS = range(12_000, 32_000, 20)
_RESERVATIONS_MAX = 50
_reservations = []

DIVERGENCE_LOG = "data differs from the majority's"


class _NotYet(Exception):
    """Says why a condition of `_wait` does not hold."""


def _wait(condition, what, timeout_s, interval_s):
    try:
        wait_until(condition, what, timeout_s, interval_s, ignore=_NotYet)
    except TimeoutError as error:
        raise vectron_process.ServerFailed(str(error)) from None


class _ExternalProcess:
    """A Popen-like handle for a server that another program started."""

    def __init__(self, pid, data_dir):
        self.pid = pid
        self._data_dir = str(data_dir)

    def poll(self):
        """Returns None while the process runs, and 0 after it has exited.

        The real exit code is available only to the parent process.
        """
        try:
            command = pathlib.Path(f"/proc/{self.pid}/cmdline").read_bytes().split(b"\0")
            state = pathlib.Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()[0]
        except FileNotFoundError, ProcessLookupError:
            return 0
        # The pid may have been reused, so check the command line too.
        return None if state != "Z" and self._data_dir.encode() in command else 0

    def send_signal(self, number):
        if self.poll() is None:
            os.kill(self.pid, number)

    def wait(self, timeout):
        try:
            wait_until(lambda: self.poll() is not None, timeout_s=timeout)
        except TimeoutError:
            raise subprocess.TimeoutExpired(f"pid {self.pid}", timeout) from None
        return 0


@atexit.register
def _release_ports():
    for reservation in _reservations:
        reservation.close()


def free_ports(count):
    """Returns `count` consecutive unused ports, at most 20, that stay free while a server restarts.

    The ports are below the ephemeral range, so outgoing connections cannot take them. A socket in
    the abstract namespace reserves their block against other processes that call this function.
    """
    for first in random.sample(_PORT_BLOCKS, len(_PORT_BLOCKS)):
        reservation = socket.socket(socket.AF_UNIX)
        try:
            reservation.bind(f"\0vectron-ports-{first}")
            for port in range(first, first + count):
                socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            reservation.close()
            continue
        _reservations.append(reservation)
        if len(_reservations) > _RESERVATIONS_MAX:
            _reservations.pop(0).close()
        return list(range(first, first + count))
    raise OSError("no free ports")


def _node_ports():
    return dict(zip(("http", "grpc", "internal"), free_ports(3)))


class Node(vectron_process.Server):
    """A cluster node that keeps its ports across restarts."""

    def __init__(self, binary, directory, name, ports, args=(), env=None, **options):
        self.name = name
        self.fixed_ports = ports
        self.cluster_args = list(args)
        super().__init__(
            binary,
            pathlib.Path(directory) / name,
            pathlib.Path(directory) / f"{name}.log",
            [],
            env,
            **options,
        )
        self.args = [
            "--http-listen",
            f"{self.host}:{ports['http']}",
            "--grpc-listen",
            f"{self.host}:{ports['grpc']}",
            "--internal-listen",
            self.internal_address,
            *self.cluster_args,
        ]

    @property
    def internal_address(self):
        return f"{self.host}:{self.fixed_ports['internal']}"

    @property
    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def wipe(self):
        """Kills the node and deletes its data directory."""
        self.kill9()
        shutil.rmtree(self.data_dir, ignore_errors=True)


class Cluster:
    """A cluster of nodes named node-1, node-2, ..., with their data directories under `directory`.

    The nodes' ports, flags and pids are saved in `directory` too, so that another program can take
    over a running cluster.
    """

    def __init__(self, binary, directory, extra_args=(), env=None, node_args=()):
        self.binary = pathlib.Path(binary).resolve()
        self.directory = pathlib.Path(directory).resolve()
        self.extra_args = list(extra_args)
        self.node_args = list(node_args)  # node_args[i] has extra flags for node i + 1
        self.env = env
        self.nodes = []
        self._load()

    # Lifecycle ----------------------------------------------------------------

    def create(self, node_count):
        """Defines the initial nodes without starting them, and returns them."""
        ports = [_node_ports() for _ in range(node_count)]
        peers = ",".join(f"127.0.0.1:{each['internal']}" for each in ports)
        bootstrap_args = ["--peers", peers] if node_count > 1 else []
        return [self._append_node(each, bootstrap_args) for each in ports]

    def up(self, node_count=3, timeout_s=60):
        """Creates the cluster or restarts its stopped nodes, and waits until they are ready."""
        self.directory.mkdir(parents=True, exist_ok=True)
        if not self.nodes:
            self.create(node_count)
        started = [node for node in self.nodes if not node.is_running]
        for node in started:
            node.spawn()
        self._save()
        for node in started:
            node.wait_ready(timeout_s)
        return self

    def add(self, timeout_s=60, args=()):
        """Joins a new node to the cluster and returns it."""
        members = ",".join(node.internal_address for node in self.nodes)
        node = self._append_node(_node_ports(), ["--join", members, *args])
        node.spawn()
        self._save()
        node.wait_ready(timeout_s)
        return node

    def wipe(self, node):
        """Deletes the node's data and restarts it as a new node."""
        node.wipe()
        others = ",".join(other.internal_address for other in self.nodes if other is not node)
        if others and not {"--peers", "--join"} & set(node.cluster_args):
            # This node was first started alone. Without --join it would bootstrap a new cluster.
            node.cluster_args += ["--join", others]
            node.args += ["--join", others]
        self.up()

    def down(self, timeout_s=60):
        """Stops all nodes gracefully and in parallel, keeping their data."""
        running = [node for node in self.nodes if node.is_running]
        for node in running:
            node.resume()
            node.process.send_signal(signal.SIGTERM)
        for node in running:
            node.wait_exit(timeout_s)

    def delete(self):
        """Kills all nodes and deletes their data and logs."""
        for node in self.nodes:
            if node.process is not None:
                node.kill9()
            shutil.rmtree(node.data_dir, ignore_errors=True)
            (self.directory / f"{node.name}.log").unlink(missing_ok=True)
        self.nodes = []
        (self.directory / STATE_FILE).unlink(missing_ok=True)
        with contextlib.suppress(OSError):  # keep the directory if it has other files
            self.directory.rmdir()

    @property
    def running(self):
        return [node for node in self.nodes if node.is_running]

    # Cluster status -----------------------------------------------------------

    def shards(self):
        return self.running[0].admin("shards")["shards"]

    def node_of(self, node_id):
        """Returns the node with this node id."""
        workers = self.running[0].admin("status")["workers"]
        address = next(
            worker["internal_address"] for worker in workers if worker["node_id"] == node_id
        )
        return next(node for node in self.nodes if node.internal_address == address)

    def busiest_leader(self):
        """Returns the node that leads the most shards."""
        return self.node_of(
            statistics.mode(
                shard["leader_node_id"] for shard in self.shards() if "leader_node_id" in shard
            )
        )

    def wait_healthy(self, replica_count=3, timeout_s=60):
        """Waits until every shard is healthy and has `replica_count` replicas."""

        def is_healthy():
            shards = self.shards()
            if not shards or not all(
                shard["condition"] == "healthy" and len(shard["replicas"]) == replica_count
                for shard in shards
            ):
                raise _NotYet(shards)
            return True

        _wait(is_healthy, "healthy shards", timeout_s, interval_s=0.1)

    def check_replicas(self, timeout_s=30, await_repair=False):
        """Raises ServerFailed unless all replicas of every shard hold the same data.

        Retries if some replicas could not be compared, because a node may still be reconnecting
        after a network partition. With `await_repair`, also retries while a replica reports a
        corrupt file. Otherwise also fails if the cluster has repaired a difference by itself.
        """

        def are_equal():
            compared = self.running[0].client("admin", "verify", check=False)
            is_repairing = await_repair and "CORRUPTION" in compared.stdout + compared.stderr
            if "DIFFERENT" in compared.stdout and not is_repairing:
                raise vectron_process.ServerFailed(compared.stdout + compared.stderr)
            if compared.returncode != 0:
                raise _NotYet(compared.stdout + compared.stderr)
            return True

        _wait(are_equal, "a comparison of all replicas", timeout_s, interval_s=0.5)
        for node in self.running:
            if not await_repair and DIVERGENCE_LOG in node.log():
                raise vectron_process.ServerFailed(f"a replica has diverged:\n{node.log_tail()}")

    # Saved state --------------------------------------------------------------

    def _append_node(self, ports, args):
        node_args = self.node_args[len(self.nodes)] if len(self.nodes) < len(self.node_args) else []
        node = Node(
            self.binary,
            self.directory,
            f"node-{len(self.nodes) + 1}",
            ports,
            [*args, *self.extra_args, *node_args],
            self.env,
        )
        self.nodes.append(node)
        return node

    def _save(self):
        state = [
            {
                "ports": node.fixed_ports,
                "args": node.cluster_args,
                "pid": node.process.pid if node.is_running else None,
            }
            for node in self.nodes
        ]
        path = self.directory / STATE_FILE
        path.with_suffix(".new").write_text(json.dumps(state, indent=2))
        path.with_suffix(".new").rename(path)

    def _load(self):
        path = self.directory / STATE_FILE
        if not path.exists():
            return
        for entry in json.loads(path.read_text()):
            node = Node(
                self.binary,
                self.directory,
                f"node-{len(self.nodes) + 1}",
                entry["ports"],
                entry["args"],
                self.env,
            )
            if entry["pid"] is not None:
                process = _ExternalProcess(entry["pid"], node.data_dir)
                if process.poll() is None:
                    node.process = process
                    node.wait_ports()
            self.nodes.append(node)


@contextlib.contextmanager
def temporary(binary, directory, print_status, node_count=3, extra_args=()):
    """Yields a running cluster and deletes it afterwards. On error, prints each log's tail."""
    cluster = Cluster(binary, directory, extra_args)
    try:
        yield cluster.up(node_count)
    except Exception:
        for node in cluster.nodes:
            print_status(f"\nLast lines of the log of {node.name}:\n{node.log_tail()}")
        raise
    finally:
        cluster.delete()
