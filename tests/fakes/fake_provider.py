"""A provider of embedding and reranking models that misbehaves on request."""

import collections
import contextlib
import hashlib
import http.server
import json
import threading

DIMENSION = 4
AZURE_PATH = "/v1/deployments/d/embeddings?api-version=2024-10-21"
# For each route, the member of a call that has its texts.
_ROUTES = {
    "/v1/embeddings": "input",
    AZURE_PATH: "input",
    "/v1/rerank": "documents",
    "/v1/tei/rerank": "texts",
}


def embedding(text, model, dimension=DIMENSION):
    """The provider's vector for a text. Its components are exact as 32-bit floats."""
    digest = hashlib.shake_128(f"{model} {text}".encode()).digest(dimension)
    return [(byte - 128) / 64 for byte in digest]


def _ranking(query, texts, key):
    """The score of a text is the number of its words that the query has. The best is first."""
    scores = [sum(word in query.split() for word in text.split()) for text in texts]
    ranking = [{"index": i, key: score} for i, score in enumerate(scores)]
    return sorted(ranking, key=lambda item: -item[key])


def _items(count, **members):
    return {"data": [{"index": i, "embedding": [1] * DIMENSION} | members for i in range(count)]}


# A call that contains one of these texts gets this (HTTP status, body, headers...), or no
# response for None.
# The arguments are the number of texts and the API key.
FAULTS = {
    "html": lambda count, key: (200, b"<html>"),
    "no data": lambda count, key: (200, {"object": "list"}),
    "too few": lambda count, key: (200, _items(count - 1)),
    "same index": lambda count, key: (200, _items(count, index=0)),
    "large index": lambda count, key: (200, _items(count, index=1 << 40)),
    "base64": lambda count, key: (200, _items(count, embedding="AACAPw==")),
    "empty": lambda count, key: (200, _items(count, embedding=[])),
    "null": lambda count, key: (200, _items(count, embedding=[None] * DIMENSION)),
    "nan": lambda count, key: (200, _items(count, embedding=[float("nan")] * DIMENSION)),
    "overflow": lambda count, key: (200, _items(count, embedding=[1e39] * DIMENSION)),
    "ragged": lambda count, key: (200, {"data": [{"embedding": [1] * n} for n in (4, 3)]}),
    "short": lambda count, key: (200, _items(count, embedding=[1])),
    "huge": lambda count, key: (200, b" " * (5 << 20)),
    "hang up": lambda count, key: None,
    "redirect": lambda count, key: (307, b""),
    "too long": lambda count, key: (400, {"error": {"message": "at most 512 tokens"}}),
    "not pulled": lambda count, key: (404, {"error": "pull the model first"}),
    "no route": lambda count, key: (404, b"404 page not found"),
    "bad key": lambda count, key: (401, {"error": {"message": f"bad key {key}"}}),
    "echo": lambda count, key: (400, {"error": {"message": f"key {key[:10]}*** is on hold"}}),
    "quota": lambda count, key: (429, {"error": {"message": "slow down"}}, ("Retry-After", "40")),
    "crash": lambda count, key: (500, {"message": "out of memory"}),
}


class FakeProvider(http.server.ThreadingHTTPServer):
    """Besides FAULTS, it knows two texts: "flaky" fails once, and "stall" waits for `resume`.

    A test may set `refuse` to a function that takes a call, and returns a response or None.
    """

    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.url = f"http://127.0.0.1:{self.server_port}/v1"
        self.calls = []  # the request bodies, each with the extra members "key" and "role"
        self.embedded = []  # the texts of the calls that succeeded
        self.refuse = None
        self.resume = threading.Event()
        self.seen = collections.Counter()
        threading.Thread(target=self.serve_forever, args=[0.02], daemon=True).start()

    def close(self):
        self.resume.set()
        self.shutdown()
        self.server_close()

    def respond(self, call, member):
        texts = call[member]
        self.seen.update(texts)
        self.calls.append(call)
        if refusal := self.refuse and self.refuse(call):
            return refusal
        for text in texts:
            if text in FAULTS:
                return FAULTS[text](len(texts), call["key"])
        if "flaky" in texts and self.seen["flaky"] == 1:
            return 503, b""
        if "stall" in texts:
            self.resume.wait()
        self.embedded += texts
        if member == "documents":
            return 200, {"results": _ranking(call["query"], texts, "relevance_score")}
        if member == "texts":
            return 200, _ranking(call["query"], texts, "score")
        dimension = call.get("dimensions", DIMENSION)
        data = [
            {"index": i, "embedding": embedding(text, call["model"], dimension)}
            for i, text in enumerate(texts)
        ]
        return 200, {"data": data[::-1]}  # The protocol allows any order.


class _Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        call = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        call["key"] = self.headers.get("Authorization", "").removeprefix("Bearer ")
        call["role"] = self.headers["X-Vectron-Input-Type"]
        if self.path == AZURE_PATH:
            call["key"] = self.headers["api-key"]
        member = _ROUTES.get(self.path)
        response = self.server.respond(call, member) if member else (404, b"")
        if response is None:
            return
        status, body, *headers = response
        body = body if isinstance(body, bytes) else json.dumps(body).encode()
        with contextlib.suppress(ConnectionError):  # The server may have given up.
            self.send_response(status)
            self.send_header("Content-Length", str(len(body)))
            for name, value in headers:
                self.send_header(name, value)
            if status == 307:
                self.send_header("Location", self.path)
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *args):
        pass
