"""Checks that Vectron's Qdrant-compatible gRPC and REST APIs give the same results.

A REST client and a gRPC client each fill their own collection with the same operations. Every read
is then sent through both clients, and the results are compared.
"""

import datetime
import math
import uuid

import grpc
import numpy as np
import pytest
from qdrant_client import QdrantClient
from qdrant_client import grpc as pb
from qdrant_client import models as m

COUNT = 60
UUID = uuid.UUID(int=0xABCDEF)
QUERY = [0.5, -0.25, 1.0, 0.125]
SPARSE = m.SparseVector(indices=[7, 1, 3], values=[1.0, 0.5, 2.0])
WORDS = ["red fox jumps", "lazy brown dog", "quick red dog", "foxes sleep"]
DENSE = m.VectorParams(size=4, distance=m.Distance.DOT)
MAX_SIM = m.MultiVectorConfig(comparator=m.MultiVectorComparator.MAX_SIM)


@pytest.fixture(scope="module")
def clients(shared_server):
    """Maps "rest" and "grpc" to a client. Each fills a collection named after its protocol."""
    address = {"url": shared_server.http_url, "grpc_port": shared_server.grpc_port, "timeout": 60}
    opened = {
        "rest": QdrantClient(**address, cloud_inference=True),
        "grpc": QdrantClient(
            **address,
            cloud_inference=True,
            prefer_grpc=True,
            grpc_compression=grpc.Compression.Gzip,
        ),
    }
    for name, client in opened.items():
        fill(client, name)
    opened["rest"].create_collection("lookup", {"dense": DENSE})
    titles = [m.PointStruct(id=i, vector={"dense": QUERY}, payload={"title": i}) for i in range(4)]
    opened["rest"].upsert("lookup", titles)
    yield opened
    for client in opened.values():
        client.close()


def make_point(i, rng):
    def dense(size):
        return rng.normal(size=size).astype(np.float32).tolist()

    payload = {
        "n": i,
        "price": i * 1.5 + 0.25,
        "color": ["red", "green", "blue"][i % 3],
        "even": i % 2 == 0,
        "group": i % 5,
        "text": WORDS[i % 4],
        "at": f"2024-01-{i % 28 + 1:02}T10:00:00Z",
        "place": {"lat": 50 + i / 100, "lon": 13 + i / 100},
        "items": [{"size": i % 4, "tag": "a"}, {"size": 9, "tag": "b"}][: i % 3],
        "note": None if i % 7 == 0 else "x",
    }
    vector = {
        "dense": dense(4),
        "multi": [dense(2), dense(2)],
        "sparse": m.SparseVector(indices=[9, i % 8], values=[abs(x) for x in dense(2)]),
        "bm25": m.Document(text=payload["text"], model="qdrant/bm25"),
    }
    return m.PointStruct(id=i, vector=vector, payload=payload)


def where(key, **condition):
    return m.FieldCondition(key=key, **condition)


def id_filter(*ids):
    return m.Filter(must=[m.HasIdCondition(has_id=list(ids))])


def fill(client, name):
    client.create_collection(
        name,
        vectors_config={
            "dense": DENSE,
            "multi": m.VectorParams(size=2, distance=m.Distance.DOT, multivector_config=MAX_SIM),
        },
        sparse_vectors_config={
            "sparse": m.SparseVectorParams(),
            "bm25": m.SparseVectorParams(modifier=m.Modifier.IDF),
        },
        shard_number=2,
        hnsw_config=m.HnswConfigDiff(m=12, ef_construct=64),
        metadata={"owner": {"team": "search", "size": 3}, "old": True},
    )
    client.update_collection(
        name,
        metadata={"old": None, "new": [1.5]},
        strict_mode_config=m.StrictModeConfig(enabled=True, max_query_limit=500),
    )
    text = m.TextIndexParams(
        type="text",
        tokenizer=m.TokenizerType.WORD,
        phrase_matching=True,
        stopwords=m.StopwordsSet(languages=[m.Language.ENGLISH], custom=["lazy"]),
        stemmer=m.SnowballParams(type="snowball", language=m.SnowballLanguage.ENGLISH),
    )
    for field, schema in {
        "color": m.KeywordIndexParams(type="keyword", is_tenant=True, prefix=True),
        "n": m.IntegerIndexParams(type="integer", lookup=True, range=True),
        "text": text,
        "group": "integer",
        "price": "float",
        "at": "datetime",
        "place": "geo",
        "even": "bool",
        "dropped": "uuid",
    }.items():
        client.create_payload_index(name, field, schema)
    client.delete_payload_index(name, "dropped")
    rng = np.random.default_rng(3)
    client.upsert(name, [make_point(i, rng) for i in range(COUNT)])
    apply_writes(client, name)


def apply_writes(client, name):
    def point(point_id, value):
        return m.PointStruct(id=point_id, vector={"dense": [value] * 4}, payload={"v": value})

    def vectors(point_id):
        return [m.PointVectors(id=point_id, vector={"dense": [point_id / 8] * 4})]

    client.upsert(name, [point(UUID.hex.upper(), 3.5)])
    client.upsert(name, [point(40, 4.5), point(100, 5.5)], update_mode=m.UpdateMode.INSERT_ONLY)
    client.upsert(name, [point(41, 6.5), point(101, 7.5)], update_mode=m.UpdateMode.UPDATE_ONLY)
    client.upsert(name, [point(42, 8.5), point(43, 9.5)], update_filter=id_filter(42))
    client.set_payload(name, {"deep": 1}, [44], key="place")
    client.set_payload(name, {"all": True}, m.Filter())
    client.overwrite_payload(name, {"only": 1}, id_filter(45))
    client.delete_payload(name, ["color", "place.lat"], [46])
    client.clear_payload(name, [47])
    client.update_vectors(name, vectors(48))
    client.delete_vectors(name, ["sparse", "multi"], [49])
    client.delete(name, [50])
    client.delete(name, id_filter(51))
    ids = m.PointIdsList
    operations = [
        m.UpsertOperation(upsert=m.PointsList(points=[point(102, 10.5)])),
        m.DeleteOperation(delete=ids(points=[52])),
        m.SetPayloadOperation(set_payload=m.SetPayload(payload={"a": 1}, points=[102])),
        m.OverwritePayloadOperation(overwrite_payload=m.SetPayload(payload={"b": 2}, points=[53])),
        m.DeletePayloadOperation(delete_payload=m.DeletePayload(keys=["n"], points=[54])),
        m.ClearPayloadOperation(clear_payload=ids(points=[55])),
        m.UpdateVectorsOperation(update_vectors=m.UpdateVectors(points=vectors(56))),
        m.DeleteVectorsOperation(delete_vectors=m.DeleteVectors(points=[57], vector=["dense"])),
    ]
    results = client.batch_update_points(name, operations)
    assert [result.status for result in results] == [m.UpdateStatus.COMPLETED] * len(operations)


def normalize(value):
    """Removes the expected differences between REST and gRPC results.

    Drops point versions and empty payloads, and rounds floats to float32.
    """
    if hasattr(value, "model_dump"):
        value = value.model_dump(warnings=False)
    if isinstance(value, dict):
        kept = {key: normalize(item) for key, item in value.items() if key != "version"}
        return {key: item for key, item in kept.items() if item or key != "payload"}
    if isinstance(value, list | tuple):
        return [normalize(item) for item in value]
    return float(np.float32(value)) if isinstance(value, float) else value


def check_same(clients, read):
    """Asserts that `read(client, collection)` is equal for REST and gRPC; returns the result."""
    expected = normalize(read(clients["rest"], "rest"))
    assert normalize(read(clients["grpc"], "rest")) == expected, "reads differ"
    assert normalize(read(clients["rest"], "grpc")) == expected, "writes differ"
    return expected


def test_collection_settings(clients):
    def read(client, name):
        info = client.get_collection(name)
        config = info.config
        settings = [config.params, config.hnsw_config, config.quantization_config, config.metadata]
        assert config.wal_config, "older Qdrant clients reject a null wal_config"
        settings += [config.wal_config.wal_capacity_mb, config.wal_config.wal_segments_ahead]
        return [*settings, config.strict_mode_config, info.payload_schema, info.points_count]

    check_same(clients, read)


def test_listings(clients):
    for read in (
        lambda client: client.get_collections(),
        lambda client: client.get_aliases(),
        lambda client: client.info().version,
        lambda client: [s.shard_id for s in client.collection_cluster_info("rest").local_shards],
    ):
        assert read(clients["grpc"]) == read(clients["rest"])


@pytest.mark.parametrize(
    "options",
    [
        {"limit": 100, "with_vectors": True},
        {"offset": 100, "limit": 2, "with_payload": False},
        {"offset": str(UUID)},
        {"with_vectors": ["sparse"], "with_payload": ["place.lat", "items[].tag"]},
        {"with_payload": m.PayloadSelectorExclude(exclude=["place.lat", "text"])},
        {"order_by": m.OrderBy(key="price", direction=m.Direction.DESC, start_from=30.5)},
        {"order_by": m.OrderBy(key="n", start_from=7)},
        {"order_by": m.OrderBy(key="at", start_from=datetime.datetime(2024, 1, 20))},
    ],
)
def test_scroll(clients, options):
    points, _ = check_same(clients, lambda client, name: client.scroll(name, **options))
    assert points


def geo(offset_lat, offset_lon):
    return m.GeoPoint(lat=50 + offset_lat, lon=13 + offset_lon)


RING = m.GeoLineString(points=[geo(0.055, 0), geo(0.055, 1), geo(0.3, -0.5), geo(0.055, 0)])
RED = where("color", match=m.MatchValue(value="red"))
EVEN = where("even", match=m.MatchValue(value=True))
SMALL = where("n", range=m.Range(gte=3, lt=20))
CONDITIONS = [
    RED,
    EVEN,
    SMALL,
    where("n", match=m.MatchValue(value=7)),
    where("n", match=m.MatchAny(any=[1, 2, 99])),
    where("n", match=m.MatchExcept(**{"except": [1, 2]})),
    where("color", match=m.MatchAny(any=["red", "blue"])),
    where("color", match=m.MatchExcept(**{"except": ["red"]})),
    where("color", match=m.MatchPrefix(prefix="gr")),
    where("text", match=m.MatchText(text="dog red")),
    where("text", match=m.MatchTextAny(text_any="dog jumps")),
    where("text", match=m.MatchPhrase(phrase="red fox")),
    where("price", range=m.Range(gt=1.75, lte=9.25)),
    where("at", range=m.DatetimeRange(gt="2024-01-03T10:00:00Z", lte="2024-01-05T12:00:00+02:00")),
    where("place", geo_radius=m.GeoRadius(center=geo(0, 0), radius=9000)),
    where("place", geo_bounding_box={"top_left": geo(0.205, 0.1), "bottom_right": geo(0, 1)}),
    where("place", geo_polygon=m.GeoPolygon(exterior=RING)),
    where("items", values_count=m.ValuesCount(gte=2)),
    m.IsEmptyCondition(is_empty=m.PayloadField(key="items")),
    m.IsNullCondition(is_null=m.PayloadField(key="note")),
    m.HasIdCondition(has_id=[3, UUID.hex]),
    m.HasVectorCondition(has_vector="sparse"),
    m.NestedCondition(
        nested={"key": "items", "filter": {"must": [where("size", range=m.Range(lt=2))]}}
    ),
    m.Filter(should=[RED, EVEN], must_not=[SMALL]),
    m.Filter(min_should=m.MinShould(conditions=[RED, EVEN, SMALL], min_count=2)),
]


@pytest.mark.parametrize("condition", CONDITIONS)
def test_filters(clients, condition):
    def read(client, name):
        query_filter = m.Filter(must=[condition])
        return client.scroll(name, query_filter, limit=100, with_payload=False), client.count(
            name, query_filter
        )

    _, counted = check_same(clients, read)
    assert 0 < counted["count"] < COUNT


CONTEXT_PAIR = m.ContextPair(positive=1, negative=QUERY)
DENSE_PREFETCH = m.Prefetch(query=QUERY, using="dense", limit=20, filter=m.Filter(must=[SMALL]))
HYBRID_PREFETCH = [DENSE_PREFETCH, m.Prefetch(query=SPARSE, using="sparse", limit=15)]
DECAY = {"x": "price", "target": 10, "scale": 8, "midpoint": 0.25}
FORMULA_TERMS = [
    "$score",
    "missing",
    RED,
    {"mult": [0.5, "price"]},
    {"div": {"left": "n", "right": "group", "by_zero_default": 2}},
    {"pow": {"base": "group", "exponent": 2}},
    {"neg": {"abs": {"sqrt": {"exp": {"ln": {"log10": {"sum": ["price", 10]}}}}}}},
    {"lin_decay": DECAY},
    {"exp_decay": DECAY},
    {"gauss_decay": {"x": {"geo_distance": {"origin": geo(0, 0), "to": "place"}}, "scale": 8192}},
    {
        "lin_decay": {
            "x": {"datetime_key": "at"},
            "target": {"datetime": "2024-01-09T00:00:00Z"},
            "scale": 2**20,
        }
    },
]
FEEDBACK = {
    "target": QUERY,
    "feedback": [{"example": 1, "score": 0.75}, {"example": 2, "score": 0.25}],
    "strategy": {"naive": {"a": 0.5, "b": 2, "c": 0.25}},
}
QUERIES = [
    {},
    {"query": QUERY, "using": "dense", "with_vectors": True},
    {"query": QUERY, "using": "dense", "limit": 3, "offset": 2, "score_threshold": 4.0},
    {"query": QUERY, "using": "dense", "search_params": m.SearchParams(hnsw_ef=9, exact=True)},
    {"query": 3, "using": "dense", "lookup_from": m.LookupLocation(collection="lookup")},
    {"query": SPARSE, "using": "sparse", "query_filter": m.Filter(must=[RED])},
    {"query": [[1.0, 0.5], [0.25, -1.0]], "using": "multi"},
    {"query": m.Document(text="red dog", model="qdrant/bm25"), "using": "bm25"},
    {"query": m.NearestQuery(nearest=QUERY, mmr=m.Mmr(diversity=0.75)), "using": "dense"},
    *(
        {
            "query": m.RecommendQuery(
                recommend=m.RecommendInput(positive=[1, QUERY], negative=[2], strategy=strategy)
            ),
            "using": "dense",
        }
        for strategy in m.RecommendStrategy
    ),
    {"query": m.DiscoverQuery(discover={"target": 5, "context": [CONTEXT_PAIR]}), "using": "dense"},
    {"query": m.ContextQuery(context=[CONTEXT_PAIR]), "using": "dense", "limit": 100},
    {"query": m.RelevanceFeedbackQuery(relevance_feedback=FEEDBACK), "using": "dense"},
    {"query": m.OrderByQuery(order_by="price")},
    {"query": m.FusionQuery(fusion=m.Fusion.RRF), "prefetch": HYBRID_PREFETCH},
    {"query": m.FusionQuery(fusion=m.Fusion.DBSF), "prefetch": HYBRID_PREFETCH},
    {"query": m.RrfQuery(rrf=m.Rrf(k=30, weights=[2.0, 0.5])), "prefetch": HYBRID_PREFETCH},
    {
        "query": m.FormulaQuery(formula={"sum": FORMULA_TERMS}, defaults={"missing": 4}),
        "prefetch": DENSE_PREFETCH,
    },
]


@pytest.mark.parametrize("options", QUERIES)
def test_queries(clients, options):
    assert check_same(clients, lambda client, name: client.query_points(name, **options))["points"]


BATCH = [
    m.QueryRequest(query=QUERY, using="dense", limit=2, with_payload=["n"], with_vector=["multi"]),
    m.QueryRequest(query=SPARSE, using="sparse", with_vector=["dense"]),
]
GROUPS = {"query": QUERY, "using": "dense", "limit": 3, "group_size": 2}
SAMPLE = {"query_filter": id_filter(1, 2, 3, 4), "sample": 4, "limit": 2, "using": "dense"}


@pytest.mark.parametrize(
    ("method", "options"),
    [
        ("retrieve", {"ids": [3, str(UUID), 999], "with_vectors": True}),
        ("query_batch_points", {"requests": BATCH}),
        ("query_points_groups", GROUPS | {"group_by": "color"}),
        ("query_points_groups", GROUPS | {"group_by": "group", "with_lookup": "lookup"}),
        ("facet", {"key": "color", "limit": 2, "facet_filter": m.Filter(must=[SMALL])}),
        ("facet", {"key": "group"}),
        ("facet", {"key": "even"}),
        ("search_matrix_pairs", SAMPLE),
        ("search_matrix_offsets", SAMPLE),
    ],
)
def test_other_reads(clients, method, options):
    check_same(clients, lambda client, name: getattr(client, method)(name, **options))


def test_deprecated_methods_return_the_same_results_as_query(clients):
    """Older clients call Search, Recommend and Discover, with vectors in the `data` field."""
    client = clients["grpc"]
    points = client.grpc_points
    one, two = pb.PointId(num=1), pb.PointId(num=2)
    common = {"collection_name": "grpc", "limit": 4}
    grouped = {"group_by": "color", "group_size": 2}
    search = common | {"vector": QUERY, "vector_name": "dense"}
    recommend = common | {"using": "dense", "positive": [one]}
    recommend["negative_vectors"] = [pb.Vector(data=QUERY)]
    discover = common | {"using": "dense", "target": {"single": {"id": two}}}
    discover["context"] = [{"positive": {"id": one}, "negative": {"vector": {"data": QUERY}}}]
    recommend_query = m.RecommendQuery(recommend={"positive": [1], "negative": [QUERY]})
    discover_query = m.DiscoverQuery(discover={"target": 2, "context": [CONTEXT_PAIR]})
    for name, fields, query in [
        ("Search", search, QUERY),
        ("Recommend", recommend, recommend_query),
        ("Discover", discover, discover_query),
    ]:
        expected = [hit.id for hit in client.query_points("grpc", query, "dense", limit=4).points]
        request = getattr(pb, f"{name}Points")(**fields)
        assert [hit.id.num for hit in getattr(points, name)(request).result] == expected
        batch = {"collection_name": "grpc", f"{name.lower()}_points": [request]}
        [hits] = getattr(points, f"{name}Batch")(getattr(pb, f"{name}BatchPoints")(**batch)).result
        assert [hit.id.num for hit in hits.result] == expected
        if name == "Discover":
            continue
        request = getattr(pb, f"{name}PointGroups")(**fields, **grouped)
        groups = getattr(points, f"{name}Groups")(request).result.groups
        via_query = client.query_points_groups(
            "grpc", query=query, using="dense", limit=4, **grouped
        )
        assert [group.id.string_value for group in groups] == [
            group.id for group in via_query.groups
        ]


def test_responses_have_each_vector_once(clients):
    request = pb.GetPoints(collection_name="grpc", ids=[{"num": 1}], with_vectors={"enable": True})
    [point] = clients["grpc"].grpc_points.Get(request, timeout=60).result
    for name, form in {"dense": "dense", "sparse": "sparse", "multi": "multi_dense"}.items():
        assert [field.name for field, _ in point.vectors.vectors.vectors[name].ListFields()] == [
            form
        ]


def test_filter_at_max_depth_works_in_group_and_prefetch_queries(clients, shared_server):
    """For these queries, the server wraps the client's filter in another filter.

    That extra level must not count toward the depth limit.
    """
    deep = {"must": [{"has_id": [1, 2]}]}
    for _ in range(32):
        deep = {"must": [deep]}
    other = {"must": [{"has_id": [3]}]}
    nearest = {"query": QUERY, "using": "dense"}

    def post(route, **fields):
        status, body = shared_server.http("POST", f"/collections/rest/{route}", nearest | fields)
        assert status == 200, body
        return body["result"]

    groups = post("points/query/groups", group_by="color", filter=deep)["groups"]
    assert sorted(hit["id"] for group in groups for hit in group["hits"]) == [1, 2]
    for filters, expected in [([deep], [1, 2]), ([deep, other], [1, 2, 3])]:
        found = post("points/query", prefetch=[nearest | {"filter": each} for each in filters])
        assert sorted(hit["id"] for hit in found["points"]) == expected


def test_snapshots(clients):
    created = clients["grpc"].create_snapshot("lookup")
    assert len(created.checksum) == 64
    for client in clients.values():
        assert [(s.name, s.size, s.checksum) for s in client.list_snapshots("lookup")] == [
            (created.name, created.size, created.checksum)
        ]
    with pytest.raises(grpc.RpcError, match="has no snapshot"):
        clients["grpc"].delete_snapshot("rest", created.name)
    assert clients["grpc"].delete_snapshot("lookup", created.name)
    assert clients["rest"].list_snapshots("lookup") == []


def test_payload_values_keep_their_types(clients):
    payload = {"float": 2.0, "low": -(2**63), "tiny": 1e-300, 'k"\n': ["é\0", None, {}, [True]]}
    clients["grpc"].create_collection("values", DENSE)
    clients["grpc"].upsert("values", [m.PointStruct(id=2**64 - 1, vector=QUERY, payload=payload)])
    for client in clients.values():
        [point] = client.retrieve("values", [2**64 - 1])
        assert repr(sorted(point.payload.items())) == repr(sorted(payload.items()))


def upsert(**fields):
    point = {"id": {"num": 1}, "vectors": {"vectors": {"vectors": {}}}} | fields
    return "Upsert", pb.UpsertPoints(collection_name="grpc", points=[point])


def with_vector(name, vector):
    return upsert(vectors={"vectors": {"vectors": {name: pb.Vector(**vector)}}})


def query(**fields):
    return "Query", pb.QueryPoints(collection_name="grpc", **fields)


INVALID = grpc.StatusCode.INVALID_ARGUMENT
UNSUPPORTED = grpc.StatusCode.UNIMPLEMENTED
UNEVEN = {"sparse": {"indices": [1, 2, 3], "values": [1]}}


@pytest.mark.parametrize(
    ("call", "code", "text"),
    [
        (upsert(id={}), INVALID, "point id"),
        (upsert(payload={"a": pb.Value(double_value=math.nan)}), INVALID, "NaN"),
        (with_vector("dense", {"data": [math.inf] * 4}), INVALID, "finite"),
        (with_vector("multi", {"data": [1, 2, 3], "vectors_count": 2}), INVALID, "dimension"),
        (with_vector("sparse", {"sparse": {"indices": [1, 2], "values": [1]}}), INVALID, "2 ind"),
        (with_vector("dense", {"image": {}}), UNSUPPORTED, "only text"),
        (query(limit=0), INVALID, "limit"),
        (query(limit=501), INVALID, "limit"),
        (query(timeout=0), INVALID, "timeout"),
        (query(query={}), INVALID, "empty"),
        (query(query={"nearest": {}}), INVALID, "vector is missing"),
        (query(query={"formula": {"expression": {"neg": {}}}}), INVALID, "expression is missing"),
        (query(query={"recommend": {"positive": [UNEVEN]}}, using="sparse"), INVALID, "3 indices"),
        (query(query={"fusion": 7}), INVALID, "fusion"),
        (query(filter={"must": [{}]}), INVALID, "empty"),
        (query(shard_key_selector={"shard_keys": [{"number": 1}]}), INVALID, "has no tenants"),
        (("Delete", pb.DeletePoints(collection_name="grpc")), INVALID, "required"),
        (("Count", pb.CountPoints(collection_name="none")), grpc.StatusCode.NOT_FOUND, "none"),
    ],
)
def test_invalid_requests(clients, call, code, text):
    method, request = call
    with pytest.raises(grpc.RpcError) as error:
        getattr(clients["grpc"].grpc_points, method)(request, timeout=60)
    assert error.value.code() == code and text in error.value.details()


def test_memory_budget_counts_decompressed_and_decoded_size(make_server):
    server = make_server("--request-memory-bytes-max", "4MiB").start()
    config = {"size": 1, "distance": "Dot", "multivector_config": {"comparator": "max_sim"}}
    server.http("PUT", "/collections/c", {"vectors": config, "shard_number": 1})

    def write(ids, vector_count=1, text="", **options):
        vectors = {"vector": pb.Vector(data=[1] * vector_count, vectors_count=vector_count)}
        payload = {"text": pb.Value(string_value=text)}
        points = [pb.PointStruct(id={"num": i}, vectors=vectors, payload=payload) for i in ids]
        stub.Upsert(pb.UpsertPoints(collection_name="c", points=points), timeout=60, **options)

    def read(point_id):
        request = pb.GetPoints(
            collection_name="c", ids=[{"num": point_id}], with_vectors={"enable": True}
        )
        return stub.Get(request, timeout=60).result

    with grpc.insecure_channel(server.grpc_address) as channel:
        stub = pb.PointsStub(channel)
        write(range(2), text="a" * 900_000, compression=grpc.Compression.Gzip)
        with pytest.raises(grpc.RpcError, match="memory budget"):
            write(range(6), text="a" * 900_000, compression=grpc.Compression.Gzip)

        write([1], vector_count=1_000)
        write([2], vector_count=100_000)
        assert len(read(1)[0].vectors.vector.multi_dense.vectors) == 1_000
        with pytest.raises(grpc.RpcError, match="memory budget"):
            read(2)
