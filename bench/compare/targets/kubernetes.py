"""Installs the database under test from its Helm chart into a temporary namespace."""

import json
import math
import re
import secrets
import time

from bench.harness import BenchError, MissingDependency

from ..util import accepts_connections, run, wait_for
from . import ManagedDeployment, Node

_FATAL_POD_STATES = {"ErrImageNeverPull", "ImagePullBackOff", "InvalidImageName"}


class KubernetesDeployment(ManagedDeployment):
    """A Helm release whose pods are addressed directly, since a port forward distorts latency.

    `cell` is the benchmark case (a `plan.Cell`) to deploy for. `extra_flags` are passed to
    `helm install`. `close` deletes the namespace, including its volume claims.
    """

    def __init__(self, context, chart, cell, extra_flags=()):
        self._context = context
        self._chart = chart
        self._install_arguments = [
            chart.locate(),
            *chart.set_flags(chart.values_for(cell)),
            *extra_flags,
        ]
        self._namespace = f"compare-{chart.name}-{secrets.token_hex(4)}"

    def require(self, cell):
        if cell.fault == "pause" or cell.experiment == "elasticity":
            raise MissingDependency("only local processes can be paused or added")

    def start(self):
        run(
            "helm",
            "install",
            self._chart.name,
            *self._install_arguments,
            f"--kube-context={self._context}",
            f"--namespace={self._namespace}",
            "--create-namespace",
            timeout_s=600,
        )
        self._wait_ready()
        clients = self.nodes("client")
        if not clients or not all(accepts_connections(node.http) for node in clients):
            raise BenchError("cannot connect to the pods; run the harness on a node or in a pod")

    def close(self):
        # The data is discarded, so a graceful shutdown would only delay the next benchmark.
        self._kubectl("delete", "statefulsets,deployments,pods", "--all", "--grace-period=1")
        self._kubectl("delete", "namespace", self._namespace, "--ignore-not-found")

    def nodes(self, role):
        return [
            Node(
                pod["metadata"]["name"],
                kind.roles,
                *(f"{pod['status']['podIP']}:{port}" for port in kind.ports),
            )
            for pod in self._get("pods")
            for kind in self._chart.pods
            if role in kind.roles
            and re.fullmatch(kind.pattern, pod["metadata"]["name"])
            and _is_ready(pod)
        ]

    def kill(self, node):
        self._kubectl("delete", "pod", node.name, "--grace-period=0", "--force", "--wait=false")
        # The process keeps serving for a few seconds, until the kubelet kills it. Return the last
        # time at which it accepted a connection. The caller measures the recovery time from then.
        last_seen = time.monotonic()
        while accepts_connections(node.http):
            last_seen = time.monotonic()
            time.sleep(0.01)
        return last_seen

    def restart(self, node, timeout_s):
        self._wait_ready(timeout_s)  # Kubernetes recreates the deleted pod by itself.

    def _kubectl(self, *arguments):
        return run(
            "kubectl",
            f"--context={self._context}",
            f"--namespace={self._namespace}",
            *arguments,
            timeout_s=600,
        )

    def _get(self, kinds):
        return json.loads(self._kubectl("get", kinds, "--output=json"))["items"]

    def _wait_ready(self, timeout_s=math.inf):
        expected = sum(item["spec"]["replicas"] for item in self._get("statefulsets,deployments"))
        wait_for(
            "the pods",
            lambda: sum(map(_is_ready, self._get("pods"))) >= expected,
            timeout_s,
            interval_s=2,
        )


def _is_ready(pod):
    """Returns whether `pod` is ready. Pods of a Job and terminating pods never count as ready.

    Raises BenchError if one of the pod's images cannot be pulled.
    """
    metadata, status = pod["metadata"], pod["status"]
    containers = status.get("containerStatuses", [])
    for container in containers + status.get("initContainerStatuses", []):
        reason = container["state"].get("waiting", {}).get("reason")
        if reason in _FATAL_POD_STATES:
            raise BenchError(f"pod {metadata['name']}: {reason} for {container['image']}")
    if "deletionTimestamp" in metadata or "job-name" in metadata.get("labels", {}):
        return False
    return bool(containers) and all(container["ready"] for container in containers)
