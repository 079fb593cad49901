"""Reads a collection from a running Qdrant, through its REST API."""

import msgspec

from vectron.data import points
from vectron.data.collection import METRICS, Settings, payload_indexes, without_nulls
from vectron.data.errors import RequestFailed, TransferError, print_status
from vectron.data.rest import allowed_page_size, collection_path
from vectron.data.source import Batch, Source

# Qdrant does not limit the size of a response, so pages are small.
_PAGE_SIZE_MAX = 256


class _Record(msgspec.Struct):
    id: int | str
    vector: msgspec.Raw = msgspec.Raw(b"null")
    payload: msgspec.Raw = msgspec.Raw(b"null")


class _Page(msgspec.Struct):
    points: list[_Record]
    next_page_offset: int | str | None = None


# For each kind of quantization: the option that sets the bits per dimension, and its default.
_BIT_WIDTH_OPTIONS = {
    "binary": ("encoding", "one_bit"),
    "product": ("compression", "x4"),
    "turbo": ("bits", "bits4"),
}
# For each value of those options: the closest number of bits per dimension that Vectron supports.
_BITS = {
    **dict.fromkeys(("one_bit", "x32", "x64", "bits1"), 1),
    **dict.fromkeys(("one_and_half_bits", "two_bits", "x16", "bits1_5", "bits2"), 2),
    **dict.fromkeys(("x8", "bits4"), 4),
}


def list_collections(rest):
    return sorted(each["name"] for each in rest.call("GET", "/collections")["collections"])


def _parse_record(record, shard_key):
    try:
        vectors = points.parse_vectors(msgspec.json.decode(record.vector))
        payload = points.parse_payload(record.payload)
        point_id = points.parse_id(record.id)
        if shard_key is not None:
            point_id = points.TenantId(points.parse_tenant(shard_key), point_id)
        return points.Point(point_id, vectors, payload)
    except points.ROW_ERRORS as error:
        return points.BadRow(f"id {record.id}: {error}")


def _dense_config(name, params, defaults, warn):
    """Converts a dense vector field's Qdrant settings. `defaults` is the collection's config."""
    label = f"the vector field '{name}'" if name else "the vector field"
    hnsw = (defaults.get("hnsw_config") or {}) | without_nulls(params.get("hnsw_config") or {})
    config = {"name": name, "dimension": params["size"], "metric": METRICS[params["distance"]]}
    config["hnsw"] = {}
    for qdrant_key, vectron_key, low, high in (
        ("m", "m", 2, 64),
        ("ef_construct", "ef_construction", 4, 4096),
    ):
        if (value := hnsw.get(qdrant_key)) is None:
            continue
        if value:  # In Qdrant, 0 disables the HNSW graph. For 0, keep Vectron's default.
            config["hnsw"][vectron_key] = min(max(value, low), high)
        if not low <= value <= high:
            used = config["hnsw"].get(vectron_key, "the default")
            warn(f"{label} has hnsw_config.{qdrant_key} {value}. Vectron uses {used}.")
    quantization = params.get("quantization_config") or defaults.get("quantization_config")
    if isinstance(quantization, dict) and "scalar" in quantization:
        config["quantization"] = "QUANTIZATION_SQ8"
    elif isinstance(quantization, dict):
        kind, options = next(iter(quantization.items()))
        option, default = _BIT_WIDTH_OPTIONS.get(kind, (None, None))
        bits = _BITS.get(options.get(option) or default, 8)
        config["quantization"] = f"QUANTIZATION_RABITQ{bits}" if bits < 8 else "QUANTIZATION_SQ8"
        warn(f"{label} has {kind} quantization. Vectron uses its own {bits}-bit codes.")
    # The source can also be a Vectron server. Only Vectron reports the "quantization" key.
    if not quantization and defaults.get("quantization") == "Disabled":
        config["quantization"] = "QUANTIZATION_NONE"
    datatype = params.get("datatype")
    if datatype in ("float16", "uint8"):
        config["datatype"] = f"DATATYPE_{datatype.upper()}"
    elif datatype not in (None, "float32"):
        warn(f"{label} has the datatype {datatype}. Vectron stores it as float32.")
    if params.get("multivector_config"):
        return config | {"kind": "VECTOR_KIND_MULTI"}
    memory = params.get("memory")  # It overrides the older on_disk.
    return config | {"on_disk": memory == "cold" if memory else bool(params.get("on_disk"))}


def _sparse_config(name, params):
    idf_weighting = (params or {}).get("modifier") == "idf"
    config = {"name": name, "kind": "VECTOR_KIND_SPARSE", "metric": METRICS["Dot"]}
    return config | {"idf_weighting": idf_weighting}


class QdrantSource(Source):
    """Scrolls each shard key in id order. Qdrant returns an id only once if several keys have it.

    The cursor is the position of a key, and the id of its next point.
    """

    def __init__(self, rest, name):
        self._rest = rest
        self._name = name
        self._path = collection_path(name)
        info = rest.call("GET", self._path)
        try:
            self._settings = self._convert_settings(info)
        except (KeyError, TypeError, AttributeError) as error:
            raise TransferError(f"cannot interpret the settings of {name}: {error!r}") from None
        aliases = rest.call("GET", f"{self._path}/aliases")["aliases"]
        self.aliases = [each["alias_name"] for each in aliases]
        self.row_count = info.get("points_count") or 0
        self._shard_keys = [None]
        if self._settings.config["multitenant"]:
            self._shard_keys = self._settings.shard_keys = self._list_shard_keys()
        self.fingerprint = [rest.url, name, self._shard_keys]

    def settings(self):
        return self._settings

    def batches(self, size, position=0, cursor=None):
        limit = allowed_page_size(self._settings.strict_mode, min(size, _PAGE_SIZE_MAX))
        index, offset = cursor or (0, None)
        while index < len(self._shard_keys):
            key = self._shard_keys[index]
            body = {"offset": offset, "limit": limit, "with_payload": True, "with_vector": True}
            page = self._rest.call(
                "POST", f"{self._path}/points/scroll", body | {"shard_key": key}, _Page
            )
            rows, offset = [_parse_record(each, key) for each in page.points], page.next_page_offset
            index += offset is None
            yield Batch(self._rest.url + self._path, position + 1, position, rows, (index, offset))
            position += len(rows)

    def _list_shard_keys(self):
        try:
            listed = self._rest.call("GET", f"{self._path}/shards")["shard_keys"]
            keys = {each["key"] for each in listed or []}
        except RequestFailed as error:
            if error.reason:  # Only Vectron gives one. Older versions of Qdrant lack the route.
                raise
            info = self._rest.call("GET", f"{self._path}/cluster")
            keys = {each["shard_key"] for each in info["local_shards"] + info["remote_shards"]}
        if len(set(map(str, keys))) < len(keys):
            raise TransferError(
                f"{self._name} has an integer and a string with the same digits as shard keys, "
                "which are one tenant in Vectron"
            )
        return sorted(keys, key=str)

    def _convert_settings(self, info):
        config = info["config"]
        params = config["params"]
        is_multitenant = params.get("sharding_method") == "custom"

        def warn(text):
            print_status(f"warning: {self._name}: {text}")

        dense = params.get("vectors") or {}
        if isinstance(dense.get("size"), int):
            dense = {"": dense}
        sparse = params.get("sparse_vectors") or {}
        vectors = [_dense_config(name, each, config, warn) for name, each in dense.items()]
        for field in vectors:  # Only a Vectron server reports models and sources.
            if model := config.get("embedding_models", {}).get(field["name"]):
                field["model"] = model
            described = info.get("derived_vectors", {}).get(field["name"], {})
            if "source" in described:
                field |= {
                    "source": described["source"],
                    "source_template": described.get("template"),
                }
                self.has_derived_vectors = True
        vectors += [_sparse_config(name, each) for name, each in sparse.items()]
        for name, each in sparse.items():
            if (each or {}).get("modifier") == "idf":
                warn(
                    f"if the sparse vector '{name}' holds BM25 vectors from Qdrant's server, "
                    "compute them again, or search a text index instead. Vectron's qdrant/bm25 "
                    "makes other terms for text that is not English, so searches would miss it."
                )
        metadata = config.get("metadata")
        return Settings(
            config={
                "vectors": vectors,
                "multitenant": is_multitenant,
                # With shard keys, Qdrant's number is for each key.
                "shard_count": None if is_multitenant else params.get("shard_number"),
                "replication_factor": params.get("replication_factor"),
            },
            payload_indexes=payload_indexes(info),
            metadata=msgspec.json.encode(metadata).decode() if metadata else "",
            strict_mode=without_nulls(config.get("strict_mode_config") or {}),
        )
