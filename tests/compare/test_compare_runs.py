"""Tests the benchmark harness that compares Vectron with other vector databases.

The tests run the harness from the command line against real Vectron processes. In its results, a
cell is one experiment on one database system with one set of parameters.
"""

import contextlib
import copy
import json
import signal
import subprocess
import sys

import psutil
import pytest

from bench.compare import plan, report
from bench.compare.util import wait_for
from vectron_tools import ROOT

TINY_RUN_FLAGS = (
    "--size=200 --fault-size=100 --queries=10 --rate-seconds=0.02 --grid=none --repetitions=1 "
    "--fault-rate=2 --stable-seconds=1 --systems=vectron --topologies=single "
    "--experiments=ingestion --cluster-queries=200 --cluster-rate-seconds=0.02"
).split()


@contextlib.contextmanager
def start_harness(binary, out, *flags):
    command = [sys.executable, ROOT / "bench" / "run", "compare", "--no-isolation", *TINY_RUN_FLAGS]
    command += [f"--binary=vectron={binary}", f"--out={out}", *flags]
    with subprocess.Popen(command) as process:
        try:
            yield process
        finally:
            process.kill()


def compare(binary, out, *flags, status=0):
    with start_harness(binary, out, *flags) as process:
        assert process.wait(600) == status
    return json.loads((out / "results.json").read_text())


def write_script(path, command):
    path.write_text(f"#!/bin/sh\n{command}\n")
    path.chmod(0o755)
    return path


def tables_in(markdown):
    return [paragraph for paragraph in markdown.split("\n\n") if paragraph.startswith("|")]


@pytest.fixture(scope="module")
def finished_run(binary, tmp_path_factory):
    out = tmp_path_factory.mktemp("compare")
    flags = ["--systems=vectron,weaviate", "--topologies=single,cluster", "--cluster-size=100"]
    return out, compare(binary, out, *flags, "--experiments=ingestion,search,faults,elasticity")


def test_experiments_measure_vectron_and_skip_a_system_without_a_binary(finished_run):
    out, document = finished_run
    cells = document["cells"]
    assert {(c["system"], c["status"]) for c in cells.values()} == {
        ("vectron", "ok"),
        ("weaviate", "skipped"),
    }
    ingestion = cells["ingestion-vectron-single-200-8x1000"]["result"]
    assert 0 < ingestion["acknowledged_s"] <= ingestion["indexed_s"]
    assert min(ingestion["peak_memory_bytes"], ingestion["disk_bytes"]) > 200 * 128 * 4
    runs = cells["search-vectron-cluster-100"]["result"]["settings"]["0.99"]["open_loop"]
    assert [(run["rate"], run["recall"]) for run in runs] == [(100, 1), (500, 1), (1000, 1)]
    for fault in plan.FAULTS:
        result = cells[f"faults-vectron-cluster-100-{fault}-1"]["result"]
        assert result["kinds"]["write"]["requests"] > 0 and result["healed"]
        assert (result["stale_reads"], result["lost_writes"]) == (0, 0)
    page = (out / "report.html").read_text()
    assert page.count("data:image/png") == 5 and "--binary weaviate=PATH" in page
    assert not (out / "server-data.tmp").exists()


def test_results_name_the_commit_of_the_binary(binary, finished_run):
    revision = json.loads(subprocess.check_output([binary, "version", "--json"]))["revision"]
    assert (finished_run[1]["commit"] or "unknown")[:7] == revision[:7]


def test_vectron_fills_new_nodes_without_further_steps(finished_run):
    result = finished_run[1]["cells"]["elasticity-vectron-cluster-100"]["result"]
    assert result["steps"] == ["start the new nodes"] and result["rebalanced_s"] > 0
    # Of nine replicas on five nodes, the two new nodes get three or four.
    assert 0.25 < result["data_share"] < 0.55 and 0 < result["load_share"] < 1
    assert (result["stale_reads"], result["lost_writes"]) == (0, 0)


def test_publish_adds_results_to_the_docs_and_keeps_other_text(finished_run, tmp_path):
    vectron_cell = finished_run[1]["cells"]["ingestion-vectron-single-200-8x1000"]
    milvus_cell = copy.deepcopy(vectron_cell) | {"system": "milvus"}
    milvus_cell["result"]["acknowledged_s"] /= 2
    milvus_cell["result"]["indexed_s"] *= 2
    (tmp_path / "docs").mkdir()
    for name in ("README.md", "docs/comparison.md", "docs/comparison-tables.md"):
        (tmp_path / name).write_text((ROOT / name).read_text() + "Closing words.")
    report.publish(finished_run[1] | {"cells": {"a": vectron_cell, "b": milvus_cell}}, tmp_path)
    text = (tmp_path / "docs" / "comparison.md").read_text()
    losses = text.split("### Where Vectron loses")[1].split("###")[0]
    assert "last acknowledgement" in losses and "Seconds to load and index" not in losses
    assert text.endswith("Closing words.") and "(comparison/ingestion.png)" in text
    assert (tmp_path / "docs" / "comparison" / "ingestion.png").exists()
    assert "| 200 vectors | Vectron | Milvus |" in (tmp_path / "README.md").read_text()
    assert "Acked/s" in (tmp_path / "docs" / "comparison-tables.md").read_text()


def test_summary_has_both_topologies_and_only_the_dates_of_its_rows(finished_run):
    document = copy.deepcopy(finished_run[1])
    other_load = document["cells"]["ingestion-vectron-cluster-100-8x1000"] | {"clients": 1}
    document["cells"]["other"] = other_load | {"run": {"date": "1999-01-01", "commit": None}}
    summary = report.sections.summary(document)
    single, cluster = tables_in(summary)
    assert single.startswith("| 200 vectors |") and "recall, one node" in single
    assert cluster.startswith("| 100 vectors |") and "recall, three nodes" in cluster
    assert f"Measured on {document['date']}" in summary and "1999" not in summary


def test_summary_names_the_version_and_settings_of_merged_runs(finished_run):
    document = copy.deepcopy(finished_run[1])
    for cell in document["cells"].values():
        if (cell["topology"], cell["status"]) == ("single", "ok"):
            cell["configuration"] |= {"version": "0.9", "index": "an old index"}
    summary = report.sections.summary(document)
    older, newer = tables_in(summary)
    assert newer.startswith("| 100 vectors, Vectron ") and "one node" not in newer
    assert older.startswith("| 200 vectors, Vectron 0.9 |") and "three nodes" not in older
    assert "Vectron 0.9: an old index" in summary and "HNSW" in summary


def test_summary_counts_the_disrupted_time_of_the_worst_data_requests(finished_run):
    document = copy.deepcopy(finished_run[1])
    document["settings"]["fault_rate"] = 20
    for cell in report.cells.successful_cells(document, "faults"):
        for kind, count in {"write": 3, "search": 5, "read": 4, "schema": 9}.items():
            cell["result"]["kinds"][kind]["disrupted"] = count
    assert "stalled requests, data node paused | 0.25" in report.sections.summary(document)


def test_throughput_is_the_fastest_of_several_rounds(finished_run):
    document = finished_run[1]
    result = report.cells.successful_cells(document, "search")[0]["result"]
    for run in (*result["curve"], *(runs["closed_loop"] for runs in result["settings"].values())):
        assert len(set(run["qps_by_round"])) >= 3
        assert run["qps"] == max(run["qps_by_round"])
    assert "(slowest round " in report.sections.tables(document)


def test_qdrant_driver_works_with_vectrons_qdrant_apis(binary, server, tmp_path):
    address = f"--address=qdrant={server.http_address},{server.grpc_address}"
    document = compare(binary, tmp_path, address, "--systems=qdrant", "--experiments=search")
    run = document["cells"]["search-qdrant-single-200"]["result"]["curve"][-1]
    assert (run["recall"], run["server_cpu_s"]) == (1, None)
    assert server.http("GET", "/collections")[1]["result"]["collections"] == []


def test_a_server_that_hangs_fails_its_cell(tmp_path):
    hanging = write_script(tmp_path / "hanging", "exec sleep 600")
    (cell,) = compare(hanging, tmp_path, "--cell-timeout=0.5", status=1)["cells"].values()
    assert cell["status"] == "failed" and "timed out" in cell["reason"]


def has_exited(process):
    try:
        return process.status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


@pytest.mark.parametrize(("signal_number", "status"), [(signal.SIGTERM, 130), (signal.SIGKILL, -9)])
def test_interrupted_run_stops_servers_and_can_be_resumed(binary, tmp_path, signal_number, status):
    fake_qdrant = write_script(
        tmp_path / "fake_qdrant", f"touch {tmp_path}/started; exec sleep 600"
    )
    flags = ["--systems=vectron,qdrant", f"--binary=qdrant={fake_qdrant}"]
    with start_harness(binary, tmp_path, *flags) as process:
        wait_for("the fake Qdrant to start", (tmp_path / "started").exists)
        (child,) = psutil.Process(process.pid).children()
        process.send_signal(signal_number)
        assert process.wait(120) == status
    wait_for("the fake Qdrant to exit", lambda: has_exited(child))
    kept, pending = json.loads((tmp_path / "results.json").read_text())["cells"].values()
    assert (kept["status"], pending["status"]) == ("ok", "pending")

    write_script(fake_qdrant, "echo bad configuration; exit 3")
    first, second = compare(binary, tmp_path, *flags, "--resume", status=1)["cells"].values()
    assert first == kept
    assert "exited with status 3" in second["reason"] and "bad configuration" in second["reason"]
