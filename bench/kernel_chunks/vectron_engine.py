"""One Vectron node. Writes use gRPC, and searches use REST, which has hybrid queries."""

import contextlib
import itertools
import json
import shutil
import subprocess
import time

import grpc

from bench.harness import BenchError, RequestError, measures, native_api, rest
from bench.harness.reporting import print_status
from vectron_tools import vectron_process

from . import query_api
from .engine import TIMEOUT_S, Engine

_NAME = "passages"
_PAYLOAD_INDEXES = {"path": "keyword", "area": "keyword", "line": "integer"}
# This tokenizer has no stemmer or stop words by default, so its terms are those of data.py.
_TEXT_INDEX = {"type": "text", "scoring": True, "tokenizer": "word"}
_RETRIED = (grpc.StatusCode.RESOURCE_EXHAUSTED, grpc.StatusCode.UNAVAILABLE)


def _has_text_scoring(binary, directory):
    """Asks a temporary server in `directory`. Release 1.0 rejects a text index with scoring."""
    directory.mkdir()
    server = vectron_process.Server(binary, directory / "data", directory / "server.log")
    with contextlib.closing(server):
        server.start()
        server.call("PUT", "/collections/probe", {"vectors": {}})
        index = {"field_name": "text", "field_schema": _TEXT_INDEX}
        status, response = server.http("PUT", "/collections/probe/index", index)
    if status not in (200, 400):
        raise BenchError(f"{binary}: creating a text index: {status} {response}")
    shutil.rmtree(directory)
    return status == 200


class VectronEngine(Engine):
    """Finds keywords with a text index if the binary can, and otherwise with a sparse vector.

    `dense_config` is merged into the settings of the dense vector field.
    """

    def __init__(self, name, directory, workload, binary, dense_config):
        super().__init__(name, directory)
        self.workload = workload
        self.binary = binary
        self.dense_config = dense_config
        self.has_text_index = _has_text_scoring(binary, directory / "probe")
        print_status(f"{name}: keywords use a {'text index' if self.has_text_index else 'vector'}")
        self._backups = directory / "backups"
        self._backup_numbers = itertools.count()
        self._channel = None
        self.server = vectron_process.Server(
            binary,
            self.data_dir,
            directory / "server.log",
            [f"--backup-target=default={self._backups}"],
        )

    @property
    def process(self):
        return self.server.process

    def start(self, launcher=()):
        self.server.launcher = [*launcher, *measures.UNPRIVILEGED]
        begin = time.monotonic()
        self.server.spawn()
        self.server.wait_ports(TIMEOUT_S)
        if self._channel:
            self._channel.close()
        self._channel = grpc.insecure_channel(self.server.grpc_address)
        return begin

    def stop(self):
        if self.is_running():
            self.server.stop(TIMEOUT_S)
            if self.process.returncode:
                self.check_running()

    def check_running(self):
        if not self.is_running():
            code, log = self.process.returncode, self.server.log_tail()
            raise BenchError(f"{self.name} exited with {code}:\n{log}")

    def load(self):
        passages = self.workload.passages
        self.server.wait_ready()
        self.create(_NAME, passages.vectors.shape[1], _PAYLOAD_INDEXES)
        self.store_all(passages, lambda batch: self.store(_NAME, self.encode_points(batch)))
        self.wait_indexed(_NAME)
        self.check_count(_NAME, passages.rows)

    def create(self, collection, dimension, payload_indexes):
        path = f"/collections/{collection}"
        dense = {"size": dimension, "distance": "Cosine"} | self.dense_config
        config = {"vectors": {"dense": dense}}
        if self.has_text_index:
            payload_indexes = payload_indexes | {"text": _TEXT_INDEX}
        else:
            config["sparse_vectors"] = {"words": {"modifier": "idf"}}
        self.server.call("PUT", path, config)
        for field, schema in payload_indexes.items():
            self.server.call("PUT", f"{path}/index", {"field_name": field, "field_schema": schema})

    def wait_indexed(self, collection):
        rest.wait_indexed(self.server, f"/collections/{collection}", interval_s=0.2)

    def check_count(self, collection, expected):
        count = self.server.call("POST", f"/collections/{collection}/points/count", {})["count"]
        if count != expected:
            raise BenchError(f"{self.name}: {collection} has {count} points instead of {expected}")

    def _encode_point(self, point):
        field = native_api.field
        dense = field(1, b"dense") + field(2, point.vector.astype("<f4").tobytes())
        encoded = native_api.id_field(point.id) + field(3, dense)
        if not self.has_text_index:
            # An analysis that is set replaces the default one, so it has no stop words.
            bm25 = {"average_length": self.workload.average_length, "analysis": {"stemmer": "none"}}
            words = {"name": "words", "bm25": bm25 | {"text": point.payload["text"]}}
            encoded += native_api.encode_message("Point", vectors=[words])
        return field(2, encoded + field(4, json.dumps(point.payload).encode()))

    def encode_points(self, points):
        return b"".join(map(self._encode_point, points))

    def store(self, collection, encoded_points):
        # Concatenating two protobuf messages merges them.
        request = native_api.encode("StoreVector", collection=collection) + encoded_points
        self._call("StoreVector", request)

    def _call(self, method, request):
        """Retries while the server is overloaded, and raises BenchError for any other failure."""
        call = self._channel.unary_unary(f"/vectron.v1.Vectron/{method}")
        deadline = time.monotonic() + rest.TIMEOUT_SECONDS
        while True:
            try:
                return call(request, timeout=rest.TIMEOUT_SECONDS)
            except grpc.RpcError as error:
                self.check_running()
                if error.code() not in _RETRIED or time.monotonic() > deadline:
                    raise BenchError(f"{self.name}: {method}: {error.details()}") from None
                time.sleep(0.5)

    def describe(self):
        about = json.loads(subprocess.check_output([self.binary, "version", "--json"]))
        return {
            "version": f"{about['version']} (commit `{about['revision'][:8]}`)",
            "index": json.dumps(self.dense_config)
            if self.dense_config
            else "default index settings",
        }

    def efforts(self, ef):
        return [{"hnsw_ef": ef}]

    def prepare(self, search, **params):
        if self.has_text_index:
            keywords = {"query": {"text": {"query": search.text, "syntax": False}}, "using": "text"}
        else:
            text = {"text": search.text, "model": "qdrant/bm25", "options": {"language": "none"}}
            keywords = {"query": text, "using": "words"}
        return query_api.encode(search, keywords, params)

    def search(self, request, collection=_NAME):
        try:
            return query_api.send(self.server.http_address, collection, request)
        except RequestError:
            self.check_running()
            raise

    def replace(self, point):
        self.store(_NAME, self.encode_points([point]))

    def back_up(self):
        before = measures.disk_bytes(self._backups)
        name = f"backup-{next(self._backup_numbers)}"
        self.server.call("POST", "/backups", {"name": name}, TIMEOUT_S)
        return measures.disk_bytes(self._backups) - before

    def has_recall_targets(self):
        return "vector_indexes" in self.server.call("GET", f"/collections/{_NAME}")

    def shard_count(self):
        response = self._call("GetCollection", native_api.encode("GetCollection", name=_NAME))
        return len(native_api.decode("GetCollection", response).collection.shards)

    def split(self):
        """Splits every shard in two, and waits until the new ones are indexed."""
        shards = 2 * self.shard_count()
        self.server.client("admin", "reshard", collection=_NAME, shards=shards, timeout_s=TIMEOUT_S)
        self.wait_indexed(_NAME)
        self.check_count(_NAME, self.workload.passages.rows)
