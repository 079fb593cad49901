"""Renders the demo's self-contained HTML report, with images of queries and their neighbors."""

import base64
import html
import math
import struct
import zlib

from vectron_tools import texmex

QUERIES_SHOWN = 60


def png(width, height, pixels):
    """Encodes 8-bit grayscale pixels as a PNG file (RFC 2083)."""
    if len(pixels) != width * height:
        raise ValueError(f"{len(pixels)} pixels for {width} x {height}")

    def chunk(kind, body):
        return (
            struct.pack(">I", len(body)) + kind + body + struct.pack(">I", zlib.crc32(kind + body))
        )

    header = struct.pack(">IIBBBBB", width, height, 8, 0, 0, 0, 0)
    # Each row starts with its filter type; 0 means none.
    rows = b"".join(b"\0" + bytes(pixels[row * width : (row + 1) * width]) for row in range(height))
    return (
        b"\x89PNG\r\n\x1a\n"
        + chunk(b"IHDR", header)
        + chunk(b"IDAT", zlib.compress(rows, 9))
        + chunk(b"IEND", b"")
    )


def image_shape(dimension):
    """Returns the (width, height) closest to a square that has exactly `dimension` pixels."""
    root = math.isqrt(dimension)
    for height in range(root, 0, -1):
        if dimension % height == 0:
            return dimension // height, height
    return dimension, 1


def to_pixels(values):
    low, high = min(values), max(values)
    if 0 <= low and high <= 255 and all(value == int(value) for value in values):
        return bytes(int(value) for value in values)
    scale = 255 / (high - low) if high > low else 0
    return bytes(round((value - low) * scale) for value in values)


def image_tag(values, alt, scale):
    width, height = image_shape(len(values))
    data = base64.b64encode(png(width, height, to_pixels(values))).decode()
    return (
        f'<img src="data:image/png;base64,{data}" width="{width * scale}" '
        f'height="{height * scale}" alt="{html.escape(alt)}">'
    )


class Grader:
    """Marks each neighbor as a match or a mismatch, by class label or by ground truth."""

    def __init__(self, data, k):
        self.data = data
        self.k = k
        self.by_label = data.query_labels is not None

    def rule(self):
        if self.by_label:
            return "A neighbor is a match if it has the same class label as the query."
        return f"A neighbor is a match if it is among the top {self.k} of an exact search."

    def query_name(self, query):
        if self.by_label:
            return texmex.FASHION_LABELS[self.data.query_labels[query]]
        return f"query {query}"

    def grade(self, query, ids):
        if self.by_label:
            expected = self.data.query_labels[query]
            return [
                (
                    self.data.base_labels[i] == expected,
                    texmex.FASHION_LABELS[self.data.base_labels[i]],
                )
                for i in ids
            ]
        truth = set(texmex.read_ivecs_row(self.data.groundtruth, query)[: self.k])
        return [(i in truth, f"row {i}") for i in ids]


def choose_queries(data, results):
    """Returns the indices of the queries to show.

    If the queries have class labels, takes queries from each class in turn. Otherwise takes evenly
    spaced queries.
    """
    if data.query_labels is None:
        step = max(1, len(results) // QUERIES_SHOWN)
        return list(range(0, len(results), step))[:QUERIES_SHOWN]
    by_label = {}
    for query in range(len(results)):
        by_label.setdefault(data.query_labels[query], []).append(query)
    chosen = []
    while len(chosen) < QUERIES_SHOWN and any(by_label.values()):
        for label in sorted(by_label):
            if by_label[label] and len(chosen) < QUERIES_SHOWN:
                chosen.append(by_label[label].pop(0))
    return chosen


def render_query(query, result, grader, queries, base, scale):
    name = grader.query_name(query)
    cells = []
    for rank, (point_id, score, (is_match, label)) in enumerate(
        zip(result["ids"], result["scores"], grader.grade(query, result["ids"])), 1
    ):
        kind, mark, word = ("right", "✓", "match") if is_match else ("wrong", "✗", "mismatch")
        alt = f"neighbor {rank}: {label}, {word}"
        cells.append(
            f'<li class="{kind}">{image_tag(base.row(point_id), alt, scale)}'
            f'<span><b aria-hidden="true">{mark}</b> {html.escape(label)}</span>'
            f'<small title="distance">{score:,.0f}</small></li>'
        )
    title = f"{name}, query {query}" if grader.by_label else name
    return (
        f'<section aria-label="{html.escape(title)}"><figure>'
        f"{image_tag(queries.row(query), 'query: ' + name, scale)}"
        f"<figcaption>{html.escape(name)}<small>query {query}</small></figcaption></figure>"
        f"<ol>{''.join(cells)}</ol></section>"
    )


STYLE = """
:root { color-scheme: light dark; --page: #f6f7f9; --card: #fff; --text: #1b1f24; --soft: #57606a;
  --line: #d5dae0; --right: #1a7f37; --wrong: #b42318; --accent: #0b57d0; }
@media (prefers-color-scheme: dark) { :root { --page: #0f1216; --card: #181c22; --text: #e6e9ed;
  --soft: #a0a9b4; --line: #313842; --right: #4cc46a; --wrong: #ff8a7a; --accent: #8ab4f8; } }
* { box-sizing: border-box; }
body { margin: 0; background: var(--page); color: var(--text);
  font: 16px/1.5 system-ui, -apple-system, "Segoe UI", Roboto, sans-serif; }
main { max-width: 78rem; margin: 0 auto; padding: 2rem 1rem 4rem; }
h1 { font-size: 1.8rem; line-height: 1.2; margin: 0 0 .25rem; }
h2 { font-size: 1.25rem; margin: 2.5rem 0 .25rem; }
p { margin: .25rem 0 1rem; color: var(--soft); max-width: 60rem; }
table { border-collapse: collapse; background: var(--card); border: 1px solid var(--line);
  border-radius: .5rem; overflow: hidden; }
th, td { text-align: left; padding: .5rem 1rem; border-top: 1px solid var(--line); }
tr:first-child > * { border-top: 0; }
th { font-weight: 500; color: var(--soft); }
td { font-variant-numeric: tabular-nums; }
section { display: flex; gap: 1rem; align-items: flex-start; background: var(--card);
  border: 1px solid var(--line); border-radius: .5rem; padding: .75rem; margin: .75rem 0;
  overflow-x: auto; }
figure { margin: 0; flex: none; width: 7.5rem; padding-right: .75rem;
  border-right: 1px solid var(--line); }
figcaption { font-weight: 600; line-height: 1.25; margin-top: .35rem; }
ol { display: flex; gap: .5rem; list-style: none; margin: 0; padding: 0; }
li { flex: none; width: 5.75rem; border-top: 3px solid; padding-top: .35rem; line-height: 1.25; }
li span { display: block; font-size: .8rem; margin-top: .25rem; }
li.right { border-color: var(--right); } li.right b { color: var(--right); }
li.wrong { border-color: var(--wrong); } li.wrong b { color: var(--wrong); }
small { display: block; color: var(--soft); font-weight: 400; font-size: .75rem; }
img { display: block; image-rendering: pixelated; border-radius: .25rem; background: #000;
  max-width: 100%; height: auto; }
"""


def render(data, rows, results, k, failover):
    """Returns the HTML page.

    `rows` has the (name, value) pairs for the table of measurements, `results` has the search
    results of each query, and `failover` is an SVG chart.
    """
    grader = Grader(data, k)
    queries, base = texmex.VectorReader(data.queries), texmex.VectorReader(data.base)
    scale = max(1, 84 // image_shape(base.dimension)[0])
    chosen = choose_queries(data, results)
    matches = total = 0
    for query in chosen:
        verdicts = grader.grade(query, results[query]["ids"])
        matches += sum(verdict for verdict, _ in verdicts)
        total += len(verdicts)
    sections = "".join(
        render_query(query, results[query], grader, queries, base, scale) for query in chosen
    )
    table_html = "".join(
        f'<tr><th scope="row">{html.escape(name)}</th><td>{html.escape(value)}</td></tr>'
        for name, value in rows
    )
    title = f"Vectron on {data.name}"
    return f"""<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>{html.escape(title)}</title>
<style>{STYLE}</style>
</head>
<body>
<main>
<h1>{html.escape(title)}</h1>
<p>Measured by <code>make demo</code> on this machine. All figures are end to end: they include the
network, the Raft log, storage and the index.</p>
<table><caption hidden>Results</caption><tbody>{table_html}</tbody></table>
<h2>Failover in a three-node cluster</h2>
<p>Successful requests per 100 ms, before and after one node was killed with <code>kill -9</code>.
That node was the Raft leader of the most shards.</p>
{failover}
<h2>{len(chosen)} queries and their {k} nearest neighbors</h2>
<p>{html.escape(grader.rule())} Matches below: {matches} of {total}.
The number under each neighbor is its distance from the query.</p>
{sections}
</main>
</body>
</html>
"""
