"""How the server responds while it is starting."""

import fcntl
import http.client
import json
import socket

import grpc
import pytest


def request(port, method, path, body=None, headers=()):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    try:
        connection.request(
            method,
            path,
            None if body is None else json.dumps(body),
            {"Content-Type": "application/json", **dict(headers)},
        )
        response = connection.getresponse()
        return response.status, response.headers, response.read().decode()
    finally:
        connection.close()


def health(channel):
    """Returns the gRPC health status of the whole server: 1 is SERVING, 2 is NOT_SERVING."""
    response = channel.unary_unary("/grpc.health.v1.Health/Check")(b"", timeout=10)
    return response[1] if response else 0


def test_starting_server_listens_immediately_and_reports_starting(server, vectors):
    server.bench("ingest", "--create", "--input", vectors.base, "--quiet")
    server.kill9()
    # Lock a shard's RocksDB database. The server keeps trying to open the database, so its startup
    # does not finish.
    with (
        open(next((server.data_dir / "shards").rglob("LOCK")), "r+b") as lock,
        grpc.insecure_channel(server.grpc_address) as channel,
    ):
        fcntl.lockf(lock, fcntl.LOCK_EX)
        server.args += [
            "--http-listen",
            f"127.0.0.1:{server.http_port}",
            "--grpc-listen",
            server.grpc_address,
            "--cors-origin",
            "https://app.example",
        ]
        server.spawn()
        server.wait_ports()
        for path in "/livez", "/healthz", "/", "/metrics", "/models", "/openapi.json":
            assert request(server.http_port, "GET", path)[0] == 200, path
        for method, path, body in [
            ("GET", "/readyz", None),
            ("GET", "/collections", None),
            ("POST", "/collections/bench/points/query", {"query": vectors.rows[0]}),
        ]:
            code, headers, text = request(server.http_port, method, path, body)
            assert code == 503 and '"reason":"STARTING"' in text and "starting" in text, text
            assert headers["Retry-After"] == "1"
        # CORS already works during startup.
        origin_header = {"Origin": "https://app.example"}
        code, headers, _ = request(
            server.http_port,
            "OPTIONS",
            "/collections/bench/points",
            headers={**origin_header, "Access-Control-Request-Method": "PUT"},
        )
        assert code == 204 and "PUT" in headers["Access-Control-Allow-Methods"]
        code, headers, _ = request(server.http_port, "GET", "/collections", headers=origin_header)
        assert code == 503 and headers["Access-Control-Allow-Origin"] == "https://app.example"
        assert health(channel) == 2
        with pytest.raises(grpc.RpcError) as rejected:
            channel.unary_unary("/vectron.v1.Vectron/ListCollections")(b"", timeout=10)
        assert rejected.value.code() == grpc.StatusCode.UNAVAILABLE
        assert b"STARTING" in dict(rejected.value.trailing_metadata())["grpc-status-details-bin"]
        fcntl.lockf(lock, fcntl.LOCK_UN)
        server.wait_ready()
        assert health(channel) == 1
    code, response = server.http(
        "POST", "/collections/bench/points/query", {"query": vectors.rows[7], "limit": 1}
    )
    assert code == 200 and response["result"]["points"][0]["id"] == 7


def test_failed_startup_releases_its_ports(server):
    """With a corrupt Raft log, the server logs the error and exits instead of staying unready."""
    assert server.stop() == 0
    segment = next((server.data_dir / "raft").rglob("*.log"))
    data = bytearray(segment.read_bytes())
    data[len(data) // 2] ^= 0xFF
    segment.write_bytes(bytes(data))
    server.spawn()
    assert server.wait_exit(30) != 0
    assert segment.name in server.log()
    with socket.socket() as sock:
        assert sock.connect_ex(("127.0.0.1", server.http_port)) != 0
