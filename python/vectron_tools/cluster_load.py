"""Generates a steady load of writes and searches on a cluster and records each request."""

import http.client
import json
import random
import threading
import time
from dataclasses import dataclass


@dataclass(frozen=True)
class Request:
    """A finished request. Times come from time.monotonic()."""

    kind: str  # "write" or "search"
    begin: float
    end: float
    node: int  # index into Load.nodes
    error: str  # empty on success

    @property
    def seconds(self):
        return self.end - self.begin


class Load:
    """Rate-limited clients that each use one node. If that node is down, they use the next one.

    A request that cannot reach a node is retried, and its latency counts from the first attempt.

    `make_write(number)` and `make_search(rng)` return (method, path, body). `number` is the
    sequence number of the write, starting at 0.
    `check_search(response)` returns an error message, or "" if the response is correct.
    """

    def __init__(
        self,
        nodes,
        make_write,
        make_search,
        check_search=lambda response: "",
        writes_per_second=50,
        searches_per_second=200,
        clients=8,
    ):
        self.nodes = nodes
        self.requests = []
        self.failures = []  # requests that returned an error or reached no node
        self.incorrect = []  # messages from check_search
        self.writes_started = 0
        self._make_request = {"write": make_write, "search": make_search}
        self._check_search = check_search
        self._lock = threading.Lock()
        self._stop = threading.Event()
        rates = [("write", writes_per_second / (clients // 2))] * (clients // 2) + [
            ("search", searches_per_second / (clients // 2))
        ] * (clients // 2)
        self._threads = [
            threading.Thread(target=self._run, args=(number, *rate), daemon=True)
            for number, rate in enumerate(rates)
        ]

    def start(self):
        for thread in self._threads:
            thread.start()
        return self

    def stop(self):
        self._stop.set()
        for thread in self._threads:
            thread.join(60)
        self.requests.sort(key=lambda request: request.end)
        return self

    def longest_gap(self, kind, begin, end):
        """Returns the longest interval in [begin, end] without a successful `kind` request."""
        with self._lock:
            times = sorted(
                request.end
                for request in self.requests
                if request.kind == kind and not request.error and begin <= request.end <= end
            )
        times = [begin, *times, end]
        return max(after - before for before, after in zip(times, times[1:]))

    def max_latency(self, kind, begin, end, excluded_node=None):
        """Returns the highest latency among requests in flight during [begin, end].

        Ignores requests served by `excluded_node`, for example a node that the caller has paused.
        """
        with self._lock:
            return max(
                (
                    request.seconds
                    for request in self.requests
                    if request.kind == kind
                    and request.end >= begin
                    and request.begin <= end
                    and (excluded_node is None or self.nodes[request.node] is not excluded_node)
                ),
                default=0.0,
            )

    # Client threads -----------------------------------------------------------

    def _run(self, number, kind, rate):
        rng = random.Random(number)
        node = number % len(self.nodes)
        connection = None
        due = time.monotonic()
        while not self._stop.wait(max(0.0, due - time.monotonic())):
            due = max(due + rng.expovariate(rate), time.monotonic() - 1)
            if kind == "write":
                with self._lock:
                    self.writes_started += 1
                    arguments = self._make_request[kind](self.writes_started - 1)
            else:
                arguments = self._make_request[kind](rng)
            begin = time.monotonic()
            while True:
                if connection is None:
                    connection = http.client.HTTPConnection(
                        "127.0.0.1", self.nodes[node].http_port, timeout=30
                    )
                error, is_down = self._send(connection, kind, arguments)
                if not is_down:
                    break
                connection.close()
                connection = None
                node = (node + 1) % len(self.nodes)
                if time.monotonic() - begin > 30:
                    error = "no node is reachable"
                    break
            request = Request(kind, begin, time.monotonic(), node, error)
            with self._lock:
                self.requests.append(request)
                if error:
                    self.failures.append(request)

    def _send(self, connection, kind, arguments):
        """Returns (error message, whether the node is down)."""
        method, path, body = arguments
        try:
            connection.request(method, path, json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read()
        except (OSError, http.client.HTTPException) as error:
            return repr(error), True
        if response.status == 503 and b"SHUTTING_DOWN" in text:
            return "the node is shutting down", True
        if response.status != 200:
            return f"{response.status} {text[:300]!r}", False
        if kind == "search":
            incorrect = self._check_search(json.loads(text))
            if incorrect:
                with self._lock:
                    self.incorrect.append(incorrect)
        return "", False
