"""Every declared setting reaches the server through each API, and is stored."""

import functools
import json

import grpc
import numpy as np
from qdrant_client import QdrantClient, models

from vectron_tools import openapi
from vectron_tools.polling import wait_until
from vectron_tools.vectron_process import SMALL_THRESHOLDS

SCHEMAS = json.loads(openapi.generate())["components"]["schemas"]
VECTORS = {"size": 2, "distance": "Dot"}


def other_value(schema):
    """Returns a valid value that is not the default."""
    if "enum" in schema:
        return [value for value in schema["enum"] if value not in (None, schema.get("default"))][-1]
    if schema["type"] == "boolean":
        return not schema.get("default", False)
    return min(schema.get("default", schema["minimum"]) + 7, schema.get("maximum", float("inf")))


# This follows the declarations, so it includes each new index setting.
SETTINGS = {name: other_value(each) for name, each in SCHEMAS["HnswConfig"]["properties"].items()}
IN_QDRANT = {key: SETTINGS[key] for key in SETTINGS.keys() & models.HnswConfigDiff.model_fields}


def qdrant_grpc(server):
    address = {"url": server.http_url, "grpc_port": server.grpc_port}
    return QdrantClient(**address, prefer_grpc=True, check_compatibility=False, timeout=60)


def native(server, grpc_api, method, **fields):
    with grpc.insecure_channel(server.grpc_address) as channel:
        request = getattr(grpc_api.messages, f"{method}Request")(**fields)
        return getattr(grpc_api.stub(channel), method)(request, timeout=60)


def test_index_settings_survive_a_crash_and_a_restore(server, grpc_api):
    fields = grpc_api.messages.HnswConfig.DESCRIPTOR.fields
    in_native = {field.name: True if field.type == field.TYPE_BOOL else 9 for field in fields}
    in_native |= {field.name: 0.5 for field in fields if field.type == field.TYPE_FLOAT}
    in_native |= {f.name: f.enum_type.values[-1].number for f in fields if f.enum_type}

    server.call("PUT", "/collections/rest", {"vectors": VECTORS, "hnsw_config": SETTINGS})
    server.call("PUT", "/collections/own", {"vectors": VECTORS | {"hnsw_config": SETTINGS}})
    server.call("PUT", "/collections/patched", {"vectors": VECTORS})
    server.call("PATCH", "/collections/patched", {"hnsw_config": SETTINGS})
    qdrant_grpc(server).create_collection(
        "qdrant", models.VectorParams(**VECTORS), hnsw_config=models.HnswConfigDiff(**IN_QDRANT)
    )
    vector = {"dimension": 2, "metric": "METRIC_DOT"}
    for name, hnsw in (("native", in_native), ("changed", {})):
        config = {"name": name, "vectors": [vector | {"hnsw": hnsw}]}
        native(server, grpc_api, "CreateCollection", config=config)
    native(server, grpc_api, "ChangeCollection", name="changed", vectors=[in_native])

    def shown(name):
        return server.call("GET", f"/collections/{name}")["config"]

    def in_effect(name):
        collection = native(server, grpc_api, "GetCollection", name=name).collection
        return collection.config.vectors[0].hnsw

    def check():
        assert shown("rest")["hnsw_config"] == shown("patched")["hnsw_config"] == SETTINGS
        assert shown("own")["params"]["vectors"]["hnsw_config"] == SETTINGS
        assert shown("qdrant")["hnsw_config"].items() >= IN_QDRANT.items()
        hnsw = qdrant_grpc(server).get_collection("rest").config.hnsw_config
        assert hnsw == models.HnswConfig(**IN_QDRANT)
        for name in ("rest", "own", "patched", "qdrant"):
            hnsw = in_effect(name)
            assert (hnsw.m, hnsw.ef_construction) == (SETTINGS["m"], SETTINGS["ef_construct"])
        for name in ("native", "changed"):
            assert in_effect(name) == grpc_api.messages.HnswConfig(**in_native)
            config = shown(name)
            hnsw = config["hnsw_config"] | config["params"]["vectors"].get("hnsw_config", {})
            assert (hnsw["m"], hnsw["ef_construct"]) == (9, 9)

    check()
    server.kill9()
    server.start()
    check()
    server.call("POST", "/backups?wait=true", {"name": "all"})
    for each in server.call("GET", "/collections")["collections"]:
        server.call("DELETE", f"/collections/{each['name']}")
    server.call("POST", "/backups/all/restore?wait=true", {})
    check()


def test_search_options_have_the_same_effect_in_every_api(make_server, grpc_api):
    server = make_server("--memory-limit-bytes=4GiB", env=SMALL_THRESHOLDS).start()
    rows = np.random.default_rng(1).normal(size=(1020, 96)).tolist()
    queries, rows = rows[:20], rows[20:]
    # In so poor a graph, each option changes the hits.
    vectors = {"size": 96, "distance": "Dot", "hnsw_config": {"m": 4, "ef_construct": 16}}
    config = {"vectors": vectors, "quantization_config": {"binary": {}}}
    server.call("PUT", "/collections/c", config)
    batch = {"ids": list(range(len(rows))), "vectors": rows}
    server.call("PUT", "/collections/c/points", {"batch": batch})
    wait_until(lambda: server.call("GET", "/collections/c")["status"] == "green", "the graph")
    assert server.plans("c", query=queries[0], limit=3, params={"hnsw_ef": 3}) == {"hnsw"}
    client = qdrant_grpc(server)

    def hits(in_native, score_threshold=None, **params):
        """Returns the hits of all queries, or None unless the three APIs agree on them."""
        options = {"limit": 3, "score_threshold": score_threshold}
        options["params"] = {"hnsw_ef": 3} | params
        searches = [{"query": query} | options for query in queries]
        rest = server.call("POST", "/collections/c/points/query/batch", {"searches": searches})
        qdrant = client.query_batch_points("c", [models.QueryRequest(**each) for each in searches])
        searches = [{"vector": query, "k": 3, "ef": 3} | in_native for query in queries]
        own = native(server, grpc_api, "Search", collection="c", queries=searches).results
        found = [
            [(hit["id"], np.float32(hit["score"])) for each in rest for hit in each["points"]],
            [(hit.id, np.float32(hit.score)) for each in qdrant for hit in each.points],
            [(hit.id.number, np.float32(hit.score)) for each in own for hit in each.points],
        ]
        return found[0] if found[0] == found[1] == found[2] else None

    def has_effect(options, in_native):
        before, changed, after = hits({}), hits(in_native, **options), hits({})
        return before and changed and before == after != changed

    for options, in_native in [
        ({"hnsw_ef": 50}, {"ef": 50}),
        ({"exact": True}, {"exact": True}),
        ({"score_threshold": 25}, {"score_threshold": 25}),
        ({"quantization": {"ignore": True}}, {"quantization": {"ignore": True}}),
        ({"quantization": {"rescore": False}}, {"quantization": {"skip_rescoring": True}}),
        ({"quantization": {"oversampling": 30}}, {"quantization": {"oversampling": 30}}),
    ]:
        # The quantizer may still be trained in the background.
        wait_until(functools.partial(has_effect, options, in_native), f"the effect of {options}")
