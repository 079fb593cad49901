"""Clients that write, delete, read and search a few points, and record a history of operations.

The program build/<preset>/tests/check_history checks that the history is linearizable; see
src/consensus/testing/history.h.
"""

import http.client
import json
import random
import subprocess
import threading
import time
import traceback

from metadata_workload import MetadataWorkload

from vectron_tools.polling import wait_until

COLLECTION = "history"
POINTS = list(range(1, 33))
DIMENSION = 4


class Workload:
    """Runs clients from `start` until `stop`. Each client is pinned to one of `nodes`.

    A request without a response after `timeout_s` has an unknown outcome. If `metadata` is true, a
    MetadataWorkload also runs and adds to the same history. A client waits `pause_s` before each
    request.
    """

    def __init__(self, nodes, clients=6, seed=1, timeout_s=30, metadata=False, pause_s=0):
        self.nodes = nodes
        self.clients = clients
        self.seed = seed
        self.timeout_s = timeout_s

        self.pause_s = pause_s
        self.lines = []  # the history, one JSON operation per line
        self.writes = []  # (begin, end) of each acknowledged write
        self.failures = []  # (time, client, error)
        self.incorrect = []  # responses with duplicate or unknown points
        self._lock = threading.Lock()
        self._next_value = 1
        self._stop = threading.Event()
        self._threads = []
        self._client = threading.local()  # the current thread's client number
        self.metadata = (
            MetadataWorkload(nodes, seed, self._record, self.incorrect, self._stop)
            if metadata
            else None
        )

    def start(self):
        self._threads = [
            threading.Thread(target=self._run, args=(number,), daemon=True)
            for number in range(self.clients)
        ]
        if self.metadata:
            self._threads += [
                threading.Thread(target=client, daemon=True) for client in self.metadata.clients()
            ]
        for thread in self._threads:
            thread.start()
        return self

    def stop(self):
        self._stop.set()
        for thread in self._threads:
            thread.join(self.timeout_s + 10)
            assert not thread.is_alive(), "a client is stuck"
        return self

    def wait_for_writes(self, count=30):
        """Waits until `count` writes that begin after this call have been acknowledged."""
        now, first = time.monotonic_ns(), len(self.writes)
        wait_until(
            lambda: sum(begin > now for begin, _ in self.writes[first:]) >= count,
            f"{count} acknowledged writes",
        )

    def check(self, program):
        """Fails unless the history is linearizable."""
        assert not self.incorrect, self.incorrect[:3]
        completed = subprocess.run(
            [program],
            input="\n".join(self.lines),
            text=True,
            capture_output=True,
            timeout=300,
            check=False,
        )
        assert completed.returncode == 0, completed.stdout[-5000:] + completed.stderr
        return completed.stdout

    # Client threads -----------------------------------------------------------

    def _run(self, number):
        self._client.number = number
        rng = random.Random(self.seed * 1000 + number)
        node = self.nodes[number % len(self.nodes)]
        connection = None
        while not self._stop.wait(self.pause_s):
            if connection is None:
                connection = http.client.HTTPConnection(
                    node.host, node.fixed_ports["http"], timeout=self.timeout_s
                )
            try:
                self._run_random_operation(rng, connection)
            except (OSError, http.client.HTTPException) as error:
                with self._lock:
                    self.failures.append((time.monotonic_ns(), number, repr(error)))
                connection.close()
                connection = None
                self._stop.wait(0.05)
            except Exception:  # A malformed response must fail the test, not only end this thread.
                self.incorrect.append(traceback.format_exc())
                return

    def _run_random_operation(self, rng, connection):
        point = rng.choice(POINTS)
        roll = rng.random()
        if roll < 0.45:
            self._write(connection, point)
        elif roll < 0.55:
            self._send_mutation(
                connection,
                {"point": point, "delete": True},
                "POST",
                "/points/delete?wait=true",
                {"points": [point]},
            )
        elif roll < 0.8:
            self._read(connection, point)
        else:
            self._search(connection)

    def _write(self, connection, point):
        with self._lock:
            value = self._next_value
            self._next_value += 1
        self._send_mutation(
            connection,
            {"point": point, "write": value},
            "PUT",
            "/points?wait=true",
            {
                "points": [
                    {"id": point, "vector": [point, value % 97, 1, 0], "payload": {"value": value}}
                ]
            },
        )

    def _send_mutation(self, connection, entry, method, path, body):
        entry["begin"] = time.monotonic_ns()
        entry["end"] = None  # unknown outcome until acknowledged
        try:
            status, response = self._send(connection, method, path, body)
            if status == 200:
                entry["end"] = time.monotonic_ns()
            else:
                self._record_failure(f"{method} {path}: {status} {response}")
        finally:
            with self._lock:
                self.lines.append(json.dumps(entry))
                if entry["end"] is not None:
                    self.writes.append((entry["begin"], entry["end"]))

    def _read(self, connection, point):
        begin = time.monotonic_ns()
        status, body = self._send(connection, "GET", f"/points/{point}")
        if status not in (200, 404):
            return self._record_failure(f"GET: {status} {body}")
        value = body["result"]["payload"]["value"] if status == 200 else None
        self._record({"point": point, "read": value, "begin": begin, "end": time.monotonic_ns()})

    def _search(self, connection):
        begin = time.monotonic_ns()
        status, body = self._send(
            connection,
            "POST",
            "/points/query",
            {"query": [1, 1, 1, 1], "limit": 2 * len(POINTS), "with_payload": True},
        )
        if status != 200:
            return self._record_failure(f"query: {status} {body}")
        found = {str(hit["id"]): hit["payload"]["value"] for hit in body["result"]["points"]}
        if len(found) < len(body["result"]["points"]) or not set(map(int, found)) <= set(POINTS):
            self.incorrect.append(body)
        self._record(
            {"search": found, "points": POINTS, "begin": begin, "end": time.monotonic_ns()}
        )

    def _send(self, connection, method, path, body=None):
        connection.request(
            method,
            f"/collections/{COLLECTION}{path}",
            body=None if body is None else json.dumps(body),
            headers={"Content-Type": "application/json"},
        )
        response = connection.getresponse()
        return response.status, json.loads(response.read())

    def _record(self, entry):
        with self._lock:
            self.lines.append(json.dumps(entry))

    def _record_failure(self, error):
        with self._lock:
            self.failures.append((time.monotonic_ns(), self._client.number, error))
