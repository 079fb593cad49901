"""This build reads the data directories and backups of all releases. See release_fixture.py."""

import contextlib
import math
import re
import shutil
import subprocess
import sys

import pytest
import release_fixture as fixture
from fake_provider import FakeProvider, embedding

from vectron_tools import ROOT, vectron_process
from vectron_tools.polling import wait_until

ARCHIVES = sorted(fixture.FIXTURES.glob("*.tar.xz"))
PRODUCTS = "/collections/shop"  # An alias.
FAQ = "/collections/faq"
since_2_1 = pytest.mark.parametrize("archive", ARCHIVES[2:], ids=lambda path: path.name)


def test_each_release_with_new_formats_has_a_fixture():
    assert [path.name for path in ARCHIVES[:3]] == ["1.0.0.tar.xz", "2.0.0.tar.xz", "2.1.0.tar.xz"]


@pytest.fixture(scope="module", params=ARCHIVES, ids=lambda path: path.name)
def archive(request):
    return request.param


@pytest.fixture(scope="module", params=["data directory", "backup"])
def source(request):
    return request.param


@contextlib.contextmanager
def serve(archive, source, binary, root, env):
    """A server with the fixture's contents. `has_changes` is false if they are from the backup."""
    shutil.unpack_archive(archive, root)
    has_changes = source == "data directory"
    directory = root / ("data" if has_changes else "new")
    with (
        contextlib.closing(FakeProvider()) as provider,
        vectron_process.Server(
            binary,
            directory,
            root / "log",
            fixture.flags(root, provider),
            fixture.ENVIRONMENT | env,
        ) as server,
    ):
        server.provider = provider
        server.start()
        if not has_changes:
            server.call("POST", "/backups/fixture/verify?wait=true", {})
            server.call("POST", "/backups/fixture/restore?wait=true", {"api_keys": True})
        server.has_changes, server.secret = has_changes, (root / "secret").read_text()
        yield server


@pytest.fixture(scope="module")
def server(archive, source, binary, tmp_path_factory):
    with serve(archive, source, binary, tmp_path_factory.mktemp("release"), {}) as server:
        yield server


def query(server, path, **body):
    return [hit["id"] for hit in server.call("POST", f"{path}/points/query", body)["points"]]


def test_points_are_intact(server):
    page = server.call("POST", f"{PRODUCTS}/points/scroll", {"limit": 500, "with_vector": True})
    points = {
        p["id"]: {name: p[name] for name in ("id", "vector", "payload")} for p in page["points"]
    }
    assert points == fixture.products(server.has_changes)
    server.client("admin", "verify")


def test_a_node_that_is_held_back_does_not_convert_its_directory(run, tmp_path):
    shutil.unpack_archive(fixture.FIXTURES / "1.0.0.tar.xz", tmp_path)
    before = (tmp_path / "data/FORMAT").read_text()
    refused = run("serve", "--data-dir", tmp_path / "data", "--cluster-version-max=1")
    assert refused.returncode == 4 and "without a way back" in refused.stderr
    assert (tmp_path / "data/FORMAT").read_text() == before


def test_the_preview_of_a_salvage_does_not_convert_the_directory(run, tmp_path):
    shutil.unpack_archive(fixture.FIXTURES / "1.0.0.tar.xz", tmp_path)
    before = (tmp_path / "data/FORMAT").read_text()
    assert "Nothing needs" in run("admin", "salvage", "--data-dir", tmp_path / "data").stdout
    assert (tmp_path / "data/FORMAT").read_text() == before


def test_an_export_does_not_convert_the_directory(binary, tmp_path, monkeypatch):
    shutil.unpack_archive(fixture.FIXTURES / "1.0.0.tar.xz", tmp_path)
    before = (tmp_path / "data/FORMAT").read_text()
    monkeypatch.setenv("VECTRON_BINARY", str(binary))
    arguments = ["shop", tmp_path / "export", "--format=jsonl", "--data-dir", tmp_path / "data"]
    command = [sys.executable, "-m", "vectron", "export", *arguments]
    subprocess.run(command, check=True, cwd=ROOT / "python", timeout=120)
    lines = (tmp_path / "export/points-00000.jsonl").read_text().splitlines()
    assert len(lines) == len(fixture.products(True))
    assert (tmp_path / "data/FORMAT").read_text() == before


def test_no_graph_had_to_be_rebuilt(server):
    """A rebuild would hide an unreadable checkpoint, and is slow for a large shard."""
    assert "rebuilding the index" not in server.log()


@pytest.mark.parametrize("field", ["image", "small"])
def test_dense_indexes_find_the_nearest_points(server, field):
    points = fixture.products(server.has_changes)
    for number in range(5000, 5010):
        vector = fixture.image(number)
        nearest = min(points, key=lambda id: math.dist(points[id]["vector"][field], vector))
        assert query(server, PRODUCTS, query=vector, using=field, limit=10)[0] == nearest


def test_the_stored_graphs_are_searched(archive, source, binary, tmp_path):
    with serve(archive, source, binary, tmp_path, vectron_process.SMALL_THRESHOLDS) as server:
        assert "coverage mark: graph_loaded_from_checkpoint" in server.log()
        points = fixture.products(server.has_changes)
        for field in ("image", "small"):
            found_count = 0
            for vector in map(fixture.image, range(5000, 5020)):
                body = {"query": vector, "using": field, "limit": 5, "params": {"hnsw_ef": 16}}
                assert server.plans("shop", **body) == {"hnsw"}
                distances = {id: math.dist(p["vector"][field], vector) for id, p in points.items()}
                bound = sorted(distances.values())[4]
                found_count += sum(distances[id] <= bound for id in query(server, PRODUCTS, **body))
            assert found_count >= 95
        test_no_graph_had_to_be_rebuilt(server)


@pytest.mark.parametrize("archive", ARCHIVES[1:], ids=lambda path: path.name)
def test_what_2_0_added_is_read_and_not_built_again(archive, source, binary, tmp_path):
    path = "/collections/articles"
    with serve(archive, source, binary, tmp_path, vectron_process.SMALL_THRESHOLDS) as server:
        points = {point["id"]: point for point in fixture.articles(server.has_changes)}
        even = {"must": [{"key": "even", "match": {"value": True}}]}
        for number in (4, 700, 1499):
            vector = points[number]["vector"]
            assert query(server, path, query=vector, limit=1) == [number]
            assert server.plans("articles", query=vector) == {"ivf"}
        assert set(query(server, path, filter=even, limit=1000)) == {
            n for n in points if n % 2 == 0
        }
        for number, text in enumerate(("http header", "数据库", '"running shoes"')):
            assert query(server, path, query={"text": text}, using="body") == [number]
        assert server.call("GET", path)["config"]["hnsw_config"]["recall"] == pytest.approx(0.99)
        assert server.call("GET", "/collections/offices/shards")["shard_keys"] == [{"key": 12}]
        log = server.log()
        if server.has_changes or archive != ARCHIVES[1]:  # A backup of 2.0 lacks these indexes.
            assert "ivf_loaded_from_files" in log and "postings_loaded_from_file" in log
        assert not re.search("building .* again", log)


def check_questions(server, path, with_changes, model):
    page = server.call("POST", f"{path}/points/scroll", {"with_vector": True})
    assert {point["id"]: (point["payload"], point["vector"]) for point in page["points"]} == {
        id: (payload, embedding(f"Q: {payload['text']}", model))
        for id, payload in fixture.questions(with_changes).items()
    }


@since_2_1
def test_narrow_codes_and_derived_vectors(archive, source, binary, tmp_path):
    with serve(archive, source, binary, tmp_path, vectron_process.SMALL_THRESHOLDS) as server:
        # Scores without rescoring come from the stored codes alone.
        params = {"quantization": {"rescore": False}}
        for number in range(0, fixture.PASSAGE_COUNT, 20):
            body = {"query": fixture.passage(number), "limit": 1, "params": params}
            assert query(server, "/collections/passages", **body) == [number]
        assert server.plans("passages", **body) == {"hnsw"}
        assert fixture.code_bits(server) < 8
        assert "quantizer_trained" not in server.log()

        check_questions(server, FAQ, server.has_changes, "old")
        for key, text, ids in ("text", "C++", [0]), ("files[].name", "read_file1", [1]):
            condition = {"must": [{"key": key, "match": {"text": text}}]}
            assert query(server, FAQ, filter=condition) == ids

        # The stored hashes of the texts spare the provider, and both models' vectors are there.
        server.call("PUT", f"{FAQ}/points", fixture.upsert_questions([0, 1], False))
        assert fixture.alternate(server)["state"] == "held"
        server.call("POST", f"{FAQ}/model/switch", {})
        wait_until(lambda: server.call("GET", FAQ)["derived_vectors"][""]["model"] == "new")
        check_questions(server, FAQ, server.has_changes, "new")
        assert not [text for text in server.provider.embedded if text.startswith("Q:")]
        test_no_graph_had_to_be_rebuilt(server)


@since_2_1
def test_cursor_standby_dropped_clone_and_encrypted_backup(archive, binary, run, tmp_path):
    with serve(archive, "data directory", binary, tmp_path, {}) as server:
        cursor = (tmp_path / "cursor").read_text()
        page = server.call("POST", f"{FAQ}/changes", {"cursor": cursor})
        changed = fixture.questions(True)
        changes = {point["id"]: point.get("payload") for point in page["points"]}
        assert changes == {2: changed[2], 3: None, 4: changed[4]}

        with vectron_process.Server(
            binary, tmp_path / "standby", tmp_path / "standby.log", server.args, server.env
        ) as standby:
            check_questions(standby.start(), FAQ, False, "old")
            refusal = standby.http("POST", f"{FAQ}/points/delete", {"points": [0]})[1]["status"]
            assert refusal["reason"] == "READ_ONLY"
            mirror = standby.admin("collections")["collections"][0]["id"]
            fixture.follow(standby, server)  # The primary has another port now.
            wait_until(lambda: 4 in query(standby, FAQ), "the changes")
            wait_until(lambda: 3 not in query(standby, FAQ), "the changes")
            check_questions(standby, FAQ, True, "old")
            assert standby.admin("collections")["collections"][0]["id"] == mirror, "a new copy"

        server.call("POST", "/collections/retired/undelete", {})
        check_questions(server, "/collections/retired", False, "old")

        body = {"collection": "faq", "new_name": "decrypted"}
        server.call("POST", "/backups/fixture/restore?wait=true&target=encrypted", body)
        check_questions(server, "/collections/decrypted", False, "old")

    refused = run("serve", "--data-dir", tmp_path / "data", "--cluster-version-max=2")
    assert refused.returncode == 4 and "the cluster is at version" in refused.stderr


def test_other_vector_indexes(server):
    wanted = [fixture.product_id(260)]
    assert query(server, PRODUCTS, query=[4, 1, 7], using="bytes", limit=1) == wanted
    assert query(server, PRODUCTS, query={"indices": [270], "values": [1]}, using="tags") == wanted


@pytest.mark.parametrize(
    ("key", "condition", "matches"),
    [
        ("color", {"match": {"value": "red"}}, lambda color: color == "red"),
        ("stock", {"range": {"lt": 30}}, lambda stock: stock < 30),
        ("title", {"match": {"text": "shoes"}}, lambda title: "shoes" in title),
        ("added", {"range": {"lte": "2026-01-02T00:00:00Z"}}, lambda day: day < "2026-01-03"),
    ],
)
def test_filters(server, key, condition, matches):
    points = fixture.products(server.has_changes)
    expected = {
        id for id, p in points.items() if key in p["payload"] and matches(p["payload"][key])
    }
    assert (
        set(query(server, PRODUCTS, filter={"must": [{"key": key, **condition}]}, limit=500))
        == expected
    )


def test_settings_and_id_sets(server):
    info = server.call("GET", PRODUCTS)
    assert {
        name: i["data_type"] for name, i in info["payload_schema"].items()
    } == fixture.PAYLOAD_INDEXES
    assert info["config"]["metadata"] == {"owner": "shop"}
    assert info["config"]["params"]["shard_number"] == 2
    assert server.http("POST", f"{PRODUCTS}/points/query", {"limit": 501})[0] == 400
    favorites = query(server, PRODUCTS, filter={"must": [{"has_id_set": "favorites"}]})
    assert set(favorites) == set(fixture.favorites(server.has_changes))


def test_tenants_keep_their_text_quota_and_expiry(server):
    path = "/collections/notes"
    tenants = {
        t["name"]: t["points_count"] for t in server.call("GET", f"{path}/tenants")["tenants"]
    }
    assert tenants == {"acme": 3, "7": 3} | ({} if server.has_changes else {"globex": 3})
    # The stored terms match only if this build stems and hashes words in the same way.
    text = {"text": "runs test2", "model": "qdrant/bm25"}
    hits = query(server, path, shard_key="acme", query=text, using="words")
    assert len(hits) == 3 and hits[0] == 2
    body = {"shard_key": "acme", "points": [fixture.note("acme", 3)]}
    assert server.http("PUT", f"{path}/points", body)[1]["status"]["reason"] == "QUOTA_EXCEEDED"
    assert server.call("GET", path)["config"]["expiry"]["ttl_seconds"] == fixture.NOTE_TTL_SECONDS


def test_a_named_key_keeps_its_permissions(server, monkeypatch):
    monkeypatch.setattr(server, "env", {"VECTRON_API_KEY": server.secret})
    points = server.call("POST", "/collections/notes/points/scroll", {})["points"]
    assert [point["payload"]["owner"] for point in points] == ["acme"] * 3
    assert server.http("GET", PRODUCTS)[0] == 403


def test_writes_continue_and_survive_a_restart(server):
    """Points are routed as before, so that rewriting one cannot create a second copy."""
    points = fixture.products(server.has_changes)
    server.call("PUT", f"{PRODUCTS}/points", {"points": list(points.values())})
    server.restart()
    test_points_are_intact(server)
    assert server.call("POST", f"{PRODUCTS}/points/count", {})["count"] == len(points)
