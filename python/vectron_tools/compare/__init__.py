"""Compares Vectron with Milvus, Weaviate and Qdrant; docs/comparison.md describes the method.

A cell is one experiment on one system with one set of parameters.

`plan` lists the cells to measure and `runner` measures them. For each cell, `targets` deploys the
system, and `experiments` uses `load` to send requests through the system's client in `drivers`.
`results` stores the outcome and `report` presents it.
"""

SYSTEMS = ("vectron", "milvus", "weaviate", "qdrant")
K = 10  # neighbours per search


class CompareError(Exception):
    """An expected failure, with a message for the user."""


class MissingDependency(CompareError):
    """A program or chart is not available. Cells that need it are skipped, not failed."""


class RequestError(CompareError):
    """A request was rejected, timed out or lost its connection."""
