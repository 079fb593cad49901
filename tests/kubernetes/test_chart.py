"""Renders the Helm chart with its optional features and checks the resulting resources."""

import json

import pytest
import yaml
from release import CHART, Release, run


def render(*flags):
    text = run("helm", "template", "db", CHART, "--namespace=prod", *flags)
    return {item["kind"]: item for item in yaml.safe_load_all(text) if item}


def test_optional_resources_are_accepted_by_the_api_server(tmp_path):
    flags = (
        "--set=topology=separate,gateway.autoscaling.enabled=true,worker.nodeSelector.disk=ssd,"
        "worker.storage.className=fast,image.pullSecrets[0].name=secret,"
        "networkPolicy.clients[0].podSelector.matchLabels.app=shop,ingress.rest.host=db.example"
    )
    run("helm", "lint", "--strict", CHART, flags)
    resources = render(flags)
    assert "replicas" not in resources["Deployment"]["spec"]
    volumes = resources["Deployment"]["spec"]["template"]["spec"]["volumes"]
    assert all("secret" in volume for volume in volumes)
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(resources.values()))
    Release("default").kubectl("create", "--dry-run=server", "--filename", tmp_path / "all.yaml")


def test_settings_become_flags():
    resources = render(
        '--set-json=settings={"connections-max":1000000,"label":["a=1","b=2"],"index-threads":9}',
        "--set=combined.settings.index-threads=7",
        "--set-json=combined.settings.trace-sample-ratio=0.25",
    )
    args = resources["StatefulSet"]["spec"]["template"]["spec"]["containers"][0]["args"]
    assert args[-5:] == [
        "--connections-max=1000000",
        "--index-threads=7",
        "--label=a=1",
        "--label=b=2",
        "--trace-sample-ratio=0.25",
    ]


def test_existing_secrets_replace_generated_ones():
    kinds = ("apiKey", "tls", "nodeTls")
    resources = render(*(f"--set=security.{kind}.existingSecret=my-{kind}" for kind in kinds))
    assert "Secret" not in resources
    assert all(f"my-{kind}" in str(resources["StatefulSet"]) for kind in kinds)


@pytest.mark.parametrize(
    "value, flags, scheme",
    [
        ("enabled=true", {"--tls-cert", "--node-cert"}, "HTTPS"),
        ("tls.terminatedByProxy=true", {"--behind-tls-proxy", "--node-cert"}, "HTTP"),
        ("enabled=false", {"--insecure"}, "HTTP"),
    ],
)
def test_security_modes(value, flags, scheme):
    pod = render(f"--set=security.{value}")["StatefulSet"]["spec"]["template"]["spec"]
    used = {arg.partition("=")[0] for arg in pod["containers"][0]["args"]}
    assert used & {"--tls-cert", "--node-cert", "--behind-tls-proxy", "--insecure"} == flags
    assert pod["containers"][0]["readinessProbe"]["httpGet"]["scheme"] == scheme


def test_backups_are_scheduled_and_only_servers_get_the_credentials():
    resources = render(
        '--set-json=backup={"url":"s3://b?region=r","existingSecret":"s3","schedule":"0 2 * * *"}'
    )
    [server] = resources["StatefulSet"]["spec"]["template"]["spec"]["containers"]
    assert "--backup-target=default=s3://b?region=r" in server["args"]
    assert server["envFrom"] == [{"secretRef": {"name": "s3"}}]
    [job] = resources["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    assert "--keep=7" in job["args"] and "envFrom" not in job


def test_a_role_can_take_the_place_of_the_credentials():
    role = {"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/backups"}
    resources = render(
        "--set=backup.url=s3://b", f"--set-json=serviceAccount.annotations={json.dumps(role)}"
    )
    assert resources["ServiceAccount"]["metadata"]["annotations"] == role
    assert not resources["StatefulSet"]["spec"]["template"]["spec"]["containers"][0]["envFrom"]


@pytest.mark.parametrize("url, separator", [("s3://b", "?"), ("s3://b?region=r", "&")])
def test_servers_get_the_backup_key(url, separator):
    values = {"url": url, "existingSecret": "s3", "existingKeySecret": "key"}
    pod = render(f"--set-json=backup={json.dumps(values)}")["StatefulSet"]["spec"]["template"]
    [server] = pod["spec"]["containers"]
    [path] = [each["mountPath"] for each in server["volumeMounts"] if each["name"] == "backup-key"]
    assert f"--backup-target=default={url}{separator}key_file={path}/key" in server["args"]
    volume = {"name": "backup-key", "secret": {"secretName": "key", "defaultMode": 0o440}}
    assert volume in pod["spec"]["volumes"]


@pytest.mark.parametrize(
    "protocol, terminated_by_proxy, port, backend",
    [("rest", False, 6333, "HTTPS"), ("rest", True, 6333, "HTTP"), ("grpc", False, 6334, "GRPCS")],
)
def test_an_ingress_reaches_the_port_of_its_protocol(protocol, terminated_by_proxy, port, backend):
    text = run(
        *("helm", "template", "db", CHART),
        f"--set=ingress.{protocol}.host=db.example,ingress.{protocol}.tlsSecret=public",
        f"--set=security.tls.terminatedByProxy={str(terminated_by_proxy).lower()}",
    )
    items = {(i["kind"], i["metadata"]["name"]): i for i in yaml.safe_load_all(text) if i}
    [ingress] = [item for (kind, _), item in items.items() if kind == "Ingress"]
    assert ingress["spec"]["tls"] == [{"hosts": ["db.example"], "secretName": "public"}]
    annotations = ingress["metadata"]["annotations"]
    assert annotations["nginx.ingress.kubernetes.io/backend-protocol"] == backend
    service = ingress["spec"]["rules"][0]["http"]["paths"][0]["backend"]["service"]
    ports = {p["name"]: p["port"] for p in items["Service", service["name"]]["spec"]["ports"]}
    assert ports[service["port"]["name"]] == port


@pytest.mark.parametrize(
    "value, name, is_created",
    [
        ("create=true", "db-vectron", True),
        ("name=mine", "mine", True),
        ("create=false", "default", False),
    ],
)
def test_servers_use_the_service_account(value, name, is_created):
    resources = render(f"--set=serviceAccount.{value}")
    assert resources["StatefulSet"]["spec"]["template"]["spec"]["serviceAccountName"] == name
    assert ("ServiceAccount" in resources) == is_created


def test_extra_variables_and_volumes_reach_every_server():
    variable, source = {"name": "KEY", "value": "1"}, {"secretRef": {"name": "provider"}}
    volume, mount = {"name": "nfs", "emptyDir": {}}, {"name": "nfs", "mountPath": "/backups"}
    extras = {"Env": variable, "EnvFrom": source, "Volumes": volume, "VolumeMounts": mount}
    flags = [f"--set-json=extra{name}={json.dumps([value])}" for name, value in extras.items()]
    resources = render("--set=topology=separate,security.enabled=false", *flags)
    for kind in ("StatefulSet", "Deployment"):
        pod = resources[kind]["spec"]["template"]["spec"]
        [server] = pod["containers"]
        assert (pod["volumes"], server["envFrom"]) == ([volume], [source])
        assert variable in server["env"] and mount in server["volumeMounts"]


def test_dashboard_is_labeled_for_grafana():
    config = render("--set=monitoring.dashboard.enabled=true")["ConfigMap"]
    assert config["metadata"]["labels"]["grafana_dashboard"] == "1"
    assert yaml.safe_load(config["data"]["vectron.json"])["title"] == "Vectron"


def test_alerts_are_scoped_to_the_release():
    resources = render(
        "--set=monitoring.prometheusRule.enabled=true",
        "--set=monitoring.serviceMonitor.enabled=true",
    )
    assert "ServiceMonitor" in resources
    for rule in resources["PrometheusRule"]["spec"]["groups"][0]["rules"]:
        assert 'namespace="prod",job="db-vectron-peers"' in rule["expr"]


@pytest.mark.parametrize(
    "value",
    [
        "topology=ring",
        "replicas=5",
        "placement.replicas=1",
        "gateway.storage.size=1Gi",
        "settings.data-dir=/tmp",
    ],
)
def test_invalid_values_are_rejected(value):
    with pytest.raises(AssertionError, match="schema"):
        render(f"--set={value}")
