"""Compares the restore of an IVF collection, up to its first search, with copying its files."""

import contextlib
import shutil
import statistics
import subprocess
import time

import grpc
import numpy as np

from bench.beyond_memory import BATCH, NAME, PATH, TIMEOUT_S, WRITERS, encode_points, search
from bench.harness import BenchError, load, measures, native_api, rest
from bench.harness.reporting import Row, at_most, make_parser, print_status, report
from vectron_tools import vectron_process

RANK = 24
RATIO_MAX = 1.5


def make_rows(basis, first, count):
    """Returns vectors that lie in a subspace, as embeddings nearly do."""
    return np.random.default_rng(first + 1).standard_normal((count, RANK), np.float32) @ basis


def make_server(arguments, directory, name):
    flag = f"--backup-target=default={directory / 'target'}"
    return vectron_process.Server(
        arguments.binary, directory / name, directory / f"{name}.log", [flag]
    )


def fill(server, arguments, basis):
    field = {"size": arguments.dimension, "distance": "Cosine", "datatype": arguments.datatype}
    settings = {"hnsw_config": {"kind": "ivf"}, "shard_number": arguments.shards}
    server.call("PUT", PATH, {"vectors": field} | settings)
    collection = native_api.encode("StoreVector", collection=NAME)
    with grpc.insecure_channel(server.grpc_address) as channel:
        call = channel.unary_unary("/vectron.v1.Vectron/StoreVector")

        def send(index):
            first = index * BATCH
            rows = make_rows(basis, first, min(BATCH, arguments.rows - first))
            call(collection + encode_points(first, rows), timeout=300)
            if first % 100_000 == 0:
                print_status(f"{time.strftime('%X')} stored {first:,} vectors")

        load.Load(send, WRITERS, arguments.rows / BATCH).run()
    rest.wait_indexed(server, PATH, interval_s=0.5)


def copy_s(directory):
    """A restored file is durable, so the copy is synced too."""
    copy = directory / "copy"
    measures.evict_from_page_cache(directory / "target")
    begin = time.monotonic()
    subprocess.run(["cp", "-r", "--reflink=never", directory / "target/files", copy], check=True)
    subprocess.run(["sync", *copy.iterdir()], check=True)
    seconds = time.monotonic() - begin
    shutil.rmtree(copy)
    return seconds


def restore_s(arguments, directory, query):
    """`query` is the vector of point 0."""
    with contextlib.closing(make_server(arguments, directory, "restored")) as server:
        server.start()
        measures.evict_from_page_cache(directory / "target")
        begin = time.monotonic()
        server.call("POST", "/backups/first/restore?wait=true", {}, TIMEOUT_S)
        _, ids = search(server, query)
        seconds = time.monotonic() - begin
        plans = server.plans(NAME, query=query.tolist())
        count = server.call("GET", PATH)["points_count"]
        if ids[0] != 0 or plans != {"ivf"} or count != arguments.rows:
            raise BenchError(f"the restore has {count:,} points, and finds {ids} by {plans}")
    shutil.rmtree(server.data_dir)
    return seconds


def measure(arguments, directory):
    basis = np.random.default_rng(0).standard_normal((RANK, arguments.dimension), np.float32)
    with contextlib.closing(make_server(arguments, directory, "source")) as server:
        fill(server.start(), arguments, basis)
        begin = time.monotonic()
        job = server.call("POST", "/backups?wait=true", {"name": "first"}, TIMEOUT_S)
        result = {"rows": arguments.rows, "bytes": job["total_bytes"], "copy_s": []}
        result |= {"backup_s": time.monotonic() - begin, "restore_s": []}
    shutil.rmtree(server.data_dir)
    for _ in range(arguments.rounds):
        result["copy_s"].append(copy_s(directory))
        result["restore_s"].append(restore_s(arguments, directory, make_rows(basis, 0, 1)[0]))
        print_status(f"copy {result['copy_s'][-1]:.2f} s, restore {result['restore_s'][-1]:.2f} s")
    return result


def table_rows(result):
    copy, restore = (statistics.median(result[name]) for name in ("copy_s", "restore_s"))
    return [
        Row("vectors", f"{result['rows']:,}"),
        Row("size of the backup", f"{result['bytes'] / 2**20:,.0f} MiB"),
        Row("backup", f"{result['backup_s']:.2f} s"),
        Row("copying its files", f"{copy:.2f} s"),
        Row("restore and first search", f"{restore:.2f} s"),
        at_most("restore, relative to copying", restore / copy, RATIO_MAX),
    ]


def main():
    parser = make_parser("restore", __doc__)
    add = parser.add_argument
    add("--rows", type=int, default=3_000_000)
    add("--dimension", type=int, default=768)
    add("--datatype", default="float16", choices=["float16", "float32"])
    add("--shards", type=int, default=1)
    add("--rounds", type=int, default=3, help="of copying and restoring; the table has the medians")
    report(parser.parse_args(), measure, table_rows)


if __name__ == "__main__":
    main()
