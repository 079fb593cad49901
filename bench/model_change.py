"""Moves a collection to another embedding model while it is searched and a node dies.

The directory has a data set in BEIR's layout, such as SciFact. The collection is made by `vectron
import`, and moved by `vectron model`, as in docs/guides/changing-models.md. A search is wrong unless
its best score is the cosine of the provider's own vectors, for one of the two models.
"""

import collections
import concurrent.futures
import functools
import json
import math
import os
import pathlib
import statistics
import subprocess
import sys
import time
import urllib.request

from bench import relevance
from bench.harness import BenchError, K, load, rest
from bench.harness.reporting import Row, at_most, make_parser, print_status, report
from vectron_tools import local_cluster
from vectron_tools.polling import wait_until

COLLECTION = "/collections/corpus"
PROVIDER_TIMEOUT_S = 600
CHANGE_TIMEOUT_S = 24 * 3600
SEARCH_PAUSE_S = 0.2
SCORE_TOLERANCE = 1e-3


@functools.cache
def unit_vector(provider, model, text, role):
    body = json.dumps({"model": model, "input": [text]}).encode()
    headers = {"Content-Type": "application/json", "X-Vectron-Input-Type": role}
    request = urllib.request.Request(f"{provider}/embeddings", body, headers)
    with urllib.request.urlopen(request, timeout=PROVIDER_TIMEOUT_S) as response:
        vector = json.load(response)["data"][0]["embedding"]
    length = math.hypot(*vector)
    return [component / length for component in vector]


def model_of(arguments, question, hit):
    """Returns the model that gives the hit its score, or None."""
    for model in (arguments.old, arguments.new):
        query = unit_vector(arguments.provider, model, question, "query")
        passage = unit_vector(arguments.provider, model, hit["payload"]["text"], "passage")
        if abs(sum(a * b for a, b in zip(query, passage)) - hit["score"]) < SCORE_TOLERANCE:
            return model
    return None


def run_command(node, *command):
    addresses = {"VECTRON_URL": node.http_url, "VECTRON_GRPC": node.grpc_address}
    command = [sys.executable, "-m", "vectron", *command]
    subprocess.run(command, env=os.environ | addresses, stdout=sys.stderr, check=True)


def search(node, question):
    body = {"query": {"text": question}, "using": "dense", "limit": K, "with_payload": True}
    path = f"{COLLECTION}/points/query"
    response = rest.http("POST", node.http_address, path, body, PROVIDER_TIMEOUT_S)
    return json.loads(response)["result"]["points"]


def mean_ndcg(node, queries):
    return statistics.fmean(
        relevance.ndcg([hit["payload"]["document"] for hit in search(node, question)], gains)
        for _, question, gains in queries
    )


def write_corpus(directory, path):
    """Writes the rows to import, and returns their number."""
    documents = list(map(json.loads, relevance.read_lines(directory / "corpus.jsonl")))
    with path.open("w", encoding="utf-8") as file:
        for number, each in enumerate(documents):
            text = relevance.document_text(each)
            print(json.dumps({"id": number, "document": str(each["_id"]), "text": text}), file=file)
    return len(documents)


def change_model(arguments, cluster, questions, document_count):
    """Returns the searches that ran meanwhile. The shard's leader dies a third of the way."""
    leader = cluster.busiest_leader()
    survivors = [node for node in cluster.nodes if node is not leader]

    def send(index):
        question = questions[index % len(questions)]
        return question, search(survivors[index % 2], question)

    def is_time_to_kill():
        field = survivors[0].call("GET", COLLECTION)["derived_vectors"]["dense"]
        return field.get("alternate", {}).get("embedded_count", 0) >= document_count / 3

    with (
        concurrent.futures.ThreadPoolExecutor() as pool,
        load.Load(send, 1, pause_s=lambda: SEARCH_PAUSE_S) as searches,
    ):
        change = pool.submit(run_command, survivors[0], "model", "corpus", arguments.new)
        wait_until(
            lambda: change.done() or is_time_to_kill(), "progress", CHANGE_TIMEOUT_S, interval_s=0.5
        )
        if change.done():
            change.result()
            raise BenchError("the change ended before a node could be killed")
        leader.kill9()
        change.result()
        time.sleep(10 * SEARCH_PAUSE_S)
    return searches.completed()


def measure(arguments, directory):
    queries = relevance.load_queries(arguments.directory, "test")
    document_count = write_corpus(arguments.directory, rows := directory / "corpus.jsonl")
    model = {"name": "*", "url": arguments.provider, "timeout-seconds": PROVIDER_TIMEOUT_S}
    flags = ["--embedding-model", json.dumps(model)]
    with local_cluster.temporary(
        arguments.binary, directory / "cluster", print_status, extra_args=flags
    ) as cluster:
        node = cluster.nodes[0]
        run_command(node, "import", "corpus", rows, "--text", "text", "--model", arguments.old)
        ndcg = {arguments.old: mean_ndcg(node, queries)}
        samples = change_model(arguments, cluster, [each[1] for each in queries], document_count)
        ndcg[arguments.new] = mean_ndcg(cluster.running[0], queries)
    answers = [sample.response for sample in samples if not sample.error]
    models = collections.Counter(
        model_of(arguments, question, hits[0]) if len(hits) == K else None
        for question, hits in answers
    )
    wrong_count = models.pop(None, 0)
    return {
        "documents": document_count,
        "ndcg": ndcg,
        "searches": models,
        "failed": len(samples) - len(answers),
        "wrong": wrong_count,
    }


def table_rows(result):
    rows = [
        Row(model, f"nDCG@{K} {ndcg:.3f}, {result['searches'][model]} searches during the change")
        for model, ndcg in result["ndcg"].items()
    ]
    return rows + [
        at_most(f"{kind} searches", result[kind], 0, measured=str(result[kind]))
        for kind in ("failed", "wrong")
    ]


if __name__ == "__main__":
    parser = make_parser("model_change", __doc__)
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("old", help="the provider's name of the first model")
    parser.add_argument("new", help="the provider's name of the second model")
    parser.add_argument(
        "--provider",
        default="http://127.0.0.1:6336/v1",
        help="its base URL (default: that of `vectron serve-embeddings`)",
    )
    rows = report(parser.parse_args(), measure, table_rows)
    sys.exit(any(row.met is False for row in rows))
