"""Imports text for the server to embed: folders of documents, and a column of a table."""

import hashlib
import json
import os
import shutil
import subprocess
import types
import uuid

import pytest
from data_support import rest, rest_proxy, write_jsonl
from document_files import pdf, word, write_files
from qdrant_client import QdrantClient, models

from vectron import search
from vectron.data import TransferError, index_folder
from vectron_tools import vectron_process
from vectron_tools.polling import wait_until

TOPICS = ["tides", "volcanoes", "glaciers"]


def embedding(text):
    return [1.0] + [float(text.lower().count(topic)) for topic in TOPICS]


@pytest.fixture(scope="module")
def provider():
    """An embedding provider that records its inputs, and fails for those that contain `poison`."""
    state = types.SimpleNamespace(inputs=[], poison=None, status=400)

    def embed(request, _):
        texts = json.loads(request.body)["input"]
        if state.poison and any(state.poison in text for text in texts):
            return state.status, b'{"error": {"message": "poisoned"}}'
        if max(map(len, texts)) > 5000:
            return 500, b'{"error": {"message": "input is too large to process"}}'
        state.inputs += texts
        data = [{"index": n, "embedding": embedding(text)} for n, text in enumerate(texts)]
        return 200, json.dumps({"data": data}).encode()

    with rest_proxy(None, embed) as state.url:
        yield state


@pytest.fixture(scope="module")
def shared_server(binary, tmp_path_factory, provider):
    directory = tmp_path_factory.mktemp("shared")
    flags = [f"--embedding-model={name}={provider.url}" for name in ("org/topics", "other")]
    server = vectron_process.Server(binary, directory / "data", directory / "log", flags).start()
    yield server
    server.close()


@pytest.fixture
def client(shared_server):
    client = QdrantClient(shared_server.http_url, cloud_inference=True, check_compatibility=False)
    yield client
    client.close()


@pytest.fixture
def notes(tmp_path):
    """A folder whose documents have one chunk per section if a chunk has up to 40 characters."""
    folder = tmp_path / "notes"
    for name, content in {
        "sea.md": "# Tides\n\nThe moon causes tides.\n\n# Waves\n\nThe wind causes waves.\n",
        "land/fire.txt": "Volcanoes erupt.",
        "empty.md": "",
        ".git/hidden.md": "Hidden",
        "photo.png": "Not text",
    }.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(content)
    return folder


ORIGINAL = [
    ("land/fire.txt", "Volcanoes erupt."),
    ("sea.md", "# Tides\n\nThe moon causes tides."),
    ("sea.md", "# Waves\n\nThe wind causes waves."),
]


def chunks(client, name):
    points, _ = client.scroll(name, limit=100)
    return sorted((point.payload["path"], point.payload["text"]) for point in points)


def best(client, name, field, text, model):
    query = models.Document(text=text, model=model)
    return client.query_points(name, query, using=field, limit=1).points[0].payload


def test_folder_is_searchable_and_follows_changes(client, notes, provider):
    summary = index_folder(client, "notes", notes, model="org/topics", chunk_size=40)
    assert (summary.files, summary.written) == (3, 3) and chunks(client, "notes") == ORIGINAL
    assert best(client, "notes", "dense", "volcanoes", "org/topics")["path"] == "land/fire.txt"
    assert search(client, "notes", "wind", mode="keyword")[0].payload["chunk"] == 1

    provider.inputs.clear()
    assert index_folder(client, "notes", notes, chunk_size=40).unchanged == 3
    (notes / "sea.md").write_text(ORIGINAL[1][1])
    (notes / "land/fire.txt").rename(notes / "lava.txt")
    (notes / "empty.md").write_text("Glaciers", encoding="utf-16")
    summary = index_folder(client, "notes", notes, chunk_size=40)
    assert (summary.written, summary.unchanged, summary.removed) == (2, 1, 2)
    assert sorted(provider.inputs) == ["Glaciers"] and summary.embedded == 1
    assert best(client, "notes", "dense", "volcanoes", "org/topics")["path"] == "lava.txt"
    expected = [("empty.md", "Glaciers"), ("lava.txt", "Volcanoes erupt."), ORIGINAL[1]]
    assert chunks(client, "notes") == expected

    with pytest.raises(TransferError, match="embedded with org/topics, not other"):
        index_folder(client, "notes", notes, model="other")


def test_chunks_that_move_within_a_file_are_not_embedded_again(client, notes, provider, capsys):
    summary = index_folder(client, "moving", notes, model="org/topics", chunk_size=40)
    assert summary.unsupported == 1 and "not indexed: photo.png" in capsys.readouterr().err
    provider.inputs.clear()
    new = "# Ice\n\nThe glaciers are melting."
    (notes / "sea.md").write_text(f"{new}\n\n{(notes / 'sea.md').read_text()}\n{new}")
    index_folder(client, "moving", notes, chunk_size=40)
    assert provider.inputs == [new]
    payloads = [point.payload for point in client.scroll("moving")[0]]
    stored = sorted((p["chunk"], p["text"]) for p in payloads if p["path"] == "sea.md")
    assert stored == list(enumerate([new, ORIGINAL[1][1], ORIGINAL[2][1]]))
    lines = {p["section"]: p["line"] for p in payloads if p["path"] == "sea.md"}
    assert lines == {"Ice": 1, "Tides": 5, "Waves": 9}


def test_only_an_empty_collection_gets_the_text_indexes(client, notes):
    for name in ("empty", "used"):
        client.create_collection(name, {})  # as a run that is interrupted can leave it
    client.upsert("used", [models.PointStruct(id=1, vector={})])
    index_folder(client, "empty", notes)
    assert client.get_collection("empty").payload_schema.keys() == {"path", "section", "text"}
    with pytest.raises(TransferError, match="no text index"):
        index_folder(client, "used", notes)


def test_files_are_not_stored_under_two_sources(client, notes, tmp_path):
    index_folder(client, "once", notes, chunk_size=40)
    for path, error in [
        (notes / "sea.md", "which contains it"),
        (notes / "land", "which contains it"),
        (tmp_path, "which is inside it"),
    ]:
        with pytest.raises(TransferError, match=error):
            index_folder(client, "once", path)
    moved = notes.rename(tmp_path / "moved")
    with pytest.raises(TransferError, match="moved or copied"):
        index_folder(client, "once", moved)
    assert index_folder(client, "once", moved, source=str(notes), chunk_size=40).written == 0
    assert chunks(client, "once") == ORIGINAL


def test_only_the_folders_own_points_are_removed(client, notes, tmp_path):
    other = tmp_path / "elsewhere/notes"
    other.mkdir(parents=True)
    (other / "sea.md").write_text("Another sea")
    for folder in (notes, other):
        index_folder(client, "shared", folder)
    copied = search(client, "shared", "volcanoes")[0].payload
    client.upsert("shared", [models.PointStruct(id=1, vector={}, payload=copied)])
    for path in ("sea.md", "empty.md", "land/fire.txt"):
        (notes / path).unlink()
    assert index_folder(client, "shared", notes, allow_mass_delete=True).removed == 3
    assert chunks(client, "shared") == [ORIGINAL[0], ("sea.md", "Another sea")]


def test_unreadable_input_removes_nothing(client, notes, monkeypatch):
    options = {"chunk_size": 40, "source": "notes"}
    index_folder(client, "kept", notes, **options)
    with pytest.raises(TransferError, match="No such file"):
        index_folder(client, "kept", notes / "absent", **options)
    moved = notes.rename(notes.with_name("moved"))
    (moved / "sea.md").write_bytes(bytes(100))
    with pytest.raises(TransferError, match="cannot read sea.md"):
        index_folder(client, "kept", moved, skip_bad_files=False, **options)

    def scandir(path, original=os.scandir):  # Permissions do not stop root.
        if path == moved / "land":
            raise PermissionError(13, "Permission denied", path)
        return original(path)

    monkeypatch.setattr(os, "scandir", scandir)
    summary = index_folder(client, "kept", moved, **options)
    assert summary.skipped == 2 and summary.not_indexed["Permission denied"] == ["land/"]
    assert chunks(client, "kept") == ORIGINAL


def test_run_after_an_interruption_converges(tool, client, notes, provider, monkeypatch):
    arguments = ["import", "resumed", notes, "--chunk-size", 40, "--batch-size", 1]
    tool.ok(*arguments, "--model", "org/topics")
    before = (notes / "sea.md").read_text()
    (notes / "sea.md").write_text(
        "\n\n".join(f"# {n}\n\nA new section, number {n}." for n in "1234")
    )
    monkeypatch.setattr(provider, "poison", "number 4")
    monkeypatch.setattr(provider, "status", 401)
    assert "status 503" in tool.fails(*arguments, "--retry-seconds", 0)
    assert len(chunks(client, "resumed")) == 6
    (notes / "sea.md").write_text(before)
    assert tool.ok(*arguments)["removed"] == 3
    assert chunks(client, "resumed") == ORIGINAL


def numbered_notes(folder, count, word="Note"):
    return write_files(folder, {f"{n}.md": f"{word} number {n}." for n in range(count)})


def test_every_format_is_stored_with_its_position(tool, client, tmp_path):
    files = {
        "README": "Read me.",
        "a.html": "\n<h1>Pumps</h1>",
        "a.pdf": pdf([[], ["Valves"]]),
        "a.docx": word(lambda document: document.add_paragraph("Pipes")),
        "a.py": f"\n\nKEY = '{'AKIA' + 'A' * 16}'",
        "broken.pdf": "No PDF",
        "tool": bytes(100),
        "private.md": "Private",
        ".gitignore": "private.md",
    }
    summary = tool.ok("import", "formats", write_files(tmp_path / "in", files))
    assert [summary[key] for key in ("files", "skipped", "unsupported", "ignored")] == [5, 1, 1, 2]
    assert summary["redacted"] == ["a.py"] and summary["not_indexed"] == {
        "hidden": [".gitignore"],
        "not a valid PDF file": ["broken.pdf"],
        "ignored by Git": ["private.md"],
        "binary": ["tool"],
    }
    payloads = [point.payload for point in client.scroll("formats")[0]]
    assert {p["path"]: (p["text"], p.get("line"), p.get("page")) for p in payloads} == {
        "README": ("Read me.", 1, None),
        "a.html": ("Pumps", 2, None),
        "a.pdf": ("Valves", None, 2),
        "a.docx": ("Pipes", 1, None),
        "a.py": ("KEY = '[redacted]'", 3, None),
    }
    (tmp_path / "in/.gitignore").write_text("private.md\na.py")
    assert tool.ok("import", "formats", "in")["removed"] == 1
    assert tool.ok("import", "named", "in/broken.pdf", "in/a.pdf")["files"] == 1
    assert "no file could be indexed" in tool.fails("import", "named", "in/broken.pdf")


def test_whatever_is_left_out_is_marked(tool, client, tmp_path):
    nested = "".join(f"{'    ' * n}if {'x' * (200 if n == 0 else 1)}:\n" for n in range(5))
    files = {f"{n}.png": "" for n in range(12)}
    files["a.py"] = nested + f"{'    ' * 5}call()\n" * 100
    files["a.pdf"] = pdf([["Valves"], None, []])
    result = tool.run("import", "marked", write_files(tmp_path / "in", files))
    [summary] = result.summaries
    assert [paths[10:] for paths in summary["not_indexed"].values()] == [["… and 2 more"]]
    assert summary["textless_pages"] == {"a.pdf": [2]} and "may need OCR" in result.stderr
    sections = {point.payload.get("section") for point in client.scroll("marked")[0]}
    assert f"if {'x' * 97}… > if x > if x > …" in sections


def test_text_is_embedded_once_wherever_it_is(client, provider, tmp_path):
    first = numbered_notes(tmp_path / "first/old", 70).parent
    write_files(first, {"a.md": "Tides", "b.md": "Tides"})
    index_folder(client, "reused", first, model="org/topics")
    assert provider.inputs.count("Tides") == 1
    provider.inputs.clear()
    (first / "old").rename(first / "new")
    assert index_folder(client, "reused", first).removed == 70
    second = write_files(tmp_path / "second", {"c.md": "Tides"})
    assert index_folder(client, "reused", second).written == 1
    assert provider.inputs == []
    points = client.scroll("reused", limit=100, with_vectors=True)[0]
    assert len(points) == 73 and all(each.vector.keys() == {"dense"} for each in points)


def test_strict_mode_that_forbids_the_lookup_of_vectors(client, shared_server, notes, capsys):
    index_folder(client, "strict", notes, model="org/topics")
    limits = {"enabled": True, "condition_max_size": 1, "max_query_limit": 2}
    rest(shared_server, "PATCH", "/collections/strict", {"strict_mode_config": limits})
    assert index_folder(client, "strict", numbered_notes(notes, 3)).embedded == 3
    assert "strict mode prevents" in capsys.readouterr().err


def test_text_that_the_model_rejects_does_not_stop_the_run(client, notes, provider, monkeypatch):
    index_folder(client, "rejected", notes, model="org/topics")
    write_files(numbered_notes(notes, 5), {"land/fire.txt": "Too long"})
    monkeypatch.setattr(provider, "poison", "Too long")
    summary = index_folder(client, "rejected", notes)
    assert (summary.written, summary.skipped, summary.removed) == (5, 1, 0)
    [reason] = [why for why, paths in summary.not_indexed.items() if paths == ["land/fire.txt"]]
    assert "poisoned" in reason and ORIGINAL[0] in chunks(client, "rejected")

    monkeypatch.setattr(provider, "poison", "a")  # The model now rejects the simplest text too.
    with pytest.raises(TransferError, match="poisoned"):
        index_folder(client, "rejected", write_files(notes, {"land/fire.txt": "Lava"}))


@pytest.mark.parametrize("accident", ["unmounted", "emptied", "ignored", "replaced"])
def test_most_chunks_are_removed_only_on_request(tool, client, tmp_path, accident):
    tool.ok("import", accident, numbered_notes(tmp_path / "larger", 30, "Other"))
    folder = numbered_notes(tmp_path / "share", 12)
    tool.ok("import", accident, folder)
    before = chunks(client, accident)
    if accident == "emptied":
        write_files(folder, dict.fromkeys(os.listdir(folder), ""))
    elif accident == "ignored":
        write_files(folder, {".gitignore": "*"})
    else:
        shutil.rmtree(folder)
        folder.mkdir()
        numbered_notes(folder / "other", 20 * (accident == "replaced"), "Another")
    assert "--allow-mass-delete" in tool.fails("import", accident, folder)
    assert tool.ok("import", accident, folder, "--dry-run")["removed"] == 12
    assert chunks(client, accident) == before
    assert tool.ok("import", accident, folder, "--allow-mass-delete")["removed"] == 12


def test_small_collection_is_protected_but_may_be_rewritten(client, tmp_path):
    folder = numbered_notes(tmp_path / "small", 3)
    index_folder(client, "small", folder)
    assert index_folder(client, "small", numbered_notes(folder, 3, "Revised")).removed == 3
    with pytest.raises(TransferError, match="would remove 2 of the 3 chunks"):
        index_folder(client, "small", folder, include="0.md")


def test_dry_run_predicts_the_run_and_changes_nothing(tool, client, notes, provider):
    arguments = ["import", "dry", notes, "--model", "org/topics", "--exclude", "empty.md"]
    for expected in ("sea.md: would write 2 of", "sea.md: would remove 2 of"):
        before = client.collection_exists("dry") and chunks(client, "dry")
        provider.inputs.clear()
        preview = tool.run(*arguments, "--dry-run")
        assert expected in preview.stderr and provider.inputs == []
        assert before == (client.collection_exists("dry") and chunks(client, "dry"))
        assert preview.summaries == [tool.ok(*arguments)]
        if not before:
            (notes / "sea.md").rename(notes / "ocean.md")


def test_tenants_have_their_own_chunks(tool, client, notes):
    for tenant in ("acme", 7):
        assert tool.ok("import", "tenants", notes, "--tenant", tenant)["written"] == 3
    write_files(notes, {"sea.md": f"\n{ORIGINAL[2][1]}"})
    assert index_folder(client, "tenants", notes, tenant=7).removed == 1
    for tenant, lines in (("acme", [1, 1, 5]), (7, [1, 2])):
        points = client.scroll("tenants", shard_key_selector=tenant)[0]
        assert sorted(point.payload["line"] for point in points) == lines
    assert "has tenants" in tool.fails("import", "tenants", notes)
    tool.ok("import", "no_tenants", notes)
    assert "has no tenants" in tool.fails("import", "no_tenants", notes, "--tenant", "acme")


def test_key_that_is_bound_to_a_tenant_needs_no_option(make_server, run, notes):
    server = make_server("--api-key", "k" * 32).start()
    admin = QdrantClient(server.http_url, headers={"api-key": "k" * 32}, check_compatibility=False)
    index_folder(admin, "docs", notes, tenant="acme")
    key = run(
        *("admin", "keys", "create", "--name", "globex", "--write", "docs", "--tenant", "globex"),
        *("--server", server.grpc_address, "--api-key", "k" * 32, "--json"),
    )
    headers = {"api-key": json.loads(key.stdout)["secret"]}
    bound = QdrantClient(server.http_url, headers=headers, check_compatibility=False)
    assert index_folder(bound, "docs", notes).written == 3
    assert admin.count("docs").count == 6


def test_chunks_from_release_1_0_are_taken_over(client, shared_server, notes, provider):
    rest(shared_server, "PUT", "/collections/old", {"vectors": {"dense": {"model": "other"}}})
    index_folder(client, "old", write_files(notes.parent / "other", {"x.md": "X"}), model="other")
    points = []
    for path, text in [ORIGINAL[0], ("sea.md", (notes / "sea.md").read_text().strip())]:
        digest = hashlib.sha256(json.dumps(["other", text]).encode()).hexdigest()[:32]
        namespace = uuid.UUID("6f1d0c0e-5a0b-4c56-9d0e-7b3f2a81c4d9")
        point_id = str(uuid.uuid5(namespace, json.dumps([str(notes), path, digest])))
        payload = {"text": text, "source": str(notes), "path": path, "chunk": 0, "digest": digest}
        points.append(models.PointStruct(id=point_id, vector={"dense": [1] * 4}, payload=payload))
    client.upsert("old", points)
    provider.inputs.clear()
    index_folder(client, "old", notes)
    assert provider.inputs == [text for _, text in ORIGINAL[1:]]
    assert chunks(client, "old") == [*ORIGINAL, ("x.md", "X")]
    assert all("line" in point.payload for point in client.scroll("old")[0])


def test_a_collection_from_release_2_0_gains_file_names_and_metadata(
    client, shared_server, notes, provider, capsys
):
    index_folder(client, "v2", notes, model="other")
    [point] = [hit.id for hit in search(client, "v2", "volcano", mode="keyword")]
    client.delete_payload_index("v2", "path")
    client.delete_payload("v2", ["metadata"], models.Filter())
    client.set_payload("v2", {"metadata": {"owner": "Ada"}}, [point])
    provider.inputs.clear()
    for index_count_max, expected in ((2, []), (3, [point])):
        limits = {"enabled": True, "max_payload_index_count": index_count_max}
        rest(shared_server, "PATCH", "/collections/v2", {"strict_mode_config": limits})
        assert index_folder(client, "v2", notes).written == 0 and provider.inputs == []
        assert [hit.id for hit in search(client, "v2", "fire", mode="keyword")] == expected
        assert ("cannot be searched" in capsys.readouterr().err) == (not expected)
    metadata = client.retrieve("v2", [point])[0].payload["metadata"]
    assert metadata == {"owner": "Ada", "source": "land/fire.txt", "line": 1}
    assert [(hit.value, hit.count) for hit in client.facet("v2", "path").hits][0] == ("sea.md", 2)


def test_watch_follows_changes_and_outlasts_a_missing_folder(tool, client, notes):
    def is_stored(chunk):
        return client.collection_exists("watched") and chunk in chunks(client, "watched")

    with tool.start("import", "watched", notes, "--watch", stderr=subprocess.PIPE) as process:
        try:
            wait_until(lambda: is_stored(ORIGINAL[0]))
            away = notes.rename(notes.with_name("away"))
            assert any(b"cannot read" in line for line in process.stderr)
            notes.mkdir()
            assert any(b"--allow-mass-delete" in line for line in process.stderr)
            write_files(away, {"land/fire.txt": "Lava flows."}).rename(notes)
            wait_until(lambda: not is_stored(ORIGINAL[0]))
            assert chunks(client, "watched") == [("land/fire.txt", "Lava flows."), *ORIGINAL[1:]]
        finally:
            process.kill()


@pytest.mark.parametrize(
    ("files", "options", "kind"),
    [
        (["rows.jsonl", "README.md", "load.py", "paper.pdf"], [], "rows"),
        (["ignored.jsonl", "README.md"], [], "rows"),
        (["rows.jsonl", "a.md"], ["--exclude", "note"], "rows"),
        (["rows.jsonl", "a.md"], ["--exclude", "tests/"], "documents"),
        (["rows.jsonl", "a.md"], ["--include", "*.md"], "documents"),
        (["ignored.jsonl", "a.md"], [], "documents"),
        (["package.json", "a.js"], [], "documents"),
        (["rows.jsonl", *(f"{n}.py" for n in range(6))], [], None),
        (["rows.jsonl", *(f"{n}.md" for n in range(21))], [], "documents"),
        (["rows.jsonl", "README.md", *(f"{n}.py" for n in range(21))], [], "documents"),
        (["rows.jsonl", *(f"{n}.html" for n in range(21))], [], None),
    ],
)
def test_kind_of_a_mixed_folder(tool, tmp_path, files, options, kind):
    contents = dict.fromkeys(files, '{"vector": [1], "note": 1}') | {".gitignore": "ignored.*"}
    result = tool.run("import", "mixed", write_files(tmp_path, contents), "--dry-run", *options)
    assert (None if result.code else "documents" if result.summaries else "rows") == kind


def test_command_tells_rows_from_documents(tool, client, notes):
    write_jsonl(notes / "rows.jsonl", [{"vector": [1]}])
    assert "--as rows or --as documents" in tool.fails("import", "kinds", notes)
    arguments = ["import", "kinds", notes, "--as", "documents"]
    assert "--id does not apply to documents" in tool.fails(*arguments, "--id", "x")
    assert "unknown" in tool.fails(*arguments, "--model", "unknown")
    assert not client.collection_exists("kinds")
    assert tool.ok(*arguments)["files"] == 3
    assert tool.ok("import", "kinds_rows", notes, "--as", "rows")["written"] == 1


def test_text_column_is_embedded(tool, client, shared_server, stored_points, tmp_path):
    (tmp_path / "a.csv").write_text("id,body,year\n1,Tides and tides,2023\n2,,2024\n3,the,2025\n")
    (tmp_path / "b.csv").write_text("id,body,year\n4,1984,2026\n")
    assert "typo" in tool.fails("import", "column", "a.csv", "--text", "body", "--model", "typo")
    result = tool.run("import", "column", "a.csv", "--text", "body", "--model", "org/topics")
    assert result.code == 0 and "1 of 3 points have no vector" in result.stderr
    tool.ok("import", "column", "b.csv", "--text", "body", "--append")
    points = stored_points(shared_server, "column")
    assert points[1]["vector"]["dense"] == [1, 2, 0, 0] and "dense" in points[4]["vector"]
    assert points[4]["payload"] == {"body": "1984", "year": 2026}
    assert search(client, "column", "tide", mode="keyword")[0].payload["year"] == 2023

    tool.ok("export", "column", "out")
    tool.ok("import", "column_copy", "out")
    config = rest(shared_server, "GET", "/collections/column_copy")["config"]
    assert config["embedding_models"] == {"dense": "org/topics"}


def test_overlong_text_is_stored_without_its_embedding(tool, client, tmp_path):
    rows = [{"id": n, "org": "a", "body": "lava " * 2000 if n == 2 else "ice"} for n in range(1, 7)]
    arguments = ["import", "unembedded", write_jsonl(tmp_path / "in.jsonl", rows), "--text", "body"]
    summary = tool.ok(*arguments, "--model", "other", "--tenant", "org", "--batch-size", 4)
    assert (summary["written"], summary["unembedded"], summary["verified"]) == (6, 1, True)
    assert summary["first_unembedded"] == [f"{arguments[2]}, row 2"]
    assert "too large to process" in (tmp_path / "unembedded.unembedded.log").read_text()
    assert [hit.id for hit in search(client, "unembedded", "lava", mode="keyword")] == [2]
    assert len(search(client, "unembedded", "lava", mode="dense")) == 5


def test_import_of_rows_stops_if_the_model_rejects_all_texts(tool, provider, tmp_path, monkeypatch):
    write_jsonl(tmp_path / "in.jsonl", [{"id": 1, "body": "Glaciers"}])
    arguments = ["import", "all_rejected", "in.jsonl", "--text", "body", "--model", "other"]
    tool.ok(*arguments)
    write_jsonl(tmp_path / "in.jsonl", [{"id": 1, "body": "Lava"}])
    monkeypatch.setattr(provider, "poison", "a")
    monkeypatch.setattr(provider, "status", 400)
    assert "poisoned" in tool.fails(*arguments, "--append")


def test_overlong_text_is_reported_once_by_a_resumed_import(tool, tmp_path):
    rows = [{"body": "word " * (2000 if row in (2, 6) else row)} for row in range(1, 9)]
    rows[6]["body"] = 7
    arguments = ["import", "long", write_jsonl(tmp_path / "in.jsonl", rows), "--text", "body"]
    arguments += ["--model", "other", "--batch-size", 4]
    assert "row 7: " in tool.fails(*arguments)
    summary = tool.ok(*arguments, "--skip-bad-rows")
    assert (summary["written"], summary["skipped"], summary["unembedded"]) == (7, 1, 2)


@pytest.mark.parametrize("column", ["body", "doc.body [é]", "正文"])
def test_text_column_gets_a_text_index(tool, client, tmp_path, column):
    name = f"indexed_{len(column)}"
    rows = [{"id": 1, "org": org, column: f"Volcanoes of {org}"} for org in ("a", "b")]
    arguments = ["import", name, write_jsonl(tmp_path / "in.jsonl", rows), "--text", column]
    arguments += ["--tenant", "org"]
    assert "text index only" in tool.run(*arguments, "--dry-run").stderr
    assert not client.collection_exists(name)
    for flags in ([], ["--append"]):
        result = tool.run(*arguments, *flags)
        assert result.code == 0 and "no vector" not in result.stderr
    assert not client.get_collection(name).config.params.sparse_vectors
    [hit] = search(client, name, "volcanos", tenant="b")
    assert (hit.passage, hit.matches) == ("Volcanoes of b", [(0, 9)])


@pytest.mark.parametrize(("column", "flags"), [("body", ["--exclude", "body"]), ('a"b', [])])
def test_text_that_cannot_be_indexed_gets_a_bm25_vector(tool, client, tmp_path, column, flags):
    name = f"unindexed_{len(column)}"
    arguments = [write_jsonl(tmp_path / "in.jsonl", [{column: "Tides"}]), "--text", column, *flags]
    tool.ok("import", name, *arguments)
    assert [hit.payload for hit in search(client, name, "tide")] == [
        {} if flags else {column: "Tides"}
    ]
    client.create_collection(f"{name}_plain", {})
    message = tool.fails("import", f"{name}_plain", *arguments, "--append")
    assert "cannot have a text index" in message


def test_text_column_keeps_the_bm25_vector_of_a_collection(tool, client, shared_server, tmp_path):
    config = {"sparse_vectors": {"bm25": {"modifier": "idf"}}}
    rest(shared_server, "PUT", "/collections/rows_1_0", config)
    write_jsonl(tmp_path / "in.jsonl", [{"body": "Tides"}])
    tool.ok("import", "rows_1_0", "in.jsonl", "--text", "body", "--append")
    assert best(client, "rows_1_0", "bm25", "tide", "qdrant/bm25") == {"body": "Tides"}
    assert not client.get_collection("rows_1_0").payload_schema


def test_text_column_adds_an_index_but_never_replaces_one(tool, client, shared_server, tmp_path):
    def indexes():
        return rest(shared_server, "GET", "/collections/hybrid")["payload_schema"]

    def set_index(schema):
        body = {"field_name": "body", "field_schema": schema}
        rest(shared_server, "PUT", "/collections/hybrid/index?wait=true", body)

    write_jsonl(tmp_path / "in.jsonl", [{"id": 1, "embedding": [0.1, 2], "body": "Tides"}])
    tool.ok("import", "hybrid", "in.jsonl")
    arguments = ["import", "hybrid", "in.jsonl", "--text", "body"]
    assert "--append" in tool.fails(*arguments) and not indexes()
    tool.ok(*arguments, "--append")
    assert search(client, "hybrid", "tide")[0].matches == [(0, 5)]

    set_index({"type": "text", "scoring": True, "tokenizer": "word"})
    tool.ok(*arguments, "--append")
    assert indexes()["body"]["params"]["tokenizer"] == "word"
    set_index("keyword")
    assert "Delete that index" in tool.fails(*arguments, "--append")


def test_sync_writes_only_changed_rows_and_deletes_missing_ones(tool, client, provider, tmp_path):
    rows = [{"id": n, "text": f"tides {n}", "price": n} for n in range(10)]

    def command(*options):
        write_jsonl(tmp_path / "rows.jsonl", rows)
        return "import", "synced", "rows.jsonl", "--text", "text", "--sync", *options

    assert tool.ok(*command("--model", "org/topics"))["written"] == 10
    provider.inputs.clear()
    rows[0]["text"], rows[1]["price"], rows[9] = "glaciers", 100, {"id": "new", "text": "volcanoes"}
    summary = tool.ok(*command())
    assert (summary["written"], summary["unchanged"], summary["deleted"]) == (3, 7, 1)
    assert sorted(provider.inputs) == ["glaciers", "volcanoes"]
    stored = [{"id": point.id} | point.payload for point in client.scroll("synced", limit=99)[0]]
    assert stored == rows

    del rows[4:]
    assert "lacks 6 of the 10 points" in tool.fails(*command())
    dry_run = tool.run(*command("--allow-mass-delete", "--dry-run"))
    assert "would delete 6 points" in dry_run.stderr
    assert tool.ok(*command("--allow-mass-delete"))["deleted"] == 6


def test_sync_numbers_rows_without_ids_and_starts_again_after_a_failure(tool, tmp_path):
    def command(*prices):
        write_jsonl(tmp_path / "rows.jsonl", [{"v": [1, price]} for price in prices])
        return "import", "numbered", "rows.jsonl", "--vector", "v", "--sync", "--batch-size", 1

    tool.ok(*command(1, 2, 3))
    tool.fails(*command(1, 5, "three"))
    assert tool.ok(*command(1, 5, 4))["written"] in (1, 2)


def test_model_command_changes_a_folder_that_stays_in_step(tool, client, notes, provider):
    index_folder(client, "changing", notes, model="org/topics", chunk_size=40)
    assert tool.ok("model", "changing", "other", "--dry-run") == {"texts_count": 3}
    assert tool.ok("model", "changing", "other")["model"] == "other"
    provider.inputs.clear()
    (notes / "land/fire.txt").rename(notes / "lava.txt")
    assert index_folder(client, "changing", notes, chunk_size=40).unchanged == 2
    assert provider.inputs == []
    assert best(client, "changing", "dense", "volcanoes", "other")["path"] == "lava.txt"


def test_copies_keep_derived_vectors_and_their_source(tool, client, notes, provider, shared_server):
    index_folder(client, "exported", notes, model="org/topics", chunk_size=40)
    provider.inputs.clear()
    tool.ok("export", "exported", "copy")
    tool.ok("import", "imported", "copy")
    tool.ok("import", "imported", "copy", "--sync")
    tool.ok("migrate", shared_server.http_url, "exported", "--rename", "migrated")
    assert provider.inputs == []
    for copy in ("imported", "migrated"):
        status = tool.ok("model", copy)
        assert (status["source"], status["embedded_count"]) == (["context", "text"], 3)
