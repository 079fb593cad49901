"""Runs MinIO for tests. The executable is $VECTRON_MINIO if set, otherwise `minio` on PATH."""

import base64
import contextlib
import http.client
import os
import shutil
import subprocess

from vectron_tools import local_cluster, vectron_process
from vectron_tools.polling import wait_until

PROGRAM = os.environ.get("VECTRON_MINIO") or shutil.which("minio")
USER, PASSWORD = "backup-user", "correct/horse+battery"
CREDENTIALS = {"AWS_ACCESS_KEY_ID": USER, "AWS_SECRET_ACCESS_KEY": PASSWORD}
KMS_KEY = "backup-key"  # for the parameter kms_key


def _is_ready(address):
    with contextlib.closing(http.client.HTTPConnection(address, timeout=5)) as connection:
        try:
            connection.request("GET", "/minio/health/cluster")
            return connection.getresponse().status == 200
        except OSError:
            return False


@contextlib.contextmanager
def bucket(directory, host="127.0.0.1"):
    """Runs MinIO with one bucket, and yields the bucket's URL for use with --backup-target.

    To access the bucket, a Vectron server needs the variables in CREDENTIALS in its environment.
    """
    (directory / "data/bucket").mkdir(parents=True)
    address = f"{host}:{local_cluster.free_ports(1)[0]}"
    env = {"MINIO_ROOT_USER": USER, "MINIO_ROOT_PASSWORD": PASSWORD, "HOME": str(directory)}
    env |= {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "1"}
    env["MINIO_KMS_SECRET_KEY"] = f"{KMS_KEY}:{base64.b64encode(os.urandom(32)).decode()}"
    command = [PROGRAM, "server", "--quiet", "--address", address, directory / "data"]
    process = subprocess.Popen(command, env=os.environ | env)
    try:
        wait_until(lambda: process.poll() is not None or _is_ready(address), "MinIO", timeout_s=120)
        if process.poll() is not None:
            raise vectron_process.ServerFailed("MinIO did not start")
        yield f"s3://bucket/a/prefix?endpoint=http://{address}"
    finally:
        process.kill()
        process.wait(30)
