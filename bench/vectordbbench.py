"""Starts a local Vectron cluster and runs the unmodified VectorDBBench against it.

Vectron implements Qdrant's REST API, so this uses VectorDBBench's Qdrant driver.

Options that are not listed here are passed on to `vectordbbench qdrantlocal`.
"""

import importlib.metadata
import json
import os
import pathlib
import subprocess
import sys

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from bench.harness import BenchError
from bench.harness.dataset import exact_neighbors, read_vectors
from bench.harness.reporting import Row, make_parser, print_status, report
from vectron_tools import local_cluster, texmex

NEIGHBOR_COUNT = 100  # VectorDBBench's default k.


def write_table(path, column, rows):
    """Writes a Parquet file with the row number in `id` and each row of `rows` in `column`."""
    lists = pa.FixedSizeListArray.from_arrays(rows.ravel(), rows.shape[1])
    lists = lists.cast(pa.list_(lists.type.value_type))
    pq.write_table(pa.table({"id": np.arange(len(rows)), column: lists}), path)


def convert(args, directory):
    """Writes the data set in VectorDBBench's format, and returns the shape of the base vectors."""
    files = texmex.find_texmex(args.data)
    base = np.array(read_vectors(files.base)[: args.rows], np.float32)
    queries = np.array(read_vectors(files.queries)[: args.queries], np.float32)
    if len(base) < NEIGHBOR_COUNT:
        raise texmex.DataError(f"{files.base}: fewer than {NEIGHBOR_COUNT} vectors")
    directory.mkdir()
    write_table(directory / "train.parquet", "emb", base)
    write_table(directory / "test.parquet", "emb", queries)
    neighbors = exact_neighbors(base, queries, NEIGHBOR_COUNT)
    write_table(directory / "neighbors.parquet", "neighbors_id", neighbors)
    return base.shape


def measure(args, directory):
    print_status("converting the data set and computing the exact neighbors")
    count, dimension = convert(args, directory / "data")
    with local_cluster.temporary(
        args.binary, directory / "cluster", print_status, args.nodes
    ) as cluster:
        command = [
            pathlib.Path(sys.executable).with_name("vectordbbench"),
            "qdrantlocal",
            f"--url={cluster.nodes[0].http_url}",
            "--case-type=PerformanceCustomDataset",
            f"--custom-case-name={args.data.name}",
            f"--custom-dataset-name={args.data.name}",
            f"--custom-dataset-dir={directory / 'data'}",
            f"--custom-dataset-size={count}",
            f"--custom-dataset-dim={dimension}",
            "--custom-dataset-metric-type=L2",
            "--custom-dataset-file-count=1",
            "--custom-dataset-with-gt",
            *args.extra_flags,
        ]
        environment = os.environ | {"RESULTS_LOCAL_DIR": str(directory / "results")}
        subprocess.run(command, cwd=directory, env=environment, check=True)
        shards = cluster.shards()
    # VectorDBBench exits with 0 even if a case fails. The label of a successful case is ":)".
    path = next((directory / "results").rglob("result_*.json"), None)
    case = path and json.loads(path.read_text())["results"][0]
    if not case or case["label"] != ":)":
        raise BenchError("VectorDBBench did not finish; see its output above")
    return {
        "vectordbbench_version": importlib.metadata.version("vectordb-bench"),
        "flags": args.extra_flags,
        "nodes": args.nodes,
        "shards": len(shards),
        "vectors": count,
        "dimension": dimension,
        "metrics": case["metrics"],
    }


def table_rows(result):
    metrics = result["metrics"]
    rows = [
        ("insert", f"{metrics['insert_duration']:,.0f} s"),
        ("wait for the index", f"{metrics['optimize_duration']:,.0f} s"),
        ("recall", f"{metrics['recall']:.4f}"),
        ("p99, one client", f"{1000 * metrics['serial_latency_p99']:.1f} ms"),
        ("searches/s, best concurrency", f"{metrics['qps']:,.0f}"),
    ]
    return [Row(*row) for row in rows]


def main():
    parser = make_parser("vectordbbench", __doc__, allow_abbrev=False)
    parser.add_argument("data", type=pathlib.Path, help="a data set directory such as SIFT1M")
    parser.add_argument("--nodes", type=int, default=1, help="size of the cluster")
    parser.add_argument("--rows", type=int, help="vectors to load (default: all)")
    parser.add_argument("--queries", type=int, default=1000, help="distinct queries")
    args, extra_flags = parser.parse_known_args()
    args.extra_flags = extra_flags
    report(args, measure, table_rows)


if __name__ == "__main__":
    main()
