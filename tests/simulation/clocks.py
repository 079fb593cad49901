"""A run in which one node's clock is wrong, at boot and later, while points are due to expire and
a dropped collection is kept.

It also has clusters of one and two nodes, in which no majority can outvote that clock.
"""

import datetime
import itertools

from simulation.clients import Stop
from simulation.cluster import OLD_RELEASE_FLAG, Node
from simulation.machine import BOOT_TIME, WALL_OFFSET
from simulation.world import SECOND, Failure

NODE_COUNTS = (1, 1, 2, 3)
DAY = 86_400 * SECOND
CLOCK_ERRORS = (20 * SECOND, 1_000 * SECOND, DAY, 30 * DAY, 3_650 * DAY)


class Lifetimes:
    """Writes points to a collection, and checks that none disappears before its time."""

    def __init__(self, cluster, name, lifetime, field=None):
        self._cluster, self._world = cluster, cluster.world
        self._path = f"/collections/{name}"
        self._lifetime, self._field = lifetime, field
        self._ids = itertools.count()
        self._deadlines = {}  # by id: until when the point must exist

    def create(self):
        rule = {"field": self._field} if self._field else {"ttl_seconds": self._lifetime // SECOND}
        body = {"vectors": {}, "expiry": rule}
        return self._request("PUT", "", body).status in (200, 409)

    def write(self):
        point_id, deadline = next(self._ids), self._world.now + self._lifetime
        seconds = (WALL_OFFSET + BOOT_TIME + deadline) // SECOND + 1
        until = datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat()
        point = {"id": point_id, "vector": {}, "payload": {"until": until}}
        if self._request("PUT", "/points", {"points": [point]}).status == 200:
            self._deadlines[point_id] = deadline

    def read(self):
        """Returns the ids, or None if the request fails."""
        response = self._request("POST", "/points/scroll", {"limit": 9_999, "with_payload": False})
        if response.status != 200:
            return None
        found = {point["id"] for point in response.body["result"]["points"]}
        due = {point_id for point_id, end in self._deadlines.items() if end <= response.end}
        if lost := self._deadlines.keys() - due - found:
            raise Failure(f"points of {self._path} have expired too early: {sorted(lost)}")
        return found

    def _request(self, method, path, body):
        return self._cluster.request(self._cluster.any_node(), method, self._path + path, body)


def run(cluster):
    """Runs as a task of the cluster's world. Raises Failure if a check fails."""
    world, rng = cluster.world, cluster.world.rng
    for node in cluster.nodes:
        node.arguments = [each for each in node.arguments if each != OLD_RELEASE_FLAG]
        node.serve()
    brief = Lifetimes(cluster, "brief", 6 * SECOND)
    workloads = [
        brief,
        Lifetimes(cluster, "lasting", rng.choice([600 * SECOND, 7 * DAY])),
        Lifetimes(cluster, "dated", rng.choice([600 * SECOND, 7 * DAY]), "until"),
    ]
    for workload in workloads:
        world.wait_until("the creation of a collection", workload.create)
    _repeat(cluster, "PUT", "", {"vectors": {}}, (200, 409))
    _repeat(cluster, "DELETE", "")
    stop = Stop(world)

    def run_client(workload):
        while not stop.wait(0.5):
            workload.write()
            workload.read()

    clients = [world.spawn(run_client, workload) for workload in workloads]
    victim = cluster.any_node()
    errors = [rng.choice([-1, 1]) * rng.choice(CLOCK_ERRORS) for _ in range(2)]
    for error in [*rng.choices([0, *errors], k=3), 0]:
        world.wait(rng.randint(1, 4) * SECOND)
        _set_clock(cluster, victim, error)
    world.wait(3 * SECOND)
    stop.is_set = True
    world.wait_until("the clients to end", lambda: all(client.dead for client in clients))

    world.wait_until("points to expire", lambda: brief.read() == set())
    for workload in workloads:
        world.wait_until("a last read", lambda workload=workload: workload.read() is not None)
    _repeat(cluster, "POST", "/undelete", {}, (200, 404))
    if _repeat(cluster, "GET", "", None, (200, 404)).status == 404:
        raise Failure("a dropped collection was purged before its time")
    world.wait_until("equal replicas", lambda: cluster.admin("verify")[0] == 0)


def _repeat(cluster, method, path, body=None, statuses=(200,)):
    """Sends a request for the collection that is dropped, until it gets one of `statuses`."""

    def attempt():
        response = cluster.request(cluster.any_node(), method, f"/collections/dropped{path}", body)
        return response.status in statuses and response

    return cluster.world.wait_until(f"{method} {path} of the dropped collection", attempt)


def _set_clock(cluster, victim, error):
    """Does so while the node runs, or while it is down, alone or with all others."""
    world = cluster.world
    stop = world.rng.choice([None, Node.kill, Node.terminate, Node.lose_power, Node.lose_power])
    nodes = world.rng.choice([[victim], cluster.nodes]) if stop else []
    for node in nodes:
        world.log("fault", f"stopping {node.name}")
        node.hold(stop)
    world.wait_until("the nodes to stop", lambda: not any(node.process for node in nodes))
    world.log("fault", f"the clock of {victim.name} is off by {error // SECOND} s")
    victim.wall_offset = WALL_OFFSET + error
    starts = [world.spawn(node.release, world.rng.randint(0, 3) * SECOND, None) for node in nodes]
    world.wait_until("the nodes to start", lambda: all(start.dead for start in starts))
    world.wait(SECOND)
