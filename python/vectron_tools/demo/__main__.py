"""Runs Vectron end to end on a real data set and reports the results.

    scripts/demo [--data DIRECTORY] [--binary build/release/vectron] [--out build/demo]

Starts `vectron serve` on free ports with a temporary data directory, ingests the data set and
measures search recall and speed. It then kills the server with SIGKILL and verifies that the
restarted server has every point and returns the same results. Finally it loads the data into a
three-node cluster and kills one node under load.

Prints a table, writes OUT/report.html and leaves the single server's data in OUT/demo-data. Always
stops the servers that it started, and exits with a nonzero status if any check fails.
"""

import argparse
import json
import pathlib
import shlex
import shutil
import subprocess
import sys

from bench.harness import BenchError, K, measures, reporting
from vectron_tools import BUILD_DIR, texmex, vectron_process
from vectron_tools.demo import cluster as demo_cluster
from vectron_tools.demo import report as demo_report

COLLECTION = "demo"
TARGET_RECALL = 0.95
SAMPLE_QUERIES = 200  # exact searches compared before and after the crash
SPEED_RUN_SECONDS = 5


def print_status(text):
    print(text, flush=True)


def parse_arguments():
    parser = argparse.ArgumentParser(prog="demo", description=__doc__.split("\n\n")[0])
    parser.add_argument("--data", help="directory with a TEXMEX data set (default: Fashion-MNIST)")
    parser.add_argument(
        "--binary", default=BUILD_DIR / "release" / "vectron", help="path of the vectron binary"
    )
    parser.add_argument(
        "--out", default=BUILD_DIR / "demo", type=pathlib.Path, help="directory for the results"
    )
    parser.add_argument("--keep", action="store_true", help="keep the temporary directory")
    return parser.parse_args()


def load_data_set(arguments, directory):
    if arguments.data:
        data = texmex.find_texmex(arguments.data)
    else:
        data = texmex.fashion_mnist(directory)
    print_status(f"Data: {data.name}, base {data.base}, queries {data.queries}")
    if data.groundtruth is None:
        data.groundtruth = directory / "groundtruth.ivecs"
        print_status("Computing the ground truth: the exact nearest neighbors of every query")
        flags = vectron_process.flags(
            base=data.base, queries=data.queries, k=K, out=data.groundtruth
        )
        command = [vectron_process.bench_binary(arguments.binary), "groundtruth", *flags]
        subprocess.run(command, check=True, timeout=3600, stdout=subprocess.DEVNULL)
    return data


def ingest(server, data, directory):
    print_status("\nIngesting: 8 clients, 1,000 points per request, acknowledged after fsync")
    return server.bench(
        "ingest",
        create=True,
        collection=COLLECTION,
        input=data.base,
        payload=True,
        shards=1,
        clients=8,
        batch=1000,
        wait_indexed=True,
        ack_log=directory / "acks",
        timeout_s=7200,
        progress=True,
    )


def search(server, data, directory):
    """Finds the HNSW ef that reaches the target recall, saves the results and measures speed."""
    print_status(f"\nSearching: finding the smallest ef with recall@{K} >= {TARGET_RECALL}")
    common = {"collection": COLLECTION, "queries": data.queries, "k": K}
    recall_run = server.bench(
        "search",
        **common,
        groundtruth=data.groundtruth,
        target_recall=TARGET_RECALL,
        clients=2,
        dump=directory / "results.jsonl",
        timeout_s=3600,
        progress=True,
    )["runs"][0]
    runs = {}
    for clients in (1, 8):
        runs[clients] = server.bench(
            "search",
            **common,
            ef=recall_run["ef"],
            clients=clients,
            duration=SPEED_RUN_SECONDS,
            warm_up=500,
            server_pid=server.pid,
            quiet=True,
        )["runs"][0]
    return recall_run, runs


def exact_results(server, data, count, path):
    """Runs exact searches for the first `count` queries and returns the results as text."""
    server.bench(
        "search",
        collection=COLLECTION,
        queries=data.queries,
        k=K,
        exact=True,
        query_count=count,
        dump=path,
        quiet=True,
        timeout_s=1800,
    )
    return path.read_text()


def crash_and_restart(server, data, directory):
    """Kills the server, restarts it and verifies all data."""
    sample_count = min(SAMPLE_QUERIES, texmex.VectorReader(data.queries).count)
    print_status(f"\nCrash test: running {sample_count} exact searches, then kill -9 {server.pid}")
    before = exact_results(server, data, sample_count, directory / "exact-before.jsonl")
    restart_s = measures.restart_s(server, server.kill9, COLLECTION, data.queries, timeout_s=120)
    print_status(f"Restarted: first correct search after {restart_s:.2f} s. Verifying every point")
    checked = server.bench(
        "verify",
        collection=COLLECTION,
        input=data.base,
        ack_log=directory / "acks",
        payload=True,
        timeout_s=3600,
        progress=True,
    )
    after = exact_results(server, data, sample_count, directory / "exact-after.jsonl")
    if after != before:
        raise BenchError("search results changed after the restart")
    return {"restart_s": restart_s, "points": checked["points"], "identical_searches": sample_count}


def add_labels(server, data):
    """Stores each point's class label, if any, so that the web console can color the points."""
    for label, name in enumerate(texmex.FASHION_LABELS):
        rows = [row for row, each in enumerate(data.base_labels or ()) if each == label]
        for start in range(0, len(rows), 1000):
            body = {"payload": {"label": name}, "points": rows[start : start + 1000]}
            server.call("POST", f"/collections/{COLLECTION}/points/payload", body)


def keep_data(arguments, data_dir):
    """Moves the stopped server's data to the output directory and prints how to open it."""
    kept = arguments.out / "demo-data"
    shutil.rmtree(kept, ignore_errors=True)
    shutil.move(data_dir, kept)
    print_status(
        "\nTo explore this data in the web console at http://127.0.0.1:6333/dashboard, run:\n"
    )
    print_status("  " + shlex.join([str(arguments.binary), "serve", "--data-dir", str(kept)]))


def table(data, ingested, recall_run, runs, restart):
    points, acked_s = ingested["acked_points"], ingested["acked_seconds"]
    indexed_s = ingested["indexed_seconds"]
    rows = [
        ("data set", data.name),
        ("points", f"{points:,} x {ingested['dimension']}"),
        ("ingested (acknowledged, durable)", f"{acked_s:.2f} s, {points / acked_s:,.0f} points/s"),
        ("indexed", f"{indexed_s:.2f} s, {points / indexed_s:,.0f} points/s"),
        (
            f"recall@{K} against exact search",
            f"{recall_run[f'recall_at_{K}']:.4f} at ef {recall_run['ef']}",
        ),
    ]
    for clients, run in runs.items():
        latency = run["latency_ms"]
        rows.append(
            (
                f"search, {clients} client{'s' if clients > 1 else ''}",
                f"{run['per_second']:,.0f} QPS, p50 {latency['p50']:.2f} ms, "
                f"p99 {latency['p99']:.2f} ms",
            )
        )
    rows += [
        ("kill -9 to first correct search", f"{restart['restart_s']:.2f} s"),
        ("points after kill -9", f"{restart['points']:,}, vectors and payloads unchanged"),
        ("results after kill -9", f"identical for {restart['identical_searches']} exact searches"),
    ]
    return rows


def print_table(rows):
    widths = [max(len(row[i]) for row in rows) for i in range(2)]
    line = "+" + "+".join("-" * (width + 2) for width in widths) + "+"
    print_status("\n" + line)
    for row in rows:
        print_status(
            "| " + " | ".join(cell.ljust(width) for cell, width in zip(row, widths)) + " |"
        )
    print_status(line)


def run(arguments, directory):
    data = load_data_set(arguments, directory)
    server = vectron_process.Server(arguments.binary, directory / "data", directory / "server.log")
    try:
        server.start()
        print_status(
            f"Started vectron serve, pid {server.pid}: REST on {server.http_url}, gRPC on "
            f"{server.grpc_address}"
        )
        ingested = ingest(server, data, directory)
        recall_run, runs = search(server, data, directory)
        restart = crash_and_restart(server, data, directory)
        rows = table(data, ingested, recall_run, runs, restart)
        add_labels(server, data)
        code = server.stop()
        if code != 0:
            raise BenchError(f"the server exited with {code} after SIGTERM")
    except Exception:
        print_status(f"\nLast lines of the server log:\n{server.log_tail()}\n")
        raise
    finally:
        server.close()
    cluster = demo_cluster.run(arguments.binary, directory, data, print_status)
    rows += cluster.rows()
    results = [json.loads(line) for line in (directory / "results.jsonl").read_text().splitlines()]
    arguments.out.mkdir(parents=True, exist_ok=True)
    report = arguments.out / "report.html"
    report.write_text(
        demo_report.render(data, rows, results, K, demo_cluster.failover_chart(cluster)),
        encoding="utf-8",
    )
    print_table(rows)
    print_status(f"\nReport with example search results: {report}")
    keep_data(arguments, server.data_dir)


def main():
    arguments = parse_arguments()
    if not pathlib.Path(arguments.binary).exists():
        print_status(f"demo: {arguments.binary} is missing; run `make build`")
        return 2
    with reporting.workspace("demo", print_status, arguments.keep) as directory:
        run(arguments, directory)
    return 0


if __name__ == "__main__":
    sys.exit(main())
