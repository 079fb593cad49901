"""Tests the report and its publication, on changed copies of the published results."""

import json
import shutil

import pytest

from bench.compare import results
from bench.compare.report import passages, plots, sections
from bench.compare_publish import publish_runs
from vectron_tools import ROOT

PAGES = ("README.md", "docs/comparison.md", "docs/comparison-tables.md")


def published_run(name):
    document = results.read(ROOT / "docs/comparison/results.json")
    cells = {key: cell for key, cell in document["cells"].items() if cell["run"] == name}
    return document | {"runs": {name: document["runs"][name]}, "cells": cells}


def cells_of(document, experiment, system):
    cells = document["cells"].values()
    return [c for c in cells if (c["experiment"], c["system"]) == (experiment, system)]


def rows(text, title):
    return [line.split(" | ")[1:] for line in text.splitlines() if line.startswith(f"| {title}")]


def no_image(name, _png):
    return name


@pytest.fixture(autouse=True)
def skip_drawing(monkeypatch):
    monkeypatch.setattr(plots, "_png", lambda figure: b"")


def test_publishing_a_run_changes_only_its_own_ratios(tmp_path, capsys):
    shutil.copytree(ROOT / "docs/comparison", tmp_path / "docs/comparison")
    for name in PAGES:
        (tmp_path / name).write_text((ROOT / name).read_text() + "Closing words.")
    new, unfinished = published_run("qdrant-single"), published_run("milvus-single")
    for system, seconds in (("vectron", 9000), ("qdrant", 3000)):
        cells_of(new, "ingestion", system)[0]["result"]["indexed_s"] = seconds
    cells_of(unfinished, "search", "milvus")[0].update(status="disturbed", reason="busy")
    for name, document in (("a.json", new), ("b.json", unfinished)):
        (tmp_path / name).write_text(json.dumps(document))
    publish_runs(sorted(tmp_path.glob("*.json")), tmp_path)

    assert "disturbed: busy" in capsys.readouterr().err
    readme, page, appendix = ((tmp_path / name).read_text() for name in PAGES)
    title = "Seconds to load and index, one node"
    [before] = rows((ROOT / "README.md").read_text(), title)
    assert rows(readme, title) == [[*before[:2], "3× (9,000 / 3,000) |"]]
    losses = page.split("### Where Vectron loses")[1].split("###")[0]
    assert "3× (9,000 / 3,000)" in losses
    [won] = rows(readme, "Steps to grow from three nodes to five")
    assert all(cell.startswith("**") for cell in won) and "steps to" not in losses.lower()
    # The copied plot is replaced by the one that `skip_drawing` yields.
    assert "(comparison/ingestion.png)" in page
    assert (tmp_path / "docs/comparison/ingestion.png").read_bytes() == b""
    assert page.endswith("Closing words.") and "| 9,000 |" in appendix


def test_runs_of_different_sizes_and_commits_are_told_apart():
    older, newer = published_run("milvus-cluster"), published_run("qdrant-cluster")
    newer["runs"]["qdrant-cluster"]["commit"] = "abc"
    for cell in newer["cells"].values():
        cell["size"] = 5_000_000
    text = sections.readme(results.combine([older, newer]), no_image)
    first, second = (paragraph for paragraph in text.split("\n\n") if paragraph.startswith("|"))
    assert first.startswith("| 5,000,000 vectors | Vectron / Qdrant |\n") and "Qdrant" not in second
    assert "Steps to grow" in first and "Steps to grow" in second
    assert "(commit `abc`) in qdrant-cluster" in " ".join(text.split())


def test_the_grid_says_where_a_peer_was_too_slow():
    document = published_run("weaviate-single")
    [ours], [theirs] = (cells_of(document, "ingestion", s) for s in ("vectron", "weaviate"))
    ours["result"] |= {"indexed_s": 200, "generator_limited": False}
    grid = {"run": "weaviate-single-grid-1", "clients": 1}
    slow = theirs | grid | {"status": "too slow", "reason": "not indexed after 1,800 s"}
    del slow["result"], slow["configuration"]
    document["runs"][grid["run"]] = document["runs"]["weaviate-single"]
    document["cells"] |= {"a": ours | grid, "b": slow}
    page = sections.overview(document, no_image)
    indexed = page.split("Seconds to load and index (one node, 1,000,000 vectors):")[1]
    assert rows(indexed, "1 × 1,000") == [["**200 / not indexed after 1,800 s** |"]]
    assert "(200 / " in rows(indexed, "8 × 1,000")[0][0]
    assert "too slow" in sections.tables(document)


def test_the_losses_include_those_of_the_grid():
    document = published_run("qdrant-single-grid-1")
    for system, seconds in (("vectron", 9000), ("qdrant", 3000)):
        cells_of(document, "ingestion", system)[0]["result"]["acknowledged_s"] = seconds
    losses = sections.overview(document, no_image).split("### Where Vectron loses")[1]
    assert "3× (9,000 / 3,000)" in losses.split("###")[0]


def test_summary_counts_the_disrupted_time_of_the_worst_data_requests():
    document = published_run("qdrant-cluster")
    document["runs"]["qdrant-cluster"]["settings"]["fault_rate"] = 20
    for cell in cells_of(document, "faults", "vectron"):
        for kind, count in {"write": 3, "search": 5, "read": 4, "schema": 9}.items():
            cell["result"]["kinds"][kind]["disrupted"] = count
    title = "Seconds of failed or stalled requests, data node paused"
    assert "(0.25 / " in rows(sections.readme(document, no_image), title)[0][0]


def test_the_row_for_a_memory_limit_ranks_only_systems_that_keep_the_recall():
    result = json.loads((ROOT / "docs/comparison/passages.json").read_text())
    outcomes = [
        {"dense_p50_ms": 9, "recall": 0.95},
        {"failed": "milvus exited with -9"},
        {"dense_p50_ms": 1, "recall": 0.8},
        {"dense_p50_ms": 12, "recall": 0.96},
        {"failed": "not finished after 1800 s"},
    ]
    for steps, outcome in zip(result["engines"].values(), outcomes, strict=True):
        steps["limit 25%"] = outcome | {"limit_bytes": 3e8}
    assert (
        "in 300 MB of memory, a quarter of the data | **9 at recall 0.95** | cannot serve "
        "| 1 at recall 0.80 | 12 at recall 0.96 | cannot serve |"
    ) in passages.readme(result)
