"""`vectron-bench replay` against a gRPC server that shares no code with it."""

import concurrent.futures
import contextlib
import time

import grpc
import pytest

from bench.harness.replay import replay
from vectron_tools.local_cluster import free_ports
from vectron_tools.vectron_process import bench_binary


@pytest.fixture
def reversing_server():
    def reverse(request, context):
        if not request:
            context.abort(grpc.StatusCode.INVALID_ARGUMENT, "nothing to reverse")
        if request == b"slow":
            time.sleep(1)
        return request[::-1]

    methods = {"Reverse": grpc.unary_unary_rpc_method_handler(reverse)}
    handler = grpc.method_handlers_generic_handler("test.Text", methods)
    server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [handler])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    yield f"127.0.0.1:{port}"
    server.stop(None)


def run(binary, address, requests, count, **options):
    options = {"clients": 3, "count": count, "measurement": contextlib.nullcontext()} | options
    return replay(bench_binary(binary), [address], "/test.Text/Reverse", requests, **options)


def test_records_each_response_or_error_with_its_times(binary, reversing_server):
    started = time.monotonic()
    samples = run(binary, reversing_server, [b"abc", b"", b"\0\xff" * 50_000], 9)
    expected = [b"cba", "gRPC status 3: nothing to reverse", b"\xff\0" * 50_000]
    assert [sample.error or sample.response for sample in samples] == expected * 3
    assert all(started < s.scheduled < s.finished < time.monotonic() for s in samples)


def test_an_open_loop_sends_no_call_before_it_is_due(binary, reversing_server):
    samples = run(binary, reversing_server, [b"abc"], 10, rate=20)
    offsets = [sample.scheduled - samples[0].scheduled for sample in samples]
    assert offsets == pytest.approx([i / 20 for i in range(10)], abs=1e-4)
    assert all(s.response == b"cba" and s.finished > s.scheduled + s.send_lag_s for s in samples)


def test_an_open_loop_counts_the_wait_for_a_free_client(binary, reversing_server):
    samples = run(binary, reversing_server, [b"slow"], 6, rate=100, clients=1)
    assert samples[1].latency_s > 1.9
    assert "gRPC status 4: no client was free" in [sample.error for sample in samples]


def test_calls_to_a_missing_server_fail(binary):
    samples = run(binary, f"127.0.0.1:{free_ports(1)[0]}", [b"abc"], 1000)
    assert all(sample.error for sample in samples)
