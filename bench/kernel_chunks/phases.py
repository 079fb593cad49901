"""The phases of the benchmark."""

import bisect
import collections
import contextlib
import functools
import json
import shutil
import statistics
import subprocess
import threading
import time
import zlib

from bench.harness import (
    BenchError,
    K,
    MissingDependency,
    RequestError,
    disturbance,
    load,
    measures,
)
from bench.harness.reporting import EXPECTED_ERRORS, print_status
from bench.harness.usage import Usage
from vectron_tools.polling import wait_until

from .data import KINDS, Point, Search
from .engine import TIMEOUT_S
from .vectron_engine import VectronEngine

# In the order in which they run. Those that change the data come last.
PHASES = ("load", "search", "restart", "limit", "recall", "trickle", "backup", "split", "idle")
PEER_PHASES = ("load", "search", "restart", "limit")
_START_TIMEOUT_S = 1800
_SLOWDOWN_MAX = 3
_RECALLS = (0.9, 0.95, 0.97, 0.99)
_EFS = [round(K * 2 ** (step / 4)) for step in range(32)]
_EF_MAX = 1024
_SPLIT_SEARCHES_PER_S = 5
_IDLE_POINTS = 1000
_IDLE_DIMENSION = 64
_IDLE_SETTLE_S = 30


class Day:
    """Runs phases on all engines. `results[engine name][step][figure]` has their measurements."""

    def __init__(self, arguments, workload, engines):
        self.arguments = arguments
        self.workload = workload
        self.engines = engines
        self.results = {engine.name: {} for engine in engines}
        self.skipped = {}  # the reason, by phase

    def run(self):
        phases = self.arguments.phases
        steps = {
            "search": self._search,
            "restart": self._restart,
            "limit": self._limit,
            "recall": self._recall,
            "trickle": self._trickle,  # It includes the backups.
            "split": self._split,
        }
        if "load" in phases or steps.keys() & phases:
            for engine in self.engines:
                self._load(engine)
        for name in filter(phases.__contains__, steps):
            # Every phase begins on a restarted database, whether its data was loaded or reused.
            for engine in self.engines:
                if not engine.is_running():
                    self._serve(engine)
                    engine.wait_idle()
            print_status(f"phase: {name}")
            steps[name]()
        if "idle" in phases:
            for engine in self.engines:
                engine.kill()
            for engine in self._vectron_engines():
                self._idle(engine)

    def _vectron_engines(self):
        return [engine for engine in self.engines if isinstance(engine, VectronEngine)]

    def _record(self, engine, step, figures):
        self.results[engine.name].setdefault(step, {}).update(figures)
        rounded = {k: round(v, 3) if isinstance(v, float) else v for k, v in figures.items()}
        print_status(f"{engine.name}: {step}: {json.dumps(rounded)}")

    def _undisturbed(self, measure):
        """Returns the "figures" of the first `measure(attempt)` that had the machine to itself."""
        return disturbance.repeat(measure, self.arguments.attempts, list)["figures"]

    def _fill(self, engine, kept_name, fill):
        """Fills the data directory by calling `fill()`, or from the copy that --keep has.

        The copy is never opened, because phases change the data.
        """
        # Another data set or other settings must not reuse the copy.
        settings = json.dumps(engine.dense_config, sort_keys=True).encode()
        settings += b"text index" if engine.has_text_index else b""
        variant = f"{kept_name}-{zlib.crc32(settings + self.workload.passages.vectors[0].data):08x}"
        kept = self.arguments.keep and self.arguments.keep / engine.name / variant
        if kept and kept.exists() and "load" not in self.arguments.phases:
            print_status(f"{engine.name}: reusing {kept}")
            shutil.copytree(kept, engine.data_dir)
            return
        print_status(f"{engine.name}: loading {kept_name}")
        fill()
        if kept:
            partial = kept.with_suffix(".partial")
            for stale in (kept, partial):
                shutil.rmtree(stale, ignore_errors=True)
            shutil.copytree(engine.data_dir, partial).rename(kept)

    def _load(self, engine):
        def load_once(attempt):
            if attempt:
                shutil.rmtree(engine.data_dir)
            begin = engine.start()
            with Usage([engine.process.pid]) as usage, engine.measured() as cost:
                engine.load()
                cost["elapsed_s"] = time.monotonic() - begin
                engine.optimize()
            cost["memory_bytes"] = engine.memory_bytes()
            self._record(engine, "system", engine.describe())
            engine.stop()
            cost["disk_bytes"] = measures.disk_bytes(engine.data_dir)
            return {"figures": cost} | usage.result

        def fill():
            self._record(engine, "load", self._undisturbed(load_once))

        self._fill(engine, f"{self.workload.passages.rows}-passages", fill)

    def _serve(self, engine, launcher=()):
        """Starts the engine, and measures what it takes to answer a filtered hybrid search."""
        search = self.workload.searches["hybrid" if engine.has_keywords else "related"][0]
        request = engine.prepare(search)
        begin = engine.start(launcher)

        def answer():
            engine.check_running()
            return [engine.search(request)]

        [ids] = wait_until(
            answer,
            f"the first answer of {engine.name}",
            _START_TIMEOUT_S,
            interval_s=0.005,
            ignore=RequestError,
        )
        return {"first_answer_s": time.monotonic() - begin, "recall": search.recall(ids)}

    def _search(self):
        efforts = collections.defaultdict(dict)  # by engine and kind
        for kind in KINDS:
            searches = self.workload.searches[kind][: self.arguments.queries]
            engines = [e for e in self.engines if e.has_keywords or searches[0].text is None]
            for engine in engines if self.arguments.recall else ():
                if searches[0].text is None:
                    efforts[engine, kind] = _match_recall(engine, searches, self.arguments.recall)
                elif kind == "hybrid":
                    efforts[engine, kind] = efforts[engine, "related"]
            rounds = collections.defaultdict(list)
            # The first round only warms the caches.
            for number in range(1 + self.arguments.rounds):
                for engine in measures.alternating(engines, number):
                    rounds[engine].append(
                        self._search_round(engine, searches, efforts[engine, kind])
                    )
            for engine, (_, *measured) in rounds.items():
                figures = {key: statistics.median(r[key] for r in measured) for key in measured[0]}
                if efforts[engine, kind]:
                    figures["effort"] = efforts[engine, kind]
                self._record(engine, f"search, {kind}", figures)
        for engine in self.engines:
            self._record(engine, "serving", {"memory_bytes": engine.memory_bytes()})

    def _search_round(self, engine, searches, params):
        def search_once(_attempt):
            with Usage([engine.process.pid]) as usage:
                figures = _run_searches(engine, searches, **params)
            return {"figures": figures} | usage.result

        return self._undisturbed(search_once)

    def _recall(self):
        for kind in ("dense", "unrelated"):
            searches = self.workload.searches[kind][: self.arguments.queries]
            for engine in self._vectron_engines():
                for recall, figures in _measure_recalls(engine, searches):
                    self._record(engine, f"{kind} at recall {recall}", figures)

    def _restart(self):
        for engine in self.engines:
            engine.stop()
            self._record(engine, "restart", self._serve(engine))
            engine.stop()
            measures.evict_from_page_cache(engine.data_dir)
            self._record(engine, "restart, cold page cache", self._serve(engine))
            engine.wait_idle()

    def _limit(self):
        limits = {}  # in MiB, by the name of the step
        for text in self.arguments.memory_limits:
            if text.endswith("%"):
                share_bytes = self.workload.passages.size_bytes() * int(text[:-1]) // 100
                limits[f"limit {text}"] = max(1, share_bytes >> 20)
            else:
                limits[f"limit {text} MiB"] = int(text)
        try:
            with measures.memory_cgroup(max(limits.values())):
                pass
        except MissingDependency as error:
            self.skipped["limit"] = str(error)
            print_status(f"skipped: {error}")
            return
        for engine in self.engines:
            engine.stop()
        for engine in self.engines:
            unlimited = self._search_within(engine, None)
            self._record(engine, "no limit", unlimited)
            smallest, failure = None, None
            for step, mib in sorted(limits.items(), key=lambda limit: -limit[1]):
                try:
                    figures = failure or self._search_within(engine, mib)
                except EXPECTED_ERRORS as error:
                    print_status(str(error))
                    # The rest is the server's log. A smaller limit is not tried.
                    figures = failure = {"failed": str(error).partition("\n")[0].rstrip(":")}
                if not failure:
                    medians = [name for name in unlimited if name.endswith("_p50_ms")]
                    figures["worst_slowdown"] = max(figures[m] / unlimited[m] for m in medians)
                    if figures["worst_slowdown"] <= _SLOWDOWN_MAX:
                        smallest = mib << 20
                self._record(engine, step, figures | {"limit_bytes": mib << 20})
            self._record(engine, f"within {_SLOWDOWN_MAX}x", {"smallest_limit_bytes": smallest})

    def _search_within(self, engine, mib):
        """Measures searches with `mib` of memory and page cache, or without a limit if it is None.

        An engine that thrashes instead of exiting is killed after _START_TIMEOUT_S.
        """
        mib = mib and mib + (engine.host_bytes >> 20)
        watchdog = threading.Timer(_START_TIMEOUT_S, engine.kill)
        read_files = ["find", engine.data_dir, "-type", "f", "-exec", "cat", "{}", "+"]
        # Vectron splits shards to suit its memory limit, which must not affect later measurements.
        with _changes_discarded(engine.data_dir), measures.memory_cgroup(mib) as launcher:
            try:
                # A page counts against the cgroup that read it first. Reading all files again from
                # within leaves the page cache as full as the limit allows.
                measures.evict_from_page_cache(engine.data_dir)
                subprocess.run([*launcher, *read_files], stdout=subprocess.DEVNULL, check=True)
                watchdog.start()
                self._serve(engine, launcher)
                engine.wait_idle(_START_TIMEOUT_S)
                runs = self._search_once(engine)
                figures = {f"{kind}_p50_ms": run["p50_ms"] for kind, run in runs.items()}
                figures["recall"] = statistics.mean(run["recall"] for run in runs.values())
                figures["memory_bytes"] = engine.memory_bytes()
                if isinstance(engine, VectronEngine):
                    figures["shards"] = engine.shard_count()
                return figures
            except EXPECTED_ERRORS:
                if watchdog.finished.is_set():
                    raise BenchError(f"not finished after {_START_TIMEOUT_S} s") from None
                raise
            finally:
                watchdog.cancel()
                engine.kill()

    def _search_once(self, engine):
        """Times searches of each kind, or with --recall only dense ones, after others as a warm-up.

        No timed query has been sent before, because the pages that a few repeated queries need fit
        in any cache. The effort is chosen anew, because a memory limit may change the index.
        """
        searches = self.workload.searches
        if recall := self.arguments.recall:
            seen, new = (searches["dense"][half::2][: self.arguments.queries] for half in range(2))
            return {"dense": _run_searches(engine, new, **_match_recall(engine, seen, recall))}
        kinds = [kind for kind in KINDS if engine.has_keywords or searches[kind][0].text is None]
        for half in range(2):
            runs = {
                kind: _run_searches(engine, searches[kind][2 * i + half :: 2 * len(KINDS)])
                for i, kind in enumerate(kinds)
            }
        return runs

    def _trickle(self):
        has_backups = "backup" in self.arguments.phases
        for engine in self.engines if has_backups else ():
            self._record(engine, "backup", {"full_bytes": engine.back_up()})
            engine.wait_idle()

        edits = self.workload.edits(self.arguments.trickle_seconds)
        latencies = collections.defaultdict(list)
        with contextlib.ExitStack() as stack:
            costs = {engine: stack.enter_context(engine.measured()) for engine in self.engines}
            begin = time.monotonic()
            for number, point in enumerate(edits):
                for engine in measures.alternating(self.engines, number):
                    latencies[engine].append(_timed(engine.replace, point)[0])
                time.sleep(max(0, begin + number + 1 - time.monotonic()))

        for engine in self.engines:
            self._record(engine, "trickle", costs[engine] | _percentiles(latencies[engine]))
        for engine in self.engines:
            if has_backups:
                self._record(engine, "backup", {"incremental_bytes": engine.back_up()})
            engine.kill()
            self._record(engine, "restart after a crash", self._serve(engine))
            engine.wait_idle()

    def _split(self):
        searches = self.workload.searches["hybrid"][: self.arguments.queries]
        for engine in self._vectron_engines():
            requests = [engine.prepare(search) for search in searches]

            def send(index, engine=engine, requests=requests):
                return engine.search(requests[index % len(requests)])

            with (
                engine.measured() as cost,
                load.Load(send, 4, rate=_SPLIT_SEARCHES_PER_S) as during,
            ):
                cost["elapsed_s"] = _timed(engine.split)[0]
                wait_until(during.completed, "a search", TIMEOUT_S)
            summary = load.summarize(during.completed())
            figures = {
                "shards": engine.shard_count(),
                "search_p50_ms": summary["p50_ms"],
                "search_p99_ms": summary["p99_ms"],
                "failed_searches": summary["failed"],
                "recall_after": _run_searches(engine, searches)["recall"],
            }
            self._record(engine, "split", cost | figures)

    def _idle(self, main):
        """Measures a separate node of the same binary, with many small collections."""
        engine = VectronEngine(
            main.name, main.directory / "idle", self.workload, main.binary, main.dense_config
        )
        names = [f"idle-{number}" for number in range(self.arguments.collections)]
        # Short vectors and texts keep the time to load millions of points bearable.
        points = [
            Point(row, vector[:_IDLE_DIMENSION], payload | {"text": payload["path"]})
            for row, vector, payload in next(self.workload.passages.batches(_IDLE_POINTS))
        ]

        def start_and_settle():
            begin = engine.start()
            engine.server.wait_ready(_START_TIMEOUT_S)
            ready_s = time.monotonic() - begin
            with contextlib.suppress(TimeoutError):  # So many collections may keep a node busy.
                engine.wait_idle(_IDLE_SETTLE_S)
            return ready_s

        def fill():
            start_and_settle()
            encoded = engine.encode_points(points)

            def create(index):
                engine.create(names[index], len(points[0].vector), {"area": "keyword"})
                engine.store(names[index], encoded)
                if index and index % 200 == 0:
                    print_status(f"{engine.name}: created {index:,} collections")

            load.Load(create, 8, len(names)).run()
            for name in names:
                engine.wait_indexed(name)
            engine.stop()

        try:
            start_and_settle()
            empty_bytes = engine.memory_bytes()
            engine.stop()
            shutil.rmtree(engine.data_dir)
            self._fill(engine, f"{len(names)}-collections", fill)
            figures = {"ready_s": start_and_settle(), "start_cpu_s": engine.cpu_s()}
            figures["memory_each_bytes"] = (engine.memory_bytes() - empty_bytes) / len(names)
            _, vector, payload = points[0]
            request = engine.prepare(Search(vector, payload["text"], payload["area"], []))
            samples = [_timed(engine.search, request, n) for n in names[:: len(names) // 20 + 1]]
            if not all(ids for _, ids in samples):
                raise BenchError(f"{engine.name}: an idle collection returned no points")
            figures["first_search_p50_ms"] = load.percentile_ms([s for s, _ in samples], 50)
            self._record(engine, f"{len(names)} idle collections", figures)
        finally:
            engine.kill()


@contextlib.contextmanager
def _changes_discarded(directory):
    original = directory.rename(directory.with_suffix(".original"))
    try:
        shutil.copytree(original, directory)
        yield
    finally:
        shutil.rmtree(directory, ignore_errors=True)
        original.rename(directory)


def _timed(function, *arguments):
    """Returns the seconds that the call takes, and its result."""
    begin = time.perf_counter()
    result = function(*arguments)
    return time.perf_counter() - begin, result


def _percentiles(seconds):
    return {"p50_ms": load.percentile_ms(seconds, 50), "p99_ms": load.percentile_ms(seconds, 99)}


def _match_recall(engine, searches, recall):
    """Returns the engine's fastest params that reach `recall`, or else those that come closest."""
    candidates = []
    for alternative in range(len(engine.efforts(K))):

        def recall_at(ef, alternative=alternative):
            return _run_searches(engine, searches, **engine.efforts(ef)[alternative])["recall"]

        ef = measures.smallest_ef(recall_at, recall, ef_max=_EF_MAX) or _EF_MAX
        params = engine.efforts(ef)[alternative]
        warm = _run_searches(engine, searches, **params)
        candidates.append((max(0, recall - warm["recall"]), warm["p50_ms"], alternative, params))
    return min(candidates)[-1]


def _measure_recalls(engine, searches):
    """Yields each of _RECALLS, with what the lowest fixed ef that reaches it on `searches` costs.

    Compares that with a recall target.
    """
    with_target = {}
    if engine.has_recall_targets():
        # Each search is sent with all targets in a row. Only the first of those is timed, because
        # it warms the caches for the others.
        samples, first_ms = collections.defaultdict(list), collections.defaultdict(list)
        for number, search in enumerate(searches):
            first = number % len(_RECALLS)
            for recall in _RECALLS[first:] + _RECALLS[:first]:
                samples[recall].append(_run_searches(engine, [search], recall=recall))
            first_ms[_RECALLS[first]].append(samples[_RECALLS[first]][-1]["p50_ms"])
        for recall in first_ms:
            with_target[recall] = {
                "target_recall": statistics.mean(sample["recall"] for sample in samples[recall]),
                "target_p50_ms": statistics.median(first_ms[recall]),
            }
        engine.wait_idle(window_s=3)

    @functools.cache
    def run(ef):
        return _run_searches(engine, searches, hnsw_ef=ef)

    for recall in _RECALLS:
        ef = _EFS[
            bisect.bisect_left(_EFS, recall, hi=len(_EFS) - 1, key=lambda e: run(e)["recall"])
        ]
        fixed = {
            "fixed_ef": ef,
            "fixed_recall": run(ef)["recall"],
            "fixed_p50_ms": run(ef)["p50_ms"],
        }
        yield recall, fixed | with_target.get(recall, {})


def _run_searches(engine, searches, **params):
    """Sends the searches one after another. Returns their latency, mean CPU time and recall."""
    engine.configure(**params)
    requests = [engine.prepare(search, **params) for search in searches]
    cpu_s = engine.cpu_s()
    seconds, results = zip(*(_timed(engine.search, request) for request in requests))
    return _percentiles(seconds) | {
        "cpu_ms": 1000 * (engine.cpu_s() - cpu_s) / len(searches),
        "recall": statistics.mean(map(Search.recall, searches, results)),
    }
