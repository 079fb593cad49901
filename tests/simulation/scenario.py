"""One run: start a cluster, inject faults under load, end them, and check the outcome."""

from simulation import memory
from simulation.clients import Documents, IdSets, Metadata, Registers, Stop
from simulation.cluster import Node
from simulation.copies import Copies
from simulation.faults import SWITCH_LOG, Faults
from simulation.tenants import Chunks, Expiring
from simulation.world import MS, SECOND, Failure

FAULT_PHASE = 8 * SECOND  # in which faults begin
INITIAL_POINT_COUNT = 400  # of the documents, if the thresholds are small


def run(cluster, check_history):
    """Runs as a task of the cluster's world. Raises Failure if a check fails."""
    world, varies_memory = cluster.world, cluster.focus == "memory"
    if varies_memory:
        memory.vary_limits(cluster)
    for node in cluster.nodes:
        node.serve()
    registers, documents, id_sets = Registers(cluster), Documents(cluster), IdSets(cluster)
    world.wait_until("the cluster to form", lambda: all(_is_up(cluster, n) for n in cluster.nodes))
    chunks, expiring = Chunks(cluster), Expiring(cluster)
    has_tenants = world.rng.random() < 0.35
    workloads = [registers, documents, *[chunks] * has_tenants]
    for workload in workloads:
        _create_collection(cluster, workload)
    world.wait_until("the payload indexes", lambda: documents.declare_indexes(cluster.any_node()))
    if cluster.has_small_thresholds:
        count = memory.INITIAL_POINT_COUNT if varies_memory else INITIAL_POINT_COUNT
        world.wait_until("the first points", lambda: documents.insert(cluster.any_node(), count))

    if has_tenants:
        chunks.replace_across_election()

    if cluster.focus == "ivf" and world.rng.random() < 0.5:
        documents.thin_out(cluster.any_node())
    elif cluster.focus == "ivf":
        _crash_with_queued_vectors(cluster, documents)
    if cluster.focus is None and world.rng.random() < 0.3:
        registers.search_behind_a_partition()

    stop = Stop(world)
    pressure = memory.MemoryPressure(cluster, documents, stop)
    if varies_memory:
        pressure.check_restart()
        pressure.check_restore()

    def run_client(workload, pause_s):
        # A client mostly stays with its node, so that a partition does not hold up all clients.
        node = cluster.any_node()
        while not stop.wait(pause_s):
            node = cluster.any_node() if world.rng.random() < 0.15 else node
            world.rng.choice(workload.operations)(node)

    def keep_resharding():
        while not stop.wait(1):
            faults.reshard()

    def write_at_switches():
        while not stop.is_set:
            if world.wait_for_log(SWITCH_LOG, SECOND):
                tasks.extend(world.spawn(documents.insert, node) for node in cluster.nodes)

    faults = Faults(cluster, [workload.NAME for workload in workloads])
    metadata = Metadata(cluster, registers.history, stop)
    tasks = [world.spawn(run_client, registers, 0), world.spawn(run_client, documents, 0.05)]
    if faults.is_for_switches:
        tasks.append(world.spawn(write_at_switches))
    # A split or a merge is short, so only a steady supply of them meets faults at every step.
    if not faults.is_for_switches and world.rng.random() < 0.5:
        tasks += [world.spawn(keep_resharding), world.spawn(run_client, id_sets, 0.1)]
    if has_tenants:
        tasks += [world.spawn(run_client, chunks, 0) for _ in range(3)]
        tasks.append(world.spawn(run_client, expiring, 0.1))
        faults.names += ["clock_ahead"] * (world.rng.random() < 0.4)
    # A shard that is created while nodes are down or drained starts with too few replicas to
    # survive the loss of a disk.
    elif not faults.is_destructive and world.rng.random() < 0.5:
        tasks += map(world.spawn, metadata.clients())
        # Few metadata changes complete under faults, so the first ones get a head start. On the
        # slowest disks, collections are created faster than their shards open, and none completes.
        end = world.now + 5 * SECOND
        world.wait_until("a head start", lambda: metadata.has_switched_alias() or world.now > end)
    else:
        tasks += [world.spawn(run_client, registers, 0) for _ in range(3)]
        tasks.append(world.spawn(run_client, documents, 0.05))

    # A clone that is made while a node is down has too few replicas to survive the loss of a disk.
    can_clone = cluster.starts_upgraded and not faults.is_destructive and not varies_memory
    copies = Copies(cluster, documents, stop)
    if can_clone and world.rng.random() < 0.5:
        tasks.append(world.spawn(copies.run))

    if varies_memory:
        tasks += pressure.start(faults)
    tasks += _start_faults(cluster, faults)
    world.wait(2 * SECOND)
    stop.is_set = True
    world.wait_until("the faults to end", lambda: all(task.dead for task in tasks))
    world.log("fault", "all faults have ended")

    try:
        if varies_memory:
            pressure.end()
        _await_recovery(cluster, workloads, id_sets)
        # By chance alone, too few runs would complete one.
        if cluster.focus == "ivf":
            world.wait_until("a clone", copies.run_once)
            world.wait_until("new numbers in lists", lambda: documents.renumber(cluster.any_node()))
        if has_tenants:
            world.wait_until("points to expire", lambda: expiring.check(cluster.any_node()))
    except Failure:
        for command in ("status", "shards"):  # for the trace
            cluster.admin(command)
        raise
    if metadata.incorrect:
        raise Failure(str(metadata.incorrect[0]))
    registers.check(check_history)
    chunks.check(check_history)


def _is_up(cluster, node):
    return cluster.request(node, "GET", "/collections").status == 200


def _create_collection(cluster, workload):
    body = {
        "vectors": {"size": workload.DIMENSION, "distance": "Euclid"},
        "shard_number": cluster.world.rng.choice([1, 1, 2]),
        "replication_factor": 3,
        "read_replicas": cluster.world.rng.choice([0, "all"]),
        **dict(workload.SETTINGS),
    }
    kind = cluster.world.rng.choice(["auto", *["ivf"] * 3 * cluster.starts_upgraded])
    kind = {"ivf": "ivf", "memory": "auto"}.get(cluster.focus, kind)
    body["hnsw_config"] = {"kind": kind, **body.get("hnsw_config", {})}
    cluster.world.wait_until(
        f"the creation of {workload.PATH}",
        lambda: (
            cluster.request(cluster.any_node(), "PUT", workload.PATH, body).status in (200, 409)
        ),
    )


def _crash_with_queued_vectors(cluster, documents):
    """Writes while the indexes are being saved, and checks what each node has after a crash."""
    world = cluster.world

    def insert_until(end):
        while world.now < end:
            documents.insert(cluster.any_node(), 1)
            world.wait(world.rng.randint(10, 100) * MS)

    def run_writers(*call):
        tasks = [world.spawn(*call) for _ in range(3)]
        world.wait_until("the inserts", lambda: all(task.dead for task in tasks))

    for writer in cluster.nodes:
        run_writers(documents.trickle, writer)
        # A checkpoint meets queued vectors only if the indexer is waiting for the disk.
        for node in cluster.nodes:
            node.disk.slowdown = 20
        run_writers(insert_until, world.now + SECOND)
        for node in cluster.nodes:
            node.disk.slowdown = 1
        world.wait(3 * SECOND)
        for node in cluster.nodes:
            node.hold(Node.kill)
            node.release(0, None)
        for node in cluster.nodes:
            world.wait_until(
                "a search after a crash",
                lambda node=node: documents.check_vectors(node, documents.WIDE),
            )


def _start_faults(cluster, faults):
    """Starts faults at random times, and returns their tasks."""
    world, tasks = cluster.world, []
    end = world.now + FAULT_PHASE

    def start(name):
        world.log("fault", name)
        tasks.append(world.spawn(getattr(faults, name)))

    # Many faults at once often stop all progress, and some bugs need progress during a fault.
    overlap_max = 1 if faults.is_aimed else world.rng.choice([1, 2, 100])
    # By chance alone, too few runs would reach its coverage mark.
    if cluster.has_small_thresholds and not faults.is_aimed:
        world.at(world.rng.randint(world.now, end), start, "memory_shortage")
    while world.now < end:
        world.wait(int(world.rng.expovariate(1.0) * SECOND))
        start(world.rng.choice(faults.names))
        while world.now < end and sum(not task.dead for task in tasks) >= overlap_max:
            world.wait(100 * MS)
    return tasks


def _await_recovery(cluster, workloads, id_sets):
    documents = next(workload for workload in workloads if isinstance(workload, Documents))
    cluster.world.wait_until(
        "the splits and merges to end", lambda: (cluster.status() or {}).get("reshardings") == []
    )
    cluster.world.wait_until("the id sets", lambda: id_sets.read_all(cluster.any_node()))
    # A run proves little if its requests fail, so each kind must work in the end.
    for operation in dict.fromkeys(op for workload in workloads for op in workload.operations):
        cluster.world.wait_until(
            f"{operation.__name__.strip('_')} to succeed",
            lambda operation=operation: operation(cluster.any_node()),
        )
    for node in cluster.nodes:
        cluster.world.wait_until(
            f"{node.name} to serve every shard",
            lambda node=node: (
                documents.insert(node) and all(workload.read_all(node) for workload in workloads)
            ),
        )
        cluster.world.wait_until(
            f"{node.name} to search postings", lambda node=node: documents.check_postings(node)
        )
        cluster.world.wait_until(
            f"{node.name} to search all vectors", lambda node=node: documents.check_vectors(node)
        )
        if cluster.has_small_thresholds:
            cluster.world.wait_until(
                f"{node.name} to search graphs", lambda node=node: documents.check_graphs(node)
            )
    cluster.world.wait_until("a comparison of the replicas", lambda: _are_replicas_equal(cluster))
    cluster.world.wait_until(
        "a healthy cluster", lambda: cluster.admin("status", "--check")[0] == 0
    )


def _are_replicas_equal(cluster):
    code, output = cluster.admin("verify")
    # The comparison may be the first to notice a corrupt file, which is then repaired.
    if "DIFFERENT" in output and not (cluster.may_lose_data and "CORRUPTION" in output):
        raise Failure(output)
    return code == 0
