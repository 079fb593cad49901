"""Qdrant driver. Uses REST, the default transport of its Python client."""

import json

from vectron_tools.bench import K
from vectron_tools.bench.rest import http

from . import ADMIN_TIMEOUT_S, Driver


class QdrantDriver(Driver):
    def _call(self, method, path="", body=None, timeout_s=ADMIN_TIMEOUT_S):
        return self.rest(method, f"/collections/{self.collection}{path}", body, timeout_s)["result"]

    def configuration(self):
        hnsw = self._call("GET")["config"]["hnsw_config"]
        return {
            "version": self.rest("GET", "/")["version"],
            "index": f"HNSW M={hnsw['m']} efConstruction={hnsw['ef_construct']}, "
            + ("8-bit codes" if self.options.quantized else "float32"),
            "consistency": "quorum for writes and reads by id, one replica for searches",
            "durability": "WAL flushed and applied (wait=true)",
            "replicas": self.options.replicas,
        }

    def is_cluster_formed(self):
        return (
            self.options.replicas == 1
            or len(self.rest("GET", "/cluster")["result"].get("peers", ())) >= self.options.replicas
        )

    def create_collection(self):
        definition = {
            "vectors": {"size": self.options.dimension, "distance": "Euclid"},
            "shard_number": self.options.replicas,
            "replication_factor": self.options.replicas,
            "write_consistency_factor": self.options.replicas // 2 + 1,
        }
        if self.options.quantized:
            definition["quantization_config"] = {"scalar": {"type": "int8", "always_ram": True}}
        self._call("PUT", body=definition)

    def drop_collection(self):
        self._call("DELETE")

    def encode_write(self, first_id, vectors):
        batch = {"ids": list(range(first_id, first_id + len(vectors))), "vectors": vectors.tolist()}
        return json.dumps({"batch": batch}, separators=(",", ":")).encode()

    def write(self, request, timeout_s):
        self._call("PUT", "/points?wait=true", request, timeout_s)

    def is_indexed(self):
        """Returns whether every node reports "green", meaning that its optimizers are idle.

        Each call goes to the next node. A green collection may still have unindexed segments,
        because Qdrant never indexes segments below its indexing threshold.
        """
        return all(self._call("GET")["status"] == "green" for _ in range(self.options.replicas))

    def count(self):
        return self._call("POST", "/points/count", {"exact": True})["count"]

    def encode_search(self, vector):
        parameters = {"hnsw_ef": self.ef} if self.ef else {}
        if self.options.quantized:
            parameters["quantization"] = {"rescore": True}
        return json.dumps({"query": vector.tolist(), "limit": K, "params": parameters}).encode()

    def search(self, request, timeout_s):
        path = f"/collections/{self.collection}/points/query"
        return http("POST", next(self._addresses), path, request, timeout_s)

    def result_ids(self, response):
        return [point["id"] for point in json.loads(response)["result"]["points"]]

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

    def is_control_leader(self, node):
        return (
            json.loads(http("GET", node.http, "/cluster"))["result"]["raft_info"]["role"]
            == "Leader"
        )
