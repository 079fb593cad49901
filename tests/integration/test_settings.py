"""A collection's settings take effect as declared, and its info shows what is in effect."""

import grpc
import pytest

PLAIN = {"size": 128, "distance": "Dot"}
BINARY = {"binary": {}}


class Collection:
    def __init__(self, server, grpc_api, stub):
        self._server = server
        self.messages = grpc_api.messages
        self.stub = stub

    def send(self, method, path="", body=None):
        """Returns the error message, or None."""
        code, response = self._server.http(method, f"/collections/c{path}", body)
        return None if code == 200 else response["status"]["error"]

    def call(self, method, path="", body=None):
        code, response = self._server.http(method, f"/collections/c{path}", body)
        assert code == 200, response
        return response["result"]

    def in_effect(self):
        """Returns each field's (m, bits per dimension, on_disk), as the shards are configured.

        Checks that a Qdrant client would read the same from the collection info.
        """
        request = self.messages.GetCollectionRequest(name="c")
        config = self.call("GET")["config"]
        bits = {"NONE": 32, "SQ8": 8, "RABITQ1": 1, "AUTO": "auto"}
        actual, shown = {}, {}
        for field in self.stub.GetCollection(request, timeout=60).collection.config.vectors:
            quantization = self.messages.Quantization.Name(field.quantization).split("_")[1]
            actual[field.name] = (field.hnsw.m, bits[quantization], field.on_disk)
        unset = config.get("quantization", "Auto")
        for name, own in config["params"]["vectors"].items():
            [kind] = own.get("quantization_config") or config["quantization_config"] or [unset]
            shown[name] = (
                (config["hnsw_config"] | own.get("hnsw_config", {}))["m"],
                {"Disabled": 32, "Auto": "auto", "scalar": 8, "binary": 1}[kind],
                own["memory"] == "cold" if "memory" in own else own.get("on_disk", False),
            )
        assert shown == actual
        return actual


@pytest.fixture
def collection(shared_server, grpc_api):
    with grpc.insecure_channel(shared_server.grpc_address) as channel:
        yield Collection(shared_server, grpc_api, grpc_api.stub(channel))
    shared_server.http("DELETE", "/collections/c")


def test_a_field_uses_its_own_index_settings_or_else_the_collections(collection):
    own = PLAIN | {"quantization_config": BINARY, "hnsw_config": {"m": 4}}
    collection.call("PUT", body={"vectors": {"own": own}, "hnsw_config": {"m": 32}})
    collection.call("PUT", "/vectors/new", {"dense": PLAIN})
    assert collection.in_effect() == {"own": (4, 1, False), "new": (32, "auto", False)}
    collection.call("PATCH", body={"quantization_config": "Disabled", "hnsw_config": {"m": 24}})
    assert collection.in_effect() == {"own": (4, 1, False), "new": (24, 32, False)}

    change = {
        "quantization_config": BINARY,
        "vectors": {"new": {"quantization_config": "Disabled"}},
    }
    collection.call("PATCH", body=change)
    collection.call("DELETE", "/vectors/own")
    collection.call("PUT", "/vectors/own", {"dense": PLAIN})
    assert collection.in_effect() == {"own": (24, 1, False), "new": (24, 32, False)}
    assert "already exists" in collection.send("PUT", "/vectors/own", {"dense": own})


def test_a_change_through_the_native_api_counts_as_the_fields_own(collection):
    collection.call("PUT", body={"vectors": {"a": PLAIN | {"memory": "cached"}, "b": PLAIN}})
    change = {"name": "a", "m": 48, "on_disk": True}
    request = collection.messages.ChangeCollectionRequest(name="c", vectors=[change])
    collection.stub.ChangeCollection(request, timeout=60)
    collection.call("PATCH", body={"hnsw_config": {"m": 24}})
    assert collection.in_effect() == {"a": (48, "auto", True), "b": (24, "auto", False)}


def test_cold_memory_keeps_vectors_on_disk(collection):
    collection.call("PUT", body={"vectors": {"": PLAIN | {"memory": "cold", "on_disk": False}}})
    assert collection.in_effect() == {"": (16, "auto", True)}
    for change, on_disk in [({"on_disk": False}, False), ({"memory": "cold"}, True)]:
        collection.call("PATCH", body={"vectors": {"": change}})
        assert collection.in_effect() == {"": (16, "auto", on_disk)}


def create_strict(collection, **limits):
    strict = {"enabled": True} | limits
    vectors = {"size": 1, "distance": "Dot"}
    collection.call("PUT", body={"vectors": vectors, "strict_mode_config": strict})
    schema = {"type": "keyword", "is_tenant": True}
    collection.call("PUT", "/index", {"field_name": "tenant", "field_schema": schema})


READS = {
    "/points/count": {},
    "/points/scroll": {},
    "/facet": {"key": "tenant"},
    "/points/search": {"vector": [1], "limit": 1},
    "/points/query": {"query": {"sample": "random"}},
    "/points/query/groups": {"query": [1], "group_by": "tenant"},
    "/points/search/matrix/pairs": {},
}


def test_every_read_is_checked_against_strict_mode(collection):
    create_strict(
        collection, unindexed_filtering_retrieve=False, require_tenant_filter=True, max_timeout=60
    )
    tenant = {"key": "tenant", "match": {"any": ["a", "b"]}}
    unindexed = {"key": "other", "match": {"value": 1}}
    allowed = {"filter": {"must": [tenant]}}
    for path, body in READS.items():
        assert collection.send("POST", path, body | allowed) is None
        assert "timeout" in collection.send("POST", path + "?timeout=61", body | allowed)
        for refused, text in [
            (None, "require_tenant_filter"),
            ({"should": [tenant, {"has_id": [1]}]}, "require_tenant_filter"),
            ({"must": {"key": "tenant", "match": {"except": ["a"]}}}, "require_tenant_filter"),
            ({"must": [tenant, unindexed]}, "Index required"),
        ]:
            assert text in collection.send("POST", path, body | {"filter": refused}), path
    for path, body in [
        ("/facet", {"key": "other"}),
        ("/points/scroll", {"order_by": "other"}),
        ("/points/query", {"query": {"order_by": "other"}}),
    ]:
        assert "Index required" in collection.send("POST", path, body | allowed)
    batch = {"searches": [{"query": [1]}], "on_error": "fail_query"}
    assert "require_tenant_filter" in collection.send("POST", "/points/query/batch", batch)
    assert "timeout" in collection.send("POST", "/points?timeout=61", {"ids": [1]})
    # Reads by id, writes and the collection info need no tenant filter.
    collection.call("POST", "/points", {"ids": [1]})
    collection.call("POST", "/points/delete", {"filter": {"must": [{"has_id": [1]}]}})
    collection.call("GET")


@pytest.mark.parametrize(
    "vector",
    [{"multi": [[1] * 5] * 20}, {"sparse": {"indices": list(range(50)), "values": [1] * 50}}],
    ids=["multivector", "sparse"],
)
def test_the_size_limit_counts_every_value(collection, vector):
    multi = {"size": 5, "distance": "Dot", "multivector_config": {"comparator": "max_sim"}}
    limits = {"enabled": True, "max_collection_vector_size_bytes": 1000}
    config = {"vectors": {"multi": multi}, "sparse_vectors": {"sparse": {}}}
    collection.call("PUT", body=config | {"strict_mode_config": limits})

    def is_written(number):  # Each point has 400 bytes.
        return not collection.send("PUT", "/points", {"points": [{"id": number, "vector": vector}]})

    assert [is_written(number) for number in range(4)] == [True, True, True, False]
    collection.call("POST", "/points/delete", {"points": [0]})
    assert is_written(3)
