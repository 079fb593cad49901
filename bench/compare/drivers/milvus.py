"""Milvus driver. Uses gRPC with the protobuf messages of pymilvus."""

import base64
import collections
import json
import math

from google.protobuf import message_factory
from pymilvus.grpc_gen import common_pb2, milvus_pb2, schema_pb2

from bench.harness import K, RequestError
from bench.harness.rest import http

from ..util import wait_for
from . import ADMIN_TIMEOUT_S, Driver, gauge_is_set

_SERVICE = milvus_pb2.DESCRIPTOR.services_by_name["MilvusService"]
_HNSW = {"M": 16, "efConstruction": 200}


def _key_value_pairs(**values):
    return [{"key": key, "value": str(value)} for key, value in values.items()]


def _decode(method, serialized):
    descriptor = _SERVICE.methods_by_name[method].output_type
    response = message_factory.GetMessageClass(descriptor).FromString(serialized)
    status = getattr(response, "status", response)
    if status.error_code or status.code:
        raise RequestError(f"{method}: {status.reason}")
    return response


class MilvusDriver(Driver):
    search_method = f"/{_SERVICE.full_name}/Search"
    survives_pause = False  # A query node exits when it finds that its lease has expired.
    # In this version, a collection with several replicas is never balanced (Milvus issue 30982).
    rebalances_itself = False
    optimizing_takes_disk_space = True  # The segments that it merges are deleted much later.

    def _send(self, method, request, timeout_s):
        return _decode(method, self.rpc(f"/{_SERVICE.full_name}/{method}", request, timeout_s))

    def _call(self, method, timeout_s=ADMIN_TIMEOUT_S, **fields):
        """Calls an RPC. Fills in the collection name if the request has a field for it."""
        descriptor = _SERVICE.methods_by_name[method].input_type
        fields |= {
            name: self.collection
            for name in ("collection_name", "collectionName")
            if name in descriptor.fields_by_name
        }
        return self._send(method, message_factory.GetMessageClass(descriptor)(**fields), timeout_s)

    def configuration(self):
        return {
            "version": self._call("GetVersion").version.removeprefix("v"),
            "index": "HNSW M={M} efConstruction={efConstruction}, float32".format(**_HNSW),
            "consistency": "Bounded for searches, Strong for reads by id",
            "durability": "appended to the message queue (one copy), no fsync",
            "synced": False,
            "replicas": self.options.replicas,
        }

    def is_cluster_formed(self):
        return self._call("CheckHealth").isHealthy

    def create_collection(self, fields=None, indexes=None):
        """`fields` maps further fields to the maximum length of a string, or None for an integer.

        `indexes` maps fields to the type of their scalar index.
        """
        self._scalar_indexes = indexes or {}
        schema = schema_pb2.CollectionSchema(name=self.collection)
        schema.fields.add(name="id", data_type="Int64", is_primary_key=True)
        dimension = _key_value_pairs(dim=self.options.dimension)
        schema.fields.add(name="vector", data_type="FloatVector", type_params=dimension)
        for name, length in (fields or {}).items():
            if length is None:
                schema.fields.add(name=name, data_type="Int64")
            else:
                limit = _key_value_pairs(max_length=length)
                schema.fields.add(name=name, data_type="VarChar", type_params=limit)
        self._call(
            "CreateCollection",
            schema=schema.SerializeToString(),
            shards_num=self.options.replicas,
            consistency_level="Bounded",
        )

    def drop_collection(self):
        self._call("DropCollection")

    def encode_write(self, first_id, vectors, columns=None):
        request = milvus_pb2.InsertRequest(collection_name=self.collection, num_rows=len(vectors))
        ids = request.fields_data.add(type="Int64", field_name="id").scalars.long_data.data
        ids.extend(range(first_id, first_id + len(vectors)))
        column = request.fields_data.add(type="FloatVector", field_name="vector").vectors
        column.dim = self.options.dimension
        column.float_vector.data.extend(vectors.ravel().tolist())
        for name, values in (columns or {}).items():
            is_text = isinstance(values[0], str)
            field = request.fields_data.add(type="VarChar" if is_text else "Int64", field_name=name)
            (field.scalars.string_data if is_text else field.scalars.long_data).data.extend(values)
        return request.SerializeToString()

    def write(self, request, timeout_s):
        self._send("Insert", request, timeout_s)

    def finish_load(self):
        """Flushes the data, builds the index, and loads the collection into the query nodes.

        Milvus recommends this order after a bulk insert.
        """
        flush = self._call("Flush", collection_names=[self.collection])
        state = {
            "segmentIDs": flush.coll_segIDs[self.collection].data,
            "flush_ts": flush.coll_flush_ts[self.collection],
        }
        wait_for("the flush", lambda: self._call("GetFlushState", **state).flushed, math.inf)
        parameters = _key_value_pairs(index_type="HNSW", metric_type="L2", params=json.dumps(_HNSW))
        self._call("CreateIndex", field_name="vector", extra_params=parameters)
        for field, index_type in self._scalar_indexes.items():
            parameters = _key_value_pairs(index_type=index_type)
            self._call("CreateIndex", field_name=field, index_name=field, extra_params=parameters)
        wait_for(
            "the indexes",
            lambda: all(index.state == common_pb2.Finished for index in self._describe_indexes()),
            math.inf,
        )
        self._call("LoadCollection", replica_number=self.options.replicas)

    def _describe_indexes(self):
        return self._call("DescribeIndex").index_descriptions

    def is_indexed(self):
        return self._call("GetLoadingProgress").progress == 100

    def optimize(self):
        """Merges segments now; Milvus would otherwise merge and re-index them during searches."""
        wait_for("automatic compaction", self._is_settled, math.inf)
        if len(self._segment_ids("GetPersistentSegmentInfo")) <= self.options.replicas:
            return  # already one segment per shard (the shard count equals options.replicas)
        collection_id = self._call("DescribeCollection").collectionID
        job = self._call("ManualCompaction", collectionID=collection_id).compactionID

        def is_compacted():
            return self._call("GetCompactionState", compactionID=job).state == common_pb2.Completed

        wait_for("compaction", lambda: is_compacted() and self._is_settled(), math.inf)

    def _segment_ids(self, method):
        return {segment.segmentID for segment in self._call(method).infos}

    def _is_settled(self):
        """Returns whether the query nodes serve exactly the stored segments, all indexed."""
        stored = self._segment_ids("GetPersistentSegmentInfo")
        served = self._segment_ids("GetQuerySegmentInfo")
        return stored == served and not any(i.pending_index_rows for i in self._describe_indexes())

    def _query(self, expression, field, timeout_s):
        response = self._call(
            "Query", timeout_s, expr=expression, output_fields=[field], consistency_level="Strong"
        )
        return [value for column in response.fields_data for value in column.scalars.long_data.data]

    def count(self):
        return self._query("", "count(*)", ADMIN_TIMEOUT_S)[0]

    def encode_search(self, vector, **fields):
        group = common_pb2.PlaceholderGroup()
        group.placeholders.add(tag="$0", type="FloatVector", values=[vector.tobytes()])
        parameters = json.dumps({"ef": self.ef} if self.ef else {})
        return milvus_pb2.SearchRequest(
            collection_name=self.collection,
            placeholder_group=group.SerializeToString(),
            dsl_type="BoolExprV1",
            nq=1,
            search_params=_key_value_pairs(
                anns_field="vector", topk=K, metric_type="L2", params=parameters
            ),
            use_default_consistency=True,
            **fields,
        ).SerializeToString()

    def result_ids(self, response):
        return _decode("Search", response).results.ids.int_id.data

    def existing_ids(self, ids, timeout_s):
        return set(self._query(f"id in {list(ids)}", "id", timeout_s))

    def change_schema(self, text, timeout_s):
        self._call("AlterCollection", timeout_s, properties=_key_value_pairs(probe=text))

    def is_healthy(self):
        replicas = self._call("GetReplicas", with_shard_nodes=True).replicas
        leaders = sum(len(replica.shard_replicas) for replica in replicas)
        # Each replica has one leader per shard, and there are as many shards as replicas.
        if leaders != self.options.replicas**2 or not self.is_cluster_formed():
            return False
        # A restarted query node leads its shards before it has loaded their segments.
        segments = self._call("GetQuerySegmentInfo").infos
        return all(len(segment.nodeIds) >= self.options.replicas for segment in segments)

    def placement(self):
        replicas = self._call("GetReplicas").replicas
        placement = collections.defaultdict(dict, {n: {} for r in replicas for n in r.node_ids})
        for segment in self._call("GetQuerySegmentInfo").infos:
            for node in segment.nodeIds:
                placement[node][segment.segmentID] = segment.num_rows
        return placement

    def rebalance(self, placement):
        """Moves about half of a replica's vectors to the node that has joined it."""
        pairs = [r.node_ids for r in self._call("GetReplicas").replicas if len(r.node_ids) == 2]
        for pair in pairs:
            target, source = sorted(pair, key=lambda node: len(placement[node]))
            segments = sorted(placement[source], key=placement[source].get, reverse=True)
            self._call(
                "LoadBalance",
                src_nodeID=source,
                dst_nodeIDs=[target],
                sealed_segmentIDs=segments[1::2],
            )
        return ["move segments"] * len(pairs)

    def deregister(self, node, control_nodes):
        """Deletes a killed query node's session from etcd.

        Otherwise, the stale session would block the restarted node for 30 s.
        """
        if "data" not in node.roles:
            return
        etcd = control_nodes[0].http
        bounds = {
            "key": b"by-dev/meta/session/querynode-",
            "range_end": b"by-dev/meta/session/querynode.",
        }
        request = {name: base64.b64encode(key).decode() for name, key in bounds.items()}
        for session in json.loads(http("POST", etcd, "/v3/kv/range", request)).get("kvs", []):
            if json.loads(base64.b64decode(session["value"]))["Address"] == node.grpc:
                http("POST", etcd, "/v3/kv/deleterange", {"key": session["key"]})

    def is_control_leader(self, node):
        return gauge_is_set(node, "etcd_server_is_leader")
