"""Puts real data through the whole database and shows what came of it.

    scripts/demo [--data FOLDER] [--binary build/release/vectron] [--out build/demo]

Starts `vectron serve` on a fresh temporary data directory and free ports, stores
the data set (Fashion-MNIST; or a TEXMEX set, --data), searches for its queries,
kills the server with -9 and shows that a new one has every point and gives the
same answers. Then the same on three processes with three replicas, one of which is
killed under load. Prints a table and writes OUT/report.html. What it started is stopped
whatever happens; the exit code is not 0 when anything was wrong.
"""

import argparse
import json
import pathlib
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
SAMPLE_QUERIES = 200  # answered exactly before the crash and after it
SPEED_RUN_SECONDS = 5


class DemoFailed(Exception):
    """Something that the demo shows is not so."""


def say(text):
    print(text, flush=True)


def parse_arguments():
    parser = argparse.ArgumentParser(prog="demo", description=__doc__.split("\n\n")[0])
    parser.add_argument("--data", help="folder with a TEXMEX set (default: Fashion-MNIST)")
    parser.add_argument("--binary", default=BUILD_DIR / "release" / "vectron")
    parser.add_argument("--out", default=BUILD_DIR / "demo", type=pathlib.Path)
    parser.add_argument("--keep", action="store_true", help="leave the temporary folder in place")
    return parser.parse_args()


def load_data_set(arguments, folder):
    if arguments.data:
        data = texmex.find_texmex(arguments.data)
    else:
        data = texmex.fashion_mnist(folder)
    say(f"Data: {data.name}, base {data.base}, queries {data.queries}")
    if data.groundtruth is None:
        data.groundtruth = folder / "groundtruth.ivecs"
        say("Computing the exact neighbours of every query, to measure recall against")
        subprocess.run([str(arguments.binary), "bench", "groundtruth", "--base", str(data.base),
                        "--queries", str(data.queries), "--k", str(K), "--out",
                        str(data.groundtruth)], check=True, timeout=3600, stdout=subprocess.DEVNULL)
    return data


def ingest(server, data, folder):
    say("\nStoring every vector: 8 clients, 1,000 points a request, each answered when it is on disk")
    return server.bench("ingest", "--create", "--collection", COLLECTION, "--input", data.base,
                        "--payload", "--shards", 1, "--clients", 8, "--batch", 1000,
                        "--wait-indexed", "--ack-log", folder / "acks", timeout_s=7200,
                        progress=True)


def search(server, data, folder):
    """Finds ef, keeps the answers of all queries, measures speed."""
    say(f"\nSearching for every query; looking for the smallest ef with recall@{K} >= "
        f"{TARGET_RECALL}")
    common = ["search", "--collection", COLLECTION, "--queries", data.queries, "--k", K]
    found = server.bench(*common, "--groundtruth", data.groundtruth, "--target-recall",
                         TARGET_RECALL, "--clients", 2, "--dump", folder / "answers.jsonl",
                         timeout_s=3600, progress=True)["runs"][0]
    runs = {}
    for clients in (1, 8):
        runs[clients] = server.bench(*common, "--ef", found["ef"], "--clients", clients,
                                     "--duration", SPEED_RUN_SECONDS, "--warm-up", 500,
                                     "--server-pid", server.pid, "--quiet")["runs"][0]
    return found, runs


def exact_answers(server, data, count, path):
    """The exact neighbours of the first queries, as the server tells them."""
    server.bench("search", "--collection", COLLECTION, "--queries", data.queries, "--k", K,
                 "--exact", "--query-count", count, "--dump", path, "--quiet",
                 timeout_s=1800)
    return path.read_text()


def rest_answer(server, vector):
    """(ids, scores) of one exact search over REST; None while it does not answer."""
    try:
        status, body = server.http("POST", f"/collections/{COLLECTION}/points/query",
                                   {"query": vector, "limit": K, "params": {"exact": True}},
                                   timeout_s=10)
    except OSError:
        return None
    if status != 200:
        return None
    return [(point["id"], point["score"]) for point in body["result"]["points"]]


def crash_and_restart(server, data, folder):
    """Kills the server, starts it again, and checks all that it has."""
    reader = texmex.VectorReader(data.queries)
    sample_count = min(SAMPLE_QUERIES, reader.count)
    probe = reader.row(0)
    reader.close()
    say(f"\nAsking for the exact neighbours of {sample_count} queries, then kill -9 {server.pid}")
    before = exact_answers(server, data, sample_count, folder / "exact-before.jsonl")
    expected = rest_answer(server, probe)
    if not expected:
        raise DemoFailed("the REST interface does not answer")
    server.kill9()
    start = time.monotonic()
    server.spawn()
    server.wait_ports(120)
    while rest_answer(server, probe) != expected:
        server.wait_ports(1)  # says so if it died
        if time.monotonic() - start > 120:
            raise DemoFailed("no correct answer 120 s after the restart")
        time.sleep(0.01)
    restart_s = time.monotonic() - start
    say(f"Started again: the first correct answer came after {restart_s:.2f} s. Checking every point")
    checked = server.bench("verify", "--collection", COLLECTION, "--input", data.base, "--ack-log",
                           folder / "acks", "--payload", timeout_s=3600, progress=True)
    after = exact_answers(server, data, sample_count, folder / "exact-after.jsonl")
    if after != before:
        raise DemoFailed("the answers after the restart differ from those before")
    return {"restart_s": restart_s, "points": checked["points"], "same_answers": sample_count}


def table(data, ingested, found, runs, restart):
    points, acked_s = ingested["acked_points"], ingested["acked_seconds"]
    indexed_s = ingested["indexed_seconds"]
    rows = [
        ("data set", data.name),
        ("points", f"{points:,} x {ingested['dimension']}"),
        ("stored (acknowledged, durable)", f"{acked_s:.2f} s, {points / acked_s:,.0f} points/s"),
        ("indexed", f"{indexed_s:.2f} s, {points / indexed_s:,.0f} points/s"),
        (f"recall@{K} against exact search", f"{found[f'recall_at_{K}']:.4f} at ef {found['ef']}"),
    ]
    for clients, run in runs.items():
        latency = run["latency_ms"]
        rows.append((f"search, {clients} client{'s' if clients > 1 else ''}",
                     f"{run['per_second']:,.0f} QPS, p50 {latency['p50']:.2f} ms, "
                     f"p99 {latency['p99']:.2f} ms"))
    rows += [
        ("kill -9 to first correct search", f"{restart['restart_s']:.2f} s"),
        ("points after kill -9", f"{restart['points']:,}, vectors and payloads bit for bit"),
        ("answers after kill -9", f"the same for {restart['same_answers']} exact searches"),
    ]
    return rows


def print_table(rows):
    widths = [max(len(row[i]) for row in rows) for i in range(2)]
    line = "+" + "+".join("-" * (width + 2) for width in widths) + "+"
    say("\n" + line)
    for row in rows:
        say("| " + " | ".join(cell.ljust(width) for cell, width in zip(row, widths)) + " |")
    say(line)


def run(arguments, folder):
    data = load_data_set(arguments, folder)
    server = vectron_process.Server(arguments.binary, folder / "data", folder / "server.log")
    try:
        server.start()
        say(f"Started vectron serve, pid {server.pid}: REST on {server.http_url}, gRPC on "
            f"{server.grpc_address}")
        ingested = ingest(server, data, folder)
        found, runs = search(server, data, folder)
        restart = crash_and_restart(server, data, folder)
        rows = table(data, ingested, found, runs, restart)
        code = server.stop()
        if code != 0:
            raise DemoFailed(f"the server exited with {code} after SIGTERM")
    except Exception:
        say(f"\nThe end of the server's log:\n{server.log_tail()}\n")
        raise
    finally:
        server.close()
    cluster = demo_cluster.run(arguments.binary, folder, data, say)
    rows += cluster.rows()
    answers = [json.loads(line) for line in (folder / "answers.jsonl").read_text().splitlines()]
    arguments.out.mkdir(parents=True, exist_ok=True)
    report = arguments.out / "report.html"
    report.write_text(demo_report.render(data, rows, answers, K, demo_cluster.picture(cluster)), encoding="utf-8")
    print_table(rows)
    say(f"\nPictures of queries and what was found: {report}")


def main():
    arguments = parse_arguments()
    if not pathlib.Path(arguments.binary).exists():
        say(f"demo: {arguments.binary} is missing: make build")
        return 2
    # A terminated demo must stop its server as an interrupted one does.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    folder = pathlib.Path(tempfile.mkdtemp(prefix="vectron-demo-"))
    try:
        run(arguments, folder)
        return 0
    except KeyboardInterrupt:
        say("demo: interrupted")
        return 130
    except (DemoFailed, demo_cluster.ClusterFailed, texmex.DataError, vectron_process.ServerFailed, OSError, KeyError,
            ValueError, subprocess.SubprocessError) as error:
        say(f"demo: failed: {error or type(error).__name__}")
        return 1
    finally:
        if arguments.keep:
            say(f"Left in place: {folder}")
        else:
            shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main())
