"""MkDocs hooks that add the generated reference pages and expand wildcards in the navigation."""

import os
import pathlib

from mkdocs.exceptions import PluginError
from mkdocs.structure.files import File

from vectron_tools import BUILD_DIR, ROOT
from vectron_tools.docs import grpc_page, rest_page, server_pages


def on_config(config):
    config.nav = _expand(config.nav, pathlib.Path(config.docs_dir), listed=set())


def on_files(files, config):
    binary = pathlib.Path(os.environ.get("VECTRON_BINARY") or BUILD_DIR / "release/vectron")
    if not binary.is_file():
        raise PluginError(f"{binary} does not exist: run `make build` or set VECTRON_BINARY")
    binary = binary.resolve()
    pages = {
        "rest-api": rest_page.render(ROOT / "src/api/rest/openapi.json"),
        "grpc-api": grpc_page.render(ROOT / "proto/vectron/v1/vectron.proto"),
        "cli": server_pages.cli(binary),
        "configuration": server_pages.configuration(binary),
        "metrics": server_pages.metrics(binary),
    }
    for name, blocks in pages.items():
        content = "\n\n".join(block for block in blocks if block) + "\n"
        files.append(File.generated(config, f"reference/{name}.md", content=content))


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
