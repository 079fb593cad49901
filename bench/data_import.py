"""`vectron import` of a Parquet file against `vectron-bench ingest` of the same vectors.

Each measurement uses a new server. The two commands run in alternating order from round to round.
"""

import json
import os
import pathlib
import statistics
import subprocess
import sys

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from bench.harness import BenchError, dataset, measures
from bench.harness.reporting import Row, at_least, make_parser, print_status, report
from vectron_tools import vectron_process

TARGET_RATIO = 0.7  # the minimum for the import's throughput divided by that of vectron-bench


def write_parquet(source, row_count, path):
    """Converts up to `row_count` rows of a .fvecs or .bvecs file. Returns the actual row count."""
    matrix = dataset.read_vectors(source)[:row_count].astype(np.float32)
    vectors = pa.FixedSizeListArray.from_arrays(matrix.ravel(), matrix.shape[1])
    pq.write_table(pa.table({"id": np.arange(len(matrix)), "vector": vectors}), path)
    return len(matrix)


def measure(args, directory):
    parquet = directory / "vectors.parquet"
    row_count = write_parquet(args.vectors, args.rows, parquet)

    def run_ingest(server):
        result = server.bench("ingest", input=args.vectors, rows=row_count, create=True, quiet=True)
        return result["acked_seconds"]

    def run_import(server):
        command = [sys.executable, "-m", "vectron", "import", "bench", parquet]
        command += ["--url", server.http_url, "--grpc", server.grpc_address]
        command += ["--distance", "Euclid", "--no-verify", "--state-dir", directory]
        package_parent = pathlib.Path(vectron_process.__file__).parents[1]
        env = vectron_process.environment({"PYTHONPATH": os.fspath(package_parent)})
        return json.loads(subprocess.check_output(command, env=env))["load_seconds"]

    rounds, contenders = [], [("ingest", run_ingest), ("import", run_import)]
    for number in range(args.rounds):
        rates = {}
        for name, run in measures.alternating(contenders, number):
            data = directory / f"{name}-{number}"
            server = vectron_process.Server(args.binary, data, directory / "server.log")
            try:
                rates[name] = row_count / run(server.start())
                if server.call("POST", "/collections/bench/points/count", {})["count"] != row_count:
                    raise BenchError(f"{name} did not store {row_count} points")
            finally:
                server.kill9()
            print_status(f"round {number + 1}: {name}: {rates[name]:,.0f} points/s")
        rounds.append(rates)
    return {"row_count": row_count, "rounds": rounds}


def table_rows(result):
    rounds = result["rounds"]
    ratio = statistics.median(each["import"] / each["ingest"] for each in rounds)
    return [
        *(
            Row(label, f"{statistics.median(each[name] for each in rounds):,.0f} points/s")
            for name, label in (("ingest", "vectron-bench ingest"), ("import", "Parquet import"))
        ),
        at_least("median ratio", ratio, TARGET_RATIO),
    ]


def main(argv=None):
    parser = make_parser("data_import", __doc__)
    parser.add_argument("vectors", type=pathlib.Path, help="a .fvecs or .bvecs file")
    parser.add_argument("--rows", type=int, default=200_000)
    parser.add_argument("--rounds", type=int, default=3)
    report(parser.parse_args(argv), measure, table_rows)


if __name__ == "__main__":
    main()
