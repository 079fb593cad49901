"""Renders the results of `bench/run kernel_chunks` with peers as Markdown."""

from bench.harness import BenchError

from .tables import format_number, mark_best, table, wrap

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


_QUARTER = "limit 25%"
# Under a memory limit, the effort is chosen on other queries than those that are timed.
_RECALL_TOLERANCE = 0.02


def publishable(result):
    """Returns `result` without the paths of its machine.

    Raises BenchError if the run failed, or if it did not load and compare several systems.
    """
    engines = result["engines"]
    is_loaded = all("system" in steps for steps in engines.values())
    if "error" in result or not (result["options"]["recall"] and len(engines) > 1 and is_loaded):
        raise BenchError("only a complete run of `make compare-passages` can be published")
    options = {key: result["options"][key] for key in ("recall", "queries")}
    kept = {key: result[key] for key in ("date", "machine", "rows", "dimension")}
    return kept | {"options": options, "engines": engines}


def _name(engine):
    return _NAMES.get(engine, engine.title())


def _quarter_row(result):
    """Returns the title and the cells of the row for a quarter of the data's size as memory."""
    texts, values = [], []
    for steps in result["engines"].values():
        step = steps.get(_QUARTER, {})
        median_ms, recall = step.get("dense_p50_ms"), step.get("recall", 0)
        text = "cannot serve" if "failed" in step else format_number(median_ms)
        texts.append(text + (f" at recall {recall:.2f}" if median_ms else ""))
        values.append(
            median_ms if recall >= result["options"]["recall"] - _RECALL_TOLERANCE else None
        )
    limit = next(s[_QUARTER] for s in result["engines"].values() if _QUARTER in s)["limit_bytes"]
    title = f"Median ms, dense search, in {limit / 1e6:,.0f} MB of memory, a quarter of the data"
    return title, mark_best(texts, values, min)


def _figures(result, rows):
    lines = []
    for title, step, figure, unit, _ in rows:
        values = [engine.get(step, {}).get(figure) for engine in result["engines"].values()]
        lines.append((title, mark_best([format_number(v, unit) for v in values], values, min)))
    if any(_QUARTER in steps for steps in result["engines"].values()):
        lines.append(_quarter_row(result))
    corner = f"{result['rows']:,} passages, {result['dimension']} dimensions"
    names = list(map(_name, result["engines"]))
    return table([{corner: title} | dict(zip(names, cells)) for title, cells in lines])


def readme(result):
    versions = (
        f"{_name(n)} {steps['system']['version']}" for n, steps in result["engines"].items()
    )
    legend = (
        f"The best figure of a row is bold; all are from one run. Versions: {', '.join(versions)}."
    )
    return f"{_figures(result, [row for row in _ROWS if row[-1]])}\n\n{wrap(legend)}"


def overview(result):
    def recall(search):
        if not search:
            return "–"
        name, effort = next(iter(search.get("effort", {None: None}).items()))
        return f"{search['recall']:.3f}" + (f" ({name} {effort})" if name else "")

    engines = {_name(name): steps for name, steps in result["engines"].items()}
    recalls = [
        {"Recall (effort)": title.capitalize()}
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
