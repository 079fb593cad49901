"""Single-node benchmark behind bench/standalone.sh; see bench/README.md."""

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
from vectron_tools.bench import BenchError, K, measures
from vectron_tools.bench.reporting import Row, at_least, at_most, make_parser, print_status, report

COLLECTION = "bench"  # the default of vectron-bench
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
    return json.loads(subprocess.check_output(command, timeout=timeout_s))


class InProcessIndex:
    """A Vectron or hnswlib index in an inprocess_search child process, controlled over stdin.

    The Vectron index can also be searched over gRPC.
    """

    def __init__(self, arguments, contender, data):
        self.binary = arguments.binary
        program = pathlib.Path(arguments.binary).resolve().parent / "inprocess_search"
        files = data.base, data.queries, data.groundtruth
        command = [program, contender, *files, str(M), str(EF_CONSTRUCTION)]
        self.process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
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
            raise BenchError(f"inprocess_search exited with {self.process.wait(60)}")
        return json.loads(line)

    def search(self, ef, count, pause_us=0):
        with contextlib.suppress(BrokenPipeError):  # _read_result reports the exit
            self.process.stdin.write(f"{ef} {count} {pause_us}\n")
            self.process.stdin.flush()
        return self._read_result()

    def smallest_ef(self, query_count):
        """Returns the smallest ef that reaches TARGET_RECALL over all queries."""
        ef = measures.smallest_ef(
            lambda ef: self.search(ef, query_count)["recall"], TARGET_RECALL, 0, EF_MAX
        )
        if ef is None:
            raise BenchError(f"recall {TARGET_RECALL} is not reached with ef {EF_MAX}")
        return ef

    def bench(self, command, timeout_s, **values):
        flags = vectron_process.flags(**values, server=self.build["address"])
        return run_tool(
            vectron_process.bench_binary(self.binary), command, *flags, timeout_s=timeout_s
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

    def empty_rpc(self, server, rate, seconds):
        count = max(2000, int(seconds * (rate or 5000)))
        return server.bench(
            "rpc", clients=1, count=count, rate=rate, server_pid=server.pid, timeout_s=600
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
        search = self.closed_loop(server, ef, 1, seconds)
        # Between searches the server waits for the client.
        pause_us = max(1, int(1e6 / search["per_second"] - search["server_cpu_us_per_op"]))
        empty = self.empty_rpc(server, 0, seconds)
        empty_paced = self.empty_rpc(
            server, 1e6 / (pause_us + empty["server_cpu_us_per_op"]), seconds
        )
        search_only = self.closed_loop(in_process, ef, 1, seconds)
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
        search = self.closed_loop(server, ef, 8, seconds)
        return {
            "search_8_clients": search["server_cpu_us_per_op"],
            "hnswlib": hnswlib.search(hnswlib_ef, int(seconds * 2000))["cpu_us_per_query"],
        }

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
        hnswlib = self.start_hnswlib()
        result["hnswlib"] = hnswlib.build
        with contextlib.closing(hnswlib), self.server("server") as server:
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
        shutil.rmtree(self.directory / "server", ignore_errors=True)
        if self.arguments.kills:
            result["kills"] = self.run_crash_test(self.arguments.kills)
        return result


def table_rows(result):
    ingest, search, costs = result["ingest"], result["search"], result["costs"]
    hnswlib_s = result["hnswlib"]["seconds"]

    def build_time(what, seconds, limit):
        ratio = seconds / hnswlib_s
        return at_most(what, ratio, limit, "x", f"{seconds:.2f} s = {ratio:.3f} x hnswlib")

    def difference(name):
        low, high = costs[name + "_spread"]
        return f"{costs[name]:.1f} us more (interquartile range: {low:.0f} to {high:.0f})"

    recall = f"{search['recall']:.4f} at ef {search['ef']}"
    rows = [
        Row("hnswlib, 2 threads", f"{hnswlib_s:.1f} s"),
        build_time("all writes acknowledged", ingest["acked_s"], 0.15),
        build_time("fully indexed", ingest["indexed_s"], 0.6),
        at_least(f"recall@{K}, all queries", search["recall"], TARGET_RECALL, recall),
    ]
    for kind, unit in (("closed", "clients"), ("open", "QPS offered")):
        for key, run in search[kind].items():
            latency = "p50 {p50:.3f} ms, p99 {p99:.3f} ms".format(**run["latency_ms"])
            rows.append(
                Row(f"{kind} loop, {key} {unit}", f"{run['per_second']:,.0f} QPS, {latency}")
            )
    low, high = costs["ratio_to_hnswlib_spread"]
    settled_gb, peak_gb = (ingest[f"resident_{name}_bytes"] / 1e9 for name in ("settled", "peak"))
    peak = peak_gb / settled_gb
    rows += [
        at_most(
            "server CPU per search, 8 clients",
            costs["ratio_to_hnswlib"],
            HNSWLIB_CPU_RATIO_MAX,
            "x",
            f"{costs['search_8_clients']:.1f} us = {costs['ratio_to_hnswlib']:.2f} x hnswlib in "
            f"process ({low:.2f} to {high:.2f})",
        ),
        # The baseline is a search-only RPC, a lower bound for any server; see bench/README.md.
        at_most(
            "server CPU per search, 1 client",
            costs["overhead_vs_bare_search"],
            SEARCH_OVERHEAD_US,
            " us more",
            f"{costs['search']:.1f} us; search-only RPC {costs['search_only_rpc']:.1f}: "
            f"{difference('overhead_vs_bare_search')}",
        ),
        *(
            Row(
                label,
                f"in process {costs['in_process' + suffix]:.1f}, empty RPC "
                f"{costs['empty_rpc' + suffix]:.1f}: {difference('overhead' + suffix)}",
            )
            for suffix, label in (
                ("", "  vs. in-process search + empty RPC"),
                ("_paced", "  vs. the same, with pauses between requests"),
            )
        ),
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
