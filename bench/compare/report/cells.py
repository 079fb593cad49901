"""Selects, groups and labels the cells of a benchmark results file.

A cell is one benchmark case: the parameters of a plan.Cell and its result, as a dict.
"""

import collections
import math

from .. import SYSTEMS

FAULT_NAMES = {
    "none": "no fault",
    "control": "control-plane leader killed",
    "data": "data node killed",
    "pause": "data node paused",
}


def successful_cells(document, experiment):
    """Returns an experiment's successful cells in presentation order."""
    return sorted(
        (
            c
            for c in document["cells"].values()
            if c["experiment"] == experiment and c["status"] == "ok"
        ),
        key=lambda c: (
            c["topology"] != "single",
            -c["size"],
            c["clients"],
            c["batch"],
            list(FAULT_NAMES).index(c["fault"]),
            SYSTEMS.index(c["system"]),
        ),
    )


def group_by(cells, key):
    groups = collections.defaultdict(list)
    for cell in cells:
        groups[key(cell)].append(cell)
    return dict(groups)


def system(cell):
    return cell["system"].title()


def system_and_version(cell):
    return f"{system(cell)} {cell['configuration']['version']}"


def nodes(cell):
    return "one node" if cell["topology"] == "single" else "three nodes"


def scale(cell):
    """Returns a label with the cluster size and the dataset size."""
    return f"{nodes(cell)}, {cell['size']:,} vectors"


def clients_and_batch(cell):
    return f"{cell['clients']} × {cell['batch']:,}"


def fault(cell):
    return FAULT_NAMES[cell["fault"]]


def recovery_s(cell, *kinds):
    """Returns the longest time that any of the given kinds of request took to recover from a fault.

    Returns infinity if one of the kinds never recovered.
    """
    times = [cell["result"]["kinds"][kind]["recovery_s"] for kind in kinds]
    return math.inf if None in times else max(times)


def disruption_s(cell, rate, *kinds):
    """Returns for how long the worst of the given kinds of request failed or stalled.

    Each is sent `rate` times a second. Unlike the recovery time, this does not count the healthy
    time between the fault and a later stall.
    """
    return max(cell["result"]["kinds"][kind]["disrupted"] for kind in kinds) / rate


def searches_per_cpu_s(run):
    """Returns successful searches per second of server CPU time; None for remote servers.

    Unlike searches per second, this is not capped by the speed of the load generator.
    """
    cpu_s = run["server_cpu_s"]
    return (run["requests"] - run["failed"]) / cpu_s if cpu_s else None


def layouts(cells):
    """Yields (name, cell, Kubernetes resource counts) for each rendered Helm deployment.

    `cells` belong to the "operations" experiment, which renders each system's Helm chart. A chart
    that was also rendered with each server role in its own pods yields a second deployment.
    """
    for cell in cells:
        result = cell["result"]
        yield system(cell), cell, result
        if result["separate_roles"]:
            yield f"{system(cell)}, separate", cell, result | result["separate_roles"]
