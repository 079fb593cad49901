"""Renders the benchmark report as Markdown.

`document` is the parsed results file, which supplies every size and version in the report. A
`cell` is one benchmark case in that file: one experiment on one system with one set of parameters.
"""

import html
import math
import statistics

from .. import SYSTEMS
from ..results import run_of
from . import plots
from .cells import (
    clients_and_batch,
    fault,
    group_by,
    layouts,
    recovery_s,
    scale,
    searches_per_cpu_s,
    successful_cells,
    system,
    system_and_version,
)
from .metrics import metrics, vectron_loses

_FOOTNOTES = {
    "generator_limited": ("†", "The load generator limited this run."),
    "machine_busy": ("‡", "Other work took over a quarter of the machine during this run."),
}


def _format_number(value, unit=1):
    if value is None:
        return "–"
    if math.isinf(value):
        return "timeout"
    scaled = value / unit
    return f"{scaled:,.0f}" if scaled >= 100 else f"{scaled:.3g}"


def _footnote_marks(*runs):
    return "".join(
        mark for field, (mark, _) in _FOOTNOTES.items() if any(run[field] for run in runs)
    )


def _table(rows):
    """Formats `rows` (dictionaries with the same keys) as a table, followed by its footnotes."""
    lines = [rows[0].keys(), ["---"] * len(rows[0]), *(row.values() for row in rows)]
    text = "\n".join(
        "| "
        + " | ".join(html.escape(str(value), quote=False).replace("|", "\\|") for value in line)
        + " |"
        for line in lines
    )
    notes = " ".join(f"{mark} {note}" for mark, note in _FOOTNOTES.values() if mark in text)
    return f"{text}\n\n{notes}".strip()


def _metric_table(groups):
    present = {metric.system for group in groups for metric in group}
    blank = {name.title(): "not run" for name in SYSTEMS if name.title() in present}
    return _table(
        [
            {"": group[0].title}
            | blank
            | {m.system: _format_number(m.value) + _footnote_marks(*m.runs) for m in group}
            for group in groups
        ]
    )


def _configurations(cells):
    configurations = {system_and_version(cell): cell["configuration"] for cell in cells}
    return _table(
        [
            {
                "System": name,
                "Replicas": c["replicas"],
                "Consistency": c["consistency"],
                "Durability at acknowledgement": c["durability"],
                "Index": c["index"],
            }
            for name, c in configurations.items()
        ]
    )


def _dates(document, cells):
    """Returns a sentence that says when `cells` were measured.

    If there are several dates, each is followed by the "clients × batch" settings measured on it.
    """
    by_date = group_by(cells, lambda cell: run_of(document, cell)["date"])
    if len(by_date) == 1:
        return f"Measured on {next(iter(by_date))}."
    runs = (
        f"{date} ({', '.join(group_by(by_date[date], clients_and_batch))})"
        for date in sorted(by_date)
    )
    return f"Measured on {' and '.join(runs)}. Compare only figures of the same date."


def _ingestion_rows(cells):
    for cell in cells:
        run = cell["result"]
        active = run["active_clients"]
        yield {
            "Clients × batch": clients_and_batch(cell)
            + (f" ({active} active)" if active < cell["clients"] else ""),
            "System": system(cell) + _footnote_marks(run),
            "Last ack, s": _format_number(run["acknowledged_s"]),
            "Acked/s": _format_number(cell["size"] / run["acknowledged_s"]),
            "Indexed, s": _format_number(run["indexed_s"]),
            "Indexed/s": _format_number(cell["size"] / run["indexed_s"]),
            "CPU, s": _format_number(run["server_cpu_s"]),
            "Peak memory, MB": _format_number(run["peak_memory_bytes"], 1e6),
            "Disk, MB": _format_number(run["disk_bytes"], 1e6),
            "Retries": run["retries"],
            "Generator CPU, s": _format_number(run["generator_cpu_s"]),
        }


def _search_rows(cells):
    for cell in cells:
        for setting, runs in cell["result"]["settings"].items():
            for run in (*runs["open_loop"], runs["closed_loop"]):
                row = {
                    "System": system(cell) + _footnote_marks(run),
                    "Setting": f"recall {setting}, ef {run['ef']}" if run["ef"] else setting,
                    "Offered QPS": _format_number(run["rate"]) if run["rate"] else "closed loop",
                    "Achieved QPS": _format_number(run["qps"]),
                    "p50, ms": _format_number(run["p50_ms"] or math.inf),
                    "p99, ms": _format_number(run["p99_ms"] or math.inf),
                    "Recall@10": f"{run['recall']:.3f}",
                    "Failed": f"{run['failed']:,} / {run['requests']:,}",
                    "Server cores": _format_number(run["server_cpu_s"], run["seconds"]),
                    "Searches per CPU second": _format_number(searches_per_cpu_s(run)),
                    "Generator cores": f"{run['generator_cpu_s'] / run['seconds']:.2f}",
                }
                yield row
        for target in cell["result"]["unreached"]:
            yield dict.fromkeys(row, "–") | {
                "System": system(cell),
                "Setting": f"recall {target} not reached",
            }


def _format_recovery(cells, *kinds):
    times = sorted(round(recovery_s(cell, *kinds), 2) for cell in cells)
    spread = f" ({_format_number(times[0])}–{_format_number(times[-1])})" if len(times) > 1 else ""
    failed = sum(cell["result"]["kinds"][kind]["failed"] for cell in cells for kind in kinds)
    return f"{_format_number(statistics.median(times))}{spread}; {failed:,} failed"


def _fault_rows(cells):
    def total(results, field):
        values = [result[field] for result in results]
        return None if None in values else sum(values)

    for (title, name), group in group_by(cells, lambda c: (fault(c), system(c))).items():
        runs = [cell["result"] for cell in group]
        kinds = [kind for run in runs for kind in run["kinds"].values()]
        yield {
            "Fault": title,
            "System": name + _footnote_marks(*runs),
            "Healed / runs": f"{total(runs, 'healed')} / {len(runs)}",
            "Writes, s": _format_recovery(group, "write"),
            "Reads, s": _format_recovery(group, "search", "read"),
            "Schema changes, s": _format_recovery(group, "schema"),
            "Slowest success, s": _format_number(max(kind["slowest_s"] or 0 for kind in kinds)),
            "Failed requests": f"{total(kinds, 'failed'):,} / {total(kinds, 'requests'):,}",
            "Stalled requests": total(kinds, "disrupted") - total(kinds, "failed"),
            "Stale reads": total(runs, "stale_reads"),
            "Lost writes": f"{sum(run['lost_writes'] or 0 for run in runs):,} / "
            f"{total(runs, 'acknowledged_writes'):,}"
            + (" (some unreadable)" if total(runs, "lost_writes") is None else ""),
            "Server cores": _format_number(total(runs, "server_cpu_s"), total(runs, "seconds")),
            "Generator cores": f"{total(runs, 'generator_cpu_s') / total(runs, 'seconds'):.2f}",
        }


def _operations_rows(cells):
    for name, _, result in layouts(cells):
        yield {
            "System": name,
            "Chart (server)": f"{result['chart_version']} ({result['server_version']})",
            "Steps": len(result["steps"]),
            "Values set": len(result["values_set"]),
            "Values offered": result["values_offered"],
            "Configuration files": result["configuration_files"],
            "Workloads": result["workloads"],
            "Pods": result["pods"],
            "Services": result["services"],
            "Volumes": result["volumes"],
            "External dependencies": ", ".join(result["dependencies"]) or "none",
        }


def _missing_rows(document):
    missing = [cell for cell in document["cells"].values() if cell["status"] != "ok"]
    missing += [
        cell | {"status": "failed before a retry", "reason": reason}
        for cell in document["cells"].values()
        for reason in cell["earlier_failures"]
    ]
    groups = group_by(missing, lambda c: (system(c), c["status"], c["reason"].partition("\n")[0]))
    for (name, status, reason), cells in groups.items():
        experiments = group_by(cells, lambda c: f"{c['experiment']} ({c['topology']})")
        yield {
            "System": name,
            "Benchmark cases": ", ".join(
                f"{len(group)} {title}" for title, group in experiments.items()
            ),
            "Status": status,
            "Reason": reason,
        }


_EXPERIMENTS = {
    "ingestion": ("1. Ingestion", _ingestion_rows, [plots.ingestion]),
    "search": ("2. Search", _search_rows, [plots.recall_throughput, plots.latency]),
    "faults": ("3. Fault tolerance", _fault_rows, [plots.availability]),
    "operations": ("4. Operational complexity", _operations_rows, [plots.operations]),
}


def summary(document, with_configurations=True):
    """Returns the table of headline figures and the conditions of the run."""
    headlines = {}
    for group in metrics(document).values():
        if group[0].headline:
            headlines.setdefault(group[0].headline, group)
    if not headlines:
        return "No headline figure was measured."
    settings, data = document["settings"], document["settings"]["data"]
    versions = group_by(
        (c for c in document["cells"].values() if "configuration" in c), system_and_version
    )
    conditions = "Counted from rendered Helm charts. The timed experiments were not run."
    timed_cells = [metric.cell for group in headlines.values() for metric in group if metric.runs]
    if timed_cells:
        dates = sorted({run_of(document, c)["date"] for c in timed_cells})
        conditions = (
            f"Measured on {' and '.join(dates)} with {', '.join(versions)} "
            f"({settings['target']}, {settings['machine']}). Data: {html.escape(data['name'])}, {data['dimension']} "
            f"dimensions, {data['queries']:,} queries. Each row states how many of the "
            f"{data['vectors']:,} vectors were loaded. A single node keeps one replica, and a "
            "three-node cluster keeps three."
        )
        if settings["external"]:
            conditions += f" On external servers: {', '.join(settings['external'])}."
    for cell in successful_cells(document, "operations"):
        if cell["result"]["separate_roles"]:
            conditions += (
                f" In the fault tests and the pod count, {system(cell)}'s control plane, data "
                "nodes and gateway run as separate processes. By default, every node runs all "
                f"three, and high availability needs {cell['result']['pods']} pods."
            )
    if with_configurations:
        conditions += "\n"
        line = "\n- {}: {index}; {consistency}; at acknowledgement: {durability}."
        for name, cells in versions.items():
            conditions += line.format(name, **cells[0]["configuration"])
    return f"{_metric_table(list(headlines.values()))}\n\n{conditions.strip()}"


def _experiment(document, experiment, image_url):
    title, rows, plotters = _EXPERIMENTS[experiment]
    yield f"### {title}"
    cells = successful_cells(document, experiment)
    if not cells:
        yield "Not run."
        return
    for plot in plotters:
        name = plot.__name__.replace("_", "-")
        yield f"![{name}]({image_url(name, plot(cells))})"
    if experiment == "operations":
        yield _table(list(rows(cells)))
        yield "\n".join(
            f"- {system(c)} sets "
            + ", ".join(f"`{name}={value}`" for name, value in c["result"]["values_set"].items())
            + "."
            for c in cells
        )
        return
    if experiment == "search":
        yield "The latency plot omits a percentile whose requests failed or timed out."
    if experiment == "faults":
        yield (
            "The load per second was {fault_rate} writes, {fault_rate} searches and {fault_rate} "
            "reads by id. Recovery time is measured from the fault until requests no longer fail "
            "or stall. The table shows its median, with the range in parentheses. A run ended "
            "after {stable_seconds:g} s without a failed or stalled request. A run that had not "
            "recovered after {outage_seconds:g} s counts as a timeout."
        ).format(**run_of(document, cells[0])["settings"])
    for name, group in group_by(cells, scale).items():
        yield from (f"#### {name.capitalize()}", _dates(document, group), _configurations(group))
        yield _table(list(rows(group)))


def results(document, image_url):
    """Returns all sections. `image_url(name, png)` stores a plot and returns its URL."""
    parts = [summary(document)]
    if losses := [group for group in metrics(document).values() if vectron_loses(group)]:
        parts += ["### Where Vectron loses", _metric_table(losses)]
    for experiment in _EXPERIMENTS:
        parts += _experiment(document, experiment, image_url)
    if missing := list(_missing_rows(document)):
        parts += ["### Not measured", _table(missing)]
    return "\n\n".join(parts)
