"""Tests the parts of the database comparison benchmark that need no server.

A cell is one measurement: one experiment on one system, with one set of parameters.
"""

import os
import threading
import time
import types
from unittest import mock

import numpy as np
import psutil
import pytest

from bench.compare import drivers, plan, runner
from bench.compare.experiments import faults, ingestion, operations, search
from bench.compare.results import Results, check_complete, combine
from bench.harness import BenchError, RequestError, dataset, disturbance, measures
from bench.harness.load import Load, Sample, summarize
from bench.harness.usage import CORES, Usage, generator_limited
from vectron_tools import texmex


def test_open_loop_latency_includes_queueing_behind_a_stall():
    load = Load(lambda i: time.sleep(0.3 if i == 0 else 0), 1, 10, rate=100, queue_timeout_s=600)
    samples = load.run()
    assert np.diff([s.scheduled for s in samples]) == pytest.approx([0.01] * 9, abs=1e-6)
    assert all(s.latency_s >= 0.2 and not s.error for s in samples)


def test_requests_that_time_out_in_the_queue_fail_without_being_sent():
    samples = Load(lambda _: time.sleep(0.3), 1, 5, rate=100, queue_timeout_s=0.1).run()
    assert [bool(s.error) for s in samples[1:]] == [True] * 4


def test_closed_loop_uses_all_clients_and_records_request_errors():
    barrier = threading.Barrier(4, timeout=60)

    def send(index):
        barrier.wait()
        if index == 5:
            raise RequestError("rejected")
        return index

    samples = Load(send, 4, 8).run()
    assert [s.error or s.response for s in samples] == [0, 1, 2, 3, 4, "rejected", 6, 7]


def test_completed_samples_stop_at_the_first_request_in_flight():
    release, reached_last = threading.Event(), threading.Event()
    actions = [lambda: release.wait(60), lambda: None, reached_last.set]
    with Load(lambda index: actions[index](), 2, 3) as load:
        assert reached_last.wait(60)
        assert load.completed() == []
        release.set()
    assert [sample.index for sample in load.completed()] == [0, 1, 2]


def test_an_unexpected_exception_is_not_counted_as_a_failed_request():
    with pytest.raises(ZeroDivisionError):
        Load(lambda index: 1 / index, 2, 10).run()


def test_fast_failures_do_not_improve_percentiles():
    samples = [Sample(i, 0, 2) for i in range(98)] + [Sample(98, 0, 0, error="rejected")] * 2
    result = summarize(samples)
    assert [result[name] for name in ("p50_ms", "p99_ms", "qps", "failed")] == [2000, None, 49, 2]


@pytest.mark.parametrize(
    ("generator_busy_cores", "total_busy_cores", "core_count", "expected"),
    [(0.9, 3, 16, True), (0.6, 1.9, 2, True), (0.6, 1, 2, False), (0.2, 2, 2, False)],
)
def test_detects_when_the_load_generator_is_the_bottleneck(
    generator_busy_cores, total_busy_cores, core_count, expected
):
    assert generator_limited(generator_busy_cores, total_busy_cores, core_count) == expected


@pytest.mark.parametrize(("steal_s", "expected"), [(0, False), (3600, True)])
def test_cpu_time_taken_by_the_hypervisor_marks_a_run_as_disturbed(monkeypatch, steal_s, expected):
    times = types.SimpleNamespace(user=0, nice=0, system=0, steal=0)
    monkeypatch.setattr(psutil, "cpu_times", lambda percpu: [times] * (max(CORES) + 1))
    with Usage([os.getpid()]) as usage:
        times.steal += steal_s
    assert usage.result["machine_busy"] == expected


@pytest.mark.parametrize(
    ("outcomes", "expected"),
    [
        ("........", 0.75),
        ("x.......", 0.75),
        (".xx.....", 2.75),
        ("...x.x...", 5.75),
        (".xxxxxx.", None),
        (".xxxxxxx", None),
    ],
)
def test_recovery_ends_after_the_last_failure(outcomes, expected):
    """`outcomes` describes one request per second: "." is a success and "x" is a failure."""
    samples = [Sample(t, t, t + 0.25, error=c.strip(".") or None) for t, c in enumerate(outcomes)]
    assert faults.recovery_s(samples, fault_time=0.5, stable_s=2) == expected


def test_single_fast_request_does_not_end_recovery_early():
    def finish(t):
        return 1.9 if 0.15 < t < 1.9 else t + 0.01

    samples = [Sample(i, i / 10, finish(i / 10)) for i in range(-10, 60)]
    assert faults.recovery_s(samples, fault_time=0.05, stable_s=2) == pytest.approx(1.85)


def test_slow_requests_are_not_stalls_if_none_finished_before_the_fault():
    samples = [Sample(t, t, t + latency_s) for t, latency_s in enumerate([0.9, 0.3, 5, 0.4])]
    assert faults.disrupted(samples, fault_time=0.5) == [samples[2]]


@pytest.mark.parametrize(("fault", "victim"), [("control", "c"), ("data", "b"), ("pause", "b")])
def test_only_the_control_fault_hits_the_leader(fault, victim):
    deployment = types.SimpleNamespace(nodes=lambda role: ["a", "b", "c"])
    driver = types.SimpleNamespace(is_control_leader=lambda node: node == "c", busiest_node=max)
    assert faults.choose_victim(deployment, driver, fault) == victim


def test_a_rerun_keeps_the_record_of_an_earlier_failure(tmp_path):
    results, cell = Results(tmp_path, "a-b", {}, False), plan.Cell("faults", "vectron")
    results.record([cell], "failed", reason="crashed")
    results.record([cell], "pending")
    results.record([cell], "ok")
    assert results.document["cells"][f"a-b/{cell.key}"]["earlier_failures"] == ["crashed"]


def test_workload_detects_stale_reads_and_lost_writes():
    class Store:
        ids = set()

        def encode_write(self, first_id, vectors):
            return range(first_id, first_id + len(vectors))

        def write(self, request, timeout_s):
            if self.ids:
                raise RequestError("rejected")
            self.ids.update(request)

        def existing_ids(self, ids, timeout_s):
            return self.ids.intersection(ids)

    store = Store()
    workload = faults.Workload(store, None, dataset.synthetic(50, 1), first_id=100)
    workload.write(0)
    with pytest.raises(RequestError):
        workload.write(1)
    assert (workload.read(0), workload.count_lost(0)) == (False, 0)
    store.ids -= {min(store.ids), max(store.ids)}
    assert (workload.read(1), workload.count_lost(0)) == (True, 2)


def test_disk_space_is_measured_after_a_cleanup_that_is_not_timed():
    server = mock.Mock(**{"pids.return_value": [], "disk_bytes.return_value": 150})
    driver = mock.Mock(**{"count.return_value": 50})
    started = time.monotonic()

    def clean_up():
        driver.cleanup_s = time.monotonic() - started
        time.sleep(0.2)
        server.disk_bytes.return_value = 100

    driver.wait_for_cleanup = clean_up
    cell = plan.Cell("ingestion", "qdrant", size=50)
    result = ingestion.measure(server, driver, dataset.synthetic(50, 1), cell)
    assert result["disk_bytes"] == 100 and result["indexed_s"] <= driver.cleanup_s


def test_an_operator_evens_out_five_nodes_with_three_moves():
    placement = {node: dict.fromkeys("xyz", 1) for node in "abc"} | {"d": {}, "e": {}}
    moves = list(drivers.plan_moves(placement))
    for shard, source, target in moves:
        assert shard not in placement[target]
        placement[target][shard] = placement[source].pop(shard)
    assert len(moves) == 3 and sorted(map(len, placement.values())) == [1, 2, 2, 2, 2]


@pytest.mark.parametrize("needed", [10, 11, 16, 37, 900])
def test_smallest_ef_is_within_ten_percent_of_the_true_minimum(needed):
    assert needed <= measures.smallest_ef(lambda ef: ef / needed, 1) <= 1.1 * needed


def test_smallest_ef_is_none_if_the_target_recall_cannot_be_reached():
    assert measures.smallest_ef(lambda ef: 0.9, 0.95) is None


def test_ground_truth_is_recomputed_for_a_prefix_of_the_base_vectors(tmp_path):
    texmex.write_fvecs(tmp_path / "sift_base.fvecs", [[x, 0] for x in range(30)])
    texmex.write_fvecs(tmp_path / "sift_query.fvecs", [[100, 0]])
    np.array([10, *range(29, 19, -1)], "<i4").tofile(tmp_path / "sift_groundtruth.ivecs")
    data = dataset.load_texmex(tmp_path, 5)
    assert data.truth(30).tolist() == [list(range(29, 19, -1))]
    assert data.truth(20).tolist() == [list(range(19, 9, -1))]


@pytest.mark.parametrize(
    ("name", "words", "message"),
    [
        ("base.fvecs", [], "invalid dimension"),
        ("base.fvecs", [2, 0, 0, 2], "truncated"),
        ("base.fvecs", [2, 0, 0, 3, 0, 0], "records differ"),
        ("base.fvecs", [2, 0, -1], "not finite"),
        ("query.fvecs", [1, 0], "queries differ"),
        ("groundtruth.ivecs", [10, *range(25, 35)], "does not match"),
    ],
)
def test_malformed_data_is_rejected(tmp_path, name, words, message):
    texmex.write_fvecs(tmp_path / "base.fvecs", [[0, 0]] * 30)
    texmex.write_fvecs(tmp_path / "query.fvecs", [[0, 0]])
    np.array(words, "<i4").tofile(tmp_path / name)
    with pytest.raises(texmex.DataError, match=message):
        dataset.load_texmex(tmp_path, 5)


def test_release_runs_alternate_systems_and_cover_the_grid_at_a_million_vectors():
    systems, loads = ["vectron", "milvus"], []
    for part in set(plan.PARTS) - {"operations"}:
        groups = plan.plan(plan.PROFILES["release"], 10**7, part, systems)
        assert [group[0].system for group in groups] == systems * (len(groups) // 2)
        cells = [cell for group in groups for cell in group if cell.system == "milvus"]
        assert {cell.size for cell in cells} == {10**6}
        loads += [cell.key for cell in cells if cell.experiment == "ingestion"]
    assert len(set(loads)) == len(loads) == 2 * 3 * 3


def test_plan_uses_the_actual_data_set_size():
    groups = plan.plan(plan.PROFILES["full"], 7000, "single-grid-8", ["vectron"])
    assert [cell.key for (cell,) in groups] == [
        "ingestion-vectron-single-7000-8x100",
        "ingestion-vectron-single-7000-8x5000",
    ]


def test_results_of_different_settings_are_never_mixed(tmp_path):
    run, cell = (tmp_path, "milvus-single"), plan.Cell("search", "vectron")
    Results(*run, {"data": "a"}, resume=False).record([cell], "ok")
    assert Results(*run, {"data": "a"}, resume=True).status(cell) == "ok"
    with pytest.raises(BenchError, match="data was a, not b"):
        Results(*run, {"data": "b"}, resume=True)
    assert Results(*run, {"data": "b"}, resume=False).status(cell) == "pending"
    assert cell.key in next(tmp_path.glob("milvus-single.*.old")).read_text()


def make_run(directory, peer, size, experiments=plan.EXPERIMENTS):
    results = Results(directory, f"{peer}-single", {"size": size}, resume=False)
    for group in plan.plan(plan.Profile(), size, "single", ["vectron", peer], experiments):
        results.record(group, "ok")
    return results


def test_a_run_replaces_all_of_its_own_results_and_no_others(tmp_path):
    runs = [("milvus", 100), ("qdrant", 100), ("milvus", 200)]
    combined = combine([make_run(tmp_path, *run).document for run in runs])
    sizes = {"milvus-single": 200, "qdrant-single": 100}
    assert {name: run["settings"]["size"] for name, run in combined["runs"].items()} == sizes
    assert sorted((c["run"], c["size"]) for c in combined["cells"].values()) == sorted(
        [*sizes.items()] * 4
    )


def test_only_complete_runs_can_be_published(tmp_path):
    with pytest.raises(BenchError, match="lacks search"):
        check_complete(make_run(tmp_path, "milvus", 100, ["ingestion"]).document)
    results, cell = make_run(tmp_path, "milvus", 100), plan.Cell("search", "milvus", "single", 100)
    for status in ("pending", "skipped", "disturbed", "failed"):
        results.record([cell], status, reason="why")
        with pytest.raises(BenchError, match=f"{status}: why"):
            check_complete(results.document)
    for status in ("failed", "too slow", "ok"):
        results.record([cell], status, reason="why")
        check_complete(results.document)


BUSY, QUIET = {"machine_busy": True}, {"machine_busy": False}


@pytest.fixture
def run_cells(tmp_path, monkeypatch):
    """Runs cells on mock servers. Returns their records, and how often servers were started."""
    monkeypatch.setattr(disturbance, "_wait_until_quiet", lambda pids: None)
    driver = mock.Mock(**{"configuration.return_value": {}})
    monkeypatch.setattr(drivers, "find", lambda system: lambda *_: driver)
    monkeypatch.setattr(ingestion, "measure", lambda *_: QUIET)

    def run(cells, **options):
        server = mock.Mock(**{"describe_crash.return_value": None})
        results = Results(tmp_path, "milvus-cluster", {}, resume=True)
        runner.Runner(
            profile=plan.Profile(attempts=3, **options),
            data=mock.Mock(),
            results=results,
            deployment_for=lambda cell: server,
            charts={},
            directory=tmp_path,
            quantized=[],
            find_bench=None,
        ).run([cells])
        return list(results.document["cells"].values()), server.start.call_count

    return run


def test_a_disturbed_load_is_repeated_on_new_servers_and_then_by_a_resumed_run(
    run_cells, monkeypatch
):
    monkeypatch.setattr(ingestion, "measure", mock.Mock(side_effect=[BUSY] * 4 + [QUIET]))
    cells = [plan.Cell("ingestion", "milvus", size=1)]
    (record,), starts = run_cells(cells)
    assert (record["status"], starts) == ("disturbed", 3) and "result" not in record
    (record,), starts = run_cells(cells)
    assert (record["result"], starts) == (QUIET | {"attempts": 2}, 2)


def test_a_disturbed_fault_is_repeated_unless_it_lost_writes(run_cells, monkeypatch):
    outcomes = [BUSY, BUSY | {"healed": False}, QUIET, BUSY | {"lost_writes": 1}]
    monkeypatch.setattr(faults, "measure", mock.Mock(side_effect=outcomes))
    cells = [plan.Cell("faults", "milvus", size=1, fault=fault) for fault in ("data", "pause")]
    (first, second), starts = run_cells(cells)
    assert (first["result"]["attempts"], second["result"]["lost_writes"], starts) == (3, 1, 2)


def test_a_slow_load_of_the_grid_is_an_outcome_that_is_not_measured_again(run_cells, monkeypatch):
    monkeypatch.setattr(ingestion, "measure", lambda *_: time.sleep(600))
    for expected_starts in (1, 0):
        cells = [plan.Cell("ingestion", "milvus", size=1, clients=1)]
        (record,), starts = run_cells(cells, grid_timeout=0.1)
        assert (record["status"], starts) == ("too slow", expected_starts)


@pytest.mark.parametrize("takes_disk_space", [False, True])
def test_disk_is_measured_during_the_searches_unless_optimizing_would_add_to_it(
    monkeypatch, takes_disk_space
):
    searching, measured = threading.Event(), threading.Event()

    def disk_bytes():
        size = 200 if searching.wait(0.1 if takes_disk_space else 60) else 100
        measured.set()
        return size

    monkeypatch.setattr(search, "_search", lambda *_: {"overlapped": measured.wait(60)})
    driver = mock.Mock(optimizing_takes_disk_space=takes_disk_space, optimize=searching.set)
    cell, profile = plan.Cell("search", "milvus"), plan.Profile(disk_delay_seconds=0.01)
    result = search.measure(mock.Mock(disk_bytes=disk_bytes), driver, None, cell, profile, None)
    assert result["overlapped"] and result["disk_bytes"] == (100 if takes_disk_space else 200)


def test_resources_in_kubernetes_manifests_are_counted():
    rendered = """---
# Source: db/charts/etcd/templates/a.yaml
{kind: StatefulSet, metadata: {}, spec: {replicas: 3, volumeClaimTemplates: [{}, {}]}}
---
# Source: db/charts/unused/templates/a.yaml
{kind: Deployment, metadata: {}, spec: {replicas: 0}}
---
{kind: Deployment, metadata: {}, spec: {}}
---
{kind: Service, metadata: {}}
---
{kind: ConfigMap, metadata: {}, data: {a: x, b: y}}
---
{kind: ConfigMap, metadata: {annotations: {helm.sh/hook: test}}, data: {c: z}}
"""
    assert operations.count_manifests(rendered) == {
        "pods": 4,
        "workloads": 2,
        "services": 1,
        "volumes": 6,
        "configuration_files": 2,
        "dependencies": ["etcd"],
    }
