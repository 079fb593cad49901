"""Executes the commands that `cli` parses."""

import contextlib
import dataclasses
import functools
import json
import pathlib
import re
import sqlite3

import msgspec

from vectron.data import derived, duplicates, export, files, folder, qdrant, search_output, sync
from vectron.data.client import GrpcClient
from vectron.data.collection import METRICS, Collection, without_nulls
from vectron.data.documents import Cause, listing
from vectron.data.errors import ELLIPSIS, RequestFailed, TransferError, print_status
from vectron.data.loader import Loader, LoadOptions
from vectron.data.mapping import MappingOptions
from vectron.data.rest import Endpoint, RestClient, Retrier, default_grpc_address
from vectron.data.search import Searcher
from vectron.data.source import SourceWithTenants

_BATCH_SIZE = 1000
# Options by the inputs that they apply to. Giving one for another input is an error.
_ROW_OPTIONS = (
    *("id", "first_id", "allow_duplicate_ids", "vector", "text", "flatten"),
    *("no_flatten", "type", "null", "non_finite_as_null", "distance", "payloads"),
)
_LOAD_OPTIONS = ("restart", "state_dir", "parallel", "shards", "replication_factor", "no_verify")
_NEW_MODEL_OPTIONS = ("dry_run", "hold", "keep_days", "source", "template")
_DOCUMENT_OPTIONS = ("chunk_size", "source", "include", "watch")
# These only tell documents from rows. A folder of documents is read whatever its suffixes are.
_NOTE_SUFFIXES = (".md", ".markdown", ".mdx", ".txt", ".text", ".rst")
_CODE_SUFFIXES = ".py .js .ts .go .rs .java .kt .c .cc .cpp .cs .rb .php .swift".split()
_DOCUMENT_SUFFIXES = frozenset([".pdf", ".docx", ".html", ".htm", *_CODE_SUFFIXES])
_DATA_SET_EXTRAS_MAX = 5
_DOCUMENTS_PER_STRAY_TABLE = 20  # A project often has a few data files for its tests.
_LISTED_PATHS_MAX = 10


def _endpoint(url, key, key_file, ca_cert):
    key = (key_file.read_text(errors="replace") if key_file else key or "").strip()
    if not (key.isascii() and key.isprintable()) or (key_file and not key):
        raise TransferError("an API key must be one line of printable ASCII")
    endpoint = Endpoint(url, key, ca_cert)
    if ca_cert and not endpoint.uses_tls:
        raise TransferError(f"a CA certificate was given, but {url} does not use https")
    return endpoint


class _Target(contextlib.ExitStack):
    """The Vectron server that the options name. It is started or contacted on first use."""

    def __init__(self, args):
        super().__init__()
        self._args = args
        self._names = {}  # The server's names of collections, where they differ from the user's.
        self._retrier = Retrier(args.retry_seconds)
        self.callback(self._retrier.cancel)

    @functools.cached_property
    def rest(self):
        endpoint, _ = self._addresses
        # Retry the first request only briefly, so that a wrong address is reported quickly.
        probe = RestClient(endpoint, Retrier(min(self._args.retry_seconds, 1)))
        try:
            probe.call("GET", "/aliases?timeout=1")
        except RequestFailed as error:
            # Only Vectron gives a reason. An export does not need its placement driver.
            if not (error.reason and error.transient):
                raise
        return RestClient(endpoint, self._retrier)

    def collection(self, name):
        grpc = self._grpc
        return Collection(self.rest, grpc, self._names.get(name, name))

    @functools.cached_property
    def _grpc(self):
        endpoint, address = self._addresses
        if not (address := address or default_grpc_address(endpoint.url)):
            raise TransferError(
                f"{endpoint.url} does not use port 6333, so --grpc HOST:PORT is required"
            )
        client = GrpcClient(address, endpoint, self._retrier)
        return self.enter_context(contextlib.closing(client))

    @functools.cached_property
    def _addresses(self):
        args = self._args
        endpoint = _endpoint(args.url, args.api_key, args.api_key_file, args.ca_cert)
        if args.data_dir is None:
            return endpoint, args.grpc
        from vectron import embedded
        from vectron.data import rescue

        if args.command not in ("import", "migrate") and not args.data_dir.is_dir():
            raise TransferError(f"{args.data_dir} is not a directory")
        try:
            if args.command == "export":
                server, self._names[args.collection] = self.enter_context(
                    rescue.connect(
                        args.data_dir, args.collection, args.directory.parent, endpoint.api_key
                    )
                )
            else:
                server = self.enter_context(
                    embedded.connect(args.data_dir, api_key=endpoint.api_key)
                )
        except embedded.EmbeddedError as error:
            raise TransferError(str(error)) from None
        return Endpoint(server.url, server.api_key), server.grpc_address


def _given(args, names):
    return [
        name for name in names if (value := getattr(args, name)) is not None and value is not False
    ]


def _reject_options(args, names, input_kind):
    if given := _given(args, names):
        raise TransferError(f"--{given[0].replace('_', '-')} does not apply to {input_kind}")


def _require_settings(args, collection):
    """Refuses options for a new collection if they contradict the existing one."""
    if not collection.unique_id():
        return
    config = collection.settings().config
    dense = [v for v in config.get("vectors", []) if v.get("kind") != "VECTOR_KIND_SPARSE"]
    metrics = {vector["metric"] for vector in dense}
    for option, value, actual in (
        ("--shards", args.shards, [config.get("shard_count")]),
        ("--replication-factor", args.replication_factor, [config.get("replication_factor")]),
        ("--distance", METRICS.get(getattr(args, "distance", None)), metrics),
    ):
        if value is not None and value not in actual:
            raise TransferError(f"the collection {collection.name} exists with another {option}")


def _load(args, jobs, batch_size=_BATCH_SIZE):
    """Loads each (source, collection). Keeps the checkpoints until all have finished."""
    state_dir = args.state_dir or pathlib.Path()
    state_dir.mkdir(parents=True, exist_ok=True)
    overrides = {"shard_count": args.shards, "replication_factor": args.replication_factor}
    if getattr(args, "allow_mass_delete", False) and not args.sync:
        raise TransferError("--allow-mass-delete does not apply to rows without --sync")
    loaders = {}
    for source, collection in jobs:
        _require_settings(args, collection)
        if args.tenant is not None and not isinstance(source, files.FileSource):
            source = SourceWithTenants(source, args.tenant)
        stem = collection.name.replace("/", "_")
        options = LoadOptions(
            checkpoint_path=state_dir / f"{stem}.checkpoint",
            skip_log_path=state_dir / f"{stem}.skipped.log",
            unembedded_log_path=state_dir / f"{stem}.unembedded.log",
            batch_size=args.batch_size or batch_size,
            parallel=args.parallel or 4,
            config_overrides=without_nulls(overrides),
            skip_bad_rows=args.skip_bad_rows,
            append=args.append,
            restart=args.restart,
            verify=not args.no_verify,
            sync=getattr(args, "sync", False),
            allow_mass_delete=getattr(args, "allow_mass_delete", False),
        )
        loaders[options.checkpoint_path] = Loader(source, collection, options)
    for loader in loaders.values():
        print(json.dumps(loader.run()), flush=True)
    for path in loaders:
        path.unlink()


def _vector_fields(values):
    """Parses the --vector values into a dict from column to vector field name.

    A value without NAME= names the vector field after its column. As an exception, if that is the
    only --vector value, it defines the unnamed vector field.
    """
    fields = {}
    for value in values:
        name, has_name, column = value.partition("=")
        if not has_name:
            name, column = value if len(values) > 1 else "", value
        if column in fields or name in fields.values():
            raise TransferError(f"--vector {value} repeats a column or a name")
        fields[column] = name
    return fields


def _import_rows(args, target):
    _reject_options(args, _DOCUMENT_OPTIONS, "rows")
    if args.model and args.text is None:
        raise TransferError("--model needs --text COLUMN, which names the text to embed")
    paths = files.find_files(args.paths)
    if args.payloads and list(map(files.file_format, paths)) != ["npy"]:
        raise TransferError("--payloads requires exactly one .npy file")
    options = MappingOptions(
        id=args.id,
        first_id=args.first_id,
        tenant=args.tenant,
        vectors=_vector_fields(args.vector or []),
        text=args.text,
        model=args.model,
        flatten=args.flatten,
        no_flatten=args.no_flatten,
        excluded=tuple(args.exclude or []),
        types=dict(args.type or []),
        non_finite_as_null=args.non_finite_as_null,
        nulls=args.null and tuple(args.null),
    )
    source = files.FileSource(paths, options, args.distance or "Cosine", args.payloads)
    collection = None if args.dry_run else target.collection(args.collection)
    if collection and args.text is not None:
        if info := target.rest.collection_info(args.collection):
            source.fit_text(args.collection, info)
    print_status(source.describe())
    if collection and (args.append or args.sync) and collection.unique_id():
        source.check_types(collection)
    source.check_ids(args.allow_duplicate_ids)
    if args.dry_run and args.sync and (stored := target.collection(args.collection)).unique_id():
        stale = sync.stale_ids(source, stored, args.allow_mass_delete) or []
        print_status(f"--sync would delete {len(stale)} points")
    if collection:
        embeds = source.mapping.model or derived.sources(
            target.rest.collection_info(args.collection)
        )
        _load(args, [(source, collection)], folder.BATCH_SIZE if embeds else _BATCH_SIZE)


def _first_paths(paths):
    more_count = len(paths) - _LISTED_PATHS_MAX
    return paths[:_LISTED_PATHS_MAX] + [f"{ELLIPSIS} and {more_count} more"] * (more_count > 0)


def _print_folder_summary(summary, is_complete):
    if not is_complete:
        paths = {why: _first_paths(each) for why, each in summary.not_indexed.items()}
        summary = dataclasses.replace(summary, not_indexed=paths)
    print(json.dumps(dataclasses.asdict(summary)), flush=True)


def _import_documents(args, target):
    _reject_options(args, _ROW_OPTIONS + _LOAD_OPTIONS, "documents")
    if args.source and len(args.paths) > 1:
        raise TransferError("--source requires exactly one folder")
    if args.watch and args.dry_run:
        raise TransferError("--watch cannot be combined with --dry-run")
    options = folder.FolderOptions(
        model=args.model,
        source=args.source,
        tenant=args.tenant,
        include=tuple(args.include or ()),
        exclude=tuple(args.exclude or ()),
        chunk_size=args.chunk_size,
        batch_size=args.batch_size or folder.BATCH_SIZE,
        allow_mass_delete=args.allow_mass_delete,
        dry_run=args.dry_run,
    )
    indexers = [
        folder.FolderIndexer(target.rest, args.collection, path, options) for path in args.paths
    ]
    summaries = []
    for path, indexer in zip(args.paths, indexers):
        summaries.append(summary := indexer.run())
        meaning = f"and by meaning, with {indexer.model}"
        how = meaning if indexer.model else "only, because no embedding model was named"
        print_status(f"{path}: searchable by keyword {how}")
        _print_folder_summary(summary, args.dry_run)
    if args.watch:
        with contextlib.suppress(KeyboardInterrupt):
            print_status("watching for changes. Press Ctrl-C to stop.")
            for summary in folder.watch(indexers):
                _print_folder_summary(summary, False)
    elif not any(each.files or each.removed for each in summaries):
        raise TransferError("no file could be indexed")


def _files_below(paths, exclude=()):
    """Returns the files of any type in the directories among `paths`, except ignored ones."""
    found = []
    for directory in filter(pathlib.Path.is_dir, paths):
        listed = listing.list_folder(directory, exclude=exclude)
        others = [path for path, skip in listed.skipped.items() if skip.cause is Cause.UNSUPPORTED]
        found += (directory / path for path in [*(file.path for file in listed.files), *others])
    return found


def _input_kind(args):
    """Returns "rows" or "documents", or raises TransferError if the input could be either."""
    if args.kind or _given(args, _ROW_OPTIONS):
        return args.kind or "rows"
    named = [path for path in args.paths if not path.is_dir()]
    tables = [p for p in named if p.suffix.lower() not in {*_NOTE_SUFFIXES, *_DOCUMENT_SUFFIXES}]
    has_patterns = any(re.search(r"[/*!]", each) for each in args.exclude or ())
    if not tables and (
        has_patterns
        or _given(args, _DOCUMENT_OPTIONS)
        or (args.allow_mass_delete and not args.sync)
    ):
        return "documents"
    found = _files_below(args.paths)
    # A data set often comes with a README, a license, and a few scripts or papers.
    notes = [p for p in found if p.suffix.lower() in _NOTE_SUFFIXES]
    notes = [p for p in notes if p.stem.upper() not in ("README", "LICENSE")]
    others = [p for p in found if p.suffix.lower() in _DOCUMENT_SUFFIXES]
    documents = notes + others * (len(others) > _DATA_SET_EXTRAS_MAX)
    documents += (path for path in named if path not in tables)
    if documents and args.model and not tables:  # For rows, --model would need --text.
        return "documents"
    # Git often ignores data files. They then count only if there are no documents.
    tables += filter(files.is_data_file, found if documents else _files_below(args.paths, ["!*"]))
    if tables and documents and not args.exclude:
        # PDF or HTML files alone may be the originals of a table's rows.
        written = documents if notes else [p for p in others if p.suffix.lower() in _CODE_SUFFIXES]
        if not named and len(written) > _DOCUMENTS_PER_STRAY_TABLE * len(tables):
            return "documents"
        raise TransferError(
            f"the input has both rows ({tables[0]}) and documents ({documents[0]}). Choose with "
            "--as rows or --as documents."
        )
    return "rows" if tables else "documents"


def _is_export(path):
    """Whether `path` is an export directory. Other programs also write a manifest.json."""
    manifest = path / export.MANIFEST
    return manifest.is_file() and b'"collection_id"' in manifest.read_bytes()


def _import(args, target):
    if any(map(_is_export, args.paths)):
        if len(args.paths) > 1:
            raise TransferError("an export directory must be the only input")
        others = (*_ROW_OPTIONS, *_DOCUMENT_OPTIONS, "model", "dry_run", "exclude")
        _reject_options(args, others, "an export directory")
        _load(args, [(export.ExportSource.open(args.paths[0]), target.collection(args.collection))])
    elif _input_kind(args) == "rows":
        _import_rows(args, target)
    else:
        _import_documents(args, target)


def _export(args, target):
    collection = target.collection(args.collection)
    exporter = export.Exporter(collection, args.directory, args.format, args.part_bytes)
    print(json.dumps(exporter.run(args.batch_size or _BATCH_SIZE, not args.no_verify)))


def _migrate(args, target):
    if args.rename and len(args.collections) != 1:
        raise TransferError("--rename requires exactly one collection")
    endpoint = _endpoint(
        args.source_url, args.source_api_key, args.source_api_key_file, args.source_ca_cert
    )
    # Retry this first request only briefly, so that a wrong address is reported quickly.
    existing = qdrant.list_collections(RestClient(endpoint, Retrier(min(args.retry_seconds, 3))))
    rest = RestClient(endpoint, Retrier(args.retry_seconds))
    names = args.collections or existing
    _load(
        args, [(qdrant.QdrantSource(rest, n), target.collection(args.rename or n)) for n in names]
    )


def _search_options(args):
    names = ("filter", "tenant", "mode", "rerank", "rerank_count")
    return {name: getattr(args, name) for name in names}


def _search(args, target):
    searcher = Searcher(target.rest, args.collection, lambda text: print_status(f"warning: {text}"))
    hits = searcher.search(" ".join(args.words), limit=args.limit, **_search_options(args))
    (search_output.print_json_lines if args.json else search_output.print_hits)(hits)
    if not hits:
        print_status("no results")


def _mcp(args, target):
    from vectron.data import mcp_server

    mcp_server.serve(target.rest, args.collections, _search_options(args))


def _duplicates(args, target):
    try:
        groups = duplicates.find_in_collection(
            target.rest, args.collection, args.threshold, args.using, args.filter, args.tenant
        )
    except ValueError as error:
        raise TransferError(str(error)) from None
    for ids in groups:
        print(json.dumps(ids))
    print_status(f"{len(groups)} groups with {sum(map(len, groups))} points")


def _model(args, target):
    if not args.model:
        _reject_options(args, _NEW_MODEL_OPTIONS, "a command without a new model")
    if not args.switch:
        _reject_options(args, ["accept_loss"], "a command without --switch")
    field = derived.FieldModels(target.rest, args.collection, args.using)
    if args.retry:
        for rejection in field.retry():
            print(json.dumps(rejection), flush=True)
        return
    if args.model:
        settings = {"model": args.model, "source": args.source, "template": args.template}
        settings |= {"hold": args.hold, "keep_seconds": (args.keep_days or 0) * 86_400}
        count = field.start(settings | {"dry_run": True})
        print_status(f"{args.model} has up to {count} texts to embed")
        if args.dry_run:
            return print(json.dumps({"texts_count": count}))
        field.start(settings)
    elif args.switch:
        field.switch(args.accept_loss)
    elif args.cancel:
        field.cancel()
    waits = (args.model or args.switch) and not args.no_wait
    print(json.dumps(field.wait() if waits else field.status()))


_COMMANDS = {
    "import": _import,
    "export": _export,
    "migrate": _migrate,
    "search": _search,
    "mcp": _mcp,
    "duplicates": _duplicates,
    "model": _model,
}


def run(args):
    """Executes a parsed command. Returns the error message, or None on success."""
    try:
        with _Target(args) as target:
            _COMMANDS[args.command](args, target)
    except (TransferError, OSError, sqlite3.Error, msgspec.MsgspecError) as error:
        return str(error)
    return None
