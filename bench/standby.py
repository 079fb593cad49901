"""Measures a standby's lag, its cost to the primary, and the pause of a planned switch.

Two clusters run on this machine, and reach each other through proxies that delay every byte. The
primary gets single-point writes of the vectors in FILE at a fixed rate. Rounds alternate between a
collection that the standby follows and one that it does not.
"""

import asyncio
import concurrent.futures
import contextlib
import itertools
import statistics
import threading
import time

from bench.harness import BenchError, load, rest
from bench.harness.reporting import Row, at_most, existing_path, make_parser, print_status, report
from vectron_tools import local_cluster
from vectron_tools.polling import wait_until

PROBE_PERIOD_S = 0.05
FIRST_PROBE_ID = 1 << 40
SWITCH_COUNT = 4


@contextlib.contextmanager
def slow_link(node, delay_s):
    """Yields an address that leads to the node's gRPC port, with this delay in each direction."""
    loop = asyncio.new_event_loop()

    async def forward(reader, writer):
        with contextlib.suppress(ConnectionError):
            while data := await reader.read(1 << 20):
                loop.call_later(delay_s, writer.write, data)
        loop.call_later(delay_s, writer.close)

    async def serve(reader, writer):
        far_reader, far_writer = await asyncio.open_connection(node.host, node.grpc_port)
        await asyncio.gather(forward(reader, far_writer), forward(far_reader, writer))

    server = loop.run_until_complete(asyncio.start_server(serve, "127.0.0.1", 0))
    threading.Thread(target=loop.run_forever, daemon=True).start()
    try:
        yield f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
    finally:
        loop.call_soon_threadsafe(server.close)


def write_point(node, name, point):
    body = {"points": [{"id": point, "vector": {}}]}
    return node.http("PUT", f"/collections/{name}/points", body)[0] == 200


def probe_lags(primary, standby, name, until):
    """Returns the times from the acknowledgement of a write until the standby returns it."""
    lags, pending, next_write = [], {}, time.monotonic()
    ids = itertools.count(FIRST_PROBE_ID)
    while not until.done() or pending:
        if not until.done() and time.monotonic() >= next_write:
            next_write += PROBE_PERIOD_S
            if write_point(primary, name, point := next(ids)):
                pending[point] = time.monotonic()
        if standby is None:  # The primary gets the same writes in both kinds of round.
            pending.clear()
        elif pending:
            found = standby.call("POST", f"/collections/{name}/points", {"ids": list(pending)})
            lags += [time.monotonic() - pending.pop(each["id"]) for each in found]
        time.sleep(0.01)
    return lags


def run_round(arguments, primary, standby, name):
    """Returns the primary's CPU seconds, the lags, and the rate of writes that was reached."""
    node = primary.nodes[0]
    flags = {"input": arguments.vectors, "collection": name}
    with open(arguments.vectors, "rb") as file:
        size = int.from_bytes(file.read(4), "little")
    node.call("PUT", f"/collections/{name}", {"vectors": {"size": size, "distance": "Cosine"}})
    if standby is not None:
        wait_until(lambda: standby.http("GET", f"/collections/{name}")[0] == 200, "the first copy")
    cpu_before, start = sum(each.cpu_seconds() for each in primary.nodes), time.monotonic()
    flags |= {"rows": arguments.rows, "batch": 1, "rate": arguments.rate}
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writes = pool.submit(node.run_bench, "ingest", **flags, clients=16)
        lags = probe_lags(node, standby, name, writes)
        writes.result()
    rate = arguments.rows / (time.monotonic() - start)
    for each in filter(None, (node, standby)):
        rest.wait_indexed(each, f"/collections/{name}")
    return sum(each.cpu_seconds() for each in primary.nodes) - cpu_before, lags, rate


def measure_switches(nodes, links, name):
    """Returns the longest time without a write in each switch, and the number of lost writes."""
    acknowledged, pauses, ids = {}, [], itertools.count(2 * FIRST_PROBE_ID)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for old in itertools.islice(itertools.cycle((0, 1)), SWITCH_COUNT):
            time.sleep(3)
            start, has_moved = time.monotonic(), False
            switch = pool.submit(nodes[old].client, "standby", "switch", links[1 - old])
            while not (switch.done() and (has_moved or switch.exception())):
                for side in (old, 1 - old):
                    if write_point(nodes[side], name, point := next(ids)):
                        acknowledged[point], has_moved = time.monotonic(), side != old
                        break
                time.sleep(0.005)
            switch.result()
            times = [start, *(at for at in acknowledged.values() if at > start)]
            pauses.append(max(b - a for a, b in itertools.pairwise(times)))
    found = nodes[0].call("POST", f"/collections/{name}/points", {"ids": list(acknowledged)})
    return pauses, len(acknowledged) - len(found)


def measure(arguments, directory):
    followed = [f"followed-{i}" for i in range(arguments.rounds)]
    with contextlib.ExitStack() as stack:
        primary, standby = (
            stack.enter_context(
                local_cluster.temporary(
                    arguments.binary, directory / name, print_status, arguments.nodes
                )
            )
            for name in ("primary", "standby")
        )
        nodes = [primary.nodes[0], standby.nodes[0]]
        links = [stack.enter_context(slow_link(n, arguments.round_trip_ms / 2e3)) for n in nodes]
        nodes[1].client("standby", "follow", links[0], *(f"--collection={n}" for n in followed))
        ratios, lags, rates = [], [], []
        for name in followed:
            print_status(f"writing to {name}, and to a collection that nobody follows")
            plain_s, _, _ = run_round(arguments, primary, None, f"not-{name}")
            followed_s, round_lags, rate = run_round(arguments, primary, nodes[1], name)
            ratios.append(followed_s / plain_s)
            lags += round_lags
            rates.append(rate)
        if not lags:
            raise BenchError("no write was observed on the standby")
        pauses, lost_count = measure_switches(nodes, links, followed[-1])
        nodes[1].client("standby", "verify", links[0])
    return {
        "writes_per_second": min(rates),
        "lag_p50_s": load.percentile_ms(lags, 50) / 1e3,
        "lag_p99_s": load.percentile_ms(lags, 99) / 1e3,
        "cpu_ratios": ratios,
        "switch_pauses_s": pauses,
        "lost_writes": lost_count,
    }


def table_rows(result):
    return [
        Row("writes a second", f"{result['writes_per_second']:.0f}"),
        Row("lag, p50", f"{result['lag_p50_s']:.2f} s"),
        at_most("lag, p99", result["lag_p99_s"], 1, " s"),
        at_most("the primary's CPU", statistics.median(result["cpu_ratios"]), 1.1, "x"),
        at_most("longest pause of writes in a switch", max(result["switch_pauses_s"]), 2, " s"),
        at_most(
            "writes lost in a switch", result["lost_writes"], 0, measured=str(result["lost_writes"])
        ),
    ]


if __name__ == "__main__":
    parser = make_parser("standby", __doc__)
    parser.add_argument("vectors", metavar="FILE", type=existing_path, help=".fvecs or .bvecs")
    parser.add_argument("--nodes", type=int, default=3, help="of each cluster")
    parser.add_argument("--rate", type=int, default=1000, help="writes a second")
    parser.add_argument("--rows", type=int, default=20_000, help="writes in each round")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--round-trip-ms", type=float, default=80)
    report(parser.parse_args(), measure, table_rows)
