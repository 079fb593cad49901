"""Writes to the points that pass a filter, while processes are killed: what was acknowledged is done
to every point that it was meant for, and replicas stay equal."""

import http.client
import json
import threading
import time

GROUPS = 3
POINTS = 1200  # in each group, on all shards: more than one page of a write by a filter
COLLECTION = "/collections/groups"


class Owner(threading.Thread):
    """The only one who writes to its group: after each answer it knows what must be there."""

    def __init__(self, nodes, group, stop):
        super().__init__(daemon=True)
        self.nodes = nodes
        self.group = group
        self.stop = stop
        self.acknowledged = 0
        self.interrupted = 0
        self.problem = None
        self._value = 0

    def run(self):
        try:
            while not self.stop.is_set():
                self.cycle()
        except Exception as problem:  # told by whoever joins
            self.problem = problem

    def cycle(self):
        """All points of the group are stored, changed, half of them deleted, then the others."""
        first = self.group * POINTS
        self.write("PUT", "/points", {"points": [
            {"id": first + i, "vector": [i, self.group], "payload": {
                "group": self.group, "half": i % 2, "value": 0}} for i in range(POINTS)]})
        self.expect(POINTS, value=0)
        for _ in range(2):
            self._value += 1
            self.write("POST", "/points/payload",
                       {"payload": {"value": self._value}, "filter": self.where()})
            self.expect(POINTS, value=self._value)
        self.write("POST", "/points/delete", {"filter": self.where(half=1)})
        self.expect(0, half=1)
        self.expect(POINTS // 2, value=self._value)
        self.write("POST", "/points/delete", {"filter": self.where()})
        self.expect(0)

    def where(self, **more):
        return {"must": [{"key": key, "match": {"value": value}}
                         for key, value in ({"group": self.group} | more).items()]}

    def write(self, method, path, body):
        """Until it is acknowledged: what is half done after an error is done by the next attempt."""
        self.ask(method, path, body)
        self.acknowledged += 1

    def expect(self, count, **more):
        found = self.ask("POST", "/points/count", {"filter": self.where(**more)})["count"]
        assert found == count, f"{found} of {count} with {more} after {self.acknowledged} writes"

    def ask(self, method, path, body):
        deadline = time.monotonic() + 60
        number = self.group
        while True:
            node = self.nodes[number % len(self.nodes)]
            connection = http.client.HTTPConnection(node.host, node.fixed_ports["http"], timeout=30)
            try:
                connection.request(method, COLLECTION + path, json.dumps(body),
                                   {"Content-Type": "application/json"})
                response = connection.getresponse()
                answer = json.loads(response.read())
                if response.status == 200:
                    return answer["result"]
                problem = answer
                assert response.status >= 429, answer
            except (OSError, http.client.HTTPException) as error:
                problem = error
            finally:
                connection.close()
            assert time.monotonic() < deadline, problem
            self.interrupted += 1
            # What its process had already sent to others has arrived by then.
            time.sleep(.3)
            number += 1


def run_owners(cluster, kills):
    """`kills()` does its worst while they write."""
    node = cluster.nodes[0]
    status, answer = node.http("PUT", COLLECTION, {
        "vectors": {"size": 2, "distance": "Euclid"}, "shard_number": 4})
    assert status == 200, answer
    stop = threading.Event()
    owners = [Owner(cluster.nodes, group, stop) for group in range(GROUPS)]
    for owner in owners:
        owner.start()
    kills()
    stop.set()
    for owner in owners:
        owner.join(90)
        assert not owner.is_alive(), "a client hangs"
        if owner.problem:
            raise owner.problem
    assert sum(owner.acknowledged for owner in owners) >= 5 * GROUPS
    assert sum(owner.interrupted for owner in owners) > 0


def test_each_of_three_processes_is_killed(cluster):
    def kills():
        for node in list(cluster.nodes):
            time.sleep(.7)
            node.kill9()
            time.sleep(.7)
            node.start()

    run_owners(cluster, kills)
    cluster.wait_whole()
    cluster.check_replicas()


def test_one_process_alone_is_killed_again_and_again(make_cluster):
    cluster = make_cluster(1)

    def kills():
        for moment in (.5, .73, .31, .97):
            time.sleep(moment)
            cluster.nodes[0].kill9()
            cluster.nodes[0].start()

    run_owners(cluster, kills)
