"""Loads ten times more vectors than fit into memory, and reports how each cost grows."""

import contextlib
import pathlib
import statistics
import time

import grpc
import numpy as np

from bench.harness import BenchError, K, dataset, load, measures, native_api, rest
from bench.harness.reporting import Row, make_parser, print_status, report
from vectron_tools import vectron_process

NAME = "passages"
PATH = f"/collections/{NAME}"
BATCH = 250
WRITERS = 2
TIMEOUT_S = 3600
TRUTH_BLOCK = 20_000
LEARNING_QUERIES = 300
MEASURED_QUERIES = 200


class Corpus:
    """Any number of vectors, as variants of those in a directory of `bench/run kernel_chunks`.

    Each variant has a quarter of the components in another order. So a vector's variants are about
    as similar to it as its neighbors are, and all variants compete in a search.
    """

    def __init__(self, directory):
        self.base = np.asarray(dataset.read_vectors(directory / "base.fvecs"))
        self.queries = np.random.default_rng(0).permutation(
            np.asarray(dataset.read_vectors(directory / "query.fvecs"))
        )
        self.measured = self.queries[:MEASURED_QUERIES]
        self.best_scores = np.full((MEASURED_QUERIES, K), -np.inf, np.float32)

    def rows(self, first, count):
        """The range must be within one variant."""
        variant, begin = divmod(first, len(self.base))
        order = np.arange(self.base.shape[1])
        moved = np.random.default_rng(variant).permutation(order)[: len(order) // 4]
        order[moved] = np.roll(moved, min(variant, 1))
        return self.base[begin : begin + count].take(order, axis=1)

    def find_truth(self, first, end):
        for begin in range(first, end, TRUTH_BLOCK):
            scores = self.measured @ self.rows(begin, min(TRUTH_BLOCK, end - begin)).T
            self.best_scores = np.partition(np.hstack([self.best_scores, scores]), -K)[:, -K:]

    def recall(self, number, ids):
        scores = [self.rows(each, 1)[0] @ self.measured[number] for each in ids]
        return float(np.mean(np.array(scores) >= self.best_scores[number].min() - 1e-4))


def encode_points(first, rows):
    """Encodes the points of a StoreVectorRequest."""
    return b"".join(
        native_api.field(2, native_api.id_field(number) + native_api.field(2, row.tobytes()))
        for number, row in enumerate(rows, first)
    )


def store(server, corpus, first, end):
    """A refused write fails the benchmark."""
    collection = native_api.encode("StoreVector", collection=NAME)
    with grpc.insecure_channel(server.grpc_address) as channel:
        call = channel.unary_unary("/vectron.v1.Vectron/StoreVector")

        def send(index):
            begin = first + index * BATCH
            points = encode_points(begin, corpus.rows(begin, min(BATCH, end - begin)))
            try:
                call(collection + points, timeout=300)
            except grpc.RpcError as error:
                raise BenchError(f"{begin:,}: {error.details()}\n{server.log_tail()}") from None
            if begin % 100_000 == 0:
                print_status(f"{time.strftime('%X')} stored {begin:,} vectors")

        load.Load(send, WRITERS, (end - first) / BATCH).run()
    rest.wait_indexed(server, PATH, interval_s=0.5)


def search(server, query):
    """Returns the seconds that it takes, and the ids."""
    body = {"query": query.tolist(), "limit": K}
    begin = time.perf_counter()
    points = server.call("POST", f"{PATH}/points/query", body)["points"]
    return time.perf_counter() - begin, [point["id"] for point in points]


def measure_stage(server, corpus, first, end):
    cpu_s, written, begin = server.cpu_seconds(), server.written_bytes(), time.monotonic()
    store(server, corpus, first, end)
    figures = {
        "load, s per million": (time.monotonic() - begin) / (end - first) * 1e6,
        "load CPU, us per vector": (server.cpu_seconds() - cpu_s) / (end - first) * 1e6,
        "written, bytes per vector": (server.written_bytes() - written) / (end - first),
    }
    corpus.find_truth(first, end)
    # No query is repeated, because the pages that a few queries need fit in any cache.
    for query in corpus.queries[MEASURED_QUERIES:][:LEARNING_QUERIES]:
        search(server, query)
    seconds, results = zip(*(search(server, query) for query in corpus.measured))
    info = server.call("GET", PATH)
    if info["points_count"] != end:
        raise BenchError(f"the collection has {info['points_count']:,} points instead of {end:,}")
    figures |= {
        "search p50, ms": load.percentile_ms(seconds, 50),
        "search p99, ms": load.percentile_ms(seconds, 99),
        "recall": statistics.mean(map(corpus.recall, range(len(results)), results)),
        "shards": info["segments_count"],
        "shards with IVF": info["vector_indexes"][""]["ivf_shards_count"],
        "index memory, bytes per vector": server.metric("vectron_index_bytes") / end,
        "memory without caches, MiB": server.metric("vectron_memory_used_bytes") / 2**20,
        "disk, bytes per vector": measures.disk_bytes(server.data_dir) / end,
    }
    server.stop(TIMEOUT_S)
    begin = time.monotonic()
    server.start(TIMEOUT_S)
    search(server, corpus.queries[-1])
    return figures | {"start to first answer, s": time.monotonic() - begin}


def measure(arguments, directory):
    corpus = Corpus(arguments.data)
    if any(count % TRUTH_BLOCK for count in [len(corpus.base), *arguments.counts]):
        raise BenchError(f"the data's size and --counts must be multiples of {TRUTH_BLOCK:,}")
    result = {}
    with measures.memory_cgroup(arguments.memory_mib) as launcher:
        server = vectron_process.Server(
            arguments.binary, directory / "data", directory / "server.log", launcher=launcher
        )
        with contextlib.closing(server):
            server.start()
            field = {"size": corpus.base.shape[1], "distance": "Cosine"}
            settings = {"hnsw_config": {"kind": arguments.kind}}
            server.call(
                "PUT", PATH, {"vectors": field | {"datatype": arguments.datatype}} | settings
            )
            for first, end in zip([0, *arguments.counts], arguments.counts):
                result[f"{end:,}"] = measure_stage(server, corpus, first, end)
                print_status(f"{end:,}: {result[f'{end:,}']}")
    return {"stages": result}


def table_rows(result):
    stages = result["stages"]
    return [Row("vectors", "".join(f"{count:>12}" for count in stages))] + [
        Row(what, "".join(f"{figures[what]:12.4g}" for figures in stages.values()))
        for what in next(iter(stages.values()))
    ]


def main():
    parser = make_parser("beyond_memory", __doc__)
    add = parser.add_argument
    add("data", type=pathlib.Path, help="a directory that bench/run kernel_chunks has generated")
    add("--counts", type=int, nargs="+", default=[10**6, 3 * 10**6, 10**7], help="when to measure")
    add("--memory-mib", type=int, default=2048, help="the cgroup's limit; needs root unless 0")
    add("--kind", default="auto", choices=["auto", "hnsw", "ivf"], help="of the index")
    add("--datatype", default="float16", choices=["float16", "float32"])
    report(parser.parse_args(), measure, table_rows)


if __name__ == "__main__":
    main()
