"""Selects, groups and labels the cells of a benchmark results file.

A cell is one benchmark case: the parameters of a plan.Cell and its result, as a dict.
"""

import collections
import math

from .. import SYSTEMS
from ..plan import REFERENCE_LOAD
from ..results import peer_of

FAULT_NAMES = {
    "none": "no fault",
    "control": "control-plane leader killed",
    "data": "data node killed",
    "pause": "data node paused",
}


def select_cells(document, experiment, status="ok"):
    """Returns an experiment's cells that have `status`, in presentation order."""
    return sorted(
        (
            c
            for c in document["cells"].values()
            if c["experiment"] == experiment and c["status"] == status
        ),
        key=lambda c: (
            c["topology"] != "single",
            -c["size"],
            c["clients"],
            c["batch"],
            list(FAULT_NAMES).index(c["fault"]),
            SYSTEMS.index(peer_of(c["run"])),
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


def peer(cell):
    """Returns the system that Vectron was compared with in the cell's run."""
    return peer_of(cell["run"]).title()


def peers(cells):
    present = set(map(peer, cells))
    return [name.title() for name in SYSTEMS if name.title() in present]


def settings_of(document, cell):
    return document["runs"][cell["run"]]["settings"]


def system_and_version(cell):
    return f"{system(cell)} {cell['configuration']['version']}"


def nodes(cell):
    return "one node" if cell["topology"] == "single" else "three nodes"


def scale(cell):
    """Returns a label with the cluster size and the dataset size."""
    return f"{nodes(cell)}, {cell['size']:,} vectors"


def clients_and_batch(cell):
    return f"{cell['clients']} × {cell['batch']:,}"


def is_in_grid(cell):
    return (cell["clients"], cell["batch"]) != REFERENCE_LOAD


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


def fastest_closed_loop(cell, recall):
    """Returns the closed loop with the most searches per second at `recall` or above, or None."""
    result = cell["result"]
    runs = [*result["curve"], *(runs["closed_loop"] for runs in result["settings"].values())]
    reaching = [run for run in runs if run["recall"] >= recall]
    return max(reaching, key=lambda run: (not run["failed"], run["qps"]), default=None)


def fastest_open_loops(cell, recall):
    """Returns the open loop with the lowest p99 for each rate, of the efs that reach `recall`."""
    settings = cell["result"]["settings"].values()
    reaching = [runs["open_loop"] for runs in settings if runs["closed_loop"]["recall"] >= recall]
    return [min(runs, key=lambda run: run["p99_ms"] or math.inf) for runs in zip(*reaching)]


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
    for *_, cell in group_by(cells, system).values():  # Every run counts Vectron's resources.
        result = cell["result"]
        yield system(cell), cell, result
        if result["separate_roles"]:
            yield f"{system(cell)}, separate", cell, result | result["separate_roles"]
