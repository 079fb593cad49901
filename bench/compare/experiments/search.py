"""Experiment 2: search latency at fixed request rates, and throughput as a function of recall."""

import dataclasses
import functools
import itertools
import math
import threading

from bench.harness import BenchError, K, RequestError, disturbance
from bench.harness.load import summarize
from bench.harness.measures import smallest_ef
from bench.harness.replay import replay
from bench.harness.usage import Usage

RATES = (100, 500, 1000)
RECALL_TARGETS = (0.95, 0.99)
_CURVE_EFS = (10, 16, 32, 64, 128, 256)
_EF_MAX = 2048
_CLOSED_LOOP_CLIENTS = 8
_OPEN_LOOP_CLIENTS = 64
_REQUESTS_MAX = 10_000
_ROUND_S_MAX = 5
_ROUND_REQUESTS_MIN = 10 * _CLOSED_LOOP_CLIENTS
_SAMPLE_QUERIES = 2_000  # for the warm-up, the recall/QPS curve and the first estimate of each ef


def _decode(driver, sample):
    """Returns `sample` with ids in place of its response, or with the error that it reports."""
    if sample.error:
        return sample
    try:
        return dataclasses.replace(sample, response=driver.result_ids(sample.response))
    except RequestError as error:
        return dataclasses.replace(sample, error=str(error))


def _best_round(rounds, recall):
    """Returns the fastest of the closed-loop runs of one ef, unless requests failed in another."""
    best = max(rounds, key=lambda run: (run["failed"], run["qps"]))
    return best | {"recall": recall, "qps_by_round": [run["qps"] for run in rounds]}


def measure(deployment, driver, data, cell, profile, vectron_bench):
    """Searches the collection that has just been loaded, in open and closed loops.

    Meanwhile, measures how much disk space a cluster keeps once it has had time to clean up.
    `vectron_bench` is the path of the program that sends the searches.
    """
    disk = {}

    def measure_disk():
        disk.update(disk_bytes=deployment.disk_bytes(), disk_delay_s=profile.disk_delay_seconds)

    timer = threading.Timer(profile.disk_delay_seconds, measure_disk)
    if cell.topology != "cluster" or not deployment.pids():
        timer.cancel()
    timer.start()
    try:
        if driver.optimizing_takes_disk_space:
            timer.join()
        driver.optimize()
        result = _search(deployment, driver, data, cell, profile, vectron_bench)
        timer.join()
    except disturbance.Disturbed:
        driver.set_ef(None)  # The next cells use this deployment.
        raise
    finally:
        timer.cancel()
    return result | disk


def _search(deployment, driver, data, cell, profile, vectron_bench):
    seconds = profile.rate_seconds
    truth = [set(row) for row in data.truth(cell.size, profile.queries).tolist()]
    total = len(truth)
    sample_count = min(total, _SAMPLE_QUERIES)
    requests_by_ef = {}

    @functools.lru_cache(maxsize=1)
    def prepare(ef):
        driver.set_ef(ef)
        if ef not in requests_by_ef:
            requests_by_ef[ef] = [driver.encode_search(query) for query in data.queries[:total]]
        return requests_by_ef[ef]

    def run(ef, count, rate=None):
        requests = prepare(ef)
        usage = Usage(deployment.pids(), children=True)
        samples = replay(
            vectron_bench,
            [node.grpc for node in deployment.nodes("client")],
            driver.search_method,
            requests,
            clients=_OPEN_LOOP_CLIENTS if rate else _CLOSED_LOOP_CLIENTS,
            count=count,
            rate=rate,
            measurement=usage,
        )
        samples = [_decode(driver, sample) for sample in samples]
        hit_counts = [
            len(truth[s.index % total].intersection(s.response)) for s in samples if not s.error
        ]
        if not hit_counts:
            raise BenchError(f"every search failed: {samples[0].error}")
        result = {"ef": ef, "rate": rate, "recall": sum(hit_counts) / (K * len(hit_counts))}
        result |= summarize(samples) | usage.result
        if result["p99_ms"] and result["send_lag_p99_ms"] > result["p99_ms"] / 2:
            result["generator_limited"] = True
        return result

    def timed(*arguments):
        return disturbance.repeat(lambda _: run(*arguments), profile.attempts, deployment.pids)

    @functools.cache
    def one_pass(ef, count):
        return run(ef, count)

    def ef_for_recall(target):
        """Estimates ef on a sample, then raises it until recall on all queries reaches `target`."""
        ef = smallest_ef(lambda ef: one_pass(ef, sample_count)["recall"], target, ef_max=_EF_MAX)
        while ef and one_pass(ef, total)["recall"] < target:
            ef = ef + ef // 10 if ef < _EF_MAX else None
        return ef

    run(None, sample_count)  # warm-up
    efs, unreached = {"default": None}, []
    for target in RECALL_TARGETS:
        if ef := ef_for_recall(target):
            efs[str(target)] = ef
        else:
            unreached.append(target)
    passes = {ef: one_pass(ef, sample_count) for ef in _CURVE_EFS}
    passes |= {ef: one_pass(ef, total) for ef in efs.values()}

    # A shared machine's speed changes within seconds, so one long run for each ef would measure the
    # moment. A round of short closed loops at every ef follows each fixed-rate run instead.
    open_loops = {ef: [] for ef in efs.values()}
    closed_loops = {ef: [] for ef in passes}
    for rate, offered_ef in itertools.product(RATES, open_loops):
        count = min(_REQUESTS_MAX, math.ceil(rate * seconds))
        open_loops[offered_ef].append(timed(offered_ef, count, rate))
        for ef, first in passes.items():
            count = math.ceil(first["qps"] * min(_ROUND_S_MAX, seconds / 10))
            closed_loops[ef].append(timed(ef, max(_ROUND_REQUESTS_MIN, count)))
    driver.set_ef(None)
    best = {ef: _best_round(closed_loops[ef], passes[ef]["recall"]) for ef in passes}
    return {
        "curve": [best[ef] for ef in _CURVE_EFS],
        "settings": {
            name: {"closed_loop": best[ef], "open_loop": open_loops[ef]} for name, ef in efs.items()
        },
        "unreached": unreached,
    }
