"""Local models. The first run downloads two real ones of about 90 MB each."""

import contextlib
import http.client
import json
import subprocess
import sys

import httpx
import numpy
import psutil
import pytest
from qdrant_client import models
from qdrant_client.http.exceptions import UnexpectedResponse

import vectron
from vectron import embedding_server
from vectron_tools.polling import wait_until

TEXTS = ["The cat sleeps on the sofa.", "Interest rates rose again.", "A rocket reached orbit."]


def document(text, model=vectron.DEFAULT_MODEL):
    return models.Document(text=text, model=model)


def create(client):
    client.create_collection("c", models.VectorParams(size=384, distance="Cosine"))


def model_processes(directory):
    server = psutil.Process(json.loads((directory / "ports.json").read_text())["pid"])
    return [child for child in server.parent().children() if child != server]


def test_embedded_mode_starts_the_model_on_demand_and_again_after_a_crash(tmp_path):
    with vectron.open(tmp_path) as client:
        create(client)
        assert not model_processes(tmp_path)
        points = [models.PointStruct(id=i, vector=document(text)) for i, text in enumerate(TEXTS)]
        client.upsert("c", points)
        assert client.query_points("c", document("monetary policy")).points[0].id == 1
        with pytest.raises(UnexpectedResponse, match="is not a local model"):
            client.query_points("c", document("text", model="no/such"))

        [process] = model_processes(tmp_path)
        process.kill()
        wait_until(lambda: not process.is_running(), "the supervisor to notice")
        assert client.query_points("c", document("space travel")).points[0].id == 2
        [process] = model_processes(tmp_path)
    assert not process.is_running()


def test_without_the_extra_the_error_says_what_to_install(tmp_path, monkeypatch):
    (tmp_path / "fastembed.py").write_text("raise ImportError('not installed')")
    monkeypatch.syspath_prepend(tmp_path)
    with vectron.open(tmp_path / "data") as client:
        create(client)
        with pytest.raises(UnexpectedResponse) as error:
            client.query_points("c", document("text"))
        assert b"`embed` extra" in error.value.content


def test_serve_embeddings_speaks_the_protocol_and_runs_the_model_correctly(capfd):
    command = [sys.executable, "-m", "vectron", "serve-embeddings", "--listen", "127.0.0.1:0"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            url = process.stdout.readline().split()[-1] + "/embeddings"

            def post(**fields):
                body = {"model": vectron.DEFAULT_MODEL} | fields
                return httpx.post(url, json=body, timeout=600, trust_env=False, verify=False)

            texts = ["The weather is lovely today.", "It's so sunny outside!"]
            texts += ["He drove to the stadium.", "long " * 5000]
            vectors = numpy.array([each["embedding"] for each in post(input=texts).json()["data"]])
            # The similarities that the Sentence Transformers quickstart gives for this model.
            assert vectors[:3] @ vectors[0] == pytest.approx([1, 0.6660, 0.1046], abs=1e-3)
            for bad in ({}, {"input": []}, {"input": [[1, 2]]}, {"input": "a", "dimensions": 8}):
                assert post(**bad).status_code == 400

            url = url.replace("embeddings", "rerank")
            pair = {"model": vectron.DEFAULT_RERANKER, "query": "How many people live in Berlin?"}
            texts = ["long " * 5000, "Berlin is well known for its museums."]
            texts += ["Berlin had a population of 3,520,031 registered inhabitants in an area of "]
            texts[2] += "891.82 square kilometers."
            results = post(**pair, documents=texts, top_n=2).json()["results"]
            assert [each["index"] for each in results] == [2, 1]
            scores = numpy.array([each["relevance_score"] for each in results])
            # The logits that the model's card gives.
            assert numpy.log(scores / (1 - scores)) == pytest.approx([8.607, -4.320], abs=0.02)
            assert post(**pair, documents=[]).status_code == 400
            assert post(query="a", documents=["b"]).status_code == 404  # an embedding model
            warnings = capfd.readouterr().err
            assert "tokens of 1 of 4 texts" in warnings and "512 tokens of 1 of 3 texts" in warnings
        finally:
            process.kill()


def test_every_model_that_needs_a_prefix_has_one():
    from fastembed import TextEmbedding

    for model in TextEmbedding.list_supported_models():
        advice = model["description"].partition("Prefixes for queries/documents: ")[2]
        needs_prefix = advice.startswith(("necessary", "not so necessary", "`"))
        assert bool(embedding_server.prefix(model["model"], "query")) == needs_prefix, model


# Its vectors are the lengths of the texts. Loading the model "slow" never ends.
FAKE_FASTEMBED = """
import pathlib, sys, threading, numpy
sys.modules["fastembed.common.model_description"] = sys.modules[__name__]
ModelSource = PoolingType = None
NAMES = ["Xenova/all-MiniLM-L6-v2", "intfloat/multilingual-e5-large", "slow"]

class TextEmbedding:
    list_supported_models = lambda: [{"model": name} for name in NAMES]

    def __init__(self, name, cache_dir):
        if name == "slow":
            pathlib.Path(__file__).with_name("loading").touch()
            threading.Event().wait()

    def embed(self, texts, batch_size):
        return [numpy.array([len(text)]) for text in texts]

    query_embed = passage_embed = embed
"""


def test_texts_get_their_prefixes_while_another_model_loads(tmp_path, monkeypatch):
    (tmp_path / "fastembed.py").write_text(FAKE_FASTEMBED)
    monkeypatch.syspath_prepend(tmp_path)
    with vectron.open(tmp_path / "data", timeout=30) as client:
        client.create_collection("c", models.VectorParams(size=1, distance="Dot"))
        slow = [{"id": i, "vector": {"text": "a", "model": "slow"}} for i in range(256)]
        address = client.url.removeprefix("http://")
        with contextlib.closing(http.client.HTTPConnection(address)) as connection:
            body = json.dumps({"points": slow})
            connection.request("PUT", "/collections/c/points", body, {"api-key": client.api_key})
            wait_until((tmp_path / "loading").exists)
            text = document("abc", "intfloat/multilingual-e5-large")
            client.upsert("c", [models.PointStruct(id=1, vector=text)])
            [hit] = client.query_points("c", text).points
    assert hit.score == len("query: abc") * len("passage: abc")
