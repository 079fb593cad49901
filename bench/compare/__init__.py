"""Compares Vectron with Milvus, Weaviate and Qdrant; docs/comparison.md describes the method.

A cell is one experiment on one system with one set of parameters. A run measures the cells of one
part of the comparison, such as the cluster's, on one peer and on Vectron. The machine's speed
varies, so only figures of the same run are compared.

Modules:
- `plan` lists the cells, and `runner` measures them.
- `targets` deploys the systems, and `drivers` has a client for each system.
- `experiments` defines the measurements.
- `results` stores the measured values, and `report` presents them.
"""

SYSTEMS = ("vectron", "milvus", "weaviate", "qdrant")
