"""Loads the rows of a Source (files or another collection) into a collection."""

import collections
import concurrent.futures
import dataclasses
import pathlib
import time

import msgspec

from vectron.data import checkpoint, sync, verify
from vectron.data.errors import (
    INVALID_REQUEST,
    RequestFailed,
    TransferError,
    print_status,
    progress,
)
from vectron.data.points import Document, Point, round_vector

_CHECKPOINT_INTERVAL_S = 1
_LISTED_ROWS_MAX = 10


@dataclasses.dataclass(frozen=True)
class LoadOptions:
    checkpoint_path: pathlib.Path
    skip_log_path: pathlib.Path
    unembedded_log_path: pathlib.Path  # lists the rows that are stored without their embedding
    batch_size: int
    parallel: int  # requests in flight
    config_overrides: dict  # take precedence over the collection config that the source provides
    skip_bad_rows: bool
    append: bool  # accept a collection that this job did not create
    restart: bool  # read the source from the beginning
    verify: bool
    sync: bool = False  # write only the rows that differ, and delete the points without a row
    allow_mass_delete: bool = False


class _State(msgspec.Struct):
    """The checkpoint. Each row before `position` is durably written or logged as skipped."""

    source: str  # a digest of Source.fingerprint
    creates_collection: bool
    collection_id: str | None  # None until the collection is known to exist
    initial_count: int = 0  # the number of points before the import
    generated_ids: tuple[int, int] = (0, 0)  # the range of unused ids that the import took
    position: int = 0
    cursor: object = None  # source-specific state for resuming at `position`
    written_count: int = 0
    skipped_count: int = 0
    replaced_count: int = 0  # written rows that did not add a point
    unchanged_count: int = 0  # rows that a synchronization did not have to write
    deleted_count: int = 0
    skip_log_bytes: int = 0
    vectorless_count: int = 0  # points that were written without any vector
    first_vectorless: str = ""  # file and row of the first such point
    unembedded_count: int = 0  # written rows whose text the model rejected
    first_unembedded: list[str] = []  # file and row of the first few
    unembedded_log_bytes: int = 0
    finished: bool = False


class Loader:
    """One resumable import. The caller deletes the checkpoint when it no longer needs it.

    The calling thread reads the source and owns the checkpoint. Pool threads send the batches.
    A resumed import may write some rows again, which is harmless because the writes are upserts.
    """

    def __init__(self, source, collection, options):
        self._source = source
        self._collection = collection
        self._options = options
        self._state = self._initial_state()
        self._skip_log = checkpoint.SkipLog(options.skip_log_path, self._state.skip_log_bytes)
        self._unembedded_log = checkpoint.SkipLog(
            options.unembedded_log_path, self._state.unembedded_log_bytes
        )
        self._next_save = 0
        self._byte_fields = []  # the vector fields whose datatype is uint8
        self._datatypes = {}  # by vector field

    def run(self):
        """Returns a summary, or raises TransferError."""
        state, collection = self._state, self._collection
        resumed_at, load_s = state.position, 0
        if not state.finished:
            stale_ids = self._find_stale_ids()
            settings = self._prepare_collection() if state.creates_collection else None
            self._save()
            collection.create_indexes(self._source.missing_indexes)
            self._read_fields()
            started = time.monotonic()
            self._write_points()
            load_s = time.monotonic() - started
            for name, ids in self._source.id_sets():
                collection.write_id_set(name, ids)
            if stale_ids:
                collection.delete(stale_ids)
                state.deleted_count += len(stale_ids)
            added_count = collection.count() - state.initial_count + state.deleted_count
            state.replaced_count = max(0, state.written_count - added_count)
            if self._options.verify:
                self._verify()
            # Limits and expiry are set last because they could disturb the requests above. Aliases
            # are set last so that they never expose a partial collection.
            if settings:
                collection.set_sources(settings)
                collection.set_policies(settings)
                collection.set_strict_mode(settings.strict_mode)
            for alias in self._source.aliases:
                collection.add_alias(alias)
            state.finished = True
            self._save()
        if state.skipped_count:
            print_status(
                f"warning: {state.skipped_count} rows were skipped. See {self._skip_log.path}."
            )
        if state.replaced_count and not self._options.sync:
            print_status(f"warning: {state.replaced_count} rows replaced a point with the same id.")
        if state.vectorless_count and self._source.expects_vectors:
            print_status(
                f"warning: {state.vectorless_count} of {state.written_count} points have no "
                f"vector, so no vector search finds them. The first is {state.first_vectorless}."
            )
        summary = {
            "collection": collection.name,
            "written": state.written_count,
            "replaced": state.replaced_count,
            "skipped": state.skipped_count,
            "resumed_at": resumed_at,
            "verified": self._options.verify,
            "load_seconds": round(load_s, 3),
        }
        if self._options.sync:
            summary |= {"unchanged": state.unchanged_count, "deleted": state.deleted_count}
        if state.unembedded_count:
            print_status(
                f"warning: the model rejected the text of {state.unembedded_count} rows. They are "
                "stored without its vector, and keywords still find them. See "
                f"{self._unembedded_log.path}."
            )
            summary["unembedded"] = state.unembedded_count
            summary["first_unembedded"] = state.first_unembedded
        return summary

    def _initial_state(self):
        options, name = self._options, self._collection.name
        source = checkpoint.digest([name, self._source.fingerprint])
        collection_id = self._collection.unique_id()
        saved = checkpoint.load(options.checkpoint_path, _State)
        same_source = saved and saved.source == source
        if same_source and saved.collection_id is None:
            return saved  # The previous run was interrupted while creating the collection.
        same_collection = saved and collection_id and saved.collection_id == collection_id
        if saved and not options.restart:
            if same_source and same_collection:
                print_status(f"resuming {name} after row {saved.position}")
                return saved
            # A synchronization skips what is stored already, so starting again loses nothing.
            if saved.collection_id is not None and not options.sync:
                raise TransferError(
                    f"{options.checkpoint_path} is a checkpoint for a different "
                    f"{'collection or server' if same_source else 'or modified input'}. "
                    "Pass --restart to start from the first row."
                )
        ids = self._source.generated_ids
        state = _State(source, collection_id is None, collection_id, 0, (ids.start, ids.stop))
        if same_collection:
            self._require_unused(ids, own=range(*saved.generated_ids))
            state.creates_collection = saved.creates_collection
            state.initial_count = saved.initial_count
        elif collection_id and not (options.append or options.sync):
            raise TransferError(
                f"the collection {name} exists. Pass --append to write into it, which replaces "
                "points with the same ids, or --sync to make it equal to the input."
            )
        elif collection_id:
            self._require_unused(ids, own=range(0))
            state.initial_count = self._collection.count()
        return state

    def _require_unused(self, ids, own):
        """Refuses to give rows the ids of existing points, except the ids in `own`."""
        next_number = self._collection.next_number
        used = next_number(ids.start) if ids and not self._options.sync else None
        if used is not None and used in own:
            used = next_number(own.stop)
        if used is None or used not in ids:
            return
        low, high = used, 2**64  # The highest id in use is at least `low` and below `high`.
        while high - low > 1:
            found = next_number(middle := (low + high) // 2)
            low, high = (low, middle) if found is None else (found, high)
        raise TransferError(
            f"the rows have no ids, and numbering them from {ids.start} would replace the point "
            f"{used} of {self._collection.name}. Pass --first-id {high} to add them after the "
            "existing points, or --id COLUMN."
        )

    def _find_stale_ids(self):
        options = self._options
        if not options.sync or not self._collection.unique_id():
            return []
        ids = sync.stale_ids(self._source, self._collection, options.allow_mass_delete)
        if ids is None:
            print_status("warning: no point will be deleted, because some rows cannot be read")
        return ids

    def _read_fields(self):
        self._collection.read_derived_fields()
        self._datatypes = self._collection.settings().datatypes
        for name, datatype in self._datatypes.items():
            if datatype == "DATATYPE_UINT8":
                self._byte_fields.append(name)
            elif datatype == "DATATYPE_FLOAT16" and not self._state.creates_collection:
                print_status(f"warning: the vector field '{name}' rounds components to float16.")

    def _without_exported_vectors(self, row):
        """An existing derived field takes no vectors, not even those of an export of itself."""
        is_dropped = type(row) is Point and self._source.has_derived_vectors
        return self._collection.without_derived(row) if is_dropped else row

    def _problem(self, row):
        """Returns why the row cannot be stored as it is, or None."""
        if type(row) is not Point:
            return row and row.reason
        for name in self._byte_fields:
            vector = row.vectors.get(name)
            if type(vector) is not Document and vector:
                if round_vector(vector, "DATATYPE_UINT8") != vector:
                    return f"the uint8 vector field '{name}' takes only integers from 0 to 255"
        return None

    def _prepare_collection(self):
        settings = self._source.settings()
        if self._state.collection_id is None:
            # Save first, so that a run resumed after a crash knows that it created the collection.
            self._save()
            try:
                self._collection.create(
                    settings, self._options.config_overrides, self._source.has_derived_vectors
                )
            except RequestFailed as error:
                if not error.transient:
                    self._options.checkpoint_path.unlink()
                raise
            self._state.collection_id = self._collection.unique_id()
            self._save()
        self._collection.set_indexes_and_metadata(settings)
        return settings

    def _write_points(self):
        state, options = self._state, self._options
        pending = collections.deque()  # (batch, its ids, future), in source order
        pool = concurrent.futures.ThreadPoolExecutor(options.parallel)
        bar = progress(f"loading {self._collection.name}", self._source.row_count, state.position)

        def finish_oldest():
            batch, _, future = pending.popleft()
            self._record(batch, *future.result())
            bar.update(len(batch.rows))

        try:
            for batch in self._source.batches(options.batch_size, state.position, state.cursor):
                ids = {row.id for row in batch.rows if type(row) is Point}
                # Batches that share an id must not run concurrently, so that the last row wins.
                while pending and (
                    len(pending) > options.parallel
                    or pending[0][2].done()
                    or any(not ids.isdisjoint(other) for _, other, _ in pending)
                ):
                    finish_oldest()
                pending.append((batch, ids, pool.submit(self._write_batch, batch)))
            while pending:
                finish_oldest()
        finally:
            # Do not wait for requests in flight. They end when the caller closes the clients.
            pool.shutdown(wait=False, cancel_futures=True)
            bar.close()
        self._save()

    def _write_batch(self, batch):
        """Upserts the batch's valid rows.

        Returns the errors of the bad rows, and those of the rows that were stored without their
        embedding, each by row index. The third result is the number of rows that were stored already.
        """
        rows, unembedded = list(map(self._without_exported_vectors, batch.rows)), {}
        reasons = {index: why for index, row in enumerate(rows) if (why := self._problem(row))}

        def write(indexes):
            """Upserts these rows. If the server rejects them, bisects to find the invalid ones."""
            if not indexes:
                return
            if reasons and not self._options.skip_bad_rows and min(reasons) < indexes[0]:
                return  # An earlier row is bad, and the import will stop there.
            try:
                rejected = self._collection.upsert([rows[index] for index in indexes])
                unembedded.update(
                    (i, rejected[rows[i].id]) for i in indexes if rows[i].id in rejected
                )
                return
            except RequestFailed as error:
                if error.reason not in INVALID_REQUEST:
                    raise
                if len(indexes) == 1:
                    return reject(indexes[0], str(error).replace("point 0 (", "point (", 1))
            write(indexes[: len(indexes) // 2])
            write(indexes[len(indexes) // 2 :])

        def reject(index, reason):
            if point := self._collection.without_rejected_embedding(rows[index]):
                rows[index], unembedded[index] = point, reason
                write([index])
            else:
                reasons[index] = reason
                unembedded.pop(index, None)  # The row may have a second problem.

        valid = {index: row for index, row in enumerate(rows) if row and index not in reasons}
        changed = list(valid)
        if self._options.sync:
            changed = sync.changed_rows(valid, self._collection, self._datatypes)
        write(changed)
        return reasons, unembedded, len(valid) - len(changed)

    def _record(self, batch, reasons, unembedded, unchanged_count):
        state = self._state
        if reasons and not self._options.skip_bad_rows:
            self._save()
            index = min(reasons)
            raise TransferError(
                f"{batch.locate(index)}: {reasons[index]}\nTo continue without such rows, repeat "
                "the command with --skip-bad-rows."
            )
        if reasons:
            self._skip_log.append(batch, reasons)
        if unembedded:
            self._unembedded_log.append(batch, unembedded)
            state.unembedded_log_bytes = self._unembedded_log.size_bytes
            state.unembedded_count += len(unembedded)
            state.first_unembedded += map(batch.locate, sorted(unembedded))
            del state.first_unembedded[_LISTED_ROWS_MAX:]
        for index, row in enumerate(batch.rows):
            if type(row) is Point and not self._source.gives_vector(row) and index not in reasons:
                state.vectorless_count += 1
                state.first_vectorless = state.first_vectorless or batch.locate(index)
        state.position, state.cursor = batch.position + len(batch.rows), batch.cursor
        state.written_count += (
            sum(row is not None for row in batch.rows) - len(reasons) - unchanged_count
        )
        state.unchanged_count += unchanged_count
        state.skipped_count += len(reasons)
        state.skip_log_bytes = self._skip_log.size_bytes
        if time.monotonic() >= self._next_save:
            self._save()
            self._next_save = time.monotonic() + _CHECKPOINT_INTERVAL_S

    def _verify(self):
        source, collection = self._source, self._collection
        positions = self._skip_log.positions(), self._unembedded_log.positions()
        count = verify.verify_points(source, collection, self._options.batch_size, *positions)
        if self._state.creates_collection and source.has_unique_ids:
            verify.verify_count(collection, count)
        verify.verify_id_sets(source, collection)

    def _save(self):
        checkpoint.save(self._options.checkpoint_path, self._state)
