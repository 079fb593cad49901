"""Data directories written by earlier versions must still open, with all their data.

Each archive in this directory is named after the commit or version that wrote it. See
upgrade_workload.py for what the archives contain and how to add one. Never regenerate an archive to
make this test pass: a failure means that existing deployments cannot upgrade.

The archives include index checkpoints with HNSW graphs. The server loads these graphs and inserts
new points into them. However, the collections are so small that searches use brute force instead of
the graphs, so this test does not check the graphs' recall.
"""

import math
import pathlib
import tarfile

import pytest
from upgrade_workload import Workload, doc, note, request

ARCHIVES = sorted(pathlib.Path(__file__).parent.glob("*.tar.xz"))
assert ARCHIVES, "no archived data directories found"


def dot(a, b):
    return sum(x * y for x, y in zip(a, b))


def cosine(a, b):
    return dot(a, b) / (math.hypot(*a) * math.hypot(*b))


def manhattan(a, b):
    return sum(abs(x - y) for x, y in zip(a, b))


def max_sim(query, vectors):
    return sum(max(dot(row, vector) for vector in vectors) for row in query)


def scroll(server, collection, condition=None):
    """Returns all matching points by id, in the same form as `Workload.points`."""
    points = {}
    body = {"limit": 100, "with_payload": True, "with_vector": True, "filter": condition}
    while True:
        page = request(server, "POST", f"/collections/{collection}/points/scroll", body)
        for point in page["points"]:
            assert point["id"] not in points
            points[point["id"]] = {key: point[key] for key in ("id", "vector", "payload")}
        if page["next_page_offset"] is None:
            return points
        body["offset"] = page["next_page_offset"]


def search(server, collection, **body):
    return request(server, "POST", f"/collections/{collection}/points/query", body)["points"]


def check_catalog(server, model):
    collections = request(server, "GET", "/collections")["collections"]
    assert {collection["name"] for collection in collections} == set(model.points)
    aliases = request(server, "GET", "/aliases")["aliases"]
    assert {alias["alias_name"]: alias["collection_name"] for alias in aliases} == model.aliases

    docs = request(server, "GET", "/collections/docs")
    assert docs["config"]["metadata"] == model.metadata
    assert docs["config"]["hnsw_config"]["m"] == 4
    params = docs["config"]["params"]
    assert params["shard_number"] == 2
    assert params["vectors"]["text"]["on_disk"] is True
    assert params["sparse_vectors"]["words"]["modifier"] == "idf"
    indexes = {field: index["data_type"] for field, index in docs["payload_schema"].items()}
    assert indexes == model.payload_indexes

    # The collection's strict mode setting, which caps a query's `limit`, is still enforced.
    query = note(0)["vector"]
    assert search(server, "notes", query=query, limit=model.query_limit)
    body = {"query": query, "limit": model.query_limit + 1}
    assert server.http("POST", "/collections/notes/points/query", body)[0] == 400


def with_normalized_vectors(points):
    """Normalizes each point's "text" vector, because the REST API normalizes cosine vectors."""

    def convert(point):
        if not isinstance(point["vector"], dict) or "text" not in point["vector"]:
            return point
        text = point["vector"]["text"]
        unit = pytest.approx([value / math.hypot(*text) for value in text], rel=1e-6)
        return point | {"vector": point["vector"] | {"text": unit}}

    return {key: convert(point) for key, point in points.items()}


def check_points(server, model):
    for collection, points in model.points.items():
        assert scroll(server, collection) == with_normalized_vectors(points)
    for alias, collection in model.aliases.items():
        assert scroll(server, alias) == with_normalized_vectors(model.points[collection])


def check_filters(server, model):
    for condition, matches in [
        ({"key": "color", "match": {"value": "red"}}, lambda p: p.get("color") == "red"),
        ({"key": "title", "match": {"text": "SHOES"}}, lambda p: "shoes" in p.get("title", "")),
        ({"key": "number", "range": {"gte": 280}}, lambda p: p.get("number", 0) >= 280),
    ]:
        expected = {key for key, point in model.docs.items() if matches(point["payload"])}
        assert set(scroll(server, "docs", {"must": [condition]})) == expected, condition

    id_sets = request(server, "GET", "/collections/docs/id-sets")["id_sets"]
    sizes = {name: len(members) for name, members in model.id_sets.items()}
    assert {id_set["name"]: id_set["count"] for id_set in id_sets} == sizes
    for name, members in model.id_sets.items():
        found = scroll(server, "docs", {"must": [{"has_id_set": name}]})
        assert set(found) == members & set(model.docs), name


def check_ranking(hits, scores, descending):
    """Checks that `hits` are the ten best of `scores`. Ties may be in any order."""
    found = [hit["score"] for hit in hits]
    assert found == pytest.approx(sorted(scores.values(), reverse=descending)[:10], abs=1e-4)
    assert found == pytest.approx([scores[hit["id"]] for hit in hits], abs=1e-4)


def check_searches(server, model):
    def vectors(name):
        return {key: p["vector"][name] for key, p in model.docs.items() if name in p["vector"]}

    for name, score in [("image", math.dist), ("text", cosine), ("tokens", max_sim)]:
        query = doc(1000)["vector"][name]
        scores = {key: score(query, vector) for key, vector in vectors(name).items()}
        hits = search(server, "docs", query=query, using=name, limit=10)
        check_ranking(hits, scores, descending=name != "image")

    query = note(1000)["vector"]
    scores = {key: manhattan(query, p["vector"]) for key, p in model.points["notes"].items()}
    check_ranking(search(server, "notes", query=query, limit=10), scores, descending=False)

    hits = search(server, "docs", query={"indices": [4], "values": [1]}, using="words", limit=100)
    expected = {key for key, vector in vectors("words").items() if 4 in vector["indices"]}
    assert {hit["id"] for hit in hits} == expected


def check(server, model):
    check_catalog(server, model)
    check_points(server, model)
    check_filters(server, model)
    check_searches(server, model)
    # A shard that cannot read its index checkpoint rebuilds the index, so the checks above would
    # still pass. Detect that case by the logged warning, which contains the shard's directory.
    assert str(server.data_dir.resolve() / "shards") not in server.log()


@pytest.mark.parametrize("archive", ARCHIVES, ids=lambda path: path.name.removesuffix(".tar.xz"))
def test_data_directory_from_earlier_version_opens(archive, make_server, tmp_path):
    with tarfile.open(archive) as tar:
        tar.extraction_filter = getattr(tarfile, "data_filter", None)  # Added in Python 3.11.4.
        tar.extractall(tmp_path)
    # Replay the archived workload in memory, without a server, to compute the expected data.
    model = Workload()
    model.before_restart()
    model.before_crash()

    server = make_server("--log-level", "warn", data_dir=tmp_path / "data").start()
    check(server, model)

    model.server = server
    model.after_upgrade()
    check(server, model)

    # Crash the server, so that it recovers from a Raft log with entries from both versions.
    server.kill9()
    check(server.start(), model)

    assert server.stop() == 0
    check(server.start(), model)
