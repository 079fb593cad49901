"""Backs up a TLS cluster under load, rotates its CA, destroys it, and restores the backups."""

import pytest
from tls_support import POINTS, call, create_collection, expect_no_errors, point, rotate_ca

from vectron_tools import local_minio
from vectron_tools.credentials import Credentials

INITIAL_COUNT = 1_000


@pytest.fixture
def target_url(tmp_path):
    """A bucket in MinIO if that is installed, and otherwise a directory."""
    if not local_minio.PROGRAM:
        yield tmp_path / "backups"
        return
    with local_minio.bucket(tmp_path / "minio") as url:
        yield url


def all_points(server):
    body = {"limit": 10_000, "with_payload": True, "with_vector": True}
    page = call(server, "POST", f"{POINTS}/scroll", body)
    assert page["next_page_offset"] is None
    return {each["id"]: each for each in page["points"]}


def test_disaster_recovery_drill(binary, run, start_cluster, target_url, tmp_path):
    def backup(node, *args):
        completed = run("backup", *args, "--url", node.http_url, env=node.env, timeout_s=120)
        assert completed.returncode == 0, completed.stdout + completed.stderr

    target = f"--backup-target=default={target_url}"
    cluster, credentials = start_cluster("original", 3, target, env=local_minio.CREDENTIALS)
    nodes = cluster.nodes
    create_collection(nodes[0], shard_number=3, replication_factor=3)
    call(nodes[0], "PUT", POINTS, {"points": [point(i) for i in range(INITIAL_COUNT)]})

    with expect_no_errors(nodes, first_id=INITIAL_COUNT) as acknowledged:
        before_backup = {*range(INITIAL_COUNT), *acknowledged}
        backup(nodes[0], "create", "under-load")
        rotate_ca(nodes, credentials, Credentials(binary, tmp_path / "next"))
    backup(nodes[1], "create", "final")
    original = all_points(nodes[2])
    assert original.keys() == {*range(INITIAL_COUNT), *acknowledged}
    cluster.delete()

    cluster, _ = start_cluster("replacement", 2, target, env=local_minio.CREDENTIALS)
    first, second = cluster.nodes
    backup(first, "restore", "under-load", "--replication-factor=2")
    restored = all_points(second)
    assert before_backup <= restored.keys() < original.keys()
    assert restored == {number: original[number] for number in restored}
    backup(second, "restore", "final", "--replication-factor=2", "--replace")
    assert all_points(first) == original
