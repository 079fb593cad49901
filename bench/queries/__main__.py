"""Cost and recall of filters, BM25 and hybrid search, and the cost of payload indexes.

The benchmark has three parts, which --only selects:
- filters: the cost and recall of filtered dense search.
- words: the cost of BM25 and hybrid search.
- fields: the cost of payload indexes.

In the results, a "factor" is a search's server CPU time divided by that of unfiltered dense search.
"""

import collections
import json
import pathlib
import statistics
import time

from bench.harness import K, rest
from bench.harness.reporting import Row, at_least, at_most, make_parser, print_status, report
from bench.harness.texts import TextDataset, matches_filter, recall
from bench.queries import fields
from vectron_tools import vectron_process

COLLECTION = "/collections/texts"
PARTS = ["filters", "words", "fields"]
BATCH = 500
QUERY_PATH = COLLECTION + "/points/query"
# Delay before reading the server's CPU clock. The kernel updates a thread's CPU time when the
# thread sleeps, which is shortly after it has sent the response.
CPU_CLOCK_DELAY_SECONDS = 0.0003


def send_query(server, body):
    return rest.http("POST", server.http_address, QUERY_PATH, body, rest.TIMEOUT_SECONDS)


def server_cpu_us(server, encoded):
    """Returns the server CPU time of one query, in microseconds."""
    begin = server.cpu_seconds()
    send_query(server, encoded)
    time.sleep(CPU_CLOCK_DELAY_SECONDS)
    return 1e6 * (server.cpu_seconds() - begin)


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
        with self.server(self.arguments.keep or self.directory, "texts") as server:
            server.start(timeout_s=600)
            self.store_texts(server)
            print_status("waiting for the index")
            rest.wait_indexed(server, COLLECTION)
            for part in parts:
                print_status(f"{part} ...")
                measure = {"filters": self.measure_filters, "words": self.measure_bm25}[part]
                self.result[part] = measure(server)
            server.stop()

    def store_texts(self, server):
        """Stores a dense and a BM25 vector for each text, unless an earlier run already did."""
        base, payloads = self.texts.base, self.texts.payloads
        if server.call("GET", COLLECTION + "/exists")["exists"]:
            if server.call("GET", COLLECTION)["points_count"] == base.count:
                return
            server.call("DELETE", COLLECTION)
        print_status(f"storing {base.count:,} texts")
        server.call(
            "PUT",
            COLLECTION,
            {
                "vectors": {"meaning": {"size": base.dimension, "distance": "Cosine"}},
                "sparse_vectors": {"words": {"modifier": "idf"}},
                "shard_number": 1,
            },
        )
        for field, kind in self.filtered_fields().items():
            server.call("PUT", COLLECTION + "/index", {"field_name": field, "field_schema": kind})

        def point(row):
            return {
                "id": row,
                "payload": payloads[row],
                "vector": {
                    "meaning": base.row(row),
                    "words": {"text": payloads[row]["description"], "model": "qdrant/bm25"},
                },
            }

        rest.store_points(server, COLLECTION, base.count, BATCH, point)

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

    def measure_bm25(self, server):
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
                requests[kind].append((rest.encode(body), []))
        for number in range(self.arguments.rounds + 1):
            for variants in zip(*requests.values()):
                for body, costs in variants:
                    cost = server_cpu_us(server, body)
                    if number:  # round 0 warms the caches
                        costs.append(cost)
        minimum = {kind: [min(costs) for _, costs in bodies] for kind, bodies in requests.items()}
        return {kind + "_us": statistics.median(costs) for kind, costs in minimum.items()} | {
            "words_worst_us": max(minimum["words"]),
            "both_factor": statistics.median(
                hybrid / dense for hybrid, dense in zip(minimum["both"], minimum["meaning"])
            ),
        }

    # Filters ----------------------------------------------------------------

    def measure_filters(self, server):
        """Measures every query with and without its filter, interleaved."""
        queries = self.texts.queries
        bodies = [{"query": query["vector"], "using": "meaning", "limit": K} for query in queries]
        plain = [rest.encode(body) for body in bodies]
        filtered = [
            rest.encode(body | {"filter": query["filter"]}) for body, query in zip(bodies, queries)
        ]
        # Check the results before timing the queries. This first pass also makes the server load
        # the payload indexes, so the timed rounds exclude that one-time cost.
        measured = [
            self.evaluate_query(server, body, query) for body, query in zip(bodies, queries)
        ]
        for _ in range(self.arguments.rounds):
            for row, costs in enumerate(measured):
                costs["plain"].append(server_cpu_us(server, plain[row]))
                costs["filtered"].append(server_cpu_us(server, filtered[row]))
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

    def evaluate_query(self, server, body, query):
        """Returns the recall and the plan of a filtered query."""
        response = json.loads(
            send_query(server, body | {"filter": query["filter"], "explain": True})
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
    rows = []
    if stats := result.get("filters"):
        low_count, violations = stats["recall_under_half"], stats["filter_violations"]
        rows += [
            Row("search without a filter, server CPU", f"{stats['plain_us']:.0f} us"),
            at_most("with a filter: median", stats["factor_median"], 1.2, "x"),
            at_most("with a filter: worst filter", stats["factor_worst_filter"], 4, "x"),
            *(
                Row(
                    f"  {plan}: {group['queries']} queries",
                    f"median {group['factor_median']:.2f}x, max "
                    f"{group['factor_max']:.2f}x, recall {group['recall']:.4f}",
                )
                for plan, group in stats["by_plan"].items()
            ),
            at_least(f"recall@{K}, all queries", stats["recall"], 0.97, f"{stats['recall']:.4f}"),
            at_most("queries with recall below 0.5", 100 * low_count / stats["queries"], 0.3, "%"),
            at_most("results that violate their filter", violations, 0, measured=str(violations)),
        ]
    if stats := result.get("words"):
        rows += [
            at_most("BM25 over descriptions, top 10, server CPU", stats["words_us"], 500, " us"),
            Row("  worst query", f"{stats['words_worst_us']:.0f} us"),
            at_most("hybrid search (RRF) relative to dense search", stats["both_factor"], 3, "x"),
        ]
    if "fields" in result:
        rows += fields.table_rows(result["fields"])
    return rows


def parse_arguments():
    parser = make_parser("queries", __doc__)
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


if __name__ == "__main__":
    report(parse_arguments(), lambda *setup: Bench(*setup).run(), table_rows)
