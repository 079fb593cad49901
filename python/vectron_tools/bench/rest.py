"""A client of the REST interface for measurements."""

import concurrent.futures
import http.client
import json
import time

from vectron_tools.bench.reporting import BenchFailed

# A thread's time is counted when it goes to sleep, which is a moment after its answer.
SETTLE_SECONDS = .0003


class Connection:
    """One connection, which also tells what a request costs the server. It is closed when nothing
    was asked for a minute."""

    def __init__(self, server):
        self._http = http.client.HTTPConnection(server.host, server.http_port, timeout=600)
        # The clock of another process, as clock_getcpuclockid() has it.
        self._clock = (~server.pid << 3) | 2

    def ask(self, method, path, body=None):
        """The answer, whose `result` is what was asked for."""
        return json.loads(self._send(method, path, None if body is None else encode(body)))

    def cost_us(self, path, encoded):
        """What a POST takes of the server's processors."""
        begin = time.clock_gettime_ns(self._clock)
        self._send("POST", path, encoded)
        time.sleep(SETTLE_SECONDS)
        return (time.clock_gettime_ns(self._clock) - begin) / 1000

    def wait_green(self, collection):
        """Until all its vectors are linked."""
        while self.ask("GET", collection)["result"]["status"] != "green":
            time.sleep(.5)

    def _send(self, method, path, data):
        self._http.request(method, path, data, {"Content-Type": "application/json"})
        response = self._http.getresponse()
        answer = response.read()
        if response.status != 200:
            raise BenchFailed(f"{method} {path}: {response.status} {answer[:500].decode()}")
        return answer


def encode(body):
    return json.dumps(body, separators=(",", ":")).encode()


def store_points(server, collection, count, batch, point):
    """The points that `point(row)` makes, by four clients."""
    def store(first):
        rows = range(first, min(first + batch, count))
        Connection(server).ask("PUT", collection + "/points", {"points": [point(row) for row in rows]})

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(store, range(0, count, batch)))
