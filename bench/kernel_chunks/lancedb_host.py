"""The child process of LanceDbEngine. Executes pickled calls from standard input."""

import contextlib
import functools
import pickle
import sys

import lancedb
import numpy as np
import pyarrow as pa
from lancedb.index import FTS, Bitmap, BTree, IvfRq
from lancedb.rerankers import RRFReranker

from bench.harness import K

from .data import PREFETCH, RRF_K, Passages

_BATCH = 5000


def _record_batch(points):
    vectors = np.stack([point.vector for point in points])
    batch = pa.RecordBatch.from_pylist([{"id": point.id} | point.payload for point in points])
    column = pa.FixedSizeListArray.from_arrays(vectors.ravel(), vectors.shape[1])
    return batch.append_column("vector", column)


class Host:
    def __init__(self, directory):
        self._directory = directory

    @functools.cached_property
    def _table(self):
        return lancedb.connect(self._directory).open_table("passages")

    def ping(self):
        """Returns once the imports are done."""

    def load(self, directory, rows):
        passages = Passages(directory, rows)
        schema = _record_batch([next(passages.points())]).schema
        batches = map(_record_batch, passages.batches(_BATCH))
        reader = pa.RecordBatchReader.from_batches(schema, batches)
        table = lancedb.connect(self._directory).create_table("passages", reader)
        indexes = {
            "vector": IvfRq(distance_type="cosine"),
            "text": FTS(
                stem=False, remove_stop_words=False, ascii_folding=False, max_token_length=None
            ),
            "id": BTree(),  # for replacing points
            "path": BTree(),
            "area": Bitmap(),
            "line": BTree(),
        }
        for column, config in indexes.items():
            table.create_index(column, config=config)

    def search(self, vector, text, area, probes, refine_factor):
        columns = ["id", "path", "area", "line", "text"]
        if text is None:
            query = self._table.search(vector).limit(K).select([*columns, "_distance"])
        elif vector is None:
            query = self._table.search(text, query_type="fts").limit(K).select([*columns, "_score"])
        else:
            # The limit applies to each half too.
            query = self._table.search(query_type="hybrid").vector(vector).text(text)
            query = query.rerank(RRFReranker(RRF_K)).limit(PREFETCH).select(columns)
        if vector is not None:
            query = query.distance_type("cosine").refine_factor(refine_factor)
        if probes is not None:
            # LanceDB decides how many further lists to probe.
            query = query.maximum_nprobes(0).minimum_nprobes(probes)
        if area is not None:
            quoted = area.replace("'", "''")
            query = query.where(f"area = '{quoted}'", prefilter=True)
        return query.to_arrow()["id"][:K].to_pylist()

    def replace(self, point):
        rows = pa.Table.from_batches([_record_batch([point])])
        self._table.merge_insert("id").when_matched_update_all().execute(rows)


def main():
    host, responses = Host(sys.argv[1]), sys.stdout.buffer
    with contextlib.redirect_stdout(sys.stderr):
        while sys.stdin.buffer.peek():
            method, arguments = pickle.load(sys.stdin.buffer)
            pickle.dump(getattr(host, method)(*arguments), responses)
            responses.flush()


if __name__ == "__main__":
    main()
