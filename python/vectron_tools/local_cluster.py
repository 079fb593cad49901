"""Several vectron processes on this machine as one cluster: for tests, the demo and benchmarks.

Only what Python itself brings is used.
"""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import socket
import statistics
import time

from vectron_tools import vectron_process

STATE_FILE = "cluster.json"


class _Process:
    """A process that another program started, known by its pid and its data directory."""

    def __init__(self, pid, data_dir):
        self.pid = pid
        self._data_dir = str(data_dir)

    def poll(self):
        """None while it runs; its exit code is not ours to know."""
        try:
            command = pathlib.Path(f"/proc/{self.pid}/cmdline").read_bytes().split(b"\0")
            state = pathlib.Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()[0]
        except (FileNotFoundError, ProcessLookupError):
            return 0
        # Another one may have the pid by now.
        return None if state != "Z" and self._data_dir.encode() in command else 0

    def send_signal(self, number):
        if self.poll() is None:
            os.kill(self.pid, number)

    def wait(self, timeout=None):
        deadline = None if timeout is None else time.monotonic() + timeout
        while self.poll() is None:
            if deadline is not None and time.monotonic() > deadline:
                raise vectron_process.subprocess.TimeoutExpired(f"pid {self.pid}", timeout)
            time.sleep(0.01)
        return 0


def free_ports(count):
    """Ports that nobody has at the moment."""
    sockets = [socket.socket() for _ in range(count)]
    try:
        for each in sockets:
            each.bind(("127.0.0.1", 0))
        return [each.getsockname()[1] for each in sockets]
    finally:
        for each in sockets:
            each.close()


class Node(vectron_process.Server):
    """One process of a cluster, on the same ports whenever it runs."""

    def __init__(self, binary, folder, name, ports, args=(), env=None, **place):
        self.name = name
        self.fixed_ports = ports
        self.cluster_args = list(args)
        super().__init__(binary, pathlib.Path(folder) / name, pathlib.Path(folder) / f"{name}.log",
                         [], env, **place)
        self.args = ["--http-listen", f"{self.host}:{ports['http']}",
                     "--grpc-listen", f"{self.host}:{ports['grpc']}",
                     "--internal-listen", self.internal_address, *self.cluster_args]

    @property
    def internal_address(self):
        return f"{self.host}:{self.fixed_ports['internal']}"

    @property
    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def pause(self):
        self.process.send_signal(signal.SIGSTOP)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def wipe(self):
        """Ends it and deletes all that it has."""
        self.kill9()
        shutil.rmtree(self.data_dir, ignore_errors=True)


class Cluster:
    """Processes node-1, node-2 ... with their folders below `folder`. What one program began,
    another can go on with: the folder remembers it."""

    def __init__(self, binary, folder, extra_args=(), env=None, own_args=()):
        self.binary = pathlib.Path(binary).resolve()
        self.folder = pathlib.Path(folder).resolve()
        self.extra_args = list(extra_args)
        self.own_args = list(own_args)  # a list for each of the first processes
        self.env = env
        self.nodes = []
        self._load()

    # The whole --------------------------------------------------------------

    def up(self, node_count=3, timeout_s=60):
        """Makes the cluster, or starts again what does not run of it; waits until all are ready."""
        self.folder.mkdir(parents=True, exist_ok=True)
        if not self.nodes:
            free = iter(free_ports(3 * node_count))  # all at once, so that none comes twice
            ports = [dict(zip(("http", "grpc", "internal"), free)) for _ in range(node_count)]
            peers = ",".join(f"127.0.0.1:{each['internal']}" for each in ports)
            founding = ["--peers", peers] if node_count > 1 else []
            for each in ports:
                self._append(each, founding)
        started = [node for node in self.nodes if not node.is_running]
        for node in started:
            node.spawn()
        self._save()
        for node in started:
            node.wait_ready(timeout_s)
        return self

    def add(self, timeout_s=60, args=()):
        """One more process, which joins; returns it."""
        members = ",".join(node.internal_address for node in self.nodes)
        ports = dict(zip(("http", "grpc", "internal"), free_ports(3)))
        node = self._append(ports, ["--join", members, *args])
        node.spawn()
        self._save()
        node.wait_ready(timeout_s)
        return node

    def wipe(self, node):
        """The process loses all it has, and comes back as a new one."""
        node.wipe()
        others = ",".join(other.internal_address for other in self.nodes if other is not node)
        if others and not {"--peers", "--join"} & set(node.cluster_args):
            # It began alone, and would begin another cluster.
            node.cluster_args += ["--join", others]
            node.args += ["--join", others]
        self.up()

    def down(self, timeout_s=60):
        """Stops all in order, side by side; their data stay."""
        running = [node for node in self.nodes if node.is_running]
        for node in running:
            node.resume()
            node.process.send_signal(signal.SIGTERM)
        for node in running:
            node.wait_exit(timeout_s)

    def delete(self):
        """Whatever state it is in: nothing of it stays."""
        for node in self.nodes:
            if node.process is not None:
                node.kill9()
            shutil.rmtree(node.data_dir, ignore_errors=True)
            (self.folder / f"{node.name}.log").unlink(missing_ok=True)
        self.nodes = []
        (self.folder / STATE_FILE).unlink(missing_ok=True)
        with contextlib.suppress(OSError):  # it stays where others have files in it
            self.folder.rmdir()

    @property
    def running(self):
        return [node for node in self.nodes if node.is_running]

    # What it says of itself -------------------------------------------------

    def shards(self):
        return self.running[0].admin("shards")["shards"]

    def node_of(self, node_id):
        """The process that the cluster knows by this number."""
        workers = self.running[0].admin("status")["workers"]
        address = next(worker["internal_address"] for worker in workers
                       if worker["node_id"] == node_id)
        return next(node for node in self.nodes if node.internal_address == address)

    def leader_of_most(self):
        """The process that leads the most shards."""
        return self.node_of(statistics.mode(
            shard["leader_node_id"] for shard in self.shards() if "leader_node_id" in shard))

    def wait_whole(self, replica_count=3, timeout_s=60):
        """Until every shard has so many replicas, and nothing is wrong with any."""
        deadline = time.monotonic() + timeout_s
        while True:
            shards = self.shards()
            if shards and all(
                    shard["condition"] == "healthy" and len(shard["replicas"]) == replica_count
                    for shard in shards):
                return
            if time.monotonic() > deadline:
                raise vectron_process.ServerFailed(f"not whole after {timeout_s} s: {shards}")
            time.sleep(0.1)

    def check_replicas(self, timeout_s=30):
        """Fails unless all replicas of every shard hold the same. Who was cut off may need a moment to
        find the others again."""
        deadline = time.monotonic() + timeout_s
        while True:
            compared = self.running[0].client("admin", "verify", check=False)
            if compared.returncode == 0:
                return
            if "DIFFERENT" in compared.stdout or time.monotonic() > deadline:
                raise vectron_process.ServerFailed(compared.stdout + compared.stderr)
            time.sleep(0.5)

    # What the folder remembers ------------------------------------------------

    def _append(self, ports, args):
        own_args = self.own_args[len(self.nodes)] if len(self.nodes) < len(self.own_args) else []
        node = Node(self.binary, self.folder, f"node-{len(self.nodes) + 1}", ports,
                    [*args, *self.extra_args, *own_args], self.env)
        self.nodes.append(node)
        return node

    def _save(self):
        state = [{"ports": node.fixed_ports, "args": node.cluster_args,
                  "pid": node.process.pid if node.is_running else None} for node in self.nodes]
        path = self.folder / STATE_FILE
        path.with_suffix(".new").write_text(json.dumps(state, indent=2))
        path.with_suffix(".new").rename(path)

    def _load(self):
        path = self.folder / STATE_FILE
        if not path.exists():
            return
        for entry in json.loads(path.read_text()):
            node = Node(self.binary, self.folder, f"node-{len(self.nodes) + 1}", entry["ports"],
                        entry["args"], self.env)
            if entry["pid"] is not None:
                process = _Process(entry["pid"], node.data_dir)
                if process.poll() is None:
                    node.process = process
                    node.wait_ports()
            self.nodes.append(node)


@contextlib.contextmanager
def temporary(binary, folder, say, node_count=3):
    """A cluster that is up, of which nothing stays; where it ends badly, `say` gets the ends of its
    logs."""
    cluster = Cluster(binary, folder)
    try:
        yield cluster.up(node_count)
    except Exception:
        for node in cluster.nodes:
            say(f"\nThe end of {node.name}'s log:\n{node.log_tail()}")
        raise
    finally:
        cluster.delete()
