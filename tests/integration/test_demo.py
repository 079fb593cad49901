"""Runs scripts/demo and the single-node benchmark on a small data set."""

import json
import os
import pathlib
import subprocess

import pytest

from vectron_tools import vectron_process

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent


@pytest.fixture(scope="module")
def texmex_set(vectors, binary, tmp_path_factory):
    """A directory in TEXMEX layout, with base vectors, queries and ground truth."""
    directory = tmp_path_factory.mktemp("texmex")
    (directory / "small_base.fvecs").symlink_to(vectors.base)
    (directory / "small_query.fvecs").symlink_to(vectors.queries)
    subprocess.run(
        [
            vectron_process.bench_binary(binary),
            "groundtruth",
            "--base",
            vectors.base,
            "--queries",
            vectors.queries,
            "--k",
            "10",
            "--out",
            directory / "small_groundtruth.ivecs",
            "--quiet",
        ],
        check=True,
        timeout=120,
    )
    return directory


def test_demo_prints_its_table_and_writes_its_report(binary, texmex_set, tmp_path, make_server):
    completed = subprocess.run(
        [
            ROOT / "scripts" / "demo",
            "--binary",
            binary,
            "--data",
            texmex_set,
            "--out",
            tmp_path / "out",
        ],
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert completed.returncode == 0, completed.stdout + completed.stderr
    for line in (
        "6,000 x 32",
        "recall@10",
        "kill -9 to first correct search",
        "identical for 100 exact searches",
    ):
        assert line in completed.stdout, completed.stdout
    report = (tmp_path / "out" / "report.html").read_text()
    assert report.count("data:image/png;base64,") == 60 * 11
    assert "http://" not in report and "https://" not in report
    data_dir = tmp_path / "out" / "demo-data"
    assert completed.stdout.endswith(f" serve --data-dir {data_dir}\n")
    _, body = make_server(data_dir=data_dir).start().http("GET", "/collections/demo")
    assert body["result"]["points_count"] == 6000


def test_demo_reports_a_missing_data_file(binary, tmp_path):
    completed = subprocess.run(
        [ROOT / "scripts" / "demo", "--binary", binary, "--data", tmp_path],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert completed.returncode == 1 and "no base.bvecs" in completed.stdout


def test_standalone_benchmark_measures_recall_and_crash_recovery(binary, texmex_set, tmp_path):
    out = tmp_path / "standalone.json"
    completed = subprocess.run(
        [
            ROOT / "bench" / "run",
            "standalone",
            texmex_set,
            "--quick",
            "--kills",
            "2",
            "--binary",
            binary,
            "--out",
            out,
        ],
        capture_output=True,
        text=True,
        env=os.environ | vectron_process.SMALL_THRESHOLDS,
        timeout=400,
        check=False,
    )
    assert completed.returncode == 0, completed.stdout + completed.stderr
    result = json.loads(out.read_text())
    assert result["search"]["recall"] >= 0.95
    assert result["search"]["plans"] == ["hnsw"]
    assert result["kills"]["count"] == 2
    assert all(outcome["ok"] for outcome in result["kills"]["outcomes"])
    assert {"MISSED", "met"} & set(completed.stdout.split())
