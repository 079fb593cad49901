"""The metrics on which the benchmarked systems are ranked.

The report uses them for its summary table and to list the cases where another system beats Vectron.
"""

import math
import statistics
from dataclasses import dataclass

from ..experiments.search import RECALL_TARGETS
from .cells import (
    disruption_s,
    fastest_closed_loop,
    fastest_open_loops,
    fault,
    group_by,
    is_in_grid,
    nodes,
    peer,
    recovery_s,
    scale,
    select_cells,
    settings_of,
    system,
)

_DATA_KINDS = ("write", "search", "read")
_INGESTION_HEADLINES = {
    ("acknowledged_s", "single"): "Seconds to acknowledge the load, one node",
    ("indexed_s", "single"): "Seconds to load and index, one node",
    ("acknowledged_s", "cluster"): "Seconds to acknowledge the load, three nodes",
}


@dataclass(frozen=True)
class Metric:
    title: str
    cell: dict  # the benchmark case, or the first of several repetitions
    value: float
    runs: list  # the results that `value` was computed from
    headline: str | None = None  # the title of the summary's row that may show this metric
    higher_is_better: bool = False
    text: str | None = None  # what a table shows instead of `value`
    figure: str | None = None  # for ingestion, `title` without the clients and the batch size


@dataclass(frozen=True)
class Pair:
    """One metric of Vectron and of a peer, from the same run. One that is missing is None."""

    ours: Metric | None
    theirs: Metric | None

    @property
    def first(self):
        return self.ours or self.theirs

    @property
    def ratio(self):
        """Vectron's value over the peer's, or None if there is no such number."""
        if self.ours and self.theirs and self.ours.value < math.inf > self.theirs.value > 0:
            return self.ours.value / self.theirs.value
        return None

    @property
    def winner(self):
        if not (self.ours and self.theirs) or self.ours.value == self.theirs.value:
            return None
        is_higher = self.ours.value > self.theirs.value
        return self.ours if is_higher == self.ours.higher_is_better else self.theirs


def metrics(document):
    """Returns {title: {peer: Pair}}. A title belongs to one part, and so to one run per peer."""
    found = [
        *_ingestion(document),
        *_search(document),
        *_faults(document),
        *_elasticity(document),
        *_operations(document),
    ]
    rows = {}
    for (title, name), group in group_by(found, lambda m: (m.title, peer(m.cell))).items():
        by_side = {metric.cell["system"] == "vectron": metric for metric in group}
        rows.setdefault(title, {})[name] = Pair(by_side.get(True), by_side.get(False))
    return rows


def _ingestion(document):
    too_slow = select_cells(document, "ingestion", "too slow")
    for cell in select_cells(document, "ingestion") + too_slow:
        run = cell.get("result")
        reference = not is_in_grid(cell)
        figures = [
            ("Seconds to the last acknowledgement", "acknowledged_s", 1),
            ("Seconds to load and index", "indexed_s", 1),
        ]
        if reference and run["server_cpu_s"] is not None:
            figures += [
                ("CPU seconds to load and index", "server_cpu_s", 1),
                ("Peak memory, MB", "peak_memory_bytes", 1e6),
                ("Disk when indexing ends, MB", "disk_bytes", 1e6),
            ]
        load = (
            f"{cell['clients']} client{'s' * (cell['clients'] > 1)}, batches of {cell['batch']:,}"
        )
        for name, field, unit in figures:
            title, figure = f"{name} ({scale(cell)}, {load})", f"{name} ({scale(cell)})"
            if run:
                headline = (
                    _INGESTION_HEADLINES.get((field, cell["topology"])) if reference else None
                )
                yield Metric(title, cell, run[field] / unit, [run], headline, figure=figure)
            elif field == "indexed_s":  # It may have acknowledged the load in time.
                yield Metric(title, cell, math.inf, [], text=cell["reason"], figure=figure)


def _search(document):
    for cell in select_cells(document, "search"):
        if disk_bytes := cell["result"].get("disk_bytes"):
            title = f"Disk in MB {cell['result']['disk_delay_s'] / 60:.3g} minutes after indexing"
            headline = f"{title}, {nodes(cell)}"
            yield Metric(f"{title} ({scale(cell)})", cell, disk_bytes / 1e6, [], headline)
        for recall in RECALL_TARGETS:
            suffix = f"recall ≥ {recall} ({scale(cell)})"
            if run := fastest_closed_loop(cell, recall):
                yield Metric(
                    f"Searches/s at {suffix}",
                    cell,
                    run["qps"],
                    [run],
                    f"Searches/s at 95% recall, {nodes(cell)}" if recall == 0.95 else None,
                    higher_is_better=True,
                )
            for run in fastest_open_loops(cell, recall):
                title = f"p99 in ms at {run['rate']:,} searches/s"
                is_headline = (recall, cell["topology"]) == (0.95, "cluster")
                yield Metric(
                    f"{title} and {suffix}",
                    cell,
                    run["p99_ms"] or math.inf,
                    [run],
                    f"{title}, three nodes" if is_headline else None,
                )


def _faults(document):
    cells = [cell for cell in select_cells(document, "faults") if cell["fault"] != "none"]
    for group in group_by(cells, lambda c: (c["run"], fault(c), system(c))).values():
        cell, runs = group[0], [cell["result"] for cell in group]
        prefix = fault(cell).capitalize()
        rate = settings_of(document, cell)["fault_rate"]
        yield Metric(
            f"{prefix}: median seconds of disruption ({scale(cell)})",
            cell,
            statistics.median(disruption_s(c, rate, *_DATA_KINDS) for c in group),
            runs,
            f"Seconds of failed or stalled requests, {fault(cell)}",
        )
        for title, kinds in (("reads and writes", _DATA_KINDS), ("schema changes", ("schema",))):
            median = statistics.median(recovery_s(c, *kinds) for c in group)
            yield Metric(
                f"{prefix}: median seconds until {title} recover ({scale(cell)})",
                cell,
                median,
                runs,
            )
        for field in ("stale_reads", "lost_writes"):
            yield Metric(
                f"{prefix}: {field.replace('_', ' ')} ({scale(cell)})",
                cell,
                # None means that the writes could not be read back, which ranks worst.
                sum(math.inf if run[field] is None else run[field] for run in runs),
                runs,
            )


def _elasticity(document):
    for cell in select_cells(document, "elasticity"):
        run = cell["result"]
        title = "Steps to grow from three nodes to five"
        yield Metric(f"{title} ({scale(cell)})", cell, len(run["steps"]), [], title)
        for title, value in (
            ("seconds to rebalance", run["rebalanced_s"] or math.inf),
            ("failed requests", sum(kind["failed"] for kind in run["kinds"].values())),
            ("search p99 in ms", run["kinds"]["search"]["during"]["p99_ms"] or math.inf),
            ("write p99 in ms", run["kinds"]["write"]["during"]["p99_ms"] or math.inf),
        ):
            yield Metric(f"Growing to five nodes: {title} ({scale(cell)})", cell, value, [])


def _operations(document):
    for cell in select_cells(document, "operations"):
        result = cell["result"]
        title = "Kubernetes pods for high availability"
        yield Metric(title, cell, result["pods"], [], title)
        yield Metric("Kubernetes Services", cell, result["services"], [])
        yield Metric("Installation steps", cell, len(result["steps"]), [])
        yield Metric("Helm values to set", cell, len(result["values_set"]), [])
