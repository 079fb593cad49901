"""Defines the processes that run Milvus locally, using the binary in the PyPI package `milvus`."""

import importlib.metadata
import lzma
import re

import yaml

from bench.harness import MissingDependency

from ..util import find_program
from . import ALL_ROLES, Node
from .local import ProcessSpec, free_addresses, free_ports

_COMPONENTS = (
    "proxy",
    "rootCoord",
    "queryCoord",
    "dataCoord",
    "queryNode",
    "dataNode",
    "indexNode",
)
_COORDINATORS = [f"-{name}coord=true" for name in ("root", "query", "data", "index")]


def processes(tools, data_directory, cell):
    """Returns the process specs for the benchmark case `cell`.

    They describe either a standalone server or a cluster with etcd, MinIO and Kafka.
    """
    programs, template = _unpack(tools)

    def server(name, roles, arguments, environment, spare=False):
        metrics, internal, *ports = free_ports(2 + len(_COMPONENTS))
        home = data_directory / name
        config = yaml.safe_load(template)
        for component, port in zip(_COMPONENTS, ports):
            config[component] |= {"ip": "127.0.0.1", "port": port}
        config["proxy"]["internalPort"] = internal
        config["etcd"]["data"]["dir"] = str(home / "etcd")
        config["localStorage"]["path"] = str(home / "storage")
        config["rocksmq"]["path"] = str(home / "rocksmq")
        config["log"] |= {"level": "warn", "file": {"rootPath": ""}}
        if cell.topology == "single":
            # Milvus's guide advises this size for a node with 16 GB. A cluster keeps the default,
            # because it needs several segments to balance.
            config["dataCoord"]["segment"]["maxSize"] = 4096
            # A stopping query node would wait 30 minutes for another one to take its segments.
            config["queryNode"]["gracefulStopTimeout"] = 1
        grpc = config["proxy" if "client" in roles else "queryNode"]["port"]
        return ProcessSpec(
            Node(name, roles, f"127.0.0.1:{metrics}", f"127.0.0.1:{grpc}"),
            # local.py launches this command through `setpriv`. Set LD_LIBRARY_PATH with `env`, so
            # that only the server loads Milvus's bundled libraries, and `setpriv` does not.
            [
                "env",
                f"LD_LIBRARY_PATH={programs}",
                programs / "milvus",
                "run",
                *arguments,
                f"-alias={name}",
            ],
            "/healthz",
            environment | {"MILVUSCONF": home, "METRICS_PORT": metrics},
            files={
                "milvus.yaml": yaml.safe_dump(config),
                "glog.conf": "--logtostderr=true\n--minloglevel=1\n",
            },
            stage=1,  # starts after etcd, MinIO and Kafka (stage 0) are ready
            spare=spare,
        )

    if cell.topology == "single":
        return [server("milvus", ALL_ROLES, ["standalone"], {"DEPLOY_MODE": "STANDALONE"})]
    etcd, minio, kafka = list(_etcd()), _minio(), _kafka(tools / "kafka")
    environment = {
        "ETCD_USE_EMBED": "false",
        "ETCD_ENDPOINTS": ",".join(member.node.http for member in etcd),
        "COMMON_STORAGETYPE": "minio",
        "MINIO_ADDRESS": minio.node.http,
        "MQ_TYPE": "kafka",
        "KAFKA_BROKERLIST": kafka.node.http,
    }
    return [
        *etcd,
        minio,
        kafka,
        server("coordinators", (), ["mixture", *_COORDINATORS], environment),
        server("proxy", ("client",), ["proxy"], environment),
        server("datanode", (), ["datanode"], environment),
        server("indexnode", (), ["indexnode"], environment),
        *(
            server(f"querynode-{i}", ("data",), ["querynode"], environment, i >= cell.node_count)
            for i in range(cell.node_count + cell.spare_count)
        ),
    ]


def _unpack(tools):
    """Returns the directory of the unpacked server, and its default configuration as YAML."""
    try:
        package = importlib.metadata.distribution("milvus")
    except importlib.metadata.PackageNotFoundError:
        raise MissingDependency("the PyPI package milvus is not installed") from None
    data = package.locate_file("milvus/data")
    programs = tools / f"milvus-{package.version}"
    if not programs.exists():
        partial = tools / "milvus.partial"
        partial.mkdir(parents=True, exist_ok=True)
        for archive in data.glob("bin/*.lzma"):
            (partial / archive.stem).write_bytes(lzma.decompress(archive.read_bytes()))
        (partial / "milvus").chmod(0o755)
        partial.rename(programs)
    # Placeholders have the form {{ name }} or {{ name: default }}.
    template = (data / "config.yaml.template").read_text()
    return programs, re.sub(r"\{\{[^:}]*:? *(.*?) *\}\}", r"\1", template)


def _etcd():
    peers = {f"etcd-{i}": f"http://{address}" for i, address in enumerate(free_addresses(3))}
    for (name, peer), address in zip(peers.items(), free_addresses(3)):
        command = [
            find_program("etcd"),
            f"--name={name}",
            f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}",
            f"--listen-client-urls=http://{address}",
            f"--advertise-client-urls=http://{address}",
            "--initial-cluster=" + ",".join(map("=".join, peers.items())),
        ]
        yield ProcessSpec(Node(name, ("control",), address), command, "/health")


def _minio():
    (address,) = free_addresses(1)
    return ProcessSpec(
        Node("minio", (), address),
        [find_program("minio"), "server", "--address", address, "data"],
        "/minio/health/cluster",
        {"MINIO_UPDATE": "off", "MINIO_BROWSER": "off", "MINIO_CI_CD": "1"},
    )


def _kafka(jars):
    if not any(jars.glob("kafka_*.jar")):
        raise MissingDependency("Kafka is not installed")
    broker, controller = free_addresses(2)
    properties = {
        "node.id": 1,
        "process.roles": "broker,controller",
        "listeners": f"PLAINTEXT://{broker},CONTROLLER://{controller}",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": f"1@{controller}",
        "log.dirs": "data",
        "offsets.topic.replication.factor": 1,
        "offsets.topic.num.partitions": 1,
        "message.max.bytes": 10 * 2**20,  # as in Milvus's Helm chart
    }
    java = [find_program("java"), "-Xmx1g", "-XX:-UsePerfData", "-cp", jars / "*"]
    return ProcessSpec(
        Node("kafka", (), broker),
        [*java, "kafka.Kafka", "kafka.properties"],
        None,
        files={
            "kafka.properties": "".join(f"{key}={value}\n" for key, value in properties.items())
        },
        setup=[
            *java,
            "kafka.tools.StorageTool",
            "format",
            "-t",
            "compare",
            "-c",
            "kafka.properties",
        ],
    )
