"""Renders the benchmark report as Markdown.

`document` is the parsed results file, which supplies every size and version in the report. A
`cell` is one benchmark case in that file: one experiment on one system with one set of parameters.
"""

import collections
import html
import math
import statistics

from .. import SYSTEMS
from . import plots
from .cells import (
    clients_and_batch,
    fault,
    group_by,
    is_in_grid,
    layouts,
    peers,
    recovery_s,
    scale,
    searches_per_cpu_s,
    select_cells,
    settings_of,
    system,
    system_and_version,
)
from .metrics import metrics
from .tables import footnote_marks, format_number, table, wrap


def _format_pair(pair):
    if pair is None:
        return "–"
    figures = " / ".join(
        (m.text or format_number(m.value) + footnote_marks(*m.runs)) if m else "–"
        for m in (pair.ours, pair.theirs)
    )
    bold = "**" if pair.ours and pair.winner is pair.ours else ""
    if pair.ratio is None:
        return f"{bold}{figures}{bold}"
    return f"{bold}{float(f'{pair.ratio:.2g}'):g}×{bold} ({figures})"


def _first(pairs):
    return next(iter(pairs.values())).first


def _first_cell(pairs):
    return _first(pairs).cell


def _ratio_table(rows, corner=""):
    """Formats `rows`, which maps titles to {peer: Pair}."""
    names = peers(pair.first.cell for pairs in rows.values() for pair in pairs.values())
    return table(
        [
            {corner: title} | {f"Vectron / {name}": _format_pair(pairs.get(name)) for name in names}
            for title, pairs in rows.items()
        ]
    )


def _server_cells(document):
    cells = [cell for cell in document["cells"].values() if "configuration" in cell]
    return sorted(cells, key=lambda cell: SYSTEMS.index(cell["system"]))


def _versions(document):
    """Yields each measured version, with its runs if its system was measured in several versions."""

    def version(cell):
        commit = cell["system"] == "vectron" and document["runs"][cell["run"]]["commit"]
        return system_and_version(cell) + (f" (commit `{commit}`)" if commit else "")

    summarized = [cell for cell in _server_cells(document) if not is_in_grid(cell)]
    for cells in group_by(summarized, system).values():
        versions = group_by(cells, version)
        for name, group in versions.items():
            runs = " and ".join(group_by(group, lambda cell: cell["run"]))
            yield f"{name} in {runs}" if len(versions) > 1 else name


def _conditions(run):
    """Returns when, at which of Vectron's commits, where and on what data a run was measured."""
    settings, data = run["settings"], run["settings"]["data"]
    text = run["date"] + (f" at commit `{run['commit']}`" if run["commit"] else "")
    text += (
        f" ({settings['target']}, {settings['machine']}). Data: {html.escape(data['name'])}, "
        f"{data['dimension']} dimensions, {data['queries']:,} queries."
    )
    if settings["external"]:
        text += f" On external servers: {', '.join(settings['external'])}."
    return f"{text} {run.get('note', '')}".strip()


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
        }


def _format_qps(run):
    rounds = run.get("qps_by_round")
    slowest = f" (slowest round {format_number(min(rounds))})" if rounds else ""
    return format_number(run["qps"]) + slowest


def _format_latency(run):
    percentiles = (format_number(run[field] or math.inf) for field in ("p50_ms", "p99_ms"))
    return " / ".join(percentiles) + footnote_marks(run)


def _search_rows(cells):
    for cell in cells:
        for setting, runs in cell["result"]["settings"].items():
            closed = runs["closed_loop"]
            loads = {f"{run['rate']:,}/s": run for run in runs["open_loop"]}
            loads["saturation"] = closed
            row = {
                "System": system(cell),
                "Setting": f"recall {setting}, ef {closed['ef']}" if closed["ef"] else setting,
                "Recall@10": f"{closed['recall']:.3f}",
                "Searches/s at saturation": _format_qps(closed) + footnote_marks(closed),
                **{f"p50 / p99 ms at {name}": _format_latency(run) for name, run in loads.items()},
                "Searches per CPU second at these loads": "; ".join(
                    format_number(searches_per_cpu_s(run)) for run in loads.values()
                ),
                "Failed": " / ".join(
                    f"{sum(run[field] for run in loads.values()):,}"
                    for field in ("failed", "requests")
                ),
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
        }


def _elasticity_rows(cells):
    def p99_ms(kind):
        return " → ".join(
            format_number(kind[w]["p99_ms"] or math.inf) for w in ("before", "during")
        )

    for cell in cells:
        run, kinds = cell["result"], cell["result"]["kinds"]
        yield {
            "System": system(cell) + "‡" * bool(run.get("machine_busy")),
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
            "Runs": ", ".join(group_by(cells, lambda c: c["run"])),
            "Benchmark cases": ", ".join(
                f"{len(group)} {title}" for title, group in experiments.items()
            ),
            "Status": status,
            "Reason": reason,
        }


_EXPERIMENTS = {
    "ingestion": ("1. Ingestion", _ingestion_rows, [plots.ingestion]),
    "search": ("2. Search", _search_rows, [plots.throughput, plots.latency]),
    "faults": ("3. Fault tolerance", _fault_rows, [plots.availability]),
    "elasticity": ("4. Elasticity", _elasticity_rows, [plots.elasticity]),
    "operations": ("5. Operational complexity", _operations_rows, [plots.operations]),
}


def _summary(document):
    """Returns a table of the headline figures for each size, and what is needed to read them."""
    tables, size = {}, 0
    for pairs in metrics(document).values():
        if (first := _first(pairs)).headline:
            # A count of Kubernetes resources has no size, and joins the table of the row before.
            size = first.cell["size"] or size
            tables.setdefault(size, {})[first.headline] = pairs
    if not tables:
        return "No headline figure was measured."
    parts = [
        _ratio_table(rows, f"{size:,} vectors" if size else "")
        for size, rows in sorted(tables.items(), reverse=True)
    ]
    legend = (
        "A cell has Vectron's figure over the peer's, both from one run, and is bold where Vectron's "
        "is better."
    )
    if cells := _server_cells(document):
        synced = group_by([c for c in cells if c["configuration"]["synced"]], system)
        others = [name for name in group_by(cells, system) if name not in synced]
        for verb, names in (("sync", synced), ("do not sync", others)):
            if names:
                legend += (
                    f" Systems that {verb} a write before acknowledging it: {', '.join(names)}."
                )
        legend += f" Versions: {', '.join(_versions(document))}."
    return "\n\n".join([*parts, wrap(legend)])


def _image(plot, cells, image_url):
    name = plot.__name__.replace("_", "-")
    return f"![{name}]({image_url(name, plot(cells))})"


def readme(document, image_url):
    """Returns one plot and the headline figures. `image_url(name, png)` stores a plot."""
    searches = select_cells(document, "search")
    parts = [_image(plots.throughput, searches, image_url)] if searches else []
    return "\n\n".join([*parts, _summary(document)])


def _runs_and_systems(document):
    runs = group_by(document["runs"], lambda name: _conditions(document["runs"][name]))
    lines = [f"- Measured on {text} Runs: {', '.join(names)}." for text, names in runs.items()]
    line = "- {}: {index}; {consistency}; at acknowledgement: {durability}."
    lines += group_by(
        _server_cells(document), lambda c: line.format(system_and_version(c), **c["configuration"])
    )
    return "\n".join(lines)


def _grid_tables(rows):
    """Yields a table of the loads for each figure that was measured with other loads too."""
    for figure, loads in group_by(rows.values(), lambda pairs: _first(pairs).figure).items():
        if any(is_in_grid(_first_cell(pairs)) for pairs in loads):
            loads.sort(key=lambda pairs: [_first_cell(pairs)[key] for key in ("clients", "batch")])
            by_load = {clients_and_batch(_first_cell(pairs)): pairs for pairs in loads}
            yield f"{figure}:\n\n{_ratio_table(by_load, 'Clients × batch')}"


def _explanation(experiment, settings):
    """Returns what a reader needs to understand an experiment's plots."""
    load = "The load per second was {fault_rate} each of writes, searches and reads by id. "
    return {
        "search": "Latency is at a recall of 0.95 or more. A percentile that timed out is omitted.",
        "faults": load + "A run ended after {stable_seconds:g} s without a failed or stalled "
        "request. One that had not recovered after {outage_seconds:g} s counts as a timeout.",
        "elasticity": load + "Rebalancing ended with the last move that {settle_seconds:g} s "
        "without another followed. An even share for two of five nodes is 40%.",
    }.get(experiment, "").format(**settings)


def overview(document, image_url):
    """Returns the summary and the plots. `image_url(name, png)` stores a plot and returns its URL."""
    parts = [_summary(document), _runs_and_systems(document)]
    rows = metrics(document)
    losses = {
        title: pairs
        for title, pairs in rows.items()
        if any(p.theirs and p.winner is p.theirs for p in pairs.values())
    }
    if losses:
        parts += ["### Where Vectron loses", _ratio_table(losses)]
    for experiment, (title, _, plotters) in _EXPERIMENTS.items():
        parts.append(f"### {title}")
        if not (cells := select_cells(document, experiment)):
            parts.append("Not run.")
            continue
        parts += [_image(plot, cells, image_url) for plot in plotters]
        parts += group_by(cells, lambda c: _explanation(c["experiment"], settings_of(document, c)))
        if experiment == "ingestion":
            parts += list(_grid_tables(rows)) or ["The grid of other loads was not run."]
    return "\n\n".join(filter(None, parts))


def tables(document):
    """Returns every measured figure, with a section for each run that started servers."""
    parts, by_run = [], {name: [] for name in document["runs"]}
    for experiment, (_, rows, _) in _EXPERIMENTS.items():
        for name, cells in group_by(select_cells(document, experiment), lambda c: c["run"]).items():
            if experiment != "operations":
                by_run[name].append((scale(cells[0]), table(list(rows(cells)))))
    for name, found in by_run.items():
        if found:
            parts += [f"## {name}: {found[0][0]}", *(text for _, text in found)]
    if cells := select_cells(document, "operations"):
        values = (
            f"- {system(c)} sets "
            + ", ".join(f"`{name}={value}`" for name, value in c["result"]["values_set"].items())
            + "."
            for *_, c in group_by(cells, system).values()
        )
        parts += [
            "## Operational complexity",
            table(list(_operations_rows(cells))),
            "\n".join(values),
        ]
    if missing := list(_missing_rows(document)):
        parts += ["## Not measured", table(missing)]
    return "\n\n".join(parts)
