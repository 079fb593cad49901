"""The official Helm charts of the databases being compared, and the Helm values to install with."""

import pathlib
from dataclasses import dataclass, field
from typing import NamedTuple

from bench.harness import MissingDependency
from vectron_tools import ROOT

from .targets import ALL_ROLES
from .util import run


class PodKind(NamedTuple):
    pattern: str  # regular expression for the pod's name
    roles: tuple  # any of "client" (serves client requests), "control" (metadata) and "data"
    ports: tuple  # HTTP, then gRPC


@dataclass(frozen=True)
class Chart:
    """A Helm chart and its values for each topology, in the notation of `helm --set`."""

    name: str
    pods: tuple
    single: dict  # values for a single-node deployment
    cluster: dict  # the minimal set of values for a highly available deployment
    benchmark: dict = field(default_factory=dict)  # extra values for all experiments
    separate_roles: dict = field(default_factory=dict)  # values that give each role its own pods
    required: dict = field(default_factory=dict)  # values that a user must set, with example data
    preparation: tuple = ()  # commands that precede the installation
    repository: str | None = None
    version: str | None = None
    path: pathlib.Path | None = None

    def download(self):
        """Downloads the pinned chart version if `path` is missing. Raises BenchError."""
        if not self.path.exists():
            self.path.parent.mkdir(parents=True, exist_ok=True)
            run(
                "helm",
                "pull",
                self.name,
                f"--repo={self.repository}",
                f"--version={self.version}",
                f"--destination={self.path.parent}",
                timeout_s=30,
            )

    def locate(self):
        if not self.path.exists():
            raise MissingDependency(f"no Helm chart (--chart {self.name}=PATH)")
        return self.path

    def values_for(self, cell):
        """Returns the Helm values for `cell`, a combination of experiment, system and topology."""
        if cell.topology == "cluster":
            return self.cluster | self.benchmark
        return self.benchmark | self.single

    def install_steps(self):
        """Returns the commands that install a highly available release on an empty cluster."""
        source = (
            f"{self.name} --repo {self.repository}"
            if self.repository
            else f"deploy/helm/{self.name}"
        )
        flags = self.set_flags(self.required | self.cluster)
        return [*self.preparation, " ".join(["helm install", self.name, source, *flags])]

    @staticmethod
    def set_flags(values):
        return [f"--set={name}={value}" for name, value in values.items()]


CHARTS = {
    "vectron": Chart(
        name="vectron",
        path=ROOT / "deploy" / "helm" / "vectron",
        # No image is published, so users build and push their own.
        preparation=("docker build -f deploy/Dockerfile -t IMAGE .", "docker push IMAGE"),
        required={"image.repository": "registry.example/vectron"},
        single={"combined.replicas": 1},
        cluster={},
        # Match the other systems' charts, which have no memory limit, TLS or authentication.
        benchmark={f"{name}.resources.limits": "null" for name in ("combined", "worker", "gateway")}
        | {"security.enabled": "false"},
        separate_roles={"topology": "separate"},
        pods=(
            PodKind(r"vectron-\d+", ALL_ROLES, (6333, 6334)),
            PodKind(r"vectron-gateway-.*", ("client",), (6333, 6334)),
            PodKind(r"vectron-placement-\d+", ("control",), (6333,)),
            PodKind(r"vectron-worker-\d+", ("data",), (6333,)),
        ),
    ),
    "milvus": Chart(
        name="milvus",
        repository="https://zilliztech.github.io/milvus-helm",
        version="5.0.38",
        single={
            "cluster.enabled": "false",
            "etcd.replicaCount": 1,
            "minio.mode": "standalone",
            "pulsarv3.enabled": "false",
        },
        cluster={
            "proxy.replicas": 2,
            "mixCoordinator.replicas": 2,
            "mixCoordinator.activeStandby.enabled": "true",
            "queryNode.replicas": 2,
            "dataNode.replicas": 2,
            "streamingNode.replicas": 2,
            "pulsarv3.enabled": "false",
            "woodpecker.enabled": "true",
        },
        benchmark={"queryNode.replicas": 3, "streamingNode.replicas": 3},
        pods=(
            PodKind(r"milvus-(proxy|standalone)-.*", ("client",), (9091, 19530)),
            PodKind(r"milvus-etcd-\d+", ("control",), (2379,)),
            PodKind(r"milvus-querynode-.*", ("data",), (9091, 21123)),
        ),
    ),
    "weaviate": Chart(
        name="weaviate",
        repository="https://weaviate.github.io/weaviate-helm",
        version="17.9.1",
        single={},
        cluster={"replicas": 3},
        # The default Services would expose an unauthenticated server through a load balancer.
        benchmark={
            "env.AUTOSCHEMA_ENABLED": "false",
            "env.DISABLE_TELEMETRY": "true",
            "service.type": "ClusterIP",
            "grpcService.type": "ClusterIP",
        },
        pods=(PodKind(r"weaviate-\d+", ALL_ROLES, (8080, 50051)),),
    ),
    "qdrant": Chart(
        name="qdrant",
        repository="https://qdrant.github.io/qdrant-helm",
        version="1.21.0",
        single={},
        cluster={"replicaCount": 3},
        benchmark={"config.telemetry_disabled": "true"},
        pods=(PodKind(r"qdrant-\d+", ALL_ROLES, (6333, 6334)),),
    ),
}
