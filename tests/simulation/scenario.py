"""One run: start a cluster, inject faults under load, end them, and check the outcome."""

from simulation.clients import Ledger, Metadata, Registers, Stop
from simulation.faults import FAULTS, Faults
from simulation.world import MS, SECOND, Failure

FAULT_PHASE = 15 * SECOND
RECOVERY_TIME_MAX = 120 * SECOND


def run(cluster, check_history):
    """Runs as a task of the cluster's world. Raises Failure if a check fails."""
    world, rng = cluster.world, cluster.world.rng
    for node in cluster.nodes:
        node.serve()
    registers, ledger = Registers(cluster), Ledger(cluster)
    _await(world, "the cluster to form", lambda: all(_is_ready(cluster, n) for n in cluster.nodes))
    for workload in (registers, ledger):
        _create_collection(cluster, workload)

    stop = Stop(world)

    def run_client(workload, pause_s):
        while not stop.wait(pause_s):
            workload.step(cluster.any_node())

    clients = [world.spawn(run_client, registers, 0) for _ in range(4)]
    clients += [world.spawn(run_client, ledger, 0.03) for _ in range(2)]
    metadata = Metadata(cluster, registers.history, stop)
    if rng.random() < 0.4:
        clients += map(world.spawn, metadata.clients())

    _inject_faults(cluster)
    stop.is_set = True
    _await(world, "the clients", lambda: all(client.dead for client in clients))
    for node in cluster.nodes:
        _await_service(cluster, node, registers, ledger)
    _await(world, "a comparison of the replicas", lambda: _are_replicas_equal(cluster))
    _await(
        world,
        "a healthy cluster",
        lambda: cluster.admin(cluster.any_node(), "status", "--check")[0] == 0,
    )
    if metadata.incorrect:
        raise Failure(str(metadata.incorrect[0]))
    registers.check(check_history)


def _inject_faults(cluster):
    """Injects a random subset of the kinds of faults, and returns when all have ended."""
    world, rng = cluster.world, cluster.world.rng
    faults, names, tasks = Faults(cluster), rng.sample(FAULTS, rng.randint(1, 6)), []
    end = world.now + FAULT_PHASE
    while world.now < end:
        world.wait(int(rng.expovariate(0.7) * SECOND))
        name = rng.choice(names)
        world.log("fault", name)
        tasks.append(world.spawn(getattr(faults, name)))
    _await(world, "the faults to end", lambda: all(task.dead for task in tasks))
    world.log("fault", "all faults have ended")


def _await(world, what, condition):
    deadline = world.now + RECOVERY_TIME_MAX
    while not condition():
        if world.now > deadline:
            raise Failure(f"timed out waiting for {what}")
        world.wait(500 * MS)


def _is_ready(cluster, node):
    return cluster.request(node, "GET", "/collections").status == 200


def _create_collection(cluster, workload):
    body = {
        "vectors": {"size": workload.DIMENSION, "distance": "Euclid"},
        "shard_number": cluster.world.rng.randint(1, 3),
        "replication_factor": 3,
    }
    _await(
        cluster.world,
        f"the creation of {workload.PATH}",
        lambda: (
            cluster.request(cluster.any_node(), "PUT", workload.PATH, body).status in (200, 409)
        ),
    )


def _await_service(cluster, node, registers, ledger):
    _await(
        cluster.world,
        f"{node.name} to serve every shard",
        lambda: ledger.append(node) and registers.read_all(node) and ledger.read_all(node),
    )


def _are_replicas_equal(cluster):
    code, output = cluster.admin(cluster.any_node(), "verify")
    # The comparison may be the first to notice a corrupt file, which is then repaired.
    if "DIFFERENT" in output and "CORRUPTION" not in output:
        raise Failure(output)
    return code == 0
