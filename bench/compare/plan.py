"""Selects and orders the cells of a benchmark run.

A cell is one experiment on one database system with one set of parameters.
"""

import itertools
from dataclasses import dataclass, field, replace

# "operations" measures operational complexity: it counts a deployment's Kubernetes resources.
EXPERIMENTS = ("ingestion", "search", "faults", "elasticity", "operations")
TOPOLOGIES = ("single", "cluster")
# Kill the control-plane leader, kill a data node, or pause a data node.
FAULTS = ("control", "data", "pause")
# A load is an ingestion workload: (number of clients, batch size). The reference load inserts the
# data for the search experiment. GRID lists all the loads that the ingestion experiment measures.
REFERENCE_LOAD = (8, 1000)
GRID = tuple(itertools.product((1, 8, 32), (100, 1000, 5000)))
LOADS = tuple(f"{clients}x{batch}" for clients, batch in GRID)


def _option(default, description):
    return field(default=default, metadata={"help": description})


@dataclass(frozen=True)
class Profile:
    """The scale of a run. Each field is also a command-line option."""

    size: int = _option(50_000, "vectors to ingest and then search on a single node")
    grid_size: int = _option(10_000, "vectors for each ingestion-only workload")
    cluster_size: int = _option(10_000, "vectors to ingest and then search on a cluster")
    fault_size: int = _option(3_000, "vectors loaded before faults are injected or nodes added")
    queries: int = _option(500, "distinct queries")
    cluster_queries: int = _option(500, "distinct queries on a cluster")
    rate_seconds: float = _option(2, "duration of each fixed-rate search run")
    cluster_rate_seconds: float = _option(2, "duration of each fixed-rate search run on a cluster")
    repetitions: int = _option(2, "repetitions of each fault")
    fault_rate: int = _option(10, "requests/s of each type (write, search, read) during faults")
    stable_seconds: float = _option(3, "seconds without disruption that count as recovered")
    outage_seconds: float = _option(60, "timeout for failover")
    heal_seconds: float = _option(60, "timeout for a killed or paused node to rejoin")
    settle_seconds: float = _option(15, "seconds without a move that count as rebalanced")
    cell_timeout: float = _option(300, "seconds after which a cell fails")


_FULL = Profile(
    size=1_000_000,
    grid_size=1_000_000,
    cluster_size=1_000_000,
    fault_size=200_000,
    queries=10_000,
    cluster_queries=10_000,
    rate_seconds=100,
    cluster_rate_seconds=100,
    repetitions=5,
    stable_seconds=40,
    outage_seconds=180,
    heal_seconds=600,
    settle_seconds=90,
    cell_timeout=4 * 3600,
)
PROFILES = {
    "small": Profile(),
    "release": replace(
        _FULL,
        fault_size=1_000_000,
        rate_seconds=10,
        cluster_rate_seconds=10,
        repetitions=3,
        stable_seconds=10,
        outage_seconds=60,
    ),
    "full": _FULL,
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
    def load(self):
        return f"{self.clients}x{self.batch}"

    @property
    def key(self):
        parts = [self.experiment, self.system]
        if self.experiment != "operations":
            parts += [self.topology, self.size]
        if self.experiment == "ingestion":
            parts.append(self.load)
        if self.experiment == "faults":
            parts += [self.fault, self.repetition]
        return "-".join(map(str, parts))


def plan(profile, vector_count, systems, experiments, topologies, grid_topologies, loads=LOADS):
    """Returns groups of cells; the cells of a group share one deployment.

    The systems' groups are interleaved, so drift in the machine's speed affects them equally. The
    most important cells come first, so an interrupted run is still useful.
    """

    def groups_of(system):
        def cell(experiment, topology, size, *load, **fault):
            return Cell(experiment, system, topology, min(size, vector_count), *load, **fault)

        yield [Cell("operations", system)]
        yield [cell(name, "single", profile.size) for name in ("ingestion", "search")]
        baseline = cell("faults", "cluster", profile.fault_size)
        faults = [baseline] + [
            replace(baseline, fault=fault, repetition=number + 1)
            for fault in FAULTS
            for number in range(profile.repetitions)
        ]
        # Elasticity comes last, because it changes the cluster for good.
        changes = [*faults, cell("elasticity", "cluster", profile.fault_size)]
        cluster = [cell(name, "cluster", profile.cluster_size) for name in ("ingestion", "search")]
        # Loading takes minutes, so reuse the search experiment's cluster if possible.
        yield from [cluster + changes] if baseline.size == cluster[0].size else [cluster, changes]
        for topology, load in itertools.product(grid_topologies, GRID):
            yield [cell("ingestion", topology, profile.grid_size, *load)]

    def selected(cell):
        if cell.experiment == "ingestion" and cell.load not in loads:
            return False
        return cell.experiment in experiments and (
            cell.experiment == "operations" or cell.topology in topologies
        )

    groups, seen = [], set()
    for group in itertools.chain.from_iterable(zip(*map(groups_of, systems))):
        if cells := [cell for cell in group if selected(cell) and cell not in seen]:
            groups.append(cells)
            seen.update(cells)
    return groups
