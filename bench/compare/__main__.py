"""Compares Vectron with Milvus, Weaviate and Qdrant, and writes results.json and report.html.

A cell is one benchmark case: one experiment on one system with one set of parameters.

The exit status is 0 on success, even if some cells were skipped. It is 1 if a cell failed, if the
run ended before it reached every cell, or if all cells were skipped. It is 2 for invalid input or a
full disk, and 130 if the run was interrupted.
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

from bench.harness import BenchError, K, MissingDependency, dataset
from bench.harness.reporting import existing_path
from bench.harness.usage import describe_machine
from vectron_tools import BUILD_DIR, texmex, vectron_process

from . import SYSTEMS, plan, report
from .charts import CHARTS
from .results import Results
from .runner import Runner
from .targets import ExternalDeployment, isolation, launchers, milvus
from .targets.kubernetes import KubernetesDeployment
from .targets.local import LocalDeployment
from .util import run

_DEFAULT_BINARY = BUILD_DIR / "release" / "vectron"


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
    parser.add_argument("--out", type=_path, default=BUILD_DIR / "compare", help="output directory")
    parser.add_argument("--resume", action="store_true", help="keep the cells already measured")
    parser.add_argument("--time-limit", type=float, default=math.inf, metavar="MINUTES")

    group = parser.add_argument_group("selection")
    _add_list_option(group, "--systems", SYSTEMS, SYSTEMS, "systems")
    _add_list_option(group, "--experiments", plan.EXPERIMENTS, plan.EXPERIMENTS, "experiments")
    _add_list_option(group, "--topologies", plan.TOPOLOGIES, plan.TOPOLOGIES, "topologies")
    _add_list_option(
        group, "--grid", plan.TOPOLOGIES, None, "topologies on which to measure all of --loads"
    )
    _add_list_option(
        group, "--loads", plan.LOADS, plan.LOADS, "ingestion workloads, as clients x batch size"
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
    if arguments.grid is None:
        arguments.grid = {"small": ["single"], "release": [], "full": plan.TOPOLOGIES}[
            arguments.profile
        ]
    arguments.address = dict(arguments.address)
    arguments.binary = {"vectron": _DEFAULT_BINARY} | dict(arguments.binary)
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
        needed = arguments.kubernetes or "operations" in arguments.experiments
        if needed and chart.repository and not isolation.is_isolated():
            try:
                charts[system].download()
            except BenchError as error:
                print(f"compare: cannot download the {system} chart: {error}", file=sys.stderr)
    return charts


def _prepare_network(arguments):
    if arguments.address and len(arguments.topologies) != 1:
        raise BenchError("with --address, name the server's topology with --topologies")
    if (
        arguments.kubernetes
        or arguments.no_isolation
        or set(arguments.systems) <= set(arguments.address)
    ):
        return
    if arguments.address:
        raise BenchError("combining --address with local servers needs --no-isolation")
    isolation.isolate()


def _deployment(arguments, charts, cell):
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
    return LocalDeployment(specs, directory, arguments.out / "logs" / cell.key)


def _settings(arguments, profile, data):
    binary = arguments.binary["vectron"]
    return {
        "vectron_sha256": binary.exists() and hashlib.sha256(binary.read_bytes()).hexdigest(),
        "helm_values": ["=".join(pair) for pair in arguments.set],
        "data": data.describe(),
        "target": "Kubernetes" if arguments.kubernetes else "local processes",
        "machine": describe_machine(),
        "external": sorted(arguments.address),
        "quantized": arguments.quantize,
        "rate_seconds": profile.rate_seconds,
        "cluster_queries": profile.cluster_queries,
        "cluster_rate_seconds": profile.cluster_rate_seconds,
        "fault_rate": profile.fault_rate,
        "stable_seconds": profile.stable_seconds,
        "outage_seconds": profile.outage_seconds,
        "settle_seconds": profile.settle_seconds,
    }


def _commit(arguments):
    """Returns the commit from which Vectron was built, or None if the binary does not say."""
    try:
        version = run(arguments.binary["vectron"], "version", "--json", timeout_s=5)
        commit, dash, dirty = json.loads(version)["revision"].partition("-")
    except (BenchError, ValueError):
        return None  # If the binary is needed, its cells fail with the reason.
    return None if commit == "unknown" else commit[:8] + dash + dirty


def _find_bench(arguments):
    try:
        return vectron_process.bench_binary(arguments.binary["vectron"])
    except vectron_process.ServerFailed as error:
        raise MissingDependency(str(error)) from None


def _compare(arguments):
    profile = _profile(arguments)
    charts = _charts(arguments)
    _prepare_network(arguments)
    if arguments.data:
        data = dataset.load_texmex(arguments.data, profile.queries)
    else:
        size = max(profile.size, profile.grid_size, profile.cluster_size, profile.fault_size)
        data = dataset.synthetic(size, profile.queries)
    groups = plan.plan(
        profile,
        len(data.base),
        arguments.systems,
        arguments.experiments,
        arguments.topologies,
        arguments.grid,
        arguments.loads,
    )
    if not groups:
        raise BenchError("the selection contains no cells")
    arguments.out.mkdir(parents=True, exist_ok=True)
    with open(arguments.out / ".lock", "w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise BenchError(f"another run is using {arguments.out}") from None
        results = Results(
            arguments.out / "results.json",
            _settings(arguments, profile, data),
            arguments.resume,
            _commit(arguments),
        )
        runner = Runner(
            profile=profile,
            data=data,
            results=results,
            deployment_for=functools.partial(_deployment, arguments, charts),
            charts=charts,
            directory=arguments.out,
            quantized=arguments.quantize,
            find_bench=functools.partial(_find_bench, arguments),
        )
        try:
            runner.run(groups, 60 * arguments.time_limit)
        finally:
            statuses = collections.Counter(results.status(c) for group in groups for c in group)
            print("Cells:", ", ".join(f"{count} {status}" for status, count in statuses.items()))
            if unfinished := statuses["failed"] + statuses["pending"]:
                print("Finished cells are kept. Continue with --resume (make compare RESUME=1).")
            report.write_html(results.document, arguments.out / "report.html")
            print(f"Report: {arguments.out / 'report.html'}")
    return 1 if unfinished or not statuses["ok"] else 0


def main():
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
