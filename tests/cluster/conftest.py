"""Fixtures for multi-node tests."""

import contextlib
import pathlib

import fault_cluster
import pytest
import workload

from vectron_tools import local_cluster


@pytest.fixture
def make_cluster(binary, tmp_path):
    """make_cluster(node_count, *args, name=...) -> a running local_cluster.Cluster.

    The cluster is killed and deleted when the test ends.
    """
    clusters = []

    def make(node_count=3, *args, name="cluster", env=None, node_args=()):
        cluster = local_cluster.Cluster(binary, tmp_path / name, args, env, node_args)
        clusters.append(cluster)
        return cluster.up(node_count)

    yield make
    for cluster in clusters:
        cluster.delete()


@pytest.fixture
def cluster(make_cluster):
    return make_cluster()


@pytest.fixture
def make_fault_cluster(binary, tmp_path):
    """make_fault_cluster(node_count, *args, ...) -> a FaultCluster, running unless start=False."""
    with contextlib.ExitStack() as clusters:

        def make(node_count=3, *args, name="cluster", start=True, **options):
            try:
                cluster = clusters.enter_context(
                    fault_cluster.FaultCluster(binary, tmp_path / name, node_count, args, **options)
                )
            except fault_cluster.NotPermitted as reason:
                pytest.skip(f"cannot create namespaces or mounts: {reason}")
            return cluster.up() if start else cluster

        yield make


@pytest.fixture(scope="session")
def check_history(binary):
    """The path of the linearizability checker."""
    program = pathlib.Path(binary).parent / "tests" / "check_history"
    if not program.exists():
        pytest.skip(f"{program} is not built")
    return program


@pytest.fixture
def make_collection():
    """make_collection(node, **settings) creates the collection that a Workload uses."""

    def make(node, shards=2, **settings):
        body = {
            "vectors": {"size": workload.DIMENSION, "distance": "Euclid"},
            "shard_number": shards,
            **settings,
        }
        status, response = node.http("PUT", f"/collections/{workload.COLLECTION}", body)
        assert status == 200, response

    return make
