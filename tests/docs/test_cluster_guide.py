"""Runs the commands of docs/operations/cluster.md, with loopback ports in place of machines."""

import json
import re
import shlex
import subprocess

from vectron_tools import ROOT, local_cluster, vectron_process

GUIDE = ROOT / "docs" / "operations" / "cluster.md"


def test_three_nodes_bootstrap_and_a_fourth_joins_and_leaves(binary, make_server, tmp_path):
    bootstrap, join, remove = re.findall(r"^```sh\n(.*?)^```$", GUIDE.read_text(), re.M | re.S)
    ports = iter(local_cluster.free_ports(12))
    addresses = {
        f"10.0.0.{machine}:{port}": f"127.0.0.1:{next(ports)}"
        for machine in range(1, 5)
        for port in (6333, 6334, 6335)
    }

    def command(text, machine=1):
        listen, peers, others = text.replace("\\\n", "").partition("--peers")
        text = listen.replace("10.0.0.1", f"10.0.0.{machine}") + peers + others
        text = text.replace("/var/lib/vectron", shlex.quote(str(tmp_path / f"machine-{machine}")))
        text = re.sub(r"10\.0\.0\.\d:\d+", lambda found: addresses[found[0]], text)
        return [binary, *shlex.split(text)[1:]]

    def admin(text):
        arguments = [*command(text), "--server", addresses["10.0.0.1:6334"]]
        return subprocess.check_output(arguments, env=vectron_process.environment(), timeout=120)

    def serve(text, *machines):
        servers = [make_server(name=f"machine-{machine}") for machine in machines]
        for machine, server in zip(machines, servers, strict=True):
            server.spawn(command(text, machine))
        for server in servers:
            server.wait_ready()

    serve(bootstrap, 1, 2, 3)
    serve(join, 4)
    admin(remove)
    status = json.loads(admin("vectron admin status --json"))
    states = {worker["node_id"]: worker["state"] for worker in status["workers"]}
    assert states == {1: "up", 2: "up", 3: "up", 4: "removed"}
