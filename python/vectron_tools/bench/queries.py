"""Filter, BM25 and hybrid search benchmark, run by bench/queries.sh; see bench/README.md.

The benchmark has three parts, which --only selects:
- filters: the cost and recall of filtered dense search.
- words: the cost of BM25 and hybrid search.
- fields: the cost of payload indexes.

In the results, a "factor" is a search's server CPU time divided by that of unfiltered dense search.
"""

import argparse
import collections
import json
import pathlib
import statistics
import sys

from vectron_tools import vectron_process
from vectron_tools.bench import fields
from vectron_tools.bench.reporting import add_common_arguments, print_status, report
from vectron_tools.bench.rest import Connection, encode, store_points
from vectron_tools.bench.texts import TextDataset, matches_filter, recall

COLLECTION = "/collections/texts"
PARTS = ["filters", "words", "fields"]
K = 10
BATCH = 500
QUERY_PATH = COLLECTION + "/points/query"


class Bench:
    """One run of the benchmark."""

    def __init__(self, arguments, directory):
        self.arguments = arguments
        self.directory = directory
        self.texts = TextDataset(arguments.texts)
        if arguments.quick:
            del self.texts.queries[100:]
        self.result = {"data": self.texts.name, "points": self.texts.base.count}

    def run(self):
        if "fields" in self.arguments.only:
            self.result["fields"] = fields.PayloadIndexBench(
                self.arguments.vectors,
                self.arguments.count,
                0.5 if self.arguments.quick else 5,
                lambda name: self.server(self.directory, name),
            ).run()
        text_parts = [part for part in self.arguments.only if part != "fields"]
        if text_parts:
            self.measure_texts(text_parts)
        return self.result

    def server(self, directory, name):
        return vectron_process.Server(
            self.arguments.binary, directory / name, directory / f"{name}.log"
        )

    def measure_texts(self, parts):
        server = self.server(self.arguments.keep or self.directory, "texts")
        try:
            server.start(timeout_s=600)
            self.store_texts(server)
            client = Connection(server)
            print_status("waiting for the index")
            client.wait_until_indexed(COLLECTION)
            for part in parts:
                print_status(f"{part} ...")
                measure = {"filters": self.measure_filters, "words": self.measure_bm25}[part]
                self.result[part] = measure(client)
            server.stop()
        finally:
            server.close()

    def store_texts(self, server):
        """Stores a dense and a BM25 vector for each text, unless an earlier run already did."""
        client = Connection(server)
        base, payloads = self.texts.base, self.texts.payloads
        if client.call("GET", COLLECTION + "/exists")["result"]["exists"]:
            if client.call("GET", COLLECTION)["result"]["points_count"] == base.count:
                return
            client.call("DELETE", COLLECTION)
        print_status(f"storing {base.count:,} texts")
        client.call(
            "PUT",
            COLLECTION,
            {
                "vectors": {"meaning": {"size": base.dimension, "distance": "Cosine"}},
                "sparse_vectors": {"words": {"modifier": "idf"}},
                "shard_number": 1,
            },
        )
        for field, kind in self.filtered_fields().items():
            client.call("PUT", COLLECTION + "/index", {"field_name": field, "field_schema": kind})

        def point(row):
            return {
                "id": row,
                "payload": payloads[row],
                "vector": {
                    "meaning": base.row(row),
                    "words": {"text": payloads[row]["description"], "model": "qdrant/bm25"},
                },
            }

        store_points(server, COLLECTION, base.count, BATCH, point)

    def filtered_fields(self):
        kinds = {}

        def visit(condition):
            if "key" in condition:
                kinds[condition["key"]] = "keyword" if "match" in condition else "integer"
            for nested in ("must", "should", "must_not"):
                for other in condition.get(nested, []):
                    visit(other)

        for query in self.texts.queries:
            visit(query["filter"])
        return kinds

    # BM25 and hybrid search ---------------------------------------------------

    def measure_bm25(self, client):
        """Measures dense ("meaning"), BM25 ("words") and hybrid ("both") searches, interleaved."""
        requests = {"meaning": [], "words": [], "both": []}
        for query in self.texts.queries:
            dense = {"query": query["vector"], "using": "meaning", "limit": K}
            bm25 = {
                "query": {"text": query["text"], "model": "qdrant/bm25"},
                "using": "words",
                "limit": K,
            }
            hybrid = {"prefetch": [dense, bm25], "query": {"fusion": "rrf"}, "limit": K}
            for kind, body in (("meaning", dense), ("words", bm25), ("both", hybrid)):
                requests[kind].append((encode(body), []))
        for number in range(self.arguments.rounds + 1):
            for variants in zip(*requests.values()):
                for body, costs in variants:
                    server_cpu_us = client.server_cpu_us(QUERY_PATH, body)
                    if number:  # round 0 warms the caches
                        costs.append(server_cpu_us)
        minimum = {kind: [min(costs) for _, costs in bodies] for kind, bodies in requests.items()}
        return {kind + "_us": statistics.median(costs) for kind, costs in minimum.items()} | {
            "words_worst_us": max(minimum["words"]),
            "both_factor": statistics.median(
                hybrid / dense for hybrid, dense in zip(minimum["both"], minimum["meaning"])
            ),
        }

    # Filters ----------------------------------------------------------------

    def measure_filters(self, client):
        """Measures every query with and without its filter, interleaved."""
        queries = self.texts.queries
        bodies = [{"query": query["vector"], "using": "meaning", "limit": K} for query in queries]
        plain = [encode(body) for body in bodies]
        filtered = [
            encode(body | {"filter": query["filter"]}) for body, query in zip(bodies, queries)
        ]
        # Check the results before timing the queries. This first pass also makes the server load
        # the payload indexes, so the timed rounds exclude that one-time cost.
        measured = [
            self.evaluate_query(client, body, query) for body, query in zip(bodies, queries)
        ]
        for _ in range(self.arguments.rounds):
            for row, costs in enumerate(measured):
                costs["plain"].append(client.server_cpu_us(QUERY_PATH, plain[row]))
                costs["filtered"].append(client.server_cpu_us(QUERY_PATH, filtered[row]))
        # Use the minimum over the rounds, to exclude the server's background work.
        plain_us = statistics.median(min(costs["plain"]) for costs in measured)
        by_filter = collections.defaultdict(list)
        for costs, query in zip(measured, queries):
            costs["factor"] = min(costs["filtered"]) / plain_us
            by_filter[json.dumps(query["filter"])].append(costs)
        recalls = [costs["recall"] for costs in measured]
        worst = sorted(
            (
                {
                    "factor": statistics.median(costs["factor"] for costs in group),
                    "filter": json.loads(text),
                    "matches": group[0]["matches"],
                    "plans": sorted({costs["plan"] for costs in group}),
                }
                for text, group in by_filter.items()
            ),
            key=lambda entry: -entry["factor"],
        )
        for entry in worst[:5]:
            print_status(
                f"  {entry['factor']:.1f}x: {entry['matches']:,} match, "
                f"{'/'.join(entry['plans'])}: {json.dumps(entry['filter'])}"
            )
        return {
            "queries": len(queries),
            "plain_us": plain_us,
            "factor_median": statistics.median(costs["factor"] for costs in measured),
            "factor_worst_filter": worst[0]["factor"],
            "worst_filters": worst[:20],
            "by_plan": self.summarize_by_plan(measured),
            "recall": statistics.fmean(recalls),
            "recall_under_half": sum(r < 0.5 for r in recalls),
            "filter_violations": sum(costs["filter_violations"] for costs in measured),
            "each": measured,
        }

    def evaluate_query(self, client, body, query):
        """Returns the recall and the plan of a filtered query."""
        response = client.call(
            "POST", QUERY_PATH, body | {"filter": query["filter"], "explain": True}
        )
        points, (explained, *_) = response["result"]["points"], response["explanations"]
        return {
            "recall": recall(query, points),
            "matches": query["matches"],
            "plan": explained["plan"],
            "compared": explained["compared_count"],
            "filter_violations": sum(
                not matches_filter(self.texts.payloads[point["id"]], query["filter"])
                for point in points
            ),
            "plain": [],
            "filtered": [],
        }

    def summarize_by_plan(self, measured):
        plans = collections.defaultdict(list)
        for costs in measured:
            plans[costs["plan"]].append(costs)
        return {
            plan: {
                "queries": len(group),
                "factor_median": statistics.median(costs["factor"] for costs in group),
                "factor_max": max(costs["factor"] for costs in group),
                "recall": statistics.fmean(costs["recall"] for costs in group),
            }
            for plan, group in plans.items()
        }


def table_rows(result):
    """Returns the table rows; see reporting.report."""
    rows = []

    def row(label, text, goal="", met=None):
        rows.append((label, text, goal, met))

    if "filters" in result:
        stats = result["filters"]
        row("search without a filter, server CPU", f"{stats['plain_us']:.0f} us")
        row(
            "with a filter: median",
            f"{stats['factor_median']:.2f}x",
            "1.2x",
            stats["factor_median"] <= 1.2,
        )
        row(
            "with a filter: worst filter",
            f"{stats['factor_worst_filter']:.2f}x",
            "4x",
            stats["factor_worst_filter"] <= 4,
        )
        for plan, group in stats["by_plan"].items():
            row(
                f"  {plan}: {group['queries']} queries",
                f"median {group['factor_median']:.2f}x, max "
                f"{group['factor_max']:.2f}x, recall {group['recall']:.4f}",
            )
        row(f"recall@{K}, all queries", f"{stats['recall']:.4f}", "0.97", stats["recall"] >= 0.97)
        row(
            "queries with recall below 0.5",
            f"{stats['recall_under_half']} of {stats['queries']}",
            "3 of 1,000",
            stats["recall_under_half"] * 1000 <= 3 * stats["queries"],
        )
        row(
            "results that violate their filter",
            f"{stats['filter_violations']}",
            "0",
            stats["filter_violations"] == 0,
        )
    if "words" in result:
        stats = result["words"]
        row(
            "BM25 over descriptions, top 10, server CPU",
            f"median {stats['words_us']:.0f} us, worst {stats['words_worst_us']:.0f} us",
            "500 us",
            stats["words_us"] <= 500,
        )
        row(
            "hybrid search (RRF) relative to dense search",
            f"{stats['both_factor']:.2f}x",
            "3x",
            stats["both_factor"] <= 3,
        )
    if "fields" in result:
        rows += fields.table_rows(result["fields"])
    return rows


def parse_arguments():
    parser = argparse.ArgumentParser(
        prog="bench/queries.sh", description="Measure the cost of filtered, BM25 and hybrid search."
    )
    parser.add_argument(
        "texts", type=pathlib.Path, help="directory with vectors, payloads.jsonl and queries.jsonl"
    )
    parser.add_argument(
        "--vectors",
        type=pathlib.Path,
        metavar="DIRECTORY",
        help="TEXMEX data set for the payload index benchmark (the part 'fields')",
    )
    parser.add_argument("--count", type=int, default=0, help="rows of --vectors to use (0: all)")
    parser.add_argument(
        "--only",
        type=lambda text: text.split(","),
        help=f"parts to run, a subset of {','.join(PARTS)}; the part 'fields' requires --vectors",
    )
    parser.add_argument(
        "--keep",
        type=pathlib.Path,
        metavar="DIRECTORY",
        help="keep the server's data here and reuse it in later runs",
    )
    parser.add_argument("--rounds", type=int, default=5, help="repetitions of each search")
    parser.add_argument("--quick", action="store_true", help="smoke test with few queries")
    add_common_arguments(parser, "queries")
    arguments = parser.parse_args()
    arguments.only = arguments.only or [
        part for part in PARTS if part != "fields" or arguments.vectors
    ]
    if set(arguments.only) - set(PARTS):
        parser.error(f"--only takes {', '.join(PARTS)}")
    if "fields" in arguments.only and not arguments.vectors:
        parser.error("the part 'fields' requires --vectors")
    if arguments.keep:
        arguments.keep.mkdir(parents=True, exist_ok=True)
    return arguments


def main():
    arguments = parse_arguments()
    report(
        "queries", arguments.out, lambda directory: Bench(arguments, directory).run(), table_rows
    )


if __name__ == "__main__":
    sys.exit(main())
