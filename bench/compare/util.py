"""External commands and polling."""

import shutil
import socket
import subprocess

from tqdm import tqdm

from bench.harness import BenchError, MissingDependency, RequestError
from vectron_tools.polling import wait_until


def accepts_connections(address):
    """Returns whether a TCP connection to HOST:PORT succeeds."""
    try:
        socket.create_connection(tuple(address.rsplit(":", 1)), timeout=5).close()
    except OSError:
        return False
    return True


def find_program(name):
    """Returns the path of a program on PATH, or raises MissingDependency."""
    path = shutil.which(name)
    if path is None:
        raise MissingDependency(f"{name} is not installed")
    return path


def run(program, *arguments, stdin="", timeout_s=120):
    """Returns a command's standard output. Raises BenchError with its output if it fails."""
    command = [find_program(program), *map(str, arguments)]
    try:
        completed = subprocess.run(
            command, input=stdin, capture_output=True, text=True, timeout=timeout_s
        )
    except subprocess.TimeoutExpired:
        raise BenchError(f"{program} timed out after {timeout_s} s") from None
    if completed.returncode != 0:
        raise BenchError(
            f"{program} failed: {(completed.stderr or completed.stdout).strip()[-2000:]}"
        )
    return completed.stdout


def run_with_progress(load, label):
    """Runs a load.Load with a progress bar, and returns its samples."""
    with tqdm(total=load.count, desc=label, leave=False, disable=None) as bar:
        return load.run(lambda completed_count: bar.update(completed_count - bar.n))


def wait_for(what, condition, timeout_s=180, interval_s=0.1):
    """Like wait_until, but keeps polling after a RequestError, and times out with BenchError."""
    try:
        return wait_until(condition, what, timeout_s, interval_s, ignore=RequestError)
    except TimeoutError as error:
        raise BenchError(str(error)) from None
