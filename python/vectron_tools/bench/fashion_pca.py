"""Creates a floating-point data set from the principal components of Fashion-MNIST.

    PYTHON=build/venv/bin/python scripts/run-tool bench.fashion_pca DIRECTORY [--dimension 128]

Writes base.fvecs (the 60,000 training images), query.fvecs (the 10,000 test images) and
groundtruth.ivecs (the 100 nearest neighbors by L2, computed by brute force in double precision).
The components are fitted on the training images. As in typical embeddings, the values are not
integers, and the variance differs between dimensions. Needs numpy and the Debian package
dataset-fashion-mnist.
"""

import argparse
import pathlib
import sys

import numpy

from vectron_tools import texmex

NEIGHBORS = 100
QUERY_BATCH_SIZE = 500


def read_images(name):
    path = texmex.FASHION_MNIST_DIR / f"{name}-images-idx3-ubyte.gz"
    if not path.exists():
        raise texmex.DataError(f"{path} is missing: apt-get install dataset-fashion-mnist")
    (count, rows, columns), pixels = texmex.read_idx(path, 3)
    return numpy.frombuffer(pixels, numpy.uint8).reshape(count, rows * columns).astype(float)


def write_records(path, rows):
    """Writes rows of 4-byte numbers in TEXMEX format: each row is prefixed with its length."""
    records = numpy.empty((rows.shape[0], rows.shape[1] + 1), dtype="<i4")
    records[:, 0] = rows.shape[1]
    records[:, 1:] = rows.view("<i4")
    records.tofile(path)


def nearest(base, queries):
    """Yields the nearest rows of `base` for each batch of queries. Ties are ordered by row."""
    squares = (base * base).sum(axis=1)
    for first in range(0, len(queries), QUERY_BATCH_SIZE):
        batch = queries[first : first + QUERY_BATCH_SIZE]
        # The query's squared norm is constant and does not affect the order.
        distances = squares - 2 * (batch @ base.T)
        best = numpy.sort(numpy.argpartition(distances, NEIGHBORS, axis=1)[:, :NEIGHBORS])
        order = numpy.argsort(numpy.take_along_axis(distances, best, axis=1), kind="stable")
        yield numpy.take_along_axis(best, order, axis=1)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("--dimension", type=int, default=128)
    arguments = parser.parse_args()
    train, test = read_images("train"), read_images("t10k")
    if not 1 <= arguments.dimension <= train.shape[1]:
        parser.error(f"--dimension must be between 1 and {train.shape[1]}")
    mean = train.mean(axis=0)
    variances, directions = numpy.linalg.eigh(numpy.cov(train, rowvar=False))
    kept = directions[:, ::-1][:, : arguments.dimension]
    base = ((train - mean) @ kept).astype("<f4")
    queries = ((test - mean) @ kept).astype("<f4")
    arguments.directory.mkdir(parents=True, exist_ok=True)
    write_records(arguments.directory / "base.fvecs", base)
    write_records(arguments.directory / "query.fvecs", queries)
    truth = numpy.concatenate(list(nearest(base.astype(float), queries.astype(float))))
    write_records(arguments.directory / "groundtruth.ivecs", truth.astype("<i4"))
    explained = variances[::-1][: arguments.dimension].sum() / variances.sum()
    print(
        f"{len(base)} vectors, {len(queries)} queries, {arguments.dimension} dimensions "
        f"explaining {explained:.1%} of the variance"
    )


if __name__ == "__main__":
    try:
        main()
    except texmex.DataError as error:
        sys.exit(f"fashion_pca: {error}")
