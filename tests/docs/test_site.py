"""The documentation site builds, and the paths and links in the repository resolve."""

import os
import re
import subprocess
import sys
import urllib.parse

from vectron_tools import ROOT

TOP_LEVEL_DIRS = "bench|cmake|console|deploy|docs|examples|fuzz|proto|python|scripts|src|tests"


def read_tracked(*pathspecs):
    """Yields the name and text of each matching text file that Git tracks."""
    command = ["git", "grep", "-I", "--files-with-matches", "-e", "", "--", *pathspecs]
    for name in subprocess.check_output(command, cwd=ROOT, text=True).splitlines():
        yield name, (ROOT / name).read_text(encoding="utf-8", errors="replace")


def without_code_blocks(markdown):
    return re.sub(r"(?ms)^ *```.*?^ *```", "", markdown)


def exists(path):
    """Returns whether `path` exists in the repository.

    The path may contain wildcards and {a,b} alternatives. An ADR's file name may be shortened to
    its four-digit number.
    """
    if braces := re.search(r"{(.*?)}", path):
        return all(exists(path.replace(braces[0], each, 1)) for each in braces[1].split(","))
    if re.fullmatch(r"docs/adr/\d{4}", path):
        path += "-*.md"
    return any(ROOT.glob(path.rstrip("/")))


def github_anchors(path):
    headings = re.findall(r"(?m)^#+ (.*)", without_code_blocks(path.read_text(encoding="utf-8")))
    return {re.sub(r"[^\w -]", "", heading).lower().replace(" ", "-") for heading in headings}


def test_site_builds_without_warnings(binary, tmp_path):
    """Strict mode fails on broken links and anchors, and on pages missing from the navigation."""
    result = subprocess.run(
        [sys.executable, "-m", "mkdocs", "build", "--strict", "--site-dir", tmp_path],
        cwd=ROOT,
        env=os.environ | {"VECTRON_BINARY": str(binary), "PYTHONPATH": str(ROOT / "python")},
        capture_output=True,
        text=True,
        timeout=300,
    )
    assert result.returncode == 0, result.stdout + result.stderr
    for page, expected in {
        "rest-api": "POST /collections/{collection_name}/points/query",
        "grpc-api": "Inserts or replaces points.",
        "cli": "vectron admin drain",
        "configuration": "VECTRON_HTTP_LISTEN",
        "metrics": "vectron_gateway_requests_total",
    }.items():
        assert expected in (tmp_path / f"reference/{page}.html").read_text(encoding="utf-8"), page
    assert ">Python</label>" in (tmp_path / "guides/filtering.html").read_text(encoding="utf-8")


def test_paths_in_documentation_exist():
    missing = [
        f"{name}: {path}"
        for name, text in read_tracked("docs/*.md", "README.md", "CONTRIBUTING.md")
        for span in re.findall(r"`([^`]+)`", without_code_blocks(text))
        for path in re.findall(rf"^(?:{TOP_LEVEL_DIRS})/[\w./*{{,}}-]*", span)
        if "..." not in path and not exists(path)
    ]
    assert not missing, "\n".join(missing)


def test_documentation_paths_in_sources_exist():
    missing = [
        f"{name}: {path}"
        for name, text in read_tracked(":!*.md")
        for path in re.findall(r"(?<![\w/.-])docs/(?:adr/\d+|[\w/-]+\.md)", text)
        if not exists(path)
    ]
    assert not missing, "\n".join(missing)


def test_relative_links_resolve_in_a_checkout():
    broken = []
    for name, text in read_tracked("*.md"):
        prose = re.sub(r"`[^`]+`", "", without_code_blocks(text))
        for link in re.findall(r"(?m)(?:\]\(|^\[[^\]]+\]: +|\b(?:src|href)=\")([^\s)\"]+)", prose):
            url = urllib.parse.urlsplit(link)
            if url.scheme:
                continue
            target = ROOT / name
            if url.path:
                target = target.parent / urllib.parse.unquote(url.path)
            # Building the site checks the anchors in docs/, some of which are generated.
            has_anchor = url.fragment and target.suffix == ".md" and not name.startswith("docs/")
            if not target.exists() or has_anchor and url.fragment not in github_anchors(target):
                broken.append(f"{name}: {link}")
    assert not broken, "\n".join(broken)
