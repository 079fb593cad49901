"""Fixtures for the tests of vectron-data."""

import subprocess
import types

import pytest
from data_support import Tool


@pytest.fixture
def tool(shared_server, tmp_path, monkeypatch):
    """The command, with a temporary working directory."""
    monkeypatch.chdir(tmp_path)
    for variable in ("VECTRON_API_KEY", "QDRANT_API_KEY"):
        monkeypatch.delenv(variable, raising=False)
    return Tool(shared_server)


@pytest.fixture(scope="session")
def tls(tmp_path_factory):
    """A self-signed certificate for 127.0.0.1, and its key."""
    directory = tmp_path_factory.mktemp("tls")
    command = (
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 "
        "-subj /CN=test -addext subjectAltName=IP:127.0.0.1 -keyout key.pem -out cert.pem"
    )
    subprocess.run(command.split(), cwd=directory, check=True, capture_output=True)
    return types.SimpleNamespace(cert=directory / "cert.pem", key=directory / "key.pem")
