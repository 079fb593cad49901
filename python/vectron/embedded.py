"""Embedded mode: starts or joins the server of a local directory.

This is the client's side of the protocol that supervisor.py describes. It needs only the standard
library.
"""

import contextlib
import fcntl
import http.client
import json
import logging
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile
import time
import weakref

from vectron import binary, supervisor
from vectron.errors import EmbeddedError

MODEL_TIMEOUT_S = supervisor.MODEL_TIMEOUT_S
STARTUP_TIMEOUT_S = 600

# How long to keep trying when the directory has a server, but that server does not respond.
_JOIN_TIMEOUT_S = 10
# A supervisor sends a message every supervisor.PROGRESS_INTERVAL_S while a client waits for it.
_SILENCE_TIMEOUT_S = 20
_RETRY_INTERVAL_S = 0.05

# These settings would make the server unreachable for its clients, or reachable for other users.
_RESERVED_SETTINGS = {
    *("data-dir", "http-listen", "grpc-listen", "internal-listen", "peers", "join", "roles"),
    *("api-key", "api-key-file", "tls-cert", "tls-key"),
}

_log = logging.getLogger("vectron")


class Connection:
    """The addresses of a directory's server. Keeps an embedded server running until it is closed.

    Attributes:
        path: the absolute path of the directory.
        url: the REST address, such as "http://127.0.0.1:41234".
        grpc_address: "HOST:PORT" of both gRPC APIs.
        api_key: the key for all three addresses, or None if the server needs none.
    """

    def __init__(self, path, url, grpc_address, api_key, embeddings_url=None, lease=None):
        self.path = path
        self.url = url
        self.grpc_address = grpc_address
        self.api_key = api_key
        self._embeddings_url = embeddings_url
        self._supervisor = lease and lease.getpeername()
        self._release = lease and weakref.finalize(self, _release, lease, self._supervisor)

    @property
    def embeddings_url(self):
        """The base URL of the local models' OpenAI-compatible API.

        Raises EmbeddedError if the server is a `vectron serve` process. It is never None, which
        would make an OpenAI client send its texts to OpenAI.
        """
        if self._embeddings_url is None:
            raise EmbeddedError(
                f"{self.path} is served by `vectron serve`, which has no local models. Run "
                "`vectron serve-embeddings`, and use the URL that it prints"
            )
        return self._embeddings_url

    def wait_ready(self):
        """Waits while an embedded server restarts. Raises EmbeddedError if it will not return."""
        if self._supervisor is None:
            return
        if connection := _dial(self._supervisor):
            with connection:
                reply = _request_lease(connection, self.path, STARTUP_TIMEOUT_S)
                if reply.get("ready", {}).get("url") == self.url:
                    return
        raise EmbeddedError(
            f"the server of {self.path} has exited (see embedded.log there): open it again"
        )

    def close(self):
        """If this is an embedded server's last connection, waits until the server has exited."""
        if self._release:
            self._release()

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.close()


def connect(path, *, settings=None, api_key=None, startup_timeout=STARTUP_TIMEOUT_S, is_copy=False):
    """Returns a Connection to the ready server of `path`. The arguments are as in `vectron.open`.

    Waits while the server recovers its data, and logs the progress. Set `is_copy` for a salvaged
    copy of a cluster's node, which must leave the default internal port to the running nodes.
    """
    path = os.fsdecode(path)
    # QdrantClient takes these in the same position. They must not become directories.
    if path == ":memory:" or "://" in path:
        raise EmbeddedError(
            f"the path is '{path}', but must be a local directory. For throwaway data, use "
            "tempfile.TemporaryDirectory(). For a server, use vectron.connect(url)"
        )
    path = os.path.realpath(os.path.expanduser(path))
    if settings is not None:
        settings = json.loads(json.dumps(settings, default=os.fspath))
        if reserved := sorted(_RESERVED_SETTINGS.intersection(settings)):
            raise EmbeddedError(f"embedded mode cannot set {reserved[0]}: use `vectron serve`")
    if is_copy:
        settings = (settings or {}) | {"internal-listen": "127.0.0.1:0"}
    try:
        os.makedirs(path, mode=0o700, exist_ok=True)
        return _connect(
            path, settings, api_key or os.environ.get("VECTRON_API_KEY"), startup_timeout
        )
    except OSError as error:
        raise EmbeddedError(f"cannot open {path}: {error}") from error


def _connect(path, settings, api_key, startup_timeout):
    deadline = None
    while True:
        lease = _dial(supervisor.socket_name(path))
        if lease is None:
            _check_owner(path)
            _check_standalone(path)
            _start_supervisor(path, settings)
            lease = _dial(supervisor.socket_name(path))
        with contextlib.ExitStack() as cleanup:
            reply = {}
            if lease:
                reply = _request_lease(cleanup.enter_context(lease), path, startup_timeout)
            if "error" in reply:
                raise EmbeddedError(f"cannot open {path}: {reply['error']}")
            if "ready" in reply:
                if settings not in (None, reply["settings"]):
                    raise EmbeddedError(
                        f"{path} is already open with other settings: omit `settings`, or close "
                        "its other clients first"
                    )
                cleanup.pop_all()
                return Connection(path, **reply["ready"], lease=lease)
        problem = "its supervisor process keeps exiting"
        if "in_use" in reply:
            try:
                return _join_standalone_server(path, settings, api_key)
            except (OSError, ValueError, http.client.HTTPException) as error:
                problem = (
                    f"another process serves it, but does not respond to plain HTTP ({error}). If "
                    "it uses TLS or runs in another container, use vectron.connect(url)"
                )
        deadline = deadline or time.monotonic() + _JOIN_TIMEOUT_S
        if time.monotonic() > deadline:
            raise EmbeddedError(f"cannot open {path}: {problem}")
        time.sleep(_RETRY_INTERVAL_S)


def _dial(name):
    """Returns a socket that is connected to the supervisor `name`, or None if there is none."""
    with contextlib.ExitStack() as cleanup:
        connection = cleanup.enter_context(socket.socket(socket.AF_UNIX))
        connection.settimeout(_SILENCE_TIMEOUT_S)
        try:
            connection.connect(name)
        except ConnectionRefusedError:
            return None
        if (user := supervisor.peer_credentials(connection).user) != os.geteuid():
            raise PermissionError(f"user {user} has taken the socket @{name[1:].decode()}")
        cleanup.pop_all()
        return connection


def is_served(path):
    """Whether a server has locked the directory."""
    try:
        with open(os.path.join(path, "LOCK"), "rb") as lock:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except (BlockingIOError, FileNotFoundError) as error:
        return isinstance(error, BlockingIOError)
    return False


def _check_standalone(path):
    """Raises EmbeddedError if a new server would be one node of several, and wait for the others."""
    identity = pathlib.Path(path, "identity")  # src/server/membership/identity.cc
    content = identity.read_bytes() if identity.is_file() else b""
    nodes = re.findall(rb"\nlast-seen ", content) or re.findall(rb"\ninitial-member ", content)
    if len(nodes) > 1 and not is_served(path):
        raise EmbeddedError(
            f"cannot open {path}: it belongs to a cluster of {len(nodes)} nodes, and embedded mode "
            "runs only one. Start the nodes with `vectron serve`. You can then open this "
            "directory, or copy a collection to a new one with `vectron export` and "
            "`vectron import --data-dir`"
        )


def _check_owner(path):
    """Raises PermissionError if a new server would write files that the data's owner cannot read.

    This happens under sudo. A server that is already running can be joined, whoever owns it.
    """
    with contextlib.suppress(FileNotFoundError):
        owner = os.stat(os.path.join(path, "LOCK")).st_uid
        if owner == os.geteuid() or is_served(path):
            return
        # Some network and removable file systems give every new file the same owner.
        with tempfile.TemporaryFile(dir=path) as probe:
            if os.fstat(probe.fileno()).st_uid != owner:
                raise PermissionError(
                    f"it belongs to user {owner}, who could not read the files that this user "
                    "would write. Open it as that user, or take it over with `chown -R`"
                )


def _start_supervisor(path, settings):
    """Returns when a supervisor listens. It may be one that another client has just started."""
    options = {
        "binary": binary.find(),
        "settings": settings or {},
        "python_path": [os.path.abspath(entry) for entry in sys.path],
    }
    # In its own session, it does not get the signals for a terminal's job or a notebook's kernel.
    try:
        launcher = subprocess.run(
            [sys.executable, "-I", "-S", supervisor.__file__, path],
            input=json.dumps(options).encode(),
            capture_output=True,
            start_new_session=True,
            timeout=_SILENCE_TIMEOUT_S,
        )
    except subprocess.TimeoutExpired as error:
        launcher = error  # It may have succeeded: a fork of this process keeps its pipes open.
    if launcher.stdout != supervisor.LISTENING:
        reason = (launcher.stderr or b"").decode(errors="replace")
        raise EmbeddedError(
            f"cannot start a server for {path}:\n{reason or f'{sys.executable} did not start it'}"
        )


def _request_lease(connection, path, timeout_s):
    """Returns the supervisor's final reply, or {} if the supervisor exits first.

    Raises EmbeddedError if it falls silent, or still reports progress after `timeout_s`.
    """
    started = time.monotonic()
    try:
        with contextlib.suppress(ConnectionError), connection.makefile("rb") as replies:
            connection.send(supervisor.LEASE, socket.MSG_NOSIGNAL)
            for reply in map(json.loads, replies):
                if "progress" not in reply:
                    return reply
                if timeout_s is not None and time.monotonic() - started > timeout_s:
                    raise EmbeddedError(
                        f"the server of {path} is not ready after {timeout_s} s. If it has much "
                        f"data to recover, raise startup_timeout. It reports: {reply['progress']}"
                    )
                _log.warning("waiting for the server of %s: %s", path, reply["progress"])
    except TimeoutError:
        pid = supervisor.peer_credentials(connection).pid
        raise EmbeddedError(
            f"the supervisor of {path} (pid {pid}) has not responded for {_SILENCE_TIMEOUT_S} s. "
            "If it is suspended, resume it. Otherwise kill it, and open the directory again"
        ) from None
    return {}


def _release(lease, name):
    # Do not shut the socket down: a forked process may still use its copy.
    lease.close()
    with contextlib.suppress(OSError):
        if connection := _dial(name):
            with connection:
                connection.send(supervisor.AWAIT_EXIT, socket.MSG_NOSIGNAL)
                while connection.recv(4096):
                    pass


def _join_standalone_server(path, settings, api_key):
    """Connects to the `vectron serve` process that has locked `path`."""
    ports = json.loads(pathlib.Path(path, "ports.json").read_bytes())
    if ports["pid"] != int(pathlib.Path(path, "LOCK").read_bytes()):
        raise ValueError("it has not published its addresses")
    server = f"{path} is served by `vectron serve` (pid {ports['pid']})"
    if settings:
        raise EmbeddedError(f"{server}, so `settings` cannot take effect")
    probe = http.client.HTTPConnection(ports["http"], timeout=_JOIN_TIMEOUT_S)
    with contextlib.closing(probe):
        probe.request("GET", "/collections", headers={"api-key": api_key} if api_key else {})
        status = probe.getresponse().status
    if status in (401, 403):
        raise EmbeddedError(f"{server}: pass its key as api_key, or set VECTRON_API_KEY")
    if status != 200:
        raise ValueError(f"HTTP status {status}")
    return Connection(path, f"http://{ports['http']}", ports["grpc"], api_key)
