"""Qdrant. Like Vectron, it is written to over gRPC and searched over REST."""

from qdrant_client import grpc as messages
from qdrant_client.conversions.conversion import payload_to_grpc

from bench.compare.drivers.qdrant import RESCORING, QdrantDriver
from bench.compare.targets import launchers

from . import query_api
from .peer_engine import COLLECTION, PeerEngine

_MODEL = "qdrant/bm25"
# Only the field that searches filter on gets its own links in the graph.
_PAYLOAD_INDEXES = {
    "path": {"type": "keyword", "enable_hnsw": False},
    "area": {"type": "keyword"},
    "line": {"type": "integer", "enable_hnsw": False},
}


class QdrantEngine(PeerEngine):
    """Finds keywords with a sparse vector, which the server computes from the text."""

    driver_class = QdrantDriver

    def processes(self, program, cell):
        return launchers.qdrant(program, cell)

    def _bm25_options(self):
        average_length = self.workload.average_length
        return {"avg_len": average_length, "stemmer": {"type": "none"}, "stopwords": {}}

    def create(self):
        self.driver.create_collection(
            vectors={"dense": {"size": self.driver.options.dimension, "distance": "Cosine"}},
            sparse_vectors={"words": {"modifier": "idf"}},
        )
        for field, schema in _PAYLOAD_INDEXES.items():
            index = {"field_name": field, "field_schema": schema}
            self.driver.rest("PUT", f"/collections/{COLLECTION}/index?wait=true", index)

    def encode_points(self, points):
        bm25 = messages.Document(model=_MODEL, options=payload_to_grpc(self._bm25_options()))
        request = messages.UpsertPoints(collection_name=COLLECTION, wait=True)
        for number, vector, payload in points:
            point = request.points.add(id={"num": number}, payload=payload_to_grpc(payload))
            vectors = point.vectors.vectors.vectors
            vectors["dense"].dense.data.extend(vector.tolist())
            vectors["words"].document.CopyFrom(bm25)
            vectors["words"].document.text = payload["text"]
        return request.SerializeToString()

    def efforts(self, ef):
        rescored = {"hnsw_ef": ef, "quantization": RESCORING}
        return [
            rescored,
            rescored | {"acorn": {"enable": True}},
            {"hnsw_ef": ef, "quantization": {"rescore": False}},
        ]

    def prepare(self, search, **params):
        text = {"text": search.text, "model": _MODEL, "options": self._bm25_options()}
        return query_api.encode(search, {"query": text, "using": "words"}, params)

    def search(self, request):
        return query_api.send(self.spec.node.http, COLLECTION, request)
