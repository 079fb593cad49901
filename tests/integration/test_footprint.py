"""Runs the memory and disk footprint benchmark on a small data set, which takes seconds."""

import json

from bench import footprint


def test_restart_does_not_rewrite_on_disk_vectors(binary, tmp_path, monkeypatch):
    monkeypatch.setattr(footprint, "CHUNK_ROWS", 1500)
    count, dimension, out = 2000, 768, tmp_path / "result.json"
    flags = ["--count", count, "--dimension", dimension, "--queries", 10]
    footprint.main(list(map(str, [*flags, "--binary", binary, "--out", out])))
    result = json.loads(out.read_text())
    vector_bytes = count * dimension * 4  # float32
    assert result["restart_written_bytes"] < vector_bytes / 2
