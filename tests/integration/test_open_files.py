"""Under a low open-file limit, the server warns, rejects excess collections and never hangs."""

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


def test_collections_are_rejected_before_file_descriptors_run_out(make_limited_server):
    server = make_limited_server(256).start()
    assert "256 files open" in server.log()
    rejected = None
    names = []
    for i in range(100):
        code, body = server.http("PUT", f"/collections/k{i}", COLLECTION, timeout_s=20)
        if code != 200:
            rejected = code, body
            break
        names.append(f"k{i}")
    assert rejected is not None and rejected[0] == 507, rejected
    assert rejected[1]["status"]["reason"] == "TOO_MANY_SHARDS"
    assert "files" in rejected[1]["status"]["error"]
    assert len(names) >= 3
    for name in names:
        code, body = server.http(
            "PUT", f"/collections/{name}/points", {"points": [{"id": 1, "vector": [1.0] * 8}]}
        )
        assert code == 200, body

    # Even with all these collections open, file descriptors are left for client connections.
    open_sockets = []
    try:
        for _ in range(20):
            open_sockets.append(
                socket.create_connection(("127.0.0.1", server.http_port), timeout=5)
            )
        assert open_file_count(server) < 256
    finally:
        for sock in open_sockets:
            sock.close()

    # Dropping a collection frees capacity for another.
    assert server.http("DELETE", f"/collections/{names[0]}")[0] == 200
    code, body = server.http("PUT", "/collections/again", COLLECTION)
    assert code == 200, body
    assert server.stop() == 0
    server.start()
    for name in names[1:]:
        code, body = server.http("POST", f"/collections/{name}/points/count", {})
        assert code == 200 and body["result"]["count"] == 1, body


def test_the_soft_limit_is_raised_to_the_hard_one(make_limited_server):
    server = make_limited_server(600).start()
    limits = pathlib.Path(f"/proc/{server.pid}/limits").read_text().splitlines()
    line = next(line for line in limits if line.startswith("Max open files"))
    assert line.split()[3:5] == ["600", "600"], line
