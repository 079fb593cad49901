"""Clients that write, delete, read and search a few points of a cluster, and remember it.

What they remember is a history for build/<preset>/tests/check_history (consensus/testing/history.h).
"""

import http.client
import json
import random
import subprocess
import threading
import time

from metadata_workload import MetadataWorkload

COLLECTION = "history"
POINTS = list(range(1, 33))
DIMENSION = 4


class Workload:
    """Runs from `start` to `stop`. Every client has a node of its own and keeps to it; `nodes` are
    vectron_process.Servers. A request that has no answer after `patience_s` counts as lost.
    With `metadata`, a MetadataWorkload runs too and adds to the same history."""

    def __init__(self, nodes, clients=6, seed=1, patience_s=30, metadata=False):
        self.nodes = nodes
        self.clients = clients
        self.seed = seed
        self.patience_s = patience_s
        self.lines = []
        self.writes = []  # (begin, end) of those that were acknowledged
        self.failures = []  # (time, client, what)
        self.wrong = []  # answers with a point twice, or one that nobody wrote
        self._lock = threading.Lock()
        self._next_value = 1
        self._stop = threading.Event()
        self._threads = []
        self._client = threading.local()  # whose thread runs
        self.metadata = (MetadataWorkload(nodes, seed, self._remember, self.wrong, self._stop)
                         if metadata else None)

    def start(self):
        self._threads = [threading.Thread(target=self._run, args=(number,), daemon=True)
                         for number in range(self.clients)]
        if self.metadata:
            self._threads += self.metadata.threads()
        for thread in self._threads:
            thread.start()
        return self

    def stop(self):
        self._stop.set()
        for thread in self._threads:
            thread.join(self.patience_s + 10)
            assert not thread.is_alive(), "a client hangs"
        return self

    def check(self, program):
        """Fails unless all that was seen can be explained."""
        assert not self.wrong, self.wrong[:3]
        done = subprocess.run([program], input="\n".join(self.lines), text=True,
                              capture_output=True, timeout=300, check=False)
        assert done.returncode == 0, done.stdout[-5000:] + done.stderr
        return done.stdout

    # A client ---------------------------------------------------------------

    def _run(self, number):
        self._client.number = number
        rng = random.Random(self.seed * 1000 + number)
        node = self.nodes[number % len(self.nodes)]
        connection = None
        while not self._stop.is_set():
            if connection is None:
                connection = http.client.HTTPConnection(node.host, node.fixed_ports["http"],
                                                        timeout=self.patience_s)
            try:
                self._operate(rng, connection)
            except (OSError, http.client.HTTPException) as error:
                with self._lock:
                    self.failures.append((time.monotonic_ns(), number, repr(error)))
                connection.close()
                connection = None
                self._stop.wait(0.05)

    def _operate(self, rng, connection):
        point = rng.choice(POINTS)
        dice = rng.random()
        if dice < 0.45:
            self._write(connection, point)
        elif dice < 0.55:
            self._change(connection, {"point": point, "delete": True}, "POST",
                         "/points/delete?wait=true", {"points": [point]})
        elif dice < 0.8:
            self._read(connection, point)
        else:
            self._search(connection)

    def _write(self, connection, point):
        with self._lock:
            value = self._next_value
            self._next_value += 1
        self._change(connection, {"point": point, "write": value}, "PUT", "/points?wait=true",
                     {"points": [{"id": point, "vector": [point, value % 97, 1, 0],
                                  "payload": {"value": value}}]})

    def _change(self, connection, entry, method, path, body):
        entry["begin"] = time.monotonic_ns()
        entry["end"] = None  # unless an answer comes that it was done
        try:
            status, answer = self._ask(connection, method, path, body)
            if status == 200:
                entry["end"] = time.monotonic_ns()
            else:
                self._fail(f"{method} {path}: {status} {answer}")
        finally:
            with self._lock:
                self.lines.append(json.dumps(entry))
                if entry["end"] is not None:
                    self.writes.append((entry["begin"], entry["end"]))

    def _read(self, connection, point):
        begin = time.monotonic_ns()
        status, body = self._ask(connection, "GET", f"/points/{point}")
        if status not in (200, 404):
            return self._fail(f"GET: {status} {body}")
        value = body["result"]["payload"]["value"] if status == 200 else None
        self._remember({"point": point, "read": value, "begin": begin, "end": time.monotonic_ns()})

    def _search(self, connection):
        begin = time.monotonic_ns()
        status, body = self._ask(connection, "POST", "/points/query",
                                 {"query": [1, 1, 1, 1], "limit": 2 * len(POINTS),
                                  "with_payload": True})
        if status != 200:
            return self._fail(f"query: {status} {body}")
        found = {str(hit["id"]): hit["payload"]["value"] for hit in body["result"]["points"]}
        if len(found) < len(body["result"]["points"]) or not set(map(int, found)) <= set(POINTS):
            self.wrong.append(body)
        self._remember({"search": found, "points": POINTS, "begin": begin,
                        "end": time.monotonic_ns()})

    def _ask(self, connection, method, path, body=None):
        connection.request(method, f"/collections/{COLLECTION}{path}",
                           body=None if body is None else json.dumps(body),
                           headers={"Content-Type": "application/json"})
        response = connection.getresponse()
        return response.status, json.loads(response.read())

    def _remember(self, entry):
        with self._lock:
            self.lines.append(json.dumps(entry))

    def _fail(self, what):
        with self._lock:
            self.failures.append((time.monotonic_ns(), self._client.number, what))
