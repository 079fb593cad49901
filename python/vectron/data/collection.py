"""Reads and writes one Vectron collection.

Points are transferred over gRPC, because the REST API converts floats to text and normalizes the
vectors of Cosine collections. Only points with text to embed are written over REST. Payload indexes,
aliases and strict mode are set over REST, so that settings read from Qdrant need no conversion.
"""

import itertools
import urllib.parse

import msgspec
from google.protobuf import json_format

from vectron.data import derived, jsonl, text
from vectron.data.errors import RequestFailed, TransferError, print_status
from vectron.data.points import Document, MultiVector, Point, SparseVector, TenantId, split_id
from vectron.data.rest import EMBEDDING_TIMEOUT_S, allowed_page_size, collection_path

METRICS = {
    "Cosine": "METRIC_COSINE",
    "Dot": "METRIC_DOT",
    "Euclid": "METRIC_L2",
    "Manhattan": "METRIC_MANHATTAN",
}
_ID_SET_PAGE_SIZE = 10_000
_TENANT_PAGE_SIZE = 10_000
_POLICIES = ("expiry", "tenant_limits")
_SELECT_ALL = {"payload": True, "vectors": True}


class Settings(msgspec.Struct):
    """Everything that defines a collection, except for its name and its data."""

    config: dict  # vectron.v1.CollectionConfig in protobuf's JSON format
    payload_indexes: dict[str, dict | str] = {}  # payload field -> its REST `field_schema`
    metadata: str = ""  # a JSON object
    strict_mode: dict = {}
    rest_config: dict = {}  # the `config` that REST reports, which alone has the tuning hints
    shard_keys: list[int | str] = []  # those that were created, which gives them a type
    limits_by_tenant: dict[str, dict] = {}  # where they differ from the collection's

    @property
    def vector_configs(self):
        """The vector field configurations. Empty for a collection that stores only payloads."""
        return self.config.get("vectors", [])

    @property
    def datatypes(self):
        """The name of each vector field's vectron.v1.Datatype. None means float32."""
        return {each.get("name", ""): each.get("datatype") for each in self.vector_configs}


def payload_indexes(info):
    """Extracts Settings.payload_indexes from the REST description of a collection."""
    return {
        field: without_nulls(index.get("params") or {}) or index["data_type"]
        for field, index in (info.get("payload_schema") or {}).items()
    }


def without_nulls(options):
    return {key: value for key, value in options.items() if value is not None}


def _create_over_rest(rest, name, rest_config, config):
    """Creates a collection for which REST reports `rest_config`, with the shards of `config`."""
    params = dict(rest_config["params"], shard_number=config.get("shard_count"))
    params["replication_factor"] = config.get("replication_factor")
    params["sharding_method"] = "custom" if config.get("multitenant") else None
    params.pop("write_consistency_factor", None)  # follows from the replication factor
    update_only = {key: params.pop(key) for key in list(params) if key.startswith("read_fan_out")}
    set_later = ("params", "strict_mode_config", "metadata", "embedding_models", *_POLICIES)
    body = {key: value for key, value in rest_config.items() if key not in set_later}
    body["optimizers_config"] = body.pop("optimizer_config", None)
    if models := rest_config.get("embedding_models"):
        fields = text.dense_fields({"config": rest_config})
        named = {key: each | {"model": models.get(key)} for key, each in fields.items()}
        params["vectors"] = named if fields is params["vectors"] else named[""]
    rest.create_collection(name, without_nulls(body | params))
    if update_only:
        rest.call("PATCH", collection_path(name), {"params": update_only})


def _encode_id(qualified_id):
    tenant, point_id = split_id(qualified_id)
    return {"number" if type(point_id) is int else "text": point_id, "tenant": tenant}


def _decode_id(message):
    point_id = message.text or message.number
    return TenantId(message.tenant, point_id) if message.tenant else point_id


def _encode_point(point, message):
    point_id = point.id
    if type(point_id) is TenantId:
        message.id.tenant, point_id = point_id
    if type(point_id) is int:
        message.id.number = point_id
    else:
        message.id.text = point_id
    if point.payload:
        message.payload = point.payload
    for name, vector in point.vectors.items():
        if type(vector) is SparseVector:
            message.vectors.add(name=name, values=vector.values, indices=vector.indices)
        elif type(vector) is MultiVector:
            message.vectors.add(name=name, values=vector.values, vector_count=vector.count)
        elif name:
            message.vectors.add(name=name, values=vector)
        else:
            message.vector = vector


def _decode_point(record):
    vectors = {}
    if values := record.vector:
        vectors[""] = values
    for vector in record.vectors:
        values = vector.values
        if vector.vector_count:
            vectors[vector.name] = MultiVector(vector.vector_count, values)
        elif vector.indices or not values:
            vectors[vector.name] = SparseVector(tuple(vector.indices), values)
        else:
            vectors[vector.name] = values
    return Point(_decode_id(record.id), vectors, record.payload)


class Collection:
    """A collection that may not exist yet. Thread-safe. Methods raise RequestFailed.

    If `grpc` is None, only `upsert` works, and sends JSON.

    The vectors of `derived_fields` are the server's business: `get` leaves them out.
    """

    def __init__(self, rest, grpc, name):
        self.name = name
        self._rest = rest
        self._grpc = grpc
        self._path = collection_path(name)
        self.derived_fields = frozenset()

    def read_derived_fields(self):
        self.derived_fields = frozenset(derived.sources(self._rest.collection_info(self.name)))

    def unique_id(self):
        """Returns an id that changes when the collection is recreated.

        Returns None if the collection does not exist.
        """
        try:
            description = self._describe()
        except RequestFailed as error:
            if error.reason == "COLLECTION_NOT_FOUND":
                return None
            raise
        return f"{description.id}-{description.created_at_ms}"

    def settings(self):
        description = self._describe()
        description.config.ClearField("name")
        info = self._rest.call("GET", self._path)
        return Settings(
            config=json_format.MessageToDict(description.config, preserving_proto_field_name=True),
            payload_indexes=payload_indexes(info),
            metadata=description.metadata,
            strict_mode=msgspec.json.decode(description.strict_mode or "{}"),
            rest_config=info["config"],
        )

    def with_tenants(self, settings):
        """Adds the settings of single tenants, which takes a request for each 10,000."""
        if not settings.config.get("multitenant"):
            return settings
        keys, offset = [], ""
        while offset is not None:
            query = urllib.parse.urlencode(
                {"limit": _TENANT_PAGE_SIZE, "offset": offset}, quote_via=urllib.parse.quote
            )
            page = self._rest.call("GET", f"{self._path}/tenants?{query}")
            keys += [each["shard_key"] for each in page["tenants"] if "shard_key" in each]
            offset = page["next_page_offset"]
        try:
            limits = self._rest.call("GET", f"{self._path}/tenant-limits")["limits"]
        except RequestFailed as error:
            if error.reason != "UNKNOWN_ROUTE":
                raise
            print_status("warning: this server is too old to export the limits of single tenants")
            limits = {}
        return msgspec.structs.replace(settings, shard_keys=keys, limits_by_tenant=limits)

    def create(self, settings, config_overrides, takes_derived_vectors):
        """If `takes_derived_vectors`, the fields become derived only with `set_sources`."""
        config = dict(settings.config)
        if takes_derived_vectors:
            unset = {"source": None, "source_template": None}
            config["vectors"] = [each | unset for each in settings.vector_configs]
        # A single node has one replica for lack of others, and Qdrant has one by default. The
        # server's default replicates the collection as soon as there are enough workers.
        if (source_factor := config.get("replication_factor")) == 1:
            del config["replication_factor"]
        self._create(settings, config | config_overrides)
        if "replication_factor" in config_overrides:
            return
        factor = self._describe().config.replication_factor
        if source_factor == 1 < factor:
            print_status(
                f"{self.name} has {factor} replicas, the default of this cluster, instead of the "
                "source's 1. --replication-factor sets another number."
            )
        elif source_factor == 2:
            print_status(
                f"warning: {self.name} has 2 replicas like its source, but needs 3 to survive a "
                f"failure. Run `vectron admin replication --collection {self.name} --factor 3`."
            )

    def _create(self, settings, config):
        if settings.rest_config:
            _create_over_rest(self._rest, self.name, settings.rest_config, config)
            self._set_index_settings(settings.vector_configs)
            return
        request = self._grpc.request("CreateCollection")
        try:
            json_format.ParseDict(config | {"name": self.name}, request.config)
        except json_format.ParseError as error:
            raise TransferError(f"the server does not support these settings: {error}") from None
        try:
            self._grpc.call("CreateCollection", request)
        except RequestFailed as error:
            # An earlier attempt of this request may have created the collection.
            if error.reason != "COLLECTION_EXISTS":
                raise

    def create_indexes(self, schemas):
        self._rest.create_indexes(self.name, schemas)

    def set_indexes_and_metadata(self, settings):
        self.create_indexes(settings.payload_indexes)
        if settings.metadata:
            self._grpc.call("ChangeCollection", name=self.name, metadata=settings.metadata)

    def set_sources(self, settings):
        """Makes the fields derived that were so in `settings`. They keep the vectors that they have."""
        sources = {
            each.get("name", ""): {
                "source": each["source"],
                "template": each.get("source_template"),
            }
            for each in settings.vector_configs
            if "source" in each
        }
        if sources:
            self._rest.call("PATCH", self._path, {"vectors": sources})

    def set_strict_mode(self, limits):
        """Sets the limits one by one, and warns about those that the server does not support."""
        for key, value in limits.items():
            try:
                self._rest.call("PATCH", self._path, {"strict_mode_config": {key: value}})
            except RequestFailed as error:
                if error.reason not in ("UNSUPPORTED", "INVALID_ARGUMENT"):
                    raise
                print_status(
                    f"warning: {self.name}: the strict mode limit {key} was not copied: {error}"
                )

    def set_policies(self, settings):
        """Copies the shard keys, the limits on tenants and the expiry rule.

        The server rejects a rule that would delete most of the points. It is then copied paused.
        """
        for key in settings.shard_keys:
            self._rest.call("PUT", f"{self._path}/shards", {"shard_key": key})
        for tenant, limits in settings.limits_by_tenant.items():
            name = urllib.parse.quote(tenant, safe="")
            self._rest.call("PUT", f"{self._path}/tenants/{name}/limits", limits)
        body = {key: value for key, value in settings.rest_config.items() if key in _POLICIES}
        if not body:
            return
        try:
            self._rest.call("PATCH", self._path, body)
        except RequestFailed as error:
            if error.reason != "INVALID_ARGUMENT" or "expiry" not in body:
                raise
            body["expiry"] = body["expiry"] | {"paused": True}
            self._rest.call("PATCH", f"{self._path}?force=true", body)
            print_status(
                f"warning: most points of {self.name} have expired, so its expiry is paused. To "
                f"resume it, run `vectron admin resume-expiry --collection {self.name}`."
            )

    def add_alias(self, alias):
        """Creates the alias, unless it already routes requests to another collection."""
        aliases = self._rest.call("GET", "/aliases")["aliases"]
        owner = {each["alias_name"]: each["collection_name"] for each in aliases}.get(alias)
        if owner is None:
            action = {"create_alias": {"collection_name": self.name, "alias_name": alias}}
            self._rest.call("POST", "/collections/aliases", {"actions": [action]})
        elif owner != self.name:
            print_status(f"warning: the alias {alias} was not copied, because it refers to {owner}")

    def count(self):
        return self._grpc.call("Count", collection=self.name).count

    def next_number(self, start):
        """Returns the lowest integer id that is in use and at least `start`, or None."""
        # Integer ids sort before string ids.
        page = next(self._pages("Scroll", start, 1))
        found = split_id(_decode_id(page.points[0].id))[1] if page.points else None
        return found if type(found) is int else None

    def upsert(self, points):
        """Returns, by id, why the model has rejected the text of a point's derived vector."""
        vectors = (each for point in points for each in point.vectors.values())
        embeds = self.derived_fields or any(type(each) is Document for each in vectors)
        if self._grpc is None or embeds:
            body = {"points": [msgspec.Raw(jsonl.encode_point(point)) for point in points]}
            path, warnings = f"{self._path}/points?wait=true", []
            self._rest.call("PUT", path, body, timeout_s=EMBEDDING_TIMEOUT_S, warn=warnings.append)
            return self._finish_embedding({point.id for point in points}) if warnings else {}
        request = self._grpc.request("StoreVector", collection=self.name)
        add = request.points.add
        for point in points:
            _encode_point(point, add())
        self._grpc.write("StoreVector", request)
        return {}

    def delete(self, ids):
        for start in range(0, len(ids), _ID_SET_PAGE_SIZE):
            page = list(map(_encode_id, ids[start : start + _ID_SET_PAGE_SIZE]))
            request = self._grpc.request("DeleteVectors", collection=self.name, ids=page)
            self._grpc.write("DeleteVectors", request)

    def without_derived(self, point):
        vectors = {k: v for k, v in point.vectors.items() if k not in self.derived_fields}
        return point._replace(vectors=vectors)

    def without_rejected_embedding(self, point):
        """Returns the point without its dense vector if the model rejects the text, or else None."""
        vectors = dict(point.vectors)
        if type(document := vectors.pop(text.DENSE, None)) is Document:
            if text.is_rejected(self._rest, self.name, split_id(point.id)[0] or None, *document):
                return point._replace(vectors=vectors)
        return None

    def get(self, ids):
        """Returns a dict from id to point, without the ids that do not exist."""
        ids = list(map(_encode_id, ids))
        response = self._grpc.call("GetVectors", collection=self.name, ids=ids, select=_SELECT_ALL)
        found = self._decode(response.points)
        found = map(self.without_derived, found) if self.derived_fields else found
        # A credential that is bound to a tenant asks for plain ids.
        return {key: point for point in found for key in (point.id, split_id(point.id)[1])}

    def scroll(self, first_id, page_size):
        """Yields (points, next_id) for each page, starting at `first_id` if it is not None.

        `next_id` is the first id of the next page, or None on the last page.
        """
        for page in self._pages("Scroll", first_id, page_size, select=_SELECT_ALL):
            next_id = _decode_id(page.next) if page.HasField("next") else None
            yield self._decode(page.points), next_id

    def ids(self):
        for page in self._pages("Scroll", None, _ID_SET_PAGE_SIZE):
            yield from (_decode_id(record.id) for record in page.points)

    def id_set_names(self):
        """Lists the id sets. That of a tenant is called TENANT/NAME."""
        sets = self._grpc.call("ListIdSets", collection=self.name).id_sets
        return [f"{each.tenant}/{each.name}" if each.tenant else each.name for each in sets]

    def has_whole_id_set(self, name):
        """Whether all shards have the set. One that replaced a lost shard does not."""
        try:
            next(self.read_id_set(name), None)
        except RequestFailed as error:
            if error.reason != "INVALID_ARGUMENT" or "has no id set" not in str(error):
                raise
            return False
        return True

    def read_id_set(self, name):
        """Yields the ids in order, without their tenant."""
        tenant, _, name = name.rpartition("/")
        read = {"tenants": [tenant] if tenant else []}
        for page in self._pages("ScrollIdSet", None, _ID_SET_PAGE_SIZE, name=name, read=read):
            yield from (each.text or each.number for each in page.ids)

    def write_id_set(self, name, ids):
        """Replaces the contents of the id set `name` with the ids from the iterator `ids`."""
        tenant, _, name = name.rpartition("/")
        change = "replace"
        while (page := list(itertools.islice(ids, _ID_SET_PAGE_SIZE))) or change == "replace":
            fields = {"name": name, "tenant": tenant, change: {"ids": list(map(_encode_id, page))}}
            request = self._grpc.request("ChangeIdSet", collection=self.name, **fields)
            self._grpc.write("ChangeIdSet", request)
            change = "add"

    def _finish_embedding(self, ids):
        plain_ids = list({split_id(each)[1] for each in ids})
        tenants = list({split_id(each)[0] for each in ids} - {""}) or None
        reasons = {}
        for field in self.derived_fields:
            for each in derived.retry(
                self._rest, self.name, field, points=plain_ids, shard_key=tenants
            ):
                key = TenantId(str(each["shard_key"]), each["id"]) if tenants else each["id"]
                reasons[key] = each["reason"]
        return reasons

    def _set_index_settings(self, vector_configs):
        """Applies the settings that a REST request cannot express or that a tuning hint hides."""
        created = {each.get("name", ""): each for each in self.settings().vector_configs}
        changes = [
            {"name": each.get("name", ""), "quantization": each.get("quantization")}
            | each.get("hnsw", {})
            for each in vector_configs
            if each != created[each.get("name", "")]
        ]
        if changes:
            self._grpc.call("ChangeCollection", name=self.name, vectors=changes)

    def _decode(self, records):
        return [_decode_point(record) for record in records]

    def _describe(self):
        return self._grpc.call("GetCollection", name=self.name).collection

    def _pages(self, method, first_id, page_size, **fields):
        strict_mode = msgspec.json.decode(self._describe().strict_mode or "{}")
        fields["limit"] = allowed_page_size(strict_mode, page_size)
        start = None if first_id is None else _encode_id(first_id)
        while True:
            page = self._grpc.call(method, collection=self.name, **fields, **{"from": start})
            yield page
            if not page.HasField("next"):
                return
            start = page.next
