"""A machine and its process. The process runs only in the turns that this module gives it."""

import contextlib
import errno
import fcntl
import ipaddress
import os
import re
import resource
import select
import socket
import struct
import subprocess

from simulation.disk import Disk
from simulation.network import End
from simulation.world import SECOND, Failure

# See os/simulator.h.
REQUEST = struct.Struct("iiqqQ")
REPLY = struct.Struct("7q")
IDLE, CONNECT, WRITE, TRUNCATE, SYNC = range(5)
NEVER = 2**62 - 1

BOOT_TIME = 1_000 * SECOND  # the monotonic clock at the start
WALL_OFFSET = 1_800_000_000 * SECOND
MEMORY_USED_BYTES = 40 << 20  # what a process seems to use, except during a fault
TURN_TIMEOUT_S = 120  # real time

# What the trace leaves out of the server's output.
TIMESTAMP = re.compile(r"^\d{4}-\S+ ")
STARTUP_NOISE = re.compile(
    r"--insecure:|ignoring environment|memory limit \d|may only have|to bootstrap|bootstrapping"
    r"|^  (data|REST|console|gRPC) |^Press Ctrl-C|only suitable for tests"
)


class Machine:
    memory_used_bytes = MEMORY_USED_BYTES

    def __init__(self, network, name, directory, environment):
        self.name = name
        self.ip = ipaddress.IPv4Address("10.0.0.1") + len(network.machines)
        self.directory = directory / name
        self.network = network
        self.world = network.world
        self.directory.mkdir()
        self.disk = Disk(self.world, self.directory / "data")
        self.is_on = True
        self.wall_offset = WALL_OFFSET
        self.tick_phase = self.world.rng.randrange(self.world.tick)
        self.process = None
        self.socket_prefix = f"{directory.name}/{self.ip}"
        self._environment = environment
        self._boot_count = 0
        network.machines[int(self.ip)] = self

    def start(self, command, on_exit):
        """Starts a process. Calls `on_exit` with its exit code, unless it is killed."""
        self.is_on = True
        self.network.resume()
        rng = self.world.rng
        environment = {
            **self._environment,
            "SIMULATION_SEED": f"{rng.getrandbits(63):020}",
            "SIMULATION_PREEMPTION_PERIOD": str(rng.choice([0, 300, 3_000])),
            "SIMULATION_IP": str(self.ip),
            "SIMULATION_SOCKET_PREFIX": self.socket_prefix,
            "SIMULATION_BOOT_ID": f"{self.name}-{self._boot_count}",
        }
        self.process = Process(self, command, environment, on_exit)

    def kill(self):
        if self.process:
            self.process.end()

    def lose_power(self):
        """The machine's peers hear nothing of it until it starts again."""
        self.is_on = False
        self._boot_count += 1
        self.kill()
        self.disk.lose_power()

    def accept(self, source, port):
        """Returns the end of a new connection to `port`, or None if nothing listens there."""
        connection = socket.socket(socket.AF_UNIX)
        connection.setblocking(False)
        if connection.connect_ex(f"\0{self.socket_prefix}:{port}") != 0:
            connection.close()
            return None
        connection.send(source.ip.packed if source else bytes([10, 0, 1, 1]))
        self.process.wake_at(self.world.now)
        return SocketEnd(self.process, connection)


class SocketEnd(End):
    """The simulator's side of one of the process's sockets."""

    def __init__(self, process, connection):
        super().__init__(process.machine)
        self._process = process
        self._socket = connection
        self._input = bytearray()
        self._has_input_ended = False
        connection.setblocking(False)
        process.watch(connection, self)

    def receive(self, data):
        if self._socket.fileno() >= 0:
            self._input += data
            self._has_input_ended = not data
            self._process.unflushed[self] = None
            self._process.wake_at(self.machine.world.now)

    def flush(self):
        """Passes input to the process. Returns False if some must wait for the next turn."""
        try:
            if self._input:
                del self._input[: self._socket.send(self._input)]
            if self._has_input_ended and not self._input:
                self._socket.shutdown(socket.SHUT_WR)
        except BlockingIOError:
            pass
        except OSError:
            self._input.clear()
        return not self._input

    def read(self):
        try:
            data = self._socket.recv(1 << 16)
        except ConnectionResetError:
            data = b""
        if not data:
            return self.close()
        self.machine.world.observe(data)
        self.output.send(data)

    def close(self):
        self._process.unwatch(self._socket)
        super().close()


class Log:
    """Copies a process's output to the trace."""

    def __init__(self, process, pipe):
        self.text = ""
        self._process = process
        self._pipe = pipe
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, 1 << 18)  # holds the output of one turn
        process.watch(pipe, self)

    def read(self):
        text = os.read(self._pipe.fileno(), 1 << 18).decode(errors="replace")
        if not text:
            return self.close()
        machine = self._process.machine
        self.text += text
        for line in text.replace("/proc/self/cwd/", "").splitlines():
            if not STARTUP_NOISE.search(line):
                machine.world.log(machine.name, TIMESTAMP.sub("", line))

    def close(self):
        self._process.unwatch(self._pipe)


class Process:
    def __init__(self, machine, command, environment, on_exit):
        self.machine = machine
        self.unflushed = {}  # an ordered set of SocketEnds
        self._world = machine.world
        self._on_exit = on_exit
        self._pause_count = 0
        self._next_turn = NEVER
        self._readers = {}
        self._epoll = select.epoll()
        self._proxy = socket.socket(socket.AF_UNIX)
        self._proxy.bind(f"\0{machine.socket_prefix}:0")
        self._proxy.listen()
        self._channel, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self._channel.setsockopt(
            socket.SOL_SOCKET, socket.SO_RCVTIMEO, struct.pack("ll", TURN_TIMEOUT_S, 0)
        )
        with theirs:
            self._child = subprocess.Popen(
                command,
                env=environment,
                cwd=machine.directory,
                stdin=theirs,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
            )
        self.log = Log(self, self._child.stdout)
        self.wake_at(self._world.now)

    def watch(self, file, reader):
        self._readers[file.fileno()] = reader
        self._epoll.register(file, select.EPOLLIN)

    def unwatch(self, file):
        del self._readers[file.fileno()]
        self._epoll.unregister(file)
        file.close()

    def signal(self, number):
        self._child.send_signal(number)

    def limit_memory(self, size):
        resource.prlimit(self._child.pid, resource.RLIMIT_DATA, (size, size))

    @contextlib.contextmanager
    def paused(self):
        self._pause_count += 1
        yield
        self._pause_count -= 1
        self._next_turn = NEVER
        self.wake_at(self._world.now)

    def wake_at(self, time):
        time += (self.machine.tick_phase - time) % self._world.tick
        if time < self._next_turn:
            self._next_turn = time
            self._world.at(time, self._run_turn, time)

    def end(self):
        """Kills the process if it has not exited, and returns its exit code."""
        self._child.kill()
        self._child.wait()
        for reader in list(self._readers.values()):
            reader.close()
        for file in (self._epoll, self._proxy, self._channel):
            file.close()
        self.machine.process = None
        return self._child.returncode

    def _run_turn(self, time):
        if time != self._next_turn or self._pause_count or self.machine.process is not self:
            return
        self._next_turn = NEVER
        if self.unflushed:
            self.unflushed = {end: None for end in self.unflushed if not end.flush()}
        disk, error, latency = self.machine.disk, 0, 0
        while True:
            state = (BOOT_TIME + self._world.now, self.machine.wall_offset)
            state += (disk.free_bytes, disk.read_failure_period, self.machine.memory_used_bytes)
            message = self._exchange(REPLY.pack(error, latency, *state))
            if not message:
                self._child.wait()
                self._read_output()
                return self._on_exit(self.end())
            kind, fd, value, size, inode = REQUEST.unpack(message)
            if kind == IDLE:
                break
            if kind == CONNECT:
                error, latency = self._connect(value, size), 0
            else:
                operation = {WRITE: disk.write, TRUNCATE: disk.truncate, SYNC: disk.sync}[kind]
                error, latency = operation(f"/proc/{self._child.pid}/fd/{fd}", inode, value, size)
        self._read_output()
        self.wake_at(self._world.now + 1 if self.unflushed else value - BOOT_TIME)

    def _exchange(self, reply):
        try:
            self._channel.send(reply)
            return self._channel.recv(REQUEST.size)
        except ConnectionError:
            return b""
        except BlockingIOError:
            raise Failure(f"{self.machine.name} hangs without waiting for anything") from None

    def _read_output(self):
        while events := self._epoll.poll(0, 64):
            for fd, _ in events:
                self._readers[fd].read()

    def _connect(self, ip, port):
        end = SocketEnd(self, self._proxy.accept()[0])
        network = self.machine.network
        if ip in network.machines and network.connect(end, network.machines[ip], port):
            return 0
        end.close()
        return errno.ECONNREFUSED
