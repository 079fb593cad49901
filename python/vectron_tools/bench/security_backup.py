"""Measures how much TLS and a running backup slow down searches, and how fast a restore is.

The data set is loaded into one server and backed up. The backup is restored into a second server
that has TLS and an API key, so both search the same index. The restore time is compared with the
time of the initial load. Each round of a search comparison measures with and without TLS (or with
and without a backup) back to back. The reported ratio is the median over the rounds.
"""

import argparse
import concurrent.futures
import contextlib
import itertools
import pathlib
import statistics
import time

from vectron_tools import texmex, vectron_process
from vectron_tools.bench import reporting
from vectron_tools.credentials import Credentials

TLS_RATIO_MIN = 0.85
P99_RATIO_MAX = 2
RESTORE_SPEEDUP_MIN = 10
TIMEOUT_S = 7200
COLLECTION = "/collections/bench"


def call(server, method, path, body=None):
    status, response = server.http(method, path, body, TIMEOUT_S)
    if status != 200:
        raise reporting.BenchFailed(f"{method} {path}: {status} {response}")
    return response["result"]


def wait_indexed(server, point_count):
    deadline = time.monotonic() + TIMEOUT_S
    while (info := call(server, "GET", COLLECTION))["status"] != "green":
        if time.monotonic() > deadline:
            raise reporting.BenchFailed(f"the collection is still {info['status']}")
        time.sleep(0.02)
    if info["points_count"] != point_count:
        raise reporting.BenchFailed(f"found {info['points_count']} points, not {point_count}")


@contextlib.contextmanager
def repeating(action):
    """Calls `action()` in a loop during the block. Yields the list of its results."""
    results, is_running = [], True

    def run():
        while is_running:
            results.append(action())

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        loop = pool.submit(run)
        try:
            yield results
        finally:
            is_running = False
        loop.result()


class Benchmark:
    """Runs a plaintext server and a TLS server that share the backup target `default`."""

    def __init__(self, args, directory, stack):
        self.args = args
        self.data = texmex.find_texmex(args.data)
        flags = [f"--backup-target=default={directory / 'backups'}"]
        flags += [
            f"--backup-target=scratch={directory / 'scratch'}",
            "--internal-listen=127.0.0.1:0",
        ]
        secured = Credentials(args.binary, directory / "credentials").environment()
        self.plain, self.secured = (
            stack.enter_context(
                contextlib.closing(
                    vectron_process.Server(
                        args.binary, directory / name, directory / f"{name}.log", flags, env
                    )
                )
            ).start()
            for name, env in (("plain", {}), ("secured", secured))
        )

    def search(self, server, *flags):
        queries = ["--queries", self.data.queries, "--clients", self.args.clients, "--quiet"]
        return server.bench("search", *queries, *flags, timeout_s=TIMEOUT_S)["runs"][0]

    def measure_restore(self):
        flags = ["--input", self.data.base, "--rows", self.args.rows, "--create", "--wait-indexed"]
        ingest = self.plain.bench("ingest", *flags, timeout_s=TIMEOUT_S, progress=True)
        backup = call(self.plain, "POST", "/backups", {"name": "loaded"})
        begin = time.monotonic()
        call(self.secured, "POST", "/backups/loaded/restore", {})
        wait_indexed(self.secured, ingest["points"])
        self.search(self.secured, "--count", 1)
        return {
            "points": ingest["points"],
            "backup_bytes": backup["total_bytes"],
            "ingest_seconds": ingest["indexed_seconds"],
            "restore_seconds": time.monotonic() - begin,
            "ingest_peak_bytes": self.plain.memory_bytes("VmHWM"),
            "restore_peak_bytes": self.secured.memory_bytes("VmHWM"),
            "restored_bytes": self.secured.memory_bytes(),
        }

    def measure_tls(self, round_number):
        servers = [("plain", self.plain), ("secured", self.secured)]
        if round_number % 2:
            servers.reverse()
        flags = ["--duration", self.args.seconds, "--warm-up", 1000]
        return {name: self.search(server, *flags)["per_second"] for name, server in servers}

    def measure_backup(self, rate):
        """Measures p99 latency at `rate` searches per second, without and during full backups."""
        server, ids = self.secured, itertools.count()
        with contextlib.closing(texmex.VectorReader(self.data.base)) as base:
            vector = base.row(0)

        def write():
            time.sleep(0.05)
            # Reuse the same 100 ids, so that the collection does not grow.
            point = {"id": next(ids) % 100, "vector": vector}
            return server.http("PUT", f"{COLLECTION}/points", {"points": [point]})[0] == 200

        def back_up():
            # Backups are incremental. Each one is deleted, so that the next is a full backup again.
            begin = time.monotonic()
            call(server, "POST", "/backups?target=scratch", {"name": "full"})
            seconds = time.monotonic() - begin
            call(server, "DELETE", "/backups/full?target=scratch")
            return seconds

        def p99_ms(seconds):
            return self.search(server, "--rate", rate, "--duration", seconds)["latency_ms"]["p99"]

        with repeating(write) as writes:
            # A search run must last at least as long as a backup, to overlap all backup phases.
            seconds = max(self.args.seconds, back_up())
            idle_p99_ms = p99_ms(seconds)
            with repeating(back_up) as backups:
                backup_p99_ms = p99_ms(seconds)
        return {
            "idle_p99_ms": idle_p99_ms,
            "backup_p99_ms": backup_p99_ms,
            "backup_seconds": backups,
            "writes": len(writes),
            "failed_writes": writes.count(False),
        }


def measure(args, directory):
    with contextlib.ExitStack() as stack:
        benchmark = Benchmark(args, directory, stack)
        restore = benchmark.measure_restore()
        reporting.print_status(f"restore: {restore}")
        tls = [benchmark.measure_tls(number) for number in range(args.rounds)]
        reporting.print_status(f"searches per second: {tls}")
        benchmark.plain.kill9()
        rate = args.load * statistics.median(each["secured"] for each in tls)
        backup = [benchmark.measure_backup(rate) for _ in range(args.backup_rounds)]
    return {"restore": restore, "tls": tls, "search_rate": rate, "backup": backup}


def table_rows(result):
    restore, tls, backup = result["restore"], result["tls"], result["backup"]

    def median(rounds, key, base=None):
        return statistics.median(each[key] / (each[base] if base else 1) for each in rounds)

    def megabytes(key):
        return f"{restore[key] / 1e6:,.0f} MB"

    tls_ratio = median(tls, "secured", "plain")
    p99_ratio = median(backup, "backup_p99_ms", "idle_p99_ms")
    failed, writes = (sum(each[key] for each in backup) for key in ("failed_writes", "writes"))
    speedup = restore["ingest_seconds"] / restore["restore_seconds"]
    rate = f"{result['search_rate']:,.0f} searches/s"
    return [
        ("points", f"{restore['points']:,}", "", None),
        ("searches, plaintext", f"{median(tls, 'plain'):,.0f}/s", "", None),
        ("searches, TLS and a key", f"{median(tls, 'secured'):,.0f}/s", "", None),
        ("  ratio", f"{tls_ratio:.2f}", f">= {TLS_RATIO_MIN}", tls_ratio >= TLS_RATIO_MIN),
        (f"p99 at {rate}", f"{median(backup, 'idle_p99_ms'):.2f} ms", "", None),
        ("p99 during a backup", f"{median(backup, 'backup_p99_ms'):.2f} ms", "", None),
        ("  ratio", f"{p99_ratio:.2f}", f"<= {P99_RATIO_MAX}", p99_ratio <= P99_RATIO_MAX),
        ("  failed writes", f"{failed} of {writes}", "0", failed == 0),
        ("ingest and index", f"{restore['ingest_seconds']:.1f} s", "", None),
        (f"restore {megabytes('backup_bytes')}", f"{restore['restore_seconds']:.1f} s", "", None),
        (
            "  speedup",
            f"{speedup:.1f}",
            f">= {RESTORE_SPEEDUP_MIN}",
            speedup >= RESTORE_SPEEDUP_MIN,
        ),
        ("peak memory, ingest", megabytes("ingest_peak_bytes"), "", None),
        ("peak memory, restore", megabytes("restore_peak_bytes"), "", None),
        ("memory after the restore", megabytes("restored_bytes"), "", None),
    ]


def main(argv=None):
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("data", type=pathlib.Path, help="a directory with a TEXMEX data set")
    add("--rows", type=int, default=0, help="how many base vectors to load; 0 loads all")
    add("--rounds", type=int, default=7, help="rounds of the TLS comparison")
    add("--backup-rounds", type=int, default=3)
    add("--seconds", type=float, default=3, help="the minimum length of a search run")
    add("--clients", type=int, default=8)
    add("--load", type=float, default=0.1, help="search rate for p99, as a fraction of the maximum")
    reporting.add_common_arguments(parser, "security-backup")
    args = parser.parse_args(argv)
    if min(args.rounds, args.backup_rounds, args.seconds, args.load) <= 0:
        parser.error("--rounds, --backup-rounds, --seconds and --load must be positive")
    reporting.report("security-backup", args.out, lambda path: measure(args, path), table_rows)


if __name__ == "__main__":
    main()
