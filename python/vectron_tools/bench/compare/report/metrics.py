"""The metrics on which the benchmarked systems are ranked.

The report uses them for its summary table and to list the cases where another system beats Vectron.
"""

import math
import statistics
from dataclasses import dataclass

from ..plan import REFERENCE_LOAD
from .cells import fault, group_by, recovery_s, scale, successful_cells, system


@dataclass(frozen=True)
class Metric:
    title: str
    cell: dict  # the benchmark case, or the first of several repetitions
    value: float
    runs: list  # the results that `value` was computed from
    headline: str | None = None  # key of the summary table row that may show this metric
    higher_is_better: bool = False

    @property
    def system(self):
        return system(self.cell)


def metrics(document):
    """Returns a dict that maps each title to a list with one Metric per system."""
    found = [*_ingestion(document), *_search(document), *_faults(document), *_operations(document)]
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
            headline = "ingestion" if reference and field == "indexed_s" else None
            yield Metric(
                f"{title} ({scale(cell)}, {cell['clients']} client{'s' * (cell['clients'] > 1)}, "
                f"batches of {cell['batch']:,})",
                cell,
                run[field] / unit,
                [run],
                headline,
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
                f"search on {cell['topology']}",
                higher_is_better=True,
            )
            for run in runs["open_loop"]:
                yield Metric(
                    f"p99 in ms at {run['rate']:,} QPS and {suffix}",
                    cell,
                    run["p99_ms"] or math.inf,
                    [run],
                )


def _faults(document):
    cells = [cell for cell in successful_cells(document, "faults") if cell["fault"] != "none"]
    for group in group_by(cells, lambda c: (scale(c), fault(c), system(c))).values():
        cell, runs = group[0], [cell["result"] for cell in group]
        prefix = fault(cell).capitalize()
        for title, kinds, headline in (
            ("reads and writes", ("write", "search", "read"), cell["fault"]),
            ("schema changes", ("schema",), None),
        ):
            median = statistics.median(recovery_s(c, *kinds) for c in group)
            yield Metric(
                f"{prefix}: median seconds until {title} recover ({scale(cell)})",
                cell,
                median,
                runs,
                headline,
            )
        for field in ("stale_reads", "lost_writes"):
            yield Metric(
                f"{prefix}: {field.replace('_', ' ')} ({scale(cell)})",
                cell,
                # None means that the writes could not be read back, which ranks worst.
                sum(math.inf if run[field] is None else run[field] for run in runs),
                runs,
            )


def _operations(document):
    for cell in successful_cells(document, "operations"):
        result = cell["result"] | (cell["result"]["separate_roles"] or {})
        yield Metric(
            "Kubernetes pods for high availability", cell, result["pods"], [], "operations"
        )
        yield Metric("Kubernetes Services", cell, result["services"], [])
        yield Metric("Installation steps", cell, len(result["steps"]), [])
        yield Metric("Helm values to set", cell, len(result["values_set"]), [])
