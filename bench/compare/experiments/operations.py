"""Counts the Kubernetes resources in a database's smallest highly available deployment.

This is experiment 5 of docs/comparison.md. It only renders the Helm chart and installs nothing.
"""

import re

import yaml

from ..util import run


def count_values(values):
    """Returns the number of leaves in a tree of Helm values."""
    return sum(map(count_values, values.values())) if isinstance(values, dict) and values else 1


def count_manifests(rendered):
    """Counts the long-lived resources in the output of `helm template`, without hooks and Jobs.

    The result also lists, under "dependencies", the subcharts that run pods.
    """
    counts = dict.fromkeys(("pods", "workloads", "services", "volumes", "configuration_files"), 0)
    dependencies = set()
    for text in re.split(r"^---\s*$", rendered, flags=re.MULTILINE):
        manifest = yaml.safe_load(text)
        if not manifest or "helm.sh/hook" in (manifest["metadata"].get("annotations") or {}):
            continue
        match manifest["kind"]:
            case "Deployment" | "StatefulSet" if replicas := manifest["spec"].get("replicas", 1):
                counts["workloads"] += 1
                counts["pods"] += replicas
                counts["volumes"] += replicas * len(
                    manifest["spec"].get("volumeClaimTemplates") or []
                )
                dependencies.update(re.findall(r"# Source: [^/]+/charts/([^/]+)/", text))
            case "PersistentVolumeClaim":
                counts["volumes"] += 1
            case "Service":
                counts["services"] += 1
            case "ConfigMap":
                counts["configuration_files"] += len(manifest.get("data") or {})
    return counts | {"dependencies": sorted(dependencies)}


def measure(chart):
    """Renders a charts.Chart with its high-availability values and counts the resources.

    If the chart can run each role in its own pods, "separate_roles" has the counts of that layout.
    """
    path = chart.locate()
    metadata = yaml.safe_load(run("helm", "show", "chart", path))

    def render(values):
        rendered = run("helm", "template", chart.name, path, *chart.set_flags(values))
        return {"values_set": values} | count_manifests(rendered)

    values = chart.required | chart.cluster
    return {
        "chart_version": metadata["version"],
        "server_version": metadata["appVersion"],
        "steps": chart.install_steps(),
        "values_offered": count_values(yaml.safe_load(run("helm", "show", "values", path))),
        "separate_roles": render(values | chart.separate_roles) if chart.separate_roles else None,
        **render(values),
    }
