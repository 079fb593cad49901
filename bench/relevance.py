"""Reports nDCG@10 of keyword, dense, hybrid and reranked search on a data set in BEIR's layout.

The directory has corpus.jsonl, queries.jsonl and qrels/SPLIT.tsv, each possibly compressed as .gz.
Scores follow BEIR (Thakur et al., 2021): the gain is the judgment, every judged query counts, and a
document with the query's own id is ignored.
"""

import collections
import gzip
import hashlib
import json
import math
import os
import pathlib
import statistics

from bench.harness import BenchError, K, reporting
from vectron_tools import BUILD_DIR

_BATCH_SIZE = 256


def read_lines(path):
    compressed = path.with_name(f"{path.name}.gz")
    opener, path = (gzip.open, compressed) if compressed.exists() else (open, path)
    with opener(path, "rt", encoding="utf-8") as lines:
        yield from filter(str.strip, lines)


def document_text(row):
    """Returns the text to index for a row of corpus.jsonl."""
    return f"{row.get('title') or ''} {row['text']}".strip()


def load_queries(directory, split):
    """Returns (id, text, {document id: gain}) for each query that has judgments."""
    gains = collections.defaultdict(dict)
    try:
        for line in list(read_lines(directory / "qrels" / f"{split}.tsv"))[1:]:
            query, document, gain = line.split("\t")
            gains[query][document] = max(0, int(gain))
        rows = map(json.loads, read_lines(directory / "queries.jsonl"))
        texts = {str(row["_id"]): row["text"] for row in rows}
        return [(query, texts[query], each) for query, each in gains.items()]
    except (KeyError, ValueError) as error:
        raise BenchError(
            f"the queries of {directory} are not in BEIR's layout: {error!r}"
        ) from None


def ndcg(ranking, gains):
    """Järvelin and Kekäläinen (TOIS 2002), as trec_eval's ndcg_cut computes it."""

    def discounted(values):
        return sum(gain / math.log2(rank + 2) for rank, gain in enumerate(values[:K]))

    ideal = discounted(sorted(gains.values(), reverse=True))
    return discounted([gains.get(document, 0) for document in ranking]) / ideal if ideal else 0


def misspell(question):
    """Drops the middle letter of the two longest words."""
    words = question.split()
    for n in sorted(range(len(words)), key=lambda n: -len(words[n]))[:2]:
        middle = len(words[n]) // 2
        words[n] = words[n][:middle] + words[n][middle + 1 :] or words[n]
    return " ".join(words)


def _embed(models, model, texts, cache):
    """Each batch has its own file, so an interrupted run loses little."""
    import numpy as np

    path = cache / f"{hashlib.sha256(json.dumps([model, texts]).encode()).hexdigest()[:32]}.npy"
    if not path.exists():
        cache.mkdir(parents=True, exist_ok=True)
        partial = path.with_suffix(f".{os.getpid()}.npy")
        np.save(partial, models.embed(model, texts, "passage"))
        partial.replace(path)
    return np.load(path).tolist()


def _load_corpus(client, arguments, model):
    """Stores each document as one chunk, with the settings that `index_folder` chooses."""
    from vectron import embedding_server
    from vectron.data.chunk_store import ChunkStore, batched
    from vectron.data.errors import progress
    from vectron.data.rest import QdrantClientRest, Retrier

    rest = QdrantClientRest(client, Retrier(window_s=30))
    store = ChunkStore(rest, "corpus", tenant=None)
    store.open(model)
    store.prepare()
    models = embedding_server.Models()
    rows = progress(
        "loading", items=read_lines(arguments.directory / "corpus.jsonl"), unit="documents"
    )
    for batch in batched(enumerate(map(json.loads, rows)), _BATCH_SIZE):
        texts = [document_text(row) for _, row in batch]
        vectors = _embed(models, model, texts, arguments.cache)
        points = [
            {"id": n, "vector": {"dense": vector}, "payload": {"text": text, "id": str(row["_id"])}}
            for (n, row), text, vector in zip(batch, texts, vectors)
        ]
        rest.call("PUT", "/collections/corpus/points?wait=true", {"points": points})
    return store.count()


def _searches(client, arguments, model):
    """Returns functions from a question to hits, by name. One more hit may replace an ignored one."""
    from qdrant_client import models

    import vectron

    def search(question, **options):
        return vectron.search(client, "corpus", question, limit=K + 1, **options)

    def plain_rrf(question):
        prefetch = [
            models.Prefetch(query=models.Document(text=question, model=model), using="dense"),
            models.Prefetch(query=models.TextQuery(text=question), using="text"),
        ]
        query = models.FusionQuery(fusion="rrf")
        return client.query_points("corpus", query, prefetch=prefetch, limit=K + 1).points

    searches = {
        "Keyword": lambda question: search(question, mode="keyword"),
        "Keyword, two words misspelled": lambda question: search(
            misspell(question), mode="keyword"
        ),
        "Dense": lambda question: search(question, mode="dense"),
        "Hybrid, RRF with the API's defaults": plain_rrf,
        "Hybrid": search,
    }
    if arguments.rerank:
        options = {"rerank": arguments.rerank, "rerank_count": arguments.rerank_count}
        name = f"Hybrid, the best {arguments.rerank_count} reranked"
        searches[name] = lambda question: search(question, **options)
    return searches


def _measure(arguments, directory):
    import vectron
    from vectron.data.errors import TransferError, progress

    os.environ["VECTRON_BINARY"] = os.fspath(arguments.binary)
    model = arguments.model or vectron.DEFAULT_MODEL
    queries = load_queries(arguments.directory, arguments.split)
    if not queries:
        raise BenchError(f"the split {arguments.split} has no judgments")
    scores = collections.defaultdict(dict)  # by search and query
    try:
        with vectron.open(directory / "data") as client:
            count = _load_corpus(client, arguments, model)
            for name, search in _searches(client, arguments, model).items():
                for query, question, gains in progress(name, items=queries, unit="queries"):
                    found = [hit.payload["id"] for hit in search(question)]
                    scores[name][query] = ndcg([each for each in found if each != query], gains)
    except (TransferError, vectron.EmbeddedError) as error:
        raise BenchError(str(error)) from None
    return {"model": model, "documents": count, "queries": len(queries), "ndcg": scores}


def _table_rows(result):
    rows = [reporting.Row(name.title(), str(result[name])) for name in ("documents", "queries")]
    for name, scores in result["ndcg"].items():
        rows.append(reporting.Row(f"nDCG@{K}: {name}", f"{statistics.fmean(scores.values()):.3f}"))
    return rows


def main():
    parser = reporting.make_parser("relevance", __doc__)
    add = parser.add_argument
    add("directory", type=pathlib.Path)
    add("--split", default="test", help="the judgments to use; tune on train (default: test)")
    add("--model", help="a local embedding model (default: the package's)")
    add("--rerank", metavar="MODEL", help="a local reranking model (default: no reranking)")
    add("--rerank-count", type=int, default=20, help="the hits to rerank (default: %(default)s)")
    cache = BUILD_DIR / "bench" / "embeddings"
    add("--cache", type=pathlib.Path, default=cache, help="keeps the corpus's embeddings")
    reporting.report(parser.parse_args(), _measure, _table_rows)


if __name__ == "__main__":
    main()
