"""Quick checks of deploy/ that need no container runtime. tests/kubernetes runs the chart."""

import re
import shutil
import subprocess

import jsonschema
import pytest
import yaml

from vectron_tools import ROOT, credentials
from vectron_tools.polling import wait_until

DEPLOY = ROOT / "deploy"
CHART = DEPLOY / "helm/vectron"


def load(path):
    return yaml.safe_load(path.read_text())


def check(*command):
    completed = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    assert completed.returncode == 0, completed.stdout + completed.stderr
    return completed.stdout + completed.stderr


def test_default_values_match_the_schema():
    jsonschema.validate(load(CHART / "values.yaml"), load(CHART / "values.schema.json"))


def test_the_chart_and_all_image_tags_have_the_version_of_the_binary(run):
    version = run("--version").stdout.split()[1]
    chart = load(CHART / "Chart.yaml")
    assert chart["version"] == chart["appVersion"] == version
    files = [DEPLOY / "compose.yaml", DEPLOY / "Dockerfile", ROOT / "scripts/install-deps"]
    text = "".join(path.read_text() for path in [*files, *ROOT.glob("docs/operations/*.md")])
    assert set(re.findall(r"vectron:(\d+\.\d+\.\d+)", text)) == {version}


@pytest.mark.parametrize(
    "path, command",
    [
        ("compose.yaml", ["serve"]),
        ("helm/vectron/templates/_pod.tpl", ["serve"]),
        ("helm/vectron/templates/backup.yaml", ["backup", "create"]),
        ("helm/vectron/templates/scale-down-hooks.yaml", ["admin", "decommission"]),
    ],
)
def test_manifests_use_existing_flags(run, path, command):
    used = set(re.findall(r"- (--[a-z-]+)", (DEPLOY / path).read_text()))
    assert used and used <= set(re.findall(r"--[a-z-]+", run(*command, "--help").stdout))


def test_alert_rules_pass_promtool_lint_and_tests():
    promtool = check(ROOT / "scripts/find-prometheus", "promtool").splitlines()[0]
    check(promtool, "check", "rules", "--lint-fatal", CHART / "alerts.yaml")
    check(promtool, "test", "rules", ROOT / "tests/deploy/alerts_test.yaml")


def test_alert_runbooks_match_the_runbook_index():
    index = (ROOT / "docs/operations/runbooks/index.md").read_text()
    for rule in load(CHART / "alerts.yaml")["groups"][0]["rules"]:
        runbook = ROOT / rule["annotations"]["runbook"]
        assert rule["alert"] in runbook.read_text()
        assert re.search(rf"`{rule['alert']}`.*\({re.escape(runbook.name)}\)", index)


def test_alerts_use_existing_metrics(binary, make_server, tmp_path):
    env = credentials.Credentials(binary, tmp_path / "credentials").environment()
    server = make_server(
        "--config", DEPLOY / "systemd/vectron.yaml", f"--backup-target=a={tmp_path}", env=env
    ).start()
    server.http("GET", "/collections")
    used = set(re.findall(r"vectron_\w+", (CHART / "alerts.yaml").read_text()))

    def has_all_metrics():
        assert not used - set(re.findall(r"# TYPE (\w+)", server.http("GET", "/metrics")[1]))
        return True

    # Some gauges appear with the worker's first periodic update.
    wait_until(has_all_metrics, ignore=AssertionError)


@pytest.mark.optional
@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="systemd is not installed")
def test_systemd_unit_is_valid_and_hardened(binary, tmp_path):
    unit = tmp_path / "vectron.service"
    text = (DEPLOY / "systemd" / unit.name).read_text()
    unit.write_text(text.replace("/usr/local/bin/vectron", str(binary)))
    assert unit.name not in check("systemd-analyze", "verify", unit)
    check("systemd-analyze", "security", "--offline=true", "--threshold=20", unit)


def test_container_image_includes_every_library_and_its_license(binary, tmp_path):
    check(DEPLOY / "stage-rootfs", binary, tmp_path)
    root = tmp_path / "system"
    directories = ":".join({str(path.parent) for path in root.rglob("*.so*")})
    listing = check(
        next(root.rglob("ld-linux*")),
        "--library-path",
        directories,
        "--list",
        root / "usr/bin/vectron",
    )
    libraries = re.findall(r"=> (\S+)", listing)
    assert libraries and all(path.startswith(str(root)) for path in libraries), listing
    # These libraries must be linked dynamically, so that system updates deliver security fixes.
    for name in ("libssl.so", "libcrypto.so", "libnghttp2.so"):
        assert any(name in path for path in libraries), listing
    docs = root / "usr/share/doc"
    # Check one shared, one static and one header-only library.
    for package in ("libc6", "librocksdb-dev", "libcli11-dev"):
        assert "Copyright" in (docs / package / "copyright").read_text()
        assert f"  {package}: " in (docs / "vectron/THIRD-PARTY").read_text()
    assert list(docs.glob("vectron/crates/raft-[0-9]*/LICENSE"))
    assert (root / "usr/share/common-licenses/LGPL-2.1").is_file()
