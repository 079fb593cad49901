"""Under a low open-file limit, the server warns, and closes idle collections."""

import contextlib
import os
import pathlib
import socket

import pytest

COLLECTION = {"vectors": {"size": 8, "distance": "Dot"}}


@pytest.fixture
def make_limited_server(binary, make_server, tmp_path):
    """Returns a factory of unstarted servers whose hard open-file limit is `count`."""

    def make(count, *args):
        script = tmp_path / "make_limited_server"
        script.write_text(
            f'#!/bin/sh\nulimit -Sn {count // 2} && ulimit -Hn {count} && exec "{binary}" "$@"\n'
        )
        script.chmod(0o755)
        server = make_server(*args)
        server.binary = script
        return server

    return make


def open_file_count(server):
    return len(os.listdir(f"/proc/{server.pid}/fd"))


def test_more_collections_than_fit_into_the_limit_take_turns(make_limited_server):
    server = make_limited_server(256).start()
    assert "256 files open" in server.log()
    # All of their stores together would need more files than that.
    paths = [f"/collections/k{i}" for i in range(32)]
    for number, path in enumerate(paths):
        server.call("PUT", path, COLLECTION)
        server.call("PUT", f"{path}/points", {"points": [{"id": number, "vector": [1.0] * 8}]})

    def search_all():
        for number, path in enumerate(paths):
            hits = server.call("POST", f"{path}/points/query", {"query": [1.0] * 8})["points"]
            assert [hit["id"] for hit in hits] == [number]

    search_all()
    with contextlib.ExitStack() as sockets:
        for _ in range(20):
            sockets.enter_context(socket.create_connection(("127.0.0.1", server.http_port), 5))
        search_all()
        assert open_file_count(server) < 256
    # Unloading for memory stops on a disk that is low, but files must still be given back.
    server.args.append(f"--disk-reserve-bytes={1 << 40}")
    server.restart()
    assert (
        server.http("PUT", f"{paths[0]}/points", {"points": [{"id": 0, "vector": [2.0] * 8}]})[0]
        == 507
    )
    search_all()
    assert open_file_count(server) < 256


def test_the_soft_limit_is_raised_to_the_hard_one(make_limited_server):
    server = make_limited_server(600).start()
    limits = pathlib.Path(f"/proc/{server.pid}/limits").read_text().splitlines()
    line = next(line for line in limits if line.startswith("Max open files"))
    assert line.split()[3:5] == ["600", "600"], line
