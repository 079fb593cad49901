"""Runs the benchmark of queries on a small synthetic data set."""

import json
import math
import pathlib
import random
import subprocess

from vectron_tools import texmex

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
DIMENSION = 16
WORDS = ["chess", "photo", "music", "editor", "server", "graph", "mail", "font"]


def write_lines(path, entries):
    path.write_text("".join(json.dumps(entry) + "\n" for entry in entries))


def cosine(a, b):
    return sum(x * y for x, y in zip(a, b)) / math.hypot(*a) / math.hypot(*b)


def write_data_set(directory):
    rng = random.Random(1)

    def vectors(count):
        return [[rng.gauss(0, 1) for _ in range(DIMENSION)] for _ in range(count)]

    base, query_vectors = vectors(400), vectors(12)
    payloads = [
        {
            "section": rng.choice(WORDS),
            "size": row,
            "tags": rng.sample(WORDS, 2),
            "description": " ".join(rng.choices(WORDS, k=5)),
        }
        for row in range(len(base))
    ]
    queries = []
    for number, vector in enumerate(query_vectors):
        word = WORDS[number % len(WORDS)]
        # The `size` condition excludes points only in odd-numbered queries.
        bound = 200 if number % 2 else 0
        matching = [
            row
            for row, payload in enumerate(payloads)
            if payload["size"] >= bound and word in payload["tags"]
        ]
        nearest = sorted(matching, key=lambda row: -cosine(base[row], vector))[:10]
        queries.append(
            {
                "text": word,
                "matches": len(matching),
                "nearest": nearest,
                "scores": [cosine(base[row], vector) for row in nearest],
                "filter": {
                    "must": [
                        {"key": "tags", "match": {"value": word}},
                        {"key": "size", "range": {"gte": bound}},
                    ]
                },
            }
        )
    texmex.write_fvecs(directory / "base.fvecs", base)
    texmex.write_fvecs(directory / "query.fvecs", query_vectors)
    write_lines(directory / "payloads.jsonl", payloads)
    write_lines(directory / "queries.jsonl", queries)


def test_benchmark_runs_and_finds_the_exact_results(binary, tmp_path):
    write_data_set(tmp_path)
    out = tmp_path / "queries.json"
    completed = subprocess.run(
        [
            ROOT / "bench" / "run",
            "queries",
            tmp_path,
            "--vectors",
            tmp_path,
            "--quick",
            "--rounds",
            "1",
            "--binary",
            binary,
            "--out",
            out,
        ],
        capture_output=True,
        text=True,
        timeout=300,
        check=False,
    )
    assert completed.returncode == 0, completed.stdout + completed.stderr
    result = json.loads(out.read_text())
    assert (result["filters"]["recall"], result["filters"]["filter_violations"]) == (1, 0)
    assert result["words"]["both_us"] > 0  # CPU time of a hybrid (dense and BM25) search.
    assert result["fields"]["points"] == 400  # Points stored by the payload index benchmark.
    assert "worst filter" in completed.stdout and "a keyword index" in completed.stdout
