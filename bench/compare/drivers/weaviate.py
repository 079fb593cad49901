"""Weaviate driver. Chooses gRPC or REST for each call as weaviate-client does."""

import json
import math
import uuid
import warnings

from bench.harness import BenchError, K, RequestError
from bench.harness.rest import http

from ..util import wait_for
from . import ADMIN_TIMEOUT_S, Driver

with warnings.catch_warnings(record=True):  # Undoes the import's changes to the warning filters.
    from weaviate.proto.v1 import aggregate_pb2, batch_pb2, search_get_pb2


def to_uuid(number):
    # The high bit avoids leading zero bytes, which Weaviate drops from binary ids.
    return str(uuid.UUID(int=1 << 127 | number))


class WeaviateDriver(Driver):
    search_method = "/weaviate.v1.Weaviate/Search"
    rebalances_itself = False
    steps_before_growth = ("run every node with REPLICA_MOVEMENT_ENABLED=true",)

    def configuration(self):
        index = self._definition["vectorIndexConfig"]
        return {
            "version": self.rest("GET", "/v1/meta")["version"],
            "index": f"HNSW maxConnections={index['maxConnections']} "
            f"efConstruction={index['efConstruction']}, "
            + ("RQ codes" if index.get("rq", {}).get("enabled") else "float32"),
            "consistency": "QUORUM for writes and reads by id, ONE for searches",
            "durability": "WAL written on a quorum, no fsync",
            "synced": False,
            "replicas": self.options.replicas,
        }

    def is_cluster_formed(self):
        cluster = self.rest("GET", "/v1/cluster/statistics", timeout_s=5)
        ready = [node for node in cluster["statistics"] if node.get("ready")]
        return cluster["synchronized"] and len(ready) >= self.options.replicas

    def create_collection(self, distance="l2-squared", **settings):
        definition = {
            "class": self.collection,
            "vectorizer": "none",
            "vectorIndexType": "hnsw",
            "vectorIndexConfig": {
                "distance": distance,
                "rq": {"enabled": self.options.quantized},
            },
            "shardingConfig": {"desiredCount": self.options.replicas},
            "replicationConfig": {"factor": self.options.replicas},
        }
        self.rest("POST", "/v1/schema", definition | settings)
        wait_for("the new shards", self.is_healthy)
        self._definition = self.rest("GET", f"/v1/schema/{self.collection}")

    def drop_collection(self):
        self.rest("DELETE", f"/v1/schema/{self.collection}")

    def encode_write(self, first_id, vectors):
        request = batch_pb2.BatchObjectsRequest(consistency_level="CONSISTENCY_LEVEL_QUORUM")
        for number, vector in enumerate(vectors, first_id):
            request.objects.add(
                collection=self.collection, uuid=to_uuid(number), vector_bytes=vector.tobytes()
            )
        return request.SerializeToString()

    def write(self, request, timeout_s):
        response = self.rpc("/weaviate.v1.Weaviate/BatchObjects", request, timeout_s)
        if errors := batch_pb2.BatchObjectsReply.FromString(response).errors:
            raise RequestError(f"{len(errors)} objects were rejected: {errors[0].error}")

    def _nodes(self):
        return self.rest("GET", f"/v1/nodes/{self.collection}?output=verbose", timeout_s=5)["nodes"]

    def is_indexed(self):
        ready = sum(
            shard["vectorIndexingStatus"] in ("READY", "LAZY_LOADING")
            and not shard["vectorQueueLength"]
            for node in self._nodes()
            for shard in node.get("shards") or []
        )
        # The shard count equals the replication factor (see create_collection).
        return ready == self.options.replicas**2

    def count(self):
        request = aggregate_pb2.AggregateRequest(collection=self.collection, objects_count=True)
        response = self.rpc("/weaviate.v1.Weaviate/Aggregate", request, ADMIN_TIMEOUT_S)
        return aggregate_pb2.AggregateReply.FromString(response).single_result.objects_count

    def set_ef(self, ef):
        """In Weaviate ef is a collection setting; -1 selects the default, dynamic ef."""
        self._definition = self.rest("GET", f"/v1/schema/{self.collection}")
        self._definition["vectorIndexConfig"]["ef"] = ef or -1
        self.rest("PUT", f"/v1/schema/{self.collection}", self._definition)
        wait_for("all nodes to apply the new ef", self.is_healthy)

    def _encode_query(self, **fields):
        return search_get_pb2.SearchRequest(
            collection=self.collection,
            metadata={"uuid": True},
            properties={},
            uses_127_api=True,
            **fields,
        ).SerializeToString()

    def encode_search(self, vector):
        return self._encode_query(limit=K, near_vector={"vector_bytes": vector.tobytes()})

    def result_ids(self, response):
        return [
            int(result.metadata.id[-12:], 16)
            for result in search_get_pb2.SearchReply.FromString(response).results
        ]

    def existing_ids(self, ids, timeout_s):
        # A filtered query finds many ids at once, but it reads only one replica, which may be
        # stale. Each id that it misses is therefore checked with a GET, which reads from a quorum.
        found = set()
        if len(ids) > 1:
            filters = {
                "operator": "OPERATOR_CONTAINS_ANY",
                "target": {"property": "_id"},
                "value_text_array": {"values": [to_uuid(number) for number in ids]},
            }
            request = self._encode_query(limit=len(ids), filters=filters)
            found.update(self.result_ids(self.search(request, timeout_s)))
        for number in set(ids) - found:
            path = f"/v1/objects/{self.collection}/{to_uuid(number)}?consistency_level=QUORUM"
            if self.rest("GET", path, timeout_s=timeout_s, missing_ok=True):
                found.add(number)
        return found

    def change_schema(self, text, timeout_s):
        self.rest(
            "PUT",
            f"/v1/schema/{self.collection}",
            self._definition | {"description": text},
            timeout_s,
        )

    def is_healthy(self):
        return self.is_cluster_formed() and self.is_indexed()

    def placement(self):
        # A shard's "objectCount" omits recent writes.
        return {
            node["name"]: {shard["name"]: 1 for shard in node.get("shards") or []}
            for node in self._nodes()
        }

    def move_replica(self, shard, source, target):
        move = {"type": "MOVE", "collection": self.collection, "shard": shard}
        move |= {"sourceNode": source, "targetNode": target}
        path = "/v1/replication/replicate"
        operation = self.rest("POST", path, move)["id"]

        def has_arrived():
            status = self.rest("GET", f"{path}/{operation}")["status"]
            if status["state"] == "CANCELLED":
                raise BenchError(f"Weaviate cancelled a move: {status}")
            return status["state"] == "READY"

        wait_for("the move", has_arrived, math.inf, interval_s=0.5)

    def is_control_leader(self, node):
        members = json.loads(http("GET", node.http, "/v1/cluster/statistics"))["statistics"]
        return all(member.get("leaderId") == node.name for member in members)
