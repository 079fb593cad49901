"""Test helpers: a runner for the data commands, and gRPC and REST proxies that intercept its calls."""

import concurrent.futures
import contextlib
import http.server
import io
import json
import os
import ssl
import subprocess
import sys
import threading
from typing import NamedTuple

import grpc
import urllib3

from vectron.data import cli
from vectron_tools import ROOT, vectron_process
from vectron_tools.polling import wait_until


class Result(NamedTuple):
    code: int
    summaries: list
    stderr: str


class Tool:
    """Runs commands against `server`, unless they have their own --url or --grpc."""

    def __init__(self, server):
        self._flags = ["--url", server.http_url, "--grpc", server.grpc_address]

    def run(self, command, *args):
        out, err = io.StringIO(), io.StringIO()
        with contextlib.redirect_stdout(out), contextlib.redirect_stderr(err):
            code = cli.main(
                [command, *self._flags[: 2 if command == "model" else 4], *map(str, args)]
            )
        return Result(code, list(map(json.loads, out.getvalue().splitlines())), err.getvalue())

    def ok(self, *args):
        """Asserts that the command succeeds, and returns the last JSON summary that it printed."""
        result = self.run(*args)
        assert result.code == 0, result.stderr
        return result.summaries[-1]

    def fails(self, *args):
        """Returns the stderr of a command that must fail."""
        result = self.run(*args)
        assert result.code == 1, result
        return result.stderr

    def start(self, command, *args, **options):
        """Runs the command in its own process. `options` are those of Popen."""
        arguments = [sys.executable, "-m", "vectron", command, *self._flags, *args]
        env = vectron_process.environment({"PYTHONPATH": os.fspath(ROOT / "python")})
        return subprocess.Popen(list(map(str, arguments)), env=env, **options)

    def kill_when(self, condition, command, *args):
        """Runs the command in its own process, and sends SIGKILL once `condition()` holds."""
        with self.start(command, *args) as process:
            try:
                wait_until(lambda: process.poll() is not None or condition(), interval_s=0.01)
                assert process.poll() is None
            finally:
                process.kill()


def rest(server, method, path, body=None):
    status, response = server.http(method, path, body)
    assert status == 200, response
    return response["result"]


def count_matching(server, name, key, **condition):
    """Counts the points whose payload field `key` satisfies a condition such as `range=...`."""
    body = {"filter": {"must": [{"key": key, **condition}]}}
    return rest(server, "POST", f"/collections/{name}/points/count", body)["count"]


def write_jsonl(path, rows):
    """Writes strings as they are, and other rows as JSON."""
    path.write_text("".join((r if isinstance(r, str) else json.dumps(r)) + "\n" for r in rows))
    return path


@contextlib.contextmanager
def grpc_proxy(target, intercept, tls=None):
    """Yields the address of a proxy. `intercept(method, context, forward)` returns the response."""
    channel = grpc.insecure_channel(target)

    class Handler(grpc.GenericRpcHandler):
        def service(self, details):
            def handle(requests, context):
                request = next(requests)

                def forward():
                    try:
                        return channel.unary_unary(details.method)(request, timeout=30)
                    except grpc.RpcError as error:
                        context.set_trailing_metadata(error.trailing_metadata())
                        context.abort(error.code(), error.details())

                yield intercept(details.method.rpartition("/")[2], context, forward)

            return grpc.stream_stream_rpc_method_handler(handle)

    server = grpc.server(concurrent.futures.ThreadPoolExecutor(16), [Handler()])
    if tls:
        pair = tls.key.read_bytes(), tls.cert.read_bytes()
        port = server.add_secure_port("127.0.0.1:0", grpc.ssl_server_credentials([pair]))
    else:
        port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        yield f"127.0.0.1:{port}"
    finally:
        server.stop(0).wait()
        channel.close()


@contextlib.contextmanager
def rest_proxy(target, intercept, tls=None):
    """Yields the URL of a proxy. `intercept(request, forward)` returns (status, body bytes)."""
    pool = urllib3.PoolManager(headers={"Content-Type": "application/json"})

    class Handler(http.server.BaseHTTPRequestHandler):
        def respond(self):
            self.body = self.rfile.read(int(self.headers.get("Content-Length", 0)))

            def forward():
                response = pool.request(self.command, target + self.path, body=self.body or None)
                return response.status, response.data

            status, body = intercept(self, forward)
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        do_GET = do_PUT = do_POST = do_PATCH = respond

        def log_message(self, *args):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        if tls:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(tls.cert, tls.key)
            server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.serve_forever, args=[0.01])
        thread.start()
        try:
            yield f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()


def block_after(method, count):
    """Returns a gRPC interceptor that forwards `count` calls of `method` and blocks later ones."""
    remaining = threading.Semaphore(count)

    def intercept(called, context, forward):
        if called != method or remaining.acquire(blocking=False):
            return forward()
        ended = threading.Event()
        if context.add_callback(ended.set):
            ended.wait(60)
        context.abort(grpc.StatusCode.UNAVAILABLE, "blocked by the test proxy")

    return intercept
