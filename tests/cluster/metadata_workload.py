"""Clients that change and read collection metadata, for the linearizability check in workload.py.

The checker models each point as a read/write register. These clients record each piece of metadata
in the operation history under a reserved point id, so the checker treats it as a register too.

Every collection that these clients create has one vector field, whose name is a unique number. If a
request that names a field succeeds, the name therefore identifies the collection that served it.
"""

import collections
import contextlib
import functools
import http.client
import itertools
import json
import random
import re
import time
import traceback

RECREATED, ALIAS, SETTINGS = "meta_recreated", "meta_alias", "meta_settings"
# The point id that represents each register in the history.
REGISTERS = {RECREATED: 1001, ALIAS: 1002, "strict_mode": 1003, "index": 1004}
TIMEOUT_S = 4

Response = collections.namedtuple("Response", "status body begin end")  # status None: no response


class MetadataWorkload:
    """Clients that run until the event `stop` is set.

    They call `record` with each history entry, and append bad responses to the list `incorrect`.
    """

    def __init__(self, nodes, seed, record, incorrect, stop):
        self.changes = collections.Counter()  # number of acknowledged writes per register
        self._nodes = nodes
        self._seed = seed
        self._record = record
        self._incorrect = incorrect
        self._stop = stop
        self._values = itertools.count(1)
        # The collections created for the alias to point at. A collection's value is True if the
        # request to point the alias at it had an unknown outcome.
        self._targets = {}
        self._last_seen = {}  # (node name, collection or alias) -> name of the vector field

    def clients(self):
        """Returns functions to run concurrently: a writer per register, an observer per node."""
        writers = [self._recreate, self._switch_alias, self._set_strict_mode, self._set_index]
        clients = [(self._nodes, [writer], 0.2) for writer in writers]
        observers = [
            self._describe,
            self._query,
            self._write_batch,
            self._list_aliases,
            self._read_settings,
            self._exceed_limit,
        ]
        clients += [([node], observers, 0.01) for node in self._nodes]
        return [
            functools.partial(self._run, number, *client) for number, client in enumerate(clients)
        ]

    def _run(self, number, nodes, operations, pause_s):
        rng = random.Random(f"{self._seed}/{number}")
        try:
            while not self._stop.wait(pause_s):
                rng.choice(operations)(rng.choice(nodes), rng)
        except Exception:  # an exception in a client thread must fail the test
            self._incorrect.append(traceback.format_exc())

    # Writers ----------------------------------------------------------------

    def _recreate(self, node, _):
        self._record_write(RECREATED, None, self._send(node, "DELETE", f"/collections/{RECREATED}"))
        value = next(self._values)
        self._record_write(RECREATED, value, self._create(node, RECREATED, value))

    def _switch_alias(self, node, _):
        value = next(self._values)
        name = f"meta_target_{value}"
        self._targets[name] = False
        if self._create(node, name, value).status != 200:
            return
        if not self._point_alias_at(node, name, value):
            self._targets[name] = True
            return
        # Drop all targets except the current and the previous one. If a node wrongly resolves the
        # alias to the previous target, its read succeeds and the checker detects the stale read.
        for old, is_outcome_unknown in list(self._targets.items())[:-2]:
            dropped = self._send(node, "DELETE", f"/collections/{old}")
            # The request to point the alias at `old` may have taken effect late. Dropping `old`
            # would then delete the alias too, so record a delete with an unknown outcome.
            if is_outcome_unknown:
                self._record_write(ALIAS, None, dropped._replace(status=None))
            if dropped.status == 200:
                del self._targets[old]

    def _point_alias_at(self, node, name, value):
        action = {"create_alias": {"alias_name": ALIAS, "collection_name": name}}
        response = self._send(node, "POST", "/collections/aliases", {"actions": [action]})
        self._record_write(ALIAS, value, response)
        return response.status == 200

    def _set_strict_mode(self, node, _):
        value = next(self._values)
        response = self._send(
            node,
            "PATCH",
            f"/collections/{SETTINGS}",
            {"strict_mode_config": {"enabled": True, "max_query_limit": value}},
        )
        self._record_write("strict_mode", value, response)
        if response.status == 404:
            self._create(node, SETTINGS, value)

    def _set_index(self, node, _):
        value = next(self._values)
        body = {"field_name": "text", "field_schema": {"type": "text", "max_token_len": value}}
        self._record_write(
            "index", value, self._send(node, "PUT", f"/collections/{SETTINGS}/index", body)
        )

    def _create(self, node, name, value):
        return self._send(
            node,
            "PUT",
            f"/collections/{name}",
            {"vectors": {str(value): {"size": 1, "distance": "Dot"}}, "shard_number": 2},
        )

    # Observers --------------------------------------------------------------

    def _describe(self, node, rng):
        name = rng.choice([RECREATED, ALIAS])
        response = self._send(node, "GET", f"/collections/{name}")
        if response.status == 200:
            (self._last_seen[node.name, name],) = response.body["result"]["config"]["params"][
                "vectors"
            ]
        self._record_collection_read(name, self._last_seen.get((node.name, name)), response)

    def _query(self, node, rng):
        self._query_field(node, *self._pick_collection_and_field(node, rng))

    def _query_field(self, node, name, field):
        stage = {"query": [1], "using": field}
        self._record_collection_read(
            name,
            field,
            self._send(
                node, "POST", f"/collections/{name}/points/query", {**stage, "prefetch": [stage]}
            ),
        )

    def _write_batch(self, node, rng):
        name, field = self._pick_collection_and_field(node, rng)
        upsert = {"upsert": {"points": [{"id": i, "vector": {field: [1]}} for i in range(8)]}}
        response = self._send(
            node, "POST", f"/collections/{name}/points/batch", {"operations": [upsert, upsert]}
        )
        if response.status == 400 and "operations[1]" in response.body["status"]["error"]:
            self._incorrect.append(("one batch was sent to two different collections", response))
        self._record_collection_read(name, field, response)

    def _list_aliases(self, node, _):
        response = self._send(node, "GET", "/aliases")
        if response.status == 200:
            values = {
                alias["alias_name"]: alias["collection_name"].rpartition("_")[2]
                for alias in response.body["result"]["aliases"]
            }
            self._record_read(ALIAS, values.get(ALIAS), response)

    def _read_settings(self, node, _):
        response = self._send(node, "GET", f"/collections/{SETTINGS}")
        if response.status == 200:
            info = response.body["result"]
            strict_mode = info["config"].get("strict_mode_config") or {}
            self._record_read("strict_mode", strict_mode.get("max_query_limit"), response)
            index = info["payload_schema"].get("text")
            self._record_read("index", index and index["params"]["max_token_len"], response)

    def _exceed_limit(self, node, _):
        response = self._send(
            node, "POST", f"/collections/{SETTINGS}/points/scroll", {"limit": 10**6}
        )
        if limit := re.search(r"Limit exceeded \d+ > (\d+)", str(response.body)):
            self._record_read("strict_mode", limit[1], response)

    def _pick_collection_and_field(self, node, rng):
        name = rng.choice([RECREATED, ALIAS])
        return name, self._last_seen.get((node.name, name), "unknown")

    # The history ------------------------------------------------------------

    def _send(self, node, method, path, body=None):
        begin = time.monotonic_ns()
        status = response_body = None
        connection = http.client.HTTPConnection(
            node.host, node.fixed_ports["http"], timeout=2 * TIMEOUT_S
        )
        with (
            contextlib.closing(connection),
            contextlib.suppress(OSError, http.client.HTTPException),
        ):
            if not self._stop.is_set():
                connection.request(
                    method,
                    f"{path}?timeout={TIMEOUT_S}",
                    body and json.dumps(body),
                    {"Content-Type": "application/json"},
                )
                response = connection.getresponse()
                status, response_body = response.status, json.loads(response.read())
        return Response(status, response_body, begin, time.monotonic_ns())

    def _record_write(self, register, value, response):
        # These status codes guarantee that nothing changed. The write is left out of the history,
        # so the checker fails if a later read observes it.
        if response.status in (404, 409, 503):
            return
        is_done = response.status == 200
        self.changes[register] += is_done
        self._record(
            {
                "point": REGISTERS[register],
                **({"write": value} if value else {"delete": True}),
                "begin": response.begin,
                "end": response.end if is_done else None,
            }
        )

    def _record_collection_read(self, name, field, response):
        """Records a read of the collection or alias `name`.

        Status 200 means that the collection had the vector field `field`. Status 404 means that
        there was no such collection.
        """
        if response.status in (200, 404):
            self._record_read(name, field if response.status == 200 else None, response)

    def _record_read(self, register, value, response):
        self._record(
            {
                "point": REGISTERS[register],
                "read": value and int(value),
                "begin": response.begin,
                "end": response.end,
            }
        )
