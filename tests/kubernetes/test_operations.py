"""Planned operations on a real Kubernetes cluster must not fail requests or lose writes.

Run with `make test-kubernetes`.
"""

import contextlib
import operator
import os
import secrets
import time

import pytest
from release import POINTS, Client, Load, Release, run, wait_for

from vectron_tools import ROOT, local_minio


@contextlib.contextmanager
def installed_release(name, values, secrets_by_name=None):
    """Yields a Helm release in a new namespace.

    Afterwards, saves the pods' logs to build/kubernetes/`name`.log and deletes the namespace.
    """
    release = Release(f"vectron-test-{secrets.token_hex(3)}")
    repository, _, tag = os.environ["VECTRON_IMAGE"].rpartition(":")
    release.kubectl("create", "namespace", release.namespace)
    try:
        release.kubectl(
            "label", "namespace", release.namespace, "pod-security.kubernetes.io/enforce=restricted"
        )
        for secret, data in (secrets_by_name or {}).items():
            literals = (f"--from-literal={key}={value}" for key, value in data.items())
            release.kubectl("create", "secret", "generic", secret, *literals)
        begin = time.monotonic()
        release.upgrade(values | {"image.repository": repository, "image.tag": tag})
        print(f"\ninstall {name}: {time.monotonic() - begin:.0f} s", flush=True)
        yield release
    finally:
        log_path = ROOT / f"build/kubernetes/{name}.log"
        with contextlib.suppress(AssertionError), open(log_path, "w", encoding="utf-8") as log:
            log.write(release.kubectl("get", "pods,pvc,events", "--output=wide"))
            log.write(
                release.kubectl(
                    "logs",
                    "--selector=app.kubernetes.io/instance",
                    "--prefix",
                    "--tail=500",
                    "--ignore-errors",
                )
            )
        release.kubectl("delete", "namespace", release.namespace)


def wait_until_reachable(endpoint):
    def is_reachable():
        with contextlib.suppress(OSError):
            return Client(endpoint).call("GET", "/collections")

    wait_for("the Service", is_reachable)


@contextlib.contextmanager
def running_load(release):
    with release.endpoint() as endpoint:
        wait_until_reachable(endpoint)
        Client(endpoint).call(
            "PUT",
            "/collections/test",
            {"vectors": {"size": 2, "distance": "Euclid"}, "shard_number": 6},
        )
        with contextlib.closing(Load(endpoint)) as load:
            yield load


@pytest.fixture(params=["combined", "separate"])
def release(request):
    with installed_release(request.param, {"topology": request.param}) as release:
        yield release


@pytest.fixture
def load(release):
    with running_load(release) as load:
        yield load


def test_planned_operations(release, load):
    # In the "separate" topology, gateways, workers and placement drivers run in different pods. In
    # the "combined" topology, every pod runs all three.
    is_separate = release.values["topology"] == "separate"
    pod_count_key = "worker.replicas" if is_separate else "combined.replicas"
    workers = "vectron-worker" if is_separate else "vectron"
    pods = release.nodes()
    assert len(pods) == (6 if is_separate else 3)
    for pod, node in pods.items():
        assert node["http_address"] == f"{pod}.vectron-peers:6333"
        assert "no such setting" not in release.kubectl("logs", pod)

    def pods_host_shard_replicas(*ordinals):
        nodes = release.nodes()
        hosts = {
            replica["node_id"]
            for shard in release.admin("shards")["shards"]
            for replica in shard["replicas"]
            if replica["state"] == "member"
        }
        return all(nodes[f"{workers}-{ordinal}"]["node_id"] in hosts for ordinal in ordinals)

    with load.expect_no_errors("delete a pod"):
        release.replace_pod(f"{workers}-1")

    with load.expect_no_errors("rolling restart"):
        workloads = release.kubectl("get", "statefulsets,deployments", "--output=name").split()
        release.kubectl("rollout", "restart", *workloads)
        for workload in workloads:
            release.kubectl("rollout", "status", workload)

    with load.expect_no_errors("scale from 3 to 5"):
        names = ["vectron-api-key", "vectron-tls", "vectron-node-tls"]
        secrets_before = [release.get("secret", name)["data"] for name in names]
        release.upgrade({pod_count_key: 5, "gateway.replicas": 3})
        assert [release.get("secret", name)["data"] for name in names] == secrets_before
        wait_for("rebalancing", lambda: pods_host_shard_replicas(3, 4))

    with load.expect_no_errors("scale from 5 to 3"):
        release.upgrade({pod_count_key: 3, "gateway.replicas": 2})
        assert release.nodes().keys() == pods.keys()

    with load.expect_no_errors("refuse to scale below the replication factor"):
        with pytest.raises(AssertionError, match="only 2 would remain"):
            release.upgrade({pod_count_key: 2})
        assert release.get("statefulset", workers)["spec"]["replicas"] == 3

    with load.expect_no_errors("replace every volume"):
        for pod in pods:
            release.kubectl("delete", "pvc", f"data-{pod}", "--wait=false")
            release.replace_pod(pod)
        replaced = release.nodes()
        assert replaced.keys() == pods.keys()
        assert all(replaced[pod]["node_id"] != node["node_id"] for pod, node in pods.items())
        release.admin("verify")

    with load.expect_no_errors("scale up, reusing the volume of a decommissioned node"):
        release.upgrade({pod_count_key: 4})
        wait_for("rebalancing", lambda: pods_host_shard_replicas(3))

    for pod in release.get("pods", "--selector=app.kubernetes.io/name=vectron")["items"]:
        assert pod["status"]["containerStatuses"][0]["restartCount"] == 0, pod["metadata"]["name"]


def new_certificates(directory):
    """Creates a CA and a certificate signed by it. Returns [CA certificate, certificate, key].

    The certificate is valid both for the client-facing ports and for connections between nodes.
    """

    def openssl(*args):
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]
        run("openssl", "req", "-x509", *key, *args)

    file_names = ("ca.crt", "ca.key", "tls.crt", "tls.key")
    paths = ca_cert, ca_key, cert, key = [directory / name for name in file_names]
    usage = "keyUsage=critical,keyCertSign"
    openssl("-subj", "/CN=next CA", "-addext", usage, "-keyout", ca_key, "-out", ca_cert)
    names = "subjectAltName=DNS:node.vectron.internal,DNS:localhost"
    openssl(
        *("-subj", "/CN=next", "-addext", names, "-addext", "basicConstraints=CA:FALSE"),
        *("-CA", ca_cert, "-CAkey", ca_key, "-keyout", key, "-out", cert),
    )
    return [path.read_text() for path in paths if path != ca_key]


def rotate_ca(release, endpoint, directory):
    """Replaces the CA for client TLS and for node-to-node TLS, as the security guide describes."""
    ca_cert, cert, key = new_certificates(directory)
    names = ("vectron-tls", "vectron-node-tls")
    bundle = ca_cert + "".join(release.secret(name, "ca.crt") for name in names)
    if endpoint.tls:
        endpoint.tls.load_verify_locations(cadata=ca_cert)
    pods = list(release.nodes())

    def reload_counts(kinds):
        logs = [release.kubectl("logs", pod) for pod in pods]
        return [log.count(f"loaded the {kind} certificate") for log in logs for kind in kinds]

    def update_secrets(files, *kinds):
        """Writes `files` to both Secrets and waits until every pod has reloaded its certificates.

        `kinds` lists the certificates to wait for: "node", "client" or both.
        """
        before = reload_counts(kinds)
        for name in names:
            release.update_secret(name, files)
        wait_for("a reload", lambda: all(map(operator.gt, reload_counts(kinds), before)))

    update_secrets({"ca.crt": bundle}, "node")
    update_secrets({"tls.crt": cert, "tls.key": key}, "node", "client")
    update_secrets({"ca.crt": ca_cert}, "node")


def all_points(endpoint):
    points, body = {}, {"limit": 1000, "with_vector": True}
    while True:
        page = Client(endpoint).call("POST", f"{POINTS}/scroll", body)
        points |= {point["id"]: point for point in page["points"]}
        if page["next_page_offset"] is None:
            return points
        body["offset"] = page["next_page_offset"]


@pytest.fixture
def bucket(tmp_path):
    """The URL of a bucket on a MinIO server that runs on the only Kubernetes node."""
    if not (os.environ.get("VECTRON_KUBE_ROUTABLE") and local_minio.PROGRAM):
        pytest.skip("needs the local cluster and MinIO")
    addresses = Release("default").get("nodes")["items"][0]["status"]["addresses"]
    host = next(each["address"] for each in addresses if each["type"] == "InternalIP")
    with local_minio.bucket(tmp_path / "minio", host) as url:
        yield url


def test_disaster_recovery_drill(bucket, tmp_path):
    """Backs up under load, rotates the CA, destroys the cluster, and restores on a larger one."""
    keys = local_minio.CREDENTIALS
    values = {
        "backup.url": bucket,
        "backup.existingSecret": "s3",
        "security.tls.serverName": "localhost",
    }

    def backup(release, *args):
        release.kubectl("exec", "service/vectron", "--", "vectron", "backup", *args)

    with installed_release("drill-original", values, {"s3": keys}) as release:
        with running_load(release) as load:
            with load.expect_no_errors("backup"):
                wait_for("writes", lambda: len(load.acknowledged) > 100)
                before_backup = set(load.acknowledged)
                backup(release, "create", "under-load")
            with load.expect_no_errors("rotate the CA"):
                rotate_ca(release, load.endpoint, tmp_path)
            with load.expect_no_errors("reconnect with the new CA"):
                release.replace_pod("vectron-1")
        backup(release, "create", "final")
        with release.endpoint() as endpoint:
            original = all_points(endpoint)
        assert original.keys() == set(load.acknowledged)

    larger_cluster_values = values | {"combined.replicas": 4}
    with (
        installed_release("drill-replacement", larger_cluster_values, {"s3": keys}) as release,
        release.endpoint() as endpoint,
    ):
        wait_until_reachable(endpoint)
        backup(release, "restore", "under-load")
        restored = all_points(endpoint)
        assert before_backup <= restored.keys()
        assert restored == {number: original[number] for number in restored}
        backup(release, "restore", "final", "--replace")
        assert all_points(endpoint) == original
