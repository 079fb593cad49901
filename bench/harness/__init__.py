"""Code that the benchmarks and the demo share.

These modules need only the standard library:
- `load` generates requests, and `cluster_load` runs it against a cluster whose nodes may fail.
- `rest` sends HTTP requests.
- `measures` has the measurements that several benchmarks take.
- `reporting` runs a benchmark and presents its results.
- `replay` sends prepared gRPC requests, and `texts` reads a text data set.

`dataset` needs NumPy, `usage` needs psutil, and `native_api` needs grpcio-tools.
"""

K = 10  # neighbors per search


class BenchError(Exception):
    """An expected failure, with a message for the user."""


class MissingDependency(BenchError):
    """A program, a Python package, a Helm chart or a feature of the system is not available."""


class RequestError(BenchError):
    """A request was rejected, timed out or lost its connection."""


class NoResponse(RequestError):
    """An HTTP request timed out or lost its connection."""
