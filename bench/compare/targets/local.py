"""Runs the nodes of the database under test as child processes of the benchmark harness."""

import math
import os
import shutil
import signal
import subprocess
import time
from dataclasses import dataclass, field

from bench.harness import measures
from bench.harness.rest import http
from vectron_tools.local_cluster import free_ports
from vectron_tools.vectron_process import cpu_seconds

from ..util import accepts_connections, run, wait_for
from . import ManagedDeployment, Node


def free_addresses(count):
    return [f"127.0.0.1:{port}" for port in free_ports(count)]


@dataclass
class ProcessSpec:
    """How to run a node. Relative paths are relative to the node's working directory."""

    node: Node
    command: list
    # The URL path of the readiness probe, which is sent to the address node.http. If it is None,
    # the node is ready as soon as that address accepts connections.
    ready_path: str | None
    environment: dict = field(default_factory=dict)
    files: dict = field(default_factory=dict)  # files to create in the working directory, by name
    setup: list | None = None  # a command to run before the first start
    stage: int = 0  # the node starts when all nodes of lower stages are ready
    spare: bool = False  # the node starts only when the deployment grows

    def install(self, home):
        """Prepares the directory `home` for the first start."""
        home.mkdir(parents=True, exist_ok=True)
        for name, text in self.files.items():
            (home / name).write_text(text)
        if self.setup:
            run("env", "--chdir", home, *self.setup)

    def spawn(self, home, log_path, launcher=()):
        """Starts the node in the directory `home`, through the command prefix `launcher`."""
        environment = {"PATH": os.environ["PATH"], "HOME": home} | self.environment
        with open(log_path, "ab") as log:
            return subprocess.Popen(
                [*launcher, *measures.UNPRIVILEGED, *map(str, self.command)],
                cwd=home,
                env={name: str(value) for name, value in environment.items()},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,
            )


class LocalDeployment(ManagedDeployment):
    """Runs nodes as unprivileged child processes, which are killed if the harness dies.

    `directory` holds the nodes' data and is deleted on close. `log_directory` is kept.
    """

    def __init__(self, specs, directory, log_directory):
        specs = list(specs)
        self._specs = {spec.node.name: spec for spec in specs if not spec.spare}
        self._spares = [spec for spec in specs if spec.spare]
        self._directory = directory
        self._log_directory = log_directory
        self._processes = {}

    def nodes(self, role):
        return [spec.node for spec in self._specs.values() if role in spec.node.roles]

    def start(self):
        for directory in (self._directory, self._log_directory):
            shutil.rmtree(directory, ignore_errors=True)
            directory.mkdir(parents=True)
        self._start(self._specs.values())

    def grow(self):
        """Starts the spare nodes, and returns them when they are ready."""
        added, self._spares = self._spares, []
        self._specs |= {spec.node.name: spec for spec in added}
        self._start(added)
        return [spec.node for spec in added]

    def _start(self, new_specs):
        for stage in sorted({spec.stage for spec in new_specs}):
            specs = [spec for spec in new_specs if spec.stage == stage]
            for spec in specs:
                spec.install(self._directory / spec.node.name)
                self._spawn(spec)
            for spec in specs:
                self._wait_ready(spec)

    def close(self):
        for name in list(self._processes):
            self.kill(self._specs[name].node)
        shutil.rmtree(self._directory, ignore_errors=True)

    def kill(self, node):
        process = self._processes.pop(node.name)
        kill_time = time.monotonic()
        process.kill()
        process.wait()
        return kill_time

    def restart(self, node, timeout_s):
        self._spawn(self._specs[node.name])
        self._wait_ready(self._specs[node.name], timeout_s)

    def pause(self, node):
        """Freezes a node, whose connections stay open. Returns the time.monotonic() of that."""
        self._processes[node.name].send_signal(signal.SIGSTOP)
        return time.monotonic()

    def resume(self, node):
        self._processes[node.name].send_signal(signal.SIGCONT)

    def describe_crash(self):
        for name, process in self._processes.items():
            if process.poll() is not None:
                log = self._log_directory / f"{name}.log"
                tail = log.read_bytes()[-1000:].decode(errors="replace")
                return f"{name} exited with status {process.returncode}\nThe end of {log}:\n{tail}"
        return None

    def pids(self):
        return [process.pid for process in self._processes.values()]

    def cpu_seconds(self, nodes):
        return sum(cpu_seconds(self._processes[node.name].pid) for node in nodes)

    def disk_bytes(self):
        return measures.disk_bytes(self._directory)

    def _spawn(self, spec):
        name = spec.node.name
        log_path = self._log_directory / f"{name}.log"
        self._processes[name] = spec.spawn(self._directory / name, log_path)

    def _wait_ready(self, spec, timeout_s=math.inf):
        def is_ready():
            if spec.ready_path is None:
                return accepts_connections(spec.node.http)
            return http("GET", spec.node.http, spec.ready_path) is not None

        wait_for(f"{spec.node.name} to start", is_ready, timeout_s)
