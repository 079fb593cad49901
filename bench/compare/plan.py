"""Selects and orders the cells of a benchmark run.

A cell is one experiment on one database system with one set of parameters.
"""

import itertools
from dataclasses import dataclass, field, replace

# "operations" measures operational complexity: it counts a deployment's Kubernetes resources.
EXPERIMENTS = ("ingestion", "search", "faults", "elasticity", "operations")
# Kill the control-plane leader, kill a data node, or pause a data node.
FAULTS = ("control", "data", "pause")
# A load is an ingestion workload: (number of clients, batch size). The reference load inserts the
# data for the other experiments. The grid has all other combinations.
REFERENCE_LOAD = (8, 1000)
_GRID_CLIENTS = (1, 8, 32)
_GRID_BATCHES = (100, 1000, 5000)
# In the release profile, a run of any part fits into two hours on two cores. A part of the grid is
# named after its number of clients.
DEFAULT_PARTS = ("single", "cluster", "operations", *(f"single-grid-{n}" for n in _GRID_CLIENTS))
PARTS = (*DEFAULT_PARTS, *(f"cluster-grid-{n}" for n in _GRID_CLIENTS))


def _option(default, description):
    return field(default=default, metadata={"help": description})


@dataclass(frozen=True)
class Profile:
    """The scale of a run. Each field is also a command-line option."""

    size: int = _option(50_000, "vectors to ingest and then search on a single node")
    grid_size: int = _option(10_000, "vectors for each load of the grid")
    cluster_size: int = _option(10_000, "vectors for the experiments on a cluster")
    queries: int = _option(500, "distinct queries")
    rate_seconds: float = _option(2, "duration of each fixed-rate search run")
    disk_delay_seconds: float = _option(15, "time from a cluster's load to its second disk figure")
    repetitions: int = _option(2, "repetitions of each fault")
    fault_rate: int = _option(10, "requests/s of each type (write, search, read) during faults")
    stable_seconds: float = _option(3, "seconds without disruption that count as recovered")
    outage_seconds: float = _option(60, "timeout for failover")
    heal_seconds: float = _option(60, "timeout for a killed or paused node to rejoin")
    settle_seconds: float = _option(15, "seconds without a move that count as rebalanced")
    cell_timeout: float = _option(300, "seconds after which a cell fails")
    grid_timeout: float = _option(300, "seconds after which a load of the grid is too slow")
    attempts: int = _option(1, "tries to measure without other work on the machine; 1 accepts any")


_RELEASE = Profile(
    size=1_000_000,
    grid_size=1_000_000,
    cluster_size=1_000_000,
    queries=10_000,
    rate_seconds=10,
    disk_delay_seconds=300,
    repetitions=3,
    stable_seconds=10,
    heal_seconds=600,
    settle_seconds=90,
    cell_timeout=4 * 3600,
    grid_timeout=1800,
    attempts=3,
)
PROFILES = {
    "small": Profile(),
    "release": _RELEASE,
    "full": replace(
        _RELEASE,
        rate_seconds=100,
        repetitions=5,
        stable_seconds=40,
        outage_seconds=180,
        grid_timeout=4 * 3600,
    ),
}


@dataclass(frozen=True)
class Cell:
    """One experiment on one system with one set of parameters. Results are saved per cell."""

    experiment: str
    system: str
    topology: str = "cluster"
    size: int = 0
    clients: int = REFERENCE_LOAD[0]
    batch: int = REFERENCE_LOAD[1]
    fault: str = "none"
    repetition: int = 1

    @property
    def node_count(self):
        return 3 if self.topology == "cluster" else 1

    @property
    def spare_count(self):
        """The number of nodes that the elasticity experiment adds."""
        return 2 if self.topology == "cluster" else 0

    @property
    def is_in_grid(self):
        return (self.clients, self.batch) != REFERENCE_LOAD

    @property
    def key(self):
        parts = [self.experiment, self.system]
        if self.experiment != "operations":
            parts += [self.topology, self.size]
        if self.experiment == "ingestion":
            parts.append(f"{self.clients}x{self.batch}")
        if self.experiment == "faults":
            parts += [self.fault, self.repetition]
        return "-".join(map(str, parts))


def topology_of(part):
    """Returns "single" or "cluster", or None for a part that needs no server."""
    return None if part == "operations" else part.partition("-")[0]


def plan(profile, vector_count, part, systems, experiments=EXPERIMENTS):
    """Returns the groups of cells of one run; the cells of a group share one deployment.

    The systems' groups are interleaved, so drift in the machine's speed affects them equally.
    """
    topology, _, clients = part.partition("-grid-")

    def groups_of(system):
        def cell(experiment, size, *load, **fault):
            return Cell(experiment, system, topology, min(size, vector_count), *load, **fault)

        if part == "operations":
            return [[Cell("operations", system)]]
        if part == "single":
            return [[cell(name, profile.size) for name in ("ingestion", "search")]]
        if part == "cluster":
            cells = [cell(name, profile.cluster_size) for name in ("ingestion", "search", "faults")]
            faults = itertools.product(FAULTS, range(1, profile.repetitions + 1))
            cells += [replace(cells[-1], fault=fault, repetition=n) for fault, n in faults]
            # Elasticity comes last, because it changes the cluster for good.
            return [[*cells, cell("elasticity", profile.cluster_size)]]
        loads = [cell("ingestion", profile.grid_size, int(clients), n) for n in _GRID_BATCHES]
        return [[load] for load in loads if load.is_in_grid]

    groups = itertools.chain.from_iterable(zip(*map(groups_of, systems)))
    selected = ([cell for cell in group if cell.experiment in experiments] for group in groups)
    return list(filter(None, selected))
