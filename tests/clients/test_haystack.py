"""Runs the unmodified qdrant-haystack package from PyPI against Vectron."""

import os

import documents
import pytest

os.environ["HAYSTACK_TELEMETRY_ENABLED"] = "False"  # read at import time

from haystack import Document  # noqa: E402
from haystack.dataclasses import SparseEmbedding  # noqa: E402
from haystack.document_stores.errors import DuplicateDocumentError  # noqa: E402
from haystack.document_stores.types import DuplicatePolicy  # noqa: E402
from haystack_integrations.components.retrievers.qdrant import (  # noqa: E402
    QdrantEmbeddingRetriever,
    QdrantHybridRetriever,
    QdrantSparseEmbeddingRetriever,
)
from haystack_integrations.document_stores.qdrant import QdrantDocumentStore  # noqa: E402


def sparse(text):
    indices, values = documents.sparse(text)
    return SparseEmbedding(indices=indices, values=values)


def document(text, group, year):
    return Document(
        content=text,
        meta={"group": group, "year": year},
        embedding=documents.dense(text),
        sparse_embedding=sparse(text),
    )


def open_store(server, name):
    """Returns an empty store, which creates its own collection."""
    return QdrantDocumentStore(
        url=server.http_url,
        index=name,
        embedding_dim=documents.DIMENSION,
        progress_bar=False,
        use_sparse_embeddings=True,
        sparse_idf=True,
        recreate_index=True,
        payload_fields_to_index=[{"field_name": "meta.group", "field_schema": "keyword"}],
    )


@pytest.fixture(scope="module")
def store(shared_server):
    """A store with all documents. Tests must not change its contents."""
    created = open_store(shared_server, "haystack")
    everything = documents.DOCUMENTS + documents.FILLER
    assert created.write_documents([document(*doc) for doc in everything]) == len(everything)
    yield created
    created.close()


def where(field, operator, value):
    return {"field": f"meta.{field}", "operator": operator, "value": value}


def all_of(*conditions):
    return {"operator": "AND", "conditions": list(conditions)}


def texts_of(found):
    return [doc.content for doc in found]


def test_search(store):
    retriever = QdrantEmbeddingRetriever(store, top_k=2, return_embedding=True)
    found = retriever.run(documents.dense("resize many photos at once"))["documents"]
    assert texts_of(found) == ["resize many photos at once", "resize many photos at once quickly"]
    assert found[0].score > found[1].score
    assert found[0].embedding == pytest.approx(documents.dense("resize many photos at once"))
    assert found[0].meta == {"group": "graphics", "year": 2021}
    found = retriever.run(
        documents.dense("resize many photos at once"),
        top_k=10,
        filters=where("group", "==", "sound"),
    )["documents"]
    assert texts_of(found)[0] == "play music and resize its window"
    assert {doc.meta["group"] for doc in found} == {"sound"}


def test_sparse_search(store):
    found = QdrantSparseEmbeddingRetriever(store, top_k=1).run(sparse("a microphone"))["documents"]
    assert texts_of(found) == ["record music from a microphone"]


def test_hybrid_search(store):
    retriever = QdrantHybridRetriever(store, top_k=3)
    query = "edit with a terminal"
    found = retriever.run(documents.dense(query), sparse(query))["documents"]
    assert set(texts_of(found)[:2]) == {"edit text in a terminal", "edit music in a terminal"}
    found = retriever.run(
        documents.dense(query),
        sparse(query),
        rrf_k=10,
        rrf_weights=[3.0, 1.0],
        filters=where("group", "in", ["sound", "graphics"]),
    )["documents"]
    assert texts_of(found)[0] == "edit music in a terminal"
    assert {doc.meta["group"] for doc in found} <= {"sound", "graphics"}
    found = retriever.run(
        documents.dense(query), sparse(query), group_by="meta.group", group_size=1
    )["documents"]
    groups = [doc.meta["group"] for doc in found]
    assert groups[:2] == ["editors", "sound"] and len(set(groups)) == len(groups)


@pytest.mark.parametrize(
    "filters, count",
    [
        (where("group", "==", "sound"), 3),
        (where("group", "!=", "filler"), len(documents.DOCUMENTS)),
        (where("year", ">=", 2022), 3),
        (where("group", "not in", ["filler", "sound", "graphics"]), 1),
        (all_of(where("year", "<", 2021), where("group", "in", ["sound", "editors"])), 2),
        ({"operator": "NOT", "conditions": [where("year", "<", 2021)]}, 5),
        (where("year", "<", 2021), 122),
    ],
)
def test_filters(store, filters, count):
    assert store.count_documents_by_filter(filters) == count
    assert len(store.filter_documents(filters)) == count


def test_duplicate_policies(store):
    doc = document(*documents.DOCUMENTS[0])
    with pytest.raises(DuplicateDocumentError):
        store.write_documents([doc], DuplicatePolicy.FAIL)
    assert store.write_documents([doc], DuplicatePolicy.SKIP) == 0
    assert store.write_documents([doc], DuplicatePolicy.OVERWRITE) == 1
    assert store.count_documents() == len(documents.DOCUMENTS + documents.FILLER)


def test_update_and_delete(shared_server):
    store = open_store(shared_server, "haystack-changes")
    sound = where("group", "==", "sound")
    store.write_documents([document(*doc) for doc in documents.DOCUMENTS])
    assert store.update_by_filter(sound, {"year": 2030}) == 3
    assert {doc.meta["year"] for doc in store.filter_documents(sound)} == {2030}
    store.delete_documents([store.filter_documents(sound)[0].id])
    assert store.count_documents_by_filter(sound) == 2
    assert store.delete_by_filter(where("year", "<", 2022)) == 2
    assert store.count_documents() == len(documents.DOCUMENTS) - 3
    store.delete_all_documents()
    assert store.count_documents() == 0
    store.close()


def test_metadata_introspection(store):
    assert store.get_metadata_field_min_max("year") == {"min": 1800, "max": 2023}
    assert store.get_metadata_fields_info()["group"]["type"] == "keyword"
    values, total = store.get_metadata_field_unique_values("group")[:2]
    assert (set(values), total) == ({"graphics", "sound", "editors", "filler"}, 4)
