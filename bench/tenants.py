"""The cost of tenants, and one tenant's latency while another floods the node."""

import contextlib
import itertools
import multiprocessing
import pathlib
import statistics
import time

from bench import replication
from bench.harness import load, measures, rest
from bench.harness.reporting import Row, at_most, make_parser, print_status, report
from vectron_tools import local_cluster, texmex

SHARED, ALONE = "/collections/shared", "/collections/alone"
MULTITENANT = {"sharding_method": "custom"}
TENANT_POINTS = 1_000
FLOOD_CLIENTS = 64
ROUNDS = 5
BYTES_PER_TENANT_MAX = 200
CPU_RATIO_MAX = 1.3
P99_RATIO_MAX = 3


def anonymous_bytes(arguments, directory, has_tenants):
    """Returns the memory of a restarted node that has 1 to 10 points for each tenant."""
    # Ten tenants have 55 points. The vectors are short, because their size does not matter here.
    owners = [tenant for tenant in range(10) for _ in range(tenant + 1)]

    def point(row):
        tenant = {"shard_key": f"tenant-{row // 55 * 10 + owners[row % 55]}"} if has_tenants else {}
        return {"id": row, "vector": [row % 1_009, row % 1_013, row % 1_019, row % 1_021], **tenant}

    with local_cluster.temporary(arguments.binary, directory, print_status, 1) as cluster:
        node = cluster.nodes[0]
        vectors = {"size": 4, "distance": "Euclid", "hnsw_config": {"m": 4, "ef_construct": 8}}
        node.call("PUT", SHARED, {"vectors": vectors} | (MULTITENANT if has_tenants else {}))
        rest.store_points(node, SHARED, arguments.tenants * 55 // 10, 5_000, point)
        rest.wait_indexed(node, SHARED)
        node.restart(timeout_s=600)
        rest.wait_indexed(node, SHARED)
        replication.wait_idle(cluster)
        return node.memory_bytes("RssAnon")


def measure_memory(arguments, directory):
    print_status(f"loading {arguments.tenants:,} tenants, and the same points without tenants")
    plain, shared = (anonymous_bytes(arguments, directory / str(t), t) for t in (False, True))
    return {"plain_bytes": plain, "bytes_per_tenant": (shared - plain) / arguments.tenants}


class Tenants:
    """One node with tenants of real vectors in 16 shards, and tenant 0's points on their own."""

    def __init__(self, data, node):
        self.node = node
        self._base, self._queries = (
            texmex.VectorReader(data.base),
            texmex.VectorReader(data.queries),
        )
        vectors = {"vectors": {"size": self._base.dimension, "distance": "Cosine"}}
        node.call("PUT", SHARED, vectors | MULTITENANT | {"shard_number": 16})
        node.call("PUT", ALONE, vectors)
        rows = min(self._base.count, 100 * TENANT_POINTS)
        rest.store_points(
            node, SHARED, rows, 500, lambda row: self.point(row, row // TENANT_POINTS)
        )
        rest.store_points(node, ALONE, TENANT_POINTS, 500, self.point)
        for collection in (SHARED, ALONE):
            rest.wait_indexed(node, collection)

    def point(self, row, tenant=None):
        return {
            "id": row,
            "vector": self._base.row(row),
            "payload": {"row": row},
            "shard_key": tenant,
        }

    def query(self, index, tenant=None):
        vector = self._queries.row(index % self._queries.count)
        return {"query": vector, "with_payload": True, "shard_key": tenant}

    def measure_search(self):
        """Returns the server's CPU time for each search in microseconds, by collection and round."""
        requests = {
            path: [
                rest.request("POST", f"{path}/points/query", self.query(i, t)) for i in range(200)
            ]
            * 20
            for path, t in ((SHARED, 0), (ALONE, None))
        }
        costs = {path: [] for path in requests}
        for number in range(ROUNDS):
            for path, encoded in measures.alternating(requests.items(), number):
                before = self.node.cpu_seconds()
                rest.send_all(self.node, encoded, 4)
                costs[path].append(1e6 * (self.node.cpu_seconds() - before) / len(encoded))
        return costs

    def measure_flood(self):
        """Returns the p99 latencies of tenant 0 in milliseconds, by what tenant 1 sends."""
        batch = {"points": [self.point(TENANT_POINTS + i, 1) for i in range(100)]}
        floods = {
            "nothing": None,
            "searches": rest.request("POST", f"{SHARED}/points/query", self.query(0, 1)),
            "upserts": rest.request("PUT", f"{SHARED}/points", batch),
        }

        def sender(method, route, make_body):
            return lambda i: rest.http(
                method, self.node.http_address, SHARED + route, make_body(i), 60
            )

        search = sender("POST", "/points/query", lambda i: self.query(i, 0))
        write = sender("PUT", "/points", lambda i: {"points": [self.point(i % TENANT_POINTS, 0)]})
        result = {}
        for name, request in floods.items():
            with (
                self._flood(request),
                load.Load(search, 8, rate=50) as searches,
                load.Load(write, 8, rate=25) as writes,
            ):
                time.sleep(15)
            result[name] = {
                kind: load.summarize(load.check(each.completed()))["p99_ms"]
                for kind, each in (("search", searches), ("write", writes))
            }
        return result

    @contextlib.contextmanager
    def _flood(self, request):
        # In a process of its own, or the measured requests would wait for the interpreter lock.
        context = multiprocessing.get_context("fork")
        stop = context.Event()
        requests = itertools.takewhile(
            lambda each: each and not stop.is_set(), itertools.repeat(request)
        )
        flooder = context.Process(target=rest.send_all, args=(self.node, requests, FLOOD_CLIENTS))
        flooder.start()
        try:
            yield
        finally:
            stop.set()
            flooder.join()
        if flooder.exitcode != 0:
            raise RuntimeError("a request of the flood has failed")


def measure(arguments, directory):
    result, parts = {}, [arguments.only] if arguments.only else ["memory", "search", "flood"]
    if "memory" in parts:
        result["memory"] = measure_memory(arguments, directory)
    if parts != ["memory"]:
        with local_cluster.temporary(
            arguments.binary, directory / "real", print_status, 1
        ) as cluster:
            tenants = Tenants(texmex.find_texmex(arguments.data), cluster.nodes[0])
            replication.wait_idle(cluster)
            if "search" in parts:
                result["search"] = tenants.measure_search()
            if "flood" in parts:
                result["flood"] = tenants.measure_flood()
    return result


def table_rows(result):
    rows = []
    if memory := result.get("memory"):
        rows.append(
            at_most(
                "memory for each tenant", memory["bytes_per_tenant"], BYTES_PER_TENANT_MAX, " B"
            )
        )
    if costs := result.get("search"):
        rows += [
            Row(f"search CPU in {path}", f"{statistics.median(costs[path]):.0f} µs")
            for path in costs
        ]
        ratio = statistics.median(own / alone for own, alone in zip(costs[SHARED], costs[ALONE]))
        rows.append(at_most("search CPU, shared / alone", ratio, CPU_RATIO_MAX))
    floods = result.get("flood", {})
    for name, kind in itertools.product(list(floods)[1:], ("search", "write")):
        quiet, loud = floods["nothing"][kind], floods[name][kind]
        measured = f"{loud / quiet:.2f} ({quiet:.1f} to {loud:.1f} ms)"
        rows.append(
            at_most(f"{kind} p99 in a flood of {name}", loud / quiet, P99_RATIO_MAX, "", measured)
        )
    return rows


if __name__ == "__main__":
    parser = make_parser("tenants", __doc__)
    parser.add_argument("data", type=pathlib.Path, help="directory with a TEXMEX data set")
    parser.add_argument("--tenants", type=int, default=1_000_000, help="for the memory measurement")
    parser.add_argument("--only", choices=("memory", "search", "flood"))
    report(parser.parse_args(), measure, table_rows)
