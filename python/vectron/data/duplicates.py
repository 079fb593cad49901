"""Finds the groups of nearly equal vectors in a collection, exactly.

The server only sends the vectors, so its searches are not slowed down. They go to a temporary file,
and all pairs are compared here as a blocked matrix product. That product uses *sketches*: a
vector's first principal components, and the length of the rest. By the Cauchy-Schwarz inequality,
two sketches are at least as similar as their vectors, so only the few pairs whose sketches are
similar enough need their whole vectors. See ADR 106.
"""

import math
import tempfile
from typing import TypedDict

import msgspec
import numpy as np

from vectron.data import text
from vectron.data.errors import TransferError, progress
from vectron.data.rest import allowed_page_size, collection_path

_PAGE_SIZE = 1000
_SAMPLE_SIZE = 2048
# A block of the product has this shape, so that it stays in the CPU's cache.
_BLOCK_ROWS, _BLOCK_COLUMNS = 512, 1024
_COMPARED_VALUES_MAX = 1 << 20  # Pairs are compared in batches with this many vector components.
# Fetching and comparing a pair costs as much as this many full-length products in a block.
_PRODUCTS_PER_COMPARISON = 100
# Relative to the vectors' squared lengths, this exceeds the rounding errors of a float32 product.
_ROUNDING_ALLOWANCE = 1e-4
_COSINE_TOLERANCE = 1e-6  # Equal vectors in float32 can miss a similarity of 1 by this much.


class _Point(msgspec.Struct):
    id: int | str
    vector: list[float] | dict[str, list[float]]
    shard_key: int | str | None = None


class _Page(TypedDict):
    points: list[_Point]
    next_page_offset: int | str | None


def find_in_collection(rest, name, threshold, using=None, filter=None, tenant=None):
    """Returns the ids in each group of near-duplicates, the largest group first.

    See `Collection.duplicates` for the arguments. Raises TransferError, or ValueError for an
    invalid threshold.
    """
    if (info := rest.collection_info(name)) is None:
        raise TransferError(f"the collection {name} does not exist")
    using = text.only_dense_field(name, info) if using is None else using
    field = text.dense_fields(info).get(using)
    if field is None or field.get("multivector_config"):
        raise TransferError(f"the collection {name} has no dense vector field {using!r}")
    distance = field["distance"]
    low, high = {"Cosine": (-1, 1), "Dot": (-math.inf, math.inf)}.get(distance, (0, math.inf))
    if not (math.isfinite(threshold) and low <= threshold <= high):
        raise ValueError(f"for {distance}, the threshold must be from {low} to {high}")

    conditions = [{"has_vector": using}, *([filter] if filter else [])]
    request = {"filter": {"must": conditions}, "shard_key": tenant}
    total = rest.call("POST", f"{collection_path(name)}/points/count", request)["count"]
    page_size = allowed_page_size(info["config"].get("strict_mode_config") or {}, _PAGE_SIZE)
    request |= {"with_payload": False, "with_vector": [using]}
    ids, tenants = [], set()
    with tempfile.TemporaryFile() as file:
        pages = rest.scroll(name, request, page_size, page_type=_Page)
        points = (point for page in pages for point in page["points"])
        for point in progress(f"reading {name}", total, items=points, unit="points"):
            ids.append(point.id)
            # A credential that is bound to a tenant need not name it.
            tenants.add(point.shard_key)
            if len(tenants) > 1:
                raise TransferError(f"the collection {name} has tenants. Name the one to look in")
            vector = point.vector[using] if isinstance(point.vector, dict) else point.vector
            vector = np.array(vector)
            if distance == "Cosine":  # Stored vectors of the narrower datatypes have other lengths.
                vector /= np.linalg.norm(vector) or 1
            file.write(vector.astype(np.float32))
        if len(ids) < 2:
            return []
        file.flush()
        vectors = np.asarray(np.memmap(file, np.float32, "r", shape=(len(ids), field["size"])))
        return [[ids[row] for row in rows] for rows in find_groups(vectors, distance, threshold)]


def find_groups(vectors, distance, threshold):
    """Returns the row numbers in each group of near-duplicates, the largest group first.

    Args:
        vectors: Of the shape (count, dimension), in float32. For "Cosine", each has length 1 or 0.
        distance: "Cosine", "Dot", "Euclid" or "Manhattan".
        threshold: The lowest similarity, or the largest distance, that links two vectors.
    """
    count = len(vectors)
    sketcher = _Sketcher(vectors, distance, threshold)
    groups = _DisjointSets(count)
    batch_size = max(1, _COMPARED_VALUES_MAX // vectors.shape[1])
    with (
        tempfile.TemporaryFile() as file,
        progress("comparing", count * (count - 1) // 2, unit="pairs") as bar,
    ):
        for start in range(0, count, _BLOCK_COLUMNS):
            file.write(sketcher.sketch(vectors[start : start + _BLOCK_COLUMNS]).tobytes())
        file.flush()
        sketches = np.asarray(np.memmap(file, np.float32, "r")).reshape(count, -1)
        for start in range(0, count, _BLOCK_ROWS):
            for pairs in _candidates(sketches, start, sketcher.product_min):
                for first in range(0, pairs.shape[1], batch_size):
                    batch = groups.without_joined(pairs[:, first : first + batch_size])
                    groups.join(batch[:, _are_near(*vectors[batch], distance, threshold)])
            bar.update(sum(range(max(count - start - _BLOCK_ROWS, 0), count - start)))
    return groups.with_several_members()


class _Sketcher:
    """Makes sketches whose product, after `_swap_last_two`, reaches `product_min` for all near pairs.

    A sketch has the principal components, the length of the rest, a bias and a 1. The biases turn
    the inner product into a negated squared distance, and allow for rounding.
    """

    def __init__(self, vectors, distance, threshold):
        # The scale keeps the squares of very large and very small components within float32.
        self._scale = max(float(vectors.max()), -float(vectors.min())) or 1
        self._is_dot = distance == "Dot"
        if distance == "Cosine":
            product_min = threshold - 1 - _COSINE_TOLERANCE
        else:  # The Manhattan distance is at least the Euclidean one.
            product_min = threshold if self._is_dot else -threshold * threshold / 2
        self.product_min = np.float64(product_min / self._scale**2).clip(-1e38, 1e38).astype("f4")

        # One half of a sample gives the components. The other half shows how many of them pay.
        rows = np.random.default_rng(0).permutation(len(vectors))[:_SAMPLE_SIZE]
        fitted, tested = vectors[rows[::2]].astype(np.float64), vectors[rows[1::2]]
        self._center = 0 if self._is_dot else fitted.mean(axis=0)
        components = np.linalg.svd(fitted - self._center, full_matrices=False).Vh
        dimension = vectors.shape[1]
        best_cost, best_basis = dimension, None  # Without a basis, a sketch is the whole vector.
        for size in (13, 29, 45, 61, 93, 125, 189, 253, 381):  # A sketch has three more values.
            if size >= min(best_cost, len(components)):
                break
            self._basis = components[:size].T
            sketches = self.sketch(tested)
            is_near = np.triu(_swap_last_two(sketches) @ sketches.T >= self.product_min, 1)
            cost = size + 2 * is_near.mean() * _PRODUCTS_PER_COMPARISON * dimension
            if cost < best_cost:
                best_cost, best_basis = cost, self._basis
        self._basis = best_basis

    def sketch(self, vectors):
        centered = (vectors.astype(np.float64) - self._center) / self._scale
        head = centered if self._basis is None else centered @ self._basis
        square = np.square(centered).sum(axis=1)
        rest = np.sqrt(np.maximum(square - np.square(head).sum(axis=1), 0))
        bias = square * (_ROUNDING_ALLOWANCE - (0 if self._is_dot else 0.5))
        return np.column_stack([head, rest, bias, np.ones(len(vectors))]).astype(np.float32)


def _swap_last_two(sketches):
    return np.column_stack([sketches[:, :-2], sketches[:, -1], sketches[:, -2]])


def _candidates(sketches, start, product_min):
    """Yields arrays of the shape (2, n): the pairs of a block of rows and a later row to compare."""
    block = _swap_last_two(sketches[start : start + _BLOCK_ROWS])
    for first in range(start, len(sketches), _BLOCK_COLUMNS):
        products = block @ sketches[first : first + _BLOCK_COLUMNS].T
        (rows,) = np.nonzero(products.max(axis=1) >= product_min)
        if len(rows):
            positions, columns = np.nonzero(products[rows] >= product_min)
            pairs = np.stack([start + rows[positions], first + columns])
            yield pairs[:, pairs[0] < pairs[1]]


def _are_near(a, b, distance, threshold):
    if distance in ("Cosine", "Dot"):
        tolerance = _COSINE_TOLERANCE if distance == "Cosine" else 0
        return np.einsum("ij,ij->i", a, b, dtype=np.float64) >= threshold - tolerance
    difference = np.subtract(a, b, dtype=np.float64)
    return np.linalg.norm(difference, 2 if distance == "Euclid" else 1, axis=1) <= threshold


class _DisjointSets:
    """Union-find over the numbers below `count`. Pairs are arrays of the shape (2, n)."""

    def __init__(self, count):
        self._parents = np.arange(count)  # A parent is never larger than its child.

    def without_joined(self, pairs):
        a, b = self._roots(pairs)
        return pairs[:, a != b]

    def join(self, pairs):
        # A root can get only one new parent at a time.
        while (pairs := self.without_joined(pairs)).size:
            roots = self._roots(pairs)
            np.minimum.at(self._parents, roots.max(axis=0), roots.min(axis=0))

    def with_several_members(self):
        roots = self._roots(np.arange(len(self._parents)))
        groups = {}
        for member in np.flatnonzero(np.bincount(roots)[roots] > 1).tolist():
            groups.setdefault(roots[member], []).append(member)
        return sorted(groups.values(), key=len, reverse=True)

    def _roots(self, members):
        while True:
            parents = self._parents[members]
            grandparents = self._parents[parents]
            if np.array_equal(parents, grandparents):
                return parents
            self._parents[members] = grandparents
