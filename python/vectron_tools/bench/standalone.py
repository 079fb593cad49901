"""Single-node benchmark behind bench/standalone.sh; see bench/README.md."""

import argparse
import bisect
import contextlib
import json
import os
import pathlib
import platform
import random
import shutil
import statistics
import subprocess
import sys
import threading
import time

from vectron_tools import texmex, vectron_process
from vectron_tools.bench.reporting import BenchFailed, add_common_arguments, print_status, report

COLLECTION = "bench"
K = 10
M = 16
EF_CONSTRUCTION = 200
TARGET_RECALL = 0.95
EF_MAX = 100_000
# Target for how much more CPU time a search takes in the server than in a minimal gRPC service that
# only searches an index.
SEARCH_OVERHEAD_US = 15
# Target for server CPU time per search, relative to in-process hnswlib at the same recall. It is a
# ratio because absolute times depend on the machine.
HNSWLIB_CPU_RATIO_MAX = 0.7
# How often the CPU time measurements are repeated, and how long each one runs.
COST_ROUNDS = 15
COST_SECONDS = 2


def run_tool(*command, timeout_s=7200):
    """Runs a command and returns its JSON output."""
    completed = subprocess.run(
        [str(part) for part in command],
        stdout=subprocess.PIPE,
        text=True,
        timeout=timeout_s,
        check=False,
    )
    if completed.returncode != 0:
        raise BenchFailed(f"{' '.join(map(str, command))} exited with {completed.returncode}")
    return json.loads(completed.stdout)


class InProcessIndex:
    """A Vectron or hnswlib index in an inprocess_search child process, controlled over stdin.

    The Vectron index can also be searched over gRPC.
    """

    def __init__(self, arguments, contender, data):
        self.binary = arguments.binary
        program = pathlib.Path(arguments.binary).resolve().parent / "inprocess_search"
        self.process = subprocess.Popen(
            [
                str(part)
                for part in (
                    program,
                    contender,
                    data.base,
                    data.queries,
                    data.groundtruth,
                    M,
                    EF_CONSTRUCTION,
                )
            ],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.pid = self.process.pid
        try:
            self.build = self._read_result()
        except BaseException:
            self.process.kill()
            self.process.wait()
            raise

    def _read_result(self):
        line = self.process.stdout.readline()
        if not line:
            raise BenchFailed(f"inprocess_search exited with {self.process.wait(60)}")
        return json.loads(line)

    def search(self, ef, count, pause_us=0):
        with contextlib.suppress(BrokenPipeError):  # _read_result reports the exit
            self.process.stdin.write(f"{ef} {count} {pause_us}\n")
            self.process.stdin.flush()
        return self._read_result()

    def smallest_ef(self, query_count):
        """Returns the smallest ef that reaches TARGET_RECALL over all queries."""

        def reaches(ef):
            return self.search(ef, query_count)["recall"] >= TARGET_RECALL

        upper_bound = K
        while not reaches(upper_bound):
            upper_bound *= 2
            if upper_bound > EF_MAX:
                raise BenchFailed(f"recall {TARGET_RECALL} is not reached with ef {EF_MAX}")
        return bisect.bisect_left(
            range(upper_bound), True, lo=max(K, upper_bound // 2 + 1), key=reaches
        )

    def bench(self, command, *args, timeout_s):
        return run_tool(
            vectron_process.bench_binary(self.binary),
            command,
            "--server",
            self.build["address"],
            *args,
            timeout_s=timeout_s,
        )

    def close(self):
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process.wait(60)


class Bench:
    """One run of the benchmark. Later measurements reuse the server and earlier results."""

    def __init__(self, arguments, directory):
        self.arguments = arguments
        self.directory = directory
        self.data = texmex.find_texmex(arguments.directory)
        if self.data.groundtruth is None:
            raise BenchFailed(f"{arguments.directory} has no ground truth")
        reader = texmex.VectorReader(self.data.base)
        self.points, self.dimension = reader.count, reader.dimension
        reader.close()
        reader = texmex.VectorReader(self.data.queries)
        self.queries = reader.count
        reader.close()
        self.vector_bytes = self.points * self.dimension * 4
        self.run_seconds = 1 if arguments.quick else 10
        self.result = {
            "data": self.data.name,
            "points": self.points,
            "dimension": self.dimension,
            "cores": len(os.sched_getaffinity(0)),
            "machine": platform.machine(),
            "version": run_tool(arguments.binary, "version", "--json"),
        }

    def server(self, name):
        return vectron_process.Server(
            self.arguments.binary, self.directory / name, self.directory / f"{name}.log"
        )

    # Building --------------------------------------------------------------

    def start_hnswlib(self):
        """Starts hnswlib, which keeps running so that its searches can alternate with Vectron's."""
        print_status("hnswlib: building the same index in memory, 2 threads")
        return InProcessIndex(self.arguments, "hnswlib", self.data)

    def ingest(self, server):
        print_status("vectron: ingesting, 8 clients x 1,000 points")
        before = server.written_bytes()
        result = server.bench(
            "ingest",
            "--create",
            "--collection",
            COLLECTION,
            "--input",
            self.data.base,
            "--shards",
            1,
            "--clients",
            8,
            "--batch",
            1000,
            "--m",
            M,
            "--ef-construction",
            EF_CONSTRUCTION,
            "--wait-indexed",
            "--server-pid",
            server.pid,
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
            "disk_bytes": sum(
                path.stat().st_blocks * 512 for path in server.data_dir.rglob("*") if path.is_file()
            ),
        }

    # Searching -------------------------------------------------------------

    def search(self, server, *args):
        return server.bench(
            "search",
            "--collection",
            COLLECTION,
            "--queries",
            self.data.queries,
            "--groundtruth",
            self.data.groundtruth,
            "--k",
            K,
            "--quiet",
            *args,
            timeout_s=3600,
        )["runs"][0]

    def measure_searches(self, server):
        print_status(
            f"looking for the smallest ef with recall@{K} >= {TARGET_RECALL} over all queries"
        )
        found = self.search(server, "--target-recall", TARGET_RECALL, "--clients", 2)
        ef = found["ef"]
        result = {"ef": ef, "recall": found[f"recall_at_{K}"], "closed": {}, "open": {}}
        for clients in (1, 2, 8):
            print_status(f"closed loop, {clients} clients, ef {ef}")
            result["closed"][clients] = self.search(
                server,
                "--ef",
                ef,
                "--clients",
                clients,
                "--duration",
                self.run_seconds,
                "--warm-up",
                500,
                "--server-pid",
                server.pid,
            )
        for rate in (100, 500, 1000):
            print_status(f"open loop, {rate} searches per second, ef {ef}")
            result["open"][rate] = self.search(
                server,
                "--ef",
                ef,
                "--clients",
                32,
                "--rate",
                rate,
                "--duration",
                self.run_seconds,
                "--warm-up",
                200,
                "--server-pid",
                server.pid,
            )
        return result

    def empty_rpc(self, server, rate, seconds):
        count = max(2000, int(seconds * (rate or 5000)))
        return server.bench(
            "rpc",
            "--clients",
            1,
            "--count",
            count,
            "--rate",
            rate,
            "--server-pid",
            server.pid,
            timeout_s=600,
        )

    def measure_cpu_costs(self, server, ef, hnswlib):
        """Measures server CPU time per search against several baselines.

        With 1 client, there are three baselines: the same search in process, an empty RPC, and an
        RPC that only searches the index. The last one is a lower bound for any server. With 8
        clients, the baseline is in-process hnswlib at the same recall. The measurements are
        interleaved because the machine's speed drifts.

        A server is idle between a client's requests, so its caches go cold and its CPU may sleep.
        Baselines that run back to back avoid this cost. The in-process search and the empty RPC are
        therefore also measured with the same idle time between operations ("paced").
        """
        rounds, seconds = (1, 1) if self.arguments.quick else (COST_ROUNDS, COST_SECONDS)
        print_status(f"hnswlib: looking for the smallest ef with recall@{K} >= {TARGET_RECALL}")
        hnswlib_ef = hnswlib.smallest_ef(self.queries)
        print_status("building the same index in process")
        in_process = InProcessIndex(self.arguments, "vectron", self.data)
        result = {"build": in_process.build, "hnswlib_ef": hnswlib_ef, "rounds": []}
        try:
            for number in range(1, rounds + 1):
                print_status(f"cost of a search, round {number} of {rounds}")
                result["rounds"].append(
                    self.single_client_round(server, ef, in_process, seconds)
                    | self.multi_client_round(server, ef, hnswlib, hnswlib_ef, seconds)
                )
        finally:
            in_process.close()
        samples = result["rounds"]
        for key in samples[0]:
            result[key] = statistics.median(sample[key] for sample in samples)
        # The "overhead" keys are the server's CPU time above a baseline, in microseconds. Compute
        # them per round, because a difference of medians is not the median of the differences.
        for name, derive in (
            (
                "overhead",
                lambda sample: sample["search"] - sample["empty_rpc"] - sample["in_process"],
            ),
            (
                "overhead_paced",
                lambda sample: (
                    sample["search"] - sample["empty_rpc_paced"] - sample["in_process_paced"]
                ),
            ),
            (
                "overhead_vs_bare_search",
                lambda sample: sample["search"] - sample["search_only_rpc"],
            ),
            ("ratio_to_hnswlib", lambda sample: sample["search_8_clients"] / sample["hnswlib"]),
        ):
            values = [derive(sample) for sample in samples]
            result[name] = statistics.median(values)
            result[name + "_spread"] = (
                statistics.quantiles(values)[::2] if len(values) > 1 else values * 2
            )
        return result

    def single_client_round(self, server, ef, in_process, seconds):
        """Returns CPU microseconds per operation with 1 client."""
        search = self.search(
            server,
            "--ef",
            ef,
            "--clients",
            1,
            "--duration",
            seconds,
            "--warm-up",
            500,
            "--server-pid",
            server.pid,
        )
        # Between searches the server waits for the client.
        pause_us = max(1, int(1e6 / search["per_second"] - search["server_cpu_us_per_op"]))
        empty = self.empty_rpc(server, 0, seconds)
        empty_paced = self.empty_rpc(
            server, 1e6 / (pause_us + empty["server_cpu_us_per_op"]), seconds
        )
        search_only = self.search(
            in_process,
            "--ef",
            ef,
            "--clients",
            1,
            "--duration",
            seconds,
            "--warm-up",
            500,
            "--server-pid",
            in_process.pid,
        )
        return {
            "search": search["server_cpu_us_per_op"],
            "per_second": search["per_second"],
            "empty_rpc": empty["server_cpu_us_per_op"],
            "empty_rpc_paced": empty_paced["server_cpu_us_per_op"],
            "search_only_rpc": search_only["server_cpu_us_per_op"],
            "in_process": in_process.search(ef, int(seconds * 4000))["cpu_us_per_query"],
            "in_process_paced": in_process.search(ef, int(seconds * 2000), pause_us)[
                "cpu_us_per_query"
            ],
        }

    def multi_client_round(self, server, ef, hnswlib, hnswlib_ef, seconds):
        """Returns CPU microseconds per search for the server with 8 clients and for hnswlib."""
        search = self.search(
            server,
            "--ef",
            ef,
            "--clients",
            8,
            "--duration",
            seconds,
            "--warm-up",
            500,
            "--server-pid",
            server.pid,
        )
        return {
            "search_8_clients": search["server_cpu_us_per_op"],
            "hnswlib": hnswlib.search(hnswlib_ef, int(seconds * 2000))["cpu_us_per_query"],
        }

    # Crash recovery -----------------------------------------------------------

    def measure_restart(self, server, stop):
        """Returns the seconds from process start to the first correct search result."""
        reader = texmex.VectorReader(self.data.queries)
        query = {"query": reader.row(0), "limit": K, "params": {"exact": True}}
        reader.close()
        path = f"/collections/{COLLECTION}/points/query"
        status, expected = server.http("POST", path, query)
        if status != 200:
            raise BenchFailed(f"search over REST: {status} {expected}")
        stop()
        start = time.monotonic()
        server.spawn()
        server.wait_ports(600)
        while True:
            status, body = server.http("POST", path, query)
            if status == 200 and body["result"] == expected["result"]:
                return time.monotonic() - start
            if time.monotonic() - start > 600:
                raise BenchFailed(f"no correct response 600 s after the restart: {status} {body}")
            time.sleep(0.005)

    def run_crash_test(self, count):
        """Kills the server at random times during ingestion and verifies the data each time."""
        seed = self.arguments.seed
        rng = random.Random(seed)
        rows = min(self.points // count, 25_000)
        log = self.directory / "acks"
        log.write_text("")
        server = self.server("kills")
        outcomes = []
        try:
            server.start()
            batch = max(1, min(1000, rows // 20))
            server.bench(
                "ingest",
                "--create",
                "--collection",
                COLLECTION,
                "--input",
                self.data.base,
                "--rows",
                batch,
                "--payload",
                "--shards",
                1,
                "--ack-log",
                log,
                "--quiet",
            )
            first, kill_delay_max_s = batch, 0.2
            for number in range(1, count + 1):
                end = min(self.points, first + rows)
                timer = threading.Timer(rng.uniform(0.0, kill_delay_max_s), server.kill9)
                begin = time.monotonic()
                timer.start()
                completed = server.run_bench(
                    "ingest",
                    "--collection",
                    COLLECTION,
                    "--input",
                    self.data.base,
                    "--first-row",
                    first,
                    "--rows",
                    end - first,
                    "--payload",
                    "--clients",
                    8,
                    "--batch",
                    batch,
                    "--ack-log",
                    log,
                    "--stop-on-error",
                    "--quiet",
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
                    "--collection",
                    COLLECTION,
                    "--input",
                    self.data.base,
                    "--ack-log",
                    log,
                    "--payload",
                    "--searches",
                    50,
                    "--seed",
                    number,
                    "--quiet",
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
            server.stop()
        finally:
            server.close()
        return {
            "count": len(outcomes),
            "seed": seed,
            "interrupted": sum(outcome["interrupted"] for outcome in outcomes),
            "acknowledged": outcomes[-1]["acknowledged"],
            "outcomes": outcomes,
        }

    def run(self):
        result = self.result
        hnswlib = self.start_hnswlib()
        result["hnswlib"] = hnswlib.build
        server = self.server("server")
        try:
            server.start()
            result["ingest"] = self.ingest(server)
            result["search"] = self.measure_searches(server)
            result["costs"] = self.measure_cpu_costs(server, result["search"]["ef"], hnswlib)
            hnswlib.close()
            print_status("kill -9, then restart")
            result["restart_after_kill_s"] = self.measure_restart(server, server.kill9)
            print_status("SIGTERM, then restart")
            result["restart_after_stop_s"] = self.measure_restart(server, server.stop)
            result["resident_after_restart_bytes"] = server.memory_bytes("VmRSS")
            server.stop()
        finally:
            server.close()
            hnswlib.close()
        shutil.rmtree(self.directory / "server", ignore_errors=True)
        if self.arguments.kills:
            result["kills"] = self.run_crash_test(self.arguments.kills)
        return result


def table_rows(result):
    """Returns the table rows; see reporting.report."""
    ingest, search, hnswlib = result["ingest"], result["search"], result["hnswlib"]
    costs = result["costs"]
    acked, indexed = (ingest[key] / hnswlib["seconds"] for key in ("acked_s", "indexed_s"))
    gb = 1e9

    def row(label, value, target=None, met=None):
        return (label, value, target or "", met)

    def row_with_limit(label, value, limit, text):
        return row(label, text, f"<= {limit[0]:g} {limit[1]}", value <= limit[0])

    rows = [
        row("hnswlib, 2 threads", f"{hnswlib['seconds']:.1f} s"),
        row_with_limit(
            "all writes acknowledged",
            acked,
            (0.15, "x"),
            f"{ingest['acked_s']:.2f} s = {acked:.3f} x hnswlib",
        ),
        row_with_limit(
            "fully indexed",
            indexed,
            (0.6, "x"),
            f"{ingest['indexed_s']:.1f} s = {indexed:.3f} x hnswlib",
        ),
        row(
            f"recall@{K}, all queries",
            f"{search['recall']:.4f} at ef {search['ef']}",
            f">= {TARGET_RECALL}",
            search["recall"] >= TARGET_RECALL,
        ),
    ]
    for kind, unit in (("closed", "clients"), ("open", "QPS offered")):
        for key, run in search[kind].items():
            latency = run["latency_ms"]
            rows.append(
                row(
                    f"{kind} loop, {key} {unit}",
                    f"{run['per_second']:,.0f} QPS, p50 {latency['p50']:.3f} ms, p99 "
                    f"{latency['p99']:.3f} ms",
                )
            )

    def difference(name):
        low, high = costs[name + "_spread"]
        return f"{costs[name]:.1f} us more (interquartile range: {low:.0f} to {high:.0f})"

    low, high = costs["ratio_to_hnswlib_spread"]
    peak = ingest["resident_peak_bytes"] / ingest["resident_settled_bytes"]
    rows += [
        row_with_limit(
            "server CPU per search, 8 clients",
            costs["ratio_to_hnswlib"],
            (HNSWLIB_CPU_RATIO_MAX, "x"),
            f"{costs['search_8_clients']:.1f} us = {costs['ratio_to_hnswlib']:.2f} x hnswlib in process "
            f"({low:.2f} to {high:.2f})",
        ),
        # The baseline is a search-only RPC, a lower bound for any server; see bench/README.md.
        row_with_limit(
            "server CPU per search, 1 client",
            costs["overhead_vs_bare_search"],
            (SEARCH_OVERHEAD_US, "us more"),
            f"{costs['search']:.1f} us; search-only RPC {costs['search_only_rpc']:.1f}: "
            f"{difference('overhead_vs_bare_search')}",
        ),
        *(
            row(
                label,
                f"in process {costs['in_process' + suffix]:.1f}, empty RPC "
                f"{costs['empty_rpc' + suffix]:.1f}: {difference('overhead' + suffix)}",
            )
            for suffix, label in (
                ("", "  vs. in-process search + empty RPC"),
                ("_paced", "  vs. the same, with pauses between requests"),
            )
        ),
        row("written to disk", f"{ingest['written_per_vector_byte']:.2f} bytes per vector byte"),
        row_with_limit(
            "memory, settled",
            ingest["resident_settled_bytes"] / gb,
            (0.9, "GB"),
            f"{ingest['resident_settled_bytes'] / gb:.3f} GB",
        ),
        row_with_limit(
            "memory, peak",
            peak,
            (1.3, "x"),
            f"{ingest['resident_peak_bytes'] / gb:.3f} GB = {peak:.2f} x settled",
        ),
        row_with_limit(
            "kill -9 to first correct search",
            result["restart_after_kill_s"],
            (1, "s"),
            f"{result['restart_after_kill_s']:.2f} s",
        ),
        row_with_limit(
            "SIGTERM to first correct search",
            result["restart_after_stop_s"],
            (10, "s"),
            f"{result['restart_after_stop_s']:.2f} s",
        ),
    ]
    if "kills" in result:
        kills = result["kills"]
        rows.append(
            row(
                "kill -9 while ingesting",
                f"{kills['count']} times, {kills['acknowledged']:,} acknowledged points, "
                "none lost, altered or unexpected",
                "",
                True,
            )
        )
    return rows


def parse_arguments():
    parser = argparse.ArgumentParser(
        prog="bench/standalone.sh", description="Benchmark a single Vectron node."
    )
    parser.add_argument("directory", help="a data set in TEXMEX format")
    parser.add_argument("--kills", type=int, default=20, help="number of kill -9 runs (0: none)")
    parser.add_argument("--seed", type=int, default=1, help="random seed for the kill times")
    parser.add_argument(
        "--quick",
        action="store_true",
        help="smoke test with short runs; missed targets do not fail it",
    )
    add_common_arguments(parser, "standalone")
    return parser.parse_args()


def main():
    arguments = parse_arguments()
    rows = report(
        "standalone", arguments.out, lambda directory: Bench(arguments, directory).run(), table_rows
    )
    missed = [label for label, _, _, met in rows if met is False]
    return 1 if missed and not arguments.quick else 0


if __name__ == "__main__":
    sys.exit(main())
