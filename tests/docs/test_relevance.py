"""The relevance benchmark reads BEIR's layout, and computes nDCG as trec_eval does."""

import gzip
import math

import pytest

from bench import relevance


def test_judged_queries_are_scored_with_graded_gains(tmp_path):
    (tmp_path / "qrels").mkdir()
    (tmp_path / "qrels/test.tsv").write_text("query\tdoc\tscore\n1\ta\t1\n1\tb\t2\n1\tc\t0\n")
    queries = b'{"_id": "1", "text": "why"}\n{"_id": "2", "text": "unjudged"}\n'
    (tmp_path / "queries.jsonl.gz").write_bytes(gzip.compress(queries))
    [(query, text, gains)] = relevance.load_queries(tmp_path, "test")
    assert (query, text) == ("1", "why") and relevance.ndcg(["b", "a"], gains) == 1
    ideal = 2 + 1 / math.log2(3)
    assert relevance.ndcg(["a", "c", "b"], gains) == pytest.approx((1 + 2 / 2) / ideal)
    assert relevance.ndcg([*"klmnopqrst", "b"], gains) == 0
