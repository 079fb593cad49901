"""Malicious and misconfigured clients get a clear error, while other clients are still served."""

import contextlib
import http.client
import socket
import ssl

import grpc
import hpack
import pytest
from tls_support import NODE_NAME, POINTS, expect_no_errors, issue_certificate

PORTS = ["http", "grpc", "internal"]
HEALTH = "/grpc.health.v1.Health/Check"
SETTINGS, GOAWAY = 4, 7


@pytest.fixture(autouse=True)
def other_clients(tls_server):
    """Runs a well-behaved client during each test. Any error that it gets fails the test."""
    with expect_no_errors([tls_server]):
        yield


def dial(server, port):
    return socket.create_connection((server.host, int(server.ports[port].rpartition(":")[2])), 30)


def handshake(server, port, ca_cert, name="localhost", cert_and_key=None):
    context = ssl.create_default_context(cafile=ca_cert)
    context.set_alpn_protocols(["http/1.1" if port == "http" else "h2"])
    if cert_and_key:
        context.load_cert_chain(*cert_and_key)
    return context.wrap_socket(dial(server, port), server_hostname=name)


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


@pytest.mark.parametrize("port", PORTS)
def test_clients_can_verify_the_server(tls_server, credentials, other_ca_credentials, port):
    handshake(
        tls_server, port, credentials.ca_cert, cert_and_key=(credentials.cert, credentials.key)
    ).close()
    with pytest.raises(ssl.SSLCertVerificationError, match="Hostname mismatch"):
        handshake(tls_server, port, credentials.ca_cert, "other.example")
    with pytest.raises(ssl.SSLCertVerificationError, match="local issuer|self-signed"):
        handshake(tls_server, port, other_ca_credentials.ca_cert)


def test_internal_port_accepts_only_node_certificates(
    tls_server, credentials, other_ca_credentials, tmp_path
):
    def first_frame_type(cert_and_key):
        with handshake(
            tls_server, "internal", credentials.ca_cert, NODE_NAME, cert_and_key
        ) as connection:
            return connection.recv(9)[3]

    assert (
        first_frame_type(issue_certificate(credentials, tmp_path / "node", f"DNS:{NODE_NAME}"))
        == SETTINGS
    )
    for alert, cert_and_key in [
        ("CERTIFICATE_REQUIRED", None),
        ("UNKNOWN_CA", (other_ca_credentials.cert, other_ca_credentials.key)),
        (
            "CERTIFICATE_EXPIRED",
            issue_certificate(credentials, tmp_path / "expired", f"DNS:{NODE_NAME}", days=0),
        ),
        # The next three are signed by the cluster's CA and have NODE_NAME as their common name.
        # They are rejected because their subject alternative name is not exactly NODE_NAME.
        ("BAD_CERTIFICATE", issue_certificate(credentials, tmp_path / "client", "DNS:app.example")),
        ("BAD_CERTIFICATE", issue_certificate(credentials, tmp_path / "address", "IP:127.0.0.1")),
        (
            "BAD_CERTIFICATE",
            issue_certificate(credentials, tmp_path / "wildcard", "DNS:*.vectron.internal"),
        ),
    ]:
        with pytest.raises(ssl.SSLError, match=alert):
            first_frame_type(cert_and_key)


def test_api_key_and_node_certificate_do_not_replace_each_other(tls_server, credentials):
    def code_of(port, method, channel_credentials, metadata):
        with grpc.secure_channel(tls_server.ports[port], channel_credentials) as channel:
            with pytest.raises(grpc.RpcError) as raised:
                channel.unary_unary(method)(b"", timeout=30, metadata=metadata)
            return raised.value.code()

    roots = credentials.ca_cert.read_bytes()
    anonymous = grpc.ssl_channel_credentials(roots)
    node = grpc.ssl_channel_credentials(
        roots, credentials.key.read_bytes(), credentials.cert.read_bytes()
    )
    key = [("api-key", credentials.api_key)]
    assert code_of("internal", HEALTH, anonymous, key) == grpc.StatusCode.UNAVAILABLE
    listing = "/vectron.v1.Vectron/ListCollections"
    assert code_of("grpc", listing, node, []) == grpc.StatusCode.UNAUTHENTICATED


def test_plaintext_rest_gets_a_tls_required_error(tls_server, credentials):
    with contextlib.closing(http.client.HTTPConnection(tls_server.ports["http"])) as connection:
        connection.request("GET", "/collections", headers={"api-key": credentials.api_key})
        response = connection.getresponse()
        assert response.status == 400 and b"this port requires TLS" in response.read()


@pytest.mark.parametrize("port", ["grpc", "internal"])
def test_plaintext_grpc_gets_a_tls_required_error(tls_server, port):
    with grpc.insecure_channel(tls_server.ports[port]) as channel:
        with pytest.raises(grpc.RpcError, match="this port requires TLS"):
            channel.unary_unary(HEALTH)(b"", timeout=30)


def test_cli_commands_use_tls(tls_server, credentials, other_ca_credentials, run, vectors):
    status = [
        "admin",
        "status",
        "--server",
        tls_server.grpc_address,
        "--api-key",
        credentials.api_key,
    ]
    assert run(*status, "--ca-cert", credentials.ca_cert).returncode == 0
    for flags, error in [
        ([], "this port requires TLS"),
        (["--ca-cert", credentials.key], "no PEM certificate"),
        (["--ca-cert", other_ca_credentials.ca_cert, "--timeout=0.3"], "not signed by --ca-cert"),
        (
            ["--ca-cert", credentials.ca_cert, "--tls-server-name=x", "--timeout=0.3"],
            "issued for another host name",
        ),
    ]:
        completed = run(*status, *flags)
        assert completed.returncode != 0 and error in completed.stderr, completed.stderr
    tls_server.run_bench("ingest", "--create", "--input", vectors.queries)


def test_stalled_handshakes_are_closed(tls_server):
    with contextlib.ExitStack() as stack:
        stalled = [stack.enter_context(dial(tls_server, port)) for port in PORTS * 60]
        for connection in stalled[::2]:
            connection.sendall(b"\x16\x03\x01\x02\x00\x01")  # the start of a ClientHello
        tls_server.admin("status")
        for connection in stalled:
            assert connection.recv(1) == b""


@pytest.mark.parametrize("length, status", [(50_000_000, b"401"), (10**12, b"413")])
def test_large_body_is_rejected_before_it_is_sent(tls_server, credentials, length, status):
    with handshake(tls_server, "http", credentials.ca_cert) as connection:
        head = f"PUT {POINTS} HTTP/1.1\r\nHost: h\r\nContent-Length: {length}\r\n\r\n"
        connection.sendall(head.encode())
        assert connection.recv(100).split()[1] == status


def test_large_grpc_message_without_a_key_is_rejected(tls_server, credentials):
    roots = grpc.ssl_channel_credentials(credentials.ca_cert.read_bytes())
    with grpc.secure_channel(tls_server.grpc_address, roots) as channel:
        with pytest.raises(grpc.RpcError) as raised:
            channel.unary_unary("/vectron.v1.Vectron/StoreVector")(bytes(30 << 20), timeout=30)
    assert raised.value.code() == grpc.StatusCode.UNAUTHENTICATED


def test_rapid_reset_ends_the_connection(tls_server, credentials):
    """CVE-2023-44487: opens streams and cancels them at once."""
    fields = {":method": "POST", ":scheme": "https", ":path": HEALTH, ":authority": "h"}
    fields["content-type"] = "application/grpc"
    # True marks a header as "never indexed". Such headers do not change the HPACK dynamic table, so
    # every stream can send the same header block.
    block = hpack.Encoder().encode([(name, value, True) for name, value in fields.items()])
    cancel = (8).to_bytes(4)
    received = b""
    with handshake(tls_server, "grpc", credentials.ca_cert) as connection:
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, 0, 0))
        with contextlib.suppress(OSError):
            for first in range(1, 60_000, 2_000):
                streams = range(first, first + 2_000, 2)
                connection.sendall(
                    b"".join(frame(1, 4, i, block) + frame(3, 0, i, cancel) for i in streams)
                )
        with contextlib.suppress(ConnectionError, ssl.SSLError):
            while data := connection.recv(1 << 16):
                received += data
    kinds, at = set(), 0
    while at + 9 <= len(received):
        kinds.add(received[at + 3])
        at += 9 + int.from_bytes(received[at : at + 3])
    assert GOAWAY in kinds
