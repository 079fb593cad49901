"""Selection and grouping of the benchmark cases (plan.Cell) in a results document."""

import collections
import math

from .. import SYSTEMS

FAULT_NAMES = {"none": "no fault", "control": "control leader killed", "data": "data node killed"}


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


def scale(cell):
    nodes = "one node" if cell["topology"] == "single" else "three nodes"
    return f"{nodes}, {cell['size']:,} vectors"


def load(cell):
    return f"{cell['clients']} × {cell['batch']:,}"


def fault(cell):
    return FAULT_NAMES[cell["fault"]]


def recovery_s(cell, *kinds):
    """Returns the longest recovery time among request `kinds`; infinity if one never recovered."""
    times = [cell["result"]["kinds"][kind]["recovery_s"] for kind in kinds]
    return math.inf if None in times else max(times)


def searches_per_cpu_s(run):
    """Returns successful searches per second of server CPU time; None for remote servers.

    Unlike searches per second, this is not capped by the speed of the load generator.
    """
    cpu_s = run["server_cpu_s"]
    return (run["requests"] - run["failed"]) / cpu_s if cpu_s else None


def layouts(cells):
    """Yields (name, cell, counts) for each deployment that the operations cells rendered."""
    for cell in cells:
        result = cell["result"]
        yield system(cell), cell, result
        if result["separate_roles"]:
            yield f"{system(cell)}, separate", cell, result | result["separate_roles"]
