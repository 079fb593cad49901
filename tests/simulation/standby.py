"""A primary and its standby under faults and reshardings, through a switch and a promotion."""

import datetime
import itertools
import json

from simulation.clients import Stop
from simulation.cluster import GRPC_PORT, OLD_RELEASE_FLAG
from simulation.faults import Faults
from simulation.machine import BOOT_TIME, WALL_OFFSET
from simulation.world import MS, SECOND, Failure

NODE_COUNTS = (3,)
MARKS = ["planned_switch", "emergency_promotion"]
FAULTS = ["crash", "power_loss", "shutdown", "pause", "partition", "reset_connections"]
FAULTS += ["lost_responses", "slow_disk", "transfer_leader"]
FAULT_PHASE = 5 * SECOND
VECTORS = {"size": 2, "distance": "Euclid"}
# The points of "events" are only inserted. Those of "items" are overwritten and deleted. Each batch
# to "pairs" gives two points of a tenant the same value under a key that names both.
COLLECTIONS = {
    "events": {"vectors": VECTORS, "shard_number": 2},
    "items": {"vectors": VECTORS},
    "pairs": {"vectors": VECTORS, "sharding_method": "custom"},
}
TENANTS = ("a", "b", "c")
PAIRED_IDS = range(4)
ID_SETS = ("x", "y")


def run(cluster):
    """Runs as a task of the cluster's world. Raises Failure if a check fails."""
    Scenario(cluster).run()


class Scenario:
    def __init__(self, cluster):
        self._world, self._rng = cluster.world, cluster.world.rng
        self._primary = cluster
        self._standby = cluster.make_sibling("far", self._rng.choice([1, 3]))
        self._has_short_log = self._rng.random() < 0.35
        self._values = itertools.count(1)
        self._acknowledged = {}  # when each event was
        self._stop = Stop(self._world)
        self._feed = FeedReader(cluster, "items", self._has_short_log)

    def run(self):
        self._start()
        for change_roles in self._rng.sample([self._switch, self._promote], 2):
            self._stop = Stop(self._world)
            clients = [self._insert_event, self._change_item, self._write_pair, self._write_pair]
            clients += [self._check_pairs, self._feed.read, self._check_lag, self._reshard]
            tasks = [self._world.spawn(self._repeat, client) for client in clients]
            tasks += self._start_faults()
            change_roles()
            self._world.wait(SECOND)
            self._finish(tasks)
            self._compare()
        self._switch_to_lagging_standby()

    def _start(self):
        for cluster in (self._primary, self._standby):
            for node in cluster.nodes:
                node.arguments = [each for each in node.arguments if each != OLD_RELEASE_FLAG]
                node.arguments += ["--change-log-bytes=4096"] * self._has_short_log
                node.serve()
        for name, body in COLLECTIONS.items():
            self._insist(self._primary, "PUT", name, "", body, (200, 409))
        points = [{"id": i, "vector": [i, 0], "payload": {}} for i in PAIRED_IDS]
        for tenant in TENANTS:
            body = {"points": points, "shard_key": tenant}
            self._insist(self._primary, "PUT", "pairs", "/points", body)
        self._follow()
        if self._rng.random() < 0.7:  # Otherwise the first copy meets the faults.
            self._await_lag()

    def _finish(self, tasks):
        self._stop.is_set = True
        self._world.wait_until("the faults to end", lambda: all(task.dead for task in tasks))

    def _repeat(self, client):
        is_slow = client in (self._check_lag, self._reshard)
        while not self._stop.wait(1 if is_slow else 0.06):
            client()

    # Clients ------------------------------------------------------------------

    def _insert_event(self):
        """Also tries the standby. If that acknowledged a write, the primary would lack it."""
        cluster = self._standby if self._rng.random() < 0.1 else self._primary
        point = {"id": next(self._values), "vector": [0, 0]}
        response = request(cluster, "PUT", "events", "/points", {"points": [point]})
        if response.status == 200:
            self._acknowledged[point["id"]] = response.end

    def _change_item(self):
        ids, value = self._rng.sample(range(40), self._rng.randint(1, 4)), next(self._values)
        points = [{"id": i, "vector": [i, value], "payload": {"value": value}} for i in ids]
        id_set = f"/id-sets/{self._rng.choice(ID_SETS)}"
        method, path, body = self._rng.choice(
            [
                *[("PUT", "/points", {"points": points})] * 3,
                ("POST", "/points/delete", {"points": ids}),
                ("POST", "/points/payload", {"points": ids[:1], "payload": {"edit": value}}),
                ("PUT", id_set, {"ids": ids}),
                ("POST", f"{id_set}/{self._rng.choice(['add', 'remove'])}", {"ids": ids}),
            ]
        )
        request(self._primary, method, "items", path, body)

    def _write_pair(self):
        pair, value = sorted(self._rng.sample(PAIRED_IDS, 2)), next(self._values)
        shared = {"shard_key": self._rng.choice(TENANTS[:2])}
        if self._rng.random() < 0.3:  # A plain write must not reveal a later batch either.
            body = {"points": pair[:1], "payload": {"edit": value}, **shared}
            request(self._primary, "POST", "pairs", "/points/payload", body)
            return
        shared["payload"] = {f"{pair[0]}-{pair[1]}": value}
        operations = [{"set_payload": {"points": [i], **shared}} for i in pair]
        body = {"operations": operations, "atomic": True}
        request(self._primary, "POST", "pairs", "/points/batch", body)

    def _check_pairs(self):
        body = {"shard_key": self._rng.choice(TENANTS[:2])}
        response = request(self._standby, "POST", "pairs", "/points/scroll", body)
        if response.status != 200:
            return
        payloads = [point["payload"] for point in response.body["result"]["points"]]
        is_whole = len(payloads) == len(PAIRED_IDS) and all(
            payloads[a].get(f"{a}-{b}") == payloads[b].get(f"{a}-{b}")
            for a, b in itertools.combinations(PAIRED_IDS, 2)
        )
        if not is_whole:
            raise Failure(f"the standby shows part of an atomic batch: {payloads}")

    def _check_lag(self):
        cluster = self._standby
        status = self._status(cluster)
        if status.get("role") == "standby" and "complete_at" in status:
            self._check_has_events(cluster, status["complete_at"], scroll(cluster, "events"))

    def _check_has_events(self, cluster, time, points):
        unix_ms = round(datetime.datetime.fromisoformat(time).timestamp() * 1000)
        until = unix_ms * MS - WALL_OFFSET - BOOT_TIME
        if points is not None:
            missing = {i for i, at in self._acknowledged.items() if at < until} - points.keys()
            if missing:
                name = cluster.nodes[0].name
                raise Failure(
                    f"the cluster of {name} claims all writes until {time}, but lacks {missing}"
                )

    def _reshard(self):
        cluster = self._rng.choice([self._primary, self._standby])
        body = {"shard_number": self._rng.randint(1, 3)}
        request(cluster, "PUT", self._rng.choice(list(COLLECTIONS)), "/reshard", body)

    # Faults and changes of role -------------------------------------------------

    def _start_faults(self):
        faults = [Faults(cluster, list(COLLECTIONS)) for cluster in (self._primary, self._standby)]
        for cluster in (self._primary, self._standby):
            cluster.may_lose_data = False
            for node in cluster.nodes:
                node.may_exit = False
        tasks, end = [], self._world.now + FAULT_PHASE
        while self._world.now < end:
            self._world.wait(int(self._rng.expovariate(1.0) * SECOND))
            name, of = self._rng.choice(FAULTS), self._rng.choice(faults)
            of.is_destructive = False
            fault = self._rng.choices([self._cut_off, self._erase, getattr(of, name)], [4, 1, 5])[0]
            self._world.log("fault", fault.__name__)
            tasks.append(self._world.spawn(fault))
        return tasks

    def _links(self):
        pairs = list(itertools.product(self._primary.nodes, self._standby.nodes))
        return pairs + [(b, a) for a, b in pairs]

    def _cut_off(self):
        with self._primary.network.cutting(self._links()):
            self._world.wait(self._rng.randint(200, 4_000) * MS)

    def _erase(self):
        self._primary.command("admin", "compact", "--collection=pairs", "--timeout=10")

    def _switch(self):
        def attempt():
            timeout = f"--timeout={self._rng.choice([0.3, 10, 10])}"
            self._primary.command("standby", "switch", *peer(self._standby), timeout)
            roles = [self._status(each).get("role") for each in (self._standby, self._primary)]
            return roles == ["primary", "standby"]

        self._world.wait_until("a switch", attempt)
        self._primary, self._standby = self._standby, self._primary
        self._world.log("client", "coverage mark: planned_switch")

    def _switch_to_lagging_standby(self):
        """With its disks nearly full, a standby reads the primary's catalog but applies no write."""
        for node in self._standby.nodes:
            end = self._world.now + 8 * SECOND
            self._world.at(end, setattr, node.disk, "free_bytes", node.disk.free_bytes)
            node.disk.free_bytes = 300 << 20
        self._world.log("fault", "the disks of the standby are nearly full")
        self._world.wait(2 * SECOND)
        for _ in range(3):
            self._insert_event()
        self._world.wait(2 * SECOND)
        self._check_lag()
        self._switch()
        self._compare()

    def _promote(self):
        self._await_lag()
        with self._primary.network.cutting(self._links()):
            self._world.wait(SECOND)
            self._stop.is_set = True
            self._world.wait(7 * SECOND)  # Requests on their way end.
            status = self._insist_on_command(self._standby, "promote")[0]
        self._primary, self._standby = self._standby, self._primary
        events = self._scroll(self._primary, "events")
        self._check_has_events(self._primary, status["complete_at"], events)
        lost = self._acknowledged.keys() - events.keys()

        def export():
            output = f"--output=lost-{next(self._values)}"
            code, _, directory = self._primary.command(
                "standby", "export", *peer(self._standby), output
            )
            return code == 0 and directory / output.partition("=")[2]

        lines = map(
            json.loads, self._world.wait_until("an export", export).read_text().splitlines()
        )
        if missing := lost - {line["id"] for line in lines if line["collection"] == "events"}:
            raise Failure(f"the export of the lost writes lacks {missing}")
        if self._standby.command("standby", "follow", *peer(self._primary))[0] == 0:
            raise Failure("the former primary follows although it has its own collections")
        self._acknowledged = {i: at for i, at in self._acknowledged.items() if i not in lost}
        self._follow("--replace")
        self._feed = FeedReader(self._primary, "items", self._has_short_log)
        self._world.log("client", "coverage mark: emergency_promotion")

    def _follow(self, *flags):
        self._insist_on_command(self._standby, "follow", *peer(self._primary), *flags)

    def _await_lag(self):
        self._world.wait_until(
            "the first copy", lambda: self._status(self._standby).get("lag_seconds") is not None
        )

    # Checks at rest -------------------------------------------------------------

    def _compare(self):
        self._await_lag()
        expected = {name: self._scroll(self._primary, name) for name in COLLECTIONS}
        if missing := self._acknowledged.keys() - expected["events"].keys():
            raise Failure(f"the primary has lost the acknowledged events {missing}")
        for name in COLLECTIONS:
            self._world.wait_until(
                f"the standby to have the primary's {name}",
                lambda name=name: scroll(self._standby, name) == self._scroll(self._primary, name),
                timeout=60 * SECOND,
            )
        self._world.wait_until(
            "the standby to have the primary's id sets",
            lambda: id_sets(self._standby) == (id_sets(self._primary) or ()),
        )
        self._world.wait_until(
            "the reader of the change feed to have the items",
            lambda: self._feed.read() and self._feed.points == scroll(self._primary, "items"),
            timeout=60 * SECOND,
        )
        self._insist_on_command(self._standby, "verify", *peer(self._primary))

    def _scroll(self, cluster, name):
        boxed = self._world.wait_until(f"a scroll of {name}", lambda: _boxed(scroll(cluster, name)))
        return boxed[0]

    def _status(self, cluster):
        code, output, _ = cluster.command("standby", "status", "--json")
        return json.loads(output) if code == 0 else {}

    def _insist_on_command(self, cluster, *arguments):
        def attempt():
            code, output, _ = cluster.command("standby", *arguments, "--json")
            if "the clusters differ" in output:
                raise Failure(output)
            return code == 0 and [json.loads(output)]

        return self._world.wait_until(f"`vectron standby {arguments[0]}`", attempt)

    def _insist(self, cluster, method, name, path, body, statuses=(200,)):
        self._world.wait_until(
            f"{method} {name}{path}",
            lambda: request(cluster, method, name, path, body).status in statuses,
        )


class FeedReader:
    """A client that keeps a copy of a collection through its change feed."""

    def __init__(self, cluster, name, may_expire):
        self.points = {}
        self._cluster, self._name, self._may_expire = cluster, name, may_expire
        self._position = {"start": "copy"}

    def read(self):
        """Reads a page, and returns whether it has caught up."""
        body = {**self._position, "with_vector": True}
        response = request(self._cluster, "POST", self._name, "/changes", body)
        if response.status == 410:
            if not self._may_expire and not self._was_replaced(response):
                raise Failure(f"a cursor has expired: {response.body}")
            self.points, self._position = {}, {"start": "copy"}
        if response.status != 200:
            return False
        result = response.body["result"]
        for point in result["points"]:
            self.points[point["id"]] = point
            if point.get("deleted"):
                del self.points[point["id"]]
        self._position = {"cursor": result["cursor"]}
        return result["caught_up"]

    @staticmethod
    def _was_replaced(response):
        return "another collection" in response.body["status"]["error"]


def request(cluster, method, name, path, body=None):
    return cluster.request(cluster.any_node(), method, f"/collections/{name}{path}", body)


def peer(cluster):
    return f"{cluster.any_node().ip}:{GRPC_PORT}", "--peer-insecure"


def scroll(cluster, name):
    """Returns all points by their keys, or None."""
    body = {"limit": 100_000, "with_vector": True}
    response = request(cluster, "POST", name, "/points/scroll", body)
    if response.status != 200:
        return None
    points = response.body["result"]["points"]
    return {(p["shard_key"], p["id"]) if "shard_key" in p else p["id"]: p for p in points}


def id_sets(cluster):
    """Returns the size of each set, or None. `vectron standby verify` compares their ids."""
    response = request(cluster, "GET", "items", "/id-sets")
    if response.status != 200:
        return None
    counts = {each["name"]: each["count"] for each in response.body["result"]["id_sets"]}
    return [counts.get(name, 0) for name in ID_SETS]


def _boxed(points):
    """An empty collection is a result too."""
    return None if points is None else [points]
