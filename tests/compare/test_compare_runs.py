"""Tests the benchmark harness that compares Vectron with other vector databases.

The tests run the harness from the command line against real Vectron processes. In its results, a
cell is one experiment on one database system with one set of parameters.
"""

import contextlib
import json
import signal
import subprocess
import sys

import psutil
import pytest

from bench.compare import plan, report, results
from bench.compare.util import wait_for
from vectron_tools import ROOT

TINY_RUN_FLAGS = (
    "--size=200 --cluster-size=100 --queries=100 --rate-seconds=0.02 --repetitions=1 "
    "--fault-rate=2 --stable-seconds=1 --disk-delay-seconds=0.6 --systems=vectron --parts=single "
    "--experiments=ingestion"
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
    return results.combine([results.read(path) for path in sorted(out.glob("*.json"))])


def write_script(path, command):
    path.write_text(f"#!/bin/sh\n{command}\n")
    path.chmod(0o755)
    return path


@pytest.fixture(scope="module")
def finished_run(binary, tmp_path_factory):
    out = tmp_path_factory.mktemp("compare")
    flags = ["--systems=vectron,weaviate", "--parts=single,cluster"]
    return out, compare(binary, out, *flags, "--experiments=ingestion,search,faults,elasticity")


def test_experiments_measure_vectron_and_skip_a_system_without_a_binary(finished_run):
    out, document = finished_run
    cells = document["cells"]
    assert {(c["system"], c["status"]) for c in cells.values()} == {
        ("vectron", "ok"),
        ("weaviate", "skipped"),
    }
    ingestion = cells["weaviate-single/ingestion-vectron-single-200-8x1000"]["result"]
    assert 0 < ingestion["acknowledged_s"] <= ingestion["indexed_s"]
    assert min(ingestion["peak_memory_bytes"], ingestion["disk_bytes"]) > 200 * 128 * 4
    search = cells["weaviate-cluster/search-vectron-cluster-100"]["result"]
    assert search["disk_bytes"] > 3 * 100 * 128
    runs = search["settings"]["0.99"]["open_loop"]
    assert [(run["rate"], run["recall"]) for run in runs] == [(100, 1), (500, 1), (1000, 1)]
    for fault in plan.FAULTS:
        result = cells[f"weaviate-cluster/faults-vectron-cluster-100-{fault}-1"]["result"]
        assert result["kinds"]["write"]["requests"] > 0 and result["healed"]
        assert (result["stale_reads"], result["lost_writes"]) == (0, 0)
    page = (out / "report.html").read_text()
    assert page.count("data:image/png") == 5 and "--binary weaviate=PATH" in page
    assert "minutes after indexing, three nodes" in page
    assert not (out / "server-data.tmp").exists()


def test_results_name_the_commit_of_the_binary(binary, finished_run):
    revision = json.loads(subprocess.check_output([binary, "version", "--json"]))["revision"]
    for run in finished_run[1]["runs"].values():
        assert (run["commit"] or "unknown")[:7] == revision[:7]
        assert list(run["settings"]["binary_sha256"]) == ["vectron"]


def test_vectron_fills_new_nodes_without_further_steps(finished_run):
    result = finished_run[1]["cells"]["weaviate-cluster/elasticity-vectron-cluster-100"]["result"]
    assert result["steps"] == ["start the new nodes"] and result["rebalanced_s"] > 0
    # Of nine replicas on five nodes, the two new nodes get three or four.
    assert 0.25 < result["data_share"] < 0.55 and 0 < result["load_share"] < 1
    assert (result["stale_reads"], result["lost_writes"]) == (0, 0)


def test_throughput_is_the_fastest_of_several_rounds(finished_run):
    document = finished_run[1]
    result = report.cells.select_cells(document, "search")[0]["result"]
    for run in (*result["curve"], *(runs["closed_loop"] for runs in result["settings"].values())):
        assert len(set(run["qps_by_round"])) >= 3
        assert run["qps"] == max(run["qps_by_round"])
    assert "(slowest round " in report.sections.tables(document)


def test_qdrant_driver_works_with_vectrons_qdrant_apis(binary, server, tmp_path):
    address = f"--address=qdrant={server.http_address},{server.grpc_address}"
    document = compare(binary, tmp_path, address, "--systems=qdrant", "--experiments=search")
    run = document["cells"]["qdrant-single/search-qdrant-single-200"]["result"]["curve"][-1]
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
    hang_once = f"mkdir {tmp_path}/started && exec sleep 600; echo bad configuration; exit 3"
    fake_qdrant = write_script(tmp_path / "fake_qdrant", hang_once)
    flags = ["--systems=vectron,qdrant", f"--binary=qdrant={fake_qdrant}"]
    with start_harness(binary, tmp_path, *flags) as process:
        wait_for("the fake Qdrant to start", (tmp_path / "started").exists)
        (child,) = psutil.Process(process.pid).children()
        process.send_signal(signal_number)
        assert process.wait(120) == status
    wait_for("the fake Qdrant to exit", lambda: has_exited(child))
    kept, pending = json.loads((tmp_path / "qdrant-single.json").read_text())["cells"].values()
    assert (kept["status"], pending["status"]) == ("ok", "pending")

    first, second = compare(binary, tmp_path, *flags, "--resume", status=1)["cells"].values()
    assert first == kept
    assert "exited with status 3" in second["reason"] and "bad configuration" in second["reason"]
