"""Verifies an import or export by comparing the rows of a data source with a collection."""

import contextlib
import itertools
import sqlite3

from vectron.data.errors import TransferError, progress
from vectron.data.points import BadRow, Document, Point, round_vector

_LINE_BREAKS = str.maketrans("\r\n", "  ")


class VerificationFailed(TransferError):
    def __init__(self, problem):
        super().__init__(f"verification failed: {problem}")


def _normalize_payload(payload):
    """Replaces line breaks, which JSONL cannot preserve, with spaces. Returns "{}" if empty."""
    return payload.translate(_LINE_BREAKS).strip() or "{}"


def difference(expected, stored, datatypes):
    """Returns how the Point `stored`, which may be None, differs from a row, or else None."""
    if stored is None:
        return "is missing from the collection"
    if type(expected) is not Point:
        return expected.difference(stored, datatypes)
    vectors = {
        name: stored.vectors.get(name)
        if type(v) is Document
        else round_vector(v, datatypes.get(name))
        for name, v in expected.vectors.items()
    }
    if vectors != stored.vectors:
        return "has different vectors in the collection"
    if expected.payload != stored.payload:
        if _normalize_payload(expected.payload) != _normalize_payload(stored.payload):
            return "has a different payload in the collection"
    return None


def _expected_points(batches, skipped_positions, unembedded_positions):
    """Yields (batch, {point id: (row index in the batch, point)}), omitting skipped rows."""
    skipped, unembedded = next(skipped_positions, None), next(unembedded_positions, None)
    for batch in batches:
        expected = {}
        for index, row in enumerate(batch.rows):
            if batch.position + index == skipped:
                skipped = next(skipped_positions, None)
            elif type(row) is BadRow:
                raise VerificationFailed(f"{batch.locate(index)}: {row.reason}")
            elif batch.position + index == unembedded:
                unembedded = next(unembedded_positions, None)
                expected[row.id] = index, row.without_embedding()
            elif row is not None:
                expected[row.id] = index, row
        yield batch, expected


def verify_points(source, collection, batch_size, skipped_positions=(), unembedded_positions=()):
    """Checks that each stored point equals the last source row with its id, or raises.

    A row is a Point, whose vectors are rounded to the collection's datatypes and then compared bit
    by bit, or a cells.Row.
    `skipped_positions` are the positions of the source rows to ignore, and `unembedded_positions`
    those of rows whose text the model rejected, each in ascending order. Returns the number of
    points that were compared.
    """
    datatypes = collection.settings().datatypes
    compared_count, has_differences = 0, False
    # A difference is not an error if a later row with the same id overwrote the point, so
    # differences are reported only at the end. Until then they are kept in an unnamed SQLite
    # database, which spills to a temporary file.
    with (
        contextlib.closing(sqlite3.connect("")) as differences,
        progress(f"verifying {collection.name}", source.row_count) as bar,
    ):
        differences.execute("CREATE TABLE rows (id TEXT PRIMARY KEY, problem TEXT)")
        batches = source.expected(batch_size)
        positions = iter(skipped_positions), iter(unembedded_positions)
        for batch, expected in _expected_points(batches, *positions):
            stored = collection.get(expected) if expected else {}
            for point_id, (index, point) in expected.items():
                point = collection.without_derived(point) if type(point) is Point else point
                if problem := difference(point, stored.get(point_id), datatypes):
                    entry = repr(point_id), f"{batch.locate(index)}: id {point_id} {problem}"
                    differences.execute("REPLACE INTO rows VALUES (?, ?)", entry)
                    has_differences = True
                elif has_differences:
                    differences.execute("DELETE FROM rows WHERE id = ?", (repr(point_id),))
            compared_count += len(expected)
            bar.update(len(batch.rows))
        (count,) = differences.execute("SELECT count(*) FROM rows").fetchone()
        if count:
            first = differences.execute("SELECT problem FROM rows ORDER BY rowid LIMIT 5")
            lines = "".join(f"\n  {problem}" for (problem,) in first)
            raise VerificationFailed(f"{count} of {compared_count} points differ:{lines}")
    return compared_count


def verify_count(collection, expected_count):
    if (count := collection.count()) != expected_count:
        raise VerificationFailed(f"the collection has {count} points instead of {expected_count}")


def verify_id_sets(source, collection):
    for name, ids in source.id_sets():
        if any(a != b for a, b in itertools.zip_longest(ids, collection.read_id_set(name))):
            raise VerificationFailed(f"the id set {name} differs")
