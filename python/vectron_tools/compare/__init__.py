"""Compares Vectron with Milvus, Weaviate and Qdrant; docs/comparison.md describes the method.

A cell is one experiment on one system with one set of parameters.

`plan` lists the cells to measure and `runner` measures them. For each cell a target (`targets`)
deploys the system, and an experiment (`experiments`) sends load (`load`) through the system's
driver (`drivers`). `results` stores the outcome and `report` presents it.
"""

SYSTEMS = ("vectron", "milvus", "weaviate", "qdrant")
K = 10  # neighbours per search


class CompareError(Exception):
    """An expected failure, with a message for the user."""


class MissingDependency(CompareError):
    """A program or chart is not available. Cells that need it are skipped, not failed."""


class RequestError(CompareError):
    """A request was rejected, timed out or lost its connection."""
