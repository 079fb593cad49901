"""Uses qdrant-client to send requests that are typical of applications built for Qdrant.

The first three tests imitate the open-source applications Open WebUI, Dify and Roo Code.
"""

import gzip
import json
import uuid

import httpx
import numpy as np
import pytest
from qdrant_client import QdrantClient, models
from qdrant_client.http.exceptions import UnexpectedResponse

COSINE = models.VectorParams(size=2, distance=models.Distance.COSINE)


@pytest.fixture(scope="module")
def client(shared_server):
    opened = QdrantClient(url=shared_server.http_url, timeout=60)
    yield opened
    opened.close()


def point(number, vector, **payload):
    return models.PointStruct(id=str(uuid.UUID(int=number)), vector=vector, payload=payload)


def int_ids(points):
    """Returns the points' UUIDs as integers."""
    return [uuid.UUID(each.id).int for each in points]


def equals(key, value):
    return models.FieldCondition(key=key, match=models.MatchValue(value=value))


def test_open_webui(client):
    name = "open-webui_knowledge"
    assert not client.collection_exists(name)
    client.create_collection(name, COSINE, hnsw_config=models.HnswConfigDiff(m=0, payload_m=16))
    schema = models.KeywordIndexParams(type="keyword", is_tenant=True, on_disk=False)
    client.create_payload_index(name, "tenant_id", schema)
    client.create_payload_index(name, "metadata.hash", "keyword")
    client.upload_points(name, [point(n, [1, n], tenant_id="ab"[n % 2]) for n in range(6)])

    tenant = models.Filter(must=[equals("tenant_id", "a")], should=[])
    assert int_ids(client.query_points(name, [0, 1], query_filter=tenant).points) == [4, 2, 0]
    assert int_ids(client.scroll(name, tenant, limit=999_999_999)[0]) == [0, 2, 4]
    chosen = models.HasIdCondition(has_id=[str(uuid.UUID(int=n)) for n in (0, 1)])
    client.delete(name, models.FilterSelector(filter=models.Filter(must=[*tenant.must, chosen])))
    assert client.count(name).count == 5
    client.delete(name, models.FilterSelector(filter=tenant))
    assert client.count(name).count == 3
    hnsw = client.get_collection(name).config.hnsw_config
    assert (hnsw.m, hnsw.payload_m) == (0, 16)


def test_dify(client):
    name = "Vector_index_1_Node"
    hnsw = {"m": 0, "payload_m": 16, "ef_construct": 100, "full_scan_threshold": 10_000}
    hnsw |= {"max_indexing_threads": 0, "on_disk": False}
    client.create_collection(
        name, COSINE, hnsw_config=hnsw, replication_factor=1, write_consistency_factor=1, timeout=20
    )
    client.create_payload_index(name, "group_id", "keyword")
    text = models.TextIndexParams(
        type="text", tokenizer="multilingual", min_token_len=2, max_token_len=20, lowercase=True
    )
    client.create_payload_index(name, "page_content", text)
    contents = ["Red shoes", "向量数据库很快"]
    client.upsert(
        name, [point(n, [3, 4 * n], group_id="g", page_content=contents[n]) for n in (0, 1)]
    )

    group = models.Filter(must=[equals("group_id", "g")])
    hits = client.query_points(name, [3, 4], query_filter=group, with_vectors=True).points
    assert [hit.vector for hit in hits] == [[0.6, 0.8], [1, 0]]
    for word, expected in [("SHOES", [0]), ("数据库", [1]), ("a", [])]:
        words = models.FieldCondition(key="page_content", match=models.MatchText(text=word))
        assert int_ids(client.scroll(name, models.Filter(must=[words]))[0]) == expected
    assert client.get_collection(name).config.hnsw_config.model_dump(exclude_none=True) == hnsw

    no_ids = models.FieldCondition(key="metadata.doc_id", match=models.MatchAny(any=[]))
    client.delete(name, models.Filter(must=[no_ids]))
    assert client.count(name).count == 2
    with pytest.raises(UnexpectedResponse, match="404"):
        client.delete("Vector_index_2_Node", group)


def test_roo_code(client):
    name = "ws-0123456789abcdef"
    vectors = models.VectorParams(size=2, distance="Cosine", on_disk=True)
    client.create_collection(
        name, vectors, hnsw_config={"m": 64, "ef_construct": 512, "on_disk": True}
    )
    for field in ("type", "pathSegments.0"):
        client.create_payload_index(name, field, "keyword")
    client.upsert(name, [point(0, [0, 0], type="metadata", indexing_complete=False)])
    client.upsert(name, [point(n, [3 - 2 * n, 0], pathSegments={"0": "src"}) for n in (1, 2)])

    hits = client.query_points(name, [1, 0], with_vectors=True).points
    assert [(hit.score, hit.vector) for hit in hits] == [(1, [1, 0]), (0, [0, 0]), (-1, [-1, 0])]
    assert [hit.score for hit in client.query_points(name, [0, 0]).points] == [0, 0, 0]
    code = models.Filter(
        must=[equals("pathSegments.0", "src")], must_not=[equals("type", "metadata")]
    )
    assert int_ids(
        client.query_points(name, [1, 0], query_filter=code, score_threshold=0.4).points
    ) == [1]

    files = [[equals("pathSegments.0", part)] for part in [*map(str, range(5000)), "src"]]
    client.delete(name, models.Filter(should=[models.Filter(must=file) for file in files]))
    assert int_ids(client.scroll(name)[0]) == [0]
    client.delete(name, models.Filter(must=[]))
    assert client.count(name).count == 0


def test_payload_only_collection(client):
    client.create_collection("records", vectors_config={})
    client.upsert("records", [point(n, {}, kind=n % 2) for n in range(4)])
    assert int_ids(client.scroll("records", models.Filter(must=[equals("kind", 1)]))[0]) == [1, 3]
    assert client.get_collection("records").config.params.vectors == {}


def test_vectors_are_rounded_to_their_datatype(client):
    values = [0.1, -3.7, 2049, 300.5, 3e-8, 1e-5, 65_519, 7.9]
    vectors = {
        name: models.VectorParams(size=len(values), distance="Dot", datatype=name)
        for name in ("float16", "uint8")
    }
    client.create_collection("datatypes", vectors)
    client.upsert("datatypes", [point(1, dict.fromkeys(vectors, values))])
    (record,), _ = client.scroll("datatypes", with_vectors=True)
    assert np.array_equal(np.float32(record.vector["float16"]), np.float16(values))
    assert record.vector["uint8"] == [0, 0, 255, 255, 0, 0, 255, 7]
    assert client.get_collection("datatypes").config.params.vectors == vectors


def test_strict_mode_limits_point_count_and_sparse_length(client):
    limits = {"enabled": True, "max_points_count": 2, "sparse_config": {"s": {"max_length": 1}}}
    client.create_collection(
        "quota", {}, sparse_vectors_config={"s": {}}, strict_mode_config=limits
    )

    def upsert(number, length=1):
        vector = models.SparseVector(indices=list(range(length)), values=[1] * length)
        client.upsert("quota", [point(number, {"s": vector})])

    with pytest.raises(UnexpectedResponse, match="strict mode allows 1"):
        upsert(0, length=2)
    upsert(0)
    upsert(1)
    with pytest.raises(UnexpectedResponse, match="max_points_count"):
        upsert(2)
    client.delete("quota", [str(uuid.UUID(int=0))])
    upsert(2)


def test_compressed_bodies(client, shared_server):
    client.create_collection("compressed", {})
    url = f"{shared_server.http_url}/collections/compressed/points"

    def put(body):
        headers = {"Content-Type": "application/json", "Content-Encoding": "gzip"}
        return httpx.put(
            url, content=body, headers=headers, trust_env=False, timeout=60
        ).status_code

    payload = {"text": "word " * 20_000}
    body = gzip.compress(
        json.dumps({"points": [{"id": 1, "vector": {}, "payload": payload}]}).encode()
    )
    assert put(body) == 200
    assert put(body[:-5]) == 400
    assert put(gzip.compress(b" " * (65 << 20), compresslevel=1)) == 413
    for accepted, used in [("br, gzip;q=0.5", "gzip"), ("gzip; q=0", None), ("identity", None)]:
        response = httpx.get(f"{url}/1", headers={"Accept-Encoding": accepted}, trust_env=False)
        assert response.headers.get("Content-Encoding") == used
        assert response.json()["result"]["payload"] == payload


def test_telemetry(client):
    client.create_collection("counted", COSINE)
    telemetry = client.http.service_api.telemetry(details_level=1).result
    assert telemetry.app.name == "vectron"
    assert telemetry.collections.number_of_collections == len(client.get_collections().collections)


def test_older_clients_may_send_what_qdrant_ignores_or_has_renamed(shared_server):
    path = "/collections/older"
    body = {"vectors": {"size": 2, "distance": "Dot"}, "name": "older", "wait": True}
    body["optimizer_config"] = {"indexing_threshold_kb": 7}
    shared_server.call("PUT", path + "?wait=true", body)
    change = {"optimizer_config": {"memmap_threshold_kb": 8}, "quantization": "Disabled"}
    shared_server.call("PATCH", path + "?wait=true", change)
    config = shared_server.call("GET", path + "?wait=true&consistency=all")["config"]
    optimizer = config["optimizer_config"]
    assert (optimizer["indexing_threshold"], optimizer["memmap_threshold"]) == (7, 8)
    assert config["quantization"] == "Disabled"
    shared_server.call(
        "PUT",
        path + "/points",
        {"points": [{"id": 1, "vector": [1, 0]}], "wait": True, "ordering": "weak"},
    )
    shared_server.call(
        "POST", path + "/points/search?wait=true", {"vector": [1, 0], "limit": 1, "wait": 1}
    )
    assert shared_server.http("POST", path + "/points/count", {"name": "other"})[0] == 400
    assert shared_server.http("PATCH", path, {"hnsw_config": {"wait": True}})[0] == 400
    shared_server.call("DELETE", path + "?wait=true")
