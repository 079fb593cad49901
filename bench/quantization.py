#!/usr/bin/env python3
"""Compares Vectron's RaBitQ codes with Faiss's on a data set, and prints two Markdown tables.

The first table describes Vectron's HNSW index with each quantization type. The second compares the
accuracy of the distances that the two libraries estimate from their codes.
The estimation error is measured between every base vector and each of the first 100 queries. It is
the error of the squared Euclidean distance for l2, and of the inner product for cosine and dot.
Faiss's RaBitQ index does not rotate its input, so this script applies a dense random rotation
first. Faiss's query quantization is turned off.
"""

import argparse
import json
import subprocess

import faiss
import numpy as np

K = 10
ESTIMATOR_QUERY_COUNT = 100  # as in quantization_bench.cc
BIT_WIDTHS = (4, 2, 1)
# "compared" and "rescored" count vectors per query. "code_bytes" and "hot_bytes" are per vector.
# "hot_bytes" is the index's memory without the full-precision vectors, which only rescoring reads.
INDEX_COLUMNS = ("recall", "compared", "rescored", "code_bytes", "hot_bytes")


def read_vectors(path, count, metric):
    """Returns the first `count` rows of an .fvecs file, normalized for cosine."""
    values = np.memmap(path, np.float32, "r")
    rows = np.array(values.reshape(-1, values[:1].view(np.int32)[0] + 1)[:count, 1:])
    return rows / np.linalg.norm(rows, axis=1, keepdims=True) if metric == "cosine" else rows


def measure_faiss(base, queries, metric, bits):
    """Returns the bias, RMS error and recall@10 of Faiss's estimator."""
    dimension = base.shape[1]
    rotation, _ = np.linalg.qr(np.random.default_rng(1).normal(size=(dimension, dimension)))
    base, queries = (rows @ rotation.astype(np.float32) for rows in (base, queries))
    # Faiss has no cosine metric. For unit vectors, the cosine distance is half the squared l2.
    faiss_metric = faiss.METRIC_INNER_PRODUCT if metric == "dot" else faiss.METRIC_L2
    index = faiss.IndexRaBitQ(dimension, faiss_metric, bits)
    index.qb = 0
    index.train(base)
    index.add(base)
    estimates, ids = index.search(queries, len(base))
    exact = -queries @ base.T
    if metric == "dot":
        estimates = -estimates
    else:
        exact = (queries**2).sum(axis=1)[:, None] + (base**2).sum(axis=1) + 2 * exact
    errors = (estimates - np.take_along_axis(exact, ids, axis=1)) / (2 if metric == "cosine" else 1)
    truth = np.argpartition(exact, K, axis=1)[:, :K]
    found = sum(len(set(a) & set(b)) for a, b in zip(truth, ids[:, :K], strict=True))
    return {
        "bias": errors.mean(),
        "rms_error": np.sqrt((errors**2).mean()),
        "estimator_recall": found / truth.size,
    }


def print_table(header, rows):
    for row in (header, ["---"] * len(header), *rows):
        print("| " + " | ".join(map(str, row)) + " |")
    print()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--program", required=True, help="the quantization_bench binary")
    parser.add_argument("--base", required=True, help="base vectors (.fvecs)")
    parser.add_argument("--queries", required=True, help="query vectors (.fvecs)")
    parser.add_argument("--count", type=int, default=30_000, help="number of base vectors")
    parser.add_argument("--metric", choices=("cosine", "l2", "dot"), default="cosine")
    args = parser.parse_args()

    command = [args.program]
    for flag in ("base", "queries", "count", "metric"):
        command += [f"--{flag}", str(getattr(args, flag))]
    output = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    results = {each["quantization"]: each for each in map(json.loads, output.splitlines())}
    print_table(
        ["quantization", *INDEX_COLUMNS],
        [[name, *(each[column] for column in INDEX_COLUMNS)] for name, each in results.items()],
    )

    base = read_vectors(args.base, args.count, args.metric)
    queries = read_vectors(args.queries, ESTIMATOR_QUERY_COUNT, args.metric)
    columns = ("bias", "rms_error", "estimator_recall")
    rows = []
    for bits in BIT_WIDTHS:
        for name, result in (
            ("Vectron", results[f"rabitq{bits}"]),
            ("Faiss", measure_faiss(base, queries, args.metric, bits)),
        ):
            rows.append([bits, name, *(f"{result[column]:.3g}" for column in columns)])
    print_table(["bits", "library", *columns], rows)


if __name__ == "__main__":
    main()
