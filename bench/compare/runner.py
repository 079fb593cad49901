"""Runs the benchmark cases ("cells") of a plan.

A cell is one experiment on one database system with one set of parameters. The plan is a list of
groups of cells. The cells of a group share one deployment (a set of running servers), which they
access through a driver (a client for that system).
"""

import contextlib
import errno
import functools
import math
import shutil
import signal
import time
import traceback

from tqdm import tqdm

from bench.harness import BenchError, MissingDependency, disturbance

from . import drivers
from .experiments import elasticity, faults, ingestion, operations, search
from .results import FINISHED
from .util import wait_for

_FREE_BYTES_MIN = 256 * 2**20


class _Abort(BaseException):
    """Aborts a cell. Derives from BaseException so that the interrupted code cannot swallow it."""


class _TooSlow(BenchError):
    """A load of the grid did not finish in the time that the profile allows."""


@contextlib.contextmanager
def _watchdog(find_problem):
    """Calls `find_problem()` every second, and raises _Abort if it returns an error message."""

    def check(*_):
        if problem := find_problem():
            raise _Abort(problem)

    previous = signal.signal(signal.SIGALRM, check)
    signal.setitimer(signal.ITIMER_REAL, 1, 1)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)
        signal.signal(signal.SIGALRM, previous)


class Runner:
    """Runs cells in the main thread; `deployment_for(cell)` returns an unstarted Deployment.

    If a cell fails, the failure is recorded and the next cell gets a new deployment. If a
    deployment fails to start, the remaining cells of its group get the same outcome. A cell that
    other work disturbed is measured again.

    `charts` maps each system to its Helm chart. `quantized` lists the systems that use vector
    quantization. `find_bench()` returns the path of vectron-bench.
    """

    def __init__(
        self, *, profile, data, results, deployment_for, charts, directory, quantized, find_bench
    ):
        self._profile = profile
        self._data = data
        self._results = results
        self._deployment_for = deployment_for
        self._charts = charts
        self._directory = directory
        self._quantized = quantized
        self._find_bench = find_bench
        self._cleanup = contextlib.ExitStack()
        self._deployment = None
        self._driver = None
        self._schema_driver = None
        self._configuration = None  # of the system, after the last measurement
        self._is_damaged = False  # whether the deployment did not recover from a fault

    def run(self, groups, deadline=math.inf):
        """Measures unfinished cells until the time.monotonic() `deadline`.

        Raises OSError if the disk is full.
        """
        groups = [[c for c in group if self._results.status(c) not in FINISHED] for group in groups]
        cells = [cell for group in groups for cell in group]
        self._results.record(cells, "pending", reason="the run ended before these cells")
        with tqdm(total=len(cells), unit="cell", disable=None) as bar:
            for group in groups:
                try:
                    self._run_group(group, deadline, bar)
                finally:
                    self._tear_down()

    def _run_group(self, group, deadline, bar):
        start_failure = None
        for cell in group:
            started = time.monotonic()
            if started >= deadline:
                return
            if self._disk_is_full():
                raise OSError(errno.ENOSPC, "the disk is full", str(self._directory))
            bar.set_description(cell.key)
            outcome = start_failure or self._outcome(cell, deadline)
            if outcome["status"] not in ("ok", "disturbed"):
                if self._driver is None:
                    start_failure = outcome
                self._tear_down()  # Frees disk space, which recording the outcome may need.
                if time.monotonic() >= deadline:
                    return
            seconds = time.monotonic() - started
            self._results.record([cell], **outcome, wall_s=seconds)
            bar.write(
                f"{cell.key}: {outcome['status']} ({seconds:.0f} s) {outcome.get('reason', '')}"
            )
            bar.update()

    def _outcome(self, cell, deadline):
        try:
            result = disturbance.repeat(
                functools.partial(self._attempt, cell, deadline),
                self._profile.attempts,
                lambda: self._deployment.pids(),
            )
            about = {"configuration": self._configuration} if cell.size else {}
            return {"status": "ok", **about, "result": result}
        except disturbance.Disturbed as error:
            return {"status": "disturbed", "reason": str(error)}
        except _TooSlow as error:
            return {"status": "too slow", "reason": str(error)}
        except MissingDependency as error:
            return {"status": "skipped", "reason": str(error)}
        except (_Abort, Exception) as error:
            if not isinstance(error, _Abort | BenchError | OSError):
                traceback.print_exc()
            # Prefer reporting the root cause, such as a server crash, over the request's error.
            return {"status": "failed", "reason": self._find_problem() or str(error) or repr(error)}

    def _attempt(self, cell, deadline, attempt):
        # Only a fault can be repeated on the same deployment, and only if the cluster has healed.
        if self._is_damaged or (attempt and cell.experiment != "faults"):
            self._tear_down()
        timeout_s = self._profile.grid_timeout if cell.is_in_grid else self._profile.cell_timeout
        expiry = time.monotonic() + timeout_s
        try:
            with _watchdog(lambda: self._find_problem(min(deadline, expiry))):
                result = self._measure(cell, attempt)
        except _Abort:
            # If the load has started and all servers are running, a timeout means "too slow".
            is_working = self._driver and not self._find_problem()
            if cell.is_in_grid and is_working and time.monotonic() > expiry:
                raise _TooSlow(f"not indexed after {timeout_s:,g} s") from None
            raise
        if problem := self._find_problem():
            raise BenchError(problem)
        self._is_damaged = result.get("healed") is False
        return result

    def _disk_is_full(self):
        return shutil.disk_usage(self._directory).free < _FREE_BYTES_MIN

    def _find_problem(self, deadline=math.inf):
        if self._disk_is_full():
            return "the disk is full"
        if time.monotonic() > deadline:
            return "timed out (see --cell-timeout)"
        return self._deployment and self._deployment.describe_crash()

    def _measure(self, cell, attempt):
        if cell.experiment == "operations":
            return operations.measure(self._charts[cell.system])
        self._deployment = self._deployment or self._deployment_for(cell)
        self._deployment.require(cell)
        if self._driver is None:
            self._deploy(cell)
            # Every new deployment is loaded by running the ingestion experiment. An ingestion cell
            # is always first in its group, so it always takes this branch.
            result = ingestion.measure(self._deployment, self._driver, self._data, cell)
        if cell.experiment == "search":
            result = search.measure(
                self._deployment, self._driver, self._data, cell, self._profile, self._find_bench()
            )
        elif cell.experiment == "elasticity":
            if self._schema_driver:  # A system might move its empty shards instead of the data.
                self._schema_driver.drop_collection()
                self._schema_driver = None
            result = elasticity.measure(
                self._deployment, self._driver, self._data, cell, self._profile
            )
        elif cell.experiment == "faults":
            # The fault experiment sends its schema changes to a second collection.
            self._schema_driver = self._schema_driver or self._create_collection(cell)
            clients = self._driver, self._schema_driver
            result = faults.measure(
                self._deployment, *clients, self._data, cell, self._profile, attempt
            )
        self._configuration = self._driver.configuration()
        return result

    def _deploy(self, cell):
        self._cleanup.callback(self._deployment.close)
        self._deployment.start()
        self._driver = self._create_collection(cell)

    def _create_collection(self, cell):
        options = drivers.Options(
            dimension=self._data.dimension,
            replicas=cell.node_count,
            quantized=cell.system in self._quantized,
        )
        driver = drivers.find(cell.system)(self._deployment.nodes("client"), options)
        self._cleanup.callback(driver.close)
        wait_for("all nodes to join", driver.is_cluster_formed)
        driver.create_collection()
        if self._deployment.outlives_run:
            self._cleanup.callback(driver.drop_collection)
        return driver

    def _tear_down(self):
        self._deployment = self._driver = self._schema_driver = None
        self._is_damaged = False
        try:
            self._cleanup.close()
        except BenchError as error:
            tqdm.write(f"cleanup failed: {error}")
