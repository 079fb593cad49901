"""Tests vectron-bench and the `admin` and `version` commands against a real server."""

import json
import re
import signal
import subprocess

import pytest

from vectron_tools import vectron_process


@pytest.fixture(scope="module")
def run_bench(binary):
    """run_bench(*args) runs `vectron-bench ARGS` to completion and returns the CompletedProcess."""

    def call(*args):
        command = [vectron_process.bench_binary(binary), *map(str, args)]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)

    return call


@pytest.fixture(scope="module")
def graph_server(binary, tmp_path_factory):
    """A running server that searches the graphs even of small collections."""
    directory, env = tmp_path_factory.mktemp("graph"), vectron_process.SMALL_THRESHOLDS
    flags = ["--memory-limit-bytes=4GiB"]
    with vectron_process.Server(
        binary, directory / "data", directory / "log", flags, env
    ) as server:
        yield server.start()


@pytest.fixture(scope="module")
def loaded_server(graph_server, vectors, tmp_path_factory):
    """Loads the collection `small`. Returns (server, ground truth file, output of `ingest`)."""
    truth = tmp_path_factory.mktemp("truth") / "truth.ivecs"
    subprocess.run(
        [
            vectron_process.bench_binary(graph_server.binary),
            "groundtruth",
            "--base",
            vectors.base,
            "--queries",
            vectors.queries,
            "--k",
            "10",
            "--out",
            truth,
            "--quiet",
        ],
        check=True,
        timeout=120,
    )
    result = graph_server.bench(
        "ingest",
        "--create",
        "--collection",
        "small",
        "--input",
        vectors.base,
        "--batch",
        500,
        "--clients",
        4,
        "--m",
        12,
        "--ef-construction",
        100,
        "--shards",
        2,
        "--wait-indexed",
        "--quiet",
    )
    return graph_server, truth, result


def test_unknown_command_is_reported(run):
    for arguments in (["foo"], ["foo", "--help"]):
        completed = run(*arguments)
        assert (
            completed.returncode == 2
            and "'foo'" in completed.stderr
            and "serve" in completed.stderr
        ), completed
    assert run("--help").returncode == 0
    assert run().returncode == 2


def test_ingest_reports_counts_and_latency(loaded_server, vectors):
    _, _, result = loaded_server
    assert result["points"] == result["acked_points"] == result["point_count"] == len(vectors.rows)
    assert result["dimension"] == vectors.dimension
    assert result["batches"]["ok"] == 12 and result["batches"]["failed"] == 0
    assert 0 < result["acked_seconds"] <= result["indexed_seconds"]
    latency = result["batches"]["latency_ms"]
    assert 0 < latency["p50"] <= latency["p95"] <= latency["p99"] <= latency["max"]


def test_search_measures_recall_and_finds_the_ef_for_a_target(loaded_server, vectors):
    server, truth, _ = loaded_server
    common = [
        "search",
        "--collection",
        "small",
        "--queries",
        vectors.queries,
        "--groundtruth",
        truth,
        "--quiet",
    ]
    exact = server.bench(*common, "--exact")["runs"][0]
    assert exact["recall_at_10"] == 1.0
    target = server.bench(*common, "--target-recall", 0.95, "--server-pid", server.pid)["runs"][0]
    assert target["recall_at_10"] >= 0.95 and target["ef"] >= 10
    assert target["server_cpu_us_per_op"] >= 0
    sweep = server.bench(*common, "--ef-sweep", "10,200")["runs"]
    assert [run["ef"] for run in sweep] == [10, 200]
    assert sweep[0]["recall_at_10"] <= sweep[1]["recall_at_10"]
    for ef in (10, target["ef"], 200):
        assert server.plans("small", query=vectors.rows[0], params={"hnsw_ef": ef}) == {"hnsw"}


def test_bench_and_admin_support_manhattan_distance(run_bench, server, vectors, tmp_path):
    truth = tmp_path / "truth.ivecs"
    completed = run_bench(
        "groundtruth",
        "--base",
        vectors.base,
        "--queries",
        vectors.queries,
        "--k",
        10,
        "--metric",
        "manhattan",
        "--out",
        truth,
        "--quiet",
    )
    assert completed.returncode == 0, completed.stderr
    server.bench(
        "ingest",
        "--create",
        "--collection",
        "l1",
        "--metric",
        "manhattan",
        "--input",
        vectors.base,
        "--quiet",
    )
    (collection,) = server.admin("collections")["collections"]
    assert collection["vectors"][0]["metric"] == "manhattan"
    result = server.bench(
        "search",
        "--collection",
        "l1",
        "--queries",
        vectors.queries,
        "--groundtruth",
        truth,
        "--exact",
        "--quiet",
    )
    # The server sums in single precision, which may reorder near ties.
    assert result["runs"][0]["recall_at_10"] >= 0.99


def test_search_supports_open_loop_load(loaded_server, vectors):
    server, _, _ = loaded_server
    run = server.bench(
        "search",
        "--collection",
        "small",
        "--queries",
        vectors.queries,
        "--rate",
        200,
        "--duration",
        1,
        "--clients",
        8,
        "--quiet",
    )["runs"][0]
    assert run["ok"] == 200 and run["failed"] == 0
    assert 0.9 < run["seconds"] < 3
    assert run["target_per_second"] == 200


def test_search_counts_errors_by_code_and_fails(loaded_server, vectors):
    server, _, _ = loaded_server
    completed = server.run_bench(
        "search",
        "--collection",
        "nowhere",
        "--queries",
        vectors.queries,
        "--quiet",
        check=False,
    )
    assert completed.returncode == 1
    errors = json.loads(completed.stdout)["runs"][0]["errors"]
    assert errors["COLLECTION_NOT_FOUND"]["count"] == 100
    assert "nowhere" in completed.stderr


def test_ingest_reports_server_errors(loaded_server, vectors, tmp_path):
    server, _, _ = loaded_server
    completed = server.run_bench(
        "ingest",
        "--create",
        "--collection",
        "small",
        "--input",
        vectors.base,
        "--quiet",
        check=False,
    )
    assert completed.returncode == 1 and "small" in completed.stderr and "exist" in completed.stderr
    wrong = tmp_path / "wrong.fvecs"
    wrong.write_bytes(bytes([1, 0, 0, 0]) + bytes(4))
    completed = server.run_bench(
        "ingest", "--collection", "small", "--input", wrong, "--quiet", check=False
    )
    assert completed.returncode == 1
    assert json.loads(completed.stdout)["batches"]["errors"]["INVALID_ARGUMENT"]["count"] == 1
    assert "dimension" in completed.stderr


@pytest.mark.parametrize(
    "content, message",
    [
        (b"", "no record"),
        (b"\x02\0\0\0" + bytes(7), "truncated"),
        (b"\x01\0\0\0" + bytes(4) + b"\x02\0\0\0" + bytes(8), "truncated|components"),
    ],
)
def test_malformed_input_files_are_rejected_before_sending(run_bench, tmp_path, content, message):
    path = tmp_path / "bad.fvecs"
    path.write_bytes(content)
    completed = run_bench("ingest", "--input", path)
    assert completed.returncode == 2
    assert str(path) in completed.stderr and re.search(message, completed.stderr)


def test_admin_shows_the_cluster_and_its_collections(loaded_server, vectors):
    server, _, _ = loaded_server
    status = json.loads(server.client("admin", "status", "--json").stdout)
    assert len(status["workers"]) == 1
    worker = status["workers"][0]
    assert worker["alive"] is True and worker["state"] == "up"
    assert status["placement_leader_node_id"] == worker["node_id"]
    assert len(worker["replicas"]) == 2 and all(r["leader"] for r in worker["replicas"])

    collections = json.loads(server.client("admin", "collections", "--json").stdout)["collections"]
    (small,) = [c for c in collections if c["name"] == "small"]
    assert small["points"] == small["indexed_vectors"] == len(vectors.rows)
    assert small["pending_vectors"] == 0 and small["shards"] == 2
    assert (
        small["vectors"][0] | {"dimension": 32, "metric": "l2", "m": 12, "ef_construction": 100}
        == small["vectors"][0]
    )

    text = server.client("admin", "collections").stdout
    assert re.search(r"^small +32 l2 +2 +6000 +6000 +0 ", text, re.M), text
    assert re.search(r"^NODE +STATE", server.client("admin", "status").stdout, re.M)


def test_admin_shows_every_replica_of_a_shard(loaded_server, vectors):
    server, _, _ = loaded_server
    shards = json.loads(server.client("admin", "shards", "--collection", "small", "--json").stdout)
    assert len(shards["shards"]) == 2
    for shard in shards["shards"]:
        assert (
            shard["condition"] == "healthy" and shard["leader_node_id"] == 1 and shard["term"] > 0
        )
        (replica,) = shard["replicas"]
        assert replica["leader"] and replica["live"] and replica["lag"] == 0
    assert sum(s["replicas"][0]["points"] for s in shards["shards"]) == len(vectors.rows)
    assert re.search(r"^SHARD +COLLECTION", server.client("admin", "shards").stdout, re.M)
    unknown = server.client("admin", "shards", "--collection", "nowhere", check=False)
    assert unknown.returncode == 2 and "nowhere" in unknown.stderr

    # The Qdrant-compatible REST endpoints.
    cluster = server.http("GET", "/cluster")[1]["result"]
    # The server disables clustering if its default node-to-node port is already in use.
    assert cluster == {"status": "disabled"} or list(cluster["peers"]) == [str(cluster["peer_id"])]
    local = server.http("GET", "/collections/small/cluster")[1]["result"]["local_shards"]
    assert [shard["state"] for shard in local] == ["Active", "Active"]


def test_invalid_admin_commands_are_rejected(loaded_server):
    server, _, _ = loaded_server
    for arguments, message in [
        (["drain", "--node", 9], "node 9 does not exist"),
        (["move", "--shard", 99, "--from", 1, "--to", 2], "shard 99 does not exist"),
        (["move", "--shard", 16, "--from", 1, "--to", 1], "both"),
        (["remove-worker", "--node", 1], "drain it first"),
        (["remove-placement", "--node", 1], "last member"),
        (["replication", "--collection", "small", "--factor", 8], "8"),
        (["drain", "--node", 0], "'0' is not a valid id"),
        (["drain", "--node", 10**24], "is not a valid id"),
        (["drain"], "--node"),
        (["bogus"], "unknown command 'bogus'; available commands: status"),
    ]:
        completed = server.client("admin", *arguments, check=False)
        assert completed.returncode == 2 and message in completed.stderr, completed


def test_interrupted_drain_continues_in_the_background(server):
    server.http("PUT", "/collections/c", {"vectors": {"size": 2, "distance": "Dot"}})
    # The drain cannot finish, because no other node can take the replicas.
    command = [str(server.binary), "admin", "drain", "--node", "1", "--server", server.grpc_address]
    drain = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    assert "cannot move its replica off node 1" in drain.stderr.readline()
    drain.send_signal(signal.SIGINT)
    assert "continues in the background" in drain.communicate(timeout=30)[1]
    assert drain.returncode == 130
    status = json.loads(server.client("admin", "status", "--json").stdout)
    assert status["workers"][0]["state"] == "draining"
    assert status["shards"][0]["condition"] == "waiting"
    server.client("admin", "undrain", "--node", 1)
    assert (
        json.loads(server.client("admin", "status", "--json").stdout)["workers"][0]["state"] == "up"
    )
    started = server.client("admin", "replication", "--collection", "c", "--factor", 3, "--no-wait")
    assert "Operation started" in started.stdout
    assert "2 more workers are needed" in server.client("admin", "status").stdout


def test_admin_reports_an_unreachable_server(run):
    completed = run("admin", "status", "--server", "127.0.0.1:1", "--timeout", "0.5")
    assert completed.returncode == 1 and "127.0.0.1:1" in completed.stderr


def test_version_describes_the_build(run):
    text = run("version")
    assert text.returncode == 0 and re.match(r"vectron \d+\.\d+\.\d+\nrevision \S+\n", text.stdout)
    as_json = json.loads(run("version", "--json").stdout)
    assert as_json["version"] in text.stdout and as_json["vector_instructions"]


def test_version_reports_the_simd_instruction_set_in_use(run):
    completed = run("version", "--json", env={"VECTRON_ISA": "scalar"})
    assert json.loads(completed.stdout)["vector_instructions"] == "scalar"


def test_verify_detects_missing_changed_and_unexpected_points(server, vectors, tmp_path):
    log = tmp_path / "acks"
    server.bench(
        "ingest",
        "--create",
        "--input",
        vectors.base,
        "--rows",
        1000,
        "--payload",
        "--ack-log",
        log,
        "--quiet",
    )
    verify = ["verify", "--input", vectors.base, "--ack-log", log, "--payload", "--quiet"]
    assert server.bench(*verify)["ok"] is True

    # Add an unexpected point, delete one, and change the payload of another.
    row = {"vector": vectors.rows[0]}
    points = "/collections/bench/points"
    assert server.http("PUT", points, {"points": [row | {"id": 5000}]})[0] == 200
    assert server.http("POST", points + "/delete", {"points": [17]})[0] == 200
    assert (
        server.http("PUT", points, {"points": [{"id": 18, "vector": vectors.rows[18]}]})[0] == 200
    )
    completed = server.run_bench(*verify, check=False)
    assert completed.returncode == 4
    found = json.loads(completed.stdout)
    assert (found["ok"], found["never_sent"], found["missing"], found["wrong_payload"]) == (
        False,
        1,
        1,
        1,
    )


def test_startup_failure_is_reported(make_server, tmp_path):
    server = make_server("--data-dir", str(tmp_path / "a-file" / "data"))
    (tmp_path / "a-file").write_text("not a directory")
    with pytest.raises(vectron_process.ServerFailed, match="a-file"):
        server.start()


def test_commands_find_their_server_in_the_environment(run, shared_server):
    rest, grpc = (
        {"VECTRON_URL": shared_server.http_url},
        {"VECTRON_GRPC": shared_server.grpc_address},
    )
    assert run("admin", "status", env=grpc).returncode == 0
    assert run("admin", "status", "--server", shared_server.grpc_address, env=rest).returncode == 0
    # The default port of the other protocol may belong to another server.
    assert "needs --server or VECTRON_GRPC" in run("admin", "status", env=rest).stderr
    assert "needs --url or VECTRON_URL" in run("backup", "list", env=grpc).stderr
    result = run(
        "admin", "status", "--timeout", "0.1", env={"VECTRON_URL": "http://127.9.9.9:6333/"}
    )
    assert "127.9.9.9:6334" in result.stderr
