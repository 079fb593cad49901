"""Compares Vectron with Milvus, Weaviate and Qdrant, and writes the results and report.html.

Each part of the comparison is measured for each peer in a run of its own, with Vectron beside it,
and is saved as PEER-PART.json. A cell is one experiment on one system with one set of parameters.

The exit status is 0 on success, even if some cells were skipped. It is 1 if a cell failed, was
disturbed or was not reached, or if all cells were skipped. It is 2 for invalid input or a full
disk, and 130 after an interruption.
"""

import argparse
import collections
import dataclasses
import fcntl
import functools
import hashlib
import json
import math
import os
import pathlib
import re
import signal
import sys
import threading
import time

from tqdm import tqdm

from bench.harness import BenchError, K, MissingDependency, dataset
from bench.harness.reporting import existing_path
from bench.harness.usage import describe_machine
from vectron_tools import BUILD_DIR, texmex, vectron_process

from . import SYSTEMS, plan, report, results
from .charts import CHARTS
from .runner import Runner
from .targets import ExternalDeployment, isolation, launchers, milvus
from .targets.kubernetes import KubernetesDeployment
from .targets.local import LocalDeployment
from .util import run

_DEFAULT_BINARY = BUILD_DIR / "release" / "vectron"
_UNFINISHED = {"failed", "disturbed", "pending"}


def _path(text):
    return pathlib.Path(text).resolve()


def _addresses(text):
    if not re.fullmatch(r"[\w.-]+:\d+,[\w.-]+:\d+", text):
        raise argparse.ArgumentTypeError(f"{text} is not HOST:PORT,HOST:PORT")
    return text.split(",")


def _add_list_option(parser, flag, choices, default, description):
    def parse(text):
        names = set() if text == "none" else set(text.split(","))
        if not names <= set(choices):
            raise argparse.ArgumentTypeError(f"choose from {', '.join(choices)}")
        return [name for name in choices if name in names]

    parser.add_argument(
        flag,
        type=parse,
        default=default,
        metavar="LIST",
        help=f"{description}: {','.join(choices)} or none",
    )


def _add_per_system_option(parser, flag, convert, metavar, description, systems=SYSTEMS):
    def parse(text):
        system, _, value = text.partition("=")
        if system not in systems or not value:
            raise argparse.ArgumentTypeError(f"expected {'|'.join(systems)}={metavar}")
        return system, convert(value)

    parser.add_argument(
        flag, type=parse, action="append", default=[], metavar=f"SYSTEM={metavar}", help=description
    )


def _parse_arguments():
    parser = argparse.ArgumentParser(prog="bench/run compare", description=__doc__)
    parser.add_argument(
        "--data", help="directory of a TEXMEX data set such as SIFT1M (default: synthetic vectors)"
    )
    parser.add_argument(
        "--out", type=_path, help="output directory (default: build/compare/PROFILE)"
    )
    parser.add_argument("--resume", action="store_true", help="keep the cells already measured")
    parser.add_argument("--time-limit", type=float, default=math.inf, metavar="MINUTES")

    group = parser.add_argument_group("selection")
    _add_list_option(
        group, "--systems", SYSTEMS, None, "systems (default: those that have a server)"
    )
    _add_list_option(group, "--experiments", plan.EXPERIMENTS, plan.EXPERIMENTS, "experiments")
    _add_list_option(
        group,
        "--parts",
        plan.PARTS,
        None,
        "parts (default: all, but cluster-grid-N only when full)",
    )
    _add_list_option(
        group,
        "--quantize",
        ("weaviate", "qdrant"),
        ["qdrant"],
        "systems to run with 8-bit quantization (default: qdrant)",
    )

    group = parser.add_argument_group("scale")
    group.add_argument("--profile", choices=plan.PROFILES, default="small")
    for field in dataclasses.fields(plan.Profile):
        group.add_argument(
            f"--{field.name.replace('_', '-')}", type=field.type, metavar="N", **field.metadata
        )

    group = parser.add_argument_group("servers")
    _add_per_system_option(
        group,
        "--binary",
        existing_path,
        "PATH",
        "a server binary",
        ("vectron", "weaviate", "qdrant"),
    )
    _add_per_system_option(
        group, "--address", _addresses, "HTTP,GRPC", "a running server's HOST:PORT"
    )
    _add_per_system_option(
        group, "--chart", existing_path, "PATH", "a local Helm chart, instead of downloading one"
    )
    _add_per_system_option(group, "--set", str, "KEY=VALUE", "a Helm value for --kubernetes")
    group.add_argument(
        "--kubernetes", metavar="CONTEXT", help="install the Helm charts in this kubectl context"
    )
    group.add_argument(
        "--tools",
        type=_path,
        default=BUILD_DIR / "compare-tools",
        help="directory prepared by scripts/compare-environment",
    )
    group.add_argument(
        "--no-isolation",
        action="store_true",
        help="run the servers on the host's network instead of in a private network namespace; "
        "this exposes Milvus, Weaviate and Qdrant without authentication",
    )

    arguments = parser.parse_args()
    arguments.out = arguments.out or BUILD_DIR / "compare" / arguments.profile
    if arguments.parts is None:
        arguments.parts = plan.PARTS if arguments.profile == "full" else plan.DEFAULT_PARTS
    arguments.address = dict(arguments.address)
    arguments.binary = {"vectron": _DEFAULT_BINARY} | dict(arguments.binary)
    if arguments.systems is None:
        available = {"milvus", *arguments.binary, *arguments.address}
        arguments.systems = [s for s in SYSTEMS if s in available or arguments.kubernetes]
    return arguments


def _profile(arguments):
    if arguments.profile != "small" and not arguments.data:
        raise BenchError(f"the {arguments.profile} profile needs --data (make compare DATA=...)")
    overrides = {}
    for field in dataclasses.fields(plan.Profile):
        if (value := getattr(arguments, field.name)) is not None:
            bound = K if field.name.endswith("size") else 0
            if not bound < value < math.inf:
                raise BenchError(f"--{field.name.replace('_', '-')} must be greater than {bound}")
            overrides[field.name] = value
    return dataclasses.replace(plan.PROFILES[arguments.profile], **overrides)


def _charts(arguments):
    """Returns the Helm chart of each system, downloading the charts that the run needs."""
    charts = {}
    for system in arguments.systems:
        chart = CHARTS[system]
        path = (
            dict(arguments.chart).get(system)
            or chart.path
            or arguments.tools / "charts" / f"{system}-{chart.version}.tgz"
        )
        charts[system] = dataclasses.replace(chart, path=path)
        needed = arguments.kubernetes or (
            "operations" in arguments.parts and "operations" in arguments.experiments
        )
        if needed and chart.repository and not isolation.is_isolated():
            try:
                charts[system].download()
            except BenchError as error:
                print(f"compare: cannot download the {system} chart: {error}", file=sys.stderr)
    return charts


def _prepare_network(arguments):
    if arguments.address and {"single", "cluster"} <= set(map(plan.topology_of, arguments.parts)):
        raise BenchError("with --address, select the --parts of the server's topology")
    if (
        arguments.kubernetes
        or arguments.no_isolation
        or set(arguments.systems) <= set(arguments.address)
    ):
        return
    if arguments.address:
        raise BenchError("combining --address with local servers needs --no-isolation")
    isolation.isolate()


def _deployment(arguments, charts, run_name, cell):
    system = cell.system
    if system in arguments.address:
        return ExternalDeployment(*arguments.address[system])
    if arguments.kubernetes:
        flags = [f"--set={value}" for name, value in arguments.set if name == system]
        return KubernetesDeployment(arguments.kubernetes, charts[system], cell, flags)
    directory = arguments.out / "server-data.tmp"
    if system == "milvus":
        specs = milvus.processes(arguments.tools, directory, cell)
    elif system in arguments.binary:
        specs = getattr(launchers, system)(arguments.binary[system], cell)
    else:
        raise MissingDependency(f"no server was given (--binary {system}=PATH or --address)")
    return LocalDeployment(specs, directory, arguments.out / "logs" / run_name / cell.key)


def _settings(arguments, profile, data, systems):
    return {
        "binary_sha256": {
            system: hashlib.sha256(binary.read_bytes()).hexdigest()
            for system, binary in arguments.binary.items()
            if system in systems and binary.exists()
        },
        "helm_values": ["=".join(pair) for pair in arguments.set],
        "data": data.describe(),
        "target": "Kubernetes" if arguments.kubernetes else "local processes",
        "machine": describe_machine(),
        "external": sorted(arguments.address),
        "quantized": arguments.quantize,
        # The timeouts are left out, so that a run can be resumed with longer ones.
        **{
            name: value
            for name, value in dataclasses.asdict(profile).items()
            if name not in ("cell_timeout", "heal_seconds")
        },
    }


def _commit(arguments):
    """Returns the commit from which Vectron was built, or None if the binary does not say."""
    try:
        version = run(arguments.binary["vectron"], "version", "--json", timeout_s=5)
        commit, dash, dirty = json.loads(version)["revision"].partition("-")
    except BenchError, ValueError:
        return None  # If the binary is needed, its cells fail with the reason.
    return None if commit == "unknown" else commit[:8] + dash + dirty


def _find_bench(arguments):
    try:
        return vectron_process.bench_binary(arguments.binary["vectron"])
    except vectron_process.ServerFailed as error:
        raise MissingDependency(str(error)) from None


def _plan_runs(arguments, profile, vector_count):
    """Yields the name, the systems and the groups of cells of each run."""
    for peer in [system for system in arguments.systems if system != "vectron"] or ["vectron"]:
        systems = [system for system in arguments.systems if system in ("vectron", peer)]
        for part in arguments.parts:
            if groups := plan.plan(profile, vector_count, part, systems, arguments.experiments):
                yield f"{peer}-{part}", systems, groups


def _measure_runs(arguments, profile, charts, data, runs):
    """Returns the number of cells with each status."""
    deadline = time.monotonic() + 60 * arguments.time_limit
    documents, statuses = [], collections.Counter()
    try:
        for name, systems, groups in runs:
            print(f"Run {name}")
            settings = _settings(arguments, profile, data, systems)
            saved = results.Results(
                arguments.out, name, settings, arguments.resume, _commit(arguments)
            )
            documents.append(saved.document)
            runner = Runner(
                profile=profile,
                data=data,
                results=saved,
                deployment_for=functools.partial(_deployment, arguments, charts, name),
                charts=charts,
                directory=arguments.out,
                quantized=arguments.quantize,
                find_bench=functools.partial(_find_bench, arguments),
            )
            try:
                runner.run(groups, deadline)
            finally:
                statuses.update(saved.status(cell) for group in groups for cell in group)
    finally:
        if documents:
            print("Cells:", ", ".join(f"{count} {status}" for status, count in statuses.items()))
            if _UNFINISHED & statuses.keys():
                print("Finished cells are kept. Continue with --resume (make compare RESUME=1).")
            report.write_html(results.combine(documents), arguments.out / "report.html")
            print(f"Report: {arguments.out / 'report.html'}")
    return statuses


def _compare(arguments):
    profile = _profile(arguments)
    charts = _charts(arguments)
    _prepare_network(arguments)
    if arguments.data:
        data = dataset.load_texmex(arguments.data, profile.queries)
    else:
        size = max(profile.size, profile.grid_size, profile.cluster_size)
        data = dataset.synthetic(size, profile.queries)
    if not (runs := list(_plan_runs(arguments, profile, len(data.base)))):
        raise BenchError("the selection contains no cells")
    arguments.out.mkdir(parents=True, exist_ok=True)
    with open(arguments.out / ".lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise BenchError(f"another run is using {arguments.out}") from None
        statuses = _measure_runs(arguments, profile, charts, data, runs)
    return 1 if _UNFINISHED & statuses.keys() or not statuses["ok"] else 0


def main():
    tqdm.set_lock(threading.RLock())  # Its own lock would start a process that outlives a kill.
    arguments = _parse_arguments()
    sys.stdout.reconfigure(line_buffering=True)
    os.environ["PATH"] = f"{arguments.tools / 'programs' / 'bin'}:{os.environ['PATH']}"
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        return _compare(arguments)
    except (BenchError, texmex.DataError, OSError) as error:
        print(f"compare: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("compare: interrupted", file=sys.stderr)
        return 130


if __name__ == "__main__":
    sys.exit(main())
