"""How much TLS and a running backup slow down searches, and how fast a restore is.

The data set is loaded into one server and backed up. The backup is restored into a second server
that has TLS and an API key, so both search the same index. The restore time is compared with the
time of the initial load. Each round of a search comparison measures with and without TLS (or with
and without a backup) back to back. The reported ratio is the median over the rounds.
"""

import contextlib
import pathlib
import statistics
import time

from bench.harness import BenchError, load, measures, rest
from bench.harness.reporting import Row, at_least, at_most, make_parser, print_status, report
from vectron_tools import texmex, vectron_process
from vectron_tools.credentials import Credentials

TLS_RATIO_MIN = 0.85
P99_RATIO_MAX = 2
RESTORE_SPEEDUP_MIN = 10
TIMEOUT_S = 7200
COLLECTION = "/collections/bench"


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
                vectron_process.Server(
                    args.binary, directory / name, directory / f"{name}.log", flags, env
                )
            ).start()
            for name, env in (("plain", {}), ("secured", secured))
        )

    def search(self, server, **flags):
        flags |= {"queries": self.data.queries, "clients": self.args.clients, "quiet": True}
        return server.bench("search", **flags, timeout_s=TIMEOUT_S)["runs"][0]

    def measure_restore(self):
        flags = {"input": self.data.base, "rows": self.args.rows, "wait_indexed": True}
        ingest = self.plain.bench(
            "ingest", create=True, **flags, timeout_s=TIMEOUT_S, progress=True
        )
        backup = self.plain.call("POST", "/backups", {"name": "loaded"}, TIMEOUT_S)
        begin = time.monotonic()
        self.secured.call("POST", "/backups/loaded/restore", {}, TIMEOUT_S)
        rest.wait_indexed(self.secured, COLLECTION, interval_s=0.02)
        if (count := self.secured.call("GET", COLLECTION)["points_count"]) != ingest["points"]:
            raise BenchError(f"found {count} points, not {ingest['points']}")
        self.search(self.secured, count=1)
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
        return {
            name: self.search(server, duration=self.args.seconds, warm_up=1000)["per_second"]
            for name, server in measures.alternating(servers, round_number)
        }

    def measure_backup(self, rate):
        """Measures p99 latency at `rate` searches per second, without and during full backups."""
        server, vector = self.secured, texmex.VectorReader(self.data.base).row(0)

        def write(index):
            # Reuse the same 100 ids, so that the collection does not grow.
            point = {"id": index % 100, "vector": vector}
            return server.http("PUT", f"{COLLECTION}/points", {"points": [point]})[0] == 200

        def back_up(_index=0):
            # Backups are incremental. Each one is deleted, so that the next is a full backup again.
            begin = time.monotonic()
            server.call("POST", "/backups?target=scratch", {"name": "full"}, TIMEOUT_S)
            seconds = time.monotonic() - begin
            server.call("DELETE", "/backups/full?target=scratch")
            return seconds

        def p99_ms(seconds):
            return self.search(server, rate=rate, duration=seconds)["latency_ms"]["p99"]

        with load.Load(write, 1, pause_s=lambda: 0.05) as writes:
            # A search run must last at least as long as a backup, to overlap all backup phases.
            seconds = max(self.args.seconds, back_up())
            idle_p99_ms = p99_ms(seconds)
            with load.Load(back_up, 1) as backups:
                backup_p99_ms = p99_ms(seconds)
        successes = [sample.response for sample in writes.completed()]
        return {
            "idle_p99_ms": idle_p99_ms,
            "backup_p99_ms": backup_p99_ms,
            "backup_seconds": [sample.response for sample in backups.completed()],
            "writes": len(successes),
            "failed_writes": successes.count(False),
        }


def measure(args, directory):
    with contextlib.ExitStack() as stack:
        benchmark = Benchmark(args, directory, stack)
        restore = benchmark.measure_restore()
        print_status(f"restore: {restore}")
        tls = [benchmark.measure_tls(number) for number in range(args.rounds)]
        print_status(f"searches per second: {tls}")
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
        Row("points", f"{restore['points']:,}"),
        Row("searches, plaintext", f"{median(tls, 'plain'):,.0f}/s"),
        Row("searches, TLS and a key", f"{median(tls, 'secured'):,.0f}/s"),
        at_least("  ratio", tls_ratio, TLS_RATIO_MIN),
        Row(f"p99 at {rate}", f"{median(backup, 'idle_p99_ms'):.2f} ms"),
        Row("p99 during a backup", f"{median(backup, 'backup_p99_ms'):.2f} ms"),
        at_most("  ratio", p99_ratio, P99_RATIO_MAX),
        at_most("  failed writes", failed, 0, measured=f"{failed} of {writes}"),
        Row("ingest and index", f"{restore['ingest_seconds']:.1f} s"),
        Row(f"restore {megabytes('backup_bytes')}", f"{restore['restore_seconds']:.1f} s"),
        at_least("  speedup", speedup, RESTORE_SPEEDUP_MIN),
        Row("peak memory, ingest", megabytes("ingest_peak_bytes")),
        Row("peak memory, restore", megabytes("restore_peak_bytes")),
        Row("memory after the restore", megabytes("restored_bytes")),
    ]


def main(argv=None):
    parser = make_parser("security-backup", __doc__)
    add = parser.add_argument
    add("data", type=pathlib.Path, help="a directory with a TEXMEX data set")
    add("--rows", type=int, default=0, help="how many base vectors to load; 0 loads all")
    add("--rounds", type=int, default=7, help="rounds of the TLS comparison")
    add("--backup-rounds", type=int, default=3)
    add("--seconds", type=float, default=3, help="the minimum length of a search run")
    add("--clients", type=int, default=8)
    add("--load", type=float, default=0.1, help="search rate for p99, as a fraction of the maximum")
    args = parser.parse_args(argv)
    if min(args.rounds, args.backup_rounds, args.seconds, args.load) <= 0:
        parser.error("--rounds, --backup-rounds, --seconds and --load must be positive")
    report(args, measure, table_rows)


if __name__ == "__main__":
    main()
