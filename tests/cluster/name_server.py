"""A DNS server for the nodes of a test cluster, with injectable faults."""

import contextlib
import socket
import socketserver
import struct
import threading
import time

HEADER_BYTES = 12
TYPE_A = b"\0\1"
NOERROR, SERVFAIL, NXDOMAIN = 0x8580, 0x8582, 0x8583  # flags of an authoritative response
SLOW_RESPONSE_S = 2


class NameServer:
    """Answers DNS queries for A records (RFC 1035) on UDP port 53 of `ip`.

    The answers come from `self.records`, which maps host names to IP addresses.
    """

    FAULTS = (
        "stale",  # the records as they were when the fault began
        "down",  # no response
        "slow",
        "nxdomain",
        "servfail",
        "wrong_ips_first",  # returns an unused IP and all other nodes' IPs before the correct IP
    )

    def __init__(self, ip, unused_ip):
        self.records = {}
        self._unused_ip = unused_ip
        self._fault = None
        self._stale_records = {}
        self._server = socketserver.ThreadingUDPServer((ip, 53), self._handle)
        self._server.daemon_threads = True
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def close(self):
        self._server.shutdown()
        self._server.server_close()

    def set_fault(self, fault):
        """Injects one of FAULTS. None restores normal responses."""
        assert fault is None or fault in self.FAULTS, fault
        self._stale_records = dict(self.records)
        self._fault = fault

    def _resolve(self, name):
        ip = (self._stale_records if self._fault == "stale" else self.records).get(name)
        if self._fault == "servfail":
            return SERVFAIL, []
        if self._fault == "nxdomain" or ip is None:
            return NXDOMAIN, []
        if self._fault == "wrong_ips_first":
            return NOERROR, [self._unused_ip, *(set(self.records.values()) - {ip}), ip]
        return NOERROR, [ip]

    def _handle(self, request, client, _server):
        query, connection = request
        if self._fault == "down":
            return
        if self._fault == "slow":
            time.sleep(SLOW_RESPONSE_S)
        labels, end = [], HEADER_BYTES
        while length := query[end]:
            labels.append(query[end + 1 : end + 1 + length].decode())
            end += 1 + length
        flags, ips = self._resolve(".".join(labels))
        if query[end + 1 : end + 3] != TYPE_A:
            ips = []
        response = query[:2] + struct.pack(">5H", flags, 1, len(ips), 0, 0)
        response += query[HEADER_BYTES : end + 5]
        for ip in ips:
            # The fields are: name (as a pointer into the question), type, class, TTL, data length.
            response += struct.pack(">3HIH", 0xC000 | HEADER_BYTES, 1, 1, 0, 4)
            response += socket.inet_aton(ip)
        with contextlib.suppress(OSError):  # the server was closed meanwhile
            connection.sendto(response, client)
