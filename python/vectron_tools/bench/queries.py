"""What bench/queries.sh runs: see there, and bench/README.md for what the figures mean."""

import argparse
import collections
import json
import pathlib
import statistics
import sys

from vectron_tools import BUILD_DIR, vectron_process
from vectron_tools.bench import fields
from vectron_tools.bench.reporting import report, say
from vectron_tools.bench.rest import Connection, encode, store_points
from vectron_tools.bench.texts import Texts, passes, recall

TEXTS = "/collections/texts"
PARTS = ["filters", "words", "fields"]
K = 10
BATCH = 500
QUERY = TEXTS + "/points/query"


class Bench:
    """One run."""

    def __init__(self, arguments, folder):
        self.arguments = arguments
        self.folder = folder
        self.texts = Texts(arguments.texts)
        if arguments.quick:
            del self.texts.queries[100:]
        self.result = {"data": self.texts.name, "points": self.texts.base.count}

    def run(self):
        if "fields" in self.arguments.only:
            self.result["fields"] = fields.Fields(
                self.arguments.vectors, self.arguments.count, .5 if self.arguments.quick else 5,
                lambda name: self.server(self.folder, name)).run()
        of_texts = [part for part in self.arguments.only if part != "fields"]
        if of_texts:
            self.measure_texts(of_texts)
        return self.result

    def server(self, folder, name):
        return vectron_process.Server(self.arguments.binary, folder / name, folder / f"{name}.log")

    def measure_texts(self, parts):
        server = self.server(self.arguments.keep or self.folder, "texts")
        try:
            server.start(timeout_s=600)
            self.store_texts(server)
            client = Connection(server)
            say("waiting for the index")
            client.wait_green(TEXTS)
            for part in parts:
                say(f"{part} ...")
                self.result[part] = getattr(self, part)(client)
            server.stop()
        finally:
            server.close()

    def store_texts(self, server):
        """Each text by its meaning and by its words, unless an earlier run has left them."""
        client = Connection(server)
        base, payloads = self.texts.base, self.texts.payloads
        if client.ask("GET", TEXTS + "/exists")["result"]["exists"]:
            if client.ask("GET", TEXTS)["result"]["points_count"] == base.count:
                return
            client.ask("DELETE", TEXTS)
        say(f"storing {base.count:,} texts")
        client.ask("PUT", TEXTS, {
            "vectors": {"meaning": {"size": base.dimension, "distance": "Cosine"}},
            "sparse_vectors": {"words": {"modifier": "idf"}}, "shard_number": 1})
        for field, kind in self.fields_of_filters().items():
            client.ask("PUT", TEXTS + "/index", {"field_name": field, "field_schema": kind})

        def point(row):
            return {"id": row, "payload": payloads[row], "vector": {
                "meaning": base.row(row),
                "words": {"text": payloads[row]["description"], "model": "qdrant/bm25"}}}

        store_points(server, TEXTS, base.count, BATCH, point)

    def fields_of_filters(self):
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

    # Words -------------------------------------------------------------------

    def words(self, client):
        """Texts by their words alone, by their meaning alone, and by both, in turns."""
        asked = {"meaning": [], "words": [], "both": []}
        for query in self.texts.queries:
            meaning = {"query": query["vector"], "using": "meaning", "limit": K}
            words = {"query": {"text": query["text"], "model": "qdrant/bm25"}, "using": "words",
                     "limit": K}
            both = {"prefetch": [meaning, words], "query": {"fusion": "rrf"}, "limit": K}
            for kind, body in (("meaning", meaning), ("words", words), ("both", both)):
                asked[kind].append((encode(body), []))
        for number in range(self.arguments.rounds + 1):
            for of_a_text in zip(*asked.values()):
                for body, costs in of_a_text:
                    cost_us = client.cost_us(QUERY, body)
                    if number:  # the first time all is cold
                        costs.append(cost_us)
        least = {kind: [min(costs) for _, costs in bodies] for kind, bodies in asked.items()}
        return {kind + "_us": statistics.median(costs) for kind, costs in least.items()} | {
            "words_worst_us": max(least["words"]),
            "both_factor": statistics.median(
                both / meaning for both, meaning in zip(least["both"], least["meaning"]))}

    # Filters ----------------------------------------------------------------

    def filters(self, client):
        """Every query with its filter and without, in turns."""
        queries = self.texts.queries
        bodies = [{"query": query["vector"], "using": "meaning", "limit": K} for query in queries]
        plain = [encode(body) for body in bodies]
        filtered = [encode(body | {"filter": query["filter"]})
                    for body, query in zip(bodies, queries)]
        # First what they find. That also reads the fields, which is done once.
        measured = [self.check(client, body, query) for body, query in zip(bodies, queries)]
        for _ in range(self.arguments.rounds):
            for row, costs in enumerate(measured):
                costs["plain"].append(client.cost_us(QUERY, plain[row]))
                costs["filtered"].append(client.cost_us(QUERY, filtered[row]))
        # What else the server did at that moment is not the search's: the least counts.
        plain_us = statistics.median(min(costs["plain"]) for costs in measured)
        by_filter = collections.defaultdict(list)
        for costs, query in zip(measured, queries):
            costs["factor"] = min(costs["filtered"]) / plain_us
            by_filter[json.dumps(query["filter"])].append(costs)
        recalls = [costs["recall"] for costs in measured]
        worst = sorted(({"factor": statistics.median(costs["factor"] for costs in group),
                         "filter": json.loads(text), "matches": group[0]["matches"],
                         "plans": sorted({costs["plan"] for costs in group})}
                        for text, group in by_filter.items()), key=lambda one: -one["factor"])
        for one in worst[:5]:
            say(f"  {one['factor']:.1f}x: {one['matches']:,} match, {'/'.join(one['plans'])}: "
                f"{json.dumps(one['filter'])}")
        return {
            "queries": len(queries), "plain_us": plain_us,
            "factor_median": statistics.median(costs["factor"] for costs in measured),
            "factor_worst_filter": worst[0]["factor"], "worst_filters": worst[:20],
            "by_plan": self.by_plan(measured),
            "recall": statistics.fmean(recalls), "recall_under_half": sum(r < .5 for r in recalls),
            "forbidden": sum(costs["forbidden"] for costs in measured), "each": measured}

    def check(self, client, body, query):
        """What a filtered query finds, and by which plan."""
        answer = client.ask("POST", QUERY, body | {"filter": query["filter"], "explain": True})
        points, (explained, *_) = answer["result"]["points"], answer["explanations"]
        return {"recall": recall(query, points), "matches": query["matches"],
                "plan": explained["plan"], "compared": explained["compared_count"],
                "forbidden": sum(not passes(self.texts.payloads[point["id"]], query["filter"])
                                 for point in points),
                "plain": [], "filtered": []}

    def by_plan(self, measured):
        plans = collections.defaultdict(list)
        for costs in measured:
            plans[costs["plan"]].append(costs)
        return {plan: {"queries": len(group),
                       "factor_median": statistics.median(costs["factor"] for costs in group),
                       "factor_max": max(costs["factor"] for costs in group),
                       "recall": statistics.fmean(costs["recall"] for costs in group)}
                for plan, group in plans.items()}


def rows_of(result):
    """(what, measured, goal, whether it was met; None: it is only told)"""
    rows = []

    def row(what, text, goal="", met=None):
        rows.append((what, text, goal, met))

    if "filters" in result:
        found = result["filters"]
        row("search without a filter, server CPU", f"{found['plain_us']:.0f} us")
        row("the same with a filter: median", f"{found['factor_median']:.2f}x", "1.2x",
            found["factor_median"] <= 1.2)
        row("the same: worst filter", f"{found['factor_worst_filter']:.2f}x", "4x",
            found["factor_worst_filter"] <= 4)
        for plan, group in found["by_plan"].items():
            row(f"  {plan}: {group['queries']} queries", f"median {group['factor_median']:.2f}x, max "
                f"{group['factor_max']:.2f}x, recall {group['recall']:.4f}")
        row(f"recall@{K}, all queries", f"{found['recall']:.4f}", "0.97", found["recall"] >= .97)
        row("queries with a recall under .5", f"{found['recall_under_half']} of {found['queries']}",
            "3 of 1,000", found["recall_under_half"] * 1000 <= 3 * found["queries"])
        row("points that a filter forbids", f"{found['forbidden']}", "0", found["forbidden"] == 0)
    if "words" in result:
        found = result["words"]
        row("BM25 over descriptions, top 10, server CPU", f"median {found['words_us']:.0f} us, worst "
            f"{found['words_worst_us']:.0f} us", "500 us", found["words_us"] <= 500)
        row("by meaning and BM25, with RRF, against meaning alone", f"{found['both_factor']:.2f}x", "3x",
            found["both_factor"] <= 3)
    if "fields" in result:
        rows += fields.rows_of(result["fields"])
    return rows


def parse_arguments():
    parser = argparse.ArgumentParser(
        prog="bench/queries.sh", description="Measure what filters, words and fusion cost a search.")
    parser.add_argument("texts", type=pathlib.Path, help="vectors, payloads.jsonl, queries.jsonl")
    parser.add_argument("--vectors", type=pathlib.Path, metavar="FOLDER",
                        help="a TEXMEX set, to store with fields and without")
    parser.add_argument("--count", type=int, default=0, help="so many of --vectors; 0: all")
    parser.add_argument("--binary", default=BUILD_DIR / "release" / "vectron")
    parser.add_argument("--only", type=lambda text: text.split(","),
                        help=f"parts of {','.join(PARTS)}; without --vectors there are no fields")
    parser.add_argument("--keep", type=pathlib.Path, metavar="FOLDER",
                        help="leave the stored texts there, and take them from there the next time")
    parser.add_argument("--rounds", type=int, default=5, help="how often each search is repeated")
    parser.add_argument("--quick", action="store_true", help="few queries, to see that it works")
    parser.add_argument("--out", type=pathlib.Path,
                        default=BUILD_DIR / "bench" / "queries.json")
    arguments = parser.parse_args()
    arguments.only = arguments.only or [part for part in PARTS
                                        if part != "fields" or arguments.vectors]
    if set(arguments.only) - set(PARTS):
        parser.error(f"--only takes {', '.join(PARTS)}")
    if "fields" in arguments.only and not arguments.vectors:
        parser.error("fields need --vectors")
    if arguments.keep:
        arguments.keep.mkdir(parents=True, exist_ok=True)
    return arguments


def main():
    arguments = parse_arguments()
    report("queries", arguments.out, lambda folder: Bench(arguments, folder).run(), rows_of)


if __name__ == "__main__":
    sys.exit(main())
