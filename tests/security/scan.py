"""Third-party scanners, which take minutes and run only with `make test-security`."""

import json
import os
import subprocess

import pytest
from tls_support import POINTS, call, point

from vectron_tools import openapi

# Make Schemathesis use "load", a collection that exists on the test server. With a random
# collection name, requests would fail early with "not found".
# Opening hundreds of shards would take so long that the next change of metadata times out.
SCHEMATHESIS_CONFIG = """
parameters = { "body.shard_number" = 3 }

[[operations]]
include-path-regex = "/(points|facet|aggregate|id-sets)"
parameters = { collection_name = "load" }
"""


@pytest.mark.parametrize("port", ["http", "grpc"])
def test_testssl_finds_no_weak_protocol_cipher_or_vulnerability(tls_server, port, tmp_path):
    report = tmp_path / "report.json"
    checks = ["-p", "-s", "-f", "-U"]  # protocols, ciphers, forward secrecy, vulnerabilities
    options = ["--warnings", "off", "--nodns", "none", "--jsonfile", report]
    subprocess.run(["testssl", *checks, *options, tls_server.ports[port]], timeout=900, check=False)
    findings = json.loads(report.read_text())
    assert any(finding["id"] == "TLS1_3" for finding in findings), findings
    assert not [f for f in findings if f["severity"] in ("MEDIUM", "HIGH", "CRITICAL", "FATAL")]


def test_schemathesis_causes_no_server_error(tls_server, credentials, tmp_path):
    call(tls_server, "PUT", POINTS, {"points": [point(number) for number in range(100)]})
    (tmp_path / "schemathesis.toml").write_text(SCHEMATHESIS_CONFIG)
    (tmp_path / "openapi.json").write_text(openapi.generate())
    command = [
        os.environ["SCHEMATHESIS"],
        "run",
        tmp_path / "openapi.json",
        f"--url={tls_server.http_url}",
        f"--header=api-key: {credentials.api_key}",
        f"--tls-verify={credentials.ca_cert}",
        "--checks=not_a_server_error",
        # The coverage phase enumerates the recursive filter and query schemas, which takes tens
        # of thousands of requests for one route.
        "--phases=examples,fuzzing",
        "--max-examples=25",
        "--suppress-health-check=all",
    ]
    subprocess.run(command, cwd=tmp_path, check=True)
    assert tls_server.http("GET", "/readyz")[0] == 200
