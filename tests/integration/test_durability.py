"""Acknowledged writes survive restarts and kill -9, and corruption is detected."""

import json
import os
import random
import threading

from vectron_tools.polling import wait_until

COLLECTION = "bench"


def verify(server, vectors, log):
    result = server.bench(
        "verify",
        "--input",
        vectors.base,
        "--ack-log",
        log,
        "--payload",
        "--quiet",
        "--searches",
        50,
    )
    assert result["ok"] is True
    return result


def ingest(server, vectors, log, *args, **kwargs):
    return server.run_bench(
        "ingest",
        "--input",
        vectors.base,
        "--payload",
        "--ack-log",
        log,
        "--quiet",
        "--stop-on-error",
        *args,
        **kwargs,
    )


def exact_results(server, vectors, path):
    server.bench("search", "--queries", vectors.queries, "--exact", "--dump", path, "--quiet")
    return path.read_text()


def test_data_survives_a_restart_and_a_crash(server, vectors, tmp_path):
    log = tmp_path / "acks"
    ingest(server, vectors, log, "--create", "--wait-indexed")
    before = exact_results(server, vectors, tmp_path / "before")
    collections = server.http("GET", "/collections")[1]["result"]
    server.restart()
    assert server.http("GET", "/collections")[1]["result"] == collections
    assert exact_results(server, vectors, tmp_path / "stopped") == before
    server.kill9()
    server.start()
    assert verify(server, vectors, log)["points"] == len(vectors.rows)
    assert exact_results(server, vectors, tmp_path / "killed") == before


def test_kill_9_during_ingestion_loses_nothing(server, vectors, tmp_path):
    log = tmp_path / "acks"
    ingest(server, vectors, log, "--create", "--rows", 100)
    rng = random.Random(20240607)
    first, acknowledged = 100, 100
    for _ in range(4):
        rows = 1400
        timer = threading.Timer(rng.uniform(0.02, 0.25), server.kill9)
        timer.start()
        ingest(
            server,
            vectors,
            log,
            "--first-row",
            first,
            "--rows",
            rows,
            "--batch",
            20,
            "--clients",
            4,
            check=False,
        )
        timer.join()
        server.kill9()
        server.start()
        result = verify(server, vectors, log)
        assert result["acknowledged"] >= acknowledged
        acknowledged = result["acknowledged"]
        first += rows
    # The database still accepts writes.
    code, body = server.http(
        "PUT",
        f"/collections/{COLLECTION}/points",
        {"points": [{"id": 0, "vector": vectors.rows[1]}]},
    )
    assert code == 200, body


def test_write_retried_across_a_restart_is_applied_once(server, vectors, tmp_path):
    server.args += ["--grpc-listen", server.grpc_address]
    server.restart()
    log = tmp_path / "acks"
    ingest(server, vectors, log, "--create", "--rows", 1)

    def crash():
        # Crash early in the ingestion, but after some writes were acknowledged.
        wait_until(lambda: len(log.read_text().splitlines()) >= 20, interval_s=0.002)
        server.kill9()
        server.start()

    crasher = threading.Thread(target=crash)
    crasher.start()
    completed = ingest(
        server,
        vectors,
        log,
        "--batch",
        10,
        "--clients",
        2,
        "--rate",
        4000,
        "--retry-seconds",
        30,
        check=False,
    )
    crasher.join()
    result = json.loads(completed.stdout)
    assert completed.returncode == 0, completed.stderr
    assert result["acked_points"] == len(vectors.rows) and result["retries"] > 0
    assert verify(server, vectors, log)["points"] == len(vectors.rows)


def largest_file(directory, *patterns):
    files = [path for pattern in patterns for path in directory.rglob(pattern)]
    assert files, f"no {patterns} below {directory}: {[str(p) for p in directory.rglob('*')]}"
    return max(files, key=lambda path: path.stat().st_size)


def flip_bytes(path, offset, count=16):
    with open(path, "r+b") as file:
        file.seek(offset)
        flipped = bytes(byte ^ 0xFF for byte in file.read(count))
        assert flipped, f"{path} has nothing at {offset}"
        file.seek(offset)
        file.write(flipped)


def assert_startup_fails(server, *parts):
    """Asserts that startup fails with exit code 4 and an error that contains `parts`."""
    before = len(server.log())
    server.spawn()
    assert server.wait_exit(60) == 4, server.log()[before:]
    output = server.log()[before:]
    for part in parts:
        assert part in output, output


def assert_shard_fails(server, *parts):
    """Starts the server, and asserts that queries fail with an error that contains `parts`."""
    code, body = server.start().http("POST", f"/collections/{COLLECTION}/points/count", {})
    assert code == 500 and all(part in body["status"]["error"] for part in parts), body


def test_corrupt_log_prevents_startup(server, vectors, tmp_path):
    ingest(server, vectors, tmp_path / "acks", "--create", "--rows", 3000, "--batch", 100)
    server.kill9()
    log = largest_file(server.data_dir / "raft", "*.log")
    flip_bytes(log, log.stat().st_size // 2)
    assert_startup_fails(server, str(server.data_dir / "raft"))


def test_truncated_store_file_fails_only_its_collection(server, vectors, tmp_path):
    ingest(server, vectors, tmp_path / "acks", "--create", "--wait-indexed")
    settings = {"vectors": {"size": 2, "distance": "Dot"}}
    points = {"points": [{"id": 1, "vector": [1, 2]}]}
    assert server.http("PUT", "/collections/other", settings)[0] == 200
    assert server.client("admin", "status", "--check", check=False).returncode == 0
    assert server.stop() == 0
    table = largest_file(server.data_dir / "shards", "*.sst", "*.blob")
    os.truncate(table, table.stat().st_size - 1)
    assert_shard_fails(server, str(table))
    assert server.http("PUT", "/collections/other/points", points)[0] == 200
    assert server.http("GET", "/collections/other/points/1")[0] == 200
    assert server.client("admin", "status", check=False).returncode == 0
    checked = server.client("admin", "status", "--check", check=False)
    assert checked.returncode == 1 and f"of '{COLLECTION}'" in checked.stderr, checked.stderr

    code, body = server.http("DELETE", f"/collections/{COLLECTION}")
    assert code == 200 and body["result"] is True, body
    server.call("POST", f"/collections/{COLLECTION}/purge", {})
    wait_until(lambda: not table.exists())
    assert server.http("PUT", f"/collections/{COLLECTION}", settings)[0] == 200
    assert server.http("PUT", f"/collections/{COLLECTION}/points", points)[0] == 200


def test_store_corruption_found_after_startup_fails_the_shard(server, vectors, tmp_path):
    """Startup does not read payloads, so the background scrub detects the corruption."""
    ingest(server, vectors, tmp_path / "acks", "--create", "--wait-indexed")
    # This payload takes up most of the largest blob file.
    body = {"points": [0], "payload": {"noise": random.Random(1).randbytes(400_000).hex()}}
    assert server.http("POST", f"/collections/{COLLECTION}/points/payload", body)[0] == 200
    assert server.stop() == 0
    table = largest_file(server.data_dir / "shards", "*.blob")
    flip_bytes(table, table.stat().st_size // 2)
    server.start()
    query = {"query": vectors.rows[1], "limit": 1}
    path = f"/collections/{COLLECTION}/points/query"
    wait_until(lambda: server.http("POST", path, query)[0] != 200, "the scrub", interval_s=0.1)
    code, body = server.http("POST", path, query)
    assert code == 500, body
    output = json.dumps(body)
    assert str(table) in output and "offset" in output, output
    wait_until(lambda: "vectron_worker_shards_failed 1" in server.http("GET", "/metrics")[1])
    code, body = server.http("GET", f"/collections/{COLLECTION}")
    assert code == 200 and body["result"]["status"] == "red", body
    assert str(table) in body["result"]["optimizer_status"]["error"]
    wait_until(lambda: "cannot serve" in server.client("admin", "status").stdout, interval_s=0.1)
    assert str(table) in server.client("admin", "status").stdout
    server.kill9()
    # After corruption has been found, every startup verifies all of the shard's files, until one
    # verification succeeds.
    assert_shard_fails(server, str(table), "offset")
    assert server.stop() == 0
    flip_bytes(table, table.stat().st_size // 2)  # flipping the same bytes again repairs the file
    server.start()
    assert server.http("POST", f"/collections/{COLLECTION}/points/query", query)[0] == 200


def test_corrupt_catalog_prevents_startup(server, vectors, tmp_path):
    ingest(server, vectors, tmp_path / "acks", "--create", "--rows", 10)
    assert server.stop() == 0
    state = largest_file(server.data_dir / "placement", "*")
    flip_bytes(state, state.stat().st_size // 2, 4)
    assert_startup_fails(server, str(server.data_dir / "placement"))
