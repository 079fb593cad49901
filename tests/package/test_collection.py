"""`client.collection`: adding rows from memory, searching, and reading them back."""

import contextlib
import datetime

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pytest
from fake_provider import FakeProvider, embedding
from qdrant_client import models

import vectron
from vectron_tools import vectron_process
from vectron_tools.credentials import Credentials

pytestmark = pytest.mark.filterwarnings("error:sending vectors as JSON")

BOOKS = [
    {"id": 1, "vector": [1.0, 0.0], "title": "The Martian", "year": 2011, "tags": ["space"]},
    {"id": 2, "vector": [0.75, 0.5], "title": "Solaris", "year": 1961, "tags": ["space", "sea"]},
    {"id": 3, "vector": [0.0, 1.0], "title": "Moby-Dick", "year": 1851, "tags": ["sea"]},
]
KEY = "k" * 32


@pytest.fixture(scope="module")
def provider():
    with contextlib.closing(FakeProvider()) as provider:
        yield provider


@pytest.fixture(scope="module")
def shared_server(binary, tmp_path_factory, provider):
    directory = tmp_path_factory.mktemp("collection")
    flags = [f"--embedding-model=fake={provider.url}", "--api-key", KEY]
    server = vectron_process.Server(binary, directory / "data", directory / "log", flags)
    with contextlib.closing(server):
        yield server.start()


@pytest.fixture
def client(shared_server):
    """A client of a server on which the collection `c` does not exist."""
    port = shared_server.grpc_port
    with vectron.connect(shared_server.http_url, api_key=KEY, grpc_port=port) as client:
        client.delete_collection("c")
        yield client


def ids(hits):
    return [hit.id for hit in hits]


@pytest.mark.parametrize(
    "convert",
    [
        list,
        pd.DataFrame,
        lambda rows: pd.DataFrame(rows).set_index("id"),
        lambda rows: pd.DataFrame(rows, index=[7, 8, 9]),
        pl.DataFrame,
        lambda rows: pa.concat_tables(pa.Table.from_pylist([row]) for row in rows),
    ],
)
def test_rows_come_back_as_they_were_added(client, convert):
    books = client.collection("c", distance="Dot")
    assert books.add(convert(BOOKS)) == [1, 2, 3]
    assert books.get(with_vectors=True).to_dicts() == BOOKS
    found = books.search(np.array([1, 0]), where={"year": {"$lt": 2000}}, recall=0.9).to_pandas()
    assert list(found.columns) == ["id", "score", "title", "year", "tags"]
    assert found[["title", "score"]].values.tolist() == [["Solaris", 0.75], ["Moby-Dick", 0]]
    assert books.search([1, 0], where={"year": 0}).to_pandas()["id"].empty


def test_missing_values_times_and_numpy_scalars(client):
    rows = client.collection("c")
    when = pd.to_datetime(["2024-03-01T10:00:00Z", None])
    frame = pd.DataFrame({"at": when, "score": [np.nan, 2], "embedding": [None, np.ones(2)]})
    rows.add(frame, ids=np.arange(2))
    rows.add([{"n": np.int64(1), "x": np.nan}, {}], ids=pd.Series(["a", "b"]), vectors=np.eye(2))
    assert [hit.payload for hit in rows.get()] == [
        {"at": "2024-03-01T10:00:00Z", "score": None},
        {"at": None, "score": 2},
        {"n": 1, "x": None},
        {},
    ]
    [row] = rows.search([1, 1], limit=1).to_dicts()
    assert (row["id"], row["score"], row["payload.score"]) == (1, pytest.approx(1), 2)


def test_objects_in_a_pandas_column_are_stored_as_they_are(client):
    rows = client.collection("c")
    extras = [{"a": 1}, {"b": pd.Timestamp("2024-03-01")}, pd.NA]
    matrices = [np.ones((n, 2)) for n in (1, 2, 3)]
    rows.add(pd.DataFrame({"id": [1, 2, "x"], "vector": matrices, "extra": extras}))
    found = rows.get(with_vectors=True)
    assert [hit.payload["extra"] for hit in found] == [{"a": 1}, {"b": "2024-03-01T00:00:00"}, None]
    assert [(hit.id, len(hit.vector)) for hit in found] == [(1, 1), (2, 2), ("x", 3)]


def test_texts_are_embedded_unless_they_have_a_vector(client, provider):
    notes = client.collection("c", model="fake")
    first = notes.add(
        [{"n": 1}, {"n": 2}],
        texts=["Volcanoes erupt", "Glaciers melt"],
        vectors=[embedding("Volcanoes erupt", "fake"), None],
    )
    provider.embedded.clear()
    rows = [{"text": "Tides", "vector": [1, 0, 0, 0]}, {"text": "Rivers"}, {"text": None}]
    assert not set(client.collection("c").add(rows)) & set(first)
    assert provider.embedded == ["Rivers"] and notes.count() == 5
    assert notes.search("glacer")[0].text == "Glaciers melt"
    assert ids(notes.search(embedding("Volcanoes erupt", "fake"), limit=1)) == first[:1]
    assert ids(notes.search("Volcanoes", where={"n": 2})) == first[1:]
    for settings in ({"model": "other"}, {"distance": "Dot"}):
        with pytest.raises(vectron.TransferError, match="of c is"):
            client.collection("c", **settings).add(texts=["Wind"])


def test_texts_without_vectors_make_a_derived_field(client):
    notes = client.collection("c", model="fake")
    first, _ = notes.add(texts=["Volcanoes erupt", "Glaciers melt"])
    client.set_payload("c", {"text": "Tides"}, [first])
    assert notes.search(embedding("Tides", "fake"), limit=1)[0].score == pytest.approx(1, abs=1e-3)
    with pytest.raises(vectron.TransferError, match="leave it out"):
        notes.add([{"text": "Rivers", "vector": [1, 0, 0, 0]}])
    with pytest.raises(ValueError, match="derives no vector from the field 'title'"):
        notes.add([{"title": "Rivers"}], texts="title")


def test_a_column_of_texts_is_found_by_keyword_without_a_model(client):
    books = client.collection("c")
    books.add(BOOKS, texts="title")
    assert ids(books.search("martian")) == [1]


def test_named_sparse_and_multivector_fields(client):
    rows = client.collection("c", distance="Dot")
    words = [{"indices": [7], "values": [2]}, models.SparseVector(indices=[8], values=[3])]
    rows.add(
        ids=[1, 2], vectors={"a": pd.DataFrame(np.eye(2)), "b": np.ones((2, 3, 2)), "words": words}
    )
    rows.add(pd.DataFrame({"id": [3], "a": [[2, 2]]}))
    rows.add(ids=pa.array([3]), vectors={"a": pl.Series(np.full((1, 2), 2.0))})
    assert ids(rows.search([0, 1], using="a")) == [3, 2, 1]
    assert ids(rows.search(np.ones((2, 2)), using="b")) == [1, 2]
    assert ids(rows.search(words[1], using="words")) == [2]
    with pytest.raises(vectron.TransferError, match=r"Name one of \['a', 'b'\]"):
        rows.search([0, 1])


def test_a_column_that_was_not_recognized_does_not_erase_vectors(client):
    books = client.collection("c")
    books.add(BOOKS)
    with pytest.raises(ValueError, match="the rows have none"):
        books.add([{"id": 1, "features": [0.5, 0.5], "text": "Mars"}])
    books.add([{"id": 2}], vectors={})
    assert ids(books.search([1, 0])) == [1, 3]


def test_tenants_have_their_own_points(client):
    for tenant in ("acme", 7):
        client.collection("c", tenant=tenant).add(BOOKS)
    client.collection("c", tenant=7).delete([1, 2])
    assert client.collection("c", tenant="acme").count() == 3
    assert ids(client.collection("c", tenant=7).search([1, 0])) == [3]
    assert {hit.tenant for hit in client.collection("c").get(where={"year": 1851})} == {"acme", 7}


def test_many_vectors_are_sent_in_binary_or_else_with_a_warning(client, shared_server):
    matrix = np.random.default_rng(1).normal(size=(2100, 16)).astype(np.float32)
    options = {"hnsw_config": {"m": 4, "ef_construct": 8}}
    client.api.create_collection("c", vectors={"size": 16, "distance": "Dot"}, **options)
    methods = []
    client.http.client.add_middleware(lambda sent, send: methods.append(sent.method) or send(sent))
    rows = client.collection("c")
    rows.add(pd.DataFrame({"id": range(2100), "vector": list(matrix)}))
    assert methods == ["GET"]
    assert np.array_equal(np.float32([hit.vector for hit in rows.get(with_vectors=True)]), matrix)
    assert len(rows.get(limit=1001)) == 1001

    with pytest.raises(vectron.RequestFailed, match="finite|NaN"):
        rows.add(vectors=np.vstack([matrix, np.full(16, np.nan)]), ids=range(2101))
    with vectron.connect(shared_server.http_url, api_key=KEY) as without_port:
        with pytest.warns(UserWarning, match="gRPC port is not known"):
            without_port.collection("c").add(vectors=-matrix, ids=range(2100))
    assert np.array_equal(np.float32(rows.get([2099], with_vectors=True)[0].vector), -matrix[-1])


def test_a_private_ca_serves_all_connections(binary, make_server, tmp_path):
    secrets = Credentials(binary, tmp_path / "tls")
    server = make_server("--internal-listen", "127.0.0.1:0", env=secrets.environment()).start()
    options = {"api_key": secrets.api_key, "grpc_port": server.grpc_port, "prefer_grpc": True}
    with pytest.raises(vectron.RequestFailed, match="CERTIFICATE_VERIFY_FAILED"):
        vectron.connect(server.http_url, **options).api.list_collections()
    with vectron.connect(server.http_url, ca_cert=secrets.ca_cert, **options) as client:
        client.collection("c").add(vectors=np.ones((64, 1024)))
        assert client.count("c").count == 64


def test_strict_mode_limits_batches_and_pages_but_not_the_result(client):
    limits = {"enabled": True, "upsert_max_batchsize": 2, "max_query_limit": 2}
    client.api.create_collection(
        "c", vectors={"size": 2, "distance": "Dot"}, strict_mode_config=limits
    )
    client.collection("c").add(BOOKS)
    assert ids(client.collection("c").get()) == [1, 2, 3]


def test_where(client):
    books = client.collection("c")
    extra = {
        "id": 4,
        "year": 2011.0,
        "in print": True,
        "at": "2024-03-01T00:00:00Z",
        "a": {"b": 0.5},
    }
    books.add([*BOOKS, extra])
    for where, expected in [
        ({}, [1, 2, 3, 4]),
        ({"title": "Solaris"}, [2]),
        ({"year": np.int64(2011)}, [1, 4]),
        ({"year": 1961.0}, [2]),
        ({"year": {"$in": np.array([1851, 2011])}}, [1, 3, 4]),
        ({"year": {"$gt": 1851, "$lte": 1961}}, [2]),
        ({"tags": "sea", "year": {"$ne": 1851}}, [2]),
        ({"title": {"$nin": ["Solaris", None]}}, [1, 3]),
        ({"title": {"$in": []}}, []),
        ({"title": None}, [4]),
        ({"$or": [{"in print": True}, {"$and": [{"tags": "sea"}, {"tags": "space"}]}]}, [2, 4]),
        ({"$or": []}, []),
        ({"at": datetime.date(2024, 3, 1), "a.b": 0.5}, [4]),
    ]:
        assert (ids(books.get(where=where)), books.count(where=where)) == (
            expected,
            len(expected),
        ), where
    for where in (
        "a = 1",
        {"a": {"lt": 1}},
        {"a": [1]},
        {"a": {}},
        {"a": {"$lt": None}},
        {"$not": 1},
    ):
        with pytest.raises(ValueError, match="`where`"):
            books.count(where=where)


def test_delete_needs_a_condition_and_applies_all_of_them(client):
    books = client.collection("c")
    books.add(BOOKS)
    for arguments in ({}, {"where": {}}, {"filter": models.Filter()}):
        with pytest.raises(ValueError, match="name the points"):
            books.delete(**arguments)
    books.delete([])
    books.delete([], where={"tags": "sea"})
    old = models.Filter(must=models.FieldCondition(key="year", range=models.Range(lt=2000)))
    books.delete([1, 2, 3], where={"tags": "space"}, filter=old)
    assert ids(books.get()) == [1, 3]


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ({}, "no values"),
        ({"rows": ["a text"]}, "pass texts="),
        ({"texts": "a text"}, "pass a list"),
        ({"rows": [{"title": "a"}]}, "no column `text`"),
        ({"rows": BOOKS, "ids": [1, 2]}, "different lengths"),
        ({"rows": BOOKS, "ids": [1, 2, 1]}, "2 rows have the id 1"),
        ({"rows": [*BOOKS, {"vector": [1, 1]}]}, "only some"),
        ({"rows": [{"vector": [1], "embedding": [2]}]}, "Choose with vectors="),
        ({"vectors": [1, 2]}, "Each row needs a list"),
        ({"rows": [{"vector": [1], "a": [np.inf]}]}, "row 0: JSON cannot hold infinity"),
    ],
)
def test_errors_say_what_is_wrong(client, arguments, error):
    with pytest.raises(ValueError, match=error):
        client.collection("c").add(**arguments)


def test_where_matches_the_columns_that_add_has_stored(client):
    times = np.array(["2024-01-01", "2024-06-01"], "datetime64[ns]")
    rows = client.collection("c")
    rows.add(
        [
            {"id": 1, "vector": [1, 0], "user.name": "a", "No. of pages": 5, "at": times[0]},
            {"id": 2, "vector": [0, 1], "user": {"name": "a"}, "at": times[1]},
            {"id": 3, "vector": [1, 1], "user.name": "b"},
        ]
    )
    for where, ids in [
        ({"user.name": "a"}, [1, 2]),
        ({"user.name": {"$ne": "a"}}, [3]),
        ({"user.name": None}, []),
        ({"No. of pages": {"$gt": 4}}, [1]),
        ({"at": {"$gte": times[1]}}, [2]),
        ({"at": times[0]}, [1]),
    ]:
        assert [hit.id for hit in rows.get(where=where)] == ids, where
    assert len(rows.get(np.int64(1))) == 1


def test_delete_refuses_conditions_that_are_empty(client):
    books = client.collection("c")
    books.add(BOOKS)
    empty = [{"where": {"$and": []}}, {"where": {"$or": [{}]}}, {"filter": {"should": []}}]
    for arguments in [*empty, {"filter": models.Filter(must=[])}]:
        with pytest.raises(ValueError, match="name the points"):
            books.delete(**arguments)
    assert books.count() == len(BOOKS)


def test_large_integers_stay_exact_in_a_column_with_gaps(client):
    books = client.collection("c")
    books.add([BOOKS[0] | {"isbn": 2**60 + 1}, BOOKS[1]])
    assert books.get().to_pandas()["isbn"].tolist() == [2**60 + 1, None]


def test_pages_stay_in_one_collection_while_an_alias_moves(client):
    def point_alias_at(name):
        action = {"create_alias": {"alias_name": "current", "collection_name": name}}
        client.api.update_aliases(actions=[action])

    client.collection("c").add(BOOKS)
    client.collection("other").add(BOOKS[:1])
    limits = models.StrictModeConfig(enabled=True, max_query_limit=1)
    client.update_collection("c", strict_mode_config=limits)
    point_alias_at("c")

    def move_alias_before_last_page(request, send):
        if b'"offset":3' in request.content:
            point_alias_at("other")
        return send(request)

    client.http.client.add_middleware(move_alias_before_last_page)
    assert ids(client.collection("current").get()) == [1, 2, 3]
    assert client.collection("current").count() == 1
    client.delete_collection("other")


def test_methods_of_qdrants_client_warn_of_a_partial_answer(client):
    client.collection("c").add([book | {"price": 0.5} for book in BOOKS])
    with pytest.warns(UserWarning, match="UNGROUPED_VALUES"):
        assert client.query_points_groups("c", group_by="price").groups == []
