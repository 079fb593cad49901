"""A run in which a cluster of one to three nodes loses its quorums, and an operator recovers it.

It checks the rule of the recovery commands: while an intact copy of a point exists on any disk, a
documented command brings it back, and no command makes things worse. Each disaster leaves such a
copy of every point. The cluster must get back the points of which a surviving node has one, and
the others must be in an export of a lost node's disk or of a quarantine.
"""

import dataclasses
import itertools
import re
import shutil

from simulation.cluster import OLD_RELEASE_FLAG, Node
from simulation.faults import SWITCH_LOG
from simulation.world import MS, SECOND, Failure

NODE_COUNTS = (1, 2, 2, 3)
NAME = "points"
PATH = f"/collections/{NAME}"
TENANTS = ("a", "b", "c")
ACCEPT = "--accept-data-loss"


@dataclasses.dataclass
class Plan:
    """The main choices of a run. They are made first, so a seed has the same ones for any build."""

    factor: int
    read_replicas: int | str
    shards: int
    survivor: Node | None  # If set, all other nodes are lost. Otherwise `victim` is damaged.
    victim: Node
    moment: str  # of the disaster: "idle", "switch" or "resharded"
    damages_stores: bool
    salvages_first: bool  # The operator does so whether or not that is the right command.

    @classmethod
    def draw(cls, cluster):
        rng, count = cluster.world.rng, len(cluster.nodes)
        return cls(
            factor=rng.choice([1, count]),
            read_replicas=rng.choice([0, "all"]),
            shards=rng.choice([1, 2]),
            survivor=rng.choice([None, cluster.any_node()]) if count > 1 else None,
            victim=cluster.any_node(),
            moment=rng.choice(["idle", "switch", "resharded"]),
            damages_stores=rng.random() < 0.5,
            salvages_first=rng.random() < 0.4,
        )


class Points:
    """Writes each point once, so any copy of it is the right one."""

    def __init__(self, cluster):
        self._cluster, self._world, self._rng = cluster, cluster.world, cluster.world.rng
        self._ids = itertools.count()
        self._has_tenants = self._rng.random() < 0.3
        self._sent = {}  # by id
        self.acknowledged = set()

    def create(self, node, **settings):
        body = {"vectors": {"size": 2, "distance": "Dot"}, **settings}
        if self._has_tenants:
            body["sharding_method"] = "custom"
        if self._rng.random() < 0.3:
            body["expiry"] = {"ttl_seconds": 3_600}
        self._world.wait_until(
            "the creation of the collection",
            lambda: self._cluster.request(node, "PUT", PATH, body).status in (200, 409),
        )

    def write(self, node, count=12):
        """Returns whether it succeeded."""
        points = [
            {"id": i, "vector": [i, 1], "payload": {"text": f"{self._rng.getrandbits(256):x}"}}
            for i in itertools.islice(self._ids, count)
        ]
        self._sent |= {point["id"]: point for point in points}
        body = {"points": points}
        if self._has_tenants:
            body["shard_key"] = self._rng.choice(TENANTS)
        if self._cluster.request(node, "PUT", f"{PATH}/points", body).status != 200:
            return False
        self.acknowledged |= {point["id"] for point in points}
        return True

    def read(self, node, name=NAME):
        """Waits until the collection serves, and returns its ids."""
        found = []

        def scroll():
            body = {"limit": 9_999, "with_vector": True}
            path = f"/collections/{name}/points/scroll"
            found[:] = [self._cluster.request(node, "POST", path, body)]
            return found[0].status == 200

        self._world.wait_until(f"{node.name} to serve {name}", scroll, 30 * SECOND)
        points = found[0].body["result"]["points"]
        for point in points:
            if {**point, "shard_key": 0} != {**self._sent.get(point["id"], {}), "shard_key": 0}:
                raise Failure(f"{node.name} has a point that nobody wrote: {point}")
        return {point["id"] for point in points}


class Operator:
    """Follows the runbooks for lost quorums and corruption, and notes what nothing pointed to."""

    def __init__(self, cluster, nodes, lost_ids):
        self._cluster, self._world = cluster, cluster.world
        self._nodes, self._lost_ids = nodes, lost_ids
        self.unadvised = []

    def recover(self):
        self._world.wait_until("the recovery", self._step, 90 * SECOND)

    def salvage(self, node, *flags):
        self._world.wait_until(f"{node.name} to stop", lambda: not node.process)
        before = _files_of(node)
        code, _ = node.run_offline("admin", "salvage", *flags)
        if _files_of(node) != before:
            raise Failure(f"a salvage without {ACCEPT} has changed the shards of {node.name}")
        if code != 0:
            node.run_offline("admin", "salvage", *flags, ACCEPT)

    def _step(self):
        """Runs the next command. Returns whether none is left."""
        self._world.wait(SECOND)
        for node in self._nodes:
            if node.exit_log and not node.process:
                self._note(node.exit_log, "admin salvage --data-dir")
                return self._restart(node, lambda node=node: self.salvage(node))
        answers = [self._cluster.request(node, "GET", "/cluster/status") for node in self._nodes]
        for node, answer in zip(self._nodes, answers, strict=True):
            if "admin salvage" in str(answer.body) and answer.status != 200:
                self._note(str(answer.body), "admin salvage --data-dir")
                if self._is_stuck(node):
                    return self._restart(node, lambda node=node: self.salvage(node))
        if any(answer.status != 200 for answer in answers):
            return False
        status = answers[0].body["result"]
        if "placement_error" in status:
            return self._lost_ids and self._recover_placement(status)
        by_id = {a.body["result"]["node_id"]: n for n, a in zip(self._nodes, answers, strict=True)}
        stuck = [group for group in status["groups"][1:] if not _can_serve(group)]
        if stuck:
            self._recover_shard(self._world.rng.choice(stuck), by_id, status["advice"])
        return not stuck and not status["reshardings"]

    def _is_stuck(self, node):
        """A node whose log is damaged starts by itself if the placement group has a quorum."""
        self._world.wait(3 * SECOND)
        return self._cluster.request(node, "GET", "/cluster/status").status != 200

    def _recover_placement(self, status):
        lost_members = [
            r for r in status["groups"][0]["replicas"] if r["node_id"] in self._lost_ids
        ]
        if 2 * len(lost_members) < len(status["groups"][0]["replicas"]):
            return False
        node, lost = self._nodes[0], ",".join(map(str, self._lost_ids))
        flags = [f"--recover-placement={status['node_id']}", f"--lost-nodes={lost}", ACCEPT]
        if not any(flag in node.arguments for flag in flags):
            self._note(self._cluster.admin("status", node=node)[1], "--recover-placement")
            self._restart(node, lambda: node.arguments.extend(flags))
        return False

    def _recover_shard(self, group, by_id, advice):
        command = ("recover-shard", "--shard", group["shard_id"])
        _, preview = self._cluster.admin(*command, node=self._nodes[0])
        copies = group["replicas"] + group["read_replicas"]
        # The cluster may have noticed the loss only after it gave that advice.
        advice = "\n".join(advice) + self._cluster.admin("status", node=self._nodes[0])[1]
        if ACCEPT in preview:
            self._note(advice, "admin recover-shard")
            self._cluster.admin(*command, ACCEPT, node=self._nodes[0])
        elif len(copies) == 1 and "failure" in copies[0]:
            self._note(advice, "admin salvage --data-dir")
            node = by_id[copies[0]["node_id"]]
            self._restart(node, lambda: self.salvage(node))

    def _restart(self, node, while_down):
        node.hold(Node.terminate if node.process else Node.kill)
        node.release(0, while_down)
        return False

    def _note(self, text, command):
        if command not in text:
            self.unadvised.append(command)


def run(cluster):
    """Runs as a task of the cluster's world. Raises Failure if a check fails."""
    world, nodes = cluster.world, list(cluster.nodes)
    plan = Plan.draw(cluster)
    cluster.may_lose_data = True
    for node in nodes:
        node.arguments = [each for each in node.arguments if each != OLD_RELEASE_FLAG]
        node.may_exit = True
        node.serve()
    node_ids = _await_node_ids(cluster)
    points = Points(cluster)
    points.create(
        nodes[0],
        shard_number=plan.shards,
        replication_factor=plan.factor,
        read_replicas=plan.read_replicas,
    )
    is_everywhere = len(nodes) > 1 and (plan.factor > 1 or plan.read_replicas == "all")
    backed_up = _fill(cluster, points)
    if plan.moment != "idle":
        cluster.admin("compact", "--collection", NAME)  # flushes the stores and truncates the logs
    if plan.moment == "resharded":
        _reshard(cluster)
    copy_count = len(nodes) if is_everywhere else 1
    world.wait_until("equal copies", lambda: _is_settled(cluster, copy_count))
    sources = _await_switch(cluster) if plan.moment == "switch" else []

    promised = points.acknowledged.copy() if is_everywhere or not plan.survivor else set()
    lost = [node for node in nodes if plan.survivor not in (None, node)]
    survivors = [node for node in nodes if node not in lost]
    operator = Operator(cluster, survivors, [node_ids[node] for node in lost])
    if lost:
        _lose_nodes(cluster, points, plan.survivor, lost)
        if plan.salvages_first:
            plan.survivor.hold(Node.kill)
            plan.survivor.release(0, lambda: operator.salvage(plan.survivor, "--abandon-peers"))
    else:
        _damage(cluster, plan, is_everywhere, sources)
        plan.victim.release(0, lambda: plan.salvages_first and operator.salvage(plan.victim))
        world.wait(SECOND)
        cluster.admin("verify")  # finds the damage
    operator.recover()
    found = points.read(survivors[0])
    if missing := promised - found:
        raise Failure(f"the recovery has dropped points with an intact copy: {sorted(missing)}")

    for node in lost:  # They come back too late, and must do no harm.
        world.spawn(node.release, 0, None)
    world.wait(3 * SECOND if lost else 0)
    world.wait_until("a write", lambda: points.write(survivors[0]), 30 * SECOND)
    recovered, found = found, points.read(survivors[0])
    if missing := recovered - found:
        raise Failure(f"points have disappeared after the recovery: {sorted(missing)}")
    if backed_up and not lost:
        _check_restore(cluster, points, backed_up)
    for node in nodes:
        node.hold(Node.kill)
    for source in _exportable(nodes, lost):
        if points.acknowledged - found:
            found |= _export(cluster, points, source)
    if missing := points.acknowledged - found:
        raise Failure(f"no disk has these points any more: {sorted(missing)}")
    if operator.unadvised:
        raise Failure(f"nothing told the operator to use `{operator.unadvised[0]}`")


def _await_node_ids(cluster):
    ids = {}

    def has_id(node):
        answer = cluster.request(node, "GET", "/cluster/status")
        if answer.status == 200 and "placement_error" not in answer.body["result"]:
            ids[node] = answer.body["result"]["node_id"]
        return node in ids

    cluster.world.wait_until("the cluster to form", lambda: all(map(has_id, cluster.nodes)))
    return ids


def _fill(cluster, points):
    """Writes points between other operations. Returns the ids in the backup, if it made one."""
    world, rng, node, backed_up = cluster.world, cluster.world.rng, cluster.nodes[0], None
    for step in ["", *rng.sample(["reshard", "reshard", "compact", "backup", ""], 2)]:
        if step == "reshard":
            _reshard(cluster)
        elif step == "compact":
            cluster.admin("compact", "--collection", NAME)
        elif step == "backup" and _run_job(cluster, "/backups", {"name": "early"}):
            backed_up = points.acknowledged.copy()
        for _ in range(3):
            world.wait_until("a write", lambda: points.write(node))
    return backed_up


def _reshard(cluster):
    count = (len(cluster.status()["groups"]) - 1) % 3 + 1
    cluster.admin("reshard", "--collection", NAME, "--shards", count, timeout_s=30)


def _run_job(cluster, path, body):
    answer = cluster.request(cluster.nodes[0], "POST", f"{path}?wait=true", body)
    return answer.status == 200


def _check_restore(cluster, points, backed_up):
    def restore():
        body = {"collection": NAME, "new_name": "restored", "replace": True}
        return _run_job(cluster, "/backups/early/restore", body)

    cluster.world.wait_until("a restore", restore, 60 * SECOND)
    if (found := points.read(cluster.nodes[0], "restored")) != backed_up:
        raise Failure(f"a restore differs from its backup in {sorted(found ^ backed_up)}")


def _is_settled(cluster, copy_count):
    status = cluster.status() or {"reshardings": True}
    return (
        not status["reshardings"]
        and all(
            sum(c["state"] == "member" for c in group["replicas"] + group["read_replicas"])
            >= copy_count
            for group in status["groups"][1:]
        )
        and cluster.admin("verify")[0] == 0
    )


def _can_serve(group):
    """Whether it has a quorum. A leader that has lost its quorum is still listed for a while."""
    voters = [replica for replica in group["replicas"] if replica["state"] != "joining"]
    return "leader_node_id" in group and 2 * sum(voter["live"] for voter in voters) > len(voters)


def _await_switch(cluster):
    """Starts a split or a merge. Returns the ids of the shards whose points all have a new shard."""
    world, count = cluster.world, len(cluster.status()["groups"]) - 1
    body, first = {"shard_number": 1 if count > 1 else 2}, len(cluster.world.trace)
    shard_ids = [group["shard_id"] for group in cluster.status()["groups"][1:]]
    cluster.request(cluster.any_node(), "PUT", f"{PATH}/reshard", body)
    is_switching = world.wait_for_log(SWITCH_LOG, 3 * SECOND)
    world.wait(world.rng.randrange(6) * world.tick)
    begun = re.search(
        r"replacing (\d+) shards, from shard (\d+) on", "\n".join(world.trace[first:])
    )
    if not (is_switching and begun and int(begun[2]) in shard_ids):
        return []
    return shard_ids[shard_ids.index(int(begun[2])) :][: int(begun[1])]


def _lose_nodes(cluster, points, survivor, lost):
    """Stops the lost nodes, after a write that the survivor may have missed."""
    world, rng = cluster.world, cluster.world.rng
    links = [link for node in lost for link in ((node, survivor), (survivor, node))]
    with cluster.network.cutting(links):
        world.wait(rng.choice([0, 1_000]) * MS)
        points.write(lost[0])
        for node in lost:
            world.log("fault", f"losing {node.name}")
            node.hold(rng.choice([Node.kill, Node.lose_power]))
    world.wait(6 * SECOND)  # for the others to notice


def _damage(cluster, plan, is_everywhere, sources):
    """Stops the victim, and damages files whose points are also in other files."""
    world, rng, node = cluster.world, cluster.world.rng, plan.victim
    data = node.directory / "data"
    patterns = ["raft/*.log", *rng.choice([[], ["placement/catalog"]])]
    if plan.damages_stores and sources:
        patterns = [f"shards/shard-{shard}-*/*/store/*.sst" for shard in sources]
    elif plan.damages_stores and is_everywhere:
        patterns = ["shards/*/*/store/*.sst", *rng.choice([[], patterns])]
    # A shutdown flushes the stores. After a resharding, they must have been flushed already.
    node.hold(Node.kill if plan.moment == "resharded" else Node.terminate)
    world.wait_until(f"{node.name} to stop", lambda: not node.process)
    node.disk.flush()
    for path in sorted(path for pattern in patterns for path in data.glob(pattern)):
        world.log("fault", f"flipping bits in {path.relative_to(data)}")
        content = bytearray(path.read_bytes())
        for offset in rng.sample(range(len(content.rstrip(b"\0"))), rng.choice([1, 3, 10])):
            content[offset] ^= 1
        path.write_bytes(content)


def _files_of(node):
    paths = sorted(node.directory.glob("data/shards/**/*"))
    return [(path, path.read_bytes()) for path in paths if path.is_file()]


def _exportable(nodes, lost):
    for node in nodes:
        yield from sorted(node.directory.glob("data/quarantine/*-shard-*"))
    yield from (node.directory / "data" for node in lost)


def _export(cluster, points, source):
    """Does what `vectron export --data-dir` does, for all collections. Returns the ids."""
    reader = Node(cluster, f"reader-{len(cluster.network.machines)}")
    cluster.world.log("fault", f"exporting {source.relative_to(cluster.directory)}")
    data = reader.directory / "data"
    if replica := re.search(r"shard-\d+-r\d+$", source.name):
        shutil.copytree(source, data / "shards" / replica[0])
        shutil.copy(source.parents[1] / "FORMAT", data)
        if (log := data / "shards" / replica[0] / "raft").exists():
            log.rename(data / "raft")
        (data / "raft").mkdir(exist_ok=True)
    else:
        ignored = shutil.ignore_patterns("ballast-*")
        shutil.copytree(source, data, ignore=ignored, dirs_exist_ok=True)
    code, output = reader.run_offline("admin", "salvage", "--abandon-peers", ACCEPT)
    if code != 0:
        raise Failure(f"the disk cannot be read: {output}")
    reader.serve()
    answers = []

    def list_collections():
        answers.append(cluster.request(reader, "GET", "/collections"))
        return answers[-1].status == 200

    cluster.world.wait_until("the copy to start", list_collections, 30 * SECOND)
    names = [each["name"] for each in answers[-1].body["result"]["collections"]]
    found = set().union(*(points.read(reader, name) for name in names))
    reader.kill()
    return found
