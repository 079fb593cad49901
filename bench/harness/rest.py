"""The HTTP clients of the benchmarks."""

import collections
import contextlib
import functools
import json
import select
import selectors
import socket
import time
from http.client import HTTPConnection, HTTPException

from bench.harness import BenchError, NoResponse, RequestError, load
from vectron_tools.polling import wait_until

TIMEOUT_SECONDS = 600


@functools.lru_cache(maxsize=32)
def _idle_connections(address):
    return collections.deque()


def _take_connection(address, timeout_s):
    try:
        connection = _idle_connections(address).pop()
    except IndexError:
        return HTTPConnection(address, timeout=timeout_s)
    connection.timeout = timeout_s
    if connection.sock:
        connection.sock.settimeout(timeout_s)
        poll = select.poll()
        poll.register(connection.sock, select.POLLIN)
        if poll.poll(0):  # The server has closed it. The next request reconnects.
            connection.close()
    return connection


def http(method, address, path, body=None, timeout_s=10, missing_ok=False):
    """Sends a request to `address` (HOST:PORT), without retries, and returns the response body.

    `body` is bytes, or a value to encode as JSON. Returns None if the status is 404 and
    `missing_ok` is true. Raises RequestError for any other failure. Reuses connections.
    """
    what = f"{method} http://{address}{path}"
    if body is not None and not isinstance(body, bytes):
        body = encode(body)
    connection = _take_connection(address, timeout_s)
    try:
        connection.request(method, path, body, {"Content-Type": "application/json"})
        response = connection.getresponse()
        data = response.read()
    except (OSError, HTTPException) as error:
        connection.close()
        raise NoResponse(f"{what}: {error!r}") from None
    _idle_connections(address).append(connection)
    if missing_ok and response.status == 404:
        return None
    if response.status >= 300:
        raise RequestError(f"{what}: {response.status} {data[:300].decode(errors='replace')}")
    return data


def encode(body):
    return json.dumps(body, separators=(",", ":")).encode()


def request(method, path, body):
    """Returns the bytes of an HTTP request, for send_all."""
    data = encode(body)
    head = (
        f"{method} {path} HTTP/1.1\r\nHost: localhost\r\n"
        f"Content-Type: application/json\r\nContent-Length: {len(data)}\r\n\r\n"
    )
    return head.encode() + data


def send_all(server, requests, clients):
    """Sends encoded requests in a closed loop over `clients` connections.

    `server` may be a list of servers, over which the connections are spread.

    Returns the latency of each, in seconds. Uses one thread and does not decode the responses, to
    take little CPU from the server. Raises BenchError unless every status is 200.
    """
    requests = iter(requests)

    servers = server if isinstance(server, list) else [server]
    sent_at, latencies = {}, []
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())

        def send_next(connection):
            data = next(requests, None)
            if data is None:
                selector.unregister(connection)
            else:
                sent_at[connection] = time.perf_counter()
                connection.sendall(data)

        for number in range(clients):
            target = servers[number % len(servers)]
            connection = socket.create_connection((target.host, target.http_port))
            stack.enter_context(connection).setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            selector.register(connection, selectors.EVENT_READ, bytearray())
            send_next(connection)
        while selector.get_map():
            events = selector.select(TIMEOUT_SECONDS)
            if not events:
                raise BenchError(f"no response within {TIMEOUT_SECONDS} s")
            for key, _ in events:
                if _receive(key.fileobj, key.data):
                    latencies.append(time.perf_counter() - sent_at[key.fileobj])
                    send_next(key.fileobj)
    return latencies


def _receive(connection, buffer):
    """Reads into `buffer`. If that completes a response, clears the buffer and returns True."""
    chunk = connection.recv(1 << 16)
    if not chunk:
        raise BenchError("the server closed a connection")
    buffer += chunk
    end = buffer.find(b"\r\n\r\n")
    if end < 0:
        return False
    length = int(buffer[:end].lower().partition(b"content-length:")[2].split()[0])
    if len(buffer) < end + 4 + length:
        return False
    if not buffer.startswith(b"HTTP/1.1 200"):
        raise BenchError(buffer[:800].decode(errors="replace"))
    buffer.clear()
    return True


def store_points(server, collection, count, batch, point):
    """Uploads `point(0)` to `point(count - 1)`, `batch` points per request, from four threads."""

    def store(index):
        points = [point(row) for row in range(count)[index * batch : (index + 1) * batch]]
        path = collection + "/points"
        http("PUT", server.http_address, path, {"points": points}, TIMEOUT_SECONDS)

    load.check(load.Load(store, 4, count / batch).run())


def wait_indexed(server, collection, interval_s=0.5):
    """Waits until all vectors of the collection are indexed."""

    def is_indexed():
        return server.call("GET", collection)["status"] == "green"

    wait_until(is_indexed, "the index", 24 * 3600, interval_s)
