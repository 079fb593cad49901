"""Runs a BERT cross-encoder from its original weights, with NumPy.

FastEmbed runs only models that were exported to ONNX, and the alternative, PyTorch, is many times
the size of the rest of the package. The network is that of Devlin et al., "BERT" (NAACL 2019), with
the scoring head of Nogueira and Cho, "Passage Re-ranking with BERT" (2019).
"""

import contextlib
import functools
import json
import pathlib

import numpy as np
from huggingface_hub import snapshot_download
from safetensors.numpy import load_file
from tokenizers import Tokenizer, Truncation

_FILES = ["config.json", "tokenizer.json", "model.safetensors"]


def _gelu(x):
    """The approximation of Hendrycks and Gimpel (2016), because NumPy has no error function."""
    for rows in np.array_split(x, len(x) // 16 + 1):  # in place, in blocks that fit the cache
        rows *= 0.5 + 0.5 * np.tanh(rows * (0.7978845608 + 0.0356774081 * rows * rows))
    return x


def _download(name, cache_dir):
    download = functools.partial(
        snapshot_download, name, cache_dir=cache_dir, allow_patterns=_FILES
    )
    # A model that is in the cache must not need the network.
    with contextlib.suppress(OSError):
        directory = pathlib.Path(download(local_files_only=True))
        if all((directory / file).exists() for file in _FILES):
            return directory
    return pathlib.Path(download())


class CrossEncoder:
    """A model from the Hugging Face Hub, with the interface of FastEmbed's. Thread-safe."""

    def __init__(self, name, cache_dir):
        directory = _download(name, cache_dir)
        self._config = json.loads((directory / "config.json").read_bytes())
        self._weights = load_file(directory / "model.safetensors")
        self.token_count_max = self._config["max_position_embeddings"]
        tokenizer = Tokenizer.from_file(directory / "tokenizer.json")
        tokenizer.padding = None
        tokenizer.truncation = Truncation(self.token_count_max)
        self.tokenizer = tokenizer.compile()

    def rerank(self, query, documents):
        """Returns a logit for each document. A pair that is too long is truncated."""
        return [self._score(self.tokenizer.encode((query, document))) for document in documents]

    def _score(self, tokens):
        def embedding(kind, ids):
            return self._weights[f"bert.embeddings.{kind}_embeddings.weight"][ids]

        x = embedding("word", tokens.ids) + embedding("token_type", tokens.type_ids)
        x = self._normalize("bert.embeddings", x + embedding("position", slice(len(x))))
        layer_count = self._config["num_hidden_layers"]
        for n in range(layer_count):
            # The score depends only on the last layer's output for the first token.
            x = self._layer(f"bert.encoder.layer.{n}", x if n + 1 < layer_count else x[:1], x)
        return self._linear("classifier", np.tanh(self._linear("bert.pooler.dense", x))).item()

    def _layer(self, name, x, context):
        """Returns the outputs for the tokens `x`, which attend to `context`. Rows are tokens."""
        attended = self._attend(f"{name}.attention.self", x, context)
        x = self._add_and_normalize(f"{name}.attention.output", x, attended)
        expanded = _gelu(self._linear(f"{name}.intermediate.dense", x))
        return self._add_and_normalize(f"{name}.output", x, expanded)

    def _attend(self, name, x, context):
        queries, keys, values = (
            np.hsplit(self._linear(f"{name}.{part}", rows), self._config["num_attention_heads"])
            for part, rows in (("query", x), ("key", context), ("value", context))
        )
        heads = []
        for query, key, value in zip(queries, keys, values):
            weights = (query * query.shape[1] ** -0.5) @ key.T
            weights -= weights.max(axis=1, keepdims=True)
            np.exp(weights, out=weights)
            heads.append(weights @ value / weights.sum(axis=1, keepdims=True))
        return np.hstack(heads)

    def _add_and_normalize(self, name, x, update):
        return self._normalize(name, x + self._linear(f"{name}.dense", update))

    def _linear(self, name, x):
        result = x @ self._weights[f"{name}.weight"].T
        result += self._weights[f"{name}.bias"]
        return result

    def _normalize(self, name, x):
        x = x - x.mean(axis=1, keepdims=True)
        x /= np.sqrt((x * x).mean(axis=1, keepdims=True) + self._config["layer_norm_eps"])
        weights = self._weights
        return x * weights[f"{name}.LayerNorm.weight"] + weights[f"{name}.LayerNorm.bias"]
