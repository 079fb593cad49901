"""Runs every example in the documentation as a reader would paste it.

New examples are picked up automatically. Only those listed in NOT_RUN are skipped.
"""

import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import time

import pytest

from vectron_tools import local_cluster, vectron_process

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
DOCUMENTS = ["README.md", "docs/API.md", "docs/operations/cluster.md"]

# Prefix of an example -> why it is not run here.
NOT_RUN = {
    "make demo": "test_demo.py covers it",
    "examples/package-search/run": "test_package_search.py runs it, with fewer packages",
}


class Example:
    def __init__(self, document, line, language, text):
        self.location = f"{document}:{line}"
        self.text = text
        self.language = language or ("python" if re.match("from |import ", text) else "sh")

    @property
    def skipped_prefix(self):
        return next((start for start in NOT_RUN if self.text.startswith(start)), None)


def read_examples(document):
    """Returns the fenced and the indented code blocks, in document order."""
    lines = (ROOT / document).read_text(encoding="utf-8").splitlines()
    examples, number = [], 0
    while number < len(lines):
        fence = re.match(r"( *)```(\w*)$", lines[number])
        begin = number
        number += 1
        if fence:
            while lines[number].strip() != "```":
                number += 1
            block, indent = lines[begin + 1 : number], len(fence[1])
            number += 1
        elif lines[begin].startswith("    ") and (begin == 0 or not lines[begin - 1].strip()):
            while number < len(lines) and (
                lines[number].startswith("    ")
                or (
                    not lines[number]
                    and lines[number + 1 : number + 2]
                    and lines[number + 1].startswith("    ")
                )
            ):
                number += 1
            block, indent = lines[begin:number], 4
        else:
            continue
        text = "\n".join(line[indent:] for line in block)
        examples.append(Example(document, begin + 1, fence and fence[2], text))
    return examples


class Shell:
    """A directory that imitates a checkout with a release build, and the processes run in it.

    `server` is the address that `vectron admin` connects to.
    """

    def __init__(self, directory, binary, env=()):
        self.directory = directory
        self.server = "127.0.0.1:6334"
        self.serving = []
        self.env = vectron_process.environment(env)
        self.env["PATH"] = f"{directory}/bin:{os.environ['PATH']}"
        self._program(
            "bin/vectron",
            '[[ $1 == admin ]] && set -- "$@" --server "$SERVER"\n'
            f'exec {shlex.quote(str(binary))} "$@"',
        )
        self._program("build/release/vectron", f'exec {directory}/bin/vectron "$@"')
        self._program("bin/python", f'exec {shlex.quote(sys.executable)} "$@"')
        # By default, curl succeeds on HTTP errors.
        curl = shutil.which("curl")
        assert curl, "curl is missing: scripts/install-deps test"
        self._program("bin/curl", f'exec {curl} --silent --show-error --fail-with-body "$@"')
        self._program(
            "scripts/local-cluster",
            f"exec {ROOT}/scripts/local-cluster --folder "
            f'{directory}/cluster --binary {shlex.quote(str(binary))} "$@"',
        )
        (directory / "proto").symlink_to(ROOT / "proto")

    def _program(self, name, text):
        path = self.directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/bash\n{text}\n")
        path.chmod(0o755)

    def run(self, example, text):
        """Returns the example's output. Fails if any of its commands fails."""
        command = (
            [sys.executable, "-c", text]
            if example.language == "python"
            else ["bash", "-euo", "pipefail", "-c", text]
        )
        done = subprocess.run(
            command,
            cwd=self.directory,
            env=self.env | {"SERVER": self.server},
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert done.returncode == 0, f"{example.location}:\n{text}\n{done.stdout}{done.stderr}"
        return done.stdout

    def serve(self, *texts):
        """Starts servers that run until the test ends, and waits until all are ready."""
        started = []
        for text in texts:
            log = self.directory / f"serving-{len(self.serving)}.log"
            with open(log, "wb") as output:
                process = subprocess.Popen(
                    ["bash", "-c", f"exec {text}"],
                    cwd=self.directory,
                    env=self.env,
                    stdout=output,
                    stderr=output,
                )
            self.serving.append(process)
            started.append((process, log, text))
        deadline = time.monotonic() + 60
        for process, log, text in started:
            while " is ready, pid" not in log.read_text(errors="replace"):
                assert process.poll() is None and time.monotonic() < deadline, (
                    f"{text}\n{log.read_text(errors='replace')}"
                )
                time.sleep(0.05)

    def close(self):
        for process in self.serving:
            process.terminate()
        for process in self.serving:
            try:
                process.wait(20)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


@pytest.fixture
def make_shell(binary, tmp_path):
    shells = []

    def make(env=()):
        shells.append(Shell(tmp_path, binary, env))
        return shells[-1]

    yield make
    for shell in shells:
        shell.close()


def test_every_skipped_example_exists():
    examples = [example for document in DOCUMENTS for example in read_examples(document)]
    assert {example.skipped_prefix for example in examples} - {None} == set(NOT_RUN)


def test_readme(make_shell):
    """Runs the examples in order. The first starts the server that the others use."""
    http, grpc, internal = (f"127.0.0.1:{port}" for port in local_cluster.free_ports(3))
    shell = make_shell(
        {
            "VECTRON_HTTP_LISTEN": http,
            "VECTRON_GRPC_LISTEN": grpc,
            "VECTRON_INTERNAL_LISTEN": internal,
        }
    )
    shell.server = grpc
    printed = ""
    for example in read_examples("README.md"):
        text = example.text.replace("127.0.0.1:6333", http).replace("127.0.0.1:6334", grpc)
        if example.skipped_prefix:
            continue
        if " serve " in text:
            shell.serve(text)
        else:
            printed += shell.run(example, text)
    assert '"name":"Berlin"' in printed.replace(" ", "")  # the nearest point, from curl
    assert "'title': 'one'" in printed  # from the Python example


def test_api(make_shell, server):
    """JSON examples are queries, sent to a collection that has the vectors they name."""
    shell = make_shell()
    status, response = server.http(
        "PUT",
        "/collections/queried",
        {"vectors": {"size": 4, "distance": "Cosine"}, "sparse_vectors": {"words": {}}},
    )
    assert status == 200, response
    for example in read_examples("docs/API.md"):
        if example.language == "json":
            status, response = server.http(
                "POST", "/collections/queried/points/query", json.loads(example.text)
            )
            assert status == 200, f"{example.location}: {response}"
        else:
            printed = shell.run(
                example, example.text.replace("localhost:6333", f"{server.host}:{server.http_port}")
            )
            assert '"points":[{"id":1,' in printed.replace(" ", ""), printed


def test_operations(make_shell):
    """Three nodes bootstrap a cluster, then a fourth joins and is removed."""
    ports = iter(local_cluster.free_ports(12))
    addresses = {
        f"10.0.0.{machine}:{port}": f"127.0.0.1:{next(ports)}"
        for machine in range(1, 5)
        for port in (6333, 6334, 6335)
    }
    shell = make_shell()
    shell.server = addresses["10.0.0.1:6334"]

    def on_machine(number, text):
        """Adapts the command's addresses and data directory for machine `number`."""
        listen, peers, others = text.partition("--peers")
        text = listen.replace("10.0.0.1", f"10.0.0.{number}") + peers + others
        text = text.replace("/var/lib/vectron", f"{shell.directory}/machine-{number}")
        return re.sub(r"10\.0\.0\.\d:\d+", lambda found: addresses[found[0]], text)

    for example in read_examples("docs/operations/cluster.md"):
        if example.skipped_prefix:
            continue
        if "--peers" in example.text:
            shell.serve(*(on_machine(number, example.text) for number in (1, 2, 3)))
        elif "--join" in example.text:
            shell.serve(on_machine(4, example.text))
        else:
            shell.run(example, example.text)
    status = json.loads(
        subprocess.run(
            [shell.directory / "bin/vectron", "admin", "status", "--json"],
            env=shell.env | {"SERVER": shell.server},
            check=True,
            capture_output=True,
        ).stdout
    )
    states = {worker["node_id"]: worker["state"] for worker in status["workers"]}
    assert states == {1: "up", 2: "up", 3: "up", 4: "removed"}
