"""Milvus, over gRPC. The vectors have length 1, so the Euclidean distance ranks like the cosine."""

import json

import numpy as np

from bench.compare.drivers.milvus import MilvusDriver
from bench.compare.targets import milvus

from .peer_engine import PeerEngine

# The maximum length of each string in bytes, or None for an integer.
_FIELDS = {"path": 256, "area": 256, "line": None, "text": 8192}
_PAYLOAD_INDEXES = {"path": "Trie", "area": "Trie", "line": "STL_SORT"}


class MilvusEngine(PeerEngine):
    driver_class = MilvusDriver
    has_keywords = False  # They came with version 2.5.
    idle_cores = 0.2

    def processes(self, program, cell):
        return milvus.processes(program, self.data_dir, cell)

    def create(self):
        self.driver.create_collection(_FIELDS, _PAYLOAD_INDEXES)

    def encode_points(self, points):
        vectors = np.stack([point.vector for point in points])
        columns = {field: [point.payload[field] for point in points] for field in _FIELDS}
        return self.driver.encode_write(points[0].id, vectors, columns)

    def efforts(self, ef):
        return [{"ef": ef}]

    def prepare(self, search, ef=None):
        self.driver.set_ef(ef)
        condition = "" if search.area is None else f"area == {json.dumps(search.area)}"
        return self.driver.encode_search(search.vector, dsl=condition, output_fields=_FIELDS)
