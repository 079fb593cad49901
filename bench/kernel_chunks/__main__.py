"""A day in the life of a code search over the Linux source, on several builds and databases."""

import argparse
import contextlib
import datetime
import importlib.util
import json
import pathlib
import re
import sys

from bench.harness import MissingDependency
from bench.harness.reporting import (
    DEFAULT_BINARY,
    EXPECTED_ERRORS,
    existing_path,
    make_parser,
    report,
)
from bench.harness.usage import describe_machine

from . import generate
from .data import Passages, Workload
from .lancedb_engine import LanceDbEngine
from .phases import PEER_PHASES, PHASES, Day
from .table import table_rows
from .vectron_engine import VectronEngine

DEFAULT_ROWS = 1_000_000
DEFAULT_PHASES = "load,search,restart,trickle,backup,split"
LANCEDB = "lancedb"
PEERS = ("milvus", "weaviate", "qdrant")


def prepare(arguments):
    if arguments.lancedb and not importlib.util.find_spec("lancedb"):
        raise MissingDependency(
            "--lancedb needs the packages in bench/kernel_chunks/requirements.txt"
        )
    if not generate.is_generated(arguments.data):
        generate.generate(arguments.archive, arguments.data, arguments.rows or DEFAULT_ROWS)
    if arguments.peers:
        from bench.compare.targets import isolation

        isolation.isolate()


def measure(arguments, directory):
    workload = Workload(Passages(arguments.data, arguments.rows))
    engines = []
    for name, binary in arguments.binary:
        pinned = {"hnsw_config": {"kind": "ivf"}} if name in arguments.ivf else {}
        config = arguments.dense_config | pinned
        engines.append(VectronEngine(name, directory / name, workload, binary, config))
    for name, program in arguments.peers.items():
        # Each needs the client package of its database.
        module = importlib.import_module(f".{name}_engine", __package__)
        engine_class = getattr(module, f"{name.title()}Engine")
        engines.append(engine_class(name, directory / name, workload, program))
    if arguments.lancedb:
        refine_factor = arguments.lancedb_refine_factor
        engines.append(LanceDbEngine(LANCEDB, directory / LANCEDB, workload, refine_factor))
    day = Day(arguments, workload, engines)
    result = {
        "date": datetime.date.today().isoformat(),
        "machine": describe_machine(),
        "rows": workload.passages.rows,
        "dimension": workload.passages.vectors.shape[1],
        "options": json.loads(json.dumps(vars(arguments), default=str)),
        "engines": day.results,
        "with_text_index": [engine.name for engine in engines if engine.has_text_index],
        "skipped": day.skipped,
    }
    with contextlib.ExitStack() as stack:
        for engine in engines:
            stack.callback(engine.kill)
        try:
            day.run()
        except EXPECTED_ERRORS as error:
            result["error"] = str(error)  # A run takes hours, so report what it has measured.
    return result


def positive(text):
    if int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text} must be at least 1")
    return int(text)


def memory_limits(text):
    for each in (limits := text.split(",")):
        positive(each.removesuffix("%"))
    return limits


def phase_list(text):
    phases = list(filter(None, text.split(",")))
    if unknown := [phase for phase in phases if phase not in PHASES]:
        raise argparse.ArgumentTypeError(f"{unknown[0]} is not one of {', '.join(PHASES)}")
    if "backup" in phases and "trickle" not in phases:
        raise argparse.ArgumentTypeError("backup needs trickle too")
    return phases


def fraction(text):
    if not 0 < float(text) <= 1:
        raise argparse.ArgumentTypeError(f"{text} must be above 0 and at most 1")
    return float(text)


def named_binary(text):
    match = re.fullmatch(r"(?:(\w[\w.-]*)=)?(.+)", text)
    if not match or not pathlib.Path(match[2]).is_file():
        raise argparse.ArgumentTypeError(f"{text} does not name a file")
    return match[1] or "vectron", pathlib.Path(match[2]).resolve()


def parse_arguments(argv):
    parser = make_parser("kernel_chunks", __doc__)
    add = parser.add_argument
    add("data", type=pathlib.Path, help="the data set's directory; generated if it has none")
    add(
        "--archive",
        type=pathlib.Path,
        default="/usr/src/linux-source-6.1.tar.xz",
        help="the source to generate from (default: that of Debian's package linux-source-6.1)",
    )
    add("--rows", type=positive, help=f"passages (default: all, or {DEFAULT_ROWS:,} to generate)")
    add(
        "--binary",
        type=named_binary,
        action="append",
        metavar="[NAME=]FILE",
        help="a vectron executable; may be repeated, and ratios are relative to the first",
    )
    add("--ivf", action="append", default=[], metavar="NAME", help="a binary that pins IVF indexes")
    add("--lancedb", action="store_true", help="also run LanceDB")
    add("--qdrant", type=existing_path, metavar="FILE", help="also run this Qdrant server")
    add("--weaviate", type=existing_path, metavar="FILE", help="also run this Weaviate server")
    add(
        "--milvus",
        type=existing_path,
        metavar="DIRECTORY",
        help="also run Milvus, from a directory prepared by scripts/compare-environment",
    )
    add(
        "--recall",
        type=fraction,
        help="search at the lowest effort that reaches this recall (default: the default effort)",
    )
    add(
        "--phases",
        type=phase_list,
        default=DEFAULT_PHASES,
        help=f"any of {','.join(PHASES)} (default: %(default)s)",
    )
    add(
        "--keep",
        type=pathlib.Path,
        metavar="DIRECTORY",
        help="keep loaded data here by NAME, and reuse it in runs without the load phase",
    )
    add("--queries", type=positive, default=200, help="searches per kind and round (%(default)s)")
    add("--rounds", type=positive, default=3, help="rounds of searches (%(default)s)")
    add(
        "--attempts",
        type=positive,
        default=1,
        help="tries to load or search without other work on the machine; 1 accepts any (%(default)s)",
    )
    add("--trickle-seconds", type=positive, default=480, help="one edit each (%(default)s)")
    add(
        "--memory-limits",
        type=memory_limits,
        default="6000,3000,1500,750",
        help="for the limit phase, which needs root: in MiB, or in %% of the data (%(default)s)",
    )
    add("--collections", type=positive, default=2000, help="for the idle phase (%(default)s)")
    add(
        "--dense-config",
        type=json.loads,
        default={},
        metavar="JSON",
        help="settings of the dense vector field, such as on_disk, for all binaries",
    )
    add("--lancedb-refine-factor", type=positive, default=5, help="its oversampling (%(default)s)")
    arguments = parser.parse_args(argv)
    arguments.binary = arguments.binary or [("vectron", DEFAULT_BINARY)]
    arguments.peers = {name: path for name in PEERS if (path := getattr(arguments, name))}
    if arguments.peers and not set(arguments.phases) <= set(PEER_PHASES):
        parser.error(f"the other servers support only --phases {','.join(PEER_PHASES)}")
    names = [name for name, _ in arguments.binary]
    if len({*names, LANCEDB, *PEERS}) < len(names) + 1 + len(PEERS):
        parser.error("each --binary needs its own name, and not a database's: --binary NAME=FILE")
    if unknown := set(arguments.ivf) - set(names):
        parser.error(f"--ivf {unknown.pop()} is not the name of a --binary")
    return arguments


def main(argv=None):
    arguments = parse_arguments(argv)
    try:
        prepare(arguments)
    except EXPECTED_ERRORS as error:
        sys.exit(f"kernel_chunks: failed: {error}")
    report(arguments, measure, table_rows)
    if error := json.loads(arguments.out.read_text()).get("error"):
        sys.exit(f"kernel_chunks: failed: {error}")


if __name__ == "__main__":
    main()
