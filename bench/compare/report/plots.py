"""The report's plots.

Each public function takes the cells of one experiment and returns a PNG. A cell is one benchmark
case: its parameters (such as the system and the dataset size) and its result. A panel compares
only figures of one run, or ratios.
"""

import io

from matplotlib import ticker
from matplotlib.figure import Figure

from ..experiments.faults import KINDS, REQUEST_TIMEOUT_S
from ..experiments.search import RECALL_TARGETS
from .cells import (
    clients_and_batch,
    fastest_open_loops,
    fault,
    group_by,
    layouts,
    nodes,
    peer,
    peers,
    recovery_s,
    scale,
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
    """Plots Vectron's time over each peer's, for each load that both finished."""
    scales = group_by(cells, scale)
    figure, axes = _grid(len(scales), 2, 2.4)
    for row, (title, group) in zip(axes, scales.items()):
        loads, names = list(group_by(group, clients_and_batch)), peers(group)
        pairs = group_by(group, lambda cell: (clients_and_batch(cell), peer(cell)))
        width = 0.8 / len(names)
        for panel, phase in zip(row, ("acknowledged", "indexed")):
            for (load, name), pair in pairs.items():
                if len(pair) == 2:
                    ours, theirs = (cell["result"][f"{phase}_s"] for cell in pair)
                    x = loads.index(load) - 0.4 + width * (names.index(name) + 0.5)
                    panel.bar(x, ours / theirs - 1, width, bottom=1, **_style(pair[1]))
            panel.axhline(1, color="black", linewidth=0.8)
            panel.set_xticks(range(len(loads)), [x.replace("× ", "×\n") for x in loads], fontsize=8)
            panel.set_title(f"{phase}: {title}", fontsize=10)
            panel.set_xlabel("clients × batch size")
            _log_scale(panel, "Vectron's time / peer's", (1, 3))
    return _png(figure)


def _by_run(cells, draw):
    """Calls `draw(panel, cell)` on a grid with a row for each topology and a column for each peer."""
    rows, columns = list(group_by(cells, nodes)), peers(cells)
    figure, axes = _grid(len(rows), len(columns), 2.4)
    for cell in cells:
        panel = axes[rows.index(nodes(cell)), columns.index(peer(cell))]
        panel.set_title(f"{peer(cell)}: {scale(cell)}", fontsize=10)
        draw(panel, cell)
    for panel in axes.flat:
        panel.set_visible(bool(panel.lines))
    return _png(figure)


def throughput(cells):
    def draw(panel, cell):
        curve = cell["result"]["curve"]
        panel.plot([r["recall"] for r in curve], [r["qps"] for r in curve], "o-", **_style(cell))
        panel.update_datalim([(curve[0]["recall"], 0)])
        panel.set(xlabel="recall@10", ylabel="searches/s")

    return _by_run(cells, draw)


def latency(cells):
    def draw(panel, cell):
        runs = fastest_open_loops(cell, RECALL_TARGETS[0])
        for field, line in (("p50_ms", ".:"), ("p99_ms", "o-")):
            panel.plot([r["rate"] for r in runs], [r[field] for r in runs], line, **_style(cell))
        panel.set_xlabel("offered searches/s")
        _log_scale(panel, "p99 (solid), p50 (dotted), ms", (1, 3))

    return _by_run(cells, draw)


def _in_run(cell):
    beside = f", beside {peer(cell)}" if system(cell) != peer(cell) else ""
    return system_and_version(cell) + beside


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
    systems, faults = group_by(cells, _in_run), list(group_by(cells, fault))
    figure, axes = _grid(len(systems), len(faults), 2, sharex="col", sharey=True)
    for row, (name, group) in zip(axes, systems.items()):
        for title, runs in group_by(group, fault).items():
            panel = row[faults.index(title)]
            cell = sorted(runs, key=lambda c: recovery_s(c, *KINDS))[len(runs) // 2]
            _timelines(panel, cell, f"{name}\n{title}", "seconds since the fault")
    return _png(figure)


def elasticity(cells):
    runs = group_by(cells, peer)
    figure, axes = _grid(len(runs), 2, 2, sharey=True)
    for panel, cell in (each for row, run in zip(axes, runs.values()) for each in zip(row, run)):
        _timelines(panel, cell, _in_run(cell), "seconds since the new nodes started")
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
