"""Finds the files of an import, and presents them as one Source."""

import collections
import contextlib
import dataclasses
import itertools
import json
import os
import re
import sqlite3
import urllib.parse

from vectron.data import cells, derived, points, text
from vectron.data.collection import METRICS, Settings
from vectron.data.delimited import CsvFile
from vectron.data.errors import TransferError, print_status, progress
from vectron.data.jsonl import JsonlFile
from vectron.data.mapping import guessed_columns, require_stated_types, resolve
from vectron.data.npy import NumpyFile
from vectron.data.points import BadRow, Document
from vectron.data.source import Source, split_into_batches
from vectron.data.table import Column, Content, Selection, Table, Text, is_unusual_number, text_type

_SAMPLE_ROWS = 1000
_FORMATS = {
    **dict.fromkeys((".parquet", ".pq"), "parquet"),
    **dict.fromkeys((".jsonl", ".ndjson", ".json", ".jsonl.gz", ".ndjson.gz", ".json.gz"), "jsonl"),
    **dict.fromkeys((".csv", ".tsv", ".csv.gz", ".tsv.gz"), "csv"),
    ".npy": "npy",
    **dict.fromkeys((".arrow", ".feather"), "arrow"),
}
_STORED_TYPES = {str: "string", bool: "boolean", int: "number", float: "number"}
# These table formats keep the files of deleted and overwritten rows beside the current ones.
_TABLE_FORMAT_MARKERS = {
    "_delta_log": "Delta Lake",
    ".hoodie": "Hudi",
    "metadata/*.metadata.json": "Iceberg",
}


def file_format(path):
    name = path.name.lower()
    return next((each for suffix, each in _FORMATS.items() if name.endswith(suffix)), None)


def is_data_file(path):
    """Whether a file in a directory holds rows. A .json file usually holds metadata instead."""
    is_json = path.name.lower().removesuffix(".gz").endswith(".json")
    return bool(file_format(path)) and (not is_json or path.name.startswith("part-"))


def _natural_key(path):
    """Returns text and numbers in alternation, so that part2 sorts before part10."""
    parts = re.split(r"([0-9]+)", str(path))
    return [int(part) if index % 2 else part for index, part in enumerate(parts)]


def _require_numeric_order(paths):
    """Raises TransferError if numbered files are in the order of a shell's wildcard."""
    for first, second in itertools.pairwise(paths):
        first_key, second_key = _natural_key(first), _natural_key(second)
        if first_key[::2] == second_key[::2] and first_key > second_key and first < second:
            raise TransferError(
                f"{first} is listed before {second}, and the ids are row numbers. List the files "
                "in numeric order, or name their directory."
            )


def _walk(directory):
    for marker, name in _TABLE_FORMAT_MARKERS.items():
        if any(directory.glob(marker)):
            raise TransferError(
                f"{directory} is a table in the {name} format, whose files include deleted rows. "
                "Write its current rows to Parquet files first."
            )
    for path in sorted(sorted(directory.iterdir()), key=_natural_key):
        if path.name == "_temporary" and not (directory / "_SUCCESS").exists():
            raise TransferError(f"{path} shows that the job that wrote {directory} is unfinished")
        # Names starting with . or _ are used for markers, logs and checksums.
        if path.name.startswith(".") or (path.name.startswith("_") and "=" not in path.name):
            continue
        yield from _walk(path) if path.is_dir() else [path]


def find_files(paths):
    """Returns `paths`, with each directory replaced by its data files in natural order."""
    found = []
    for path in paths:
        if not path.is_dir():
            found.append(path)
            continue
        files = list(_walk(path))
        if not any(map(is_data_file, files)):
            raise TransferError(f"{path} has no Parquet, JSONL, CSV or NumPy files")
        if others := [str(file) for file in files if not is_data_file(file)]:
            more = f" and {len(others) - 5} more" if len(others) > 5 else ""
            print_status(
                f"warning: these files are not imported: {', '.join(others[:5])}{more}. To index "
                "documents or source code instead, pass --as documents."
            )
        found += filter(is_data_file, files)
    return found


def _open_table(path, nulls, companion=None):
    path.stat()  # Report a missing file as such, whatever its extension.
    match file_format(path):
        case "parquet":
            from vectron.data.parquet import ParquetFile

            return ParquetFile(path)
        case "jsonl":
            return JsonlFile(path)
        case "csv":
            return CsvFile(path, nulls)
        case "npy":
            return NumpyFile({"vector": path}, companion and _open_table(companion, nulls))
        case "arrow":
            raise TransferError(
                f"{path}: Arrow files are not supported. Convert them to Parquet, for example with "
                'datasets.load_from_disk(DIRECTORY).to_parquet("rows.parquet") for one split of a '
                'Hugging Face data set, or pandas.read_feather(FILE).to_parquet("rows.parquet").'
            )
    raise TransferError(f"{path}: expected a .parquet, .jsonl, .csv, .tsv or .npy file")


class PartitionedTable(Table):
    """Adds the columns that Hive and Spark store in the names of KEY=VALUE directories."""

    def __init__(self, file):
        self.file = file
        self.path, self.row_count = file.path, file.row_count
        self.declared_vectors = file.declared_vectors
        self.columns, self.partition = dict(file.columns), {}
        for name in reversed(self.path.parent.parts):
            key, separator, value = map(urllib.parse.unquote, name.partition("="))
            if not (key and separator) or key in self.columns:
                continue
            if value == "__HIVE_DEFAULT_PARTITION__":
                self.partition[key], self.columns[key] = None, Column("text", Content.NOTHING)
                continue
            is_string = key in file.string_columns or is_unusual_number(value)
            types = frozenset(["string" if is_string else text_type(value)])
            self.partition[key] = Text(value)
            self.columns[key] = Column("text", Content.OTHER, text_types=types)

    def records(self, selection, start=0):
        for record in self.file.records(selection, start):
            yield record | self.partition if self.partition and type(record) is dict else record


class FileSource(Source):
    """Files that other programs wrote, read in order under one Mapping.

    `companion` is the file with the other columns of a single .npy file. The constructor raises
    TransferError if the files cannot be read or the mapping is ambiguous.
    """

    def __init__(self, paths, options, distance, companion=None):
        self._distance = distance
        self._stamps = [
            (os.fsencode(path.resolve()), path.stat().st_size, path.stat().st_mtime_ns)
            for path in filter(None, [*paths, companion])
        ]
        tables = (PartitionedTable(_open_table(path, options.nulls, companion)) for path in paths)
        self._tables = [table for table in tables if table.row_count]
        self.row_count = sum(table.row_count for table in self._tables)
        if not self.row_count:
            raise TransferError("the input has no rows")
        self._columns = {}
        for table in self._tables:
            for name, column in table.columns.items():
                self._columns[name] = self._columns.get(name, column).merge(column)
        self.mapping = resolve(options, self._columns, self._tables[0].declared_vectors)
        self._guessed = guessed_columns(self.mapping, options, self._columns)
        self._require_same_layout()
        if self.mapping.text is not None and not self.mapping.has_bm25:
            self.missing_indexes = {text.payload_path(self.mapping.text): text.INDEX}
        if self.mapping.id is None:
            _require_numeric_order(paths)
            self.generated_ids = range(first := self.mapping.first_id, first + self.row_count)

    @property
    def fingerprint(self):
        # The import may stop at a NaN, and then resume with the option that accepts it.
        return [dataclasses.replace(self.mapping, non_finite_as_null=False), self._stamps]

    @property
    def expects_vectors(self):
        return bool(
            self.mapping.text is None
            or self.mapping.vectors
            or self.mapping.model
            or self.mapping.has_bm25
        )

    def gives_vector(self, point):
        if point.vectors or not (self.mapping.is_derived and self.mapping.model):
            return bool(point.vectors)
        return bool((json.loads(point.payload or "{}").get(self.mapping.text) or "").strip())

    def fit_text(self, name, info):
        """Adapts the text column to the existing collection `name`, or raises TransferError.

        `info` is the collection's REST description.
        """
        column, has_bm25 = self.mapping.text, text.has_bm25(info["config"])
        path = text.payload_path(column)
        if self.mapping.has_bm25 and not has_bm25:
            reason = "is not stored in the payload" if path else 'has " or \\ in its name'
            raise TransferError(
                f"the column '{column}' {reason}, so it cannot have a text index, and the "
                f"collection {name} has no sparse vector field '{text.BM25}' to use instead"
            )
        self.missing_indexes = {} if has_bm25 else text.missing_index(name, info, column)
        model = text.model_for_collection(name, info["config"], self.mapping.model)
        source = derived.sources(info).get(text.DENSE)
        if source is not None and path not in source:
            raise TransferError(
                f"the collection {name} embeds the fields {', '.join(source)}, not '{column}'"
            )
        self.mapping = dataclasses.replace(
            self.mapping, model=model, has_bm25=has_bm25, is_derived=source is not None
        )

    def describe(self):
        files = self._tables[0].path if len(self._tables) == 1 else f"{len(self._tables)} files"
        return f"{self.row_count} rows in {files}:\n{self.mapping.describe(self._columns)}"

    def check_types(self, collection):
        """Raises TransferError if a guessed type differs from that in a sample of `collection`."""
        if not self._guessed:
            return
        doubts = {}
        # String ids sort after the highest integer.
        for first_id in [None] if self.mapping.tenant else [None, 2**64 - 1]:
            for point in next(collection.scroll(first_id, _SAMPLE_ROWS))[0]:
                stored = json.loads(point.payload or "{}") | {
                    self.mapping.id: points.split_id(point.id)[1]
                }
                for name in self._guessed:
                    found = _STORED_TYPES.get(type(stored.get(name)), "json")
                    guess = self.mapping.types[name].replace("integer", "number")
                    guess = "json" if guess.endswith("[]") else guess
                    if stored.get(name) is not None and found != guess:
                        doubts[name] = f"the collection has {found} values"
        require_stated_types(self.mapping, doubts)

    def check_ids(self, allows_duplicates):
        """Reads all ids. Raises TransferError if one is repeated, unless that is allowed."""
        self.has_unique_ids = not allows_duplicates
        if allows_duplicates or self.mapping.id is None:
            return
        # An unnamed SQLite database spills to a temporary file.
        with contextlib.closing(sqlite3.connect("")) as seen:
            seen.execute("CREATE TABLE ids (id TEXT PRIMARY KEY, file, row) WITHOUT ROWID")
            ids = progress("checking ids", self.row_count, items=self._ids())
            last = None
            try:
                seen.executemany("INSERT INTO ids VALUES (?, ?, ?)", (last := each for each in ids))
            except sqlite3.IntegrityError:
                first = seen.execute("SELECT * FROM ids WHERE id = ?", last[:1]).fetchone()
                rows = (f"{self._tables[file].path}, row {row}" for _, file, row in (first, last))
                raise TransferError(
                    f"the id {last[0]} is in {' and in '.join(rows)}. Choose another column with "
                    "--id, or pass --allow-duplicate-ids to keep only the last row with each id."
                ) from None

    def settings(self):
        vectors = []
        for name, counts in self._sample_shapes().items():
            kind, dimension = counts.most_common(1)[0][0]
            if not name and not dimension:
                raise TransferError("a sparse vector needs a name: use --vector NAME=COLUMN")
            metric = METRICS[self._distance if dimension else "Dot"]
            vectors.append({"name": name, "kind": kind, "dimension": dimension, "metric": metric})
        if self.mapping.has_bm25:
            vectors.append({"name": text.BM25, "kind": "VECTOR_KIND_SPARSE", "idf_weighting": True})
        if self.mapping.model:
            # Without a dimension, the server asks the model for it.
            dense = {"name": text.DENSE, "model": self.mapping.model}
            if self.mapping.is_derived:
                dense["source"] = [text.payload_path(self.mapping.text)]
            vectors.append(dense | {"metric": METRICS[self._distance]})
        return Settings({"vectors": vectors, "multitenant": self.mapping.tenant is not None})

    def batches(self, size, position=0, cursor=None):
        for table, first in self._tables_with_positions():
            if position < first + table.row_count:
                start = max(0, position - first)
                rows = self.mapping.points(table, first, start)
                yield from split_into_batches(table.path, rows, size, first, start)

    def expected(self, size):
        for table, first in self._tables_with_positions():
            rows = cells.read_rows(table, self.mapping, first)
            yield from split_into_batches(table.path, rows, size, first, 0)

    def _tables_with_positions(self):
        counts = (table.row_count for table in self._tables)
        return zip(self._tables, itertools.accumulate(counts, initial=0))

    def _require_same_layout(self):
        mapping = self.mapping
        components = [name for names in mapping.ranges.values() for name in names]
        inputs = [
            *(name for name in mapping.vectors if name not in mapping.ranges),
            *components,
            *filter(None, [mapping.text]),
        ]
        required = ([mapping.id], [mapping.tenant], inputs, *([name] for name in components))
        for table, names in itertools.product(self._tables, required):
            if any(names) and not any(name in table.columns for name in names):
                raise TransferError(
                    f"{table.path} has no column '{names[0]}', unlike the other files. Import it "
                    "separately."
                )

    def _ids(self):
        """Yields (id as text, index of the file, row) for each row that has a valid id."""
        selection = Selection(
            {self.mapping.id, self.mapping.tenant} - {None}, nulls=self.mapping.nulls
        )
        has_warned = False
        for index, table in enumerate(self._tables):
            for row, record in enumerate(table.records(selection), 1):
                if type(record) is not dict:
                    continue
                try:
                    point_id = points.parse_id(written := self.mapping.raw_id(record))
                    key = self.mapping.qualify(point_id, record)
                except points.ROW_ERRORS:
                    continue  # The import reports the row.
                if type(written) is str and written != point_id and not has_warned:
                    has_warned = True
                    print_status(
                        f"warning: ids such as {written} are UUIDs. The server accepts them in "
                        f"this form, but returns them as {point_id}."
                    )
                yield repr(key), index, row

    def _sample_shapes(self):
        """Counts the (kind, dimension) of the first vectors of each field."""
        shapes, problem = collections.defaultdict(collections.Counter), None
        wanted = self.mapping.vectors.values()

        def missing():
            return [name for name in wanted if (name not in shapes if name else not shapes)]

        for batch in self.batches(_SAMPLE_ROWS):
            for index, row in enumerate(batch.rows):
                if type(row) is BadRow:
                    problem = problem or f"{batch.locate(index)}: {row.reason}"
                elif row:
                    for name, vector in row.vectors.items():
                        if type(vector) is not Document:
                            shapes[name][points.vector_shape(vector)] += 1
            if batch.position + len(batch.rows) >= _SAMPLE_ROWS and not missing():
                break
        for column, name in self.mapping.vectors.items():
            if name in missing():
                raise TransferError(problem or f"the column '{column}' has no vectors")
        return shapes
