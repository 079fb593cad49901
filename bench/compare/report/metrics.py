"""The metrics on which the benchmarked systems are ranked.

The report uses them for its summary table and to list the cases where another system beats Vectron.
"""

import math
import statistics
from dataclasses import dataclass

from ..plan import REFERENCE_LOAD
from ..results import run_of
from .cells import disruption_s, fault, group_by, nodes, recovery_s, scale, successful_cells, system

_DATA_KINDS = ("write", "search", "read")
_INGESTION_HEADLINES = {
    ("acknowledged_s", "single"): "Seconds to acknowledge the load, one node",
    ("indexed_s", "single"): "Seconds to load and index, one node",
    ("disk_bytes", "cluster"): "Disk in MB, three nodes",
}


@dataclass(frozen=True)
class Metric:
    title: str
    cell: dict  # the benchmark case, or the first of several repetitions
    value: float
    runs: list  # the results that `value` was computed from
    headline: str | None = None  # the title of the summary's row that may show this metric
    higher_is_better: bool = False

    @property
    def system(self):
        return system(self.cell)


def metrics(document):
    """Returns a dict that maps each title to a list with one Metric per system."""
    found = [
        *_ingestion(document),
        *_search(document),
        *_faults(document),
        *_elasticity(document),
        *_operations(document),
    ]
    return group_by(found, lambda metric: metric.title)


def vectron_loses(group):
    scores = {m.system: m.value if m.higher_is_better else -m.value for m in group}
    return "Vectron" in scores and scores["Vectron"] < max(scores.values())


def _ingestion(document):
    for cell in successful_cells(document, "ingestion"):
        run = cell["result"]
        reference = (cell["clients"], cell["batch"]) == REFERENCE_LOAD
        figures = [
            ("Seconds to the last acknowledgement", "acknowledged_s", 1),
            ("Seconds to load and index", "indexed_s", 1),
        ]
        if reference and run["server_cpu_s"] is not None:
            figures += [
                ("CPU seconds to load and index", "server_cpu_s", 1),
                ("Peak memory, MB", "peak_memory_bytes", 1e6),
                ("Disk, MB", "disk_bytes", 1e6),
            ]
        for title, field, unit in figures:
            yield Metric(
                f"{title} ({scale(cell)}, {cell['clients']} client{'s' * (cell['clients'] > 1)}, "
                f"batches of {cell['batch']:,})",
                cell,
                run[field] / unit,
                [run],
                _INGESTION_HEADLINES.get((field, cell["topology"])) if reference else None,
            )


def _search(document):
    for cell in successful_cells(document, "search"):
        for recall, runs in cell["result"]["settings"].items():
            if recall == "default":
                # Each system's default settings give a different recall, so the speeds are not
                # comparable.
                continue
            suffix = f"recall ≥ {recall} ({scale(cell)})"
            run = runs["closed_loop"]
            yield Metric(
                f"Searches/s at {suffix}",
                cell,
                run["qps"],
                [run],
                f"Searches/s at 95% recall, {nodes(cell)}" if recall == "0.95" else None,
                higher_is_better=True,
            )
            for run in runs["open_loop"]:
                is_headline = (recall, run["rate"], cell["topology"]) == ("0.95", 100, "cluster")
                yield Metric(
                    f"p99 in ms at {run['rate']:,} QPS and {suffix}",
                    cell,
                    run["p99_ms"] or math.inf,
                    [run],
                    "p99 in ms at 100 searches/s, three nodes" if is_headline else None,
                )


def _faults(document):
    cells = [cell for cell in successful_cells(document, "faults") if cell["fault"] != "none"]
    for group in group_by(cells, lambda c: (scale(c), fault(c), system(c))).values():
        cell, runs = group[0], [cell["result"] for cell in group]
        prefix = fault(cell).capitalize()
        rate = run_of(document, cell)["settings"]["fault_rate"]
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
    for cell in successful_cells(document, "elasticity"):
        run = cell["result"]
        title = "Steps to grow from three nodes to five"
        yield Metric(title, cell, len(run["steps"]), [], title)
        for title, value in (
            ("seconds to rebalance", run["rebalanced_s"] or math.inf),
            ("failed requests", sum(kind["failed"] for kind in run["kinds"].values())),
            ("search p99 in ms", run["kinds"]["search"]["during"]["p99_ms"] or math.inf),
            ("write p99 in ms", run["kinds"]["write"]["during"]["p99_ms"] or math.inf),
        ):
            yield Metric(f"Growing to five nodes: {title} ({scale(cell)})", cell, value, [])


def _operations(document):
    for cell in successful_cells(document, "operations"):
        result = cell["result"]
        title = "Kubernetes pods for high availability"
        yield Metric(title, cell, result["pods"], [], title)
        yield Metric("Kubernetes Services", cell, result["services"], [])
        yield Metric("Installation steps", cell, len(result["steps"]), [])
        yield Metric("Helm values to set", cell, len(result["values_set"]), [])
