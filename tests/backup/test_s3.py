"""Tests backups to S3: to MinIO ($VECTRON_MINIO or `minio`) if there is one, or else to moto."""

import contextlib
import urllib.request

import pytest
from backup_helpers import backup, backup_names, contents, fill, run_backup

from vectron_tools import local_minio
from vectron_tools.local_minio import CREDENTIALS


@contextlib.contextmanager
def mock_bucket():
    from moto.server import ThreadedMotoServer  # Slow to import.

    server = ThreadedMotoServer("127.0.0.1", port=0, verbose=False)
    server.start()
    try:
        endpoint = "http://{}:{}".format(*server.get_host_and_port())
        urllib.request.urlopen(urllib.request.Request(f"{endpoint}/bucket", method="PUT")).close()
        yield f"s3://bucket/a/prefix?endpoint={endpoint}"
    finally:
        server.stop()


@pytest.fixture(scope="module")
def target_flag(tmp_path_factory):
    """The server flag that makes a bucket the default backup target."""
    directory = tmp_path_factory.mktemp("minio")
    with local_minio.bucket(directory) if local_minio.PROGRAM else mock_bucket() as url:
        yield f"--backup-target=default={url}"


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


@pytest.mark.optional
@pytest.mark.skipif(not local_minio.PROGRAM, reason="moto checks no signature; run make test-s3")
def test_wrong_credentials_fail_without_leaking_the_secret(make_server, target_flag):
    env = CREDENTIALS | {"AWS_SECRET_ACCESS_KEY": "wrong-secret"}
    server = make_server(target_flag, env=env).start()
    completed = run_backup(server, "list")
    assert completed.returncode == 1 and "SignatureDoesNotMatch" in completed.stderr
    assert "wrong-secret" not in completed.stderr + server.log()
