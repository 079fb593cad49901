"""Serves local models: OpenAI's POST /v1/embeddings, and Cohere's POST /v1/rerank.

`vectron serve-embeddings` calls main(). Embedded mode runs this module on a socket that it has
already bound. A model is downloaded and loaded when a request first names it.
"""

import argparse
import base64
import collections
import functools
import hmac
import http.server
import ipaddress
import json
import math
import os
import pathlib
import re
import socket
import sys
import threading
import traceback

from vectron import DEFAULT_MODEL, DEFAULT_RERANKER

_BODY_BYTES_MAX = 16 << 20
_INPUT_COUNT_MAX = 2048
_LOADED_MODEL_COUNT_MAX = 4
_BATCH_SIZE = 32

_SEARCH_TASK = (
    "Instruct: Given a web search query, retrieve relevant passages that answer the query"
)
# The (query, passage) prefixes that models were trained with, from their model cards. FastEmbed
# does not add them.
_PREFIXES = {
    r"BAAI/bge-.*-en.*|mixedbread-ai/mxbai-embed-large-v1|snowflake/snowflake-arctic-embed-.*": (
        "Represent this sentence for searching relevant passages: ",
        "",
    ),
    r"BAAI/bge-.*-zh.*": ("为这个句子生成表示以用于检索相关文章：", ""),
    r"nomic-ai/nomic-embed-text-.*": ("search_query: ", "search_document: "),
    r"intfloat/.*e5-.*": ("query: ", "passage: "),
    r"google/embeddinggemma-.*": ("task: search result | query: ", "title: none | text: "),
    r"Qwen/Qwen3-Embedding-.*|papr-ai/papr-embed-.*": (f"{_SEARCH_TASK}\nQuery:", ""),
    r"Qdrant/stella-en-.*": (f"{_SEARCH_TASK}.\nQuery: ", ""),
}

_MISSING_EXTRA = (
    "local models need the `embed` extra of the vectron package: run "
    '`pip install ".[embed]"` in the repository, or `pip install fastembed safetensors`'
)


class RequestError(Exception):
    def __init__(self, status, message):
        super().__init__(message)
        self.status = status


def prefix(model, input_type):
    """Returns the text that `model` expects before an input of type "query" or "passage"."""
    for pattern, (query, passage) in _PREFIXES.items():
        if re.fullmatch(pattern, model, re.IGNORECASE):
            return {"query": query, "passage": passage}.get(input_type, "")
    return ""


def _cache_dir():
    # FastEmbed's own default is in /tmp, which other users can write to and a reboot empties.
    user_cache = os.environ.get("XDG_CACHE_HOME") or os.path.expanduser("~/.cache")
    return os.environ.get("FASTEMBED_CACHE_PATH") or os.path.join(user_cache, "vectron", "models")


def limit_hub_timeout():
    """Call this before importing the model hub's client, whose HTTP library fails with "timeout is
    too large" on the values that some mirrors recommend."""
    value = os.environ.get("HF_HUB_ETAG_TIMEOUT", "")
    if value.isdecimal():
        os.environ["HF_HUB_ETAG_TIMEOUT"] = str(min(int(value), 24 * 3600))


@functools.cache
def _text_embedding_class():
    """Imports FastEmbed and registers DEFAULT_MODEL, which it does not list under that name."""
    from fastembed import TextEmbedding
    from fastembed.common.model_description import ModelSource, PoolingType

    if all(model["model"] != DEFAULT_MODEL for model in TextEmbedding.list_supported_models()):
        source = ModelSource(hf=DEFAULT_MODEL)
        TextEmbedding.add_custom_model(
            DEFAULT_MODEL, PoolingType.MEAN, normalization=True, sources=source, dim=384
        )
    return TextEmbedding


def _find_embedder(name):
    """Returns a function that loads the model into a `cache_dir`."""
    text_embedding = _text_embedding_class()
    _require_listed(name, text_embedding, DEFAULT_MODEL)
    return functools.partial(text_embedding, name)


def _find_reranker(name):
    from fastembed.rerank.cross_encoder import TextCrossEncoder

    from vectron.cross_encoder import CrossEncoder

    if name.lower() == DEFAULT_RERANKER.lower():
        return functools.partial(CrossEncoder, DEFAULT_RERANKER)
    _require_listed(name, TextCrossEncoder, DEFAULT_RERANKER)
    return functools.partial(TextCrossEncoder, name)


def _require_listed(name, model_class, default):
    if all(name.lower() != each["model"].lower() for each in model_class.list_supported_models()):
        raise RequestError(
            404,
            f"'{name}' is not a local model: use {default}, or one from FastEmbed's "
            f"{model_class.__name__}.list_supported_models()",
        )


def _report_truncation(name, model, inputs):
    """Logs how many of `inputs`, which are texts or pairs of texts, reach the model's limit.

    The protocols have no way to tell the caller that the model did not read the rest.
    """
    if tokenizer := getattr(getattr(model, "model", model), "tokenizer", None):
        limit = getattr(model, "token_count_max", None) or tokenizer.truncation["max_length"]
        if cut := sum(sum(each.attention_mask) == limit for each in tokenizer.encode_batch(inputs)):
            print(
                f"warning: {name} read only the first {limit} tokens of {cut} of "
                f"{len(inputs)} texts. Split long texts into chunks.",
                file=sys.stderr,
                flush=True,
            )


class Models:
    """The loaded models. Thread-safe. Loading one model does not delay the others."""

    def __init__(self):
        limit_hub_timeout()
        self._loaded = {}  # by kind and lower-case name, in the order of loading
        self._load_locks = collections.defaultdict(threading.Lock)  # likewise
        self._lock = threading.Lock()

    def embed(self, name, texts, input_type):
        """Returns one float32 array for each text. The model truncates a text that is too long."""
        model = self._load(_find_embedder, name)
        embed = {"query": model.query_embed, "passage": model.passage_embed}.get(
            input_type, model.embed
        )
        texts = [prefix(name, input_type) + text for text in texts]
        vectors = [vector.astype("<f4") for vector in embed(texts, batch_size=_BATCH_SIZE)]
        _report_truncation(name, model, texts)
        return vectors

    def rerank(self, name, query, texts):
        """Returns a score from 0 to 1 for each text, which is truncated if it is too long."""
        model = self._load(_find_reranker, name)
        logits = list(model.rerank(query, texts))
        _report_truncation(name, model, [(query, text) for text in texts])
        return [(1 + math.tanh(logit / 2)) / 2 for logit in logits]  # the logistic function

    def _load(self, find, name):
        key = find, name.lower()
        if model := self._loaded.get(key):
            return model
        with self._lock:
            try:
                load = find(name)
            except ImportError as error:
                raise RequestError(400, f"{_MISSING_EXTRA} ({error})") from error
            load_lock = self._load_locks[key]
        with load_lock:
            if model := self._loaded.get(key):
                return model
            try:
                model = load(cache_dir=_cache_dir())
            except Exception as error:
                message = f"cannot download or load {name} into {_cache_dir()}: {error}"
                raise RequestError(500, message) from error
            with self._lock:
                if len(self._loaded) == _LOADED_MODEL_COUNT_MAX:
                    del self._loaded[next(iter(self._loaded))]
                self._loaded[key] = model
            return model


def _parse_request(body):
    try:
        request = json.loads(body)
    except (ValueError, RecursionError) as error:
        raise RequestError(400, f"the body is not JSON: {error}") from error
    if not isinstance(request, dict) or not isinstance(request.get("model"), str):
        raise RequestError(400, "`model` must be a string")
    return request


def _texts(request, key):
    texts = request.get(key)
    texts = [texts] if isinstance(texts, str) else texts
    if not isinstance(texts, list) or not all(isinstance(text, str) for text in texts):
        raise RequestError(400, f"`{key}` must be a string or a list of strings, not token ids")
    if not 1 <= len(texts) <= _INPUT_COUNT_MAX:
        raise RequestError(
            400, f"`{key}` has {len(texts)} texts, but must have 1 to {_INPUT_COUNT_MAX}"
        )
    return texts


class _Handler(http.server.BaseHTTPRequestHandler):
    timeout = 60  # seconds that one read or write may take

    def do_POST(self):
        try:
            status, response = 200, self._route()
        except RequestError as error:
            status, response = error.status, {"error": {"message": str(error)}}
        except Exception as error:
            traceback.print_exc()
            status, response = 500, {"error": {"message": f"the model failed: {error}"}}
        body = json.dumps(response).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def _route(self):
        length = self.headers.get("Content-Length", "")
        if not re.fullmatch(r"[0-9]{1,9}", length) or int(length) > _BODY_BYTES_MAX:
            raise RequestError(413, f"Content-Length must be at most {_BODY_BYTES_MAX}")
        given = self.headers.get("Authorization", "").encode()
        key = self.server.api_key
        if key and not hmac.compare_digest(given, f"Bearer {key}".encode()):
            raise RequestError(401, "the API key is missing or wrong")
        body = self.rfile.read(int(length))
        handle = {"/v1/embeddings": self._embed, "/v1/rerank": self._rerank}.get(self.path)
        if handle is None:
            raise RequestError(404, "the only routes are POST /v1/embeddings and POST /v1/rerank")
        # A web page cannot send this type to another origin, so it cannot start downloads.
        if self.headers.get_content_type() != "application/json":
            raise RequestError(415, "Content-Type must be application/json")
        return handle(_parse_request(body))

    def _rerank(self, request):
        query, texts = request.get("query"), _texts(request, "documents")
        count = request.get("top_n") or len(texts)
        if not isinstance(query, str) or not isinstance(count, int) or count < 1:
            raise RequestError(400, "`query` must be a string, and `top_n` a positive integer")
        scores = self.server.models.rerank(request["model"], query, texts)
        best = sorted(range(len(texts)), key=lambda index: -scores[index])[:count]
        return {"results": [{"index": index, "relevance_score": scores[index]} for index in best]}

    def _embed(self, request):
        model, texts = request["model"], _texts(request, "input")
        encoding = request.get("encoding_format") or "float"
        if encoding not in ("float", "base64"):
            raise RequestError(400, "`encoding_format` must be float or base64")
        if request.get("dimensions") is not None:
            raise RequestError(400, "local models do not support `dimensions`")
        vectors = self.server.models.embed(model, texts, self.headers["X-Vectron-Input-Type"])
        data = [
            {
                "object": "embedding",
                "index": index,
                "embedding": (
                    vector.tolist() if encoding == "float" else base64.b64encode(vector).decode()
                ),
            }
            for index, vector in enumerate(vectors)
        ]
        return {"object": "list", "model": model, "data": data}

    def log_request(self, *args):
        pass


def serve(listener, api_key):
    """Serves requests on a listening socket forever. If `api_key` is None, any client may call."""
    server = http.server.ThreadingHTTPServer(None, _Handler, bind_and_activate=False)
    server.socket.close()
    server.socket = listener
    server.api_key = api_key
    server.models = Models()
    server.serve_forever()


def _listen(address, api_key):
    host, _, port = address.rpartition(":")
    if not host or not port.isdecimal():
        raise ValueError(f"--listen is '{address}', but must be HOST:PORT")
    family, *_, address = socket.getaddrinfo(host.strip("[]"), port, type=socket.SOCK_STREAM)[0]
    if not api_key and not ipaddress.ip_address(address[0]).is_loopback:
        raise ValueError(f"listening on the non-loopback address {host} requires --api-key-file")
    listener = socket.create_server(address, family=family)
    print(f"Serving embeddings at http://{host}:{listener.getsockname()[1]}/v1", flush=True)
    return listener


def main(argv):
    parser = argparse.ArgumentParser(
        prog="vectron serve-embeddings",
        description="Serves local models over OpenAI's embeddings protocol and Cohere's reranking "
        "protocol. Give `vectron serve` '*=http://127.0.0.1:6336/v1' as its --embedding-model or "
        "--rerank-model.",
    )
    add = parser.add_argument
    add("--listen", metavar="HOST:PORT", default="127.0.0.1:6336", help="default: %(default)s")
    add("--api-key-file", metavar="FILE", type=pathlib.Path, help="require this bearer token")
    args = parser.parse_args(argv[1:])
    try:
        api_key = args.api_key_file and args.api_key_file.read_text().strip()
        if api_key == "":
            raise ValueError(f"{args.api_key_file} is empty")
        _text_embedding_class()
        serve(_listen(args.listen, api_key), api_key)
    except ImportError as error:
        parser.exit(1, f"{parser.prog}: {_MISSING_EXTRA} ({error})\n")
    except (OSError, ValueError) as error:
        parser.exit(1, f"{parser.prog}: {error}\n")
    except KeyboardInterrupt:
        return 0


if __name__ == "__main__":
    options = json.load(sys.stdin)
    serve(socket.socket(fileno=options["listener_fd"]), options["api_key"])
