"""Processes get other addresses, other programs, and data directories that are not theirs."""

import concurrent.futures
import shutil
import signal
import time

from vectron_tools import local_cluster
import pytest
from test_bootstrap import get, put


def test_all_processes_move_to_new_addresses_at_once(cluster, make_collection):
    make_collection(cluster.nodes[0])
    put(cluster.nodes[0], 1, 11)
    cluster.wait_whole()
    cluster.down()
    old = [node.internal_address for node in cluster.nodes]
    ports = local_cluster.free_ports(3)
    moved = {address: f"127.0.0.1:{port}" for address, port in zip(old, ports)}
    for node, port in zip(cluster.nodes, ports):
        node.args = [",".join(moved.get(part, part) for part in arg.split(",")) for arg in node.args]
        node.fixed_ports["internal"] = port
    cluster.up()
    assert [get(node, 1) for node in cluster.nodes] == [11] * 3
    put(cluster.nodes[2], 1, 12)
    cluster.wait_whole()
    known = [node["internal_address"] for node in cluster.nodes[0].admin("status")["workers"]]
    assert sorted(known) == sorted(moved.values())


def swap_internal_addresses(one, other):
    """Each of two processes that do not run gets the other's address."""
    one.fixed_ports["internal"], other.fixed_ports["internal"] = (
        other.fixed_ports["internal"], one.fixed_ports["internal"])
    for node in (one, other):
        node.args[node.args.index("--internal-listen") + 1] = node.internal_address


@pytest.mark.parametrize("is_everybody_down", [True, False])
def test_two_processes_swap_their_addresses(cluster, make_collection, is_everybody_down):
    make_collection(cluster.nodes[0])
    put(cluster.nodes[0], 1, 11)
    cluster.wait_whole()
    first, second, third = cluster.nodes
    stopped = cluster.nodes if is_everybody_down else [first, second]
    for node in stopped:
        node.process.send_signal(signal.SIGTERM)
    for node in stopped:
        assert node.wait_exit() == 0
    swap_internal_addresses(first, second)
    cluster.up()
    assert [get(node, 1) for node in cluster.nodes] == [11] * 3
    put(first, 1, 12)
    cluster.wait_whole()
    # Whoever is alone with any other finds it.
    third.kill9()
    put(second, 1, 13)
    assert [get(node, 1) for node in (first, second)] == [13] * 2


def test_a_copied_directory_does_not_run_beside_its_original(cluster, run, tmp_path):
    original = cluster.nodes[1]
    assert original.stop() == 0
    shutil.copytree(original.data_dir, tmp_path / "copy")
    original.start()
    listen = [part for what in ("http", "grpc", "internal") for part in (f"--{what}-listen",
                                                                         "127.0.0.1:0")]
    for flags in ([], ["--join", cluster.nodes[0].internal_address]):
        refused = run("serve", "--data-dir", tmp_path / "copy", *listen, *flags)
        assert refused.returncode == 2, refused.stderr
        assert "duplicates the data directory of the node running at " + original.internal_address \
            in refused.stderr
    assert original.http("GET", "/readyz")[0] == 200


def test_a_directory_is_not_replaced_by_an_older_copy(cluster, make_collection, tmp_path):
    first, _, victim = cluster.nodes
    make_collection(first)
    put(first, 1, 11)
    cluster.wait_whole()
    assert victim.stop() == 0
    shutil.copytree(victim.data_dir, tmp_path / "copy")
    victim.start()
    put(first, 1, 12)
    victim.kill9()
    victim.start()  # a crash is no reason
    victim.kill9()
    shutil.rmtree(victim.data_dir)
    shutil.copytree(tmp_path / "copy", victim.data_dir)
    for _ in range(2):
        victim.spawn()
        assert victim.wait_exit() == 4
        assert "older copy of the data directory of node" in victim.log_tail()
    victim.wipe()
    victim.start()
    assert get(victim, 1) == 12


def test_a_process_that_hung_while_it_was_removed_ends(cluster):
    first, _, victim = cluster.nodes
    node = next(worker["node_id"] for worker in first.admin("status")["workers"]
                if worker["internal_address"] == victim.internal_address)
    victim.pause()
    deadline = time.monotonic() + 30
    while first.client("admin", "remove-worker", "--node", node, check=False).returncode != 0:
        assert time.monotonic() < deadline
        time.sleep(0.5)
    victim.resume()
    assert victim.wait_exit(30) == 4
    assert "was permanently removed from this cluster" in victim.log_tail()


def test_a_build_of_another_patch_version_takes_over_one_by_one(cluster, make_collection, binary,
                                                                tmp_path):
    version = cluster.nodes[0].http("GET", "/")[1]["vectron_version"]
    head, _, patch = version.rpartition(".")
    other = f"{head}.{(int(patch) + 1) % 10}"
    program = binary.read_bytes()
    newer = tmp_path / "vectron"
    newer.write_bytes(program.replace(version.encode() + b"\0", other.encode() + b"\0"))
    newer.chmod(0o755)
    make_collection(cluster.nodes[0])
    for number, node in enumerate(cluster.nodes):
        assert node.stop() == 0
        node.binary = newer
        node.start()
        assert node.http("GET", "/")[1]["vectron_version"] == other
        put(node, number, number)
        assert [get(each, number) for each in cluster.nodes] == [number] * 3
    cluster.wait_whole()


@pytest.mark.parametrize("protocol", [1, 127])
def test_a_process_of_another_protocol_is_refused_by_name(run, tmp_path, protocol):
    grpc = pytest.importorskip("grpc")
    # A ProcessHello as cluster/peer/wire.h writes it: its store, its version, its protocol.
    hello = b"\x0b" + b"\x08\x07" + b"\x12\x059.8.7" + bytes([0x58, protocol]) + b"\x0c"

    class Other(grpc.GenericRpcHandler):
        def service(self, details):
            return grpc.unary_unary_rpc_method_handler(lambda request, context: hello)

    server = grpc.server(concurrent.futures.ThreadPoolExecutor(1), handlers=[Other()])
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    try:
        refused = run("serve", "--data-dir", tmp_path / "data", "--http-listen", "127.0.0.1:0",
                      "--grpc-listen", "127.0.0.1:0", "--internal-listen", "127.0.0.1:0",
                      "--join", f"127.0.0.1:{port}")
    finally:
        server.stop(None)
    assert refused.returncode != 0
    assert f"vectron 9.8.7 with peer protocol {protocol}" in refused.stderr, refused.stderr
    assert "this node runs vectron " in refused.stderr
