"""Behavior on a full disk.

Writes are rejected with a clear error, reads continue, space can be freed, and writes then resume
automatically. This also holds across restarts and with no free space at all.
"""

import functools
import itertools
import os
import shutil
import subprocess

import pytest

from vectron_tools.polling import wait_until

MIB = 1 << 20
DISK_BYTES = 256 * MIB
RESERVE = 64 * MIB  # --disk-reserve-bytes: upserts are rejected if less space is free
DIMENSION = 32


@pytest.fixture
def small_disk(tmp_path):
    """A dedicated file system of DISK_BYTES."""
    directory = tmp_path / "disk"
    directory.mkdir()
    mount = ["mount", "-t", "tmpfs", "-o", f"size={DISK_BYTES}", "vectron-test", str(directory)]
    if shutil.which("mount") is None:
        pytest.skip("mount is not installed")
    completed = subprocess.run(mount, capture_output=True, text=True, check=False)
    if completed.returncode != 0:
        pytest.skip(f"cannot mount a tmpfs (needs root): {completed.stderr}")
    yield directory
    subprocess.run(["umount", "--lazy", str(directory)], check=True)


def free_bytes(directory):
    stats = os.statvfs(directory)
    return stats.f_bavail * stats.f_frsize


class Ballast:
    """A file outside the data directory that consumes disk space."""

    def __init__(self, directory):
        self.directory = directory
        self.path = directory / "ballast"

    def leave_free(self, target_bytes):
        """Resizes the file until about `target_bytes` are free."""
        with open(self.path, "ab") as file:
            for _ in range(20):
                surplus = free_bytes(self.directory) - target_bytes
                size = max(0, file.seek(0, os.SEEK_END) + surplus)
                if surplus < 0:
                    os.truncate(self.path, size)
                try:
                    os.posix_fallocate(file.fileno(), 0, max(size, 1))
                except OSError:
                    pass  # the server used some space in the meantime; retry
        assert abs(free_bytes(self.directory) - target_bytes) < MIB, free_bytes(self.directory)

    def fill_disk(self):
        """Fills the disk completely, including space that the server frees meanwhile."""
        # Unbuffered, so that closing the file does not retry the failed write.
        with open(self.path, "ab", buffering=0) as file, pytest.raises(OSError):
            for _ in range(DISK_BYTES // (64 << 10)):
                file.write(bytes(64 << 10))


class Model:
    """Tracks the acknowledged writes and checks that the server has exactly those."""

    def __init__(self, server):
        self.server = server
        self.points = {}
        self.next_id = 1

    def vector(self, point):
        return [float((point * 7 + i) % 101) for i in range(DIMENSION)]

    def create(self, name="c"):
        return self.server.http(
            "PUT", f"/collections/{name}", {"vectors": {"size": DIMENSION, "distance": "Euclid"}}
        )

    def write(self, count=100):
        """Upserts `count` new points and returns the status code and the response body."""
        ids = range(self.next_id, self.next_id + count)
        code, body = self.server.http(
            "PUT",
            "/collections/c/points",
            {
                "points": [
                    {"id": i, "vector": self.vector(i), "payload": {"n": i, "pad": "x" * 200}}
                    for i in ids
                ]
            },
        )
        if code == 200:
            self.points.update({i: {"n": i, "pad": "x" * 200} for i in ids})
            self.next_id += count
        return code, body

    def delete(self, point):
        code, body = self.server.http("POST", "/collections/c/points/delete", {"points": [point]})
        if code == 200:
            self.points.pop(point)
        return code, body

    def check(self):
        found, offset = {}, None
        while True:
            code, body = self.server.http(
                "POST",
                "/collections/c/points/scroll",
                {"limit": 1000, "offset": offset, "with_vector": True},
            )
            assert code == 200, body
            for record in body["result"]["points"]:
                found[record["id"]] = record["payload"]
                assert record["vector"] == self.vector(record["id"])
            offset = body["result"]["next_page_offset"]
            if offset is None:
                break
        assert found == self.points
        last_id = max(self.points)
        code, body = self.server.http(
            "POST", "/collections/c/points/query", {"query": self.vector(last_id), "limit": 1}
        )
        assert code == 200 and body["result"]["points"][0]["score"] == 0, body


def repeat_until_status(call, expected_code):
    """Repeats a request until it returns `expected_code`, and returns the response's body."""

    def attempt():
        code, body = call()
        assert code == expected_code, body
        return body

    return wait_until(attempt, f"status {expected_code}", interval_s=0.1, ignore=AssertionError)


@pytest.fixture
def small_disk_server(small_disk, make_server):
    """Returns (server, model, ballast). The server has 1,000 points and free disk space."""
    server = make_server("--disk-reserve-bytes", "64MiB", data_dir=small_disk / "data").start()
    model = Model(server)
    assert model.create()[0] == 200
    assert model.create("other")[0] == 200
    for _ in range(10):
        assert model.write()[0] == 200
    return server, model, Ballast(small_disk)


def test_an_unloaded_shard_is_read_on_a_full_disk(small_disk_server):
    server, model, ballast = small_disk_server
    # A shard starts unloaded only if it had no indexing left to do.
    wait_until(lambda: server.call("GET", "/collections/c")["indexed_vectors_count"] == 1000)
    server.restart()
    wait_until(lambda: server.metric("vectron_worker_shards_unloaded") == 2, "unloaded shards")
    ballast.leave_free(RESERVE // 2)
    names = (f"more-{number}" for number in itertools.count())
    repeat_until_status(lambda: model.create(next(names)), 507)
    ballast.fill_disk()
    model.check()
    assert model.write()[0] == 507
    ballast.leave_free(2 * RESERVE)
    repeat_until_status(model.write, 200)
    model.check()


def test_filling_disk_rejects_upserts_then_deletes_but_allows_drops(small_disk_server):
    server, model, ballast = small_disk_server
    ballast.leave_free(RESERVE - 8 * MIB)
    body = repeat_until_status(model.write, 507)
    message = body["status"]["error"]
    for part in ("--disk-reserve-bytes", str(server.data_dir), "72 MiB", "deletes"):
        assert part in message, message
    assert body["status"]["reason"] == "DISK_FULL"
    for path in ("payload", "payload?wait=true"):
        code, body = server.http(
            "POST", f"/collections/c/points/{path}", {"points": [1], "payload": {"a": 1}}
        )
        assert code == 507, body
    code, body = model.create("more")
    assert code == 507 and "--disk-reserve-bytes" in body["status"]["error"], body
    # The rejected request created nothing.
    assert server.http("GET", "/collections/more")[0] == 404
    assert model.delete(1)[0] == 200
    model.check()

    # With less than a quarter of the reserve free, point deletes are rejected too. A collection can
    # still be dropped.
    ballast.leave_free(RESERVE // 4 - 2 * MIB)
    body = repeat_until_status(lambda: model.delete(max(model.points)), 507)
    assert "16 MiB" in body["status"]["error"], body
    assert server.http("DELETE", "/collections/other")[0] == 200
    model.check()
    assert server.http("GET", "/readyz")[0] == 200

    # Writes resume only when 9/8 of the reserve (72 MiB) is free.
    ballast.leave_free(RESERVE + 2 * MIB)
    wait_until(lambda: server.metric("vectron_disk_free_bytes") > RESERVE)
    assert model.write()[0] == 507
    ballast.leave_free(RESERVE + 12 * MIB)
    repeat_until_status(model.write, 200)
    model.check()


def test_compaction_frees_space_without_needing_space_for_a_full_copy(small_disk, make_server):
    server = make_server("--disk-reserve-bytes", "64MiB", data_dir=small_disk / "data").start()
    count, dimension = 3000, 4096  # 47 MiB
    config = {
        "vectors": {"size": dimension, "distance": "Euclid"},
        "hnsw_config": {"m": 4, "ef_construct": 8},
    }
    assert server.http("PUT", "/collections/c", config)[0] == 200
    zeros = [0] * (dimension - 1)
    for first in range(0, count, 100):
        points = [{"id": i, "vector": [i + 0.5, *zeros]} for i in range(first, first + 100)]
        upsert = functools.partial(server.http, "PUT", "/collections/c/points", {"points": points})
        repeat_until_status(upsert, 200)
    server.admin("compact", "--collection", "c")
    Ballast(small_disk).leave_free(36 * MIB)

    every_tenth = {"points": list(range(0, count, 10))}
    assert server.http("POST", "/collections/c/points/delete", every_tenth)[0] == 200
    server.admin("compact", "--collection", "c")
    assert free_bytes(small_disk) > 40 * MIB
    server.kill9()
    server.start()
    assert server.http("POST", "/collections/c/points/count", {})[1]["result"]["count"] == 2700


@pytest.mark.parametrize("available_bytes", [RESERVE // 2, RESERVE // 8, 0])
def test_server_restarted_on_a_full_disk_serves_reads(small_disk_server, available_bytes):
    server, model, ballast = small_disk_server
    for stop in (server.kill9, server.stop):
        model.write()
        ballast.leave_free(available_bytes) if available_bytes > 0 else ballast.fill_disk()
        repeat_until_status(model.write, 507)
        stop()
        server.start(30)
        model.check()
        code, body = model.write()
        assert code == 507, body
        ballast.path.unlink()
        repeat_until_status(model.write, 200)
        model.check()


def test_completely_full_disk_loses_nothing_and_allows_drops(small_disk_server):
    server, model, ballast = small_disk_server
    ballast.fill_disk()
    assert free_bytes(ballast.directory) < MIB
    repeat_until_status(model.write, 507)
    model.check()
    ballast.fill_disk()
    assert server.http("DELETE", "/collections/other")[0] == 200
    ballast.fill_disk()
    server.kill9()
    server.start(30)
    model.check()
    assert server.http("GET", "/collections/other")[0] == 404
    ballast.path.unlink()
    repeat_until_status(model.write, 200)
    repeat_until_status(lambda: model.create("other"), 200)
    server.kill9()
    server.start()
    model.check()


def test_running_out_of_space_mid_write_loses_nothing(small_disk, make_server):
    """With --disk-reserve-bytes 0, the Raft log and RocksDB run out of space during a write."""
    server = make_server("--disk-reserve-bytes", "0", data_dir=small_disk / "data").start()
    model = Model(server)
    assert model.create()[0] == 200
    assert model.write()[0] == 200
    ballast = Ballast(small_disk)
    ballast.leave_free(2 * MIB)
    rejected = None
    for _ in range(200):
        code, body = model.server.http(
            "PUT",
            "/collections/c/points?timeout=2",
            {
                "points": [
                    {"id": 10**6, "vector": model.vector(10**6), "payload": {"pad": "x" * 100_000}}
                ]
            },
        )
        if code != 200:
            rejected = (code, body)
            break
    assert rejected is not None and rejected[0] in (504, 507), rejected
    assert server.http("POST", "/collections/c/points/count", {})[0] == 200
    ballast.path.unlink()
    repeat_until_status(model.write, 200)
    body = server.http("GET", f"/collections/c/points/{10**6}")[1]
    assert body["result"]["vector"] == model.vector(10**6)
    model.points[10**6] = {"pad": "x" * 100_000}
    model.check()
    server.kill9()
    server.start()
    model.check()


def test_new_server_starts_on_a_full_disk_and_explains_rejections(small_disk, make_server):
    Ballast(small_disk).leave_free(RESERVE - 16 * MIB)
    server = make_server("--disk-reserve-bytes", "64MiB", data_dir=small_disk / "data").start(30)
    code, body = Model(server).create()
    assert code == 507 and "--disk-reserve-bytes" in body["status"]["error"], body
