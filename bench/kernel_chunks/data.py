"""Reads the data set, and finds the exact results of its searches by brute force."""

import array
import collections
import itertools
import json
import math
import random
import re
from typing import NamedTuple

import numpy as np

from bench.harness import BenchError, K, dataset
from bench.harness.reporting import print_status
from vectron_tools import texmex

KINDS = ("dense", "related", "unrelated", "keywords", "hybrid")
PREFETCH = 50  # results of each half of a hybrid search
RRF_K = 60  # The best result of each half scores 1 / (RRF_K + 1).
_BM25_K1, _BM25_B = 1.2, 0.75
_KEYWORD_COUNT = 4
_TIE_TOLERANCE = 1e-5  # relative to the score
_QUERY_BLOCK = 100
_TOKEN = re.compile(r"[^\W_]+")
_TRUTH_VERSION = 1  # Raise it when a change makes cached results wrong.


class Point(NamedTuple):
    id: int
    vector: np.ndarray
    payload: dict


class Search(NamedTuple):
    """A search by `vector`, `text` or both, optionally within an `area`, and its exact result."""

    vector: np.ndarray | None
    text: str | None
    area: str | None
    nearest: list  # the ids of the K best points, and of all that tie with one of them

    def recall(self, ids):
        if not self.nearest:
            return float(not ids)
        return len(set(ids[:K]).intersection(self.nearest)) / min(K, len(self.nearest))


class Passages:
    """The first `rows` passages in `directory`, or all. A passage's id is its row."""

    def __init__(self, directory, rows=None):
        self.directory = directory
        self.vectors = np.asarray(dataset.read_vectors(directory / "base.fvecs"))
        if rows and rows > len(self.vectors):
            raise BenchError(
                f"{directory} has {len(self.vectors):,} passages, but --rows is {rows:,}. "
                "Name a new directory to generate more."
            )
        self.vectors = self.vectors[:rows]
        self.rows = len(self.vectors)

    def payloads(self):
        with open(self.directory / "payloads.jsonl", encoding="utf-8") as file:
            yield from map(json.loads, itertools.islice(file, self.rows))

    def size_bytes(self):
        """Returns the size of the vectors as floats, and of the payloads as JSON."""
        with open(self.directory / "payloads.jsonl", "rb") as file:
            return self.vectors.size * 4 + sum(map(len, itertools.islice(file, self.rows)))

    def points(self):
        return map(Point, itertools.count(), self.vectors, self.payloads())

    def batches(self, size):
        points = self.points()
        while batch := list(itertools.islice(points, size)):
            yield batch


class Workload:
    """The searches and edits of some Passages. Caches the exact results in their directory.

    `searches[kind][i]` is derived from held-out passage i, in a fixed random order.
    `average_length` is the mean number of tokens in a passage.
    """

    def __init__(self, passages):
        self.passages = passages
        vectors = dataset.read_vectors(passages.directory / "query.fvecs")
        path = passages.directory / f"truth-{passages.rows}-v{_TRUTH_VERSION}.json"
        if not path.exists():
            print_status(f"searching {passages.rows:,} passages by brute force")
            partial = path.with_suffix(".partial")
            partial.write_text(json.dumps(_find_truth(passages, vectors)))
            partial.rename(path)
        truth = json.loads(path.read_text())
        self.average_length = truth["average_length"]
        self.searches = {kind: [] for kind in KINDS}
        for query in truth["queries"]:
            vector, text = np.array(vectors[query["number"]]), query["keywords"]
            inputs = {
                "dense": (vector, None, None),
                "related": (vector, None, query["area"]),
                "unrelated": (vector, None, query["other_area"]),
                "keywords": (None, text, None),
                "hybrid": (vector, text, query["area"]),
            }
            for kind in KINDS:
                self.searches[kind].append(Search(*inputs[kind], query["nearest"][kind]))

    def edits(self, count):
        """Returns `count` replacements for random points, with another text and vector.

        The changes are small, so that the exact results remain almost the same.
        """
        rng = np.random.default_rng(1)
        rows = rng.integers(self.passages.rows, size=count).tolist()
        wanted = set(rows)
        points = {point.id: point for point in self.passages.points() if point.id in wanted}
        edits = []
        for number, (row, vector, payload) in enumerate(map(points.get, rows)):
            noise = 0.02 * dataset.normalized(rng.standard_normal(len(vector), np.float32))
            text = f"{payload['text']}// edit{number}\n"
            edits.append(Point(row, dataset.normalized(vector + noise), payload | {"text": text}))
        return edits


def _find_truth(passages, query_vectors):
    queries = _choose_queries(passages)
    bm25 = _Bm25({word for query in queries for word in query["keywords"].split()})
    area_rows = collections.defaultdict(list)
    for row, payload in enumerate(passages.payloads()):
        bm25.add(payload["text"])
        area_rows[payload["area"]].append(row)
    _choose_other_areas(queries, area_rows)

    all_rows = np.arange(passages.rows)
    for start in range(0, len(queries), _QUERY_BLOCK):
        block = queries[start : start + _QUERY_BLOCK]
        similarities = query_vectors[[query["number"] for query in block]] @ passages.vectors.T
        for query, dense in zip(block, similarities):
            sparse = bm25.scores(query["keywords"].split())
            related = np.array(area_rows[query["area"]], int)
            halves = [(dense, related), (sparse, related[sparse[related] > 0])]
            query["nearest"] = {
                "dense": _best(dense, all_rows, K),
                "related": _best(dense, related, K),
                "unrelated": _best(dense, np.array(area_rows[query["other_area"]]), K),
                "keywords": _best(sparse, np.flatnonzero(sparse), K),
                "hybrid": _fuse(halves),
            }
    return {"average_length": bm25.average_length(), "queries": queries}


def _choose_queries(passages):
    """Returns the held-out passages from among `passages`, each with a few of its words."""
    rng = random.Random(1)
    queries = []
    with open(passages.directory / "queries.jsonl", encoding="utf-8") as file:
        for number, passage in enumerate(map(json.loads, file)):
            words = sorted({w for w in _tokens(passage["text"]) if w.isascii() and w.isalpha()})
            if passage["row"] < passages.rows and words:
                keywords = " ".join(rng.sample(words, min(_KEYWORD_COUNT, len(words))))
                queries.append({"number": number, "area": passage["area"], "keywords": keywords})
    if len(queries) < 2 * len(KINDS):
        raise texmex.DataError(f"{passages.rows:,} passages have too few queries; raise --rows")
    rng.shuffle(queries)
    return queries


def _choose_other_areas(queries, area_rows):
    """Gives each query the area of a random passage, from another top directory if there is one."""
    rng = random.Random(1)
    for query in queries:
        top = query["area"].partition("/")[0]
        others = [area for area in area_rows if area != query["area"]] or list(area_rows)
        others = [area for area in others if area.partition("/")[0] != top] or others
        query["other_area"] = rng.choices(others, [len(area_rows[area]) for area in others])[0]


def _tokens(text):
    return _TOKEN.findall(text.lower())


class _Bm25:
    """Scores all added texts for some of `words`, without stemming or stop words.

    See Robertson and Zaragoza, "The Probabilistic Relevance Framework: BM25 and Beyond", section 3.
    The IDF is Lucene's, which is never negative.
    """

    def __init__(self, words):
        self._occurrences = {word: array.array("i") for word in words}  # the row of each
        self._lengths = array.array("i")

    def add(self, text):
        tokens, row = _tokens(text), len(self._lengths)
        for rows in map(self._occurrences.get, tokens):
            if rows is not None:
                rows.append(row)
        self._lengths.append(len(tokens))

    def average_length(self):
        return float(np.mean(self._lengths))

    def scores(self, words):
        lengths, average = np.asarray(self._lengths), self.average_length()
        scores = np.zeros(len(lengths))
        for word in words:
            rows, counts = np.unique(self._occurrences[word], return_counts=True)
            idf = math.log(1 + (len(lengths) - len(rows) + 0.5) / (len(rows) + 0.5))
            saturation = _BM25_K1 * (1 - _BM25_B + _BM25_B * lengths[rows] / average)
            scores[rows] += idf * counts * (_BM25_K1 + 1) / (counts + saturation)
        return scores


def _tie_floor(score):
    return score - _TIE_TOLERANCE * abs(score)


def _best(scores, rows, count):
    """Returns the `count` best of `rows` and all that tie with one of them, best first."""
    if len(rows) > count:
        candidates = scores[rows]
        rows = rows[candidates >= _tie_floor(np.partition(candidates, -count)[-count])]
    return rows[np.argsort(-scores[rows], kind="stable")].tolist()


def _fuse(halves):
    """Returns the best rows by reciprocal rank fusion of (scores, rows) pairs.

    A database may rank tied rows in any order, so a row also counts if it would be among the K best
    when it came first among its ties.
    """
    fused, fused_max = collections.Counter(), collections.Counter()
    for scores, rows in halves:
        ranked = _best(scores, rows, PREFETCH)
        first_tied = 0
        for rank, row in enumerate(ranked):
            while scores[row] < _tie_floor(scores[ranked[first_tied]]):
                first_tied += 1
            fused_max[row] += 1 / (RRF_K + 1 + first_tied)
            if rank < PREFETCH:
                fused[row] += 1 / (RRF_K + 1 + rank)
    floor = _tie_floor(min((score for _, score in fused.most_common(K)), default=0))
    return [row for row, score in fused_max.most_common() if score >= floor]
