"""MkDocs hooks that complete the reference pages, make tabs, and expand wildcards in `nav`."""

import os
import pathlib
import re
import textwrap

from mkdocs.exceptions import PluginError

from vectron_tools import BUILD_DIR, ROOT, openapi
from vectron_tools.docs import grpc_page, rest_page, server_pages

# In a reference page, the text after this line is for readers of a checkout.
MARKER = "<!-- The site replaces the rest of this page with the generated reference. -->"

# A shell example that is directly followed by the same in Python.
ALTERNATIVES = re.compile(r"(?m)^(```sh\n(?:(?!```).*\n)*```)\n\n(```python\n(?:(?!```).*\n)*```)")

GENERATORS = {
    "rest-api": lambda: rest_page.render(openapi.generate()),
    "grpc-api": lambda: grpc_page.render(ROOT / "proto/vectron/v1/vectron.proto"),
    "cli": lambda: server_pages.cli(_binary()),
    "configuration": lambda: server_pages.configuration(_binary()),
    "metrics": lambda: server_pages.metrics(_binary()),
}


def on_config(config):
    config.nav = _expand(config.nav, pathlib.Path(config.docs_dir), listed=set())


def on_page_markdown(markdown, page, **_):
    introduction, marker, _ = markdown.partition(MARKER)
    if not marker:
        return ALTERNATIVES.sub(_tabs, markdown)
    blocks = GENERATORS[page.file.name]()
    return introduction + "\n\n".join(block for block in blocks if block) + "\n"


def _tabs(match):
    tabs = zip(("curl", "Python"), match.groups())
    return "\n\n".join(f'=== "{name}"\n\n{textwrap.indent(code, "    ")}' for name, code in tabs)


def _binary():
    binary = pathlib.Path(os.environ.get("VECTRON_BINARY") or BUILD_DIR / "release/vectron")
    if not binary.is_file():
        raise PluginError(f"{binary} does not exist: run `make build` or set VECTRON_BINARY")
    return binary.resolve()


def _expand(nav, docs_dir, listed):
    """Replaces each wildcard entry with the matching pages that were not listed before it."""
    expanded = []
    for entry in nav:
        if isinstance(entry, dict):
            [(title, target)] = entry.items()
            if isinstance(target, list):
                target = _expand(target, docs_dir, listed)
            else:
                listed.add(target)
            expanded.append({title: target})
            continue
        pages = [entry]
        if "*" in entry:
            matches = {path.relative_to(docs_dir).as_posix() for path in docs_dir.glob(entry)}
            pages = sorted(matches - listed)
        listed.update(pages)
        expanded += pages
    return expanded
