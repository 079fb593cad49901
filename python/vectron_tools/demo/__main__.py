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
import signal
import subprocess
import sys
import tempfile
import time

from vectron_tools import BUILD_DIR, texmex, vectron_process
from vectron_tools.demo import cluster as demo_cluster
from vectron_tools.demo import report as demo_report

COLLECTION = "demo"
K = 10
TARGET_RECALL = 0.95
SAMPLE_QUERIES = 200  # exact searches compared before and after the crash
SPEED_RUN_SECONDS = 5


class DemoFailed(Exception):
    """A check of the demo failed."""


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
        subprocess.run(
            [
                vectron_process.bench_binary(arguments.binary),
                "groundtruth",
                "--base",
                str(data.base),
                "--queries",
                str(data.queries),
                "--k",
                str(K),
                "--out",
                str(data.groundtruth),
            ],
            check=True,
            timeout=3600,
            stdout=subprocess.DEVNULL,
        )
    return data


def ingest(server, data, directory):
    print_status("\nIngesting: 8 clients, 1,000 points per request, acknowledged after fsync")
    return server.bench(
        "ingest",
        "--create",
        "--collection",
        COLLECTION,
        "--input",
        data.base,
        "--payload",
        "--shards",
        1,
        "--clients",
        8,
        "--batch",
        1000,
        "--wait-indexed",
        "--ack-log",
        directory / "acks",
        timeout_s=7200,
        progress=True,
    )


def search(server, data, directory):
    """Finds the HNSW ef that reaches the target recall, saves the results and measures speed."""
    print_status(f"\nSearching: finding the smallest ef with recall@{K} >= {TARGET_RECALL}")
    common = ["search", "--collection", COLLECTION, "--queries", data.queries, "--k", K]
    recall_run = server.bench(
        *common,
        "--groundtruth",
        data.groundtruth,
        "--target-recall",
        TARGET_RECALL,
        "--clients",
        2,
        "--dump",
        directory / "results.jsonl",
        timeout_s=3600,
        progress=True,
    )["runs"][0]
    runs = {}
    for clients in (1, 8):
        runs[clients] = server.bench(
            *common,
            "--ef",
            recall_run["ef"],
            "--clients",
            clients,
            "--duration",
            SPEED_RUN_SECONDS,
            "--warm-up",
            500,
            "--server-pid",
            server.pid,
            "--quiet",
        )["runs"][0]
    return recall_run, runs


def exact_results(server, data, count, path):
    """Runs exact searches for the first `count` queries and returns the results as text."""
    server.bench(
        "search",
        "--collection",
        COLLECTION,
        "--queries",
        data.queries,
        "--k",
        K,
        "--exact",
        "--query-count",
        count,
        "--dump",
        path,
        "--quiet",
        timeout_s=1800,
    )
    return path.read_text()


def rest_search(server, vector):
    """Returns the (id, score) pairs of one exact REST search, or None if it fails."""
    try:
        status, body = server.http(
            "POST",
            f"/collections/{COLLECTION}/points/query",
            {"query": vector, "limit": K, "params": {"exact": True}},
            timeout_s=10,
        )
    except OSError:
        return None
    if status != 200:
        return None
    return [(point["id"], point["score"]) for point in body["result"]["points"]]


def crash_and_restart(server, data, directory):
    """Kills the server, restarts it and verifies all data."""
    reader = texmex.VectorReader(data.queries)
    sample_count = min(SAMPLE_QUERIES, reader.count)
    probe = reader.row(0)
    reader.close()
    print_status(f"\nCrash test: running {sample_count} exact searches, then kill -9 {server.pid}")
    before = exact_results(server, data, sample_count, directory / "exact-before.jsonl")
    expected = rest_search(server, probe)
    if not expected:
        raise DemoFailed("the REST search failed")
    server.kill9()
    start = time.monotonic()
    server.spawn()
    server.wait_ports(120)
    while rest_search(server, probe) != expected:
        server.wait_ports(1)  # raises if the server has exited
        if time.monotonic() - start > 120:
            raise DemoFailed("no correct search result 120 s after the restart")
        time.sleep(0.01)
    restart_s = time.monotonic() - start
    print_status(f"Restarted: first correct search after {restart_s:.2f} s. Verifying every point")
    checked = server.bench(
        "verify",
        "--collection",
        COLLECTION,
        "--input",
        data.base,
        "--ack-log",
        directory / "acks",
        "--payload",
        timeout_s=3600,
        progress=True,
    )
    after = exact_results(server, data, sample_count, directory / "exact-after.jsonl")
    if after != before:
        raise DemoFailed("search results changed after the restart")
    return {"restart_s": restart_s, "points": checked["points"], "identical_searches": sample_count}


def add_labels(server, data):
    """Stores each point's class label, if any, so that the web console can color the points."""
    for label, name in enumerate(texmex.FASHION_LABELS):
        rows = [row for row, each in enumerate(data.base_labels or ()) if each == label]
        for start in range(0, len(rows), 1000):
            status, body = server.http(
                "POST",
                f"/collections/{COLLECTION}/points/payload",
                {"payload": {"label": name}, "points": rows[start : start + 1000]},
            )
            if status != 200:
                raise DemoFailed(f"storing the labels failed: {body}")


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
            raise DemoFailed(f"the server exited with {code} after SIGTERM")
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
    # Exit through the `finally` blocks on SIGTERM too, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    directory = pathlib.Path(tempfile.mkdtemp(prefix="vectron-demo-"))
    try:
        run(arguments, directory)
        return 0
    except KeyboardInterrupt:
        print_status("demo: interrupted")
        return 130
    except (
        DemoFailed,
        demo_cluster.ClusterFailed,
        texmex.DataError,
        vectron_process.ServerFailed,
        OSError,
        KeyError,
        ValueError,
        subprocess.SubprocessError,
    ) as error:
        print_status(f"demo: failed: {error or type(error).__name__}")
        return 1
    finally:
        if arguments.keep:
            print_status(f"Kept the temporary directory: {directory}")
        else:
            shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main())
