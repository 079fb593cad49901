"""Every option of qdrant-client has a documented decision, and the newest ones take effect."""

import enum
import importlib.metadata
import re
import types
import typing

import pydantic
import pytest
from qdrant_client import QdrantClient
from qdrant_client import models as m

from vectron_tools import ROOT, openapi

COMPATIBILITY = (ROOT / "docs/reference/qdrant-compatibility.md").read_text()
REJECTED = COMPATIBILITY.partition("### Rejected")[2].partition("\n## ")[0]
REFERENCE = openapi.generate()
DOCUMENTED = set(re.findall(r'["`.](\w+)', REFERENCE + COMPATIBILITY))
# The server parses a request before it looks at the collection, so no request changes anything:
# "taken" exists and "missing" does not.
REQUESTS = {
    m.CreateCollection: "PUT taken",
    m.UpdateCollection: "PATCH missing",
    m.DenseVectorNameConfig: "PUT missing/vectors/v",
    m.SparseVectorNameConfig: "PUT missing/vectors/v",
    m.CreateFieldIndex: "PUT missing/index",
    m.UpdateOperations: "POST missing/points/batch",
    m.PointRequest: "POST missing/points",
    m.ScrollRequest: "POST missing/points/scroll",
    m.CountRequest: "POST missing/points/count",
    m.FacetRequest: "POST missing/facet",
    m.QueryRequestBatch: "POST missing/points/query/batch",
    m.QueryGroupsRequest: "POST missing/points/query/groups",
    m.SearchMatrixRequest: "POST missing/points/search/matrix/pairs",
    m.ChangeAliasesOperation: "POST aliases",
}
SCALARS = {bool: True, int: 5, float: 0.5, str: "x"}


def is_subclass(annotation, base):
    return isinstance(annotation, type) and issubclass(annotation, base)


def alternatives(annotation):
    """Yields (type, wrap), where wrap(value) puts a value inside the annotation's containers."""
    origin, arguments = typing.get_origin(annotation), typing.get_args(annotation)
    if origin is typing.Annotated:
        yield from alternatives(arguments[0])
    elif origin in (typing.Union, types.UnionType):
        for argument in arguments:
            yield from alternatives(argument)
    elif origin in (list, dict):
        for inner, wrap in alternatives(arguments[-1]):
            yield inner, lambda v, wrap=wrap: [wrap(v)] if origin is list else {"x": wrap(v)}
    elif annotation is not types.NoneType:
        yield annotation, lambda value: value


def sample(annotation):
    """Returns a small JSON value of this type."""
    kind, wrap = next(alternatives(annotation))
    if is_subclass(kind, pydantic.BaseModel):
        fields = kind.model_fields.items()
        return wrap({f.alias or n: sample(f.annotation) for n, f in fields if f.is_required()})
    return wrap(next(iter(kind)).value if is_subclass(kind, enum.Enum) else SCALARS.get(kind, {}))


def unsupported_options(model, send, seen):
    """Sends each field and enum value of `model`, and of the models inside it, in a request.

    Yields the names of those that the server rejects as unsupported.
    """
    if model in seen:
        return
    seen.add(model)
    for name, field in model.model_fields.items():
        name = field.alias or name
        assert name in DOCUMENTED, f"{name} is undocumented"

        def send_value(value, name=name):
            # The field comes first, so that an error in another sample cannot hide it.
            return send({name: value} | sample(model) | {name: value})

        if not send_value(sample(field.annotation)):
            yield name
            if field.is_required():
                return
            continue
        for kind, wrap in alternatives(field.annotation):
            if is_subclass(kind, enum.Enum):
                yield from (each.value for each in kind if not send_value(wrap(each.value)))
            elif is_subclass(kind, pydantic.BaseModel):
                yield from unsupported_options(kind, lambda v, w=wrap: send_value(w(v)), seen)


def test_every_option_is_understood_or_rejected_by_name(shared_server):
    assert shared_server.http("PUT", "/collections/taken", {})[0] == 200
    seen, rejected, unknown = set(), set(), []
    for model, route in REQUESTS.items():
        method, path = route.split()

        def send(body, method=method, path=path):
            code, response = shared_server.http(method, f"/collections/{path}", body)
            if code == 200:
                return True
            error = response["status"]["error"]
            if "unknown" in error:
                unknown.append((error, body))
            is_unsupported_value = re.search("not one of|expected one of", error)
            return response["status"]["reason"] != "UNSUPPORTED" and not is_unsupported_value

        rejected.update(unsupported_options(model, send, seen))
    assert unknown == []
    assert len(seen) > 150
    assert {name for name in rejected if f"`{name}`" not in REJECTED} == set()


def test_the_announced_version_is_that_of_the_tested_client(shared_server):
    assert shared_server.http("GET", "/")[1]["version"] == importlib.metadata.version(
        "qdrant-client"
    )


def fill(client):
    dense = m.VectorParams(size=1, distance="Dot")
    client.create_collection("c", {"a": dense, "b": dense}, {"s": m.SparseVectorParams()})
    points = [
        m.PointStruct(
            id=i,
            vector={
                "a": [100 - i],
                "b": [i * 7 % 60 + 1],
                "s": m.SparseVector(indices=[i % 3], values=[i + 1]),
            },
            payload={"n": i, "doc": i % 20, "at": [{"lat": 9, "lon": 9}, {"lat": i, "lon": 0}]},
        )
        for i in range(60)
    ]
    client.upsert("c", points)
    return client


@pytest.fixture(scope="module")
def oracle():
    """The client's local mode, a reference implementation in Python."""
    return fill(QdrantClient(":memory:"))


@pytest.fixture(scope="module", params=["rest", "grpc"])
def client(request, shared_server):
    opened = QdrantClient(
        url=shared_server.http_url,
        grpc_port=shared_server.grpc_port,
        prefer_grpc=request.param == "grpc",
        timeout=60,
    )
    yield fill(opened)
    opened.delete_collection("c")
    opened.close()


A, B = (m.Prefetch(query=[1], using=name) for name in "ab")
BY_N = m.Prefetch(query=m.OrderByQuery(order_by="n"), limit=3)
WEIGHTED = m.DbsfQuery(dbsf=m.Dbsf(weights=[3, 0.5]))


def formula(expression):
    return {"prefetch": A, "query": m.FormulaQuery(formula=expression)}


def scores(result):
    """Returns the scores of a hit or a prefetch result and of its prefetches, rounded."""
    if result is None:
        return "not found"
    score = None if result.score is None else pytest.approx(result.score, rel=1e-4)
    return score, [scores(each) for each in result.prefetch or []]


@pytest.mark.parametrize(
    "query",
    [
        {"prefetch": [A, B], "query": WEIGHTED},
        {
            "prefetch": [m.Prefetch(prefetch=[A, B], query=WEIGHTED), BY_N],
            "query": [1],
            "using": "b",
        },
        formula({"sum": [{"max": ["n", 4]}, {"min": ["$score", 95]}, {"acosh": "$score"}]}),
        formula({"geo_distance": {"origin": {"lat": 0, "lon": 0}, "to": "at"}}),
    ],
    ids=["dbsf weights", "nested prefetches", "max, min and acosh", "nearest location"],
)
def test_scores_match_the_reference(client, oracle, query):
    found, expected = (
        each.query_points("c", with_prefetch_scores=True, **query).points
        for each in (client, oracle)
    )
    assert [(hit.id, scores(hit)) for hit in found] == [(hit.id, scores(hit)) for hit in expected]
    assert not any(hit.prefetch for hit in client.query_points("c", **query).points)


def test_max_sparse_dims_keeps_the_largest_values(client):
    def search(**params):
        query = m.SparseVector(indices=[0, 1, 2], values=[2, 1, -3])
        hits = client.query_points("c", query, "s", limit=60, search_params=params).points
        return {hit.id % 3 for hit in hits}

    assert [search(max_sparse_dims=count) for count in (1, 2, 9)] == [{2}, {0, 2}, {0, 1, 2}]
    with pytest.raises(Exception, match="exact"):
        search(max_sparse_dims=1, exact=True)


def test_a_query_of_a_batch_can_fail_alone(client):
    good = m.QueryRequest(query=[1], using="a", limit=2)
    requests = [
        good,
        m.QueryRequest(query="7", using="a"),
        m.QueryRequest(query=[1, 2], using="a"),
        good,
        m.QueryRequest(query=1, using="a", lookup_from=m.LookupLocation(collection="missing")),
    ]
    results = client.query_batch_points("c", requests, on_error=m.BatchErrorMode.QUERY)
    assert [[hit.id for hit in each.points] for each in results] == [[0, 1], [], [], [0, 1], []]
    assert [each.error and (each.error.code, each.error.point_id) for each in results] == [
        None,
        ("point_not_found", "7"),
        ("bad_request", None),
        None,
        ("not_found", None),
    ]
    with pytest.raises(Exception, match="point"):
        client.query_batch_points("c", requests[:2])


def test_grouped_hybrid_search_fills_its_groups(client):
    def group_sizes(**limit):
        prefetch = [m.Prefetch(query=[1], using="a", **limit)] * 2
        query = m.FusionQuery(fusion="rrf")
        result = client.query_points_groups("c", "doc", query, prefetch=prefetch, limit=2)
        return [len(group.hits) for group in result.groups]

    assert group_sizes() == [3, 3]
    assert group_sizes(limit=21) == [2, 1]


def test_grouped_hybrid_search_finds_groups_behind_large_ones(client):
    client.create_collection("chunks", m.VectorParams(size=1, distance="Euclid"))
    chunks = [m.PointStruct(id=n, vector=[n], payload={"doc": n // 300}) for n in range(1500)]
    client.upsert("chunks", chunks)
    prefetch = [m.Prefetch(query=[0])] * 2
    query = m.FusionQuery(fusion="rrf")
    result = client.query_points_groups("chunks", "doc", query, prefetch=prefetch, limit=3)
    client.delete_collection("chunks")
    assert [(group.id, len(group.hits)) for group in result.groups] == [(0, 3), (1, 3), (2, 3)]


def test_new_settings_are_stored(client):
    hnsw = m.HnswConfigDiff(indexing_algorithm="hnsw", indexing_effort="xhigh")
    client.update_collection("c", hnsw_config=hnsw, rescoring_strategy=m.RescoringStrategy.BY_SHARD)
    config = client.get_collection("c").config
    hnsw = config.hnsw_config
    assert (hnsw.indexing_algorithm, hnsw.indexing_effort, hnsw.ef_construct) == (
        "hnsw",
        "xhigh",
        400,
    )
    assert config.rescoring_strategy == "by_shard"
    client.update_collection("c", rescoring_strategy=m.RescoringStrategy.AUTO)
    assert client.get_collection("c").config.rescoring_strategy is None


@pytest.mark.parametrize("datatype", ["turbo8", "turbo16"])
def test_new_datatypes_and_index_options_are_stored(client, datatype):
    client.create_collection("new", m.VectorParams(size=1, distance="Dot", datatype=datatype))
    schema = m.TextIndexParams(type="text", tokenizer="code", nested="files")
    client.create_payload_index("new", "files[].source", schema)
    with pytest.raises(Exception, match="not inside"):
        client.create_payload_index("new", "source", schema)
    info = client.get_collection("new")
    client.delete_collection("new")
    params = info.payload_schema["files[].source"].params
    assert info.config.params.vectors.datatype == datatype
    assert (params.tokenizer, params.nested) == ("code", "files")
