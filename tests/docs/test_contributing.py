"""The examples under "Adding a setting" in CONTRIBUTING.md fit the source."""

import re
import shutil
import subprocess

import pytest

from vectron_tools import ROOT

GUIDE = (ROOT / "CONTRIBUTING.md").read_text(encoding="utf-8")
SECTION = re.search(r"(?ms)^## Adding a setting$(.*?)^## ", GUIDE)[1]
EXAMPLES = dict(re.findall(r"(?ms)^### Example: ([^\n]+)(.*?)(?=^### |\Z)", SECTION))


def new_fields(example):
    """Yields the file, the message and the declaration of each field that an example adds."""
    for step in re.split(r"(?m)^\d\. ", example):
        if not (path := re.search(r"`proto/(\S+\.proto)`", step)):
            continue
        if block := re.search(r"(?s)```proto\n(.*?)```", step):
            yield path[1], re.search(r"Declare it in `(\w+)`", step)[1], block[1]
        for declaration, message in re.findall(r"`([^`]+;)`\s+to\s+`([\w.]+)`", step):
            yield path[1], message, declaration


def add_field(text, message, declaration):
    start = 0
    for name in message.split("."):
        opening = f"message {name} {{\n"
        start = text.index(opening, start) + len(opening)
    return f"{text[:start]}{declaration}\n{text[start:]}"


@pytest.mark.parametrize("name", ["an index setting", "a search option"])
def test_protoc_accepts_the_new_fields(name, tmp_path):
    protos = shutil.copytree(ROOT / "proto", tmp_path / "proto")
    fields = list(new_fields(EXAMPLES[name]))
    assert len(fields) == len(re.findall(r"\w = \d+(?:;| \[)", EXAMPLES[name])) > 1
    for path, message, declaration in fields:
        text = (protos / path).read_text(encoding="utf-8")
        (protos / path).write_text(add_field(text, message, declaration), encoding="utf-8")
    command = ["protoc", f"--descriptor_set_out={tmp_path / 'out'}", *{each[0] for each in fields}]
    result = subprocess.run(command, cwd=protos, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, result.stderr


def test_each_function_is_in_the_file_that_is_named_beside_it():
    functions = re.findall(r"`([\w:]+)`\s+\(`(src/\S+)`\)", SECTION)
    assert len(functions) >= len(EXAMPLES)
    for function, path in functions:
        source = (ROOT / path).read_text(encoding="utf-8")
        assert re.search(rf"\b{function}\(", source), (function, path)


def test_since_is_the_newest_cluster_version_or_the_next():
    header = (ROOT / "src/model/cluster_version.h").read_text(encoding="utf-8")
    newest = int(re.search(r"kClusterVersionMax = (\d+);", header)[1])
    versions = {int(version) for version in re.findall(r"since: (\d+)", SECTION)}
    assert versions in ({newest}, {newest + 1})
