"""A REST client for benchmarks."""

import concurrent.futures
import http.client
import json
import time

from vectron_tools.bench.reporting import BenchFailed

# The kernel accounts a thread's CPU time when it sleeps, which is shortly after it has responded.
SETTLE_SECONDS = 0.0003


class Connection:
    """A keep-alive connection that can also measure the server CPU time of a request.

    The server closes it after a minute of inactivity.
    """

    def __init__(self, server):
        self._http = http.client.HTTPConnection(server.host, server.http_port, timeout=600)
        # The server's CPU-time clock id, encoded as clock_getcpuclockid() does.
        self._clock = (~server.pid << 3) | 2

    def call(self, method, path, body=None):
        """Sends a request and returns the decoded response body."""
        return json.loads(self._send(method, path, None if body is None else encode(body)))

    def cost_us(self, path, encoded):
        """Returns the server CPU time of one POST request, in microseconds."""
        begin = time.clock_gettime_ns(self._clock)
        self._send("POST", path, encoded)
        time.sleep(SETTLE_SECONDS)
        return (time.clock_gettime_ns(self._clock) - begin) / 1000

    def wait_green(self, collection):
        """Waits until all vectors of the collection are indexed."""
        while self.call("GET", collection)["result"]["status"] != "green":
            time.sleep(0.5)

    def _send(self, method, path, data):
        self._http.request(method, path, data, {"Content-Type": "application/json"})
        response = self._http.getresponse()
        response_body = response.read()
        if response.status != 200:
            raise BenchFailed(f"{method} {path}: {response.status} {response_body[:500].decode()}")
        return response_body


def encode(body):
    return json.dumps(body, separators=(",", ":")).encode()


def store_points(server, collection, count, batch, point):
    """Uploads `point(row)` for `count` rows, using four concurrent clients."""

    def store(first):
        rows = range(first, min(first + batch, count))
        Connection(server).call(
            "PUT", collection + "/points", {"points": [point(row) for row in rows]}
        )

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(store, range(0, count, batch)))
