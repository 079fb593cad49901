"""Vectron driver. Uses the native gRPC API."""

import collections
import json

from bench.harness import K
from bench.harness.native_api import decode, encode, enum_value

from . import ADMIN_TIMEOUT_S, Driver, gauge_is_set


class VectronDriver(Driver):
    search_method = "/vectron.v1.Vectron/Search"

    def _call(self, method, timeout_s=ADMIN_TIMEOUT_S, **fields):
        return decode(
            method, self.rpc(f"/vectron.v1.Vectron/{method}", encode(method, **fields), timeout_s)
        )

    def configuration(self):
        hnsw = self._call("GetCollection", name=self.collection).collection.config.vectors[0].hnsw
        return {
            "version": self.rest("GET", "/")["vectron_version"],
            "index": f"HNSW M={hnsw.m} efConstruction={hnsw.ef_construction}, 8-bit codes",
            "consistency": "linearizable",
            "durability": "Raft log fsynced on a quorum",
            "synced": True,
            "replicas": self.options.replicas,
        }

    def is_cluster_formed(self):
        worker = enum_value("Role", "ROLE_WORKER")
        nodes = self._call("ClusterStatus").workers
        return sum(node.alive and worker in node.roles for node in nodes) >= self.options.replicas

    def create_collection(self):
        config = {
            "name": self.collection,
            "vectors": [{"dimension": self.options.dimension, "metric": "METRIC_L2"}],
            "shard_count": self.options.replicas,
            "replication_factor": self.options.replicas,
        }
        self._call("CreateCollection", config=config)

    def drop_collection(self):
        self._call("DropCollection", name=self.collection)

    def encode_write(self, first_id, vectors):
        points = [
            {"id": {"number": number}, "vector": vector}
            for number, vector in enumerate(vectors.tolist(), first_id)
        ]
        return encode("StoreVector", collection=self.collection, points=points)

    def write(self, request, timeout_s):
        self.rpc("/vectron.v1.Vectron/StoreVector", request, timeout_s)

    def is_indexed(self):
        info = self._call("GetCollection", name=self.collection)
        if info.stats.unindexed_vector_count or self.options.replicas == 1:
            return not info.stats.unindexed_vector_count
        # Collection statistics cover one replica per shard. ClusterStatus covers all replicas.
        shards = {shard.id for shard in info.collection.shards}
        indexed_count = sum(
            replica.stats.indexed_vector_count
            for node in self._call("ClusterStatus").workers
            for replica in node.replicas
            if replica.shard_id in shards
        )
        return indexed_count >= info.stats.point_count * self.options.replicas

    def count(self):
        return self._call("Count", collection=self.collection).count

    def encode_search(self, vector):
        query = {"vector": vector.tolist(), "k": K, "ef": self.ef}
        return encode("Search", collection=self.collection, queries=[query])

    def result_ids(self, response):
        return [point.id.number for point in decode("Search", response).results[0].points]

    def existing_ids(self, ids, timeout_s):
        ids = [{"number": number} for number in ids]
        response = self._call("GetVectors", timeout_s, collection=self.collection, ids=ids)
        return {point.id.number for point in response.points}

    def change_schema(self, text, timeout_s):
        """Stores `text` in the collection's metadata, to test that the control plane works."""
        self._call(
            "ChangeCollection",
            timeout_s,
            name=self.collection,
            metadata=json.dumps({"probe": text}),
        )

    def is_healthy(self):
        """Also requires balanced leaders, or the next fault might hit a node that leads nothing."""
        status = self._call("ClusterStatus")
        if status.placement_error or not all(
            group.HasField("leader_node_id")
            and sum(r.live and not r.lag for r in group.replicas) >= self.options.replicas
            for group in status.groups
        ):
            return False
        leaders = [group.leader_node_id for group in status.groups if group.collection]
        counts = [leaders.count(worker.node_id) for worker in status.workers]
        return max(counts) - min(counts) <= 1

    def is_control_leader(self, node):
        """Returns whether `node` leads the Raft group that holds the cluster's metadata."""
        return gauge_is_set(node, "vectron_placement_leader")

    def _groups(self, status):
        return [group for group in status.groups if group.collection == self.collection]

    def placement(self):
        member = enum_value("MemberState", "MEMBER_STATE_MEMBER")
        placement = collections.defaultdict(dict)
        for group in self._groups(self._call("ClusterStatus")):
            for replica in group.replicas:
                if replica.state != member:
                    return None
                placement[replica.node_id][group.shard_id] = replica.point_count
        return placement

    def busiest_node(self, nodes):
        """Returns the one of `nodes` that leads the most shards."""
        status = self._call("ClusterStatus")
        leaders = collections.Counter(group.leader_node_id for group in self._groups(status))

        def leader_count(node):
            return sum(
                leaders[worker.node_id]
                for worker in status.workers
                if node.http == worker.http_address
                or node.name == worker.internal_address.partition(".")[0]  # a pod
            )

        return max(nodes, key=leader_count)
