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
from vectron_tools.bench.dataset import exact_neighbors, write_vectors

NEIGHBORS = 100


def read_images(name):
    path = texmex.FASHION_MNIST_DIR / f"{name}-images-idx3-ubyte.gz"
    if not path.exists():
        raise texmex.DataError(f"{path} is missing: apt-get install dataset-fashion-mnist")
    (count, rows, columns), pixels = texmex.read_idx(path, 3)
    return numpy.frombuffer(pixels, numpy.uint8).reshape(count, rows * columns).astype(float)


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
    write_vectors(arguments.directory / "base.fvecs", base)
    write_vectors(arguments.directory / "query.fvecs", queries)
    truth = exact_neighbors(base, queries, NEIGHBORS)
    write_vectors(arguments.directory / "groundtruth.ivecs", truth)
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
