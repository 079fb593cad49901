"""Runs the queries of the Grafana dashboard on a real Prometheus that scrapes a cluster."""

import contextlib
import json
import math
import re
import subprocess
import urllib.parse
import urllib.request

import pytest

from vectron_tools import ROOT, local_cluster
from vectron_tools.polling import wait_until

DASHBOARD = json.loads((ROOT / "deploy/helm/vectron/dashboard.json").read_text())
VARIABLES = {"__rate_interval": "1m", "namespace": "prod", "job": "vectron", "collection": "shoes"}


def expand(query):
    return re.sub(r"\$(\w+)", lambda name: VARIABLES[name[1]], query)


@pytest.fixture(scope="module")
def cluster(binary, tmp_path_factory):
    with local_cluster.temporary(binary, tmp_path_factory.mktemp("cluster"), print) as running:
        settings = {"vectors": {"size": 1, "distance": "Dot"}}
        running.nodes[0].call("PUT", "/collections/shoes", settings)
        yield running


@pytest.fixture(scope="module")
def prometheus(cluster, tmp_path_factory):
    """Returns a function that calls Prometheus's API and returns the `data` of the response."""
    directory = tmp_path_factory.mktemp("prometheus")
    program = subprocess.check_output([ROOT / "scripts/find-prometheus", "prometheus"], text=True)
    nodes = {
        "targets": [node.http_address for node in cluster.nodes],
        "labels": {"namespace": "prod"},
    }
    job = {"job_name": "vectron", "scrape_interval": "1s", "static_configs": [nodes]}
    (directory / "prometheus.yml").write_text(json.dumps({"scrape_configs": [job]}))
    address = f"127.0.0.1:{local_cluster.free_ports(1)[0]}"

    def get(path, **parameters):
        url = f"http://{address}/api/v1/{path}?{urllib.parse.urlencode(parameters)}"
        with urllib.request.urlopen(url, timeout=60) as response:
            return json.load(response)["data"]

    command = [program.strip(), f"--web.listen-address={address}"]
    command += ["--config.file=prometheus.yml", "--storage.tsdb.path=data"]
    with contextlib.ExitStack() as stack:
        process = stack.enter_context(subprocess.Popen(command, cwd=directory))
        stack.callback(process.kill)
        wait_until(lambda: get("query", query="up")["result"], interval_s=0.5, ignore=OSError)
        yield get


def test_every_query_and_variable_has_data(cluster, prometheus):
    def has_values(query):
        series = prometheus("query", query=expand(query))["result"]
        return any(math.isfinite(float(each["value"][1])) for each in series)

    def all_have_values():
        for node in cluster.nodes:
            node.call("PUT", "/collections/shoes/points", {"points": [{"id": 1, "vector": [1]}]})
            node.call("POST", "/collections/shoes/points/query", {"query": [1]})
            assert node.http("POST", "/collections/missing/points/query", {})[0] == 404
        queries = [target["expr"] for panel in DASHBOARD["panels"] for target in panel["targets"]]
        assert [query for query in queries if not has_values(query)] == []
        return True

    wait_until(all_have_values, "all panels to have data", interval_s=1, ignore=AssertionError)
    for variable in DASHBOARD["templating"]["list"][1:]:
        selector, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
        values = prometheus(f"label/{label}/values", **{"match[]": expand(selector)})
        assert values == [VARIABLES[variable["name"]]]
