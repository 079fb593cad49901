"""Named API keys: management through any node, and how revocation and expiry reach all nodes."""

import urllib.error
import urllib.request

from vectron_tools.polling import wait_until


def test_keys_are_managed_through_any_node_and_survive_a_restart(cluster):
    first, second, third = cluster.nodes
    flags = "--name app --global read --write shoes --tenant 7"
    limits = "--expires-in 2h --requests-per-minute-max 600"
    app = first.admin("keys", "create", *flags.split(), *limits.split())
    created_at_ms = app["key"]["created_at_ms"]
    assert app["key"] == {
        "name": "app",
        "global": "read",
        "collections": {"shoes": "write"},
        "tenant": "7",
        "created_at_ms": created_at_ms,
        "expires_at_ms": created_at_ms + 7_200_000,
        "requests_per_minute_max": 600,
    }
    body = {"collections": {"shoes": "read"}, "tenant": "a"}
    code, response = second.http("PUT", "/cluster/keys/web", body)
    assert code == 200, response
    web = response["result"]
    assert web["key"].items() >= body.items() and web["secret"] != app["secret"]

    for name, invalid in [
        ("web", body),
        ("x", {}),
        ("x", {"global": "root"}),
        ("x", {"global": "read", "tenant": None}),
        ("x", {"global": "read", "tenant": ""}),
        ("x", {"global": "read", "tenant": 1.5}),
        ("x", {**body, "global": "manage"}),
    ]:
        assert third.http("PUT", f"/cluster/keys/{name}", invalid)[0] == 400, invalid
    misspelled = third.client("admin", "keys", "revoke", "--name", "ap", check=False)
    assert misspelled.returncode == 2 and "does not exist" in misspelled.stderr

    cluster.down()
    for path in cluster.directory.rglob("*"):
        assert not path.is_file() or app["secret"].encode() not in path.read_bytes(), path
    cluster.up()
    listed = {"keys": [app["key"], web["key"]]}
    assert third.admin("keys", "list") == third.http("GET", "/cluster/keys")[1]["result"] == listed
    assert "*: read, shoes: write" in third.client("admin", "keys", "list").stdout
    first.client("admin", "keys", "revoke", "--name", "app")
    assert second.http("DELETE", "/cluster/keys/web")[0] == 200
    assert third.admin("keys", "list") == {"keys": []}


def status_with_key(node, secret):
    """Returns the status of GET /metrics, which needs global read permission.

    The node handles this request without contacting the placement driver.
    """
    request = urllib.request.Request(f"{node.http_url}/metrics", headers={"api-key": secret})
    try:
        with urllib.request.urlopen(request, timeout=10) as response:
            return response.status
    except urllib.error.HTTPError as error:
        with error:
            return error.code


def test_revocation_and_expiry_reach_every_node(make_cluster):
    root = "root-secret-of-this-test"
    cluster = make_cluster(
        3,
        *("--api-key", root, "--key-staleness-seconds-max", "3"),
        node_args=[[], *[["--roles", "worker,gateway"]] * 2],
    )
    placement, *others = cluster.nodes

    def keys(*args):
        return placement.client("admin", "keys", *args, "--api-key", root).stdout.strip()

    def wait_for_status(nodes, secret, status):
        wait_until(
            lambda: all(status_with_key(node, secret) == status for node in nodes), timeout_s=15
        )

    kept, revoked = (keys("create", "--name", name, "--global", "read") for name in "ab")
    expiring = keys("create", "--name", "c", "--global", "read", "--expires-in", "4s")
    for secret in (expiring, revoked, kept):
        wait_for_status(cluster.nodes, secret, 200)
    keys("revoke", "--name", "b")
    assert status_with_key(placement, revoked) == 401
    wait_for_status(others, revoked, 401)
    wait_for_status(cluster.nodes, expiring, 401)
    wait_for_status(cluster.nodes, kept, 200)

    # A node that cannot reach the placement driver may have missed a revocation. After
    # --key-staleness-seconds-max, it therefore rejects named keys and accepts only the root key.
    placement.kill9()
    wait_for_status(others, kept, 503)
    assert [status_with_key(node, root) for node in others] == [200, 200]
    placement.start()
    wait_for_status(cluster.nodes, kept, 200)
    assert [status_with_key(node, revoked) for node in cluster.nodes] == [401] * 3
