"""Compares Vectron with Milvus, Weaviate and Qdrant; docs/comparison.md describes the method.

A cell of the benchmark matrix is one experiment on one system with one set of parameters.

Modules:
- `plan` lists the cells, and `runner` measures them.
- `targets` deploys the systems, and `drivers` has a client for each system.
- `experiments` defines the measurements.
- `results` stores the measured values, and `report` presents them.
"""

SYSTEMS = ("vectron", "milvus", "weaviate", "qdrant")
