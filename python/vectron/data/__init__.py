"""Moves data into and out of Vectron: `vectron import`, `export` and `migrate`, and `index_folder`.

A `Source` (files, an export directory or a Qdrant collection) yields batches of points. `Loader`
writes them to a collection, and `verify_points` then compares the collection with the source. For
files, each `Table` describes its columns, and one `Mapping` says what they become.
`Exporter` writes a collection to an export directory. `FolderIndexer` compares the chunks of a folder
(the package `documents`) with those in a `ChunkStore`. A `Searcher` finds them again, for
`vectron.search`, `vectron search` and `vectron mcp`.
"""

__all__ = ["TransferError", "index_folder"]


def __getattr__(name):
    # Importing on first use keeps the start of the command fast.
    if name not in __all__:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from vectron.data import folder

    return getattr(folder, name)
