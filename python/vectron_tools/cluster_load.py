"""A steady load of writes and searches on a cluster, and when each request was answered.

Only what Python itself brings is used.
"""

import http.client
import json
import random
import threading
import time
from dataclasses import dataclass


@dataclass(frozen=True)
class Request:
    """One that is over. Times are of time.monotonic()."""

    kind: str  # "write" or "search"
    begin: float
    end: float
    node: int  # of the cluster's, in their order
    error: str  # empty: it was answered

    @property
    def seconds(self):
        return self.end - self.begin


class Load:
    """Clients with a pace, each of which keeps to one process until that is gone, then asks the
    next. A request that found no process is asked again, as any client would, and counts from its
    first attempt.

    `make_write(number)` and `make_search(rng)` give (method, path, body); `check_search(answer)`
    says what is wrong with an answer, or nothing.
    """

    def __init__(self, nodes, make_write, make_search, check_search=lambda answer: "",
                 writes_per_second=50, searches_per_second=200, clients=8):
        self.nodes = nodes
        self.requests = []
        self.failures = []  # Requests of processes that were there
        self.wrong = []
        self.written = 0
        self._make = {"write": make_write, "search": make_search}
        self._check_search = check_search
        self._lock = threading.Lock()
        self._stop = threading.Event()
        paces = ([("write", writes_per_second / (clients // 2))] * (clients // 2) +
                 [("search", searches_per_second / (clients // 2))] * (clients // 2))
        self._threads = [threading.Thread(target=self._run, args=(number, *pace), daemon=True)
                         for number, pace in enumerate(paces)]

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

    def gap(self, kind, begin, end):
        """The longest time within these moments in which no request of the kind was answered."""
        with self._lock:
            moments = sorted(request.end for request in self.requests
                             if request.kind == kind and not request.error
                             and begin <= request.end <= end)
        moments = [begin, *moments, end]
        return max(after - before for before, after in zip(moments, moments[1:]))

    def longest(self, kind, begin, end, without=None):
        """The longest that a request took which was under way between these moments. `without`: a
        process whose answers do not count, as it hung."""
        with self._lock:
            return max((request.seconds for request in self.requests if request.kind == kind
                        and request.end >= begin and request.begin <= end
                        and (without is None or self.nodes[request.node] is not without)),
                       default=0.0)

    # A client ---------------------------------------------------------------

    def _run(self, number, kind, pace):
        rng = random.Random(number)
        node = number % len(self.nodes)
        connection = None
        due = time.monotonic()
        while not self._stop.wait(max(0.0, due - time.monotonic())):
            due = max(due + rng.expovariate(pace), time.monotonic() - 1)
            if kind == "write":
                with self._lock:
                    self.written += 1
                    asked = self._make[kind](self.written - 1)
            else:
                asked = self._make[kind](rng)
            begin = time.monotonic()
            while True:
                if connection is None:
                    connection = http.client.HTTPConnection(
                        "127.0.0.1", self.nodes[node].http_port, timeout=30)
                error, is_gone = self._ask(connection, kind, asked)
                if not is_gone:
                    break
                connection.close()
                connection = None
                node = (node + 1) % len(self.nodes)
                if time.monotonic() - begin > 30:
                    error = "no process answers"
                    break
            request = Request(kind, begin, time.monotonic(), node, error)
            with self._lock:
                self.requests.append(request)
                if error:
                    self.failures.append(request)

    def _ask(self, connection, kind, asked):
        """(what went wrong, whether the process is gone)"""
        method, path, body = asked
        try:
            connection.request(method, path, json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read()
        except (OSError, http.client.HTTPException) as error:
            return repr(error), True
        if response.status == 503 and b"SHUTTING_DOWN" in text:
            return "it is shutting down", True
        if response.status != 200:
            return f"{response.status} {text[:300]!r}", False
        if kind == "search":
            wrong = self._check_search(json.loads(text))
            if wrong:
                with self._lock:
                    self.wrong.append(wrong)
        return "", False
