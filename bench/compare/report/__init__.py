"""Renders the benchmark results (`document`) as a self-contained HTML page or into the docs."""

import base64
import json
import re

import markdown

from bench.harness import BenchError

from . import passages, sections

_STYLE = """
body { font: 15px/1.5 system-ui, sans-serif; max-width: 75rem; margin: 2rem auto; padding: 0 1rem }
table { border-collapse: collapse; margin: 1rem 0; font-variant-numeric: tabular-nums }
th, td { border-bottom: 1px solid #ddd; padding: .2rem .6rem; text-align: left }
img { max-width: 100% }
"""


def write_html(document, path):
    def embed(_name, png):
        return "data:image/png;base64," + base64.b64encode(png).decode()

    text = f"{sections.overview(document, embed)}\n\n{sections.tables(document)}"
    body = markdown.markdown(text, extensions=["tables"])
    path.write_text(
        f'<!doctype html><html lang="en"><meta charset="utf-8"><title>Vectron compared</title>'
        f"<style>{_STYLE}</style><h1>Vectron compared</h1>{body}</html>\n",
        encoding="utf-8",
    )


def publish(document, root):
    """Rewrites the marked parts of the README and the comparison's pages, the plots and results.json."""
    # After its first line, a reason has a server's log, with the paths of the measuring machine.
    for cell in document["cells"].values():
        cell["earlier_failures"] = [text.partition("\n")[0] for text in cell["earlier_failures"]]
        if "reason" in cell:
            cell["reason"] = cell["reason"].partition("\n")[0]
    images = {}

    def link(name, png):
        images[f"{name}.png"] = png
        return f"comparison/{name}.png"

    pages = {
        "README.md": sections.readme(document, lambda *plot: f"docs/{link(*plot)}"),
        "docs/comparison.md": sections.overview(document, link),
        "docs/comparison-tables.md": sections.tables(document),
    }
    for name, content in pages.items():
        _replace_marked(root / name, "comparison results", content)
    directory = root / "docs" / "comparison"
    directory.mkdir(exist_ok=True)
    for stale in directory.glob("*.png"):
        stale.unlink()
    for name, png in images.items():
        (directory / name).write_bytes(png)
    (directory / "results.json").write_text(json.dumps(document) + "\n")


def publish_passages(result, root):
    """Like `publish`, for a result of `bench/run kernel_chunks`."""
    result = passages.publishable(result)
    _replace_marked(root / "README.md", "passage results", passages.readme(result))
    _replace_marked(root / "docs/comparison.md", "passage results", passages.overview(result))
    (root / "docs/comparison/passages.json").write_text(json.dumps(result) + "\n")


def _replace_marked(path, name, content):
    begin, end = f"<!-- begin {name} -->", f"<!-- end {name} -->"
    text, count = re.subn(
        f"{begin}.*{end}",
        lambda _: f"{begin}\n\n{content}\n\n{end}",
        path.read_text(encoding="utf-8"),
        flags=re.DOTALL,
    )
    if not count:
        raise BenchError(f"{path} lacks the markers {begin} and {end}")
    path.write_text(text, encoding="utf-8")
