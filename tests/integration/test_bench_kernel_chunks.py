"""Runs the kernel-chunks benchmark on a tiny made-up source tree, without an embedding model."""

import contextlib
import io
import json
import random
import shutil
import string
import tarfile
import types

import numpy as np
import pytest

from bench.compare.report import publish_passages
from bench.harness import BenchError, MissingDependency, disturbance, measures
from bench.kernel_chunks import generate, phases
from bench.kernel_chunks.__main__ import main
from bench.kernel_chunks.data import KINDS, Passages, Workload
from vectron_tools import ROOT

ROWS = 300


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    directory = tmp_path_factory.mktemp("kernel-chunks")
    rng = random.Random(1)
    words = ["".join(rng.choices(string.ascii_lowercase, k=5)) for _ in range(500)]
    with tarfile.open(directory / "source.tar", "w") as tar:
        for area in ("fs/ext4", "fs/xfs", "net/ipv4", "mm"):
            text = "".join("_".join(rng.choices(words, k=10)) + ";\n" for _ in range(1200)).encode()
            member = tarfile.TarInfo(f"linux/{area}/main.c")
            member.size = len(text)
            tar.addfile(member, io.BytesIO(text))

    def embed_words(words):
        return np.random.default_rng(1).standard_normal((len(words), 16), np.float32)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(generate, "load_model", lambda: embed_words)
        generate.generate(directory / "source.tar", directory, ROWS)
    return directory


@pytest.fixture
def bench(binary, data, tmp_path):
    def run(*flags):
        out = tmp_path / "result.json"
        quick = ["--rounds=1", "--trickle-seconds=1", "--collections=2"]
        main([str(data), f"--binary={binary}", f"--out={out}", *quick, *flags])
        return json.loads(out.read_text())

    return run


def test_a_day_and_the_reuse_of_its_loaded_data(bench, tmp_path, monkeypatch):
    keep = f"--keep={tmp_path / 'kept'}"
    day = bench(keep, "--phases=load,search,restart,trickle,backup,split,idle")["engines"][
        "vectron"
    ]
    # So few points are searched exactly, so the server must agree with the brute force.
    assert [day[f"search, {kind}"]["recall"] for kind in KINDS] == [1] * len(KINDS)
    assert day["restart"]["recall"] == 1
    assert day["backup"]["incremental_bytes"] > 0
    assert day["split"]["shards"] == 2
    assert "memory_each_bytes" in day["2 idle collections"]

    def no_cgroups(_mib):
        raise MissingDependency("no cgroups")

    monkeypatch.setattr(measures, "memory_cgroup", no_cgroups)
    again = bench(keep, "--phases=limit,split")
    assert again["with_text_index"] == ["vectron"]
    assert again["skipped"] == {"limit": "no cgroups"}
    assert list(again["engines"]["vectron"]) == ["split"]
    assert again["engines"]["vectron"]["split"]["shards"] == 2


def test_recall_targets_are_compared_with_fixed_efforts(bench):
    figures = bench("--phases=load,recall", "--ivf=vectron")["engines"]["vectron"]
    for kind in ("dense", "unrelated"):
        assert figures[f"{kind} at recall 0.99"]["fixed_recall"] >= 0.99
        assert figures[f"{kind} at recall 0.99"]["target_recall"] >= 0.9


def test_searches_at_a_matched_recall_are_published(bench, tmp_path, monkeypatch):
    @contextlib.contextmanager
    def fatal_below_100_mib(mib):
        # The benchmark's own command, which reads the files, is not affected.
        yield ["sh", "-c", '[ "$0" = find ]'] if mib and mib < 100 else []

    monkeypatch.setattr(measures, "memory_cgroup", fatal_below_100_mib)
    flags = "--phases=load,search,restart,limit", "--memory-limits=25%,100"
    result = bench(*flags, "--ivf=vectron", "--recall=0.99", "--queries=100")
    ours = result["engines"]["vectron"]
    assert ours["limit 100 MiB"]["recall"] > 0.9 and "exited" in ours["limit 25%"]["failed"]
    assert ours["search, dense"]["recall"] >= 0.99 and ours["search, dense"]["effort"]["hnsw_ef"]
    (tmp_path / "docs" / "comparison").mkdir(parents=True)
    for name in ("README.md", "docs/comparison.md"):
        shutil.copy(ROOT / name, tmp_path / name)
    with pytest.raises(BenchError, match="complete run"):
        publish_passages(result, tmp_path)

    ours["load"]["elapsed_s"] = 2
    milvus = {"system": ours["system"], "load": {"elapsed_s": 1}}
    publish_passages(result | {"engines": {"vectron": ours, "milvus": milvus}}, tmp_path)
    assert "| Seconds to load and index | 2 | **1** |" in (tmp_path / "README.md").read_text()
    assert "a quarter of the data | cannot serve | – |" in (tmp_path / "README.md").read_text()
    assert str(tmp_path) not in (tmp_path / "docs/comparison/passages.json").read_text()


def test_a_disturbed_load_is_repeated_and_a_run_that_stays_disturbed_fails(bench, monkeypatch):
    is_busy = iter([True, False, True, True])

    @contextlib.contextmanager
    def usage(_pids):
        yield types.SimpleNamespace(result={"machine_busy": next(is_busy)})

    monkeypatch.setattr(phases, "Usage", usage)
    monkeypatch.setattr(disturbance, "_wait_until_quiet", lambda pids: None)
    with pytest.raises(SystemExit, match="other work took over"):
        bench("--phases=load,search", "--attempts=2")
    assert next(is_busy, None) is None, "two loads and two rounds of searches"


def test_recall_counts_only_the_exact_results(data):
    for kind, (search, *_) in Workload(Passages(data)).searches.items():
        others = sorted(set(range(ROWS)) - set(search.nearest))
        assert search.recall(search.nearest[:7] + others[:3]) == 0.7, kind
        assert search.recall(search.nearest[:1] * 10) == 0.1, kind
