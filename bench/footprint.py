"""Disk space, memory, restart time and search latency of one collection.

The vectors are synthetic, so the results do not measure recall.
"""

import json
import time

import numpy as np

from bench.harness import BenchError, dataset, measures
from bench.harness.reporting import Row, make_parser, print_status, report
from vectron_tools import vectron_process

COLLECTION = "/collections/bench"
CHUNK_ROWS = 100_000  # Vectors generated at a time, to bound this script's memory use.
LATENT_DIMENSION = 32
TIMEOUT_S = 24 * 3600


def write_vectors(path, count, dimension, seed):
    """Appends random vectors to an .fvecs file. Like embeddings, they lie near a subspace."""
    basis = np.random.default_rng(0).standard_normal((LATENT_DIMENSION, dimension), np.float32)
    random = np.random.default_rng([1, seed])
    rows = random.standard_normal((count, dimension), np.float32)
    rows += random.standard_normal((count, LATENT_DIMENSION), np.float32) @ basis
    dataset.write_vectors(path, rows, "ab")


def load(server, args, directory):
    """Loads and indexes the vectors, and returns the elapsed seconds."""
    vectors = {"size": args.dimension, "distance": "Cosine", "on_disk": not args.in_memory}
    config = {"vectors": vectors, "shard_number": 1}
    if args.quantization:
        config["quantization_config"] = args.quantization
    server.call("PUT", COLLECTION, config)
    path = directory / "base.fvecs"
    for first in range(0, args.count, CHUNK_ROWS):
        write_vectors(path, min(CHUNK_ROWS, args.count - first), args.dimension, 1 + first)
    print_status(f"loading and indexing {args.count:,} vectors")
    begin = time.monotonic()
    server.bench(
        "ingest",
        input=path,
        batch=100,
        retry_seconds=600,
        wait_indexed=True,
        quiet=True,
        timeout_s=TIMEOUT_S,
    )
    seconds = time.monotonic() - begin
    path.unlink()
    return seconds


def search(server, args, directory, seed):
    """Runs `vectron-bench search` with newly generated queries and returns its result."""
    path = directory / f"queries-{seed}.fvecs"
    write_vectors(path, args.queries, args.dimension, args.count + seed)
    return server.bench("search", queries=path, quiet=True, timeout_s=TIMEOUT_S)["runs"][0]


def measure(args, directory):
    data = directory / "data"
    result = {"count": args.count, "dimension": args.dimension, "cgroup_mib": args.cgroup_mib}
    with measures.memory_cgroup(args.cgroup_mib) as launcher:
        server = vectron_process.Server(
            args.binary, data, directory / "server.log", launcher=launcher
        )
        try:
            empty_bytes = server.start().memory_bytes("RssAnon")
            result["load_s"] = load(server, args, directory)
            result["load_cpu_s"] = server.cpu_seconds()
            # Compact to reach the steady state: a checkpoint and a truncated Raft log.
            server.client("admin", "compact", "--collection", "bench", timeout_s=TIMEOUT_S)
            server.stop(TIMEOUT_S)
            result["disk_bytes"] = measures.disk_bytes(data)
            measures.evict_from_page_cache(data)

            begin = time.monotonic()
            server.start(TIMEOUT_S)
            response = server.call("POST", COLLECTION + "/points/count", {})
            result["restart_s"] = time.monotonic() - begin
            if response != {"count": args.count}:
                raise BenchError(f"after the restart, counting returned {response}")
            result["restart_written_bytes"] = server.written_bytes()
            result["memory_bytes"] = server.memory_bytes("RssAnon") - empty_bytes
            result["first_searches"] = search(server, args, directory, 1)
            result["later_searches"] = search(server, args, directory, 2)
        finally:
            server.kill9()
    return result


def table_rows(result):
    ratio = result["disk_bytes"] / (result["count"] * result["dimension"] * 4)
    rows = [
        ("load and index", f"{result['load_s']:.0f} s"),
        ("server CPU time to load and index", f"{result['load_cpu_s']:.0f} s"),
        ("disk / raw floats", f"{ratio:.2f}"),
        ("memory per vector", f"{result['memory_bytes'] / result['count']:,.0f} bytes"),
        ("restart, cold page cache", f"{result['restart_s']:.1f} s"),
        ("written by the restart", f"{result['restart_written_bytes'] / 2**20:.1f} MiB"),
    ]
    for name in ("first", "later"):
        latency = result[f"{name}_searches"]["latency_ms"]
        value = f"{latency['p50']:.1f} / {latency['p99']:.1f} ms"
        rows.append((f"{name} searches, p50 / p99", value))
    return [Row(*row) for row in rows]


def main(argv=None):
    parser = make_parser("footprint", __doc__)
    parser.add_argument("--count", type=int, default=100_000)
    parser.add_argument("--dimension", type=int, default=1536)
    parser.add_argument("--queries", type=int, default=1000)
    parser.add_argument("--quantization", type=json.loads, help="a quantization_config, as JSON")
    parser.add_argument("--in-memory", action="store_true", help="keep the full vectors in memory")
    parser.add_argument("--cgroup-mib", type=int, help="limit the server's memory; needs root")
    report(parser.parse_args(argv), measure, table_rows)


if __name__ == "__main__":
    main()
