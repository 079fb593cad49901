"""The vectron-data command: import, export, and migration from Qdrant.

A `Source` (files, an export directory or a Qdrant collection) yields batches of points. `Loader`
writes them to a collection, and `verify_points` reads the source again to compare the two.
`Exporter` writes an export directory and verifies it in the same way.
"""
