"""Tries every REST operation and gRPC method with every role.

The operations come from openapi.json, vectron.proto and Qdrant's service definitions. An operation
without a rule below fails the test.
"""

import json

import grpc
import pytest
from access import API_KEY, READ_ONLY_KEY, Caller, jwt, scoped_jwt
from google.protobuf import json_format, message_factory
from qdrant_client.grpc import qdrant_pb2

from vectron_tools import ROOT

# A role is a credential from the `credentials` fixture, and a rule is the set of roles that may use
# an operation. The names of the roles mean:
# - "global": has permissions on all collections. Other roles have permissions on the collection
#   "shoes" only, except for "other_manager", which manages a different collection.
# - "tenant": is bound to the tenant "acme", and so may use "shoes" only while it is multi-tenant.
# - "r", "prw", "rw": the access levels of Qdrant's JWTs. "r" may read, "prw" may also write points,
#   and "rw" may also change payload indexes.
MANAGE_CLUSTER = {"global_manager", "global_manager_jwt"}
MANAGE = MANAGE_CLUSTER | {"manager"}
CHANGE_PAYLOAD_INDEXES = MANAGE | {"rw_jwt"}
WRITE = CHANGE_PAYLOAD_INDEXES | {"global_writer", "writer", "prw_jwt", "tenant_writer"}
READ_CLUSTER = MANAGE_CLUSTER | {"global_writer", "global_reader", "global_reader_jwt"}
READ = WRITE | READ_CLUSTER | {"reader", "r_jwt", "global_tenant_reader"}
TENANT_ROLES = {"tenant_writer", "global_tenant_reader"}
AUTHENTICATED = READ | {"other_manager"}
PUBLIC = AUTHENTICATED | {
    "anonymous",
    "wrong_key",
    "forged_jwt",
    "expired_jwt",
    "failed_value_exists_jwt",
}

# "~" abbreviates /collections/{collection_name}.
REST_RULES = {
    "GET /healthz": PUBLIC,
    "GET /livez": PUBLIC,
    "GET /readyz": PUBLIC,
    "GET /dashboard": PUBLIC,
    "GET /dashboard/{file}": PUBLIC,
    "GET /": AUTHENTICATED,
    "GET /openapi.json": AUTHENTICATED,
    "GET /models": AUTHENTICATED,
    "GET /collections": AUTHENTICATED,
    "GET /aliases": AUTHENTICATED,
    "GET /metrics": READ_CLUSTER,
    "GET /slow-requests": READ_CLUSTER,
    "GET /telemetry": READ_CLUSTER,
    "GET /cluster": READ_CLUSTER,
    "GET ~/cluster": READ_CLUSTER,
    "GET /cluster/status": READ_CLUSTER,
    "PUT /cluster/nodes/{node_id}/drain": MANAGE_CLUSTER,
    "DELETE /cluster/nodes/{node_id}/drain": MANAGE_CLUSTER,
    "POST /cluster/shards/{shard_id}/move": MANAGE_CLUSTER,
    "PUT ~/reshard": MANAGE_CLUSTER,
    "DELETE ~/reshard": MANAGE_CLUSTER,
    "POST ~/clone": MANAGE_CLUSTER,
    "POST ~/rename": MANAGE_CLUSTER,
    "POST ~/undelete": MANAGE_CLUSTER,
    "POST ~/purge": MANAGE,
    "POST ~/model": MANAGE,
    "POST ~/model/switch": MANAGE,
    "POST ~/model/cancel": MANAGE,
    "POST ~/points/embed": WRITE,
    "GET /dropped-collections": READ_CLUSTER,
    "GET /cluster/keys": MANAGE_CLUSTER,
    "PUT /cluster/keys/{key_name}": MANAGE_CLUSTER,
    "DELETE /cluster/keys/{key_name}": MANAGE_CLUSTER,
    "POST /collections/aliases": MANAGE_CLUSTER,
    "GET /backups": MANAGE_CLUSTER,
    "POST /backups": MANAGE_CLUSTER,
    "GET /backups/{backup_name}": MANAGE_CLUSTER,
    "DELETE /backups/{backup_name}": MANAGE_CLUSTER,
    "POST /backups/{backup_name}/verify": MANAGE_CLUSTER,
    "POST /backups/{backup_name}/restore": MANAGE_CLUSTER,
    "GET /backup-jobs": MANAGE_CLUSTER,
    "GET /backup-jobs/{job_id}": MANAGE_CLUSTER,
    "DELETE /backup-jobs/{job_id}": MANAGE_CLUSTER,
    "GET ~/snapshots": MANAGE_CLUSTER,
    "POST ~/snapshots": MANAGE_CLUSTER,
    "GET ~/snapshots/{snapshot_name}": MANAGE_CLUSTER,
    "DELETE ~/snapshots/{snapshot_name}": MANAGE_CLUSTER,
    "POST ~/snapshots/upload": MANAGE_CLUSTER,
    "PUT ~/snapshots/recover": MANAGE_CLUSTER,
    "PUT ~": MANAGE,
    "PATCH ~": MANAGE,
    "DELETE ~": MANAGE,
    "PUT ~/vectors/{vector_name}": MANAGE,
    "DELETE ~/vectors/{vector_name}": MANAGE,
    "PUT ~/index": CHANGE_PAYLOAD_INDEXES,
    "DELETE ~/index/{field_name}": CHANGE_PAYLOAD_INDEXES,
    "POST ~/changes": READ,
    "GET ~/id-sets": READ,
    "GET ~/id-sets/{name}": READ,
    "POST ~/id-sets/{name}/scroll": READ,
    "PUT ~/id-sets/{name}": WRITE,
    "DELETE ~/id-sets/{name}": WRITE,
    "POST ~/id-sets/{name}/add": WRITE,
    "POST ~/id-sets/{name}/remove": WRITE,
    "GET ~/tenant-limits": READ,
    "GET ~/tenants": READ,
    "GET ~/tenants/{tenant}": READ,
    "GET ~/tenants/{tenant}/export": READ,
    "DELETE ~/tenants/{tenant}": WRITE,
    "PUT ~/tenants/{tenant}/limits": MANAGE,
    "GET ~/shards": READ,
    "PUT ~/shards": WRITE,
    "POST ~/shards/delete": WRITE,
    "PUT ~/points": WRITE,
    "POST ~/points/delete": WRITE,
    "PUT ~/points/vectors": WRITE,
    "POST ~/points/vectors/delete": WRITE,
    "POST ~/points/batch": WRITE,
    "POST ~/points/payload": WRITE,
    "PUT ~/points/payload": WRITE,
    "POST ~/points/payload/delete": WRITE,
    "POST ~/points/payload/clear": WRITE,
    "GET ~": READ,
    "GET ~/aliases": READ,
    "GET ~/exists": READ,
    "GET ~/points/{id}": READ,
    "POST ~/points": READ,
    "POST ~/points/scroll": READ,
    "POST ~/points/count": READ,
    "POST ~/facet": READ,
    "POST ~/aggregate": READ,
    "POST ~/analyze": READ,
    "POST ~/points/query": READ,
    "POST ~/points/query/batch": READ,
    "POST ~/points/query/groups": READ,
    "POST ~/points/search": READ,
    "POST ~/points/search/batch": READ,
    "POST ~/points/search/groups": READ,
    "POST ~/points/search/matrix/pairs": READ,
    "POST ~/points/search/matrix/offsets": READ,
    "POST ~/points/recommend": READ,
    "POST ~/points/recommend/batch": READ,
    "POST ~/points/recommend/groups": READ,
    "POST ~/points/discover": READ,
    "POST ~/points/discover/batch": READ,
}

SHOES = {"collection": "shoes"}
VECTOR = [0.1, 0.2, 0.3, 0.4]
IDS = SHOES | {"ids": [{"number": 1}]}
POINTS = SHOES | {"points": [{"id": {"number": 1}, "vector": VECTOR}]}
CONFIG = {"name": "shoes", "vectors": [{"dimension": 4, "metric": "METRIC_L2"}]}

# The rule and a valid request for each method.
GRPC_RULES = {
    "StoreVector": (WRITE, POINTS),
    "StoreVectors": (WRITE, POINTS),
    "UpdatePointVectors": (WRITE, POINTS),
    "DeletePointVectors": (WRITE, IDS | {"vector_names": ["words"]}),
    "DeleteVectors": (WRITE, IDS),
    "SetPayload": (WRITE, IDS | {"payload": '{"a":1}'}),
    "OverwritePayload": (WRITE, IDS | {"payload": '{"a":1}'}),
    "DeletePayloadKeys": (WRITE, IDS | {"keys": ["a"]}),
    "ClearPayload": (WRITE, IDS),
    "WriteBatch": (WRITE, SHOES | {"operations": [{"clear_payload": {"ids": IDS["ids"]}}]}),
    "ChangeIdSet": (WRITE, SHOES | {"name": "team-a", "drop": True}),
    "ListIdSets": (READ, SHOES),
    "ScrollIdSet": (READ, SHOES | {"name": "team-a", "limit": 3}),
    "GetVectors": (READ, IDS),
    "Search": (READ, SHOES | {"queries": [{"vector": VECTOR, "k": 3}]}),
    "Scroll": (READ, SHOES | {"limit": 3}),
    "Count": (READ, SHOES),
    "GetCollection": (READ, {"name": "shoes"}),
    "ListCollections": (AUTHENTICATED, {}),
    "CreateCollection": (MANAGE, {"config": CONFIG}),
    "ChangeCollection": (MANAGE, {"name": "shoes", "metadata": '{"a":1}'}),
    "DropCollection": (MANAGE, {"name": "shoes"}),
    "CreatePayloadIndex": (
        CHANGE_PAYLOAD_INDEXES,
        SHOES | {"field": "color", "index": {"type": "PAYLOAD_TYPE_KEYWORD"}},
    ),
    "DropPayloadIndex": (CHANGE_PAYLOAD_INDEXES, SHOES | {"field": "color"}),
    "ClusterStatus": (READ_CLUSTER, {}),
    "ChangeCluster": (MANAGE_CLUSTER, {"undrain_node": {"node_id": 1}}),
    "VerifyShard": (MANAGE_CLUSTER, SHOES | {"shard_id": 999}),
    "CompactShard": (MANAGE_CLUSTER, SHOES | {"shard_id": 999}),
    "CreateApiKey": (
        MANAGE_CLUSTER,
        {"name": "example", "permissions": {"global": "ACCESS_LEVEL_READ"}},
    ),
    "ListApiKeys": (MANAGE_CLUSTER, {}),
    "RevokeApiKey": (MANAGE_CLUSTER, {"name": "example"}),
}

COLLECTION_NAME = {"collection_name": "shoes"}
SELECTOR = {"points": {"ids": [{"num": 1}]}}
WITH_SELECTOR = COLLECTION_NAME | {"points_selector": SELECTOR}
VECTORS = COLLECTION_NAME | {
    "points": [{"id": {"num": 1}, "vectors": {"vector": {"data": VECTOR}}}]
}
SEARCH = COLLECTION_NAME | {"vector": VECTOR, "limit": 3}
RECOMMEND = COLLECTION_NAME | {"positive_vectors": [{"data": VECTOR}], "limit": 3}
DISCOVER = COLLECTION_NAME | {"target": {"single": {"vector": {"data": VECTOR}}}, "limit": 3}
GROUPED = {"group_by": "color", "group_size": 1}
FIELD = COLLECTION_NAME | {"field_name": "color"}
SHARD_KEY = COLLECTION_NAME | {"request": {"shard_key": {"keyword": "acme"}}}
QDRANT_CONFIG = {"vectors_config": {"params": {"size": 4, "distance": "Euclid"}}}

QDRANT_RULES = {
    "Qdrant/HealthCheck": (AUTHENTICATED, {}),
    "Points/Upsert": (WRITE, VECTORS),
    "Points/UpdateVectors": (WRITE, VECTORS),
    "Points/Delete": (WRITE, COLLECTION_NAME | {"points": SELECTOR}),
    "Points/ClearPayload": (WRITE, COLLECTION_NAME | {"points": SELECTOR}),
    "Points/DeleteVectors": (WRITE, WITH_SELECTOR | {"vectors": {"names": ["words"]}}),
    "Points/SetPayload": (WRITE, WITH_SELECTOR),
    "Points/OverwritePayload": (WRITE, WITH_SELECTOR),
    "Points/DeletePayload": (WRITE, WITH_SELECTOR | {"keys": ["a"]}),
    "Points/UpdateBatch": (
        WRITE,
        COLLECTION_NAME | {"operations": [{"clear_payload": {"points": SELECTOR}}]},
    ),
    "Points/CreateFieldIndex": (CHANGE_PAYLOAD_INDEXES, FIELD | {"field_type": "FieldTypeKeyword"}),
    "Points/DeleteFieldIndex": (CHANGE_PAYLOAD_INDEXES, FIELD),
    "Points/CreateVectorName": (
        MANAGE,
        COLLECTION_NAME | {"vector_name": "terms", "sparse_config": {}},
    ),
    "Points/DeleteVectorName": (MANAGE, COLLECTION_NAME | {"vector_name": "terms"}),
    "Points/Get": (READ, COLLECTION_NAME | SELECTOR["points"]),
    "Points/Scroll": (READ, COLLECTION_NAME),
    "Points/Count": (READ, COLLECTION_NAME),
    "Points/Facet": (READ, COLLECTION_NAME | {"key": "color"}),
    "Points/Query": (READ, COLLECTION_NAME),
    "Points/QueryBatch": (READ, COLLECTION_NAME | {"query_points": [COLLECTION_NAME]}),
    "Points/QueryGroups": (READ, COLLECTION_NAME | GROUPED),
    "Points/Search": (READ, SEARCH),
    "Points/SearchBatch": (READ, COLLECTION_NAME | {"search_points": [SEARCH]}),
    "Points/SearchGroups": (READ, SEARCH | GROUPED),
    "Points/Recommend": (READ, RECOMMEND),
    "Points/RecommendBatch": (READ, COLLECTION_NAME | {"recommend_points": [RECOMMEND]}),
    "Points/RecommendGroups": (READ, RECOMMEND | GROUPED),
    "Points/Discover": (READ, DISCOVER),
    "Points/DiscoverBatch": (READ, COLLECTION_NAME | {"discover_points": [DISCOVER]}),
    "Points/SearchMatrixPairs": (READ, COLLECTION_NAME),
    "Points/SearchMatrixOffsets": (READ, COLLECTION_NAME),
    "Collections/Create": (MANAGE, COLLECTION_NAME | QDRANT_CONFIG),
    "Collections/Update": (MANAGE, COLLECTION_NAME | {"metadata": {"a": {"integer_value": 1}}}),
    "Collections/Delete": (MANAGE, COLLECTION_NAME),
    "Collections/Get": (READ, COLLECTION_NAME),
    "Collections/CollectionExists": (READ, COLLECTION_NAME),
    "Collections/CollectionClusterInfo": (READ_CLUSTER, COLLECTION_NAME),
    "Collections/CreateShardKey": (WRITE, SHARD_KEY),
    "Collections/DeleteShardKey": (WRITE, SHARD_KEY),
    "Collections/ListShardKeys": (READ, COLLECTION_NAME),
    "Collections/List": (AUTHENTICATED, {}),
    "Collections/ListAliases": (AUTHENTICATED, {}),
    "Collections/ListCollectionAliases": (READ, COLLECTION_NAME),
    "Collections/UpdateAliases": (
        MANAGE_CLUSTER,
        {"actions": [{"delete_alias": {"alias_name": "missing"}}]},
    ),
    "Snapshots/Create": (MANAGE_CLUSTER, COLLECTION_NAME),
    "Snapshots/List": (MANAGE_CLUSTER, COLLECTION_NAME),
    "Snapshots/Delete": (MANAGE_CLUSTER, COLLECTION_NAME | {"snapshot_name": "missing"}),
}
QDRANT_METHODS = {
    f"{service.name}/{method.name}": method
    for file in (qdrant_pb2.DESCRIPTOR, *qdrant_pb2.DESCRIPTOR.dependencies)
    for service in file.services_by_name.values()
    for method in service.methods
}

# The server implements these operations by listing the collections that the caller may access and
# searching that list. A caller without permissions on the collection thus gets 404 instead of 403.
NOT_FOUND_WITHOUT_PERMISSIONS = {"GET ~/aliases", "PATCH ~", "ChangeCollection"}
NOT_FOUND_WITHOUT_PERMISSIONS |= {"Collections/ListCollectionAliases", "Collections/Update"}
NOT_FOUND_WITHOUT_PERMISSIONS |= {"Points/CreateVectorName", "Points/DeleteVectorName"}
NOT_FOUND_WITHOUT_PERMISSIONS |= {"PUT ~/vectors/{vector_name}", "DELETE ~/vectors/{vector_name}"}
NOT_FOUND_WITHOUT_PERMISSIONS |= {"PUT ~/tenants/{tenant}/limits"}

SPEC = json.loads((ROOT / "src/api/rest/openapi.json").read_text())
OPERATIONS = {
    f"{method.upper()} {path.replace('/collections/{collection_name}', '~')}": operation
    for path, methods in SPEC["paths"].items()
    for method, operation in methods.items()
}
PARAMETERS = {"id": 1, "name": "team-a", "field_name": "color", "key_name": "example"}
PARAMETERS |= {"tenant": "acme"}
PARAMETERS |= {"backup_name": "missing", "snapshot_name": "missing", "job_id": "missing"}
# Node 999 and shard 999 do not exist, so the requests to drain a node or move a shard have no
# effect on the server, which other tests also use.
PARAMETERS |= {"node_id": 999, "shard_id": 999, "file": "index.html", "vector_name": "extra"}
GRPC_DENIALS = {"UNAUTHENTICATED": 401, "PERMISSION_DENIED": 403, "COLLECTION_NOT_FOUND": 404}


def example_request(name):
    method, path = name.split()
    content = OPERATIONS[name].get("requestBody", {}).get("content", {})
    body = content.get("application/json", {}).get("example")
    return method, path.format(**PARAMETERS).replace("~", "/collections/shoes"), body


@pytest.fixture(scope="module")
def credentials(manager):
    tenant = "acme"
    named = {
        "global_writer": {"global": "write"},
        "manager": {"collections": {"shoes": "manage"}},
        "writer": {"collections": {"shoes": "write"}},
        "reader": {"collections": {"shoes": "read"}},
        "other_manager": {"collections": {"hats": "manage"}},
        "tenant_writer": {"collections": {"shoes": "write"}, "tenant": tenant},
        "global_tenant_reader": {"global": "read", "tenant": tenant},
    }
    credentials = {role: manager.create_key(role, fields) for role, fields in named.items()} | {
        "anonymous": None,
        "wrong_key": API_KEY[:-1],
        "forged_jwt": jwt(READ_ONLY_KEY),
        "expired_jwt": jwt(exp=1),
        "failed_value_exists_jwt": jwt(value_exists={"collection": "users", "matches": []}),
        "global_manager": API_KEY,
        "global_manager_jwt": jwt(access="m"),
        "global_reader": READ_ONLY_KEY,
        "global_reader_jwt": jwt(access="r"),
        "r_jwt": scoped_jwt("r", "shoes"),
        "rw_jwt": scoped_jwt("rw", "shoes"),
        "prw_jwt": scoped_jwt("prw", "shoes"),
    }
    assert credentials.keys() == PUBLIC
    return credentials


def check_roles(name, allowed, manager, credentials, attempt):
    """Checks that exactly the roles in `allowed` may use the operation `name`.

    `attempt(key)` calls the operation and returns an HTTP status. For a gRPC method, it must
    translate the result to the equivalent HTTP status.
    """
    create = example_request("PUT ~")
    manager.send(*example_request("DELETE ~"))
    manager.result(*create[:2], create[2] | {"sharding_method": "custom"})
    for role in sorted(TENANT_ROLES):
        status = attempt(credentials[role])
        assert status not in (401, 403, 500) if role in allowed else status == 403, role

    roles = PUBLIC
    if name == "PUT ~/tenants/{tenant}/limits":  # Only a multi-tenant collection has them.
        roles = roles - TENANT_ROLES
    else:
        for request in ("DELETE ~", "PUT ~", "PUT ~/points", "PUT ~/id-sets/{name}"):
            manager.result(*example_request(request))
    if not allowed >= AUTHENTICATED:
        allowed = allowed - TENANT_ROLES
    for role in sorted(roles - allowed):
        expected = 403 if role in AUTHENTICATED else 401
        if role in {"other_manager", *TENANT_ROLES} and name in NOT_FOUND_WITHOUT_PERMISSIONS:
            expected = 404
        assert attempt(credentials[role]) == expected, role
    for role in sorted(allowed):
        assert attempt(credentials[role]) not in (401, 403, 500), role


def test_every_operation_has_a_rule(grpc_api):
    assert OPERATIONS.keys() == REST_RULES.keys()
    services = grpc_api.messages.DESCRIPTOR.services_by_name.values()
    assert {method.name for service in services for method in service.methods} == GRPC_RULES.keys()


@pytest.mark.parametrize("name", sorted(OPERATIONS))
def test_rest(secured_server, manager, credentials, name):
    def attempt(key):
        return Caller(secured_server, key).status(*example_request(name))

    check_roles(name, REST_RULES[name], manager, credentials, attempt)


@pytest.mark.parametrize("name", sorted(GRPC_RULES))
def test_grpc(secured_server, manager, credentials, grpc_api, name):
    allowed, fields = GRPC_RULES[name]
    method = grpc_api.messages.DESCRIPTOR.services_by_name["Vectron"].methods_by_name[name]
    request = json_format.ParseDict(fields, getattr(grpc_api.messages, method.input_type.name)())

    def attempt(key):
        metadata = [] if key is None else [("authorization", f"Bearer {key}")]
        call = getattr(grpc_api.stub(channel), name)
        try:
            if method.client_streaming:
                [response] = call(iter([request]), metadata=metadata, timeout=60)
            else:
                response = call(request, metadata=metadata, timeout=60)
        except grpc.RpcError as error:
            return (GRPC_DENIALS | {"NOT_FOUND": 404, "INTERNAL": 500}).get(error.code().name, 400)
        return GRPC_DENIALS.get(response.error.reason, 200) if hasattr(response, "error") else 200

    with grpc.insecure_channel(secured_server.grpc_address) as channel:
        check_roles(name, allowed, manager, credentials, attempt)


def call_qdrant(channel, name, request, key):
    """Returns the name of the status code."""
    metadata = [] if key is None else [("api-key", key)]
    try:
        channel.unary_unary(f"/qdrant.{name}")(request, metadata=metadata, timeout=60)
    except grpc.RpcError as error:
        return error.code().name
    return "OK"


def test_every_implemented_qdrant_method_has_a_rule(secured_server):
    with grpc.insecure_channel(secured_server.grpc_address) as channel:
        codes = {name: call_qdrant(channel, name, b"", None) for name in QDRANT_METHODS}
    assert {name for name, code in codes.items() if code != "UNIMPLEMENTED"} == QDRANT_RULES.keys()


@pytest.mark.parametrize("name", sorted(QDRANT_RULES))
def test_qdrant_grpc(secured_server, manager, credentials, name):
    allowed, fields = QDRANT_RULES[name]
    message = message_factory.GetMessageClass(QDRANT_METHODS[name].input_type)()
    request = json_format.ParseDict(fields, message).SerializeToString()

    def attempt(key):
        code = call_qdrant(channel, name, request, key)
        return (GRPC_DENIALS | {"OK": 200, "NOT_FOUND": 404, "INTERNAL": 500}).get(code, 400)

    with grpc.insecure_channel(secured_server.grpc_address) as channel:
        check_roles(name, allowed, manager, credentials, attempt)
