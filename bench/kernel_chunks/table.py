"""Presents the results of all engines side by side."""

from bench.harness.reporting import Row


def table_rows(result):
    """Returns a row per figure. Each value is followed by its ratio to that of the first engine."""
    engines = result["engines"]
    steps = {}  # the names of each step's figures, in order
    for measured in engines.values():
        for step, figures in measured.items():
            if step != "system":
                steps.setdefault(step, {}).update(
                    {name: None for name in figures if name != "effort"}
                )
    lines = [("", list(engines))]
    for step, names in steps.items():
        for name in names:
            values = [measured.get(step, {}).get(name) for measured in engines.values()]
            cells = [_text(name, values[0])]
            cells += [_text(name, value) + _ratio(name, value, values[0]) for value in values[1:]]
            lines.append((f"{step}: {_label(name)}", cells))
    widths = [max(map(len, column)) for column in zip(*(cells for _, cells in lines))]
    rows = [Row(what, "  ".join(map(str.rjust, cells, widths))) for what, cells in lines]
    return rows + [Row(f"{phase}: skipped", why) for phase, why in result["skipped"].items()]


def _label(name):
    for unit in ("_bytes", "_ms", "_s"):
        name = name.removesuffix(unit)
    return name.replace("_", " ").replace("cpu", "CPU")


def _text(name, value):
    if value is None:
        return "-"
    if name == "failed":
        return "yes"
    if name.endswith("_bytes"):
        return f"{value / 1e6:,.1f} MB" if abs(value) >= 1e6 else f"{value / 1e3:.1f} kB"
    if name.endswith(("_ms", "_s")):
        return f"{value:,.2f} {name.rpartition('_')[2]}"
    return f"{value:.3f}" if isinstance(value, float) else str(value)


def _ratio(name, value, first):
    if value is None or not first or not name.endswith(("_bytes", "_ms", "_s")):
        return ""
    return f" ({value / first:.3g}x)"
