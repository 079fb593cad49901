"""Reads a text data set; bench/README.md describes its files."""

import json

from bench.harness import BenchError
from vectron_tools import texmex

# Tolerance for comparing scores, because those in queries.jsonl are rounded.
SCORE_TOLERANCE = 2e-6


class TextDataset:
    """Base vectors with payloads, and query vectors with filters and ground truth.

    Unless `needs_texts`, a directory may have only vectors. Payloads and filters are then empty.
    """

    def __init__(self, directory, needs_texts=True):
        data = texmex.find_texmex(directory)
        self.name = data.name
        self.base = texmex.VectorReader(data.base)
        reader = texmex.VectorReader(data.queries)
        self.has_texts = needs_texts or data.base.with_name("payloads.jsonl").exists()
        if self.has_texts:
            with open(data.base.with_name("payloads.jsonl"), encoding="utf-8") as file:
                self.payloads = [json.loads(line) for line in file]
            with open(data.base.with_name("queries.jsonl"), encoding="utf-8") as file:
                self.queries = [json.loads(line) for line in file]
        else:
            self.payloads = [{}] * self.base.count
            self.queries = [{"filter": {}} for _ in range(reader.count)]
        if (len(self.payloads), len(self.queries)) != (self.base.count, reader.count):
            raise BenchError(
                f"{directory}: expected one payload per base vector and one query per query vector"
            )
        for row, query in enumerate(self.queries):
            query["vector"] = reader.row(row)


def recall(query, points):
    """Returns the recall of the search results `points`.

    A point whose score ties with that of the k-th true nearest neighbor also counts as correct.
    """
    nearest, scores = set(query["nearest"]), query["scores"]
    hits = sum(
        point["id"] in nearest or point["score"] >= scores[-1] - SCORE_TOLERANCE for point in points
    )
    return min(hits, len(scores)) / len(scores)


def matches_filter(payload, filter_):
    """Evaluates a filter from queries.jsonl locally, independently of the server."""
    if "key" in filter_:
        return _matches(payload.get(filter_["key"]), filter_)
    unknown = set(filter_) - {"must", "should", "must_not"}
    if unknown:
        raise BenchError(f"unsupported filter clauses: {', '.join(sorted(unknown))}")
    should = filter_.get("should", [])
    return (
        all(matches_filter(payload, condition) for condition in filter_.get("must", []))
        and (not should or any(matches_filter(payload, condition) for condition in should))
        and not any(matches_filter(payload, condition) for condition in filter_.get("must_not", []))
    )


def _matches(field, condition):
    values = field if isinstance(field, list) else [] if field is None else [field]
    if "match" in condition:
        match = condition["match"]
        expected = match["any"] if "any" in match else [match["value"]]
        return any(value in expected for value in values)
    compare = {
        "lt": lambda a, b: a < b,
        "lte": lambda a, b: a <= b,
        "gt": lambda a, b: a > b,
        "gte": lambda a, b: a >= b,
    }
    return any(
        all(compare[name](value, bound) for name, bound in condition["range"].items())
        for value in values
    )
