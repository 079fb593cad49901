"""Backups to a real MinIO: the program in VECTRON_MINIO, or `minio` on PATH."""

import os
import shutil
import subprocess

import httpx
import pytest
from backup_helpers import backup, backup_names, contents, eventually, fill, run_backup

from vectron_tools import local_cluster

MINIO = os.environ.get("VECTRON_MINIO") or shutil.which("minio")
USER, PASSWORD = "backup-user", "correct/horse+battery"
CREDENTIALS = {"AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": PASSWORD}

pytestmark = pytest.mark.skipif(not MINIO, reason="MinIO is not installed; run make test-s3")


@pytest.fixture(scope="module")
def target_flag(tmp_path_factory):
    """Runs MinIO with one bucket, and yields the flag that makes it the default target."""
    directory = tmp_path_factory.mktemp("minio")
    (directory / "data/bucket").mkdir(parents=True)
    address = f"127.0.0.1:{local_cluster.free_ports(1)[0]}"
    env = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "HOME": str(directory)}
    env |= {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "1"}
    command = [MINIO, "server", "--quiet", "--address", address, directory / "data"]
    process = subprocess.Popen(command, env=os.environ | env)

    def is_ready():
        assert process.poll() is None
        try:
            return httpx.get(f"http://{address}/minio/health/cluster").status_code == 200
        except httpx.TransportError:
            return False

    try:
        eventually(is_ready)
        yield f"--backup-target=default=s3://bucket/a/prefix?endpoint=http://{address}"
    finally:
        process.kill()
        process.wait(30)


def test_round_trip_to_a_new_server(make_server, target_flag):
    source = make_server(target_flag, name="source", env=CREDENTIALS).start()
    shoes = fill(source, "shoes", 1000, shard_number=2)
    backup(source, "create", "first")
    assert backup(source, "create", "second")["reused_bytes"] > 0
    backup(source, "delete", "first")
    source.kill9()

    restored = make_server(target_flag, name="restored", env=CREDENTIALS).start()
    assert backup_names(restored) == ["second"]
    backup(restored, "verify", "second")
    backup(restored, "restore", "second")
    backup(restored, "restore", "second", "--as=resharded", "--shards=3")
    assert contents(restored, "shoes") == contents(restored, "resharded") == shoes
    assert "does not exist" in run_backup(restored, "restore", "first").stderr


def test_wrong_credentials_are_reported_but_not_shown(make_server, target_flag):
    env = CREDENTIALS | {"AWS_SECRET_ACCESS_KEY": "wrong-secret"}
    server = make_server(target_flag, env=env).start()
    done = run_backup(server, "list")
    assert done.returncode == 1 and "SignatureDoesNotMatch" in done.stderr
    assert "wrong-secret" not in done.stderr + server.log()
