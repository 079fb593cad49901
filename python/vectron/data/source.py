"""The interface for rows to load into a collection."""

import abc
from typing import NamedTuple

import msgspec

from vectron.data.errors import TransferError, print_status
from vectron.data.points import ROW_ERRORS, BadRow, Point, TenantId, parse_tenant

_BATCH_BYTES = 4 << 20


class Batch(NamedTuple):
    """Consecutive rows from one file or collection."""

    origin: str  # identifies the file or collection in messages
    first_row: int  # the row number of rows[0] within `origin`, counting from 1
    position: int  # the number of rows that precede the batch in the whole source
    rows: list[Point | BadRow | None]  # None is a blank line
    cursor: object = None  # source-specific state for resuming after this batch

    def locate(self, index):
        return f"{self.origin}, row {self.first_row + index}"


class Source(abc.ABC):
    """A sequence of rows that can be read more than once. Reading can resume after any batch."""

    row_count: int  # may be an estimate
    fingerprint: object  # JSON value that identifies the input; a change invalidates checkpoints
    has_unique_ids = True
    expects_vectors = False  # whether to warn about points that have no vector
    has_derived_vectors = False  # whether its rows have vectors that a server has derived
    aliases = ()
    missing_indexes = {}  # payload indexes that even an existing collection gets, as in Settings
    generated_ids = range(0)  # the ids that the rows get because they have none of their own

    @abc.abstractmethod
    def settings(self):
        """Returns the Settings of a collection that can hold the rows."""

    @abc.abstractmethod
    def batches(self, size, position=0, cursor=None):
        """Yields batches of at most `size` rows."""

    def expected(self, size):
        """Yields the batches that verification compares with the collection."""
        return self.batches(size)

    def gives_vector(self, point):
        """Whether the stored point will have a vector, unless a model rejects its text."""
        return bool(point.vectors)

    def id_sets(self):
        """Yields (name, ids) for each id set, a named set of point ids stored in a collection.

        `ids` is an iterator, sorted in the order in which the server lists ids.
        """
        return ()


class SourceWithTenants(Source):
    """Gives each point of a source without tenants the tenant that a payload field names."""

    def __init__(self, source, field):
        if source.settings().config.get("multitenant"):
            raise TransferError("--tenant does not apply to a collection that has tenants")
        if names := [name for name, _ in source.id_sets()]:
            print_status(f"warning: id sets have no tenant, and are not copied: {', '.join(names)}")
        self._source = source
        self._field = field
        self.row_count, self.aliases = source.row_count, source.aliases
        self.has_derived_vectors = source.has_derived_vectors
        self.fingerprint = [source.fingerprint, field]

    def settings(self):
        settings = self._source.settings()
        return msgspec.structs.replace(settings, config=settings.config | {"multitenant": True})

    def batches(self, size, position=0, cursor=None):
        for batch in self._source.batches(size, position, cursor):
            rows = [self._qualify(row) if type(row) is Point else row for row in batch.rows]
            yield batch._replace(rows=rows)

    def _qualify(self, point):
        try:
            tenant = parse_tenant(msgspec.json.decode(point.payload or "{}").get(self._field))
        except ROW_ERRORS as error:
            return BadRow(f"id {point.id}: {error}")
        return point._replace(id=TenantId(tenant, point.id))


def split_into_batches(path, rows, size, first_position, start):
    """Groups `rows`, which are the rows of the file `path` after the first `start`.

    `first_position` is the position of the file's first row in the source. A batch ends when it
    reaches `size` rows or _BATCH_BYTES bytes.
    """
    batch, size_bytes = [], 0
    for row in rows:
        batch.append(row)
        if row is not None and type(row) is not BadRow:
            size_bytes += row.size_bytes()
        if len(batch) == size or size_bytes >= _BATCH_BYTES:
            yield Batch(str(path), start + 1, first_position + start, batch)
            start += len(batch)
            batch, size_bytes = [], 0
    if batch:
        yield Batch(str(path), start + 1, first_position + start, batch)
