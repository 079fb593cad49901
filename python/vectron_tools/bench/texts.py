"""Texts with payloads, and queries with filters and their exact answers, as bench/queries.sh
reads them: see bench/README.md for the files."""

import json

from vectron_tools import texmex
from vectron_tools.bench.reporting import BenchFailed

# Scores in the file are rounded.
SAME_SCORE = 2e-6


class Texts:
    """A folder of base and query vectors, payloads.jsonl and queries.jsonl, all row by row."""

    def __init__(self, folder):
        data = texmex.find_texmex(folder)
        self.name = data.name
        self.base = texmex.VectorReader(data.base)
        with open(data.base.with_name("payloads.jsonl"), encoding="utf-8") as file:
            self.payloads = [json.loads(line) for line in file]
        with open(data.base.with_name("queries.jsonl"), encoding="utf-8") as file:
            self.queries = [json.loads(line) for line in file]
        reader = texmex.VectorReader(data.queries)
        if (len(self.payloads), len(self.queries)) != (self.base.count, reader.count):
            raise BenchFailed(f"{folder}: as many payloads and queries are wanted as vectors")
        for row, query in enumerate(self.queries):
            query["vector"] = reader.row(row)
        reader.close()


def recall(query, points):
    """Of the exact nearest, the share that is among `points`; who is as near as the last is right."""
    nearest, scores = set(query["nearest"]), query["scores"]
    right = sum(point["id"] in nearest or point["score"] >= scores[-1] - SAME_SCORE
                for point in points)
    return min(right, len(scores)) / len(scores)


def passes(payload, filter_):
    """Whether the payload meets a filter of queries.jsonl, told without the server."""
    if "key" in filter_:
        return _meets(payload.get(filter_["key"]), filter_)
    unknown = set(filter_) - {"must", "should", "must_not"}
    if unknown:
        raise BenchFailed(f"a filter with {', '.join(sorted(unknown))}")
    should = filter_.get("should", [])
    return (all(passes(payload, condition) for condition in filter_.get("must", [])) and
            (not should or any(passes(payload, condition) for condition in should)) and
            not any(passes(payload, condition) for condition in filter_.get("must_not", [])))


def _meets(found, condition):
    values = found if isinstance(found, list) else [] if found is None else [found]
    if "match" in condition:
        match = condition["match"]
        wanted = match["any"] if "any" in match else [match["value"]]
        return any(value in wanted for value in values)
    compare = {"lt": lambda a, b: a < b, "lte": lambda a, b: a <= b,
               "gt": lambda a, b: a > b, "gte": lambda a, b: a >= b}
    return any(all(compare[name](value, bound) for name, bound in condition["range"].items())
               for value in values)
