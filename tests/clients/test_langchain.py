"""Tests the unmodified langchain-qdrant package from PyPI."""

import uuid

import documents
import pytest
from langchain_core.documents import Document
from langchain_core.embeddings import Embeddings
from langchain_qdrant import QdrantVectorStore, RetrievalMode
from langchain_qdrant.sparse_embeddings import SparseEmbeddings, SparseVector
from qdrant_client import models


class FakeDenseEmbeddings(Embeddings):
    def embed_query(self, text):
        return documents.dense(text)

    def embed_documents(self, texts):
        return [documents.dense(text) for text in texts]


class FakeSparseEmbeddings(SparseEmbeddings):
    def embed_query(self, text):
        indices, values = documents.sparse(text)
        return SparseVector(indices=indices, values=values)

    def embed_documents(self, texts):
        return [self.embed_query(text) for text in texts]


@pytest.fixture(scope="module", params=list(RetrievalMode), ids=lambda mode: mode.value)
def store(request, shared_server):
    """A vector store with all documents. Each retrieval mode gets its own store and collection."""
    texts, groups, years = zip(*documents.DOCUMENTS, *documents.FILLER)
    created = QdrantVectorStore.from_texts(
        list(texts),
        FakeDenseEmbeddings(),
        [{"group": g, "year": y} for g, y in zip(groups, years)],
        collection_name=f"langchain-{request.param.value}",
        url=shared_server.http_url,
        retrieval_mode=request.param,
        sparse_embedding=FakeSparseEmbeddings(),
        force_recreate=True,
    )
    yield created
    created.client.delete_collection(created.collection_name)


def metadata_filter(**fields):
    return models.Filter(
        must=[
            models.FieldCondition(key=f"metadata.{key}", match=models.MatchValue(value=value))
            for key, value in fields.items()
        ]
    )


def texts_of(found):
    return [document.page_content for document in found]


def test_search(store):
    found = store.similarity_search_with_score("resize many photos at once quickly", k=2)
    assert texts_of(document for document, _ in found) == [
        "resize many photos at once quickly",
        "resize many photos at once",
    ]
    assert found[0][0].metadata["group"] == "graphics"
    assert found[0][1] > found[1][1]
    (last,) = store.similarity_search("filler number119", k=1)
    assert last.page_content == "filler number119"


def test_search_with_a_filter(store):
    found = store.similarity_search(
        "resize many photos at once", k=10, filter=metadata_filter(group="sound")
    )
    assert texts_of(found)[0] == "play music and resize its window"
    assert {document.metadata["group"] for document in found} == {"sound"}
    since = models.Filter(
        must=[models.FieldCondition(key="metadata.year", range=models.Range(gte=2023))]
    )
    found = store.similarity_search("photos with music", k=10, filter=since)
    assert set(texts_of(found)) == {"crop photos by hand", "record music from a microphone"}


def test_mmr_skips_near_duplicates(store):
    if store.retrieval_mode == RetrievalMode.SPARSE:
        with pytest.raises(Exception, match="[Vv]ector"):
            store.max_marginal_relevance_search("photos", k=2)
        return
    # langchain-qdrant sends lambda_mult as Qdrant's `diversity`, so 0 ranks by relevance alone.
    query = "resize many photos at once"
    assert texts_of(store.max_marginal_relevance_search(query, k=2, lambda_mult=0))[1] == (
        "resize many photos at once quickly"
    )
    retriever = store.as_retriever(
        search_type="mmr",
        search_kwargs={
            "k": 2,
            "fetch_k": 5,
            "lambda_mult": 0.9,
            "filter": metadata_filter(group="graphics"),
        },
    )
    assert texts_of(retriever.invoke(query)) == [query, "crop photos by hand"]


def test_add_get_replace_and_delete(store):
    first_id, second_id = str(uuid.uuid4()), str(uuid.uuid4())
    assert store.add_documents(
        [Document("a zebra", metadata={"group": "animals"}), Document("an okapi")],
        ids=[first_id, second_id],
    ) == [first_id, second_id]
    assert texts_of(store.similarity_search("zebra", k=1)) == ["a zebra"]
    assert set(texts_of(store.get_by_ids([first_id, second_id]))) == {"a zebra", "an okapi"}
    store.add_texts(["a quagga"], ids=[first_id])
    assert texts_of(store.get_by_ids([first_id])) == ["a quagga"]
    assert store.delete([first_id]) is True
    assert texts_of(store.get_by_ids([first_id, second_id])) == ["an okapi"]
    assert "a quagga" not in texts_of(store.similarity_search("quagga", k=10))
    assert store.delete([second_id]) is True


def test_opens_an_existing_collection(store, shared_server):
    reopened = QdrantVectorStore.from_existing_collection(
        store.collection_name,
        FakeDenseEmbeddings(),
        url=shared_server.http_url,
        retrieval_mode=store.retrieval_mode,
        sparse_embedding=FakeSparseEmbeddings(),
    )
    assert texts_of(reopened.similarity_search("edit text", k=1)) == ["edit text in a terminal"]
