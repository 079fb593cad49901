"""Compares `vectron import` of a Parquet file with `vectron-bench ingest` of the same vectors.

Each measurement uses a new server. The two commands run in alternating order from round to round.
"""

import argparse
import json
import os
import pathlib
import statistics
import subprocess
import sys

import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq

from vectron_tools import vectron_process
from vectron_tools.bench import reporting

TARGET_RATIO = 0.7  # the minimum for the import's throughput divided by that of vectron-bench


def write_parquet(source, row_count, path):
    """Converts up to `row_count` rows of a .fvecs or .bvecs file. Returns the actual row count."""
    dimension = int(np.fromfile(source, "<i4", 1)[0])
    component = "u1" if source.suffix == ".bvecs" else "<f4"
    rows = np.memmap(source, [("size", "<i4"), ("values", component, (dimension,))], "r")
    matrix = rows["values"][:row_count].astype(np.float32)
    vectors = pa.FixedSizeListArray.from_arrays(matrix.ravel(), dimension)
    pq.write_table(pa.table({"id": np.arange(len(matrix)), "vector": vectors}), path)
    return len(matrix)


def measure(args, directory):
    parquet = directory / "vectors.parquet"
    row_count = write_parquet(args.vectors, args.rows, parquet)

    def run_ingest(server):
        flags = ["--input", args.vectors, "--rows", row_count, "--create", "--quiet"]
        return server.bench("ingest", *flags)["acked_seconds"]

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
        for name, run in contenders[:: -1 if number % 2 else 1]:
            data = directory / f"{name}-{number}"
            server = vectron_process.Server(args.binary, data, directory / "server.log")
            try:
                rates[name] = row_count / run(server.start())
                _, response = server.http("POST", "/collections/bench/points/count", {})
                if response["result"]["count"] != row_count:
                    raise reporting.BenchFailed(f"{name} did not store {row_count} points")
            finally:
                server.kill9()
            reporting.print_status(f"round {number + 1}: {name}: {rates[name]:,.0f} points/s")
        rounds.append(rates)
    return {"row_count": row_count, "rounds": rounds}


def table_rows(result):
    rounds = result["rounds"]
    ratio = statistics.median(each["import"] / each["ingest"] for each in rounds)
    return [
        *(
            (label, f"{statistics.median(each[name] for each in rounds):,.0f} points/s", "", None)
            for name, label in (("ingest", "bench ingest"), ("import", "Parquet import"))
        ),
        ("median ratio", f"{ratio:.2f}", f">= {TARGET_RATIO}", ratio >= TARGET_RATIO),
    ]


def main(argv=None):
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("vectors", type=pathlib.Path, help="a .fvecs or .bvecs file")
    parser.add_argument("--rows", type=int, default=200_000)
    parser.add_argument("--rounds", type=int, default=3)
    reporting.add_common_arguments(parser, "import")
    args = parser.parse_args(argv)
    reporting.report("import", args.out, lambda directory: measure(args, directory), table_rows)


if __name__ == "__main__":
    main()
