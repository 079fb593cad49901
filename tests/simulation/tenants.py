"""The clients of a multi-tenant collection: atomic batches, quotas, deletion and expiry."""

import datetime
import itertools

from simulation.clients import Workload, may_have_applied
from simulation.machine import BOOT_TIME, WALL_OFFSET
from simulation.world import MS, SECOND, Failure

QUOTA_POINTS = 12
NO_VERSION = 2**53  # which no document has
SEARCH = {"query": [1, 1], "limit": 100}
FUSION = ("query", {"prefetch": [SEARCH, SEARCH], "query": {"fusion": "rrf"}})  # path and body


class Chunks(Workload):
    """Replaces documents, each of which is several points, with atomic batches.

    All tenants use the same ids. A read must find exactly the chunks of one version of a document,
    and the history of each document's versions must be linearizable.
    """

    NAME = "tenants"
    PATH = f"/collections/{NAME}"
    DIMENSION = 2
    SETTINGS = (
        ("sharding_method", "custom"),
        ("tenant_limits", {"max_points": QUOTA_POINTS}),
        ("expiry", {"field": "expires"}),
    )
    TENANTS = ("a", "b", "c")
    DOCUMENTS = (1, 2)

    def __init__(self, cluster):
        super().__init__(cluster)
        self._versions = itertools.count(1)
        self._last_seen = {}  # by register
        frequent = [self._replace, self._replace, self._compare_and_set, self._read, self._read]
        frequent.append(self._fuse_during_batch)
        self.operations = frequent * 3 + [self.read_all, self._exceed_quota, self._delete_tenant]

    def read_all(self, node):
        return self._read(node, self.TENANTS)

    def replace_across_election(self):
        """A new leader gets batches before it has applied the last ones of the old leader."""
        cluster, world, network = self._cluster, self._cluster.world, self._cluster.network
        world.wait_until("the tenants' shards", lambda: self.read_all(cluster.any_node()))
        shards = world.wait_until("a leader of a tenant's shard", self._shards_with_leader)
        shard, document = self._rng.choice(shards), self._rng.choice(self.DOCUMENTS)
        leader = cluster.nodes[shard["leader_node_id"] - 1]
        others = {node.name: node for node in cluster.nodes if node is not leader}

        def replace(node, count):
            return [world.spawn(self._batch, node, count, each, document) for each in self.TENANTS]

        inbound = [(node, leader) for node in others.values()]
        with network.cutting(inbound):
            batches = replace(leader, 4)
            world.wait(3 * world.tick + 20 * MS)
            with network.cutting([link[::-1] for link in inbound]):
                text = f"group {shard['shard_id']}: this node became the leader"
                if line := world.wait_for_log(text, 3 * SECOND):
                    batches += replace(others.get(line.split()[1], leader), 1)
        world.wait_until("the batches to end", lambda: all(batch.dead for batch in batches))
        self.read_all(cluster.any_node())

    def _shards_with_leader(self):
        groups = (self._cluster.status() or {}).get("groups", [])
        return [g for g in groups if g.get("collection") == self.NAME and "leader_node_id" in g]

    def _register(self, tenant, document):
        return 10 * self.TENANTS.index(tenant) + document

    def _replace(self, node):
        return self._batch(node, self._rng.randint(1, 4)) == 200

    def _compare_and_set(self, node):
        """Sends two batches that expect the same version. Returns whether one succeeded."""
        world, statuses = self._cluster.world, []
        tenant, document = self._rng.choice(self.TENANTS), self._rng.choice(self.DOCUMENTS)
        if not self._last_seen.get(register := self._register(tenant, document)):
            self._batch(node, 1, tenant, document)
        expected = self._last_seen.get(register) or NO_VERSION

        def send(node):
            statuses.append(self._batch(node, self._rng.randint(1, 4), tenant, document, expected))

        world.spawn(send, self._cluster.any_node())
        send(node)
        world.wait_until("a batch to end", lambda: len(statuses) == 2)
        return 200 in statuses

    def _exceed_quota(self, node):
        if (status := self._batch(node, QUOTA_POINTS + 1)) == 200:
            raise Failure("a tenant has exceeded its quota")
        return status == 403

    def _fuse_during_batch(self, node):
        """A fusion finds its hits and then fetches them. Aims a batch between the two steps."""
        world, tenant = self._cluster.world, self._rng.choice(self.TENANTS)

        def replace():
            world.wait(self._rng.randrange(3) * world.tick)
            self._batch(self._cluster.any_node(), self._rng.randint(1, 4), tenant=tenant)

        batch = world.spawn(replace)
        has_read = self._read(node, [tenant], FUSION)
        world.wait_until("a batch to end", lambda: batch.dead)
        return has_read

    def _batch(self, node, count, tenant=None, document=None, expected=None):
        tenant = tenant or self._rng.choice(self.TENANTS)
        document = document or self._rng.choice(self.DOCUMENTS)
        register, version = self._register(tenant, document), next(self._versions)
        payload = {"tenant": tenant, "document": document, "version": version, "count": count}
        # Some ids are those of the old version, and the first always is.
        ids = [100 * document + i for i in [0, *self._rng.sample(range(1, count + 1), count - 1)]]
        points = [{"id": i, "vector": [i, version], "payload": payload} for i in ids]
        steps = [
            ("delete", {"filter": _match("document", document)}),
            ("upsert", {"points": points}),
        ]
        entry = {"point": register, "write": version}
        if expected:
            entry["expected"] = expected
            condition = {"update_mode": "update_only", "update_filter": _match("version", expected)}
            steps.insert(0, ("upsert", {"points": points[:1], **condition}))
        body = {
            "operations": [{name: step | {"shard_key": tenant}} for name, step in steps],
            "abort_on_failed_condition" if expected else "atomic": True,
        }
        response = self._cluster.request(node, "POST", f"{self.PATH}/points/batch", body)
        self._record_write(entry, response)
        if response.status == 200:
            self._last_seen[register] = version
        return response.status

    def _delete_tenant(self, node):
        tenant = self._rng.choice(self.TENANTS)
        response = self._cluster.request(node, "DELETE", f"{self.PATH}/tenants/{tenant}")
        for document in self.DOCUMENTS:
            self._record_write(
                {"point": self._register(tenant, document), "delete": True}, response
            )
        return response.status == 200

    def _read(self, node, tenants=None, kind=None):
        tenants = tenants or [self._rng.choice(self.TENANTS)]
        # A scroll of several tenants reads the ids and the payloads in separate steps.
        kinds = [("query", SEARCH)] + [FUSION, ("scroll", {})] * (len(tenants) == 1)
        path, body = kind or self._rng.choice(kinds)
        body = {**body, "limit": 100, "with_payload": True, "shard_key": tenants}
        response = self._cluster.request(node, "POST", f"{self.PATH}/points/{path}", body)
        if response.status != 200:
            return False
        found = {self._register(t, d): [] for t in tenants for d in self.DOCUMENTS}
        for point in response.body["result"]["points"]:
            payload = point["payload"]
            if payload["tenant"] != point["shard_key"] or payload["tenant"] not in tenants:
                raise Failure(f"a {path} for {tenants} returned {point}")
            found[self._register(payload["tenant"], payload["document"])].append(payload)
        for register, chunks in found.items():
            if chunks and chunks != chunks[:1] * chunks[0]["count"]:
                raise Failure(f"a {path} saw part of a batch: {chunks}")
            self._last_seen[register] = chunks[0]["version"] if chunks else None
            self._record({"point": register, "read": self._last_seen[register]}, response)
        return True


def _match(key, value):
    return {"must": [{"key": key, "match": {"value": value}}]}


class Expiring:
    """Writes points that have expired, and renews some of them. Has a single client."""

    LIFETIME = 3_600 * SECOND  # longer than a run, and shorter than some clock jumps

    def __init__(self, cluster):
        self._cluster = cluster
        self._world = cluster.world
        self._tenants = (f"expiring-{i}" for i in itertools.count())
        self._expired, self._renewed = set(), set()
        self._is_certain = True  # whether the last write has succeeded
        self.operations = [self._expire, self._renew]

    def check(self, node):
        """Returns whether all expired points are gone."""
        response = self._cluster.request(node, "GET", f"{Chunks.PATH}/shards")
        if response.status != 200:
            return False
        found = {entry["key"] for entry in response.body["result"]["shard_keys"]}
        wrong_clocks = sum(other.wall_offset != WALL_OFFSET for other in self._cluster.nodes)
        if wrong_clocks <= 1 and (lost := self._renewed - found):
            raise Failure(f"points have expired too early: {sorted(lost)}")
        return not self._expired & found

    def _expire(self, node):
        tenant = next(self._tenants)
        # So long ago that it is in the past by every clock.
        self._write(node, tenant, -1_000 * self.LIFETIME)
        self._expired.add(tenant)
        return tenant

    def _renew(self, node):
        tenant = self._expire(node)
        self._world.wait(self._world.rng.randrange(300) * MS)
        is_certain, response = self._is_certain, self._write(node, tenant, self.LIFETIME)
        if response.status == 200 or may_have_applied(response):
            self._expired.remove(tenant)
        # A write with an unknown outcome may still overwrite the renewal.
        if response.status == 200 and is_certain:
            self._renewed.add(tenant)

    def _write(self, node, tenant, lifetime):
        seconds = (WALL_OFFSET + BOOT_TIME + self._world.now + lifetime) // SECOND
        expires = datetime.datetime.fromtimestamp(seconds, datetime.UTC).isoformat()
        point = {"id": 1, "vector": [0, 0], "payload": {"expires": expires}}
        body = {"points": [point], "shard_key": tenant}
        response = self._cluster.request(node, "PUT", f"{Chunks.PATH}/points", body)
        self._is_certain = response.status == 200
        return response
