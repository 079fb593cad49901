"""Runs the benchmark of TLS and backups on a small synthetic data set."""

import json
import subprocess

from vectron_tools import ROOT, texmex


def test_script_reports_results_and_performance_targets(binary, tmp_path):
    rows = [[row % 17, row % 13, row / 7] for row in range(300)]
    texmex.write_fvecs(tmp_path / "base.fvecs", rows)
    texmex.write_fvecs(tmp_path / "query.fvecs", rows[:10])
    command = [ROOT / "bench/run", "security_backup", tmp_path, "--rows=200", "--binary", binary]
    command += ["--rounds=1", "--backup-rounds=1", "--seconds=0.3", "--out", tmp_path / "out.json"]
    subprocess.run(command, timeout=300, check=True)
    result = json.loads((tmp_path / "out.json").read_text())
    assert result["restore"]["points"] == 200
    [backup] = result["backup"]
    assert backup["backup_seconds"]
    assert backup["writes"] > 0 and backup["failed_writes"] == 0
    # The report states a performance target for each of these four measurements.
    assert [row["target"] for row in result["table"] if row["target"]] == [
        ">= 0.85",  # Search throughput with TLS, relative to plaintext.
        "<= 2",  # p99 search latency during a backup, relative to no backup.
        "0",  # Failed writes during a backup.
        ">= 10",  # Speedup of a restore over ingesting and indexing the same points.
    ]
