"""Runs the benchmark in a private network namespace.

Milvus and Weaviate listen on all interfaces, so other machines could otherwise connect to them.
"""

import os
import sys

from bench.harness import BenchError

from ..util import run

_MARKER = "COMPARE_IN_NETWORK_NAMESPACE"


def is_isolated():
    return _MARKER in os.environ


def isolate():
    """Re-executes this program in a loopback-only network namespace, unless it is already in one.

    The namespace disappears with its last process. Raises BenchError if it cannot be created.
    """
    if is_isolated():
        run("ip", "link", "set", "lo", "up")
        return
    unshare = ["unshare", "--net", *(["--map-root-user"] if os.geteuid() else [])]
    try:
        run(*unshare, "true")
    except BenchError as error:
        raise BenchError(
            f"cannot create a network namespace (see --no-isolation): {error}"
        ) from None
    os.execvpe(
        "unshare", [*unshare, sys.executable, *sys.orig_argv[1:]], os.environ | {_MARKER: "1"}
    )
