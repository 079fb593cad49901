"""Fixtures for the access control tests."""

import pytest
from access import API_KEY, READ_ONLY_KEY, Caller

from vectron_tools import vectron_process


@pytest.fixture(scope="module")
def secured_server(binary, tmp_path_factory):
    """A running server with an API key and a read-only API key, shared by a test module."""
    directory = tmp_path_factory.mktemp("secured")
    (directory / "key").write_text(API_KEY + "\n")
    server = vectron_process.Server(
        binary,
        directory / "data",
        directory / "server.log",
        ["--api-key-file", str(directory / "key"), "--audit-log", str(directory / "audit.log")],
        {"VECTRON_READ_ONLY_API_KEY": READ_ONLY_KEY},
    ).start()
    yield server
    server.close()


@pytest.fixture(scope="module")
def manager(secured_server):
    """A caller that sends API_KEY, which permits every operation (the "manage" access level)."""
    return Caller(secured_server, API_KEY)
