"""Tests backups to S3: to MinIO ($VECTRON_MINIO or `minio`) if there is one, or else to moto."""

import secrets
import urllib.parse

import boto3
import pytest
from backup_helpers import (
    DOWNLOADED,
    UPLOADED,
    backup,
    backup_names,
    contents,
    fill,
    ok,
    run_backup,
    shifted_clock,
)
from fake_aws import ROLE, mock_bucket

from vectron_tools import local_cluster, local_minio
from vectron_tools.local_minio import CREDENTIALS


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


def test_workers_with_the_target_use_it_and_the_others_are_relayed(binary, tmp_path, target_flag):
    flag = target_flag.replace("/prefix", "/direct").replace("default=", "s3=")
    (tmp_path / "keys").write_text(secrets.token_hex(32))
    flag += f"&key_file={tmp_path}/keys"
    cluster = local_cluster.Cluster(
        binary, tmp_path / "nodes", env=CREDENTIALS, node_args=[[flag], [flag]]
    )
    try:
        first, second, third = cluster.up(3).nodes
        shoes = fill(first, "shoes", 900, shard_number=3, replication_factor=3)
        restore = ("restore", "first", "--as=copy", "--replication-factor=1")
        for metric, command in ((UPLOADED, ("create", "first")), (DOWNLOADED, restore)):
            job = backup(first, *command, "--target=s3")
            [warning] = job["warnings"]
            assert "relaying" in warning and "no backup target" in warning
            assert first.metric(metric) > second.metric(metric) > third.metric(metric) == 0
        assert contents(third, "copy") == shoes
    finally:
        cluster.delete()


@pytest.mark.optional
@pytest.mark.skipif(not local_minio.PROGRAM, reason="moto checks no signature; run make test-s3")
def test_wrong_credentials_fail_without_leaking_the_secret(make_server, target_flag):
    env = CREDENTIALS | {"AWS_SECRET_ACCESS_KEY": "wrong-secret"}
    server = make_server(target_flag, env=env).start()
    completed = run_backup(server, "list")
    assert completed.returncode == 1 and "SignatureDoesNotMatch" in completed.stderr
    assert "wrong-secret" not in completed.stderr + server.log()


def test_encryption_by_the_node_and_by_the_bucket(make_server, target_flag, tmp_path):
    (tmp_path / "key").write_text(secrets.token_hex(32))
    query = f"&key_file={tmp_path}/key&kms_key={local_minio.KMS_KEY}"
    flag = target_flag.replace("/a/prefix", "/encrypted") + query
    server = make_server(flag, env=CREDENTIALS).start()
    fill(server, "shoes", 10)
    # One write becomes one file, which exceeds the size of a part.
    points = [
        {"id": number, "vector": {}, "payload": {"noise": secrets.token_urlsafe(700_000)}}
        for number in range(100, 125)
    ]
    ok(server, "PUT", "/collections/shoes/points", {"points": points})
    backup(server, "create", "first")
    assert backup(server, "create", "second")["reused_bytes"] > 0
    backup(server, "restore", "second", "--as=copy")
    assert contents(server, "copy") == contents(server, "shoes")

    endpoint = urllib.parse.parse_qs(flag.partition("?")[2])["endpoint"][0]
    keys = {name.lower(): value for name, value in CREDENTIALS.items()}
    s3 = boto3.client("s3", "us-east-1", endpoint_url=endpoint, **keys)
    objects = s3.list_objects_v2(Bucket="bucket", Prefix="encrypted/")["Contents"]
    assert max(each["Size"] for each in objects) > 16 << 20
    for each in objects:
        stored = s3.get_object(Bucket="bucket", Key=each["Key"])
        assert stored["SSEKMSKeyId"].endswith(local_minio.KMS_KEY)
        assert stored["Body"].read()[:8] in (b"", b"VTRNENC1")


@pytest.mark.optional
@pytest.mark.skipif(not local_minio.PROGRAM, reason="moto checks no signature; run make test-s3")
def test_a_role_from_the_sts_of_minio_with_a_wrong_clock(make_server, target_flag, tmp_path):
    keys = "".join(f"{name.lower()} = {value}\n" for name, value in CREDENTIALS.items())
    config = f"[default]\nrole_arn = {ROLE}\nsource_profile = user\n[profile user]\n{keys}"
    (tmp_path / "config").write_text(config)
    flag, _, endpoint = target_flag.replace("/a/prefix", "/role").partition("?endpoint=")
    env = {"AWS_CONFIG_FILE": f"{tmp_path}/config", "AWS_ENDPOINT_URL": endpoint}
    server = make_server(flag, env=env | shifted_clock(2)).start()
    shoes = fill(server, "shoes", 10)
    backup(server, "create", "first")
    backup(server, "restore", "first", "--as=copy")
    assert contents(server, "copy") == shoes
