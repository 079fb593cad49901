"""Generates reference pages from the vectron binary's help texts and metrics."""

import contextlib
import pathlib
import re
import subprocess
import tempfile

from vectron_tools import credentials, vectron_process
from vectron_tools.docs.tables import table
from vectron_tools.polling import wait_until

# An option in CLI11's help: `--name TYPE=default`, then a description on this line or the next.
OPTION = re.compile(
    r"(?m)^  --([\w-]+)(?: (KEY=VALUE|NAME=URL|[A-Z][^\s=]*)(?:=(\S+))?)?\s+(\S.*)$"
)


def _help(binary, *command):
    return subprocess.check_output([binary, *command, "--help"], text=True).strip()


def cli(binary, command=()):
    text = _help(binary, *command)
    yield f"{'#' * (len(command) + 1)} vectron {' '.join(command)}" if command else ""
    yield f"```text\n{text}\n```"
    subcommands = text.partition("\nSubcommands:\n")[2].partition("\n\n")[0]
    for name in re.findall(r"^  (\S+)", subcommands, re.MULTILINE):
        yield from cli(binary, (*command, name))


def configuration(binary):
    text = _help(binary, "serve")
    options = OPTION.findall(text)
    if not options or len(options) != text.count("\n  --"):
        raise RuntimeError("cannot parse the output of `vectron serve --help`")
    for topic, section in re.findall(r"(?m)^(\S.*):\n((?:  .*\n)+)", text):
        rows = (
            [
                f"`--{name} {value}`" if value else f"`--{name}`",
                f"`VECTRON_{name.upper().replace('-', '_')}`",
                default and f"`{default}`",
                description[0].upper() + description[1:] + ".",
            ]
            for name, value, default, description in OPTION.findall(section)
        )
        yield f"## {topic}"
        yield table(["Flag", "Environment variable", "Default", "Description"], rows)


def metrics(binary):
    text = _scrape(binary)
    types = dict(re.findall(r"^# TYPE (\w+) (\w+)", text, re.MULTILINE))
    rows = []
    for name, description in sorted(re.findall(r"^# HELP (\w+) (.*)", text, re.MULTILINE)):
        series = " ".join(re.findall(rf"^{name}(?:_count)?{{(.*)}}", text, re.MULTILINE))
        labels = ", ".join(f"`{each}`" for each in sorted(set(re.findall(r'(\w+)="', series))))
        rows.append([f"`{name}`", types[name], labels, description])
    return [table(["Metric", "Type", "Labels", "Description"], rows)]


def _scrape(binary):
    """Returns the metrics of a temporary server that has handled a write and a search."""
    with tempfile.TemporaryDirectory() as name:
        directory = pathlib.Path(name)
        flags = ["--internal-listen", "127.0.0.1:0", "--embedding-model", "m=http://localhost"]
        flags.append(f"--backup-target=default={directory}")
        flags.append("--otlp-endpoint=http://localhost")
        env = credentials.Credentials(binary, directory / "credentials").environment()
        server = vectron_process.Server(binary, directory / "data", directory / "log", flags, env)
        with contextlib.closing(server):
            server.start()
            for method, path, body in (
                ("PUT", "", {"vectors": {"size": 1, "distance": "Dot"}}),
                ("PUT", "/points", {"points": [{"id": 1, "vector": [1]}]}),
                ("POST", "/points/query", {"query": [1]}),
            ):
                status, response = server.http(method, "/collections/sample" + path, body)
                if status != 200:
                    raise RuntimeError(f"{method} {path} failed: {response}")
            # Some gauges are first set by a periodic task.
            wait_until(lambda: server.metric("vectron_points") and server.metric("vectron_ready"))
            return server.http("GET", "/metrics")[1]
