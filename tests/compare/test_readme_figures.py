"""Checks the README's comparison against the raw results, without the code that generates it."""

import json
import math
import pathlib
import re
import statistics

import pytest

ROOT = pathlib.Path(__file__).parents[2]
README = (ROOT / "README.md").read_text(encoding="utf-8")
CELLS = json.loads((ROOT / "docs/comparison/results.json").read_text())["cells"].values()
PASSAGES = json.loads((ROOT / "docs/comparison/passages.json").read_text())["engines"]
FAULTS = {"leader killed": "control", "node killed": "data", "node paused": "pause"}


def table_cells(block):
    """Yields (corner of the table, title of the row, title of the column, text)."""
    for paragraph in README.split(f" {block} results -->")[1].split("\n\n"):
        if paragraph.startswith("|"):
            header, _, *rows = (line[2:-2].split(" | ") for line in paragraph.splitlines())
            for title, *texts in rows:
                yield from ((header[0], title, *each) for each in zip(header[1:], texts))


def number(text):
    return math.inf if "timeout" in text else float(re.sub(r"[^\d.]", "", text))


def expected(title, peer, system):
    """Returns the figure that the row `title` must have for `system` in a run with `peer`."""
    part = "operations" if "pods" in title else "single" if "one node" in title else "cluster"

    def results(experiment, fault="none"):
        wanted = (f"{peer}-{part}", system, experiment, fault)
        cells = [c for c in CELLS if (c["run"], c["system"], c["experiment"], c["fault"]) == wanted]
        return [cell["result"] for cell in cells if cell["status"] == "ok"]

    if "pods" in title:
        return results("operations")[0]["pods"]
    if title.startswith("Steps"):
        return len(results("elasticity")[0]["steps"])
    if "stalled" in title:
        runs = results("faults", FAULTS[" ".join(title.split()[-2:])])
        worst = [max(r["kinds"][k]["disrupted"] for k in ("write", "search", "read")) for r in runs]
        return statistics.median(worst) / 10  # requests per second
    for words, field in (("acknowledge", "acknowledged_s"), ("load and index", "indexed_s")):
        if words in title:
            return results("ingestion")[0][field]
    if title.startswith("Disk"):
        return results("search" if "minutes" in title else "ingestion")[0]["disk_bytes"] / 1e6
    [search] = results("search")
    good = [each for each in search["settings"].values() if each["closed_loop"]["recall"] >= 0.95]
    if title.startswith("Searches/s"):
        runs = search["curve"] + [each["closed_loop"] for each in good]
        return max(run["qps"] for run in runs if run["recall"] >= 0.95 and not run["failed"])
    rate = number(re.fullmatch(r"p99 in ms at (\S+) searches/s, .*", title)[1])
    return min(r["p99_ms"] or math.inf for e in good for r in e["open_loop"] if r["rate"] == rate)


def test_each_ratio_has_the_best_figures_of_one_run():
    cells = [cell for cell in table_cells("comparison") if "–" not in cell[-1]]
    assert len(cells) >= 3 * 10
    for corner, title, column, text in cells:
        peer = column.removeprefix("Vectron / ").lower()
        ours, theirs = (expected(title, peer, system) for system in ("vectron", peer))
        ratio, _, figures = text.rpartition("×")
        assert list(map(number, figures.split("/"))) == pytest.approx([ours, theirs], rel=0.006)
        assert not ratio or number(ratio) == pytest.approx(ours / theirs, rel=0.05)
        assert ("**" in text) == (ours > theirs if title.startswith("Searches") else ours < theirs)
        if "pods" not in title:
            run = f"{peer}-{'single' if 'one node' in title else 'cluster'}"
            assert {c["size"] for c in CELLS if c["run"] == run} == {number(corner)}


def test_the_median_latencies_of_the_code_search_are_the_measured_ones():
    steps = {
        "Median ms, dense search": "search, dense",
        "Median ms, dense search, unrelated filter": "search, unrelated",
        "Median ms, filtered hybrid search": "search, hybrid",
    }
    cells = [cell for cell in table_cells("passage") if cell[1] in steps and cell[-1] != "–"]
    assert len(cells) > 2 * len(steps)
    for _, title, system, text in cells:
        step = PASSAGES[system.lower()][steps[title]]
        assert number(text) == pytest.approx(step["p50_ms"], rel=0.006)


def test_tuned_searches_are_not_called_defaults():
    section = " ".join(README.split("## How it compares")[1].split("\n## ")[0].split())
    assert PASSAGES["vectron"]["search, dense"]["effort"]["hnsw_ef"]
    assert "hnsw_ef" in section and "default settings" not in section
