"""Several processes as one cluster, and clients that write down what they see."""

import pathlib

import network
import pytest
import workload

from vectron_tools import local_cluster


@pytest.fixture
def make_cluster(binary, tmp_path):
    """make_cluster(node_count, *args, name=...) -> a local_cluster.Cluster that is up.

    Whatever state it is in, nothing of it runs when the test ends.
    """
    clusters = []

    def make(node_count=3, *args, name="cluster", places=(), own_args=()):
        cluster = local_cluster.Cluster(binary, tmp_path / name, args, places=places,
                                        own_args=own_args)
        clusters.append(cluster)
        return cluster.up(node_count)

    yield make
    for cluster in clusters:
        cluster.delete()


@pytest.fixture
def cluster(make_cluster):
    return make_cluster()


@pytest.fixture
def cable():
    """A network.Network of three."""
    try:
        with network.Network(3) as made:
            yield made
    except network.NotPermitted as reason:
        pytest.skip(f"no networks can be made here: {reason}")


@pytest.fixture(scope="session")
def check_history(binary):
    """The program that finds out whether a history can be explained."""
    program = pathlib.Path(binary).parent / "tests" / "check_history"
    if not program.exists():
        pytest.skip(f"{program} is not built")
    return program


@pytest.fixture
def make_collection():
    """make_collection(node, **settings): the one that a workload uses."""

    def make(node, shards=2, **settings):
        body = {"vectors": {"size": workload.DIMENSION, "distance": "Euclid"},
                "shard_number": shards, **settings}
        status, answer = node.http("PUT", f"/collections/{workload.COLLECTION}", body)
        assert status == 200, answer

    return make
