"""Stops the server with SIGKILL or SIGTERM while clients create, fill and drop collections.

Acknowledged changes must survive each restart, and clients must read their own writes.
"""

import http.client
import random
import threading

from vectron_tools.polling import wait_until

CLIENTS = 4
ROUNDS = 6


class Client(threading.Thread):
    """Repeatedly drops, creates and fills one collection until the server is gone."""

    def __init__(self, server, number, seed):
        super().__init__()
        self.server = server
        self.collection = f"c{number}"
        self.random = random.Random(seed)
        # Whether the collection exists, or None if the last create or drop was not acknowledged.
        self.exists = None
        self.acknowledged_points = 0
        self.request_count = 0
        self.errors = []

    def run(self):
        try:
            while True:
                self.cycle()
        except OSError, http.client.HTTPException:
            pass  # the server is gone

    def call(self, method, path, body=None):
        code, response = self.server.http(method, f"/collections/{self.collection}{path}", body)
        # 503 means that the server is shutting down.
        if code not in (200, 503):
            self.errors.append((method, path, code, response))
        if code != 200:
            raise ConnectionError
        self.request_count += 1
        return response

    def cycle(self):
        self.exists = None
        self.call("DELETE", "")
        self.acknowledged_points = 0
        self.call(
            "PUT",
            "",
            {
                "vectors": {"size": 4, "distance": "Euclid"},
                "shard_number": self.random.randint(1, 3),
            },
        )
        self.exists = True
        for i in range(self.random.randint(1, 30)):
            points = [
                {"id": 10 * i + j, "vector": [i, j, 0, 1], "payload": {"i": i}} for j in range(10)
            ]
            self.call("PUT", "/points?wait=true", {"points": points})
            self.acknowledged_points += len(points)
            found = self.call(
                "POST", "/points/query", {"query": [i, 3, 0, 1], "limit": 3, "with_payload": True}
            )
            best = found["result"]["points"][0]
            if best["id"] != 10 * i + 3 or best["payload"] != {"i": i}:
                self.errors.append(("found", i, best))


def wait_for_requests(clients, count):
    wait_until(lambda: sum(c.request_count for c in clients) >= count, f"{count} requests")


def check(server, clients):
    _, listed = server.http("GET", "/collections")
    names = {collection["name"] for collection in listed["result"]["collections"]}
    for client in clients:
        assert client.errors == []
        if client.exists is None:
            continue
        assert (client.collection in names) == client.exists
        if client.exists:
            code, body = server.http(
                "POST", f"/collections/{client.collection}/points/count", {"exact": True}
            )
            assert code == 200, body
            assert body["result"]["count"] >= client.acknowledged_points


def test_acknowledged_changes_survive_restarts(server):
    rng = random.Random(1)
    acknowledged_points = 0
    for number in range(ROUNDS):
        clients = [Client(server, i, 10 * number + i) for i in range(CLIENTS)]
        for client in clients:
            client.start()
        wait_for_requests(clients, rng.randint(30, 400))
        if number % 3 == 2:
            assert server.stop() == 0
        else:
            server.kill9()
        for client in clients:
            client.join(60)
            assert not client.is_alive()
        acknowledged_points += sum(client.acknowledged_points for client in clients)
        server.start()
        check(server, clients)
    assert acknowledged_points > 0
