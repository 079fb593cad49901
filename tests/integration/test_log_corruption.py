"""Corruption at the end of the Raft log, where no later record reveals the loss.

Startup must fail with exit code 4, name the corrupt file and leave that file unchanged. The
exception is a torn last write after a crash, which is dropped.
"""

import shutil

import pytest

from vectron_tools import vectron_process
from vectron_tools.polling import wait_until

COLLECTION = {"vectors": {"size": 2, "distance": "Dot"}}
POINT_BYTES = 4_000
POINT_COUNT = 24  # With small thresholds, they fill one log segment and half of another.


def upsert(server, point):
    code, body = server.http(
        "PUT",
        "/collections/c/points",
        {"points": [{"id": point, "vector": [1.0, 2.0], "payload": {"text": "x" * POINT_BYTES}}]},
    )
    assert code == 200, body


def count(server):
    code, body = server.http("POST", "/collections/c/points/count", {})
    assert code == 200, body
    return body["result"]["count"]


def segments(data):
    return sorted((data / "raft").glob("*.log"))


def zero_start(path):
    with open(path, "r+b") as file:
        file.write(bytes(4096))


def zero_all(path):
    size = path.stat().st_size
    path.write_bytes(bytes(size))


def truncate_to(size):
    def corruption(path):
        with open(path, "r+b") as file:
            file.truncate(size)

    return corruption


CORRUPTIONS = {
    "zeros at its start": zero_start,
    "only zeros": zero_all,
    "empty": truncate_to(0),
    "60 bytes": truncate_to(60),
    "deleted": lambda path: path.unlink(),
}


@pytest.fixture(scope="module")
def two_segments(binary, tmp_path_factory):
    """Returns (data directory, point count) after kill -9, with writes in the second segment."""

    def write():
        directory, env = tmp_path_factory.mktemp("two"), vectron_process.SMALL_THRESHOLDS
        data = directory / "data"
        with vectron_process.Server(binary, data, directory / "log", env=env) as server:
            server.start().call("PUT", "/collections/c", COLLECTION)
            for point in range(POINT_COUNT):
                upsert(server, point)
            server.kill9()
        # The server may have truncated its log meanwhile.
        sizes = [path.stat().st_size for path in segments(data)]
        return len(sizes) == 2 and sizes[-1] > 3 * POINT_BYTES and data

    return wait_until(write, "a log of two segments"), POINT_COUNT


def server_on_copy(make_server, two_segments):
    data, points = two_segments
    server = make_server()
    shutil.copytree(data, server.data_dir)
    return server, points


def assert_startup_fails(server, path):
    for _ in range(2):
        before = len(server.log())
        content = path.read_bytes() if path.exists() else None
        server.spawn()
        assert server.wait_exit(60) == 4, server.log()[before:]
        output = server.log()[before:]
        assert "vectron: " in output and str(path) in output, output
        assert (path.read_bytes() if path.exists() else None) == content


@pytest.mark.parametrize("corruption", CORRUPTIONS)
def test_corrupt_last_segment_prevents_startup(make_server, two_segments, corruption):
    server, points = server_on_copy(make_server, two_segments)
    last = segments(server.data_dir)[-1]
    intact = last.read_bytes()
    CORRUPTIONS[corruption](last)
    assert_startup_fails(server, last)
    last.write_bytes(intact)
    server.start()
    assert count(server) == points


@pytest.mark.parametrize("corruption", [*CORRUPTIONS, "half", "last byte removed"])
def test_any_truncation_is_detected_after_a_clean_shutdown(make_server, two_segments, corruption):
    server, points = server_on_copy(make_server, two_segments)
    server.start()
    assert server.stop() == 0
    last = segments(server.data_dir)[-1]
    intact = last.read_bytes()
    size = len(intact)
    {**CORRUPTIONS, "half": truncate_to(size // 2), "last byte removed": truncate_to(size - 1)}[
        corruption
    ](last)
    assert_startup_fails(server, last)
    last.write_bytes(intact)
    server.start()
    assert count(server) == points


def test_torn_tail_is_dropped_reported_and_saved(make_server, two_segments):
    server, points = server_on_copy(make_server, two_segments)
    last = segments(server.data_dir)[-1]
    # The file system made the file longer, but the data never reached the disk.
    truncate_to(last.stat().st_size + 1000)(last)
    server.start()
    assert count(server) == points
    output = server.log()
    copy = last.with_name(last.name + ".dropped")
    assert "torn write" in output and str(copy) in output, output
    assert f"Dropping {copy.stat().st_size} bytes" in output, output


def test_missing_durable_watermark_prevents_startup(make_server, two_segments):
    """The watermark file records how much of the log has been synced to disk."""
    server, _ = server_on_copy(make_server, two_segments)
    watermark = server.data_dir / "raft" / "SYNCED"
    watermark.unlink()
    assert_startup_fails(server, watermark)
