"""`vectron.search`, `vectron search` and `vectron mcp`."""

import asyncio
import contextlib
import json
import re
import sys
import types

import mcp
import pytest
from data_support import rest, rest_proxy
from document_files import pdf, write_files
from fake_provider import FakeProvider, embedding
from qdrant_client import QdrantClient, models

import vectron
from vectron.data import TransferError, cli
from vectron_tools import ROOT, vectron_process

FILLER = "Nothing of interest happens in this sentence. " * 14
NOTES = {
    "sea.md": f"# Tides\n\n{FILLER}The moon causes \x1b[2J them.\n\n# Waves\n\nWind causes these.",
    "land.txt": "Volcanoes erupt.",
    "book.pdf": pdf([["Glaciers melt."]]),
}


@pytest.fixture(scope="module")
def shared_server(binary, tmp_path_factory):
    directory = tmp_path_factory.mktemp("search")
    with contextlib.closing(FakeProvider()) as provider:
        flags = [f"--{kind}-model=fake={provider.url}" for kind in ("embedding", "rerank")]
        server = vectron_process.Server(binary, directory / "data", directory / "log", flags)
        with contextlib.closing(server):
            yield server.start()


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return write_files(tmp_path_factory.mktemp("notes"), NOTES)


@pytest.fixture(scope="module")
def client(shared_server, folder):
    """Has the folder in `notes`, and with the settings that 1.0 chose in `old`."""
    settings = {
        "vectors": {"dense": {"model": "fake"}},
        "sparse_vectors": {"bm25": {"modifier": "idf"}},
    }
    rest(shared_server, "PUT", "/collections/old", settings)
    rest(shared_server, "PUT", "/collections/plain", {"vectors": {"size": 1, "distance": "Dot"}})
    client = QdrantClient(shared_server.http_url, check_compatibility=False)
    with contextlib.closing(client):
        for name in ("notes", "old"):
            vectron.index_folder(client, name, folder, model="fake")
        yield client


def sources(*args, **options):
    return [hit.source for hit in vectron.search(*args, **options)]


@pytest.mark.parametrize("name", ["notes", "old"])
def test_the_default_search_fuses_meaning_and_keywords(client, name):
    assert sources(client, name, "glacier", mode="keyword") == ["book.pdf, page 1"]
    dense = vectron.search(client, name, "glacier", mode="dense")
    hybrid = vectron.search(client, name, "glacier")
    assert len(dense) == len(hybrid) == 4 and hybrid[0].source == "book.pdf, page 1"
    assert [hit.id for hit in hybrid[1:]] == [hit.id for hit in dense if hit.id != hybrid[0].id]
    [hit] = vectron.search(client, name, "wind", limit=1)
    assert (hit.source, hit.section) == ("sea.md:5", "Waves") and "Wind causes" in hit.passage


@pytest.mark.parametrize("name", ["notes", "old"])
def test_filters_and_rerankers_apply(client, name):
    condition = models.FieldCondition(key="path", match=models.MatchValue(value="sea.md"))
    others = models.Filter(must_not=condition)
    assert set(sources(client, name, "wind", filter=others)) == {"land.txt:1", "book.pdf, page 1"}
    question = "volcano moon them."  # The reranker counts whole words.
    [hit] = vectron.search(client, name, question, limit=1, rerank="fake")
    assert (hit.source, hit.score) == ("sea.md:1", 2)
    assert len(sources(client, name, question, rerank="fake", rerank_count=2)) == 2


@pytest.mark.parametrize("name", ["notes", "old"])
def test_a_file_is_found_by_its_name(client, name):
    [hit] = vectron.search(client, name, "land", mode="keyword")
    assert (hit.source, hit.excerpt()) == ("land.txt:1", ("Volcanoes erupt.", []))


def test_frameworks_read_an_indexed_folder(client):
    from langchain_core.embeddings import Embeddings
    from langchain_qdrant import QdrantVectorStore
    from llama_index.core.vector_stores import VectorStoreQuery
    from llama_index.vector_stores import qdrant

    class Model(Embeddings):
        def embed_query(self, text):
            return embedding(text, "fake")

        def embed_documents(self, texts):
            return list(map(self.embed_query, texts))

    text = "Glaciers melt."
    store = QdrantVectorStore(
        client, "notes", Model(), vector_name="dense", content_payload_key="text"
    )
    [document] = store.similarity_search(text, k=1)
    assert document.page_content == text
    assert document.metadata.items() >= {"source": "book.pdf", "page": 1}.items()

    store = qdrant.QdrantVectorStore("notes", client, dense_vector_name="dense")
    [node] = store.query(VectorStoreQuery(embedding(text, "fake"), similarity_top_k=1)).nodes
    assert (node.text, node.metadata["path"], node.metadata["page"]) == (text, "book.pdf", 1)


def test_the_passage_is_where_the_words_match_despite_typos(client):
    [hit] = vectron.search(client, "notes", "moon", limit=1)
    assert [hit.passage[begin:end] for begin, end in hit.matches] == ["moon"]
    assert hit.passage in hit.text and len(hit.passage) < len(hit.text) / 2
    assert sources(client, "notes", "glacers", mode="keyword") == ["book.pdf, page 1"]


def test_a_chunk_is_found_in_any_language_and_by_its_headings(client, tmp_path):
    files = {
        "zh.md": "向量数据库支持全文检索。",
        "long.md": f"# Geysers\n\n{FILLER}\n\n{FILLER}End.",
    }
    vectron.index_folder(client, "words", write_files(tmp_path, files))
    assert sources(client, "words", "数据库") == ["zh.md:1"]
    assert sources(client, "words", "geyser") == ["long.md:1", "long.md:5"]
    client.delete_collection("words")


@pytest.mark.parametrize(
    ("field", "payload"),
    [
        ("body", {"body": "The moon"}),
        ("body", {"body": ["Tides", "The moon"]}),
        ("page.notes[].body", {"page": {"notes": [{"body": "The moon"}]}}),
    ],
)
def test_the_passage_is_from_a_searched_field(client, field, payload):
    client.create_collection("pages", {})
    client.create_payload_index("pages", field, models.TextIndexParams(type="text", scoring=True))
    payload = payload | {"url": "https://example.com/a-longer-string"}
    client.upsert("pages", [models.PointStruct(id=1, vector={}, payload=payload)])
    [hit] = vectron.search(client, "pages", "moon")
    client.delete_collection("pages")
    assert (hit.passage, hit.matches) == ("The moon", [(4, 8)]) and hit.passage in hit.text


def test_tenants_and_strict_mode(client, shared_server, folder):
    vectron.index_folder(client, "shared", folder / "land.txt", model="fake", tenant="a")
    vectron.index_folder(client, "shared", folder / "book.pdf", tenant="b")
    strict = {"strict_mode_config": {"enabled": True, "max_query_limit": 10}}
    rest(shared_server, "PATCH", "/collections/shared", strict)
    assert sources(client, "shared", "glacier", tenant="a", rerank="fake") == ["land.txt:1"]
    client.delete_collection("shared")


@pytest.mark.parametrize(
    ("name", "question", "options", "error"),
    [
        ("missing", "a", {}, "does not exist"),
        ("plain", "a", {}, "needs a vector field with a model or a text index"),
        ("notes", " ", {}, "not empty"),
        ("notes", "a", {"mode": "fuzzy"}, "must be one of hybrid"),
        ("notes", "a", {"rerank_count": 5}, "needs a reranking model"),
        ("notes", "a", {"rerank": "other"}, "unknown reranking model"),
    ],
)
def test_errors_say_what_is_wrong(client, name, question, options, error):
    with pytest.raises(TransferError, match=error):
        vectron.search(client, name, question, **options)


def test_the_command_prints_sources_and_passages(client, shared_server, capsys):
    command = ["search", "--url", shared_server.http_url, "notes", "the", "moon", "--limit=1"]
    assert cli.main(command) == 0
    output = capsys.readouterr().out
    assert output.startswith("sea.md:1 (Tides)\n") and "moon" in output and "\x1b" not in output
    assert cli.main([*command, "--json"]) == 0
    assert json.loads(capsys.readouterr().out)["payload"]["path"] == "sea.md"


def test_a_hit_is_shown_whole_or_with_a_mark_at_each_cut(client, shared_server, capsys):
    client.create_collection("long", {})
    for field in ("title", "body"):
        client.create_payload_index(
            "long", field, models.TextIndexParams(type="text", scoring=True)
        )
    bodies = [f"Comets. {FILLER}End.", f"{FILLER * 9}Geysers. {FILLER * 9}", FILLER * 9]
    payloads = [{"body": body} for body in bodies]
    payloads[2]["title"] = "Rivers"
    client.upsert("long", models.Batch(ids=[0, 1, 2], vectors={}, payloads=payloads))

    def printed(word):
        assert cli.main(["search", "--url", shared_server.http_url, "long", word]) == 0
        return capsys.readouterr().out.partition("\n")[2].strip()

    assert printed("comet") == bodies[0]
    assert re.fullmatch("….{300,700}Geysers.{300,700}…", printed("geyser"))
    assert printed("river") == f"{bodies[2][:1000]}…\n    title: Rivers"
    excerpt, [(begin, end)] = vectron.search(client, "long", "geyser")[0].excerpt()
    assert excerpt[begin:end] == "Geysers"
    [found] = call_tools(shared_server, ["long"], ("search", {"query": "geyser"}))
    client.delete_collection("long")
    [hit] = found.structured_content["result"]
    assert re.fullmatch("….{1800,2200}Geysers.{1800,2200}…", hit["text"])


def test_the_servers_warning_of_a_partial_result_is_passed_on(client, shared_server, capsys):
    def add_warning(_, forward):
        status, body = forward()
        warnings = [{"code": "TOO_MANY_COMPLETIONS", "message": "some words were left out"}]
        return status, json.dumps(json.loads(body) | {"warnings": warnings}).encode()

    with rest_proxy(shared_server.http_url, add_warning) as url:
        with pytest.warns(UserWarning, match="some words"):
            vectron.connect(url).collection("notes").search("moon")
        assert cli.main(["search", "--url", url, "notes", "moon"]) == 0
        assert capsys.readouterr().err == "warning: some words were left out\n"
        calls = [("search", {"query": word}) for word in ("moon", "zzz")]
        found, empty = call_tools(
            types.SimpleNamespace(http_url=url), ["notes", "--mode=keyword"], *calls
        )
    assert found.structured_content["result"][0]["warning"] == "some words were left out"
    assert empty.is_error and "some words" in empty.content[0].text


def call_tools(server, arguments, *calls):
    """Runs `vectron mcp`, and returns the result of each (tool, arguments)."""

    async def run():
        command = mcp.StdioServerParameters(
            command=sys.executable,
            args=["-m", "vectron", "mcp", "--url", server.http_url, *arguments],
            env={"PYTHONPATH": str(ROOT / "python")},
        )
        async with mcp.Client(command) as session:
            return [await session.call_tool(*call) for call in calls]

    return asyncio.run(run())


def test_mcp_offers_the_collections_that_can_be_searched(client, shared_server):
    names, found, unnamed, missing = call_tools(
        shared_server,
        [],
        ("list_collections", {}),
        ("search", {"query": "volcano", "collection": "old", "limit": 2}),
        ("search", {"query": "volcano"}),
        ("search", {"query": "volcano", "collection": "missing"}),
    )
    assert names.structured_content["result"] == ["notes", "old"]
    best, _ = found.structured_content["result"]
    assert (best["source"], best["text"]) == ("land.txt:1", "Volcanoes erupt.")
    assert unnamed.is_error and "['notes', 'old']" in unnamed.content[0].text
    assert missing.is_error and "does not exist" in missing.content[0].text


def test_mcp_callers_stay_within_the_named_collection_and_filter(client, shared_server):
    only_land = json.dumps({"must": {"key": "path", "match": {"value": "land.txt"}}})
    found, other = call_tools(
        shared_server,
        ["notes", "--filter", only_land],
        ("search", {"query": "moon"}),
        ("search", {"query": "moon", "collection": "old"}),
    )
    assert [hit["source"] for hit in found.structured_content["result"]] == ["land.txt:1"]
    assert other.is_error
