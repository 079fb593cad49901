"""Reads and writes data sets in the TEXMEX formats (.fvecs, .bvecs and .ivecs).

Also converts Fashion-MNIST to .bvecs. Used by the demo and the benchmarks.
"""

import gzip
import mmap
import os
import pathlib
import struct

FASHION_MNIST_DIR = pathlib.Path("/usr/share/datasets/fashion-mnist")
FASHION_LABELS = [
    "T-shirt",
    "Trouser",
    "Pullover",
    "Dress",
    "Coat",
    "Sandal",
    "Shirt",
    "Sneaker",
    "Bag",
    "Ankle boot",
]


class DataError(Exception):
    """A data set is missing or malformed."""


class DataSet:
    """Paths of the base vectors, the queries and, optionally, the ground truth."""

    def __init__(self, name, base, queries, groundtruth=None, base_labels=None, query_labels=None):
        self.name = name
        self.base = pathlib.Path(base)
        self.queries = pathlib.Path(queries)
        self.groundtruth = groundtruth and pathlib.Path(groundtruth)
        self.base_labels = base_labels
        self.query_labels = query_labels


def find_texmex(directory):
    """Finds a data set's files in `directory` by the usual TEXMEX naming conventions."""
    directory = pathlib.Path(directory)
    if not directory.is_dir():
        raise DataError(f"{directory} is not a directory")

    def first_match(kind, stems, suffixes):
        found = [
            path
            for stem in stems
            for suffix in suffixes
            for path in sorted(directory.glob(f"{stem}{suffix}"))
        ]
        return found[0] if found else None

    base = first_match("base", ["base", "*_base"], [".bvecs", ".fvecs"])
    queries = first_match("query", ["query", "*_query"], [".bvecs", ".fvecs"])
    truth = first_match("groundtruth", ["groundtruth", "*_groundtruth"], [".ivecs"])
    if base is None or queries is None:
        missing = "base" if base is None else "query"
        raise DataError(
            f"{directory}: no {missing}.bvecs, {missing}.fvecs, *_{missing}.bvecs or "
            f"*_{missing}.fvecs"
        )
    return DataSet(directory.resolve().name, base, queries, truth)


def read_idx(path, dimensions):
    """Returns (shape, bytes) of a gzip-compressed IDX file of unsigned bytes."""
    with gzip.open(path) as file:
        data = file.read()
    if data[:4] != bytes([0, 0, 8, dimensions]):
        raise DataError(f"{path}: not an IDX file with a {dimensions}-dimensional byte array")
    shape = struct.unpack_from(f">{dimensions}i", data, 4)
    body = data[4 + 4 * dimensions :]
    size = 1
    for extent in shape:
        size *= extent
    if len(body) != size:
        raise DataError(f"{path}: {len(body)} bytes, expected {size} for shape {shape}")
    return shape, body


def write_fvecs(path, rows):
    with open(path, "wb") as file:
        for row in rows:
            file.write(struct.pack(f"<i{len(row)}f", len(row), *row))
    return path


def _write_bvecs(path, count, dimension, body):
    header = struct.pack("<i", dimension)
    with open(path, "wb") as file:
        for row in range(count):
            file.write(header + body[row * dimension : (row + 1) * dimension])


def fashion_mnist(directory):
    """Converts Debian's Fashion-MNIST to .bvecs files in `directory`."""
    paths = {
        name: FASHION_MNIST_DIR / f"{name}-ubyte.gz"
        for name in (
            "train-images-idx3",
            "train-labels-idx1",
            "t10k-images-idx3",
            "t10k-labels-idx1",
        )
    }
    for path in paths.values():
        if not path.exists():
            raise DataError(f"{path} is missing: apt-get install dataset-fashion-mnist")
    directory = pathlib.Path(directory)
    labels = {}
    for kind, name in (("train", "base"), ("t10k", "query")):
        (count, rows, columns), pixels = read_idx(paths[f"{kind}-images-idx3"], 3)
        (label_count,), labels[name] = read_idx(paths[f"{kind}-labels-idx1"], 1)
        if label_count != count:
            raise DataError(f"{FASHION_MNIST_DIR}: {count} images, {label_count} labels")
        _write_bvecs(directory / f"{name}.bvecs", count, rows * columns, pixels)
    return DataSet(
        "Fashion-MNIST",
        directory / "base.bvecs",
        directory / "query.bvecs",
        None,
        labels["base"],
        labels["query"],
    )


class VectorReader:
    """Thread-safe random access to the rows of a .bvecs or .fvecs file."""

    def __init__(self, path):
        is_bytes = pathlib.Path(path).suffix == ".bvecs"
        if os.path.getsize(path) < 4:
            raise DataError(f"{path}: no record")
        with open(path, "rb") as file:
            self._data = mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
        (self.dimension,) = struct.unpack_from("<i", self._data)
        if self.dimension <= 0:
            raise DataError(f"{path}: invalid dimension {self.dimension}")
        self._record = struct.Struct(f"<4x{self.dimension}{'B' if is_bytes else 'f'}")
        self.count = len(self._data) // self._record.size

    def row(self, number):
        return list(self._record.unpack_from(self._data, number * self._record.size))


def read_ivecs_row(path, number):
    with open(path, "rb") as file:
        width = struct.unpack("<i", file.read(4))[0]
        file.seek(number * 4 * (width + 1) + 4)
        return list(struct.unpack(f"<{width}i", file.read(4 * width)))
