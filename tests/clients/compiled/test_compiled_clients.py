"""Runs programs that use Qdrant's official Go and Java clients, over gRPC: make test-clients."""

import pathlib
import shutil
import subprocess

import pytest

COMMANDS = {
    "go": ["go", "run", ".", "{host}", "{port}"],
    "java": ["mvn", "--batch-mode", "--quiet", "compile", "exec:java", "-Dexec.args={host} {port}"],
}


@pytest.mark.parametrize("language", COMMANDS)
def test_client(language, shared_server, tmp_path):
    address = {"host": shared_server.host, "port": shared_server.grpc_port}
    command = [part.format(**address) for part in COMMANDS[language]]
    assert shutil.which(command[0]), f"{command[0]} is not installed"
    directory = shutil.copytree(pathlib.Path(__file__).parent / language, tmp_path / language)
    completed = subprocess.run(
        command, cwd=directory, timeout=900, capture_output=True, text=True, check=False
    )
    assert completed.returncode == 0 and "all checks passed" in completed.stdout, (
        completed.stdout + completed.stderr
    )
