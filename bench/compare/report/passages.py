"""Renders the results of `bench/run kernel_chunks` with peers as Markdown."""

from bench.harness import BenchError

from .tables import format_number, mark_best, table

_NAMES = {"lancedb": "LanceDB"}
_SEARCHES = {
    "dense": "dense search",
    "related": "dense search, filter related to the query",
    "unrelated": "dense search, unrelated filter",
    "keywords": "keyword search",
    "hybrid": "filtered hybrid search",
}
# A row is (title, step, figure, unit, whether the README shows it). Lower is better.
_ROWS = [
    ("Seconds to load and index", "load", "elapsed_s", 1, True),
    ("CPU seconds to load and index", "load", "cpu_s", 1, False),
    ("Peak memory while loading, MB", "load", "peak_memory_bytes", 1e6, False),
    ("Written while loading, MB", "load", "written_bytes", 1e6, False),
    ("Disk, MB", "load", "disk_bytes", 1e6, True),
    ("Memory while searching, MB", "serving", "memory_bytes", 1e6, True),
    ("Seconds from a restart to the first answer", "restart", "first_answer_s", 1, True),
    ("The same with a cold page cache", "restart, cold page cache", "first_answer_s", 1, False),
    *(
        (
            f"{label}, {title}",
            f"search, {kind}",
            figure,
            1,
            figure == "p50_ms" and kind != "related",
        )
        for label, figure in (("Median ms", "p50_ms"), ("p99 ms", "p99_ms"), ("CPU ms", "cpu_ms"))
        for kind, title in _SEARCHES.items()
    ),
]


def publishable(results):
    """Merges runs, without the paths of their machine. A later run's steps replace an earlier one's.

    Raises BenchError if a run failed, or if they do not compare several systems on the same data.
    """
    merged = {key: results[-1][key] for key in ("date", "machine", "rows", "dimension")}
    merged["options"] = {key: results[-1]["options"][key] for key in ("recall", "queries")}
    engines = merged["engines"] = {}
    for result in results:
        if "error" in result or any(result[key] != merged[key] for key in ("machine", "rows")):
            raise BenchError("a run failed, or the runs differ in their machine or size")
        for name, steps in result["engines"].items():
            engines.setdefault(name, {}).update(steps)
    is_loaded = all("system" in steps for steps in engines.values())
    if not (merged["options"]["recall"] and len(engines) > 1 and is_loaded):
        raise BenchError("only a complete run of `make compare-passages` can be published")
    return merged


def _name(engine):
    return _NAMES.get(engine, engine.title())


def _figures(result, rows):
    lines = []
    for title, step, figure, unit, _ in rows:
        values = [engine.get(step, {}).get(figure) for engine in result["engines"].values()]
        cells = mark_best([format_number(value, unit) for value in values], values, min)
        corner = {f"{result['rows']:,} passages, {result['dimension']} dimensions": title}
        lines.append(corner | dict(zip(map(_name, result["engines"]), cells)))
    return table(lines)


def readme(result):
    return _figures(result, [row for row in _ROWS if row[-1]])


def overview(result):
    def recall(search):
        return f"{search['recall']:.3f}" if search else "–"

    engines = {_name(name): steps for name, steps in result["engines"].items()}
    recalls = [
        {"Recall": title.capitalize()}
        | {name: recall(steps.get(f"search, {kind}")) for name, steps in engines.items()}
        for kind, title in _SEARCHES.items()
    ]
    conditions = (
        f"Measured on {result['date']} ({result['machine']}), on one node, with "
        f"{result['options']['queries']} queries of each kind. Dense searches ran at the lowest "
        f"effort that reached a recall of {result['options']['recall']}."
    )
    systems = "\n".join(
        "- {} {version}: {index}.".format(name, **steps["system"])
        for name, steps in engines.items()
    )
    return "\n\n".join([_figures(result, _ROWS), table(recalls), conditions, systems])
