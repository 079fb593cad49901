"""Renders the benchmark report as Markdown.

`document` is the parsed results file, which supplies every size and version in the report. A
`cell` is one benchmark case in that file: one experiment on one system with one set of parameters.
"""

import collections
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
from .tables import footnote_marks, format_number, mark_best, table


def _metric_table(rows, corner=""):
    """Formats `rows`, which maps titles to one Metric per system."""
    present = {metric.system for group in rows.values() for metric in group}
    blank = {name.title(): "not run" for name in SYSTEMS if name.title() in present}

    def cells(group):
        texts = [format_number(m.value) + footnote_marks(*m.runs) for m in group]
        choose = max if group[0].higher_is_better else min
        return zip((m.system for m in group), mark_best(texts, [m.value for m in group], choose))

    return table([{corner: title} | blank | dict(cells(group)) for title, group in rows.items()])


def _configurations(cells):
    configurations = {system_and_version(cell): cell["configuration"] for cell in cells}
    return table(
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


def _origin(document, cell):
    run = run_of(document, cell)
    return run["date"] + (f" at commit `{run['commit']}`" if run["commit"] else "")


def _dates(document, cells):
    """Returns a sentence that says when `cells` were measured, and at which of Vectron's commits.

    If there are several runs, each is followed by the "clients × batch" settings measured in it.
    """
    by_date = group_by(cells, lambda cell: _origin(document, cell))
    if len(by_date) == 1:
        return f"Measured on {next(iter(by_date))}."
    runs = (
        f"{date} ({', '.join(group_by(by_date[date], clients_and_batch))})"
        for date in sorted(by_date)
    )
    return f"Measured on {' and '.join(runs)}. Compare only figures of the same run."


def _ingestion_rows(cells):
    for cell in cells:
        run = cell["result"]
        active = run["active_clients"]
        yield {
            "Clients × batch": clients_and_batch(cell)
            + (f" ({active} active)" if active < cell["clients"] else ""),
            "System": system(cell) + footnote_marks(run),
            "Last ack, s": format_number(run["acknowledged_s"]),
            "Acked/s": format_number(cell["size"] / run["acknowledged_s"]),
            "Indexed, s": format_number(run["indexed_s"]),
            "Indexed/s": format_number(cell["size"] / run["indexed_s"]),
            "CPU, s": format_number(run["server_cpu_s"]),
            "Peak memory, MB": format_number(run["peak_memory_bytes"], 1e6),
            "Disk, MB": format_number(run["disk_bytes"], 1e6),
            "Retries": run["retries"],
            "Generator CPU, s": format_number(run["generator_cpu_s"]),
        }


def _format_qps(run):
    rounds = run.get("qps_by_round")
    slowest = f" (slowest round {format_number(min(rounds))})" if rounds else ""
    return format_number(run["qps"]) + slowest


def _search_rows(cells):
    for cell in cells:
        for setting, runs in cell["result"]["settings"].items():
            for run in (*runs["open_loop"], runs["closed_loop"]):
                row = {
                    "System": system(cell) + footnote_marks(run),
                    "Setting": f"recall {setting}, ef {run['ef']}" if run["ef"] else setting,
                    "Offered QPS": format_number(run["rate"]) if run["rate"] else "closed loop",
                    "Achieved QPS": _format_qps(run),
                    "p50, ms": format_number(run["p50_ms"] or math.inf),
                    "p99, ms": format_number(run["p99_ms"] or math.inf),
                    "Recall@10": f"{run['recall']:.3f}",
                    "Failed": f"{run['failed']:,} / {run['requests']:,}",
                    "Server cores": format_number(run["server_cpu_s"], run["seconds"]),
                    "Searches per CPU second": format_number(searches_per_cpu_s(run)),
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
    spread = f" ({format_number(times[0])}–{format_number(times[-1])})" if len(times) > 1 else ""
    failed = sum(cell["result"]["kinds"][kind]["failed"] for cell in cells for kind in kinds)
    return f"{format_number(statistics.median(times))}{spread}; {failed:,} failed"


def _fault_rows(cells):
    def total(results, field):
        values = [result[field] for result in results]
        return None if None in values else sum(values)

    for (title, name), group in group_by(cells, lambda c: (fault(c), system(c))).items():
        runs = [cell["result"] for cell in group]
        kinds = [kind for run in runs for kind in run["kinds"].values()]
        yield {
            "Fault": title,
            "System": name + footnote_marks(*runs),
            "Healed / runs": f"{total(runs, 'healed')} / {len(runs)}",
            "Writes, s": _format_recovery(group, "write"),
            "Reads, s": _format_recovery(group, "search", "read"),
            "Schema changes, s": _format_recovery(group, "schema"),
            "Slowest success, s": format_number(max(kind["slowest_s"] or 0 for kind in kinds)),
            "Failed requests": f"{total(kinds, 'failed'):,} / {total(kinds, 'requests'):,}",
            "Stalled requests": total(kinds, "disrupted") - total(kinds, "failed"),
            "Stale reads": total(runs, "stale_reads"),
            "Lost writes": f"{sum(run['lost_writes'] or 0 for run in runs):,} / "
            f"{total(runs, 'acknowledged_writes'):,}"
            + (" (some unreadable)" if total(runs, "lost_writes") is None else ""),
            "Server cores": format_number(total(runs, "server_cpu_s"), total(runs, "seconds")),
            "Generator cores": f"{total(runs, 'generator_cpu_s') / total(runs, 'seconds'):.2f}",
        }


def _elasticity_rows(cells):
    def p99_ms(kind):
        return " → ".join(
            format_number(kind[w]["p99_ms"] or math.inf) for w in ("before", "during")
        )

    for cell in cells:
        run, kinds = cell["result"], cell["result"]["kinds"]
        yield {
            "System": system(cell),
            "Steps": "; ".join(
                step + (f" ({count} times)" if count > 1 else "")
                for step, count in collections.Counter(run["steps"]).items()
            ),
            "Rebalanced, s": format_number(run["rebalanced_s"]),
            "Data on new nodes": f"{run['data_share']:.0%}",
            "Search CPU on new nodes": f"{run['load_share']:.0%}",
            "Search p99, ms": p99_ms(kinds["search"]),
            "Write p99, ms": p99_ms(kinds["write"]),
            "Failed requests": " / ".join(
                f"{sum(kind[field] for kind in kinds.values()):,}"
                for field in ("failed", "requests")
            ),
            "Stale reads": run["stale_reads"],
            "Lost writes": "unreadable" if run["lost_writes"] is None else run["lost_writes"],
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
    "elasticity": ("4. Elasticity", _elasticity_rows, [plots.elasticity]),
    "operations": ("5. Operational complexity", _operations_rows, [plots.operations]),
}


def _headlines(document):
    """Returns the summary's rows. If a row was measured at several sizes, it has the largest."""
    rows = {}
    for group in metrics(document).values():
        if group[0].headline:
            rows.setdefault(group[0].headline, group)
    return rows


def _summary_tables(rows):
    """Returns a table for each size, largest first. They name Vectron's versions if those differ."""
    # A count of Kubernetes resources has no size or version, and joins the table of the row before.
    tables, conditions = {}, (0, "")
    for title, group in rows.items():
        if (cell := group[0].cell)["size"]:
            conditions = cell["size"], system_and_version(cell)
        tables.setdefault(conditions, {})[title] = group
    has_versions = len({version for _, version in tables}) > 1
    return "\n\n".join(
        _metric_table(part, (f"{size:,} vectors" if size else "") + f", {version}" * has_versions)
        for (size, version), part in sorted(tables.items(), reverse=True)
    )


def _image(plot, cells, image_url):
    name = plot.__name__.replace("_", "-")
    return f"![{name}]({image_url(name, plot(cells))})"


def readme(document, image_url):
    """Returns one plot and the headline figures. `image_url(name, png)` stores a plot."""
    searches, rows = successful_cells(document, "search"), _headlines(document)
    parts = [_image(plots.throughput, searches, image_url)] if searches else []
    return "\n\n".join([*parts, _summary_tables(rows) if rows else "Nothing was measured."])


def summary(document):
    """Returns the table of headline figures and the conditions under which they were measured."""
    if not (rows := _headlines(document)):
        return "No headline figure was measured."
    cells = [m.cell for group in rows.values() for m in group if "configuration" in m.cell]
    if not cells:
        return f"{_summary_tables(rows)}\n\nCounted from rendered Helm charts."
    settings, data = document["settings"], document["settings"]["data"]
    conditions = (
        f"Measured on {' and '.join(sorted({_origin(document, c) for c in cells}))} "
        f"({settings['target']}, {settings['machine']}). Data: {html.escape(data['name'])}, "
        f"{data['dimension']} dimensions, {data['queries']:,} queries. A single node keeps one "
        "replica, and a cluster keeps three."
    )
    if settings["external"]:
        conditions += f" On external servers: {', '.join(settings['external'])}."
    line = "- {}: {index}; {consistency}; at acknowledgement: {durability}."
    lines = group_by(cells, lambda c: line.format(system_and_version(c), **c["configuration"]))
    return "\n\n".join([_summary_tables(rows), conditions, "\n".join(lines)])


def _losses(document):
    losses = {}
    for title, group in metrics(document).items():
        if vectron_loses(group):
            commit = run_of(document, group[0].cell)["commit"]
            losses[title if commit == document["commit"] else f"{title}, at `{commit}`"] = group
    return losses


def _explanation(experiment, settings):
    """Returns what a reader needs to understand an experiment's plots."""
    load = "The load per second was {fault_rate} each of writes, searches and reads by id. "
    return {
        "search": "The latency plot omits a percentile whose requests failed or timed out.",
        "faults": load + "A run ended after {stable_seconds:g} s without a failed or stalled "
        "request. One that had not recovered after {outage_seconds:g} s counts as a timeout.",
        "elasticity": load + "Rebalancing ended with the last move that {settle_seconds:g} s "
        "without another followed. An even share for two of five nodes is 40%.",
    }.get(experiment, "").format(**settings)


def overview(document, image_url):
    """Returns the summary and the plots. `image_url(name, png)` stores a plot and returns its URL."""
    parts = [summary(document)]
    if losses := _losses(document):
        parts += ["### Where Vectron loses", _metric_table(losses)]
    for experiment, (title, rows, plotters) in _EXPERIMENTS.items():
        parts.append(f"### {title}")
        if not (cells := successful_cells(document, experiment)):
            parts.append("Not run.")
            continue
        parts += [_image(plot, cells, image_url) for plot in plotters]
        parts.append(_explanation(experiment, run_of(document, cells[0])["settings"]))
        if experiment == "elasticity":
            parts.append(table(list(rows(cells))))
    return "\n\n".join(filter(None, parts))


def _tables_of(document, experiment, cells):
    title, rows, _ = _EXPERIMENTS[experiment]
    yield f"## {title}"
    if experiment == "operations":
        yield table(list(rows(cells)))
        yield "\n".join(
            f"- {system(c)} sets "
            + ", ".join(f"`{name}={value}`" for name, value in c["result"]["values_set"].items())
            + "."
            for c in cells
        )
        return
    if experiment == "faults":
        yield "A recovery time is the median, with the range in parentheses."
    for name, group in group_by(cells, scale).items():
        yield from (f"### {name.capitalize()}", _dates(document, group), _configurations(group))
        yield table(list(rows(group)))


def tables(document):
    """Returns every measured figure."""
    parts = []
    for experiment in _EXPERIMENTS:
        if cells := successful_cells(document, experiment):
            parts += _tables_of(document, experiment, cells)
    if missing := list(_missing_rows(document)):
        parts += ["## Not measured", table(missing)]
    return "\n\n".join(parts)
