"""Runs the commands of the runbook for a lost region, over TLS, with loopback ports as regions."""

import json
import os
import re
import subprocess
import sys

from standby_helpers import await_equal, create, reason_of, scroll, upsert

from vectron_tools import ROOT, local_cluster, vectron_process
from vectron_tools.credentials import Credentials

RUNBOOK = ROOT / "docs/operations/runbooks/19-region-lost.md"
GUIDE = ROOT / "docs/operations/standby.md"


def commands_of(page):
    return re.findall(r"^```sh\n(.*?)^```$", page.read_text(), re.M | re.S)


def test_from_a_lost_region_to_serving_again_and_back(binary, tmp_path, request):
    nodes, keys = {}, {}
    for name in ("east", "west"):
        credentials = Credentials(binary, tmp_path / f"{name}-certificates")
        (tmp_path / f"{name}-ca.crt").write_bytes(credentials.ca_cert.read_bytes())
        cluster = local_cluster.Cluster(binary, tmp_path / name, env=credentials.environment())
        request.addfinalizer(cluster.delete)
        nodes[name] = cluster.up(1).nodes[0]
        keys[f"{name.upper()}_ADMIN_KEY"] = credentials.api_key
    east, west = nodes.values()
    path = [binary.parent, os.path.dirname(sys.executable), os.environ["PATH"]]
    (tmp_path / "variables").touch()

    def run(text):
        for name, node in nodes.items():
            text = text.replace(f"{name}.example.com:6334", node.grpc_address)
            text = text.replace(f"{name}.example.com:6333", node.http_address)
        script = f'vectron() {{ {binary} "$@"; }}; . ./variables; set -a\n{text}\nexport -p >variables; declare -f >>variables'
        completed = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", script],
            env=vectron_process.environment(keys | {"PATH": os.pathsep.join(map(str, path))}),
            cwd=tmp_path,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )
        assert completed.returncode == 0, text + completed.stdout + completed.stderr
        return completed.stdout

    create(east)
    upsert(east, range(10))
    define, *set_up = commands_of(GUIDE)
    for text in (define, *set_up):
        run(text)
    assert scroll(west) == scroll(east)
    assert keys["EAST_ADMIN_KEY"] not in run("west standby status --json")

    # These writes never reach the standby.
    west.stop()
    upsert(east, [5, 10], value=1)
    east.call("POST", "/collections/docs/points/delete", {"points": [0]})
    create(east, "new")
    upsert(east, [1], "new")
    east.kill9()
    west.start()

    status, promote, export, replay, rejoin, switch = commands_of(RUNBOOK)
    assert "standby of" in run(status)
    assert "has all writes" in run(promote)
    upsert(west, [11])

    east.start()
    run(export)
    lost = [json.loads(line) for line in (tmp_path / "lost.jsonl").read_text().splitlines()]
    assert [(each["collection"], each["id"], "deleted" in each) for each in lost] == [
        ("docs", 5, False),
        ("docs", 10, False),
        ("docs", 0, True),
        ("new", 1, False),
    ]
    assert (scroll(east).keys(), scroll(west).keys()) == ({*range(1, 11)}, {*range(10), 11})
    run(replay)
    assert scroll(west)[10] == scroll(east)[10]

    run(rejoin)
    assert reason_of(east.http("DELETE", "/collections/docs")) == (409, "READ_ONLY")
    assert len(east.call("GET", "/dropped-collections")["collections"]) == 1
    assert "No write was lost" in run(switch)
    upsert(east, [12])
    await_equal(west, east)
    assert {10, 11, 12} <= scroll(west).keys()
