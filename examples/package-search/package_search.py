"""Searches Debian packages by description.

The data comes from this machine's apt package lists. Each description is stored as a dense
embedding, for semantic search, and as a BM25 sparse vector, for keyword search. A query runs both
searches and merges the results with reciprocal rank fusion.
"""

import argparse
import json
import subprocess
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import numpy as np
import onnxruntime
from huggingface_hub import hf_hub_download
from qdrant_client import QdrantClient, models
from tokenizers import Padding, Tokenizer, Truncation
from tqdm import tqdm

COLLECTION = "packages"
MODEL = "Xenova/all-MiniLM-L6-v2"


class Embedder:
    def __init__(self):
        self.tokenizer = Tokenizer.from_file(hf_hub_download(MODEL, "tokenizer.json")).compile()
        self.session = onnxruntime.InferenceSession(
            hf_hub_download(MODEL, "onnx/model_quantized.onnx")
        )

    def __call__(self, texts):
        encoded = self.tokenizer.encode_batch(texts, padding=Padding(), truncation=Truncation(128))
        mask = np.array([e.attention_mask for e in encoded], dtype=np.int64)
        ids = np.array([e.ids for e in encoded], dtype=np.int64)
        tokens = self.session.run(
            None, {"input_ids": ids, "attention_mask": mask, "token_type_ids": np.zeros_like(ids)}
        )[0]
        means = (tokens * mask[..., None]).sum(axis=1) / mask.sum(axis=1, keepdims=True)
        return (means / np.linalg.norm(means, axis=1, keepdims=True)).tolist()


def read_packages(count):
    """Returns the `count` packages with the most tags, or all packages if `count` is 0."""
    lists = subprocess.run(["apt-cache", "dumpavail"], check=True, capture_output=True, text=True)
    packages = {}
    for stanza in lists.stdout.split("\n\n"):
        lines = stanza.replace("\n ", " ").split("\n")
        fields = dict(line.split(": ", 1) for line in lines if ": " in line)
        if "Description" not in fields:
            continue
        tags = [tag.strip() for tag in fields.get("Tag", "").split(",") if tag.strip()]
        packages[fields["Package"]] = {
            "name": fields["Package"],
            "summary": fields["Description"],
            "tags": tags,
            "section": fields.get("Section", "misc").split("/")[-1],
            "installed_kib": int(fields.get("Installed-Size", 0)),
        }
    ordered = sorted(packages.values(), key=lambda package: -len(package["tags"]))
    return ordered[:count] if count else ordered


def bm25_document(text):
    return models.Document(text=text, model="qdrant/bm25")


def upload(client, embed, count):
    """Uploads the packages, resuming an earlier run. A package's id is its list position."""
    if not client.collection_exists(COLLECTION):
        client.create_collection(
            COLLECTION,
            vectors_config={
                "meaning": models.VectorParams(size=384, distance=models.Distance.COSINE)
            },
            sparse_vectors_config={
                "words": models.SparseVectorParams(modifier=models.Modifier.IDF)
            },
        )
    stored = client.count(COLLECTION).count
    if count and stored >= count:
        return
    packages = read_packages(count)
    for first in tqdm(range(stored, len(packages), 64), unit="batch", desc="uploading"):
        batch = packages[first : first + 64]
        texts = [f"{p['name']}: {p['summary']}" for p in batch]
        client.upsert(
            COLLECTION,
            [
                models.PointStruct(
                    id=first + i,
                    payload=package,
                    vector={"meaning": vector, "words": bm25_document(text)},
                )
                for i, (package, text, vector) in enumerate(zip(batch, texts, embed(texts)))
            ],
        )


def search(client, embed, text, section="", limit=10):
    conditions = [models.FieldCondition(key="section", match=models.MatchValue(value=section))]
    found = client.query_points(
        COLLECTION,
        limit=limit,
        query=models.FusionQuery(fusion=models.Fusion.RRF),
        query_filter=models.Filter(must=conditions) if section else None,
        prefetch=[
            models.Prefetch(query=embed([text])[0], using="meaning", limit=50),
            models.Prefetch(query=bm25_document(text), using="words", limit=50),
        ],
    )
    return [hit.payload for hit in found.points]


def serve(client, embed, port):
    page = Path(__file__).with_name("page.html").read_bytes()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            self.respond(page, "text/html; charset=utf-8")

        def do_POST(self):
            query = json.loads(self.rfile.read(min(int(self.headers["Content-Length"]), 10_000)))
            if self.path == "/sections":
                hits = client.facet(COLLECTION, "section", limit=100).hits
                result = sorted(hit.value for hit in hits)
            else:
                result = search(client, embed, query["text"], query["section"])
            self.respond(json.dumps(result).encode(), "application/json")

        def respond(self, body, content_type):
            self.send_response(200)
            self.send_header("Content-Type", content_type)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    try:
        server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
    except OSError as error:
        raise SystemExit(f"port {port}: {error.strerror}; choose another with --port") from None
    print(f"search at http://127.0.0.1:{server.server_port}/ (press Ctrl-C to stop)", flush=True)
    server.serve_forever()


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--url", default="http://127.0.0.1:6333", help="Vectron's REST URL")
    parser.add_argument("--count", type=int, default=3000, help="packages to upload (0: all)")
    parser.add_argument("--port", type=int, default=8080, help="port of the search page")
    parser.add_argument("--section", default="", help="search only this Debian section")
    parser.add_argument("text", nargs="*", help="search query; omit it to serve the search page")
    args = parser.parse_args()
    client = QdrantClient(url=args.url, cloud_inference=True, timeout=60)
    embed = Embedder()
    upload(client, embed, args.count)
    if not args.text:
        return serve(client, embed, args.port)
    for package in search(client, embed, " ".join(args.text), args.section):
        print(f"{package['name']:28} {package['summary']}")


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        pass
