"""Searches through Qdrant's REST API, which Vectron serves too."""

import json

from bench.harness import K, rest

from .data import PREFETCH, RRF_K


def encode(search, keyword_query, params):
    """Returns the body of a data.Search. `params` are those of its dense half."""
    halves = []
    if search.vector is not None:
        dense = {"query": search.vector.tolist(), "using": "dense"}
        halves.append(dense | {"params": params} if params else dense)
    if search.text is not None:
        halves.append(keyword_query)
    if len(halves) == 1:
        body = halves[0]
    else:
        prefetch = [half | {"limit": PREFETCH} for half in halves]
        body = {"prefetch": prefetch, "query": {"rrf": {"k": RRF_K + 1}}}  # Ranks start at 0.
    if search.area is not None:
        body = body | {"filter": {"must": [{"key": "area", "match": {"value": search.area}}]}}
    return rest.encode(body | {"limit": K, "with_payload": True})


def send(address, collection, body):
    """Returns the ids of the points found."""
    path = f"/collections/{collection}/points/query"
    response = rest.http("POST", address, path, body, rest.TIMEOUT_SECONDS)
    return [point["id"] for point in json.loads(response)["result"]["points"]]
