"""The process that runs an embedded server for as long as it has clients (docs/adr/0076).

The protocol:

1. A directory's supervisor listens on an abstract Unix socket that is named after the user and the
   directory's inode. The kernel lets only one process bind a name, and frees it when that process
   dies. A client that cannot connect runs this file, and connects again.
2. Both sides check that the peer is the same user. The client sends LEASE.
3. The supervisor starts `vectron serve` with a random API key. It replies with lines of JSON: any
   number of {"progress"}, and then one of {"ready", "settings"}, {"error"} and {"in_use"}.
4. The open connection is the client's *lease*. The kernel closes it when the client dies. When no
   lease is left, the supervisor stops the server and exits. Clients that connect meanwhile are
   disconnected by that exit, and start again at step 1.
5. After closing its lease, a client connects again and sends AWAIT_EXIT. The supervisor closes that
   connection at once if it has other leases, and otherwise by exiting.

No wait is unbounded. A waiting client gets {"progress"} at regular intervals, and gives up on a
silent supervisor. The supervisor gives up on a server that is neither ready nor working.

This file runs as a script without site-packages, so that it starts quickly. It has one thread.
"""

import collections
import contextlib
import ctypes
import errno
import functools
import json
import os
import re
import resource
import selectors
import signal
import socket
import struct
import subprocess
import sys
import time

LEASE = b"L"
AWAIT_EXIT = b"W"
# What this script prints once it, or another supervisor, has the directory's socket.
LISTENING = b"listening\n"

PROGRESS_INTERVAL_S = 5
# The first request for a local model downloads it.
MODEL_TIMEOUT_S = 600

# The server's default reserve of 512 MiB is meant for a dedicated disk.
_DEFAULT_SETTINGS = {"disk-reserve-bytes": "32MiB"}
# Only this user gets the API key, so a client can name no file that it could not open itself.
_DEFAULT_SETTINGS["allow-backup-urls"] = True

_TICK_S = 0.1
_FIRST_LEASE_TIMEOUT_S = 10
_STOP_TIMEOUT_S = 300
# A starting server is idle during a progress interval in which it uses less than this CPU time and
# transfers fewer bytes than this. After this many idle intervals in a row, it is stalled.
_IDLE_CPU_S = 0.25
_IDLE_IO_BYTES = 1 << 20
_IDLE_INTERVALS_MAX = 4
# The supervisor gives up when the server crashes this often within the window.
_CRASH_COUNT_MAX = 5
_CRASH_WINDOW_S = 60

_EXIT_DIRECTORY_IN_USE = 3  # src/cli/exit_codes.h
_READY_BANNER = re.compile(rb"^  REST +http://(\S+)\n(?:.*\n)*?  gRPC +(\S+)\n", re.MULTILINE)
_PR_SET_PDEATHSIG = 1


def socket_name(path):
    status = os.stat(path)
    return b"\0vectron/%d/%d/%d" % (os.geteuid(), status.st_dev, status.st_ino)


Credentials = collections.namedtuple("Credentials", "pid user group")


def peer_credentials(connection):
    """Returns the Credentials of the process at the other end of a Unix socket."""
    ucred = struct.Struct("iII")
    return Credentials(
        *ucred.unpack(connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, ucred.size))
    )


def _work_done(pid):
    """Returns the CPU time of a process in seconds, and the bytes that it has read and written."""
    cpu_s = io_bytes = 0
    with contextlib.suppress(OSError):  # A kernel may lack I/O accounting.
        with open(f"/proc/{pid}/stat") as file:
            cpu_s = sum(map(int, file.read().rpartition(")")[2].split()[11:13]))
            cpu_s /= os.sysconf("SC_CLK_TCK")
        with open(f"/proc/{pid}/io") as file:
            io_bytes = sum(int(line.split()[1]) for line in file)
    return cpu_s, io_bytes


def _spawn(command, stdin_json, **options):
    """Starts a child that dies with this process. Secrets go to stdin, which no one else sees."""
    parent = os.getpid()

    def die_with_parent():
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, ctypes.c_ulong(signal.SIGKILL))
        if os.getppid() != parent:
            os._exit(1)

    child = subprocess.Popen(
        command,
        bufsize=0,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        preexec_fn=die_with_parent,
        **options,
    )
    with contextlib.suppress(BrokenPipeError), child.stdin:
        child.stdin.write(json.dumps(stdin_json, ensure_ascii=False).encode())
    child.stdin = None
    return child


def _send(connections, reply):
    for connection in connections:
        with contextlib.suppress(OSError):
            connection.sendall(json.dumps(reply).encode() + b"\n")


class Log:
    """The children's output, in `embedded.log` of the data directory and one older file."""

    _FILE_BYTES_MAX = 4 << 20
    _BUFFER_BYTES_MAX = 64 << 10

    def __init__(self, directory):
        self._path = os.path.join(directory, "embedded.log")
        self._format_path = os.path.join(directory, "FORMAT")
        self._unwritten = b""

    def append(self, output):
        self._unwritten = (self._unwritten + output)[-self._BUFFER_BYTES_MAX :]
        # The server initializes only an empty directory, so wait until it has done that.
        if not os.path.exists(self._format_path):
            return
        with contextlib.suppress(OSError):  # A full disk must not stop the server.
            with open(self._path, "ab", opener=functools.partial(os.open, mode=0o600)) as file:
                file.write(self._unwritten)
                size = file.tell()
            self._unwritten = b""
            if size > self._FILE_BYTES_MAX:
                os.replace(self._path, self._path + ".1")


class LocalModels:
    """Listens for embedding requests, and starts embedding_server.py when the first one arrives."""

    def __init__(self, selector, log, api_key, python_path):
        self._selector = selector
        self._log = log
        self._api_key = api_key
        self._python_path = python_path
        self._process = None
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.url = f"http://127.0.0.1:{self._listener.getsockname()[1]}/v1"
        selector.register(self._listener, selectors.EVENT_READ, self._start)

    def _start(self):
        self._selector.unregister(self._listener)
        self._process = _spawn(
            [sys.executable, "-P", "-m", "vectron.embedding_server"],
            {"listener_fd": self._listener.fileno(), "api_key": self._api_key},
            pass_fds=[self._listener.fileno()],
            env=os.environ | {"PYTHONPATH": os.pathsep.join(self._python_path)},
        )
        self._selector.register(self._process.stdout, selectors.EVENT_READ, self._read_output)

    def _read_output(self):
        if output := self._process.stdout.read(1 << 16):
            return self._log.append(output)
        self._selector.unregister(self._process.stdout)
        self.stop()
        # Fail the waiting requests. If the process cannot start, they would restart it forever.
        self._listener.setblocking(False)
        with contextlib.suppress(OSError):
            while True:
                self._listener.accept()[0].close()
        self._selector.register(self._listener, selectors.EVENT_READ, self._start)

    def stop(self):
        if self._process is not None:
            with self._process:
                self._process.kill()
            self._process = None


class Server:
    """The `vectron serve` process. After a crash, it restarts on the same ports.

    Attributes:
        addresses: the REST and gRPC "HOST:PORT" while the server is ready, and otherwise None.
        failure: the reply for waiting clients once the server has exited for good, or None.
    """

    def __init__(self, selector, log, binary, path, settings):
        self._selector = selector
        self._log = log
        self._command = [binary, "serve", "--data-dir", path, "--config", "/proc/self/fd/0"]
        self._settings = settings | {"http-listen": "127.0.0.1:0", "grpc-listen": "127.0.0.1:0"}
        self._lock_path = os.path.join(path, "LOCK")
        self._lock_fd = None
        self._crash_times = collections.deque(maxlen=_CRASH_COUNT_MAX)
        self._is_stopping = False
        self.failure = None
        self._start()

    def _start(self):
        self.addresses = None
        self._startup_output = b""
        self._work, self._idle_count = (0, 0), 0
        # Variables such as VECTRON_PEERS are meant for other servers.
        env = {name: value for name, value in os.environ.items() if not name.startswith("VECTRON_")}
        self._process = _spawn(self._command, self._settings, env=env, umask=0o077)
        self._selector.register(self._process.stdout, selectors.EVENT_READ, self._read_output)

    @property
    def is_running(self):
        return self._process.returncode is None

    def check_progress(self):
        """Returns what the unready server is doing. Call it once in each progress interval."""
        if self._is_stopping:
            return "its previous run is stopping"
        before, self._work = self._work, _work_done(self._process.pid)
        cpu_s, io_bytes = (now - then for now, then in zip(self._work, before))
        is_idle = cpu_s < _IDLE_CPU_S and io_bytes < _IDLE_IO_BYTES
        self._idle_count = self._idle_count + 1 if is_idle else 0
        if self._idle_count >= _IDLE_INTERVALS_MAX:
            problem = "the server is not ready, and has stopped making progress"
            self.failure = {"error": f"{problem}:\n{self._last_lines(10)}"}
        return self._last_lines(1)

    def _last_lines(self, count):
        return "\n".join(self._startup_output.decode(errors="replace").splitlines()[-count:])

    def _read_output(self):
        output = self._process.stdout.read(1 << 16)
        if not output:
            return self._handle_exit()
        self._log.append(output)
        if self.addresses is not None or self._is_stopping:
            return
        self._startup_output = self._startup_output[-(1 << 16) :] + output
        if banner := _READY_BANNER.search(self._startup_output):
            self.addresses = rest, grpc = banner[1].decode(), banner[2].decode()
            self._settings |= {"http-listen": rest, "grpc-listen": grpc}
            if self._lock_fd is None:
                self._lock_fd = os.open(self._lock_path, os.O_PATH)

    def _handle_exit(self):
        self._selector.unregister(self._process.stdout)
        self._process.stdout.close()
        code = self._process.wait()
        if self._is_stopping:
            return
        ending = f"was killed by signal {-code}" if code < 0 else f"exited with code {code}"
        self._crash_times.append(time.monotonic())
        is_crash_loop = (
            len(self._crash_times) == _CRASH_COUNT_MAX
            and self._crash_times[-1] - self._crash_times[0] < _CRASH_WINDOW_S
        )
        if self.addresses is None and code == _EXIT_DIRECTORY_IN_USE:
            self.failure = {"in_use": True}
        elif self.addresses is None:
            self.failure = {"error": f"the server {ending}:\n{self._last_lines(10)}"}
        elif code == 0 or is_crash_loop or self.has_lost_directory():
            self._log.append(f"The server {ending}, and is not restarted.\n".encode())
            self.failure = {}  # A client that is waiting starts another supervisor.
        else:
            self._log.append(f"The server {ending}, and is restarted.\n".encode())
            self._start()

    def has_lost_directory(self):
        """Whether the directory was deleted, emptied or moved after the server had locked it."""
        if self._lock_fd is None:
            return False
        try:
            return not os.path.samestat(os.fstat(self._lock_fd), os.stat(self._lock_path))
        except OSError as error:
            return error.errno in (errno.ENOENT, errno.ENOTDIR)

    def begin_stop(self):
        # A server that is not ready may not react to a signal, and has no writes to finish. A
        # graceful stop writes files by path, and the path may now belong to another database.
        is_graceful = self.addresses is not None and not self.has_lost_directory()
        self._is_stopping, self.addresses = True, None
        self._process.send_signal(signal.SIGTERM if is_graceful else signal.SIGKILL)
        self._process.send_signal(signal.SIGCONT)

    def kill(self):
        self._process.kill()
        self._process.wait()


class Supervisor:
    """Grants leases, and runs the server and the local models until the last lease ends."""

    def __init__(self, listener, path, binary, settings, python_path):
        self._listener = listener
        self._settings = settings
        self._api_key = os.urandom(32).hex()
        self._leases = set()
        self._awaiting_server = set()  # the leases that have not had their final reply
        self._awaiting_exit = []
        self._first_lease_deadline = time.monotonic() + _FIRST_LEASE_TIMEOUT_S
        self._next_progress = time.monotonic() + PROGRESS_INTERVAL_S
        self._is_terminated = False
        self._selector = selectors.DefaultSelector()
        self._selector.register(listener, selectors.EVENT_READ, self._accept)
        log = Log(path)
        self._models = LocalModels(self._selector, log, self._api_key, python_path)
        self._server = Server(self._selector, log, binary, path, self._server_settings())

    def _server_settings(self):
        own = {"api-key": self._api_key}
        for setting in ("embedding-model", "rerank-model"):
            models = self._settings.get(setting, [])
            own[setting] = models = list(models) if isinstance(models, list) else [models]
            names = (m.get("name") if isinstance(m, dict) else str(m).split("=")[0] for m in models)
            if "*" not in names:
                local = {"name": "*", "url": self._models.url, "api-key": self._api_key}
                models.append(local | {"timeout-seconds": MODEL_TIMEOUT_S})
        return _DEFAULT_SETTINGS | self._settings | own

    def run(self):
        signal.signal(signal.SIGTERM, lambda *_: setattr(self, "_is_terminated", True))
        try:
            while self._should_run():
                while self._awaiting_exit:
                    self._awaiting_exit.pop().close()
                self._handle_events()
            if self._server.failure:
                _send(self._awaiting_server, self._server.failure)
            self._server.begin_stop()
            deadline = time.monotonic() + _STOP_TIMEOUT_S
            while self._server.is_running and time.monotonic() < deadline:
                self._handle_events()
        finally:
            self._server.kill()
            self._models.stop()
            # Free the name before the clients notice the exit and try to connect again.
            self._listener.close()

    def _should_run(self):
        if self._is_terminated or self._server.has_lost_directory():
            return False
        if self._first_lease_deadline is not None:
            # Stay even if the server has failed, so that the first client learns why.
            return time.monotonic() < self._first_lease_deadline
        return bool(self._leases) and self._server.failure is None

    def _accept(self):
        with contextlib.suppress(OSError):
            connection, _ = self._listener.accept()
            if peer_credentials(connection).user != os.geteuid():
                return connection.close()
            connection.setblocking(False)
            handler = functools.partial(self._read_request, connection)
            self._selector.register(connection, selectors.EVENT_READ, handler)

    def _read_request(self, connection):
        request = b""
        with contextlib.suppress(OSError):
            request = connection.recv(1)
        if request == LEASE:
            self._first_lease_deadline = None
            self._leases.add(connection)
            self._awaiting_server.add(connection)
            return
        self._selector.unregister(connection)
        self._leases.discard(connection)
        self._awaiting_server.discard(connection)
        if request == AWAIT_EXIT:
            self._awaiting_exit.append(connection)
        else:
            connection.close()

    def _handle_events(self):
        self._reply()
        for key, _ in self._selector.select(_TICK_S):
            key.data()

    def _reply(self):
        if self._server.addresses is not None:
            rest, grpc = self._server.addresses
            ready = {
                "url": f"http://{rest}",
                "grpc_address": grpc,
                "api_key": self._api_key,
                "embeddings_url": self._models.url,
            }
            _send(self._awaiting_server, {"ready": ready, "settings": self._settings})
            self._awaiting_server.clear()
            self._next_progress = time.monotonic() + PROGRESS_INTERVAL_S
        elif time.monotonic() > self._next_progress:
            waiting = [*self._awaiting_server, *self._awaiting_exit]
            _send(waiting, {"progress": self._server.check_progress()})
            self._next_progress = time.monotonic() + PROGRESS_INTERVAL_S


def main(path):
    options = json.load(sys.stdin)
    # While the directory is open, a new directory cannot get its inode number, and so its socket.
    os.open(path, os.O_PATH)
    listener = socket.socket(socket.AF_UNIX)
    try:
        listener.bind(socket_name(path))
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        os.write(sys.stdout.fileno(), LISTENING)
        return
    # The client waits for this parent. The child is then nobody's child, so it neither becomes the
    # client's zombie nor is killed with the client's descendants.
    if os.fork() != 0:
        os._exit(0)
    # Clients see the pid of the process that makes this call.
    listener.listen(socket.SOMAXCONN)
    listener.setblocking(False)
    # Undo what the client may have changed, and allow one descriptor for each of many clients.
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, [])
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    try:
        supervisor = Supervisor(listener, path, **options)
    except OSError as error:
        sys.exit(str(error))
    os.write(sys.stdout.fileno(), LISTENING)
    # The client reads both streams to their end.
    with open(os.devnull, "wb") as null:
        os.dup2(null.fileno(), sys.stdout.fileno())
        os.dup2(null.fileno(), sys.stderr.fileno())
    supervisor.run()


if __name__ == "__main__":
    main(sys.argv[1])
