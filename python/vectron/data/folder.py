"""Keeps a collection in step with a folder of documents.

A run reads the whole folder and compares it with the stored chunks before it changes anything. It
then writes the new chunks, updates those that moved within their file, and deletes those that the
folder no longer has. The collection is the only state, so a run can follow any interruption.
"""

import collections
import contextlib
import dataclasses
import math
import os
import pathlib
import tempfile
import time

import msgspec

from vectron.data.chunk_store import (
    POSITION_FIELDS,
    ChunkStore,
    NewChunk,
    batched,
    chunk_id,
    with_metadata,
)
from vectron.data.documents import Cause, Skip
from vectron.data.documents.listing import list_folder, to_unicode
from vectron.data.documents.reader import Reader
from vectron.data.errors import RequestFailed, TransferError, print_status, progress
from vectron.data.rest import QdrantClientRest, Retrier

BATCH_SIZE = 64
# A folder may lose most of its chunks unasked if they are this few, and the collection is larger.
_MINOR_LOSS_COUNT_MAX = 10
_WATCH_INTERVAL_S = 1
_WATCH_RETRY_S = 10


@dataclasses.dataclass
class FolderSummary:
    collection: str
    files: int = 0  # files that were indexed
    skipped: int = 0  # files and directories that could not be read
    unsupported: int = 0  # files of other types, such as pictures
    ignored: int = 0  # files and directories that a rule excludes
    written: int = 0  # new and changed chunks
    embedded: int = 0  # those of them whose text was sent to the model
    unchanged: int = 0  # chunks that were already stored
    removed: int = 0  # stale chunks
    # The paths that are skipped, unsupported or ignored, by reason. A directory ends in a slash.
    not_indexed: dict[str, list[str]] = dataclasses.field(default_factory=dict)
    redacted: list[str] = dataclasses.field(default_factory=list)  # files that had credentials
    # By path, the pages of indexed files that are not blank but have no text, such as scanned ones.
    textless_pages: dict[str, list[int]] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True)
class FolderOptions:
    """The arguments of `index_folder`."""

    model: str | None = None
    source: str | None = None
    tenant: str | int | None = None
    include: tuple[str, ...] = ()
    exclude: tuple[str, ...] = ()
    chunk_size: int | None = None
    batch_size: int = BATCH_SIZE
    skip_bad_files: bool = True
    allow_mass_delete: bool = False
    dry_run: bool = False


def index_folder(
    client,
    collection,
    folder,
    *,
    model=None,
    source=None,
    tenant=None,
    include=(),
    exclude=(),
    chunk_size=None,
    skip_bad_files=True,
    allow_mass_delete=False,
    dry_run=False,
):
    """Makes the documents and source code in `folder` searchable. Call it again after they change.

    Reads Markdown, text, HTML and code, and with the `documents` extra PDF and Word files. They are
    split into chunks at headings or definitions. Each chunk becomes a point with the vector `dense`,
    and the payload fields `text`, `section` and `path` (relative to the folder), which have text
    indexes, `line` or `page`, `chunk` (its number in the file), `context` (the headings that are
    embedded with the text), `source`, `digest`, and `metadata` for LangChain. A later call embeds
    only new text, and removes the chunks that the folder no longer has. It never changes points
    that came from elsewhere. docs/guides/folders.md has the details.

    Args:
        client: A `QdrantClient` that is connected to Vectron, such as `vectron.open` returns.
        collection: The name of the collection, which is created if it does not exist.
        folder: A directory, or one file. Whatever Git ignores is left out, and so are hidden files,
            symbolic links, and files whose names suggest secrets.
        model: The embedding model, as the server names it. The default is the collection's model.
            A new collection without a model has only keyword search.
        source: Identifies this folder in the collection. The default is its absolute path, so set
            this if the folder may move. It is required if the folder overlaps one that the
            collection already has, or seems to be a moved or copied one.
        tenant: The tenant that owns the chunks. A new collection then is multi-tenant.
        include: Patterns in the syntax of .gitignore. If there are any, a file must match one.
        exclude: Patterns for further files to leave out. One that starts with `!` instead brings
            back files that would be left out.
        chunk_size: The maximum length of a chunk, in characters. The default is 1,000 bytes.
        skip_bad_files: Whether to report an unreadable file and keep its stored chunks. If false,
            such a file raises an error.
        allow_mass_delete: Whether the call may remove most of the folder's chunks.
        dry_run: Prints what would change and returns its summary, but changes nothing.

    Returns:
        A FolderSummary, with the numbers of files and chunks, and what was left out and why.

    Raises:
        TransferError: The folder is unreadable or has nothing to index, the collection has another
            model, `source`, `tenant` or `allow_mass_delete` is required, or a request failed.
    """
    options = FolderOptions(
        model=model,
        source=source,
        tenant=tenant,
        include=(include,) if isinstance(include, str) else tuple(include or ()),
        exclude=(exclude,) if isinstance(exclude, str) else tuple(exclude or ()),
        chunk_size=chunk_size,
        skip_bad_files=skip_bad_files,
        allow_mass_delete=allow_mass_delete,
        dry_run=dry_run,
    )
    rest = QdrantClientRest(client, Retrier(window_s=30))
    return FolderIndexer(rest, collection, pathlib.Path(folder).expanduser(), options).run()


def _printable(path):
    return path if path.isprintable() else ascii(path)


def _some(paths):
    more = f" and {len(paths) - 3} more" if len(paths) > 3 else ""
    return ", ".join(map(_printable, paths[:3])) + more


class _Plan:
    """The difference between a folder and its stored chunks. New text waits in a temporary file."""

    def __init__(self, stored, skipped, spool):
        self.stored_count = len(stored)
        self.stale = stored  # by id, the payloads that no file has claimed
        self.skipped = dict(skipped)
        self.moved = {}  # by id, the new position
        self.new_counts = collections.Counter()  # by path
        self.unchanged_count = 0
        self.digests = set()
        self.first_digests = {}  # by path, for each file that was read
        self.redacted = []
        self.textless_pages = {}  # by path
        self._spool = spool

    def add_file(self, path, payloads, chunks):
        """`payloads` are by id, and lack the text. `chunks` may be None if all ids are stored."""
        self.first_digests[path] = next((each["digest"] for each in payloads.values()), None)
        for number, (key, payload) in enumerate(payloads.items()):
            self.digests.add(payload["digest"])
            stored = self.stale.pop(key, None)
            payload = with_metadata(payload, stored)
            if stored:
                self.unchanged_count += 1
                if any(stored.get(field) != payload[field] for field in POSITION_FIELDS):
                    self.moved[key] = {field: payload[field] for field in POSITION_FIELDS}
            else:
                self.new_counts[path] += 1
                chunk = chunks[number]
                texts = {"text": chunk.text, "context": " > ".join(chunk.context) or None}
                new = NewChunk(texts | payload, chunk.indexed_text)
                self._spool.write(msgspec.json.encode(new) + b"\n")

    def new_chunks(self):
        self._spool.seek(0)
        return (msgspec.json.decode(line, type=NewChunk) for line in self._spool)

    def removals(self):
        """Returns the stale payloads by id, except those of files that could not be read."""
        failed = {path for path, skip in self.skipped.items() if skip.cause is Cause.FAILED}

        def is_kept(path):
            parents = (path[: n + 1] for n, character in enumerate(path) if character == "/")
            return path in failed or not failed.isdisjoint(parents)

        return {key: each for key, each in self.stale.items() if not is_kept(each["path"])}

    def losses(self):
        """Counts by path the removed chunks that have neither moved nor been replaced."""
        gone = (each for each in self.removals().values() if each["digest"] not in self.digests)
        return collections.Counter(each["path"] for each in gone) - self.new_counts


class FolderIndexer:
    """Indexes one folder or file, once or repeatedly. Not thread-safe."""

    def __init__(self, rest, collection, folder, options):
        if options.chunk_size is not None and options.chunk_size < 1:
            raise ValueError(f"chunk_size is {options.chunk_size}, but must be at least 1")
        self._store = ChunkStore(rest, collection, options.tenant)
        self._folder = folder
        self._options = options
        self._source = options.source or to_unicode(os.path.realpath(folder))
        self.listing = None  # as the last run saw it
        # By path: (File, payloads, Content without chunks). Later runs skip unchanged files.
        self._known = {}
        self._reported = set()

    @property
    def model(self):
        return self._store.model

    def list_files(self):
        return list_folder(self._folder, self._options.include, self._options.exclude)

    def run(self):
        """Returns a FolderSummary, or raises TransferError."""
        options, store = self._options, self._store
        listing = self.listing = self.list_files()
        store.open(self.model or options.model)
        if listing.files and not options.dry_run:
            store.prepare()  # Now, so that an unknown model is reported before the files are read.
        stored = store.find("source", self._source)
        with tempfile.TemporaryFile() as spool:
            plan = _Plan(stored, listing.skipped, spool)
            self._read_files(plan)
            self._report(plan)
            if not plan.stored_count:
                self._require_input(plan)
                self._require_new_folder(plan)
            if options.dry_run:
                embedded_count, rejected_count = self._preview(plan), 0
            else:
                self._require_minor_loss(plan)
                embedded_count, rejected_count = self._apply(plan)
        return self._summary(plan, embedded_count, rejected_count)

    def _read_files(self, plan):
        known, self._known = self._known, {}
        stored_paths = {payload["path"] for payload in plan.stale.values()}
        with contextlib.closing(Reader(self._options.chunk_size)) as reader:
            for file in progress(f"reading {self._folder}", items=self.listing.files, unit="files"):
                seen, payloads, content = known.get(file.path, (None, None, None))
                if seen != file or not payloads.keys() <= plan.stale.keys():
                    content = reader.read(file)
                    payloads = self._payloads(file.path, content.chunks)
                self._known[file.path] = file, payloads, msgspec.structs.replace(content, chunks=[])
                if content.skip is None:
                    plan.add_file(file.path, payloads, content.chunks)
                elif file.path in stored_paths:  # It was a document, so it is probably damaged.
                    plan.skipped[file.path] = content.skip._replace(cause=Cause.FAILED)
                else:
                    plan.skipped[file.path] = content.skip
                if content.had_credentials:
                    plan.redacted.append(file.path)
                if content.textless_pages:
                    plan.textless_pages[file.path] = content.textless_pages

    def _payloads(self, path, chunks):
        payloads = (
            {
                "path": path,
                "line": chunk.line,
                "page": chunk.page,
                "section": " > ".join(chunk.section) or None,
                "chunk": number,
                "source": self._source,
                "digest": self._store.digest(chunk.indexed_text),
            }
            for number, chunk in enumerate(chunks)
        )
        return {chunk_id(payload): payload for payload in payloads}

    def _apply(self, plan):
        """Returns the numbers of chunks that the model embedded and rejected."""
        embedded_count = rejected_count = 0
        bar = progress(f"indexing {self._folder}", plan.new_counts.total(), unit="chunks")
        with bar:
            for batch in batched(
                plan.new_chunks(), self._store.batch_size(self._options.batch_size)
            ):
                count, rejected = self._store.write(batch)
                embedded_count += count
                rejected_count += len(rejected)
                for chunk, error in rejected:
                    reason = f"the model rejected a part: {error}"
                    plan.skipped[chunk.payload["path"]] = Skip(Cause.FAILED, reason)
                bar.update(len(batch))
        self._report(plan)
        self._store.move(plan.moved)
        # Deleting comes last, so that a renamed file stays searchable and its vectors are reused.
        self._store.delete(plan.removals())
        return embedded_count, rejected_count

    def _preview(self, plan):
        """Prints the changes. Returns the number of chunks that the model would embed."""
        removed = collections.Counter(each["path"] for each in plan.removals().values())
        for path in sorted(plan.new_counts.keys() | removed.keys()):
            counts = (("write", plan.new_counts[path]), ("remove", removed[path]))
            changes = " and ".join(f"{verb} {count}" for verb, count in counts if count)
            print_status(f"{_printable(path)}: would {changes} of its chunks")
        try:
            self._require_minor_loss(plan)
        except TransferError as error:
            print_status(f"warning: {error}")
        digests = {chunk.payload["digest"] for chunk in plan.new_chunks() if self.model}
        batches = batched(digests, self._options.batch_size)
        return len(digests) - sum(len(self._store.find_vectors(batch)) for batch in batches)

    def _report(self, plan):
        """Says what is left out, unless an earlier call has."""
        paths_by_skip = collections.defaultdict(list)
        for path, skip in sorted(plan.skipped.items()):
            if skip.cause is Cause.FAILED and not self._options.skip_bad_files:
                raise TransferError(
                    f"cannot read {_printable(path)} in {self._folder}: {skip.reason}"
                )
            if (path, skip) not in self._reported:
                self._reported.add((path, skip))
                paths_by_skip[skip].append(path)
        for (cause, reason), paths in paths_by_skip.items():
            label = "warning: skipped" if cause is Cause.FAILED else "not indexed:"
            print_status(f"{label} {_some(paths)} ({reason})")
        for warning, paths in (
            ("credentials were left out of the text of", plan.redacted),
            ("pages without text, which may need OCR, were left out of", plan.textless_pages),
        ):
            if new := [path for path in paths if (path, warning) not in self._reported]:
                self._reported.update((path, warning) for path in new)
                print_status(f"warning: {warning} {_some(new)}")

    def _summary(self, plan, embedded_count, rejected_count):
        causes = collections.Counter(skip.cause for skip in plan.skipped.values())
        not_indexed = {}
        for path, skip in sorted(plan.skipped.items()):
            not_indexed.setdefault(skip.reason, []).append(path)
        return FolderSummary(
            self._store.name,
            files=len(plan.first_digests.keys() - plan.skipped.keys()),
            skipped=causes[Cause.FAILED],
            unsupported=causes[Cause.UNSUPPORTED],
            ignored=causes[Cause.IGNORED],
            written=plan.new_counts.total() - rejected_count,
            embedded=embedded_count,
            unchanged=plan.unchanged_count,
            removed=len(plan.removals()),
            not_indexed=not_indexed,
            redacted=plan.redacted,
            textless_pages=plan.textless_pages,
        )

    def _require_input(self, plan):
        if not self.listing.files:
            hint = ". The options include and exclude choose the files." if plan.skipped else ""
            raise TransferError(f"{self._folder} has no files to index{hint}")

    def _require_minor_loss(self, plan):
        """Raises TransferError if most chunks would go, as for a drive that is not mounted."""
        losses = plan.losses()
        count = losses.total()
        if self._options.allow_mass_delete or 2 * count <= plan.stored_count:
            return
        is_empty = not (self.listing.files or self.listing.skipped)
        if is_empty or count > _MINOR_LOSS_COUNT_MAX or 2 * count > self._store.count():
            raise TransferError(
                f"indexing {self._folder} would remove {count} of the {plan.stored_count} chunks "
                f"that {self._store.name} has from {self._source}, those of "
                f"{_some(sorted(losses))}. Nothing was changed. If this is the right folder and "
                "its drive is mounted, pass allow_mass_delete=True (--allow-mass-delete)."
            )

    def _require_new_folder(self, plan):
        """Raises TransferError if the collection may already have these files in another source."""
        if self._options.source:
            return
        first_digests = collections.defaultdict(dict)  # by source and path
        for payload in self._store.find("chunk", 0).values():
            first_digests[payload["source"]][payload["path"]] = payload["digest"]
        here = pathlib.PurePath(self._source)
        for other, digests in first_digests.items():
            # Unrelated folders can have the same names, such as README.md.
            same = digests.items() & plan.first_digests.items()
            if os.path.isabs(other) and not os.path.exists(other):
                same = digests.keys() & plan.first_digests.keys()
            if here.is_relative_to(other):
                problem = "which contains it. Index that folder instead"
            elif pathlib.PurePath(other).is_relative_to(here):
                problem = "which is inside it. First delete the points with that `source`"
            elif 2 * len(same) > len(digests):
                problem = (
                    "which has the same files. If that was moved or copied here, pass "
                    f"source={other!r} (--source) from now on"
                )
            else:
                continue
            raise TransferError(
                f"cannot index {self._folder}: the collection {self._store.name} already has "
                f"{other}, {problem}. To store both, pass source={self._source!r} (--source)."
            )


def watch(indexers):
    """Yields a FolderSummary for each change to the folders of FolderIndexers that have run once.

    It never returns. An error is reported, and the run is repeated after the next change, or after
    a pause if a request failed. It polls, which also works on network drives.
    """
    unreadable = set()  # the indexers whose folder could not be listed at the last poll
    retry_at = {}  # by indexer
    while True:
        started_cpu_s = time.process_time()
        changed = []
        for indexer in indexers:
            try:
                listing = indexer.list_files()
            except TransferError as error:
                if indexer not in unreadable:
                    print_status(f"warning: {error}")
                unreadable.add(indexer)
                continue
            unreadable.discard(indexer)
            if listing != indexer.listing or time.monotonic() > retry_at.get(indexer, math.inf):
                changed.append(indexer)
        # Polling takes at most a twentieth of a core. The pause also lets a writer finish.
        time.sleep(max(_WATCH_INTERVAL_S, 20 * (time.process_time() - started_cpu_s)))
        for indexer in changed:
            retry_at.pop(indexer, None)
            try:
                summary = indexer.run()
            except TransferError as error:
                print_status(f"warning: {error}")
                if isinstance(error, RequestFailed):
                    retry_at[indexer] = time.monotonic() + _WATCH_RETRY_S
            else:
                if summary.written or summary.removed:
                    yield summary
