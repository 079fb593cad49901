"""Simulated nodes with a supervisor, and the ways to talk to them."""

import collections
import copy
import json
import re
import signal

from simulation.machine import MEMORY_USED_BYTES, Machine
from simulation.network import End, Network
from simulation.world import SECOND, Failure

HTTP_PORT, GRPC_PORT, INTERNAL_PORT = 6333, 6334, 6335
REQUEST_TIMEOUT_S = 4
JOB_TIMEOUT_S = 60  # of a backup or a restore
RESTART_DELAY = SECOND
COMMAND_TIME_MAX = 200 * SECOND
OLD_RELEASE_FLAG = "--cluster-version-max=1"
DATA_DIR_FLAG = "--data-dir=/proc/self/cwd/data"  # The path is the same in every run.
OFFLINE_MEMORY_BYTES = 1 << 30

Response = collections.namedtuple("Response", "status body begin end")  # status None: no response


class Node(Machine):
    """A machine that runs `vectron serve`, and restarts it after an exit with an error."""

    def __init__(self, cluster, name):
        super().__init__(cluster.network, name, cluster.directory, cluster.environment)
        self.arguments = []
        self.exit_log = None  # the output of its last process, if that exited by itself
        self.may_exit = False  # whether a fault is a reason for the server to give up
        self.memory_limit_bytes = None  # of its latest process
        self.shortage_percent = None  # during a fault, how much of that limit it uses
        self._cluster = cluster
        self._binary = cluster.binary
        self._stop_count = 0
        self._log = None

    @property
    def memory_used_bytes(self):
        if self.shortage_percent and self.memory_limit_bytes:
            return self.memory_limit_bytes * self.shortage_percent // 100
        return self._cluster.memory_used_bytes

    def serve(self):
        ports = {"http": HTTP_PORT, "grpc": GRPC_PORT, "internal": INTERNAL_PORT}
        listen = [f"--{name}-listen={self.ip}:{port}" for name, port in ports.items()]
        if not self.process and not self._stop_count:
            self.memory_limit_bytes = self._cluster.next_memory_limit(self)
            fixed = [DATA_DIR_FLAG, "--insecure", f"--memory-limit-bytes={self.memory_limit_bytes}"]
            self.start([self._binary, "serve", *listen, *fixed, *self.arguments], self._on_exit)
            self._log, self.exit_log = self.process.log, None

    def run_offline(self, *arguments):
        """Runs `vectron` on this stopped node's data directory. Returns its exit code and output."""
        codes = []
        self.world.log(self.name, " ".join(["vectron", *arguments]))
        self.start([self._binary, *arguments, DATA_DIR_FLAG], codes.append)
        self.process.limit_memory(OFFLINE_MEMORY_BYTES)
        log = self.process.log
        self.world.wait_until(f"`vectron {arguments[0]} {arguments[1]}` to exit", lambda: codes)
        if codes[0] < 0:
            raise Failure(f"`vectron {' '.join(arguments)}` died of signal {-codes[0]}")
        return codes[0], log.text

    def terminate(self):
        self.process.signal(signal.SIGTERM)

    def hold(self, stop):
        """Calls `stop` with this node, and keeps it from restarting until `release`."""
        self._stop_count += 1
        stop(self)

    def release(self, duration, while_down):
        """Restarts the node after `duration`, once its process has exited."""
        self.world.wait(duration)
        self.world.wait_until(f"{self.name} to shut down", lambda: not self.process)
        if while_down:
            while_down()
        self._stop_count -= 1
        self.serve()

    def _on_exit(self, code):
        self.world.log(self.name, f"exited with code {code}")
        was_stopped = self._stop_count and code in (0, -signal.SIGTERM, 128 + signal.SIGTERM)
        # A new node has no data to serve, so it gives up if it cannot even record that it has joined.
        may_exit = self.may_exit or re.search(r"identity\S*: No space left", self._log.text)
        if not was_stopped and (code <= 0 or not may_exit):
            raise Failure(f"{self.name} exited with code {code}")
        self.exit_log = None if was_stopped else self._log.text
        self.world.at(self.world.now + RESTART_DELAY, self.serve)


class _HttpEnd(End):
    def __init__(self):
        super().__init__(None)
        self.data = b""
        self.wake = None

    def receive(self, data):
        self.data += data
        if not data:
            self.wake()


class Cluster:
    """`focus` is None, "ivf" (collections ask for IVF indexes) or "memory" (see memory.py)."""

    def __init__(
        self, world, directory, build, planted_bug, node_counts=(3, 3, 3, 3, 4, 5), focus=None
    ):
        self.world = world
        self.focus = focus
        self.network = Network(world)
        self.directory = directory
        self.may_lose_data = False  # whether a disk may fail, which excuses internal errors
        # Links with the same names in every run, because a path's length can change addresses.
        (directory / "vectron").symlink_to(build / "vectron")
        (directory / "os.so").symlink_to(build / "tests/libsimulated_os.so")
        self.binary = "../vectron"
        # The other runs keep the thresholds of production, and so have long logs to replay.
        self.has_small_thresholds = world.rng.random() < 0.75 or bool(focus)
        # With small thresholds and little memory, the shards of the documents split by size.
        is_tight = self.has_small_thresholds and world.rng.random() < 0.6
        limit_bytes = 320 << 20 if is_tight else 4 << 30
        self.next_memory_limit = lambda node: limit_bytes  # asked at each start of a node
        self.memory_used_bytes = MEMORY_USED_BYTES  # by each node
        self.environment = {
            "LD_PRELOAD": "../os.so",
            "PLANTED_BUG": planted_bug,
            "TZ": "UTC",
            "VECTRON_TEST_NEXT_RELEASE": "1",  # support one more cluster version
            "VECTRON_TEST_SMALL_THRESHOLDS": str(int(self.has_small_thresholds)),
        }
        node_count = world.rng.choice(node_counts)
        self.nodes = [Node(self, f"node-{i + 1}") for i in range(node_count)]
        self._idle_operators = []
        peers = ",".join(f"{node.ip}:{INTERNAL_PORT}" for node in self.nodes)
        self._peers_flag = f"--peers={peers}"
        # Only then can settings ask for IVF indexes. The other runs may be upgraded under faults.
        self.starts_upgraded = world.rng.random() < 0.6 or bool(focus)
        for node in self.nodes:
            node.arguments = [self._peers_flag, *[OLD_RELEASE_FLAG] * (not self.starts_upgraded)]

    def make_sibling(self, name, node_count):
        """Returns another cluster on the same network, whose nodes' names start with `name`."""
        sibling = copy.copy(self)
        sibling.nodes = [Node(sibling, f"{name}-{i + 1}") for i in range(node_count)]
        peers = ",".join(f"{node.ip}:{INTERNAL_PORT}" for node in sibling.nodes)
        sibling._peers_flag = f"--peers={peers}"
        for node in sibling.nodes:
            node.arguments = [sibling._peers_flag]
        return sibling

    def add_node(self):
        node = Node(self, f"node-{len(self.nodes) + 1}")
        node.arguments = [self._peers_flag]
        self.nodes.append(node)
        node.serve()

    def any_node(self):
        return self.world.rng.choice(self.nodes)

    def close(self):
        for machine in self.network.machines.values():
            machine.kill()
            machine.disk.close()

    def request(self, node, method, path, body=None):
        """Sends a REST request on a new connection."""
        # To a history, a request that begins just as another ends is concurrent with that one.
        self.world.wait(1)
        begin, end, status, result = self.world.now, _HttpEnd(), None, None
        timeout_s = self.world.rng.choice([1, 1, REQUEST_TIMEOUT_S])
        timeout = f"{'&' if '?' in path else '?'}timeout={timeout_s}"
        if path.endswith("?wait=true"):
            timeout, timeout_s = "", JOB_TIMEOUT_S
        content = b"" if body is None else json.dumps(body, separators=(",", ":")).encode()
        if self.network.connect(end, node, HTTP_PORT):
            end.output.send(
                f"{method} {path}{timeout} HTTP/1.1\r\nHost: {node.ip}\r\n"
                "Connection: close\r\nContent-Type: application/json\r\n"
                f"Content-Length: {len(content)}\r\n\r\n".encode()
                + content
            )
            self.world.wait((timeout_s + 2) * SECOND, lambda wake: setattr(end, "wake", wake))
            end.close()
        head, _, text = end.data.partition(b"\r\n\r\n")
        if f"content-length: {len(text)}\r\n".encode() in head.lower() + b"\r\n":
            status, result = int(head.split()[1]), json.loads(text)
        self.world.log(
            "client",
            f"{node.name} {method} {path} {content.decode()}, sent at {begin / SECOND:.6f}: "
            f"{status} {text[:500].decode(errors='replace')}",
        )
        if not self.may_lose_data and status == 500 and b"OUTCOME_" not in text:
            raise Failure(f"{node.name} answered {method} {path} with {text.decode()}")
        return Response(status, result, begin, self.world.now)

    def status(self, node=None):
        """Returns the cluster's status as `node` or any node reports it, or None."""
        response = self.request(node or self.any_node(), "GET", "/cluster/status")
        return response.body["result"] if response.status == 200 else None

    def admin(self, *arguments, timeout_s=REQUEST_TIMEOUT_S, node=None):
        """Runs `vectron admin` on an operator's machine. Returns its exit code and output."""
        return self.command("admin", *arguments, f"--timeout={timeout_s}", node=node)[:2]

    def command(self, *arguments, node=None):
        """Runs `vectron` against a node. Returns its exit code, its output and its directory."""
        if not self._idle_operators:
            name = f"admin-{len(self.network.machines)}"
            self._idle_operators.append(
                Machine(self.network, name, self.directory, self.environment)
            )
        operator, codes = self._idle_operators.pop(), []
        arguments = [*map(str, arguments), f"--server={(node or self.any_node()).ip}:{GRPC_PORT}"]
        self.world.log(operator.name, " ".join(["vectron", *arguments]))
        operator.start([self.binary, *arguments], codes.append)
        log, name = operator.process.log, f"`vectron {arguments[0]} {arguments[1]}`"
        self.world.wait_until(f"{name} to exit", lambda: codes, timeout=COMMAND_TIME_MAX)
        self._idle_operators.append(operator)
        if codes[0] < 0:
            raise Failure(f"{name} died of signal {-codes[0]}")
        return codes[0], log.text, operator.directory
