"""Runs a Vectron server as a child process, for the demo, the benchmarks and the tests."""

import json
import os
import pathlib
import signal
import ssl
import subprocess
import time
import urllib.error
import urllib.request

from vectron_tools import BUILD_DIR
from vectron_tools.polling import wait_until

CLIENT_VARIABLES = ("VECTRON_API_KEY", "VECTRON_CA_CERT")
# With this environment, a few hundred points reach the code for large shards: searches use the
# graph, and shards split at 1/256 of the usual size. See src/base/test_config.h.
SMALL_THRESHOLDS = {"VECTRON_TEST_SMALL_THRESHOLDS": "1"}


class ServerFailed(Exception):
    """The server failed to start, stop or run a command. The message includes its output."""


def environment(extra=None):
    """Returns this process's environment without the server's settings, plus `extra`.

    The server finds no AWS credentials of the user or the machine in it.
    """
    kept = {
        k for k in os.environ if not k.startswith(("VECTRON_", "AWS_")) or k in SMALL_THRESHOLDS
    }
    no_aws = dict.fromkeys(("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"), os.devnull)
    no_aws["AWS_EC2_METADATA_DISABLED"] = "true"
    return {k: v for k, v in os.environ.items() if k in kept} | no_aws | dict(extra or {})


def bench_binary(binary):
    """Returns the vectron-bench beside the server `binary`, or else that of the release build."""
    for directory in (pathlib.Path(binary).parent, BUILD_DIR / "release"):
        if (path := directory.resolve() / "vectron-bench").exists():
            return path
    raise ServerFailed("vectron-bench is missing; run `scripts/build release vectron-bench`")


def flags(**values):
    """Converts keywords to command-line flags: first_row=5, quiet=True to --first-row=5 --quiet."""
    names = {name: "--" + name.replace("_", "-") for name in values}
    return [names[name] if v is True else f"{names[name]}={v}" for name, v in values.items()]


def cpu_seconds(pid):
    """Returns the CPU time of a process, to the nanosecond. Raises OSError if it has exited."""
    return time.clock_gettime((~pid << 3) | 2)  # the clock id that clock_getcpuclockid() returns


class Server:
    """One `vectron serve` process on free ports of `host`.

    `launcher` is a command prefix that execs the server, such as `ip netns exec NAME`. `data_dir`
    is kept when the server exits. Output is appended to `log_path` across restarts.

    Requests and commands use TLS if `env` has VECTRON_CA_CERT, and authenticate if it has
    VECTRON_API_KEY. See credentials.Credentials.
    """

    def __init__(
        self, binary, data_dir, log_path, args=(), env=None, host="127.0.0.1", launcher=()
    ):
        self.binary = pathlib.Path(binary)
        self.data_dir = pathlib.Path(data_dir)
        self.log_path = pathlib.Path(log_path)
        self.args = list(args)
        self.env = env or {}
        self.host = host
        self.launcher = list(launcher)
        self.process = None
        self.ports = {}

    # Process and addresses ----------------------------------------------------

    @property
    def pid(self):
        return self.process.pid

    @property
    def http_url(self):
        scheme = "https" if "VECTRON_CA_CERT" in self.env else "http"
        return f"{scheme}://{self.http_address}"

    @property
    def http_address(self):
        return f"{self.host}:{self.http_port}"

    @property
    def http_port(self):
        return int(self.ports["http"].rpartition(":")[2])

    @property
    def grpc_port(self):
        return int(self.ports["grpc"].rpartition(":")[2])

    @property
    def grpc_address(self):
        return f"{self.host}:{self.grpc_port}"

    def log(self):
        return self.log_path.read_text(errors="replace") if self.log_path.exists() else ""

    # Lifecycle -------------------------------------------------------------

    def spawn(self, command=None):
        """Starts the process without waiting for it to be ready.

        `command` replaces the whole command line. It must use this server's data directory.
        """
        if self.process is not None and self.process.poll() is None:
            raise ServerFailed(f"pid {self.process.pid} is still running")
        env = environment(self.env)
        command = command or [
            *self.launcher,
            str(self.binary),
            "serve",
            "--data-dir",
            str(self.data_dir),
            "--http-listen",
            f"{self.host}:0",
            "--grpc-listen",
            f"{self.host}:0",
            *self.args,
        ]
        with open(self.log_path, "ab") as log:
            # With a separate process group, Ctrl-C reaches only the caller, which then stops the
            # server gracefully. Do not use setsid: Linux gives each session an equal CPU share
            # (autogroups), regardless of nice values. One server's low-priority threads could then
            # delay another server's requests.
            self.process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=env, process_group=0
            )

    def start(self, timeout_s=60):
        self.spawn()
        self.wait_ready(timeout_s)
        return self

    def wait_ports(self, timeout_s=60):
        """Waits until the server has written its listen addresses to ports.json."""
        path = self.data_dir / "ports.json"

        def read_ports():
            ports = json.loads(path.read_text())
            return ports["pid"] == self.process.pid and ports

        self.ports = self._wait(
            read_ports, "its ports", timeout_s, ignore=(FileNotFoundError, json.JSONDecodeError)
        )

    def wait_ready(self, timeout_s=60):
        """Waits until /readyz returns 200."""
        self.wait_ports(timeout_s)

        def is_ready():
            status, response = self.http("GET", "/readyz", timeout_s=5)
            if status != 200:
                raise ConnectionError(f"{status} {response}")
            return True

        self._wait(is_ready, "readiness", timeout_s, ignore=OSError)

    def wait_for_log(self, text, timeout_s=60):
        """Waits until the server's output contains `text`."""
        try:
            wait_until(lambda: text in self.log(), f"{text!r} in the log", timeout_s)
        except TimeoutError as error:
            raise ServerFailed(f"{error}:\n{self.log_tail()}") from None

    def wait_exit(self, timeout_s=60):
        """Waits for the process to exit and returns its exit code."""
        try:
            return self.process.wait(timeout_s)
        except subprocess.TimeoutExpired:
            raise ServerFailed(
                f"the server is still running after {timeout_s} s:\n{self.log_tail()}"
            ) from None

    def kill9(self):
        """Sends SIGKILL and waits for the process to exit."""
        if self.process is not None and self.process.poll() is None:
            self.process.send_signal(signal.SIGKILL)
            self.process.wait(30)

    def pause(self):
        """Sends SIGSTOP and waits until every thread has stopped.

        One thread receives the signal, and the others run until it has been scheduled. On a busy
        machine, they can answer several requests in that time.
        """
        self.process.send_signal(signal.SIGSTOP)
        threads = pathlib.Path(f"/proc/{self.process.pid}/task")

        def is_paused():
            stats = [(thread / "stat").read_text() for thread in threads.iterdir()]
            return all(stat.rpartition(")")[2].split()[0] == "T" for stat in stats)

        self._wait(is_paused, "its threads to stop", 60, ignore=OSError)

    def resume(self):
        self.process.send_signal(signal.SIGCONT)

    def stop(self, timeout_s=60):
        """Sends SIGTERM and returns the exit code."""
        if self.process is None:
            return None
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
        return self.wait_exit(timeout_s)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def restart(self, timeout_s=60):
        self.stop()
        return self.start(timeout_s)

    def close(self):
        """Stops the server, with SIGKILL if it does not exit in time."""
        try:
            if self.process is not None and self.process.poll() is None:
                self.process.send_signal(signal.SIGTERM)
                self.process.wait(20)
        except subprocess.TimeoutExpired:
            pass
        finally:
            self.kill9()

    # Requests -----------------------------------------------------------------

    def http(self, method, path, body=None, timeout_s=60):
        """Sends a REST request and returns (status, decoded JSON or text)."""
        data = None if body is None else json.dumps(body).encode()
        headers = {"Content-Type": "application/json"}
        if "VECTRON_API_KEY" in self.env:
            headers["api-key"] = self.env["VECTRON_API_KEY"]
        request = urllib.request.Request(
            self.http_url + path,
            data=data,
            method=method,
            headers=headers,
        )
        try:
            with self._open(request, timeout_s) as response:
                return response.status, _decode(response)
        except urllib.error.HTTPError as error:
            with error:
                return error.code, _decode(error)

    def call(self, method, path, body=None, timeout_s=600):
        """Returns the "result" of a REST request. Raises ServerFailed unless the status is 200."""
        status, response = self.http(method, path, body, timeout_s)
        if status != 200:
            raise ServerFailed(f"{method} {path}: {status} {response}")
        return response["result"]

    def plans(self, collection, **query):
        """Returns the set of plans, such as "hnsw" or "scan", with which the shards run a query."""
        path = f"/collections/{collection}/points/query"
        status, response = self.http("POST", path, query | {"explain": True})
        if status != 200:
            raise ServerFailed(f"POST {path}: {status} {response}")
        return {each["plan"] for each in response["explanations"]}

    def _open(self, request, timeout_s):
        # The CA bundle is read every time, because it changes during a certificate rotation.
        ca_cert = self.env.get("VECTRON_CA_CERT")
        context = ca_cert and ssl.create_default_context(cafile=ca_cert)
        return urllib.request.urlopen(request, timeout=timeout_s, context=context)

    def client(self, *args, **kwargs):
        """Runs the command `vectron ARGS` against this server and returns the CompletedProcess."""
        return self._run(self.binary, *args, **kwargs)

    def run_bench(self, *args, **kwargs):
        """Runs `vectron-bench ARGS` against this server and returns the CompletedProcess."""
        return self._run(bench_binary(self.binary), *args, **kwargs)

    def _run(self, program, *args, timeout_s=600, check=True, progress=False, **values):
        """Passes `values` as flags. With `progress`, stderr is shown instead of captured."""
        command = [str(program), *map(str, args), *flags(**values, server=self.grpc_address)]
        completed = subprocess.run(
            command,
            env=os.environ | {k: v for k, v in self.env.items() if k in CLIENT_VARIABLES},
            stdout=subprocess.PIPE,
            stderr=None if progress else subprocess.PIPE,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        if check and completed.returncode != 0:
            raise ServerFailed(
                f"{' '.join(command)}\nexited with {completed.returncode}:\n"
                f"{completed.stdout}{completed.stderr or ''}"
            )
        return completed

    def metric(self, name):
        """Returns the sum of the series of metric `name`, which may include its labels."""
        series = (line.rpartition(" ") for line in self.http("GET", "/metrics")[1].splitlines())
        return sum(float(value) for key, _, value in series if name in (key, key.partition("{")[0]))

    def bench(self, *args, **kwargs):
        """Returns the JSON output of `vectron-bench ARGS`."""
        return json.loads(self.run_bench(*args, **kwargs).stdout)

    def admin(self, *args, **kwargs):
        """Returns the JSON output of `vectron admin ARGS`."""
        return json.loads(self.client("admin", *args, "--json", **kwargs).stdout)

    # Resource usage -----------------------------------------------------------

    def memory_bytes(self, field="VmRSS"):
        """Returns a field of /proc/PID/status, such as VmRSS (resident) or VmHWM (peak)."""
        for line in (pathlib.Path("/proc") / str(self.pid) / "status").read_text().splitlines():
            if line.startswith(field + ":"):
                return int(line.split()[1]) * 1024
        raise ServerFailed(f"no {field} of pid {self.pid}")

    def written_bytes(self):
        """Returns the number of bytes that the process has written to storage."""
        for line in (pathlib.Path("/proc") / str(self.pid) / "io").read_text().splitlines():
            if line.startswith("write_bytes:"):
                return int(line.split()[1])
        raise ServerFailed(f"no write_bytes of pid {self.pid}")

    def cpu_seconds(self):
        return cpu_seconds(self.pid)

    def _wait(self, condition, what, timeout_s, ignore):
        """Like wait_until, but raises ServerFailed on a timeout or as soon as the server exits."""

        def check():
            if (code := self.process.poll()) is not None:
                raise ServerFailed(f"the server exited with {code}:\n{self.log_tail()}")
            return condition()

        try:
            return wait_until(check, what, timeout_s, interval_s=0.01, ignore=ignore)
        except TimeoutError as error:
            raise ServerFailed(f"{error}\n{self.log_tail()}") from None

    def log_tail(self):
        return "\n".join(self.log().splitlines()[-30:])


def _decode(response):
    text = response.read().decode("utf-8", "replace")
    try:
        return json.loads(text)
    except json.JSONDecodeError:
        return text
