"""Vectors, queries and exact neighbors under Euclidean distance."""

import hashlib
from dataclasses import dataclass, field

import numpy as np

from bench.harness import K
from vectron_tools import texmex

_COMPONENT_TYPES = {".fvecs": "<f4", ".bvecs": "u1", ".ivecs": "<i4"}
_DISPLAY_NAMES = {"sift-debian-1m": "SIFT-Debian-1M"}


@dataclass
class Dataset:
    """`base` is (n, d) and `queries` is (q, d), both float32. A vector's id is its row."""

    name: str
    base: np.ndarray
    queries: np.ndarray
    # Cached ground truth, keyed by the number of base vectors searched.
    truth_by_size: dict = field(default_factory=dict)

    @property
    def dimension(self):
        return self.base.shape[1]

    def truth(self, size, query_count=None):
        """Returns the (q, K) ids of the nearest neighbors among the first `size` vectors.

        If `query_count` is given, only the first `query_count` queries are used.
        """
        queries = self.queries[:query_count]
        if len(self.truth_by_size.get(size, ())) < len(queries):
            self.truth_by_size[size] = exact_neighbors(self.base[:size], queries)
        return self.truth_by_size[size][:query_count]

    def describe(self):
        return {
            "name": self.name,
            "vectors": len(self.base),
            "dimension": self.dimension,
            "queries": len(self.queries),
            "sha256": hashlib.sha256(self.base).hexdigest(),
        }


def exact_neighbors(base, queries, k=K):
    """Returns the (q, k) ids of each query's nearest neighbors, nearest first, by brute force."""
    base = base.astype(np.float64)
    half_norms = np.einsum("ij,ij->i", base, base) / 2
    step = max(1, 20_000_000 // len(base))
    blocks = []
    for start in range(0, len(queries), step):
        distances = half_norms - queries[start : start + step] @ base.T
        nearest = np.sort(np.argpartition(distances, k - 1, axis=1)[:, :k])
        order = np.take_along_axis(distances, nearest, axis=1).argsort(axis=1, kind="stable")
        blocks.append(np.take_along_axis(nearest, order, axis=1))
    return np.concatenate(blocks)


def normalized(vectors):
    """Returns the vectors along the last axis, scaled to length 1."""
    return vectors / np.linalg.norm(vectors, axis=-1, keepdims=True)


def read_vectors(path):
    """Memory-maps an .fvecs, .bvecs or .ivecs file (the TEXMEX formats) as an (n, d) array.

    Raises texmex.DataError if the file is malformed.
    """
    component = np.dtype(_COMPONENT_TYPES[path.suffix])
    with open(path, "rb") as file:
        dimension = int.from_bytes(file.read(4), "little", signed=True)
    if not 0 < dimension <= 65535:
        raise texmex.DataError(f"{path}: invalid dimension {dimension}")
    record = np.dtype([("dimension", "<i4"), ("values", component, (dimension,))])
    if path.stat().st_size % record.itemsize:
        raise texmex.DataError(f"{path}: truncated; records have {record.itemsize} bytes")
    records = np.memmap(path, record, "r")
    if (records["dimension"] != dimension).any():
        raise texmex.DataError(f"{path}: records differ in dimension")
    if not np.isfinite(records["values"]).all():
        raise texmex.DataError(f"{path}: a component is not finite")
    return records["values"]


def write_vectors(path, rows, mode="wb"):
    """Writes an (n, d) array in the TEXMEX format that the suffix of `path` names."""
    record = [("dimension", "<i4"), ("values", _COMPONENT_TYPES[path.suffix], rows.shape[1:])]
    records = np.empty(len(rows), record)
    records["dimension"], records["values"] = rows.shape[1], rows
    with open(path, mode) as file:
        records.tofile(file)


def load_texmex(directory, query_count):
    """Loads a TEXMEX directory with its first `query_count` queries. Raises texmex.DataError."""
    files = texmex.find_texmex(directory)
    base, queries = read_vectors(files.base), read_vectors(files.queries)
    if base.shape[1] != queries.shape[1]:
        raise texmex.DataError(f"{directory}: base vectors and queries differ in dimension")
    if len(base) < K:
        raise texmex.DataError(f"{files.base}: fewer than {K} vectors")
    data = Dataset(
        _DISPLAY_NAMES.get(files.name, files.name),
        np.array(base, np.float32),
        np.array(queries[:query_count], np.float32),
    )
    if files.groundtruth:
        truth = read_vectors(files.groundtruth)
        if (
            len(truth) != len(queries)
            or truth.shape[1] < K
            or truth.min() < 0
            or truth.max() >= len(base)
        ):
            raise texmex.DataError(f"{files.groundtruth}: does not match the base and query files")
        data.truth_by_size[len(base)] = np.array(truth[:query_count, :K])
    return data


def synthetic(size, query_count, dimension=128):
    """Returns a seeded Gaussian mixture of low intrinsic dimension, like real data."""
    rng = np.random.default_rng(1)
    centres = rng.normal(size=(64, 32))
    projection = rng.normal(size=(32, dimension))

    def sample(count):
        latent = 0.5 * rng.choice(centres, count) + rng.normal(size=(count, 32))
        return (latent @ projection).astype(np.float32)

    return Dataset("synthetic Gaussian mixture", sample(size), sample(query_count))
