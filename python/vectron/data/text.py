"""The fields that make text searchable: an embedding, and a text index or a BM25 vector."""

import re

from vectron.data.errors import INVALID_REQUEST, RequestFailed, TransferError
from vectron.data.rest import EMBEDDING_TIMEOUT_S, collection_path

DENSE = "dense"
BM25 = "bm25"
BM25_MODEL = "qdrant/bm25"
CHUNK_FIELDS = ("path", "section", "text")  # the payload fields with the words that find a chunk
CHUNK_SOURCE = ["context", "text"]  # those from which its vector is derived
INDEX = {"type": "text", "scoring": True}
_UNQUOTED_KEY = re.compile(r"[A-Za-z0-9_\x80-\U0010ffff-]+")


def payload_path(key):
    """Returns the path of a top-level key as the server writes it, or None if it can have none."""
    if '"' in key or "\\" in key:
        return None
    return key if _UNQUOTED_KEY.fullmatch(key) else f'"{key}"'


def scored_fields(info):
    """Returns the fields whose text index has scoring, from a collection's REST description."""
    indexes = info.get("payload_schema") or {}
    return sorted(name for name in indexes if (indexes[name].get("params") or {}).get("scoring"))


def missing_index(name, info, key):
    """Returns {path: INDEX} unless the payload field `key` has such an index, and else {}.

    `info` is the REST description of the collection `name`. Raises TransferError if the field cannot
    get one.
    """
    if (path := payload_path(key)) is None:
        raise TransferError(f"'{key}' has \" or \\ in its name, so it cannot have a text index")
    if path in scored_fields(info):
        return {}
    if path in (info.get("payload_schema") or {}):
        # Replacing that index would change what filters match.
        raise TransferError(
            f"the field '{key}' of {name} has an index, but not a text index with scoring. "
            "Delete that index, or use a new collection."
        )
    return {path: INDEX}


def dense_fields(info):
    """Returns the settings of each dense vector field by name. The unnamed one is ""."""
    vectors = info["config"]["params"].get("vectors") or {}
    return {"": vectors} if isinstance(vectors.get("size"), int) else vectors


def vector_fields(info):
    return [*dense_fields(info), *(info["config"]["params"].get("sparse_vectors") or ())]


def only_dense_field(name, info):
    """Returns the field for a vector that comes without a name, or raises TransferError."""
    fields = list(dense_fields(info))
    if "" in fields or len(fields) == 1:
        return min(fields)
    problem = (
        f"several dense vector fields. Name one of {fields}" if fields else "no dense vector field"
    )
    raise TransferError(f"the collection {name} has {problem}")


def models(model, with_bm25):
    """Returns the model of each vector field. `model` embeds the text, and may be None."""
    return ({DENSE: model} if model else {}) | ({BM25: BM25_MODEL} if with_bm25 else {})


def has_bm25(config):
    """Whether a collection finds keywords with a vector, as those that release 1.0 made do."""
    return BM25 in (config["params"].get("sparse_vectors") or {})


def document(text, model):
    """Returns the JSON from which the server computes a vector."""
    if model != BM25_MODEL:
        return {"text": text, "model": model}
    # This tokenizer also splits Chinese, Japanese and Thai, and is otherwise like the default.
    return {"text": text, "model": model, "options": {"tokenizer": "multilingual"}}


def is_rejected(rest, collection, tenant, content, model):
    """Whether the model rejects this text in particular, for example as too long.

    An error that any text would cause, such as an unknown model, does not count.
    """

    def embeds(probe):
        query = {"query": document(probe, model), "using": DENSE, "limit": 1, "shard_key": tenant}
        path = f"{collection_path(collection)}/points/query"
        try:
            rest.call("POST", path, query, timeout_s=EMBEDDING_TIMEOUT_S)
        except RequestFailed as error:
            if error.reason not in INVALID_REQUEST:
                raise
            return False
        return True

    return not embeds(content) and embeds("a")


def describe(model, with_bm25):
    keywords = f"vector '{BM25}'" if with_bm25 else "text index"
    if model:
        return f"vector '{DENSE}' (embedded by {model}) and {keywords}"
    return f"{keywords} only, because no embedding model was named"


def model_for_collection(name, config, model):
    """Returns the model with which to write into an existing collection, or None if it has none.

    `config` is the collection's config as REST reports it, and `model` is the user's choice or
    None. Raises TransferError if they do not fit together.
    """
    params = config["params"]
    recorded = config.get("embedding_models", {}).get(DENSE)
    has_dense = DENSE in (params.get("vectors") or {})
    if model and not has_dense:
        raise TransferError(
            f"the collection {name} has no vector field '{DENSE}' for the model {model}. Add the "
            "field, or use a new collection."
        )
    if model and recorded and model.lower() != recorded.lower():
        raise TransferError(
            f"the collection {name} was embedded with {recorded}, not {model}. To change the "
            f"model, run `vectron model {name} {model}`."
        )
    if has_dense and not (recorded or model):
        raise TransferError(f"the vector field '{DENSE}' of {name} records no model. Name one.")
    return recorded or model
