"""The report's plots.

Each public function takes the cells of one experiment and returns a PNG. A cell is one benchmark
case: its parameters (such as the system and the dataset size) and its result.
"""

import io

from matplotlib import ticker
from matplotlib.figure import Figure

from ..experiments.faults import KINDS, REQUEST_TIMEOUT_S
from .cells import (
    clients_and_batch,
    fault,
    group_by,
    layouts,
    recovery_s,
    scale,
    searches_per_cpu_s,
    system,
    system_and_version,
)

# From the Okabe-Ito palette, which colour-blind readers can distinguish.
_COLOURS = {"vectron": "#0072b2", "milvus": "#e69f00", "weaviate": "#009e73", "qdrant": "#cc79a7"}


def _grid(rows, columns, row_height=3.4, **options):
    figure = Figure(figsize=(11, row_height * rows + 0.5), layout="constrained")
    axes = figure.subplots(rows, columns, squeeze=False, **options)
    for panel in axes.flat:
        panel.spines[["top", "right"]].set_visible(False)
        panel.grid(axis="y", alpha=0.3)
        panel.set_axisbelow(True)
    return figure, axes


def _log_scale(panel, label, steps=(1, 2, 5)):
    panel.set(yscale="log", ylabel=label)
    panel.yaxis.set_major_locator(ticker.LogLocator(subs=steps))
    panel.yaxis.set_major_formatter("{x:,.10g}")
    panel.yaxis.set_minor_locator(ticker.NullLocator())


def _style(cell):
    return {"color": _COLOURS[cell["system"]], "label": system_and_version(cell)}


def _png(figure):
    legend = {
        label: handle
        for panel in figure.axes
        for handle, label in zip(*panel.get_legend_handles_labels())
    }
    if legend:
        figure.legend(legend.values(), legend, loc="outside lower center", ncols=5, frameon=False)
    output = io.BytesIO()
    figure.savefig(output, format="png", dpi=100)
    return output.getvalue()


def ingestion(cells):
    """Plots a row for each scale and version of Vectron: the grid may mix runs."""

    def workload(cell):
        return scale(cell), clients_and_batch(cell)

    versions = {
        workload(c): f", {system_and_version(c)}" for c in cells if c["system"] == "vectron"
    }
    scales = group_by(cells, lambda cell: scale(cell) + versions.get(workload(cell), ""))
    figure, axes = _grid(len(scales), 2, 2.6)
    for row, (title, group) in zip(axes, scales.items()):
        loads, systems = list(group_by(group, clients_and_batch)), list(group_by(group, system))
        width = 0.8 / len(systems)
        for panel, phase in zip(row, ("acknowledged", "indexed")):
            for cell in group:
                center = loads.index(clients_and_batch(cell))
                x = center - 0.4 + width * (systems.index(system(cell)) + 0.5)
                rate = cell["size"] / cell["result"][f"{phase}_s"]
                panel.bar(x, rate, width, color=_COLOURS[cell["system"]], label=system(cell))
            panel.set_xticks(range(len(loads)), [x.replace("× ", "×\n") for x in loads], fontsize=8)
            panel.set_title(f"{phase}: {title}", fontsize=10)
            panel.set(xlabel="clients × batch size", ylabel="vectors/s")
            panel.yaxis.set_major_formatter("{x:,.0f}")
    return _png(figure)


def throughput(cells):
    """Plots only the searches per second by recall, for the README."""
    scales = group_by(cells, scale)
    figure, axes = _grid(1, len(scales))
    for panel, (title, group) in zip(axes[0], scales.items()):
        for cell in group:
            curve = cell["result"]["curve"]
            panel.plot(
                [r["recall"] for r in curve], [r["qps"] for r in curve], "o-", **_style(cell)
            )
        panel.set(title=title, xlabel="recall@10", ylabel="searches/s")
        panel.set_ylim(bottom=0)
    return _png(figure)


def recall_throughput(cells):
    scales = group_by(cells, scale)
    figure, axes = _grid(len(scales), 2, 2.8)
    for (rate, efficiency), (title, group) in zip(axes, scales.items()):
        for cell in group:
            curve = cell["result"]["curve"]
            recalls = [run["recall"] for run in curve]
            rate.plot(recalls, [run["qps"] for run in curve], "o-", **_style(cell))
            efficiency.plot(recalls, list(map(searches_per_cpu_s, curve)), "o-", **_style(cell))
            for run in curve:
                if run["generator_limited"]:
                    rate.plot(
                        run["recall"],
                        run["qps"],
                        "k^",
                        fillstyle="none",
                        markersize=11,
                        label="limited by the load generator",
                    )
        for panel, label in ((rate, "searches/s, 8 clients"), (efficiency, "searches/CPU second")):
            panel.set(title=title, xlabel="recall@10")
            if any(y for line in panel.lines for y in line.get_ydata()):
                _log_scale(panel, label)
    return _png(figure)


def latency(cells):
    scales = group_by(cells, scale)
    titles = {"default": "default settings", "0.95": "recall ≥ 0.95", "0.99": "recall ≥ 0.99"}
    figure, axes = _grid(len(scales), len(titles), sharex=True, sharey=True)
    for row, (title, group) in zip(axes, scales.items()):
        for panel, setting in zip(row, titles):
            for cell in group:
                runs = cell["result"]["settings"].get(setting, {}).get("open_loop", [])
                for field, line in (("p50_ms", ".:"), ("p99_ms", "o-")):
                    panel.plot(
                        [r["rate"] for r in runs], [r[field] for r in runs], line, **_style(cell)
                    )
            panel.set(title=f"{title}\n{titles[setting]}", xlabel="offered searches/s")
            _log_scale(panel, "p99 (solid), p50 (dotted), ms", (1,))
    return _png(figure)


def _timelines(panel, cell, title, time_label):
    for i, (kind, result) in enumerate(cell["result"]["kinds"].items()):
        succeeded = [(t, 1000 * s) for t, s in result["timeline"] if s is not None]
        # Failures are drawn above the timeout line, at a different height for each kind.
        failed = [
            (t, 2000 * REQUEST_TIMEOUT_S * 1.7**i) for t, s in result["timeline"] if s is None
        ]
        if succeeded:
            panel.plot(*zip(*succeeded), ".", color=f"C{i}", markersize=4, label=kind)
        if failed:
            panel.plot(*zip(*failed), "x", color=f"C{i}", markersize=4)
    panel.axvline(0, color="black", linewidth=0.8)
    panel.axhline(
        1000 * REQUEST_TIMEOUT_S,
        color="grey",
        linestyle="--",
        linewidth=0.8,
        label="timeout (× above it: failed)",
    )
    panel.set_title(title, fontsize=10)
    panel.set_xlabel(time_label)
    panel.tick_params(labelbottom=True)
    _log_scale(panel, "latency, ms", (1,))


def availability(cells):
    """Plots the latency of every request around a fault.

    Each fault was tested several times. The plot shows the run whose recovery time is the median.
    """
    systems, faults = group_by(cells, system_and_version), list(group_by(cells, fault))
    figure, axes = _grid(len(systems), len(faults), 2.4, sharex="col", sharey=True)
    for row, (name, group) in zip(axes, systems.items()):
        for title, runs in group_by(group, fault).items():
            panel = row[faults.index(title)]
            cell = sorted(runs, key=lambda c: recovery_s(c, *KINDS))[len(runs) // 2]
            _timelines(panel, cell, f"{name}\n{title}", "seconds since the fault")
    return _png(figure)


def elasticity(cells):
    figure, axes = _grid(len(cells), 1, 2, sharey=True)
    for panel, cell in zip(axes.flat, cells):
        _timelines(panel, cell, system_and_version(cell), "seconds since the new nodes started")
        if seconds := cell["result"]["rebalanced_s"]:
            panel.axvspan(0, seconds, color="black", alpha=0.07, label="rebalancing")
    return _png(figure)


def operations(cells):
    names, cells, counts = zip(*layouts(cells))
    figure, axes = _grid(1, 3, 2)
    for panel, field in zip(axes.flat, ("pods", "services", "volumes")):
        bars = panel.bar(
            [name.replace(" ", "\n") for name in names],
            [count[field] for count in counts],
            color=[_COLOURS[c["system"]] for c in cells],
        )
        panel.tick_params(labelsize=9)
        panel.bar_label(bars)
        panel.set(title=field, yticks=[], ymargin=0.15)
    return _png(figure)
