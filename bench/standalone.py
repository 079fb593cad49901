"""Loading, searches, memory, restarts and crashes of one server."""

import json
import os
import platform
import random
import shutil
import subprocess
import sys
import threading
import time

from bench.harness import BenchError, K, measures
from bench.harness.reporting import Row, at_least, at_most, make_parser, print_status, report
from vectron_tools import texmex, vectron_process

COLLECTION = "bench"  # the default of vectron-bench
M = 16
EF_CONSTRUCTION = 200
TARGET_RECALL = 0.95


class Bench:
    """One run of the benchmark. Later measurements reuse the server and earlier results."""

    def __init__(self, arguments, directory):
        self.arguments = arguments
        self.directory = directory
        self.data = texmex.find_texmex(arguments.directory)
        if self.data.groundtruth is None:
            raise BenchError(f"{arguments.directory} has no ground truth")
        reader = texmex.VectorReader(self.data.base)
        self.points, self.dimension = reader.count, reader.dimension
        self.queries = texmex.VectorReader(self.data.queries).count
        self.vector_bytes = self.points * self.dimension * 4
        self.run_seconds = 1 if arguments.quick else 10
        self.result = {
            "data": self.data.name,
            "points": self.points,
            "dimension": self.dimension,
            "cores": len(os.sched_getaffinity(0)),
            "machine": platform.machine(),
            "version": json.loads(subprocess.check_output([arguments.binary, "version", "--json"])),
        }

    def server(self, name):
        return vectron_process.Server(
            self.arguments.binary, self.directory / name, self.directory / f"{name}.log"
        )

    # Building --------------------------------------------------------------

    def ingest(self, server):
        print_status("vectron: ingesting, 8 clients x 1,000 points")
        before = server.written_bytes()
        result = server.bench(
            "ingest",
            create=True,
            input=self.data.base,
            shards=1,
            clients=8,
            batch=1000,
            m=M,
            ef_construction=EF_CONSTRUCTION,
            wait_indexed=True,
            server_pid=server.pid,
            progress=True,
            timeout_s=7200,
        )
        written_indexed = server.written_bytes() - before
        settle_s = 6 if self.arguments.quick else 30
        print_status(f"waiting {settle_s} s for the server to settle")
        time.sleep(settle_s)
        return {
            "acked_s": result["acked_seconds"],
            "indexed_s": result["indexed_seconds"],
            "batch_latency_ms": result["batches"]["latency_ms"],
            "retries": result["retries"],
            "server_cpu_s": server.cpu_seconds(),
            "resident_peak_bytes": server.memory_bytes("VmHWM"),
            "resident_settled_bytes": server.memory_bytes("VmRSS"),
            "written_bytes": server.written_bytes() - before,
            "written_bytes_when_indexed": written_indexed,
            "written_per_vector_byte": (server.written_bytes() - before) / self.vector_bytes,
            "disk_bytes": measures.disk_bytes(server.data_dir),
        }

    # Searching -------------------------------------------------------------

    def search(self, server, **flags):
        return server.bench(
            "search",
            queries=self.data.queries,
            groundtruth=self.data.groundtruth,
            k=K,
            quiet=True,
            **flags,
            timeout_s=3600,
        )["runs"][0]

    def closed_loop(self, server, ef, clients, seconds):
        return self.search(
            server, ef=ef, clients=clients, duration=seconds, warm_up=500, server_pid=server.pid
        )

    def measure_searches(self, server):
        print_status(
            f"looking for the smallest ef with recall@{K} >= {TARGET_RECALL} over all queries"
        )
        found = self.search(server, target_recall=TARGET_RECALL, clients=2)
        ef = found["ef"]
        result = {"ef": ef, "recall": found[f"recall_at_{K}"], "closed": {}, "open": {}}
        query = texmex.VectorReader(self.data.queries).row(0)
        result["plans"] = sorted(server.plans(COLLECTION, query=query, params={"hnsw_ef": ef}))
        for clients in (1, 2, 8):
            print_status(f"closed loop, {clients} clients, ef {ef}")
            result["closed"][clients] = self.closed_loop(server, ef, clients, self.run_seconds)
        for rate in (100, 500, 1000):
            print_status(f"open loop, {rate} searches per second, ef {ef}")
            result["open"][rate] = self.search(
                server,
                ef=ef,
                clients=32,
                rate=rate,
                duration=self.run_seconds,
                warm_up=200,
                server_pid=server.pid,
            )
        return result

    # Crash recovery -----------------------------------------------------------

    def measure_restart(self, server, stop):
        """Returns the seconds from process start to the first correct search result."""
        return measures.restart_s(server, stop, COLLECTION, self.data.queries)

    def run_crash_test(self, count):
        """Kills the server at random times during ingestion and verifies the data each time."""
        seed = self.arguments.seed
        rng = random.Random(seed)
        rows = min(self.points // count, 25_000)
        log = self.directory / "acks"
        log.write_text("")
        outcomes = []
        with self.server("kills") as server:
            server.start()
            batch = max(1, min(1000, rows // 20))
            server.bench(
                "ingest",
                create=True,
                input=self.data.base,
                rows=batch,
                payload=True,
                shards=1,
                ack_log=log,
                quiet=True,
            )
            first, kill_delay_max_s = batch, 0.2
            for number in range(1, count + 1):
                end = min(self.points, first + rows)
                timer = threading.Timer(rng.uniform(0.0, kill_delay_max_s), server.kill9)
                begin = time.monotonic()
                timer.start()
                completed = server.run_bench(
                    "ingest",
                    input=self.data.base,
                    first_row=first,
                    rows=end - first,
                    payload=True,
                    clients=8,
                    batch=batch,
                    ack_log=log,
                    stop_on_error=True,
                    quiet=True,
                    check=False,
                )
                elapsed = time.monotonic() - begin
                timer.join()
                interrupted = completed.returncode != 0
                # Adapt the delay so that the next kill is likely to interrupt the ingestion.
                kill_delay_max_s = (
                    max(kill_delay_max_s, 0.9 * elapsed) if interrupted else 0.9 * elapsed
                )
                server.kill9()
                restart = time.monotonic()
                server.start(timeout_s=600)
                restart = time.monotonic() - restart
                checked = server.bench(
                    "verify",
                    input=self.data.base,
                    ack_log=log,
                    payload=True,
                    searches=50,
                    seed=number,
                    quiet=True,
                    timeout_s=3600,
                )
                print_status(
                    f"kill {number} of {count}: {checked['acknowledged']:,} acknowledged points "
                    f"intact, {checked['unacknowledged_present']:,} unacknowledged; restart "
                    f"{restart:.2f} s{'' if interrupted else ' (ingestion had finished)'}"
                )
                outcomes.append({"interrupted": interrupted, "restart_s": restart, **checked})
                first = end
                if first >= self.points:
                    break
        return {
            "count": len(outcomes),
            "seed": seed,
            "interrupted": sum(outcome["interrupted"] for outcome in outcomes),
            "acknowledged": outcomes[-1]["acknowledged"],
            "outcomes": outcomes,
        }

    def run(self):
        result = self.result
        with self.server("server") as server:
            server.start()
            result["ingest"] = self.ingest(server)
            result["search"] = self.measure_searches(server)
            print_status("kill -9, then restart")
            result["restart_after_kill_s"] = self.measure_restart(server, server.kill9)
            print_status("SIGTERM, then restart")
            result["restart_after_stop_s"] = self.measure_restart(server, server.stop)
            result["resident_after_restart_bytes"] = server.memory_bytes("VmRSS")
        shutil.rmtree(self.directory / "server", ignore_errors=True)
        if self.arguments.kills:
            result["kills"] = self.run_crash_test(self.arguments.kills)
        return result


def table_rows(result):
    ingest, search = result["ingest"], result["search"]
    recall = f"{search['recall']:.4f} at ef {search['ef']}"
    rows = [
        Row("all writes acknowledged", f"{ingest['acked_s']:.2f} s"),
        Row("fully indexed", f"{ingest['indexed_s']:.2f} s"),
        at_least(f"recall@{K}, all queries", search["recall"], TARGET_RECALL, recall),
    ]
    for kind, unit in (("closed", "clients"), ("open", "QPS offered")):
        for key, run in search[kind].items():
            latency = "p50 {p50:.3f} ms, p99 {p99:.3f} ms".format(**run["latency_ms"])
            cost = f"{run['server_cpu_us_per_op']:.0f} µs of server CPU"
            measured = f"{run['per_second']:,.0f} QPS, {latency}, {cost}"
            rows.append(Row(f"{kind} loop, {key} {unit}", measured))
    settled_gb, peak_gb = (ingest[f"resident_{name}_bytes"] / 1e9 for name in ("settled", "peak"))
    peak = peak_gb / settled_gb
    rows += [
        Row("written to disk", f"{ingest['written_per_vector_byte']:.2f} bytes per vector byte"),
        at_most("memory, settled", settled_gb, 0.9, " GB"),
        at_most("memory, peak", peak, 1.3, "x", f"{peak_gb:.3f} GB = {peak:.2f} x settled"),
        at_most("kill -9 to first correct search", result["restart_after_kill_s"], 1, " s"),
        at_most("SIGTERM to first correct search", result["restart_after_stop_s"], 10, " s"),
    ]
    if kills := result.get("kills"):
        measured = (
            f"{kills['count']} times, {kills['acknowledged']:,} acknowledged points, "
            "none lost, altered or unexpected"
        )
        rows.append(Row("kill -9 while ingesting", measured, met=True))
    return rows


def parse_arguments():
    parser = make_parser("standalone", __doc__)
    parser.add_argument("directory", help="a data set in TEXMEX format")
    parser.add_argument("--kills", type=int, default=20, help="number of kill -9 runs (0: none)")
    parser.add_argument("--seed", type=int, default=1, help="random seed for the kill times")
    parser.add_argument(
        "--quick",
        action="store_true",
        help="smoke test with short runs; missed targets do not fail it",
    )
    return parser.parse_args()


def main():
    arguments = parse_arguments()
    rows = report(arguments, lambda *setup: Bench(*setup).run(), table_rows)
    return 1 if any(row.met is False for row in rows) and not arguments.quick else 0


if __name__ == "__main__":
    sys.exit(main())
