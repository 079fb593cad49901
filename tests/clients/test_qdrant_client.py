"""Tests the unmodified qdrant-client package from PyPI, over REST and over gRPC."""

import math
import uuid
import warnings

import grpc
import numpy as np
import pytest
from grpc_status import rpc_status
from qdrant_client import QdrantClient, models
from qdrant_client import grpc as messages
from qdrant_client.http.exceptions import UnexpectedResponse

DIMENSION = 8
COUNT = 500


@pytest.fixture(scope="module", params=["rest", "grpc"])
def client(shared_server, request):
    # Fail if the client warns that the server version is incompatible.
    with warnings.catch_warnings():
        warnings.simplefilter("error")
        opened = QdrantClient(
            url=shared_server.http_url,
            grpc_port=shared_server.grpc_port,
            prefer_grpc=request.param == "grpc",
            timeout=60,
        )
    yield opened
    opened.close()


@pytest.fixture(scope="module")
def rows():
    return np.random.default_rng(7).normal(size=(COUNT, DIMENSION)).astype(np.float32)


@pytest.fixture
def make_collection(client, request):
    """A function that creates a collection and returns its name. Teardown drops the collection."""
    created = []

    def make(vectors, **settings):
        name = f"{request.node.originalname}-{len(created)}"
        assert client.create_collection(name, vectors_config=vectors, **settings)
        created.append(name)
        return name

    yield make
    for name in created:
        client.delete_collection(name)


@pytest.fixture
def collection(client, make_collection, rows):
    """A collection with the Euclidean metric and one point per row, with ids 0 to COUNT - 1."""
    name = make_collection(models.VectorParams(size=DIMENSION, distance=models.Distance.EUCLID))
    client.upsert(
        name,
        points=[
            models.PointStruct(id=i, vector=row.tolist(), payload={"row": i, "even": i % 2 == 0})
            for i, row in enumerate(rows)
        ],
    )
    return name


def nearest(rows, query, count):
    distances = np.linalg.norm(rows.astype(np.float64) - query, axis=1)
    return np.argsort(distances, kind="stable")[:count], distances


def test_collections(client, make_collection):
    params = models.VectorParams(size=4, distance=models.Distance.COSINE)
    name = make_collection(
        params,
        hnsw_config=models.HnswConfigDiff(m=24, ef_construct=128),
        quantization_config=models.ScalarQuantization(
            scalar=models.ScalarQuantizationConfig(type=models.ScalarType.INT8)
        ),
        shard_number=2,
        on_disk_payload=True,
    )
    assert client.collection_exists(name)
    assert not client.collection_exists(name + "-not")
    assert name in [c.name for c in client.get_collections().collections]
    info = client.get_collection(name)
    assert info.status == models.CollectionStatus.GREEN
    assert info.optimizer_status == models.OptimizersStatusOneOf.OK
    assert info.points_count == 0
    assert info.config.params.vectors == params
    assert info.config.params.shard_number == 2
    assert info.config.hnsw_config.m == 24
    assert info.config.hnsw_config.ef_construct == 128
    assert info.config.quantization_config.scalar.type == models.ScalarType.INT8
    assert expect_error(client.create_collection, name, vectors_config=params)[0] == 409
    assert client.delete_collection(name)
    assert not client.delete_collection(name)
    assert expect_error(client.get_collection, name)[0] == 404


@pytest.mark.parametrize("name", ["my docs", "a+b", "käse", "東京", "50% ?#&=;:@[x]", ".hidden"])
def test_names_may_contain_special_characters(client, name):
    params = models.VectorParams(size=2, distance=models.Distance.DOT)
    assert client.create_collection(name, vectors_config={name: params})
    try:
        assert name in [c.name for c in client.get_collections().collections]
        assert client.get_collection(name).config.params.vectors == {name: params}
        client.upsert(name, points=[models.PointStruct(id=1, vector={name: [1, 2]})])
        (hit,) = client.query_points(name, query=[1, 1], using=name, with_vectors=[name]).points
        assert hit.vector == {name: [1, 2]}
        _, text = expect_error(client.create_collection, name, vectors_config={name: params})
        assert "already exists" in text  # LlamaIndex matches this text
    finally:
        assert client.delete_collection(name)


def test_alias_can_be_switched(client, make_collection):
    parameters = models.VectorParams(size=2, distance=models.Distance.DOT)
    old, new = make_collection(parameters), make_collection(parameters)
    client.upsert(old, [models.PointStruct(id=1, vector=[1, 0])])
    client.upsert(new, [models.PointStruct(id=2, vector=[1, 0])])

    def create_alias(collection):
        return models.CreateAliasOperation(
            create_alias=models.CreateAlias(collection_name=collection, alias_name="live")
        )

    def search_alias():
        return [point.id for point in client.query_points("live", query=[1, 0]).points]

    assert client.update_collection_aliases([create_alias(old)])
    assert search_alias() == [1]
    assert client.update_collection_aliases(
        [
            models.DeleteAliasOperation(delete_alias=models.DeleteAlias(alias_name="live")),
            create_alias(new),
        ]
    )
    assert search_alias() == [2]
    client.create_payload_index("live", "n", models.PayloadSchemaType.INTEGER)
    assert "n" in client.get_collection(new).payload_schema
    assert [alias.alias_name for alias in client.get_collection_aliases(new).aliases] == ["live"]
    assert client.get_collection_aliases(old).aliases == []
    client.delete_collection(new)
    assert "COLLECTION_NOT_FOUND" in expect_error(search_alias)[1]


def test_payload_indexes_are_listed_in_the_schema(client, collection):
    def schema():
        return client.get_collection(collection).payload_schema

    assert schema() == {}
    for _ in range(2):
        done = client.create_payload_index(collection, "even", models.PayloadSchemaType.BOOL)
        assert done.status == models.UpdateStatus.COMPLETED
    text = models.TextIndexParams(
        type=models.TextIndexType.TEXT,
        lowercase=True,
        max_token_len=20,
        tokenizer=models.TokenizerType.MULTILINGUAL,
    )
    client.create_payload_index(collection, "a.b[].c", text)
    assert schema() == {
        "even": models.PayloadIndexInfo(data_type=models.PayloadSchemaType.BOOL, points=COUNT),
        "a.b[].c": models.PayloadIndexInfo(
            data_type=models.PayloadSchemaType.TEXT, params=text, points=0
        ),
    }
    client.delete_payload_index(collection, "a.b[].c")
    client.delete_payload_index(collection, "a.b[].c")
    assert list(schema()) == ["even"]


def field(key, **condition):
    return models.FieldCondition(key=key, **condition)


def matching_ids(client, name, query_filter):
    hits = client.query_points(name, query=[1, 0], query_filter=query_filter, limit=1000).points
    by_search = sorted(hit.id for hit in hits)
    by_scroll = [point.id for point in client.scroll(name, query_filter, limit=1000)[0]]
    assert by_search == by_scroll
    assert client.count(name, query_filter).count == len(by_scroll)
    return by_scroll


def test_filters(client, make_collection):
    name = make_collection(models.VectorParams(size=2, distance=models.Distance.DOT))
    client.upsert(
        name,
        [
            models.PointStruct(
                id=i,
                vector=[i, 1],
                payload={
                    "tenant": "a" if i % 2 else "b",
                    "size": i,
                    "tags": [f"t{i % 3}"],
                    "at": {"lat": i / 10, "lon": 0},
                },
            )
            for i in range(1, 101)
        ],
    )

    def found(query_filter):
        return matching_ids(client, name, query_filter)

    tenant = field("tenant", match=models.MatchValue(value="a"))
    small = field("size", range=models.Range(lt=8))
    assert found(models.Filter(must=[tenant, small])) == [1, 3, 5, 7]
    assert found(models.Filter(must=[small], must_not=[tenant])) == [2, 4, 6]
    assert found(models.Filter(must=[small, field("tags", match=models.MatchAny(any=["t1"]))])) == [
        1,
        4,
        7,
    ]
    assert found(models.Filter(must=[models.HasIdCondition(has_id=[5, 500, 6]), tenant])) == [5]
    near = models.GeoRadius(center=models.GeoPoint(lat=1, lon=0), radius=12_000)
    assert found(models.Filter(must=[field("at", geo_radius=near)])) == [9, 10, 11]

    client.set_payload(name, {"small": True}, points=models.Filter(must=[small]))
    assert found(models.Filter(must=[field("small", match=models.MatchValue(value=True))])) == list(
        range(1, 8)
    )
    client.delete(name, points_selector=models.Filter(must=[tenant]))
    assert found(models.Filter(must=[small])) == [2, 4, 6]
    assert client.count(name).count == 50
    is_grpc = client.init_options["prefer_grpc"]
    # The client cannot convert an incomplete condition to gRPC, so build that message directly.
    incomplete = models.Filter(must=[field("size")])
    if is_grpc:
        incomplete = messages.Filter(must=[{"field": {"key": "size"}}])
    code, text = expect_error(client.count, name, incomplete)
    assert code == (400 if is_grpc else 422)
    assert "filter.must[0]: At least one field condition" in text


def test_text_matching_follows_the_index_settings(client, make_collection):
    name = make_collection(models.VectorParams(size=2, distance=models.Distance.DOT))
    titles = [
        "Little Lost Robot",
        "Robot Dreams",
        "The Last Question",
        "Pâté de Foie Gras",
        "本日の日付は",
        "Dreaming Is a Private Thing",
    ]
    client.upsert(
        name,
        [
            models.PointStruct(id=i, vector=[i, 1], payload={"title": title})
            for i, title in enumerate(titles)
        ],
    )

    def found(match):
        return matching_ids(client, name, models.Filter(must=[field("title", match=match)]))

    def index(**options):
        client.create_payload_index(name, "title", models.TextIndexParams(type="text", **options))

    assert found(models.MatchText(text="Rob")) == []
    assert found(models.MatchText(text="robot")) == [0, 1]
    index(stopwords="english", stemmer={"type": "snowball", "language": "english"})
    assert found(models.MatchText(text="the ROBOTS")) == [0, 1]
    assert found(models.MatchTextAny(text_any="of the dream questions")) == [1, 2, 5]
    assert found(models.MatchText(text="the")) == []
    code, text = expect_error(found, models.MatchPhrase(phrase="lost robot"))
    assert code == 400 and "phrase_matching" in text
    index(phrase_matching=True, ascii_folding=True, tokenizer="multilingual")
    assert found(models.MatchPhrase(phrase="lost robot")) == [0]
    assert found(models.MatchPhrase(phrase="robot lost")) == []
    assert found(models.MatchText(text="pate")) == [3]
    assert found(models.MatchText(text="日付")) == [4]
    index(tokenizer="prefix")
    assert found(models.MatchText(text="drea")) == [1, 5]
    client.delete(name, models.Filter(must=[field("title", match=models.MatchText(text="ROBO"))]))
    assert client.count(name).count == 4


def test_points_round_trip(client, collection, rows):
    payload = {"text": 'naïve "quotes" \n', "nested": {"a": [1, 2.5, None, True]}, "empty": {}}
    point_uuid = uuid.uuid4()
    result = client.upsert(
        collection,
        points=[
            models.PointStruct(id=str(point_uuid), vector=rows[0].tolist(), payload=payload),
            models.PointStruct(id=2**64 - 1, vector=rows[1].tolist()),
        ],
    )
    assert result.status == models.UpdateStatus.COMPLETED
    first, second = client.retrieve(collection, ids=[str(point_uuid), 2**64 - 1], with_vectors=True)
    assert first.id == str(point_uuid)
    assert first.payload == payload
    assert np.array_equal(np.array(first.vector, dtype=np.float32), rows[0])
    assert second.id == 2**64 - 1
    assert second.payload == {}
    assert client.retrieve(collection, ids=[999_999]) == []
    assert client.count(collection).count == COUNT + 2


def test_upsert_replaces(client, collection, rows):
    client.upsert(collection, points=[models.PointStruct(id=3, vector=rows[4].tolist())])
    (record,) = client.retrieve(collection, ids=[3], with_vectors=True)
    assert record.payload == {}
    assert np.array_equal(np.array(record.vector, dtype=np.float32), rows[4])
    assert client.count(collection).count == COUNT


def test_columnar_batch_upsert(client, make_collection, rows):
    name = make_collection(models.VectorParams(size=DIMENSION, distance=models.Distance.DOT))
    client.upsert(
        name,
        points=models.Batch(
            ids=list(range(50)),
            vectors=rows[:50].tolist(),
            payloads=[{"row": i} for i in range(50)],
        ),
    )
    client.upload_collection(
        name, vectors=rows[50:], ids=range(50, COUNT), batch_size=100, wait=True
    )
    assert client.count(name, exact=True).count == COUNT
    hits = client.query_points(
        name, query=rows[0].tolist(), limit=5, search_params=models.SearchParams(exact=True)
    ).points
    expected = rows.astype(np.float64) @ rows[0]
    assert [hit.id for hit in hits] == np.argsort(-expected, kind="stable")[:5].tolist()
    assert [hit.score for hit in hits] == pytest.approx(np.sort(expected)[::-1][:5], rel=1e-5)


@pytest.mark.parametrize(
    "params", [None, models.SearchParams(hnsw_ef=256), models.SearchParams(exact=True)]
)
def test_query_by_vector(client, collection, rows, params):
    query = rows[17] + np.float32(0.01)
    ids, distances = nearest(rows, query, 10)
    hits = client.query_points(
        collection,
        query=query.tolist(),
        limit=10,
        search_params=params,
        with_payload=True,
        with_vectors=True,
    ).points
    assert [hit.id for hit in hits] == ids.tolist()
    for hit in hits:
        assert hit.score == pytest.approx(distances[hit.id], rel=1e-4)
        assert hit.payload == {"row": hit.id, "even": hit.id % 2 == 0}
        assert np.array_equal(np.array(hit.vector, dtype=np.float32), rows[hit.id])


def test_offset_and_score_threshold(client, collection, rows):
    query = rows[5].tolist()
    ids, distances = nearest(rows, rows[5], 20)
    page = client.query_points(collection, query=query, limit=5, offset=10).points
    assert [hit.id for hit in page] == ids[10:15].tolist()
    threshold = float(distances[ids[3]] + distances[ids[4]]) / 2
    near = client.query_points(collection, query=query, limit=20, score_threshold=threshold).points
    assert [hit.id for hit in near] == ids[:4].tolist()


def test_query_by_id_excludes_the_point(client, collection, rows):
    ids, _ = nearest(rows, rows[42], 6)
    hits = client.query_points(collection, query=42, limit=5).points
    assert [hit.id for hit in hits] == ids[1:].tolist()


def test_query_batch(client, collection, rows):
    responses = client.query_batch_points(
        collection,
        requests=[
            models.QueryRequest(query=rows[i].tolist(), limit=3, with_payload=i == 1)
            for i in range(4)
        ],
    )
    for i, response in enumerate(responses):
        assert [hit.id for hit in response.points] == nearest(rows, rows[i], 3)[0].tolist()
        assert (response.points[0].payload is not None) == (i == 1)


def test_cosine_scores_are_similarities(client, make_collection):
    name = make_collection(models.VectorParams(size=2, distance=models.Distance.COSINE))
    client.upsert(
        name,
        points=[
            models.PointStruct(id=1, vector=[3.0, 4.0]),
            models.PointStruct(id=2, vector=[0.0, 2.0]),
        ],
    )
    hits = client.query_points(name, query=[0.0, 1.0], with_vectors=True).points
    assert [hit.id for hit in hits] == [2, 1]
    assert [hit.score for hit in hits] == pytest.approx([1.0, 0.8], abs=1e-6)
    hits += client.retrieve(name, [1], with_vectors=True)
    hits += client.scroll(name, with_vectors=True)[0][:1]
    expected = [[0.0, 1.0], [0.6, 0.8], [0.6, 0.8], [0.6, 0.8]]
    assert np.array_equal(np.float32([hit.vector for hit in hits]), np.float32(expected))


def test_named_vectors(client, make_collection):
    name = make_collection(
        {
            "image": models.VectorParams(size=2, distance=models.Distance.EUCLID),
            "text": models.VectorParams(size=3, distance=models.Distance.DOT),
        }
    )
    client.upsert(
        name,
        points=[
            models.PointStruct(
                id=i, vector={"image": [float(i), 0.0], "text": [0.0, 0.0, float(i)]}
            )
            for i in range(5)
        ],
    )
    hits = client.query_points(
        name, query=[0.0, 0.0, 1.0], using="text", limit=2, with_vectors=["image"]
    ).points
    assert [hit.id for hit in hits] == [4, 3]
    assert hits[0].vector == {"image": [4.0, 0.0]}
    hits = client.query_points(name, query=[1.2, 0.0], using="image", limit=2).points
    assert [hit.id for hit in hits] == [1, 2]


def test_scroll_returns_every_point_once(client, collection):
    seen, offset, pages = [], None, 0
    while True:
        records, offset = client.scroll(collection, limit=64, offset=offset, with_payload=["row"])
        assert all(record.payload == {"row": record.id} for record in records)
        seen += [record.id for record in records]
        pages += 1
        if offset is None:
            break
    assert seen == list(range(COUNT))
    assert pages == math.ceil(COUNT / 64)


def test_delete(client, collection, rows):
    client.delete(collection, points_selector=[0, 1, 2, 999_999])
    assert client.count(collection).count == COUNT - 3
    assert client.retrieve(collection, ids=[0, 1, 2]) == []
    hits = client.query_points(collection, query=rows[0].tolist(), limit=10).points
    assert not {0, 1, 2} & {hit.id for hit in hits}


def test_payloads(client, collection):
    def payload(point):
        return client.retrieve(collection, ids=[point])[0].payload

    client.set_payload(collection, payload={"colour": {"red": None}, "even": None}, points=[0, 1])
    assert payload(0) == {"row": 0, "colour": {"red": None}}
    client.overwrite_payload(collection, payload={"only": [1], "none": None}, points=[1])
    assert payload(1) == {"only": [1], "none": None}
    client.set_payload(collection, payload={"blue": 1, "red": None}, key="colour", points=[0])
    assert payload(0) == {"row": 0, "colour": {"blue": 1}}
    client.delete_payload(collection, keys=["row", "not there"], points=[0])
    assert payload(0) == {"colour": {"blue": 1}}
    client.clear_payload(collection, points_selector=[0])
    assert payload(0) == {}
    code, text = expect_error(client.set_payload, collection, payload={"a": 1}, points=[2, 999_999])
    assert code == 404 and "999999" in text
    assert payload(2) == {"row": 2, "even": True}


def test_consistency_and_ordering_are_accepted(client, collection, rows):
    client.upsert(
        collection,
        points=[models.PointStruct(id=1, vector=rows[1].tolist())],
        wait=False,
        ordering=models.WriteOrdering.STRONG,
    )
    for level in (1, models.ReadConsistencyType.MAJORITY, models.ReadConsistencyType.ALL):
        hits = client.query_points(
            collection, query=rows[1].tolist(), limit=1, consistency=level, timeout=30
        ).points
        assert hits[0].id == 1
        assert client.retrieve(collection, ids=[1], consistency=level)[0].payload == {}


def test_empty_requests_return_empty_results(client, collection, rows):
    assert client.retrieve(collection, ids=[]) == []
    assert client.query_batch_points(collection, requests=[]) == []
    assert (
        client.query_points(collection, query=rows[0].tolist(), limit=3, offset=COUNT).points == []
    )
    assert client.scroll(collection, offset=COUNT) == ([], None)
    assert (
        client.delete(collection, points_selector=[999_998]).status == models.UpdateStatus.COMPLETED
    )
    for call in (
        lambda: client.retrieve("nowhere", ids=[]),
        lambda: client.query_batch_points("nowhere", requests=[]),
    ):
        code, text = expect_error(call)
        assert code == 404 and "COLLECTION_NOT_FOUND" in text


def test_selectors(client, collection):
    def payload(selector):
        return client.retrieve(collection, ids=[3], with_payload=selector)[0].payload

    both = {"row": 3, "even": False}
    assert payload(True) == payload(models.PayloadSelectorExclude(exclude=[])) == both
    assert not payload(False) and not payload([]) and not payload(["nothing"])
    assert payload(["row"]) == payload(models.PayloadSelectorInclude(include=["row"])) == {"row": 3}
    assert payload(models.PayloadSelectorExclude(exclude=["row"])) == {"even": False}

    def vector(selector):
        return client.retrieve(collection, ids=[3], with_vectors=selector)[0].vector

    assert vector(False) is None
    assert len(vector(True)) == len(vector([""])) == DIMENSION


def test_request_defaults(client, collection, rows):
    """Omitted options behave like their explicit defaults."""
    query = rows[9].tolist()
    ids = [hit.id for hit in client.query_points(collection, query=query).points]
    assert ids == nearest(rows, rows[9], 10)[0].tolist()
    for options in (
        {"using": ""},
        {"query_filter": models.Filter()},
        {"score_threshold": 1e9},
        {"query_filter": models.Filter(must=[])},
        {"offset": 0},
        {"search_params": models.SearchParams(exact=True)},
    ):
        assert [
            hit.id for hit in client.query_points(collection, query=query, **options).points
        ] == ids
    assert client.query_points(collection, query=rows[9], limit=1).points[0].id == 9
    assert client.count(collection, exact=False).count == COUNT
    assert len(client.scroll(collection)[0]) == 10
    client.upsert(collection, points=models.Batch(ids=[COUNT], vectors=[query]))
    assert client.retrieve(collection, ids=[COUNT])[0].payload == {}


def expect_error(call, *args, **kwargs):
    """Runs a call that must fail, and returns (HTTP status code, error text).

    A gRPC status code is converted to the corresponding HTTP status code.
    """
    with pytest.raises((UnexpectedResponse, grpc.RpcError)) as error:
        call(*args, **kwargs)
    if isinstance(error.value, UnexpectedResponse):
        return error.value.status_code, error.value.content.decode()
    statuses = {
        "INVALID_ARGUMENT": 400,
        "UNIMPLEMENTED": 400,
        "NOT_FOUND": 404,
        "ALREADY_EXISTS": 409,
    }
    details = [detail.value for detail in rpc_status.from_call(error.value).details]
    return statuses[error.value.code().name], f"{error.value.details()} {details}"


def test_custom_sharding(client, make_collection):
    vectors = models.VectorParams(size=2, distance=models.Distance.DOT)
    name = make_collection(vectors, sharding_method=models.ShardingMethod.CUSTOM)
    assert client.get_collection(name).config.params.sharding_method == "custom"
    for key in ("acme", 7):
        assert client.create_shard_key(name, key, shards_number=2)
        points = [models.PointStruct(id=i, vector=[i, 1]) for i in (1, 2)]
        client.upsert(name, points, shard_key_selector=key)
    client.set_payload(name, {"a": 1}, points=[1], shard_key_selector=7)

    hits = client.query_points(name, [1, 0], shard_key_selector=7).points
    assert [(h.id, h.shard_key, h.payload or {}) for h in hits] == [(2, 7, {}), (1, 7, {"a": 1})]
    first, offset = client.scroll(name, limit=3)
    rest, offset = client.scroll(name, offset=offset)
    assert [point.shard_key for point in first + rest] == [7, 7, "acme", "acme"] and not offset

    assert client.delete_shard_key(name, 7)
    assert [each.key for each in client.list_shard_keys(name).shard_keys] == ["acme"]
    assert client.count(name, shard_key_selector=["acme", 7]).count == 2


def test_shard_keys_keep_their_type_and_have_a_fallback(client, make_collection):
    vectors = models.VectorParams(size=1, distance=models.Distance.DOT)
    name = make_collection(vectors, sharding_method=models.ShardingMethod.CUSTOM)
    for key in ("2024", 7, "gone"):
        client.create_shard_key(name, key)
    client.delete_shard_key(name, "gone")
    assert [each.key for each in client.list_shard_keys(name).shard_keys] == ["2024", 7]
    points = [models.PointStruct(id=1, vector=[1])]
    assert expect_error(client.upsert, name, points, shard_key_selector="gone")[0] == 400

    for target, key in (("gone", "2024"), (7, 7)):
        selector = models.ShardKeyWithFallback(target=target, fallback="2024")
        client.upsert(name, points, shard_key_selector=selector)
        hits = client.query_points(name, [1], shard_key_selector=selector).points
        assert [hit.shard_key for hit in hits] == [key]


def test_unsupported_features_are_named_in_the_error(client, collection):
    code, text = expect_error(client.create_full_snapshot)
    is_grpc = client.init_options["prefer_grpc"]
    assert code == 400
    assert ("Snapshots/CreateFull" if is_grpc else "/snapshots is not supported") in text


def test_errors_describe_the_problem(client, collection):
    code, text = expect_error(client.query_points, collection, query=[1.0, 2.0])
    assert code == 400 and "2" in text and str(DIMENSION) in text
    code, text = expect_error(
        client.upsert,
        collection,
        points=[
            models.PointStruct(id=1, vector=[0.0] * DIMENSION),
            models.PointStruct(id=77, vector=[0.0] * (DIMENSION + 1)),
        ],
    )
    assert code == 400 and "77" in text
    code, text = expect_error(
        client.upsert,
        collection,
        points=[models.PointStruct(id="x" * 513, vector=[0.0] * DIMENSION)],
    )
    assert code == 400 and "the limit is 512" in text
    # This limit exceeds the server's maximum number of results. It is not an error, because the
    # collection is too small to return that many.
    assert (
        len(client.query_points(collection, query=[0.0] * DIMENSION, limit=1_000_000).points)
        == COUNT
    )
    code, text = expect_error(client.query_points, "nowhere", query=[0.0])
    assert code == 404 and "nowhere" in text
    assert client.count(collection).count == COUNT
