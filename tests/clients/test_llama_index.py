"""Tests Vectron with the unmodified llama-index-vector-stores-qdrant package from PyPI."""

import asyncio

import documents
import pytest
from llama_index.core.schema import NodeRelationship, RelatedNodeInfo, TextNode
from llama_index.core.vector_stores.types import (
    FilterOperator,
    MetadataFilter,
    MetadataFilters,
    VectorStoreQuery,
    VectorStoreQueryMode,
)
from llama_index.vector_stores.qdrant import QdrantVectorStore
from qdrant_client import AsyncQdrantClient, QdrantClient, models


def sparse(texts):
    indices, values = zip(*map(documents.sparse, texts))
    return list(indices), list(values)


def node(text, group, year):
    created = TextNode(
        text=text,
        metadata={"group": group, "year": year},
        embedding=documents.dense(text),
        excluded_embed_metadata_keys=["group", "year"],
    )
    created.relationships[NodeRelationship.SOURCE] = RelatedNodeInfo(node_id=f"file of {group}")
    return created


@pytest.fixture(scope="module", params=[False, True], ids=["dense", "hybrid"])
def store(request, shared_server):
    """A store with all documents. It creates its own collection and `doc_id` index."""
    client = QdrantClient(url=shared_server.http_url, timeout=60)
    created = QdrantVectorStore(
        "llama",
        client=client,
        aclient=AsyncQdrantClient(url=shared_server.http_url, timeout=60),
        enable_hybrid=request.param,
        sparse_doc_fn=sparse,
        sparse_query_fn=sparse,
        payload_indexes=[{"field_name": "group", "field_schema": models.PayloadSchemaType.KEYWORD}],
    )
    created.add([node(*document) for document in documents.DOCUMENTS + documents.FILLER])
    yield created
    created.clear()
    client.close()


def make_query(text, limit=10, mode=VectorStoreQueryMode.DEFAULT, **options):
    return VectorStoreQuery(
        query_embedding=documents.dense(text),
        query_str=text,
        similarity_top_k=limit,
        mode=mode,
        **options,
    )


def where(*conditions):
    return MetadataFilters(
        filters=[
            MetadataFilter(key=key, operator=operator, value=value)
            for key, operator, value in conditions
        ]
    )


def texts_of(nodes):
    return [found.get_content() for found in nodes]


def test_search(store):
    found = store.query(make_query("resize many photos at once", limit=2))
    assert texts_of(found.nodes) == [
        "resize many photos at once",
        "resize many photos at once quickly",
    ]
    assert found.similarities[0] == pytest.approx(1)
    assert found.nodes[0].metadata == {"group": "graphics", "year": 2021}
    assert found.ids == [each.node_id for each in found.nodes]


@pytest.mark.parametrize(
    "conditions, texts",
    [
        (
            [("group", FilterOperator.EQ, "sound"), ("year", FilterOperator.GT, 2020)],
            {"play music and resize its window", "record music from a microphone"},
        ),
        (
            [
                ("group", FilterOperator.IN, ["editors", "sound"]),
                ("year", FilterOperator.LTE, 2020),
            ],
            {"edit text in a terminal", "edit music in a terminal"},
        ),
        (
            [
                ("group", FilterOperator.NIN, ["filler", "sound"]),
                ("year", FilterOperator.NE, 2021),
            ],
            {
                "resize many photos at once quickly",
                "crop photos by hand",
                "edit text in a terminal",
            },
        ),
        ([("group", FilterOperator.TEXT_MATCH, "Editors")], {"edit text in a terminal"}),
        (
            [("missing", FilterOperator.IS_EMPTY, None), ("year", FilterOperator.EQ, 2022)],
            {"resize many photos at once quickly"},
        ),
    ],
)
def test_filters(store, conditions, texts):
    found = store.query(make_query("resize music", filters=where(*conditions)))
    assert set(texts_of(found.nodes)) == texts
    assert set(texts_of(store.get_nodes(filters=where(*conditions)))) == texts


def test_search_restricted_to_node_and_document_ids(store):
    nodes = store.query(make_query("music", limit=3)).nodes
    ids = [each.node_id for each in nodes[:2]]
    assert set(store.query(make_query("photos", node_ids=ids)).ids) == set(ids)
    found = store.query(make_query("photos", doc_ids=["file of editors"]))
    assert texts_of(found.nodes) == ["edit text in a terminal"]


def test_hybrid_search(store):
    if not store.enable_hybrid:
        with pytest.raises(ValueError, match="not enabled"):
            store.query(make_query("photos", mode=VectorStoreQueryMode.HYBRID))
        return
    for mode in (VectorStoreQueryMode.HYBRID, VectorStoreQueryMode.SPARSE):
        found = store.query(
            make_query(
                "record with a microphone",
                limit=2,
                mode=mode,
                sparse_top_k=5,
                filters=where(("year", FilterOperator.GTE, 2000)),
            )
        )
        assert texts_of(found.nodes)[0] == "record music from a microphone"
        assert "filler" not in {each.metadata["group"] for each in found.nodes}


def test_delete(store):
    animals = where(("group", FilterOperator.EQ, "animals"))
    store.add(
        [
            node(text, "animals", year)
            for text, year in [
                ("a zebra", 1990),
                ("an okapi", 1991),
                ("a quagga", 1992),
                ("a kiang", 1993),
            ]
        ]
    )
    zebra, *others = sorted(
        store.get_nodes(filters=animals), key=lambda each: each.metadata["year"]
    )
    store.delete_nodes([zebra.node_id])
    assert set(texts_of(store.get_nodes(filters=animals))) == set(texts_of(others))
    store.delete_nodes(filters=where(("year", FilterOperator.EQ, 1991)))
    assert set(texts_of(store.get_nodes(filters=animals))) == {"a quagga", "a kiang"}
    store.delete("file of animals")  # deletes all LlamaIndex nodes of this source document
    assert store.get_nodes(filters=animals) == []
    assert len(store.get_nodes()) == len(documents.DOCUMENTS + documents.FILLER)


def test_async_api(store):
    async def run():
        (added,) = await store.async_add([node("a zebra", "animals", 2000)])
        found = await store.aquery(make_query("zebra", limit=1))
        await store.adelete("file of animals")
        return added, found.ids, await store.aget_nodes([added])

    added, found, remaining = asyncio.run(run())
    assert found == [added]
    assert remaining == []
