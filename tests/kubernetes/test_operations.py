"""Planned operations on a real cluster fail no request and lose no write: make test-kubernetes."""

import contextlib
import os
import secrets
import time

import pytest
from release import Client, Load, Release, wait_for

from vectron_tools import ROOT


@pytest.fixture(params=["combined", "separate"])
def release(request):
    release = Release(f"vectron-test-{secrets.token_hex(3)}")
    repository, _, tag = os.environ["VECTRON_IMAGE"].rpartition(":")
    release.kubectl("create", "namespace", release.namespace)
    try:
        release.kubectl(
            "label", "namespace", release.namespace, "pod-security.kubernetes.io/enforce=restricted"
        )
        begin = time.monotonic()
        release.upgrade(
            {"topology": request.param, "image.repository": repository, "image.tag": tag}
        )
        print(f"\ninstall {request.param}: {time.monotonic() - begin:.0f} s", flush=True)
        yield release
    finally:
        log_path = ROOT / f"build/kubernetes/{request.param}.log"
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


@pytest.fixture
def load(release):
    with release.endpoint() as endpoint:

        def is_routed():
            with contextlib.suppress(OSError):
                return Client(endpoint).call("GET", "/collections")

        wait_for("the Service", is_routed)
        Client(endpoint).call(
            "PUT",
            "/collections/test",
            {"vectors": {"size": 2, "distance": "Euclid"}, "shard_number": 6},
        )
        with contextlib.closing(Load(endpoint)) as load:
            yield load


def test_planned_operations(release, load):
    is_separate = release.values["topology"] == "separate"
    replicas = "worker.replicas" if is_separate else "combined.replicas"
    workers = "vectron-worker" if is_separate else "vectron"
    pods = release.nodes()
    assert len(pods) == (6 if is_separate else 3)
    for pod, node in pods.items():
        assert node["http_address"] == f"{pod}.vectron-peers:6333"
        assert "no such setting" not in release.kubectl("logs", pod)

    def have_replicas(*ordinals):
        nodes = release.nodes()
        hosts = {
            replica["node_id"]
            for shard in release.admin("shards")["shards"]
            for replica in shard["replicas"]
            if replica["state"] == "member"
        }
        return all(nodes[f"{workers}-{ordinal}"]["node_id"] in hosts for ordinal in ordinals)

    with load.undisturbed("delete a pod"):
        release.replace_pod(f"{workers}-1")

    with load.undisturbed("rolling restart"):
        workloads = release.kubectl("get", "statefulsets,deployments", "--output=name").split()
        release.kubectl("rollout", "restart", *workloads)
        for workload in workloads:
            release.kubectl("rollout", "status", workload)

    with load.undisturbed("scale from 3 to 5"):
        names = ["vectron-api-key", "vectron-tls", "vectron-node-tls"]
        generated = [release.get("secret", name)["data"] for name in names]
        release.upgrade({replicas: 5, "gateway.replicas": 3})
        assert [release.get("secret", name)["data"] for name in names] == generated
        wait_for("rebalancing", lambda: have_replicas(3, 4))

    with load.undisturbed("scale from 5 to 3"):
        release.upgrade({replicas: 3, "gateway.replicas": 2})
        assert release.nodes().keys() == pods.keys()

    with load.undisturbed("refuse to scale below the replication factor"):
        with pytest.raises(AssertionError, match="only 2 would remain"):
            release.upgrade({replicas: 2})
        assert release.get("statefulset", workers)["spec"]["replicas"] == 3

    with load.undisturbed("replace every volume"):
        for pod in pods:
            release.kubectl("delete", "pvc", f"data-{pod}", "--wait=false")
            release.replace_pod(pod)
        replaced = release.nodes()
        assert replaced.keys() == pods.keys()
        assert all(replaced[pod]["node_id"] != node["node_id"] for pod, node in pods.items())
        release.admin("verify")

    with load.undisturbed("scale up onto a decommissioned volume"):
        release.upgrade({replicas: 4})
        wait_for("rebalancing", lambda: have_replicas(3))

    for pod in release.get("pods", "--selector=app.kubernetes.io/name=vectron")["items"]:
        assert pod["status"]["containerStatuses"][0]["restartCount"] == 0, pod["metadata"]["name"]
