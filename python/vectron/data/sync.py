"""Makes a collection equal to a source: finds the rows that differ, and the points without a row."""

import contextlib
import sqlite3

from vectron.data import verify
from vectron.data.errors import TransferError, progress
from vectron.data.points import BadRow

_BATCH_SIZE = 1000


def stale_ids(source, collection, allows_mass_delete):
    """Returns the ids of the points for which `source` has no row, or None if a row is unreadable.

    Raises TransferError if those are most of the points, as for the wrong file or a truncated one.
    """
    stale, stored_count = [], 0
    # An unnamed SQLite database spills to a temporary file.
    with (
        contextlib.closing(sqlite3.connect("")) as seen,
        progress("comparing ids", source.row_count) as bar,
    ):
        seen.execute("CREATE TABLE ids (id TEXT PRIMARY KEY) WITHOUT ROWID")
        for batch in source.batches(_BATCH_SIZE):
            if any(type(row) is BadRow for row in batch.rows):
                return None
            ids = ([repr(row.id)] for row in batch.rows if row)
            seen.executemany("INSERT OR IGNORE INTO ids VALUES (?)", ids)
            bar.update(len(batch.rows))
        for point_id in collection.ids():
            stored_count += 1
            if not seen.execute("SELECT 1 FROM ids WHERE id = ?", [repr(point_id)]).fetchone():
                stale.append(point_id)
    if 2 * len(stale) > stored_count and not allows_mass_delete:
        raise TransferError(
            f"the input lacks {len(stale)} of the {stored_count} points of {collection.name}, such "
            f"as {stale[0]}. Nothing was changed. To delete them, pass --allow-mass-delete."
        )
    return stale


def changed_rows(rows, collection, datatypes):
    """Returns the indexes of the Points among `rows` that the collection does not have as they are.

    `rows` is a dict by index.
    """
    stored = collection.get({row.id for row in rows.values()}) if rows else {}
    changed, changed_ids = [], set()
    for index, row in rows.items():
        # The last row with an id wins, so it must be written if an earlier one is.
        if row.id in changed_ids or verify.difference(row, stored.get(row.id), datatypes):
            changed.append(index)
            changed_ids.add(row.id)
    return changed
