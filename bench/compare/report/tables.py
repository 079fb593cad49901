"""Formats figures and Markdown tables."""

import html
import math
import textwrap

_FOOTNOTES = {
    "generator_limited": ("†", "The load generator limited this run."),
    "machine_busy": ("‡", "Other work took over a quarter of the machine during this run."),
}


def wrap(paragraph):
    return textwrap.fill(paragraph, 104, break_on_hyphens=False)


def format_number(value, unit=1):
    if value is None:
        return "–"
    if math.isinf(value):
        return "timeout"
    scaled = value / unit
    return f"{scaled:,.0f}" if scaled >= 100 else f"{scaled:.3g}"


def footnote_marks(*runs):
    return "".join(
        mark for field, (mark, _) in _FOOTNOTES.items() if any(run[field] for run in runs)
    )


def mark_best(cells, values, choose):
    """Returns `cells`, in bold where the value is the one that `choose`, min or max, picks."""
    measured = [value for value in values if value is not None]
    best = choose(measured) if len(measured) > 1 else math.nan
    return [f"**{cell}**" if value == best else cell for cell, value in zip(cells, values)]


def table(rows):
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
