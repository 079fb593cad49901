"""Tests the unmodified @qdrant/js-client-rest package from npm under Node.js."""

import os
import pathlib
import shutil
import subprocess

import pytest

SOURCES = pathlib.Path(__file__).parent / "js"


@pytest.fixture(scope="session")
def js_directory(tmp_path_factory):
    """A temporary directory with the test script and its npm dependencies."""
    for program in ("node", "npm"):
        assert shutil.which(program), f"{program} is missing; run scripts/install-deps test"
    directory = tmp_path_factory.mktemp("js")
    for name in ("package.json", "client_test.mjs"):
        shutil.copy(SOURCES / name, directory)
    subprocess.run(
        ["npm", "install", "--package-lock=false", "--no-audit", "--no-fund"],
        cwd=directory,
        check=True,
        timeout=300,
        capture_output=True,
    )
    return directory


def test_js_client(js_directory, shared_server):
    completed = subprocess.run(
        ["node", "--test", "--test-reporter=tap", "client_test.mjs"],
        cwd=js_directory,
        timeout=300,
        env={**os.environ, "VECTRON_URL": shared_server.http_url},
        capture_output=True,
        text=True,
        check=False,
    )
    assert completed.returncode == 0, completed.stdout + completed.stderr
    assert "# pass 4" in completed.stdout.splitlines(), completed.stdout
