"""Requests that are too large, too slow or too numerous."""

import json
import select
import socket

import pytest


def connect(server):
    return socket.create_connection(("127.0.0.1", server.http_port), timeout=20)


def read_response(sock):
    """Returns (status, body) of one response, or (None, b"") if the connection was closed."""
    data = b""
    while b"\r\n\r\n" not in data:
        try:
            part = sock.recv(65536)
        except ConnectionResetError:
            return None, b""
        if not part:
            return None, b""
        data += part
    head, _, body = data.partition(b"\r\n\r\n")
    length = next(
        int(line.split(b":")[1])
        for line in head.split(b"\r\n")
        if line.lower().startswith(b"content-length:")
    )
    while len(body) < length:
        body += sock.recv(65536)
    return int(head.split()[1]), body


def create(server, name, dimension=4):
    code, body = server.http(
        "PUT", f"/collections/{name}", {"vectors": {"size": dimension, "distance": "Euclid"}}
    )
    assert code == 200, body


def assert_alive(server):
    assert server.http("GET", "/collections")[0] == 200


def test_a_rest_request_over_the_limit_gets_413(make_server):
    server = make_server("--request-bytes-max", "64KiB").start()
    create(server, "c")
    body = json.dumps(
        {"points": [{"id": 1, "vector": [1, 2, 3, 4], "payload": {"text": "x" * 100_000}}]}
    ).encode()
    with connect(server) as sock:
        sock.sendall(
            b"PUT /collections/c/points HTTP/1.1\r\nHost: localhost\r\nContent-Type: "
            b"application/json\r\nContent-Length: %d\r\n\r\n" % len(body)
        )
        try:
            sock.sendall(body)
        except OSError:
            pass  # the server may close the connection early
        code, response = read_response(sock)
    assert code == 413, response
    assert b"65536" in response
    assert_alive(server)


def test_a_grpc_request_over_the_limit_is_rejected(make_server, vectors):
    server = make_server("--request-bytes-max", "64KiB").start()
    completed = server.run_bench(
        "ingest",
        "--create",
        "--input",
        vectors.base,
        "--batch",
        2000,
        "--rows",
        2000,
        "--quiet",
        check=False,
    )
    assert completed.returncode == 1
    errors = json.loads(completed.stdout)["batches"]["errors"]
    assert list(errors) == ["REQUEST_TOO_LARGE"], errors
    assert "65536" in errors["REQUEST_TOO_LARGE"]["first_message"]
    # A smaller request succeeds.
    server.bench("ingest", "--input", vectors.base, "--batch", 100, "--rows", 200, "--quiet")


def test_truncated_request_does_not_affect_the_server(shared_server):
    with connect(shared_server) as sock:
        sock.sendall(
            b"PUT /collections/c HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"
            b'Content-Length: 100\r\n\r\n{"vec'
        )
    assert_alive(shared_server)
    with connect(shared_server) as sock:
        sock.sendall(b"GET /collec")
    assert_alive(shared_server)


def test_slow_clients_do_not_block_others(shared_server):
    """A normal client is served while many others send one byte at a time."""
    slow = [connect(shared_server) for _ in range(32)]
    try:
        for round_number in range(5):
            for sock in slow:
                sock.sendall(b"GET /collections HTTP/1.1"[round_number : round_number + 1])
            assert_alive(shared_server)
        # They are all still waiting, so the other client was not served by timing them out.
        assert select.select(slow, [], [], 0)[0] == []
    finally:
        for sock in slow:
            sock.close()


@pytest.mark.parametrize(
    "garbage",
    [
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
        b"\0" * 64,
        b"GET\r\n\r\n",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
    ],
)
def test_garbage_gets_a_response_or_a_disconnect(shared_server, garbage):
    for port in (shared_server.http_port, shared_server.grpc_port):
        with socket.create_connection(("127.0.0.1", port), timeout=20) as sock:
            sock.sendall(garbage)
            sock.shutdown(socket.SHUT_WR)
            while sock.recv(65536):
                pass
    assert_alive(shared_server)


def test_payload_bytes_max_limits_the_stored_payload(make_server):
    server = make_server("--payload-bytes-max", "4MiB").start()
    create(server, "c")
    large = "x" * (2 << 20)

    def change(method, path, **body):
        code, response = server.http(
            method, f"/collections/c/points{path}", {"points": [1], **body}
        )
        return code, str(response)

    def upsert(payload):
        return server.http(
            "PUT",
            "/collections/c/points?wait=true",
            {"points": [{"id": 1, "vector": [1, 2, 3, 4], "payload": payload}]},
        )[0]

    assert upsert({"a": large}) == 200
    assert change("POST", "/payload", payload={"b": large})[0] == 400  # a + b exceeds 4 MiB
    assert change("PUT", "/payload", payload={"a": large})[0] == 200
    assert change("POST", "/payload", payload={"b": "x" * 10})[0] == 200
    assert change("POST", "/payload/delete", keys=["b"])[0] == 200
    server.stop()

    # The stored payload now exceeds the limit. A write may shrink it, but not enlarge it.
    server = make_server("--payload-bytes-max", "1000").start()
    assert change("POST", "/payload", payload={"b": "x" * 10})[0] == 400
    assert change("POST", "/payload", payload={"a": "x" * 500})[0] == 200
    code, response = change("POST", "/payload", payload={"b": "x" * 600})
    assert code == 400 and "limit is 1000" in response
    assert change("POST", "/payload", payload={"b": "x" * 300})[0] == 200


def test_unread_responses_share_a_memory_limit(make_server):
    server = make_server("--drain-seconds", "3600").start()
    create(server, "c")
    text = "x" * 1_000_000
    for number in range(0, 30, 10):
        assert (
            server.http(
                "PUT",
                "/collections/c/points?wait=true",
                {
                    "points": [
                        {"id": number + i, "vector": [1, 2, 3, 4], "payload": {"t": text}}
                        for i in range(10)
                    ]
                },
            )[0]
            == 200
        )
    body = b'{"limit": 30}'
    request = (
        b"POST /collections/c/points/scroll HTTP/1.1\r\nHost: localhost\r\nContent-Type: "
        b"application/json\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body)
    )
    open_sockets = []
    try:
        for _ in range(40):
            open_sockets.append(connect(server))
            open_sockets[-1].sendall(request)
        codes = []
        for sock in open_sockets:
            codes.append(sock.recv(12, socket.MSG_PEEK)[9:12])
        # Each response is 30 MB, so at most 17 fit in the 512 MiB limit for unread responses.
        assert set(codes) == {b"200", b"429"} and codes.count(b"200") <= 17, codes
        assert server.memory_bytes() < 900 << 20
        assert_alive(server)
        # Unread responses do not delay shutdown.
        assert server.stop(timeout_s=20) == 0
    finally:
        for sock in open_sockets:
            sock.close()
