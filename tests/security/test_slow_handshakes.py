"""Checks that a slow node does not accumulate a backlog of abandoned TLS handshakes.

Such a backlog would prevent a cluster that uses TLS from bootstrapping.
"""

import contextlib
import socket
import ssl

import pytest

from vectron_tools import local_cluster, vectron_process


def is_closed_by_peer(connection):
    connection.setblocking(False)
    try:
        while connection.recv(1 << 16):
            pass
    except BlockingIOError:
        return False
    return True


@pytest.mark.parametrize("flag", ["--peers", "--discovery"])
def test_starting_node_does_not_pile_up_connections_to_a_slow_peer(
    binary, credentials, tmp_path, flag
):
    with contextlib.ExitStack() as stack:
        peer = stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        peer.settimeout(60)
        own_address, unused_address = (f"127.0.0.1:{port}" for port in local_cluster.free_ports(2))
        flags = [f"--internal-listen={own_address}", f"--peers={own_address},{unused_address}"]
        flags += [f"{flag}=127.0.0.1:{peer.getsockname()[1]}"]
        server = vectron_process.Server(
            binary, tmp_path / "data", tmp_path / "log", flags, credentials.environment()
        )
        stack.callback(server.kill9)
        server.spawn()
        # The node probes the peer repeatedly. It may start a new probe before it has closed the
        # connection of the previous one, so wait for four connections before checking the first.
        first, *_ = [stack.enter_context(peer.accept()[0]) for _ in range(4)]
        assert is_closed_by_peer(first)


def test_handshake_is_skipped_for_a_disconnected_client(tls_server):
    hello = ssl.MemoryBIO()
    client = ssl.create_default_context().wrap_bio(ssl.MemoryBIO(), hello, server_hostname="a")
    with contextlib.suppress(ssl.SSLWantReadError):
        client.do_handshake()
    with contextlib.ExitStack() as stack:
        # Pause the server, so that the client has already disconnected when the server reads the
        # ClientHello. The server must then close the connection without sending a ServerHello.
        tls_server.pause()
        try:
            address = (tls_server.host, tls_server.http_port)
            connection = stack.enter_context(socket.create_connection(address, 30))
            connection.sendall(hello.read())
            connection.shutdown(socket.SHUT_WR)
        finally:
            tls_server.resume()
        with contextlib.suppress(ConnectionResetError):
            assert connection.recv(1) == b""
