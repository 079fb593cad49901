"""Fixtures for servers and clusters that require an API key and use TLS on every port."""

import contextlib

import pytest
from tls_support import create_collection

from vectron_tools import local_cluster, vectron_process
from vectron_tools.credentials import Credentials


@pytest.fixture(scope="module")
def credentials(binary, tmp_path_factory):
    """The CA, certificate, private key and API key that `tls_server` uses."""
    return Credentials(binary, tmp_path_factory.mktemp("credentials"))


@pytest.fixture(scope="module")
def other_ca_credentials(binary, tmp_path_factory):
    """Valid credentials from another CA."""
    return Credentials(binary, tmp_path_factory.mktemp("other_ca_credentials"))


@pytest.fixture(scope="module")
def tls_server(binary, credentials, tmp_path_factory):
    directory = tmp_path_factory.mktemp("tls")
    flags = ["--internal-listen", "127.0.0.1:0"]
    server = vectron_process.Server(
        binary, directory / "data", directory / "server.log", flags, credentials.environment()
    )
    with contextlib.closing(server):
        create_collection(server.start())
        yield server


@pytest.fixture
def start_cluster(binary, tmp_path):
    """start_cluster(name, node_count, *flags) returns a running cluster and new Credentials."""
    clusters = []

    def start(name, node_count, *flags, env=None):
        credentials = Credentials(binary, tmp_path / f"{name}-credentials")
        env = credentials.environment() | (env or {})
        clusters.append(local_cluster.Cluster(binary, tmp_path / name, flags, env))
        return clusters[-1].up(node_count), credentials

    yield start
    for cluster in clusters:
        for node in cluster.nodes:
            print(node.log_tail())  # pytest shows this output only if the test fails.
        cluster.delete()
