"""Compares Vectron with Milvus, Weaviate and Qdrant; docs/comparison.md describes the method.

A cell of the benchmark matrix is one experiment on one system with one set of parameters.

Modules:
- `plan` lists the cells, and `runner` measures them.
- `targets` deploys the systems, and `drivers` has a client for each system.
- `experiments` defines the measurements, and `load` generates their requests.
- `results` stores the measured values, and `report` presents them.
"""

SYSTEMS = ("vectron", "milvus", "weaviate", "qdrant")
K = 10  # neighbors per search


class CompareError(Exception):
    """An expected failure, with a message for the user."""


class MissingDependency(CompareError):
    """A program or Helm chart is not available. Cells that need it are skipped, not failed."""


class RequestError(CompareError):
    """A request was rejected, timed out or lost its connection."""
