"""Qdrant driver. Uses gRPC for writes and searches, and REST for the rest."""

import contextlib
import json
import math
import time

from qdrant_client import grpc as messages

from bench.harness import BenchError, K
from bench.harness.rest import http

from ..util import wait_for
from . import ADMIN_TIMEOUT_S, Driver

# Qdrant's guides advise indexing after a bulk load, and few large segments for throughput. The load
# uses small ones, because inserting a sparse vector gets slower as its segment grows. Sizes are in kB.
_WHILE_LOADING = {"indexing_threshold": 0, "max_segment_size": 50_000}
_LOADED = {"indexing_threshold": 10_000, "max_segment_size": 5_000_000, "default_segment_number": 2}
# Without oversampling, a search of SIFT vectors' codes stays near a recall of 0.96 at a high ef.
RESCORING = {"rescore": True, "oversampling": 2}


class QdrantDriver(Driver):
    search_method = "/qdrant.Points/Query"
    rebalances_itself = False

    def _call(self, method, path="", body=None, timeout_s=ADMIN_TIMEOUT_S):
        return self.rest(method, f"/collections/{self.collection}{path}", body, timeout_s)["result"]

    def configuration(self):
        hnsw = self._call("GET")["config"]["hnsw_config"]
        return {
            "version": self.rest("GET", "/")["version"],
            "index": f"HNSW M={hnsw['m']} efConstruction={hnsw['ef_construct']}, "
            + ("8-bit codes" if self.options.quantized else "float32"),
            "consistency": "quorum for writes and reads by id, one replica for searches",
            # With wait=true, each replica's update worker calls msync on its WAL before it applies.
            "durability": "WAL synced and applied on a quorum (wait=true)",
            "synced": True,
            "replicas": self.options.replicas,
        }

    def is_cluster_formed(self):
        peers = self.rest("GET", "/cluster")["result"].get("peers", ())
        return self.options.replicas == 1 or len(peers) >= self.options.replicas

    def create_collection(self, **settings):
        definition = {
            "vectors": {"size": self.options.dimension, "distance": "Euclid"},
            "shard_number": self.options.replicas,
            "replication_factor": self.options.replicas,
            "write_consistency_factor": self.options.replicas // 2 + 1,
            "optimizers_config": _WHILE_LOADING,
        }
        if self.options.quantized:
            definition["quantization_config"] = {"scalar": {"type": "int8", "always_ram": True}}
        self._call("PUT", body=definition | settings)

    def drop_collection(self):
        self._call("DELETE")

    def encode_write(self, first_id, vectors):
        points = [
            {"id": {"num": number}, "vectors": {"vector": {"dense": {"data": vector}}}}
            for number, vector in enumerate(vectors.tolist(), first_id)
        ]
        request = messages.UpsertPoints(collection_name=self.collection, wait=True, points=points)
        return request.SerializeToString()

    def write(self, request, timeout_s):
        self.rpc("/qdrant.Points/Upsert", request, timeout_s)

    def finish_load(self):
        self._call("PATCH", body={"optimizers_config": _LOADED})
        # The status stays green until the optimizers start, which they never do for a few vectors.
        with contextlib.suppress(BenchError):
            wait_for("the optimizers", lambda: not self.is_indexed(), timeout_s=2, interval_s=0.02)

    def is_indexed(self):
        """Returns whether every node reports "green", meaning that its optimizers are idle.

        Each call goes to the next node. A green collection may still have unindexed segments,
        because Qdrant never indexes segments below its indexing threshold.
        """
        return all(self._call("GET")["status"] == "green" for _ in self.nodes)

    def wait_for_cleanup(self):
        """Waits for a flush, which deletes the segments that the indexed ones have replaced.

        If Qdrant is stopped sooner, it scans those segments after its next start.
        """
        time.sleep(3 * self._call("GET")["config"]["optimizer_config"]["flush_interval_sec"])

    def count(self):
        return self._call("POST", "/points/count", {"exact": True})["count"]

    def encode_search(self, vector):
        parameters = {"hnsw_ef": self.ef} if self.ef else {}
        if self.options.quantized:
            parameters["quantization"] = RESCORING
        return messages.QueryPoints(
            collection_name=self.collection,
            query={"nearest": {"dense": {"data": vector.tolist()}}},
            limit=K,
            params=parameters,
        ).SerializeToString()

    def result_ids(self, response):
        return [point.id.num for point in messages.QueryResponse.FromString(response).result]

    def existing_ids(self, ids, timeout_s):
        # Not "majority", which queries every replica and fails while any of them is down.
        points = self._call("POST", "/points?consistency=quorum", {"ids": list(ids)}, timeout_s)
        return {point["id"] for point in points}

    def change_schema(self, text, timeout_s):
        self._call("PATCH", body={"metadata": {"probe": text}}, timeout_s=timeout_s)

    def is_healthy(self):
        cluster = self._call("GET", "/cluster")
        return all(
            shard["state"] == "Active"
            for shard in cluster["local_shards"] + cluster["remote_shards"]
        )

    def placement(self):
        cluster = self._call("GET", "/cluster")
        if cluster["shard_transfers"]:
            return None
        placement = {int(peer): {} for peer in self.rest("GET", "/cluster")["result"]["peers"]}
        for shard in cluster["local_shards"] + cluster["remote_shards"]:
            placement[shard.get("peer_id", cluster["peer_id"])][shard["shard_id"]] = 1
        return placement

    def move_replica(self, shard, source, target):
        move = {"shard_id": shard, "from_peer_id": source, "to_peer_id": target}
        self._call("POST", "/cluster", {"move_shard": move})

        def has_ended():
            """Asks every node, because one may not know of the move yet."""
            views = [self._call("GET", "/cluster") for _ in self.nodes]
            return not any(view["shard_transfers"] for view in views)

        wait_for("the move", has_ended, math.inf, interval_s=0.5)
        if shard not in wait_for("the placement", self.placement)[target]:
            raise BenchError(f"Qdrant aborted the move {move}")

    def is_control_leader(self, node):
        return (
            json.loads(http("GET", node.http, "/cluster"))["result"]["raft_info"]["role"]
            == "Leader"
        )
