"""A cluster under load moves from the previous release to this one, one node at a time.

`make test-upgrade` names the previous release's binary in VECTRON_OLD_BINARY. Without that, the
binary under test plays both releases, and is held at the previous cluster version as the old one.
"""

import contextlib
import itertools
import os
import pathlib
import re

import grpc
import pytest
from application import COLORS, VECTORS, Application, Load, Table
from fake_provider import FakeProvider, embedding

from vectron_tools import local_cluster, vectron_process
from vectron_tools.polling import wait_until

OLD_VERSION = 2  # The previous release's highest cluster version.
HOLD_BACK = f"--cluster-version-max={OLD_VERSION}"
OLD_BINARY = os.environ.get("VECTRON_OLD_BINARY")
API_KEY = "the-key-of-the-operator"
ENVIRONMENT = {"VECTRON_API_KEY": API_KEY} | vectron_process.SMALL_THRESHOLDS
EXIT_BAD_DATA = 4
EXIT_REJECTED = 5
IVF_EDITS = "coverage mark: ivf_member_renumbered"  # The old release cannot read the result.

DERIVED = {"model": "m", "source": "body", "distance": "Euclid"}
AUTO = {"quantization_config": "Auto"}
NEW_REQUESTS = [
    ("POST", "/collections/shop/aggregate", {"key": "number"}),
    ("POST", "/collections/shop/changes", {"start": "now"}),
    ("POST", "/collections/articles/clone", {"new_name": "clone"}),
    ("POST", "/collections/articles/rename", {"new_name": "renamed"}),
    ("PUT", "/collections/automatic", {"vectors": VECTORS} | AUTO),
    ("PATCH", "/collections/products", AUTO),
    ("PUT", "/collections/derived", {"vectors": DERIVED}),
    ("PUT", "/collections/products/vectors/derived", {"dense": DERIVED}),
    ("POST", "/collections/products/model", {"model": "m", "source": "body"}),
    *(
        ("PUT", "/collections/products/index", {"field_name": "a[].b", "field_schema": schema})
        for schema in ({"type": "text", "tokenizer": "code"}, {"type": "text", "nested": "a"})
    ),
]


class Upgrade:
    """Three nodes of the old release, with an application and its load."""

    def __init__(self, cluster, old_binary, new_binary):
        self.cluster, self.old_binary, self.new_binary = cluster, old_binary, new_binary
        self.application = Application(cluster.nodes[0])
        cluster.wait_healthy()
        self._colors = itertools.cycle(COLORS)
        self.load = Load(cluster.nodes, self.application)

    def restart(self, node, release, stop=vectron_process.Server.stop):
        """Stops a node with `stop`, starts it as `release`, and checks what it answers."""
        with self.load.without(node):
            assert stop(node) in (0, None)
            self.load.wait_for_progress()
            self.install(node, release)
            node.start()
            self.cluster.wait_healthy(timeout_s=180)
        self.load.wait_for_progress()
        with self.load.paused():
            self.application.articles.recolor(node, next(self._colors))
            self.application.check(node)

    def install(self, node, release):
        """Sets what the node's next start runs: "old", "new", or "held back" for the new one."""
        node.binary = self.old_binary if release == "old" else self.new_binary
        node.args = [arg for arg in node.args if arg != HOLD_BACK]
        node.args += [] if release == "new" else [HOLD_BACK]

    def back_up(self, node, name):
        with self.load.paused():
            return self.application.back_up(node, name)

    def version(self):
        return self.cluster.nodes[0].admin("status")["cluster_version"]


@pytest.fixture
def flags(tmp_path):
    with contextlib.closing(FakeProvider()) as provider:
        yield [f"--backup-target=default={tmp_path}/backups", f"--embedding-model=m={provider.url}"]


@pytest.fixture
def upgrade(binary, flags, tmp_path):
    old_binary = pathlib.Path(OLD_BINARY or binary).resolve()
    cluster = local_cluster.Cluster(old_binary, tmp_path, [*flags, HOLD_BACK], ENVIRONMENT)
    try:
        upgrade = Upgrade(cluster.up(3), old_binary, binary)
        with upgrade.load:
            yield upgrade
    finally:
        for node in cluster.nodes:
            node.kill9()


def catalog_of(node):
    names = [each["name"] for each in node.call("GET", "/collections")["collections"]]
    infos = {name: node.call("GET", f"/collections/{name}") for name in names}
    return {name: (info["config"], set(info["payload_schema"])) for name, info in infos.items()}


def create_with_grpc(node, grpc_api, name, quantization):
    """Returns the quantization that the new collection has."""
    messages = grpc_api.messages
    vector = {"dimension": 2, "metric": "METRIC_DOT", "quantization": quantization}
    request = messages.CreateCollectionRequest(config={"name": name, "vectors": [vector]})
    with grpc.insecure_channel(node.grpc_address) as channel:
        response = grpc_api.stub(channel).CreateCollection(request, metadata=[("api-key", API_KEY)])
    return messages.Quantization.Name(response.collection.config.vectors[0].quantization)


def check_new_features_are_refused(node, grpc_api):
    before = catalog_of(node)
    responses = {
        (method, path, str(body)): node.http(method, path, body)[1]
        for method, path, body in NEW_REQUESTS
    }
    accepted = {k: r for k, r in responses.items() if "UNSUPPORTED" not in str(r["status"])}
    assert not accepted
    with pytest.raises(grpc.RpcError, match="cluster version"):
        create_with_grpc(node, grpc_api, "automatic", "QUANTIZATION_AUTO")
    assert catalog_of(node) == before

    default = create_with_grpc(node, grpc_api, "default", "QUANTIZATION_UNSPECIFIED")
    assert default == "QUANTIZATION_SQ8"
    node.call("DELETE", "/collections/default")
    assert node.call("GET", "/dropped-collections")["collections"] == []


def check_new_features_work(node, application, grpc_api):
    """Uses them on the collections that the old release has created."""
    products, articles = application.products, application.articles
    numbers = [point["payload"]["number"] for point in products.points.values()]
    statistics = products.call(node, "/aggregate", key="number")
    assert (statistics["count"], statistics["sum"]) == (len(numbers), sum(numbers))

    page, copied = products.call(node, "/changes", start="copy"), {}
    while True:
        copied |= {point["id"]: point["payload"] for point in page["points"]}
        if page["caught_up"]:
            break
        page = products.call(node, "/changes", cursor=page["cursor"])
    assert copied == {id: point["payload"] for id, point in products.points.items()}

    articles.call(node, "/clone", new_name="clone")
    node.call("POST", "/collections/clone/rename", {"new_name": "renamed"})
    node.call("DELETE", "/collections/renamed")
    node.call("POST", "/collections/renamed/undelete", {})
    articles.copy("renamed").check(node)

    assert create_with_grpc(node, grpc_api, "automatic", "QUANTIZATION_AUTO") == "QUANTIZATION_AUTO"
    node.call("PATCH", "/collections/products", AUTO)
    products.check(node)

    path = "/collections/renamed"
    node.call("PUT", f"{path}/vectors/derived", {"dense": DERIVED})
    wait_until(lambda: node.call("GET", path)["derived_vectors"]["derived"]["pending_count"] == 0)
    page = node.call("POST", f"{path}/points/scroll", {"limit": 1000, "with_vector": True})
    assert {point["id"]: point["vector"]["derived"] for point in page["points"]} == {
        id: embedding(point["payload"]["body"], "m") for id, point in articles.points.items()
    }


def test_rolling_upgrade_under_load(upgrade, grpc_api, tmp_path):
    cluster, application = upgrade.cluster, upgrade.application
    first, second, third = cluster.nodes
    backup = upgrade.back_up(first, "before")

    upgrade.restart(first, "new")
    check_new_features_are_refused(first, grpc_api)  # The placement leader runs the old release.
    upgrade.restart(second, "new", stop=local_cluster.Node.kill9)
    assert upgrade.version() == OLD_VERSION and IVF_EDITS not in first.log()
    upgrade.restart(third, "new")
    newest = first.metric("vectron_cluster_version_max")
    assert upgrade.version() == newest > OLD_VERSION
    for node in cluster.nodes:
        wait_until(lambda n=node: n.metric("vectron_cluster_version") == newest, "the metric")
    with upgrade.load.paused():
        application.check_all(first)
        check_new_features_work(second, application, grpc_api)

    # The old release can neither open an upgraded data directory nor join the upgraded cluster.
    refusal = f"incompatible versions: the cluster is at version {newest:.0f}"

    def try_the_old_release(node):
        node.stop()
        upgrade.install(node, "old")
        node.spawn()
        assert node.wait_exit() == EXIT_BAD_DATA and refusal in node.log_tail(), node.log_tail()

    upgrade.restart(third, "new", stop=try_the_old_release)
    for roles in ("worker", "gateway"):
        join = ["--join", first.internal_address, "--roles", roles, HOLD_BACK]
        join += ["--internal-listen=127.0.0.1:0"]
        joiner = vectron_process.Server(
            upgrade.old_binary, tmp_path / roles, tmp_path / f"{roles}.log", join, ENVIRONMENT
        )
        with joiner:
            joiner.spawn()
            assert joiner.wait_exit() == EXIT_REJECTED and refusal in joiner.log(), joiner.log()

    upgrade.load.stop()
    first.wait_for_log(IVF_EDITS)
    cluster.check_replicas()  # vectron admin verify
    second.call("POST", "/backups/before/verify?wait=true", {})
    second.call("POST", "/backups/before/restore?wait=true", {"replace": True})
    cluster.wait_healthy()
    backup.check_all(third)


@pytest.mark.optional
@pytest.mark.skipif(not OLD_BINARY, reason="needs VECTRON_OLD_BINARY; see make test-upgrade")
def test_mixed_releases_and_a_rollback(upgrade, flags, grpc_api, make_server):
    """Each release reads what the other has written: logs, shards, snapshots and backups."""
    cluster, application = upgrade.cluster, upgrade.application
    first, second, third = cluster.nodes
    backups = {"old": upgrade.back_up(first, "old")}

    # A node that has lost its disk gets a snapshot of every shard from the other release.
    upgrade.restart(first, "held back", stop=local_cluster.Node.wipe)
    upgrade.restart(second, "held back")
    first.client("admin", "reshard", collection="products", shards=3)
    third.client("admin", "reshard", collection="articles", shards=2)
    table = Table("later", 300, "hnsw").create(first, shard_number=1).fill(third)
    application.active.append(table)
    backups |= {f"via-{n.name}": upgrade.back_up(n, f"via-{n.name}") for n in (first, third)}
    upgrade.restart(third, "old", stop=local_cluster.Node.wipe)
    cluster.check_replicas()

    upgrade.restart(third, "held back")
    check_new_features_are_refused(third, grpc_api)
    first.client("admin", "reshard", collection="articles", shards=1)
    backups["held-back"] = upgrade.back_up(first, "held-back")
    assert upgrade.version() == OLD_VERSION

    upgrade.restart(first, "old", stop=local_cluster.Node.kill9)
    upgrade.restart(second, "old")
    upgrade.restart(third, "old")
    upgrade.load.stop()
    for node in cluster.nodes:
        application.check_all(node)
    cluster.check_replicas()
    cluster.down()
    for node in cluster.nodes:
        assert not re.search("rebuilding the index|building .* again|CORRUPTION", node.log())

    for name, backup in backups.items():
        for release in ("old", "new"):
            with make_server(*flags, name=f"{name}-{release}", env=ENVIRONMENT) as server:
                upgrade.install(server, release)
                server.start()
                job = server.call("POST", f"/backups/{name}/restore?wait=true", {"api_keys": True})
                assert job["state"] == "succeeded"
                backup.check_all(server)
