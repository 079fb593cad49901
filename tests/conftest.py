"""Shared fixtures: servers in temporary directories, a small data set and gRPC stubs.

VECTRON_BINARY selects the binary under test. The default is the most recent build. Tests that
generate load also need vectron-bench, beside that binary or in build/release.
"""

import importlib.util
import os
import pathlib
import random
import subprocess
import sys

import pytest

from vectron.embedding_server import limit_hub_timeout
from vectron_tools import ROOT, texmex, vectron_process

limit_hub_timeout()  # Some tests download models themselves.


def pytest_addoption(parser):
    parser.addoption(
        "--strict-skips",
        action="store_true",
        help="fail every skipped test that is not marked optional, such as a fault test that "
        "lacks privileges",
    )


def pytest_collection_modifyitems(items):
    """Starts the simulation first. As the last test, it would run alone for minutes."""
    items.sort(key=lambda item: item.path.parent.name != "simulation")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    is_required = item.config.option.strict_skips and not item.get_closest_marker("optional")
    if report.skipped and is_required:
        report.outcome = "failed"
        report.longrepr = f"--strict-skips requires this test. {report.longrepr[2]}"
    return report


@pytest.fixture(scope="session")
def binary():
    """The path of the vectron binary."""
    override = os.environ.get("VECTRON_BINARY")
    if override:
        path = pathlib.Path(override).resolve()
        assert path.exists(), f"VECTRON_BINARY={override} does not exist"
        return path
    built = [ROOT / "build" / preset / "vectron" for preset in ("debug", "release")]
    built = [path for path in built if path.exists()]
    assert built, "no build/debug/vectron or build/release/vectron: run make build"
    return max(built, key=lambda path: path.stat().st_mtime)


@pytest.fixture(scope="session")
def run(binary):
    """run(*args) runs `vectron ARGS` to completion and returns the CompletedProcess."""

    def call(*args, env=None, timeout_s=60, cwd=None):
        return subprocess.run(
            [str(binary), *map(str, args)],
            env=vectron_process.environment(env),
            cwd=cwd,
            timeout=timeout_s,
            capture_output=True,
            text=True,
            check=False,
        )

    return call


@pytest.fixture
def make_server(binary, tmp_path):
    """make_server(*flags, name=..., env=...) -> a vectron_process.Server, not yet started.

    Servers with the same name share a data directory. All are stopped when the test ends.
    """
    servers = []

    def make(*args, name="server", env=None, data_dir=None):
        server = vectron_process.Server(
            binary, data_dir or tmp_path / name, tmp_path / f"{name}.log", args, env
        )
        servers.append(server)
        return server

    yield make
    for server in servers:
        server.close()


@pytest.fixture
def server(make_server):
    """A running server for one test."""
    return make_server().start()


@pytest.fixture(scope="module")
def shared_server(binary, tmp_path_factory):
    """A running server shared by a test module. Tests must use distinct collections."""
    directory = tmp_path_factory.mktemp("shared")
    server = vectron_process.Server(binary, directory / "data", directory / "server.log").start()
    yield server
    server.close()


def clustered_rows(count, dimension, seed):
    """Returns distinct vectors that are clustered like real data."""
    rng = random.Random(seed)
    centers = [[rng.uniform(0, 200) for _ in range(dimension)] for _ in range(32)]
    rows = []
    for _ in range(count):
        center = rng.choice(centers)
        rows.append([x + rng.gauss(0, 20) for x in center])
    return rows


class Vectors:
    """A small data set, available as TEXMEX files and as lists."""

    def __init__(self, directory, count, query_count, dimension):
        self.dimension = dimension
        self.rows = clustered_rows(count, dimension, 1)
        self.base = texmex.write_fvecs(directory / "base.fvecs", self.rows)
        self.queries = texmex.write_fvecs(
            directory / "query.fvecs", clustered_rows(query_count, dimension, 1)
        )


@pytest.fixture(scope="session")
def vectors(tmp_path_factory):
    return Vectors(tmp_path_factory.mktemp("vectors"), 6000, 100, 32)


def import_file(path):
    """Imports a module that is not on sys.path, and adds it to sys.modules."""
    spec = importlib.util.spec_from_file_location(path.stem, path)
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


class GrpcApi:
    """Python messages and stubs generated from vectron.proto."""

    def __init__(self, directory):
        from grpc_tools import protoc

        source = ROOT / "proto" / "vectron" / "v1" / "vectron.proto"
        arguments = [
            "protoc",
            f"-I{source.parent}",
            f"--python_out={directory}",
            f"--grpc_python_out={directory}",
            str(source),
        ]
        assert protoc.main(arguments) == 0
        self.messages = import_file(directory / "vectron_pb2.py")
        self._stubs = import_file(directory / "vectron_pb2_grpc.py")

    def stub(self, channel):
        return self._stubs.VectronStub(channel)


@pytest.fixture(scope="session")
def grpc_api(tmp_path_factory):
    return GrpcApi(tmp_path_factory.mktemp("stubs"))
