"""Weaviate, over gRPC."""

from bench.compare.drivers.weaviate import WeaviateDriver, batch_pb2, search_get_pb2, to_uuid
from bench.compare.targets import launchers
from bench.harness import K

from .data import PREFETCH
from .peer_engine import COLLECTION, PeerEngine

_KEYWORD = {"dataType": ["text"], "tokenization": "field", "indexSearchable": False}
_PROPERTIES = [
    {"name": "path"} | _KEYWORD,
    {"name": "area"} | _KEYWORD,
    {"name": "line", "dataType": ["int"]},
    {"name": "text", "dataType": ["text"], "tokenization": "word", "indexFilterable": False},
]


class WeaviateEngine(PeerEngine):
    driver_class = WeaviateDriver
    _ef = None

    def processes(self, program, cell):
        [spec] = launchers.weaviate(program, cell)
        spec.environment["QUERY_HYBRID_MAXIMUM_RESULTS"] = PREFETCH
        return [spec]

    def create(self):
        self.driver.create_collection(
            distance="cosine",
            properties=_PROPERTIES,
            invertedIndexConfig={"stopwords": {"preset": "none"}},
        )

    def encode_points(self, points):
        request = batch_pb2.BatchObjectsRequest()
        for number, vector, payload in points:
            point = request.objects.add(
                collection=COLLECTION, uuid=to_uuid(number), vector_bytes=vector.tobytes()
            )
            point.properties.non_ref_properties.update(payload)
        return request.SerializeToString()

    def efforts(self, ef):
        return [{"ef": ef}]

    def configure(self, ef=None):
        if ef != self._ef:
            self.driver.set_ef(ef)
            self._ef = ef

    def prepare(self, search, ef=None):
        request = search_get_pb2.SearchRequest(
            collection=COLLECTION,
            limit=K,
            metadata={"uuid": True},
            properties={"return_all_nonref_properties": True},
            uses_127_api=True,
        )
        if search.text is None:
            request.near_vector.vector_bytes = search.vector.tobytes()
        elif search.vector is None:
            request.bm25_search.query = search.text
        else:
            hybrid = request.hybrid_search
            hybrid.query, hybrid.vector_bytes = search.text, search.vector.tobytes()
            hybrid.alpha, hybrid.fusion_type = 0.5, "FUSION_TYPE_RANKED"
        if search.area is not None:
            request.filters.operator = "OPERATOR_EQUAL"
            request.filters.target.property = "area"
            request.filters.value_text = search.area
        return request.SerializeToString()
