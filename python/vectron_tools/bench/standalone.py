"""What bench/standalone.sh runs: see there, and docs for what the figures mean."""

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

from vectron_tools import BUILD_DIR, texmex, vectron_process
from vectron_tools.bench.reporting import BenchFailed, report, say

COLLECTION = "bench"
K = 10
M = 16
EF_CONSTRUCTION = 200
TARGET_RECALL = 0.95
EF_MAX = 100_000
# What the database may add to an RPC that only searches.
SEARCH_MORE_US = 15
# Server CPU of a search, by hnswlib's for one in process with the same recall: 0.12 ms where that
# takes 0.17, as a machine may be half as fast as another.
SEARCH_FACTOR = 0.7
COST_ROUNDS = 15
COST_SECONDS = 2


def run_tool(*command, timeout_s=7200):
    """The JSON that a program of ours prints."""
    done = subprocess.run([str(part) for part in command], stdout=subprocess.PIPE, text=True,
                          timeout=timeout_s, check=False)
    if done.returncode != 0:
        raise BenchFailed(f"{' '.join(map(str, command))} exited with {done.returncode}")
    return json.loads(done.stdout)


class InProcess:
    """An index in a process of its own, ours or hnswlib's, which searches when it is told to; ours
    over gRPC too."""

    def __init__(self, arguments, contender, data):
        self.binary = arguments.binary
        program = pathlib.Path(arguments.binary).resolve().parent / "inprocess_search"
        self.process = subprocess.Popen(
            [str(part) for part in (program, contender, data.base, data.queries, data.groundtruth,
                                    M, EF_CONSTRUCTION)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.pid = self.process.pid
        try:
            self.build = self._answer()
        except BaseException:
            self.process.kill()
            self.process.wait()
            raise

    def _answer(self):
        line = self.process.stdout.readline()
        if not line:
            raise BenchFailed(f"inprocess_search exited with {self.process.wait(60)}")
        return json.loads(line)

    def search(self, ef, count, pause_us=0):
        with contextlib.suppress(BrokenPipeError):  # _answer says so
            self.process.stdin.write(f"{ef} {count} {pause_us}\n")
            self.process.stdin.flush()
        return self._answer()

    def least_ef(self, queries):
        """The smallest that reaches the recall over all queries."""
        def reaches(ef):
            return self.search(ef, queries)["recall"] >= TARGET_RECALL

        enough = K
        while not reaches(enough):
            enough *= 2
            if enough > EF_MAX:
                raise BenchFailed(f"recall {TARGET_RECALL} is not reached with ef {EF_MAX}")
        return bisect.bisect_left(range(enough), True, lo=max(K, enough // 2 + 1), key=reaches)

    def bench(self, command, *args, timeout_s):
        return run_tool(self.binary, "bench", command, "--server", self.build["address"], *args,
                        timeout_s=timeout_s)

    def close(self):
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
        self.process.wait(60)


class Bench:
    """One run: the measurements share a server and what they found so far."""

    def __init__(self, arguments, folder):
        self.arguments = arguments
        self.folder = folder
        self.data = texmex.find_texmex(arguments.folder)
        if self.data.groundtruth is None:
            raise BenchFailed(f"{arguments.folder} has no ground truth")
        reader = texmex.VectorReader(self.data.base)
        self.points, self.dimension = reader.count, reader.dimension
        reader.close()
        reader = texmex.VectorReader(self.data.queries)
        self.queries = reader.count
        reader.close()
        self.vector_bytes = self.points * self.dimension * 4
        self.run_seconds = 1 if arguments.quick else 10
        self.result = {
            "data": self.data.name, "points": self.points, "dimension": self.dimension,
            "cores": len(os.sched_getaffinity(0)), "machine": platform.machine(),
            "version": run_tool(arguments.binary, "version", "--json"),
        }

    def server(self, name):
        return vectron_process.Server(self.arguments.binary, self.folder / name,
                                      self.folder / f"{name}.log")

    # Building --------------------------------------------------------------

    def hnswlib(self):
        """The yardstick: it stays, to search in turn with the server."""
        say("hnswlib: building the same index in memory, 2 threads")
        return InProcess(self.arguments, "hnswlib", self.data)

    def ingest(self, server):
        say("vectron: storing, 8 clients x 1,000 points")
        before = server.written_bytes()
        result = server.bench("ingest", "--create", "--collection", COLLECTION, "--input",
                              self.data.base, "--shards", 1, "--clients", 8, "--batch", 1000,
                              "--m", M, "--ef-construction", EF_CONSTRUCTION, "--wait-indexed",
                              "--server-pid", server.pid, progress=True, timeout_s=7200)
        written_indexed = server.written_bytes() - before
        settle_s = 6 if self.arguments.quick else 30
        say(f"waiting {settle_s} s for the server to settle")
        time.sleep(settle_s)
        return {
            "acked_s": result["acked_seconds"], "indexed_s": result["indexed_seconds"],
            "batch_latency_ms": result["batches"]["latency_ms"], "retries": result["retries"],
            "server_cpu_s": server.cpu_seconds(),
            "resident_peak_bytes": server.memory_bytes("VmHWM"),
            "resident_settled_bytes": server.memory_bytes("VmRSS"),
            "written_bytes": server.written_bytes() - before,
            "written_bytes_when_indexed": written_indexed,
            "written_per_vector_byte": (server.written_bytes() - before) / self.vector_bytes,
            "disk_bytes": sum(path.stat().st_blocks * 512 for path in server.data_dir.rglob("*")
                              if path.is_file()),
        }

    # Searching -------------------------------------------------------------

    def search(self, server, *args):
        return server.bench("search", "--collection", COLLECTION, "--queries", self.data.queries,
                            "--groundtruth", self.data.groundtruth, "--k", K, "--quiet", *args,
                            timeout_s=3600)["runs"][0]

    def searches(self, server):
        say(f"looking for the smallest ef with recall@{K} >= {TARGET_RECALL} over all queries")
        found = self.search(server, "--target-recall", TARGET_RECALL, "--clients", 2)
        ef = found["ef"]
        result = {"ef": ef, "recall": found[f"recall_at_{K}"], "closed": {}, "open": {}}
        for clients in (1, 2, 8):
            say(f"closed loop, {clients} clients, ef {ef}")
            result["closed"][clients] = self.search(
                server, "--ef", ef, "--clients", clients, "--duration", self.run_seconds,
                "--warm-up", 500, "--server-pid", server.pid)
        for rate in (100, 500, 1000):
            say(f"open loop, {rate} searches a second, ef {ef}")
            result["open"][rate] = self.search(
                server, "--ef", ef, "--clients", 32, "--rate", rate, "--duration",
                self.run_seconds, "--warm-up", 200, "--server-pid", server.pid)
        return result

    def empty_rpc(self, server, rate, seconds):
        count = max(2000, int(seconds * (rate or 5000)))
        return server.bench("rpc", "--clients", 1, "--count", count, "--rate", rate,
                            "--server-pid", server.pid, timeout_s=600)

    def costs(self, server, ef, hnswlib):
        """Server CPU of a search with 1 client beside that of the same search in process and of
        an empty RPC, and with 8 clients beside hnswlib's in process with the same recall. The
        machine's speed changes from minute to minute: they take turns.

        Who searches, or is called, without a pause finds the caches and the processors on both
        sides awake; who has to wait for the client does not. So both are measured a second time
        with the pauses that the server has: before a search in process, and between RPCs.

        What no server can do without is told by a third measurement: the process that searches
        answers RPCs too, with the search alone."""
        rounds, seconds = (1, 1) if self.arguments.quick else (COST_ROUNDS, COST_SECONDS)
        say(f"hnswlib: looking for the smallest ef with recall@{K} >= {TARGET_RECALL}")
        hnswlib_ef = hnswlib.least_ef(self.queries)
        say("building the same index in process")
        inside = InProcess(self.arguments, "vectron", self.data)
        result = {"build": inside.build, "hnswlib_ef": hnswlib_ef, "rounds": []}
        try:
            for number in range(1, rounds + 1):
                say(f"cost of a search, round {number} of {rounds}")
                result["rounds"].append(
                    self.cost_round(server, ef, inside, seconds) |
                    self.busy_round(server, ef, hnswlib, hnswlib_ef, seconds))
        finally:
            inside.close()
        turns = result["rounds"]
        for key in turns[0]:
            result[key] = statistics.median(turn[key] for turn in turns)
        # Of each turn by itself: the medians of the parts need not add up.
        for name, of_turn in (
                ("more", lambda turn: turn["search"] - turn["empty_rpc"] - turn["in_process"]),
                ("more_paced", lambda turn: turn["search"] - turn["empty_rpc_paced"] -
                 turn["in_process_paced"]),
                ("more_database", lambda turn: turn["search"] - turn["bare_search"]),
                ("by_hnswlib", lambda turn: turn["busy_search"] / turn["hnswlib"])):
            values = [of_turn(turn) for turn in turns]
            result[name] = statistics.median(values)
            result[name + "_spread"] = (
                statistics.quantiles(values)[::2] if len(values) > 1 else values * 2)
        return result

    def cost_round(self, server, ef, inside, seconds):
        """Microseconds of the processor, with 1 client."""
        search = self.search(server, "--ef", ef, "--clients", 1, "--duration", seconds,
                             "--warm-up", 500, "--server-pid", server.pid)
        # Between searches the server waits for the client.
        pause_us = max(1, int(1e6 / search["per_second"] - search["server_cpu_us_per_op"]))
        empty = self.empty_rpc(server, 0, seconds)
        empty_paced = self.empty_rpc(server, 1e6 / (pause_us + empty["server_cpu_us_per_op"]),
                                     seconds)
        bare = self.search(inside, "--ef", ef, "--clients", 1, "--duration", seconds,
                           "--warm-up", 500, "--server-pid", inside.pid)
        return {
            "search": search["server_cpu_us_per_op"],
            "per_second": search["per_second"],
            "empty_rpc": empty["server_cpu_us_per_op"],
            "empty_rpc_paced": empty_paced["server_cpu_us_per_op"],
            "bare_search": bare["server_cpu_us_per_op"],
            "in_process": inside.search(ef, int(seconds * 4000))["cpu_us_per_query"],
            "in_process_paced":
                inside.search(ef, int(seconds * 2000), pause_us)["cpu_us_per_query"],
        }

    def busy_round(self, server, ef, hnswlib, hnswlib_ef, seconds):
        """Microseconds of the processor: with 8 clients, and of hnswlib without any."""
        search = self.search(server, "--ef", ef, "--clients", 8, "--duration", seconds,
                             "--warm-up", 500, "--server-pid", server.pid)
        return {
            "busy_search": search["server_cpu_us_per_op"],
            "hnswlib": hnswlib.search(hnswlib_ef, int(seconds * 2000))["cpu_us_per_query"],
        }

    # Crashing --------------------------------------------------------------

    def restart(self, server, stop):
        """Seconds from the process's start to its first correct answer."""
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
                raise BenchFailed(f"no correct answer 600 s after the restart: {status} {body}")
            time.sleep(0.005)

    def kills(self, count):
        """kill -9 at random moments of an ingestion; everything is checked after each."""
        seed = self.arguments.seed
        rng = random.Random(seed)
        rows = min(self.points // count, 25_000)
        log = self.folder / "acks"
        log.write_text("")
        server = self.server("kills")
        outcomes = []
        try:
            server.start()
            batch = max(1, min(1000, rows // 20))
            server.bench("ingest", "--create", "--collection", COLLECTION, "--input",
                         self.data.base, "--rows", batch, "--payload", "--shards", 1, "--ack-log",
                         log, "--quiet")
            first, seconds = batch, 0.2
            for number in range(1, count + 1):
                end = min(self.points, first + rows)
                timer = threading.Timer(rng.uniform(0.0, seconds), server.kill9)
                begin = time.monotonic()
                timer.start()
                done = server.client(
                    "bench", "ingest", "--collection", COLLECTION, "--input", self.data.base,
                    "--first-row", first, "--rows", end - first, "--payload", "--clients", 8,
                    "--batch", batch, "--ack-log", log, "--stop-on-error", "--quiet", check=False)
                elapsed = time.monotonic() - begin
                timer.join()
                interrupted = done.returncode != 0
                # Aim within the time that this much takes.
                seconds = max(seconds, 0.9 * elapsed) if interrupted else 0.9 * elapsed
                server.kill9()
                restart = time.monotonic()
                server.start(timeout_s=600)
                restart = time.monotonic() - restart
                checked = server.bench("verify", "--collection", COLLECTION, "--input",
                                       self.data.base, "--ack-log", log, "--payload", "--searches",
                                       50, "--seed", number, "--quiet", timeout_s=3600)
                say(f"kill {number} of {count}: {checked['acknowledged']:,} acknowledged points "
                    f"there, {checked['unacknowledged_present']:,} others that were sent; restart "
                    f"{restart:.2f} s{'' if interrupted else ' (after the last answer)'}")
                outcomes.append({"interrupted": interrupted, "restart_s": restart, **checked})
                first = end
                if first >= self.points:
                    break
            server.stop()
        finally:
            server.close()
        return {"count": len(outcomes), "seed": seed,
                "interrupted": sum(outcome["interrupted"] for outcome in outcomes),
                "acknowledged": outcomes[-1]["acknowledged"], "outcomes": outcomes}

    def run(self):
        result = self.result
        hnswlib = self.hnswlib()
        result["hnswlib"] = hnswlib.build
        server = self.server("server")
        try:
            server.start()
            result["ingest"] = self.ingest(server)
            result["search"] = self.searches(server)
            result["costs"] = self.costs(server, result["search"]["ef"], hnswlib)
            hnswlib.close()
            say("kill -9, then start again")
            result["restart_after_kill_s"] = self.restart(server, server.kill9)
            say("SIGTERM, then start again")
            result["restart_after_stop_s"] = self.restart(server, server.stop)
            result["resident_after_restart_bytes"] = server.memory_bytes("VmRSS")
            server.stop()
        finally:
            server.close()
            hnswlib.close()
        shutil.rmtree(self.folder / "server", ignore_errors=True)
        if self.arguments.kills:
            result["kills"] = self.kills(self.arguments.kills)
        return result


def rows_of(result):
    """(what, measured, target, met or None) of everything that is reported."""
    ingest, search, hnswlib = result["ingest"], result["search"], result["hnswlib"]
    costs = result["costs"]
    acked, indexed = (ingest[key] / hnswlib["seconds"] for key in ("acked_s", "indexed_s"))
    gb = 1e9

    def row(what, value, target=None, met=None):
        return (what, value, target or "", met)

    def measured(what, value, limit, text):
        return row(what, text, f"<= {limit[0]:g} {limit[1]}", value <= limit[0])

    rows = [
        row("hnswlib, 2 threads", f"{hnswlib['seconds']:.1f} s"),
        measured("all acknowledged", acked, (0.15, "x"),
                 f"{ingest['acked_s']:.2f} s = {acked:.3f} x hnswlib"),
        measured("fully indexed", indexed, (0.6, "x"),
                 f"{ingest['indexed_s']:.1f} s = {indexed:.3f} x hnswlib"),
        row(f"recall@{K}, all queries", f"{search['recall']:.4f} at ef {search['ef']}",
            f">= {TARGET_RECALL}", search["recall"] >= TARGET_RECALL),
    ]
    for kind, unit in (("closed", "clients"), ("open", "QPS offered")):
        for key, run in search[kind].items():
            latency = run["latency_ms"]
            rows.append(row(f"{kind} loop, {key} {unit}",
                            f"{run['per_second']:,.0f} QPS, p50 {latency['p50']:.3f} ms, p99 "
                            f"{latency['p99']:.3f} ms"))

    def difference(name):
        low, high = costs[name + "_spread"]
        return f"{costs[name]:.1f} us more (half of the turns: {low:.0f} to {high:.0f})"

    low, high = costs["by_hnswlib_spread"]
    peak = ingest["resident_peak_bytes"] / ingest["resident_settled_bytes"]
    rows += [
        measured("server CPU a search, 8 clients", costs["by_hnswlib"], (SEARCH_FACTOR, "x"),
                 f"{costs['busy_search']:.1f} us = {costs['by_hnswlib']:.2f} x hnswlib in process "
                 f"({low:.2f} to {high:.2f})"),
        # The rest is no server's to save: docs/adr/0024.
        measured("server CPU a search, 1 client", costs["more_database"],
                 (SEARCH_MORE_US, "us more"),
                 f"{costs['search']:.1f} us; an RPC that only searches {costs['bare_search']:.1f}: "
                 f"{difference('more_database')}"),
        *(row(what, f"in process {costs['in_process' + suffix]:.1f}, empty RPC "
              f"{costs['empty_rpc' + suffix]:.1f}: {difference('more' + suffix)}")
          for suffix, what in (("", "  beside the search and an RPC"),
                               ("_paced", "  beside both with its pauses"))),
        row("written to disk", f"{ingest['written_per_vector_byte']:.2f} bytes a byte of vector"),
        measured("memory, settled", ingest["resident_settled_bytes"] / gb, (0.9, "GB"),
                 f"{ingest['resident_settled_bytes'] / gb:.3f} GB"),
        measured("memory, peak", peak, (1.3, "x"),
                 f"{ingest['resident_peak_bytes'] / gb:.3f} GB = {peak:.2f} x settled"),
        measured("kill -9 to first correct search", result["restart_after_kill_s"], (1, "s"),
                 f"{result['restart_after_kill_s']:.2f} s"),
        measured("SIGTERM to first correct search", result["restart_after_stop_s"], (10, "s"),
                 f"{result['restart_after_stop_s']:.2f} s"),
    ]
    if "kills" in result:
        kills = result["kills"]
        rows.append(row("kill -9 while ingesting",
                        f"{kills['count']} times, {kills['acknowledged']:,} acknowledged points, "
                        "none lost or altered, none made up", "", True))
    return rows


def parse_arguments():
    parser = argparse.ArgumentParser(prog="bench/standalone.sh",
                                     description="Measure one process of Vectron.")
    parser.add_argument("folder", help="a data set in TEXMEX format")
    parser.add_argument("--binary", default=BUILD_DIR / "release" / "vectron")
    parser.add_argument("--kills", type=int, default=20, help="kill -9 so often; 0: not at all")
    parser.add_argument("--seed", type=int, default=1, help="of the moments of the kills")
    parser.add_argument("--quick", action="store_true",
                        help="short runs, to see that it works: targets are not judged")
    parser.add_argument("--out", type=pathlib.Path,
                        default=BUILD_DIR / "bench" / "standalone.json")
    return parser.parse_args()


def main():
    arguments = parse_arguments()
    rows = report("standalone", arguments.out, lambda folder: Bench(arguments, folder).run(),
                  rows_of)
    missed = [what for what, _, _, met in rows if met is False]
    return 1 if missed and not arguments.quick else 0


if __name__ == "__main__":
    sys.exit(main())
