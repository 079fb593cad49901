"""Every example in the documents is carried out as a reader would paste it.

A new one is run by the test of its document, in its place. Only what NOT_RUN names is left out.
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

from vectron_tools import local_cluster
from vectron_tools import vectron_process

ROOT = pathlib.Path(__file__).resolve().parent.parent.parent
DOCUMENTS = ["README.md", "docs/API.md", "docs/OPERATIONS.md"]

# The beginning of an example, and why it is not run here.
NOT_RUN = {
    "make demo": "make test is what runs this; the demo has a test of its own, test_demo.py",
    "examples/package-search/run": "test_package_search.py runs it, with fewer packages",
    "vectron admin recover-shard": "tests/cluster/test_quorum_loss.py gives these orders",
}


class Example:
    def __init__(self, document, line, language, text):
        self.place = f"{document}:{line}"
        self.text = text
        self.language = language or ("python" if re.match("from |import ", text) else "sh")

    @property
    def left_out(self):
        return next((start for start in NOT_RUN if self.text.startswith(start)), None)


def read_examples(document):
    """Fenced blocks, and those indented by four spaces, in the order in which they stand."""
    lines = (ROOT / document).read_text(encoding="utf-8").splitlines()
    examples, number = [], 0
    while number < len(lines):
        fence = re.match(r"( *)```(\w*)$", lines[number])
        begin = number
        number += 1
        if fence:
            while lines[number].strip() != "```":
                number += 1
            block, indent = lines[begin + 1:number], len(fence[1])
            number += 1
        elif lines[begin].startswith("    ") and (begin == 0 or not lines[begin - 1].strip()):
            while number < len(lines) and (lines[number].startswith("    ") or (
                    not lines[number] and lines[number + 1:number + 2] and
                    lines[number + 1].startswith("    "))):
                number += 1
            block, indent = lines[begin:number], 4
        else:
            continue
        text = "\n".join(line[indent:] for line in block)
        examples.append(Example(document, begin + 1, fence and fence[2], text))
    return examples


class Shell:
    """A folder that looks like a checkout with a release build, and processes that run in it.
    `server` is whom `vectron admin` asks if the example does not say."""

    def __init__(self, folder, binary, env=()):
        self.folder = folder
        self.server = "127.0.0.1:6334"
        self.serving = []
        self.env = vectron_process.environment(env)
        self.env["PATH"] = f"{folder}/bin:{os.environ['PATH']}"
        self._program("bin/vectron", '[[ $1 == admin ]] && set -- "$@" --server "$SERVER"\n'
                      f'exec {shlex.quote(str(binary))} "$@"')
        self._program("build/release/vectron", f'exec {folder}/bin/vectron "$@"')
        self._program("bin/python", f'exec {shlex.quote(sys.executable)} "$@"')
        # By itself it is content with any answer.
        curl = shutil.which("curl")
        assert curl, "curl is missing: scripts/install-deps test"
        self._program("bin/curl", f'exec {curl} --silent --show-error --fail-with-body "$@"')
        self._program("scripts/local-cluster", f"exec {ROOT}/scripts/local-cluster --folder "
                      f'{folder}/cluster --binary {shlex.quote(str(binary))} "$@"')
        (folder / "proto").symlink_to(ROOT / "proto")

    def _program(self, name, text):
        path = self.folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/bash\n{text}\n")
        path.chmod(0o755)

    def run(self, example, text):
        """What it prints; fails if any command of it does."""
        command = [sys.executable, "-c", text] if example.language == "python" else [
            "bash", "-euo", "pipefail", "-c", text]
        done = subprocess.run(command, cwd=self.folder, env=self.env | {"SERVER": self.server},
                              capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == 0, f"{example.place}:\n{text}\n{done.stdout}{done.stderr}"
        return done.stdout

    def serve(self, *texts):
        """Processes that go on until the end of the test; returns when all are ready."""
        begun = []
        for text in texts:
            log = self.folder / f"serving-{len(self.serving)}.log"
            with open(log, "wb") as output:
                process = subprocess.Popen(["bash", "-c", f"exec {text}"], cwd=self.folder,
                                           env=self.env, stdout=output, stderr=output)
            self.serving.append(process)
            begun.append((process, log, text))
        deadline = time.monotonic() + 60
        for process, log, text in begun:
            while " is ready, pid" not in log.read_text(errors="replace"):
                assert process.poll() is None and time.monotonic() < deadline, (
                    f"{text}\n{log.read_text(errors='replace')}")
                time.sleep(.05)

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


def test_what_is_left_out_is_in_the_documents():
    examples = [example for document in DOCUMENTS for example in read_examples(document)]
    assert {example.left_out for example in examples} - {None} == set(NOT_RUN)


def test_readme(make_shell):
    """In the order in which they stand: the first starts the server that the others talk to."""
    http, grpc, internal = (f"127.0.0.1:{port}" for port in local_cluster.free_ports(3))
    shell = make_shell({"VECTRON_HTTP_LISTEN": http, "VECTRON_GRPC_LISTEN": grpc,
                        "VECTRON_INTERNAL_LISTEN": internal})
    shell.server = grpc
    printed = ""
    for example in read_examples("README.md"):
        text = example.text.replace("127.0.0.1:6333", http).replace("127.0.0.1:6334", grpc)
        if example.left_out:
            continue
        if " serve " in text:
            shell.serve(text)
        else:
            printed += shell.run(example, text)
    assert '"name":"Berlin"' in printed.replace(" ", "")  # the nearer one, by curl
    assert "'title': 'one'" in printed  # by Python


def test_api(make_shell, server):
    """Those in JSON are queries, to a collection that has the vectors they name."""
    shell = make_shell()
    status, answer = server.http("PUT", "/collections/queried", {
        "vectors": {"size": 4, "distance": "Cosine"}, "sparse_vectors": {"words": {}}})
    assert status == 200, answer
    for example in read_examples("docs/API.md"):
        if example.language == "json":
            status, answer = server.http("POST", "/collections/queried/points/query",
                                         json.loads(example.text))
            assert status == 200, f"{example.place}: {answer}"
        else:
            printed = shell.run(example, example.text.replace(
                "localhost:6333", f"{server.host}:{server.http_port}"))
            assert '"points":[{"id":1,' in printed.replace(" ", ""), printed


def test_operations(make_shell):
    """Three machines begin, a fourth joins and is taken out again."""
    ports = iter(local_cluster.free_ports(12))
    addresses = {f"10.0.0.{machine}:{port}": f"127.0.0.1:{next(ports)}"
                 for machine in range(1, 5) for port in (6333, 6334, 6335)}
    shell = make_shell()
    shell.server = addresses["10.0.0.1:6334"]

    def on_machine(number, text):
        """The same command, but for the addresses it listens on."""
        listen, peers, others = text.partition("--peers")
        text = listen.replace("10.0.0.1", f"10.0.0.{number}") + peers + others
        text = text.replace("/var/lib/vectron", f"{shell.folder}/machine-{number}")
        return re.sub(r"10\.0\.0\.\d:\d+", lambda found: addresses[found[0]], text)

    for example in read_examples("docs/OPERATIONS.md"):
        if example.left_out:
            continue
        if "--peers" in example.text:
            shell.serve(*(on_machine(number, example.text) for number in (1, 2, 3)))
        elif "--join" in example.text:
            shell.serve(on_machine(4, example.text.replace(
                " ... ", " --insecure --http-listen 10.0.0.4:6333 --grpc-listen 10.0.0.4:6334 "
                "--internal-listen 10.0.0.4:6335 ")))
        else:
            for line in example.text.splitlines():
                if "after it was stopped" in line:
                    shell.serving[3].terminate()
                    assert shell.serving[3].wait(60) == 0
                shell.run(example, line.replace("--node N", "--node 4"))
    status = json.loads(subprocess.run([shell.folder / "bin/vectron", "admin", "status", "--json"],
                                       env=shell.env | {"SERVER": shell.server}, check=True,
                                       capture_output=True).stdout)
    states = {worker["node_id"]: worker["state"] for worker in status["workers"]}
    assert states == {1: "up", 2: "up", 3: "up", 4: "removed"}
