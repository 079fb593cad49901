"""The fields that make text searchable: an embedding, and a text index or a BM25 vector."""

from vectron.data.errors import TransferError

DENSE = "dense"
BM25 = "bm25"
BM25_MODEL = "qdrant/bm25"
CHUNK_FIELDS = ("section", "text")  # the payload fields with the words of a document's chunk


def scored_fields(info):
    """Returns the fields whose text index has scoring, from a collection's REST description."""
    indexes = info.get("payload_schema") or {}
    return sorted(name for name in indexes if (indexes[name].get("params") or {}).get("scoring"))


def models(model):
    """Returns the model of each vector field. `model` embeds the text, and may be None."""
    return ({DENSE: model} if model else {}) | {BM25: BM25_MODEL}


def has_bm25(config):
    return BM25 in (config["params"].get("sparse_vectors") or {})


def document(text, model):
    """Returns the JSON from which the server computes a vector."""
    if model != models(None)[BM25]:
        return {"text": text, "model": model}
    # This tokenizer also splits Chinese, Japanese and Thai, and is otherwise like the default.
    return {"text": text, "model": model, "options": {"tokenizer": "multilingual"}}


def describe(model):
    if model:
        return f"vectors '{DENSE}' (embedded by {model}) and '{BM25}'"
    return f"vector '{BM25}' only, because no embedding model was named"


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
            "model, use a new collection."
        )
    if has_dense and not (recorded or model):
        raise TransferError(f"the vector field '{DENSE}' of {name} records no model. Name one.")
    return recorded or model
