"""Reads and writes Parquet files. This module needs pyarrow, which is optional."""

import contextlib
import dataclasses
import itertools

import msgspec
import pyarrow as pa
import pyarrow.parquet as pq

from vectron.data import arrow_values, points
from vectron.data.errors import TransferError
from vectron.data.points import FLOAT, BadRow, split_id
from vectron.data.table import (
    PAYLOAD_COLUMN,
    TENANT_COLUMN,
    UNNAMED_INDEX,
    Column,
    Content,
    Table,
    classify_json,
    classify_string,
)

# Schema metadata key in exported files. Its value is a JSON map from vector field name to column.
_VECTORS_KEY = b"vectron.vectors"
# A Parquet column cannot mix integers and strings, so exported files have integer ids in the "id"
# column and string ids in this column.
_TEXT_ID_COLUMN = "id_text"

_CHUNK_BYTES = 4 << 20
_CHUNK_ROWS_MAX = 2048


class _RangeIndex(msgspec.Struct):
    start: int
    stop: int
    step: int
    name: object = None


class _PandasColumn(msgspec.Struct):
    name: object = None
    pandas_type: str = ""
    numpy_type: str = ""

    def is_string(self):
        return self.pandas_type == "unicode" or self.numpy_type in ("str", "string")


class _PandasMetadata(msgspec.Struct):
    """See "Storing pandas DataFrame objects in Apache Parquet format" in pandas' documentation."""

    index_columns: list[str | _RangeIndex] = []
    columns: list[_PandasColumn] = []


class ParquetFile(Table):
    """Reads a Parquet file a few megabytes at a time, whatever the size of the row groups.

    pandas stores an index of evenly spaced integers in the metadata. It is presented as a column.
    """

    def __init__(self, path):
        self.path = path
        self._int96_unit = "us"
        self._ranges = {}  # column name -> its values
        try:
            with self.open() as file:
                self.row_count = file.metadata.num_rows
                self._read_schema(file)
                if self._int96_fits_nanoseconds(file):
                    self._int96_unit = "ns"
                if self.declared_vectors is None:
                    self._sample_strings(file.schema_arrow)
        except (pa.ArrowException, OSError, ValueError, msgspec.MsgspecError) as error:
            raise TransferError(f"{path} is not a readable Parquet file: {error}") from None

    def open(self):
        return pq.ParquetFile(
            self.path,
            buffer_size=1 << 20,
            pre_buffer=False,
            page_checksum_verification=True,
            coerce_int96_timestamp_unit=self._int96_unit,
            arrow_extensions_enabled=True,
        )

    def records(self, selection, start=0):
        names = [name for name in self.columns if name in selection.columns]
        stored = [name for name in names if name not in self._ranges]
        if self.declared_vectors is not None and "id" in names:
            stored.append(_TEXT_ID_COLUMN)
        row = start
        try:
            for chunk in self.chunks(stored, start):
                yield from self._convert(chunk, row, names, selection)
                row += len(chunk)
        except (pa.ArrowException, OSError) as error:
            raise TransferError(f"{self.path}: cannot read from row {row + 1}: {error}") from None

    def chunks(self, names, skip=0):
        """Yields record batches with the stored columns `names`, after the first `skip` rows."""
        with self.open() as file:
            for index in range(file.num_row_groups):
                group = file.metadata.row_group(index)
                if skip >= group.num_rows:
                    skip -= group.num_rows
                    continue
                rows_per_chunk = _CHUNK_BYTES * group.num_rows // max(1, group.total_byte_size)
                size = max(1, min(rows_per_chunk, _CHUNK_ROWS_MAX))
                for chunk in file.iter_batches(size, [index], names, use_threads=False):
                    if skip < len(chunk):
                        yield chunk.slice(skip)
                    skip = max(0, skip - len(chunk))

    def _read_schema(self, file):
        schema = file.schema_arrow
        self.columns = {field.name: arrow_values.describe(field) for field in schema}
        if len(self.columns) < len(schema):
            raise ValueError("two columns have the same name")
        for name in self._columns_with(file, lambda leaf: leaf.converted_type == "INTERVAL"):
            self.columns[name].problem = "JSON has no form for Parquet's INTERVAL type"
        metadata = schema.metadata or {}
        # Tools that edit an exported file may keep its metadata although its columns changed.
        if _VECTORS_KEY in metadata and {"id", _TEXT_ID_COLUMN} <= self.columns.keys():
            self.declared_vectors = msgspec.json.decode(metadata[_VECTORS_KEY], type=dict[str, str])
            del self.columns[_TEXT_ID_COLUMN]
        pandas = msgspec.json.decode(metadata.get(b"pandas", b"{}"), type=_PandasMetadata)
        self.string_columns = {str(each.name) for each in pandas.columns if each.is_string()}
        for index in pandas.index_columns:
            if type(index) is _RangeIndex:
                self._add_range_index(index)
            elif index in self.columns:
                self.columns[index].is_index = True

    def _sample_strings(self, schema):
        """Looks for lists of numbers in the first rows of the string and JSON columns."""
        names = [field.name for field in schema if arrow_values.is_text(field.type)]
        with contextlib.closing(self.chunks(names)) as chunks:
            chunk = next(chunks, None) if names else None
        for name in names if chunk else ():
            values = filter(None, chunk[name].cast(pa.large_binary()).to_pylist())
            column = self.columns[name]
            is_json = isinstance(chunk[name].type, pa.JsonType)
            classify = classify_json if is_json else classify_string
            column.content = max([column.content, *map(classify, values)])
            column.is_rounded = is_json

    def _add_range_index(self, index):
        name = UNNAMED_INDEX if index.name is None else str(index.name)
        values = range(index.start, index.stop, index.step)
        column = Column("pandas index", Content.INTEGER, is_index=True, is_positional=True)
        if name in self.columns:
            return
        if len(values) != self.row_count:
            # pandas copies the metadata of a whole DataFrame into each of its partitions.
            if index.name is None and values == range(len(values)):
                return
            column.problem = (
                f"the file has {self.row_count} rows, but its pandas index has {len(values)}. "
                "Write the file with index=True"
            )
        elif index.name is None and values == range(self.row_count):
            column = dataclasses.replace(column, content=Content.NOTHING)
        self.columns[name], self._ranges[name] = column, values

    @staticmethod
    def _columns_with(file, predicate):
        """Returns the names of the columns that have a leaf column that satisfies `predicate`."""
        paths = [f"{leaf.path}." for leaf in file.schema if predicate(leaf)]
        names = file.schema_arrow.names
        return [name for name in names if any(path.startswith(f"{name}.") for path in paths)]

    def _int96_fits_nanoseconds(self, file):
        """Whether all INT96 timestamps, as Spark writes them, are between 1677 and 2262.

        Read as nanoseconds, others would wrap around. Read as microseconds, they lose digits.
        """
        names = self._columns_with(file, lambda leaf: leaf.physical_type == "INT96")
        if not names:
            return True
        nanoseconds = pq.read_schema(self.path)
        try:
            for chunk in self.chunks(names):
                for name in names:
                    chunk[name].cast(nanoseconds.field(name).type)
        except pa.ArrowInvalid:
            return False
        return True

    def _convert(self, chunk, first_row, names, selection):
        """Converts whole columns at once. If that fails, bisects the chunk to find the bad rows."""
        records = [{} for _ in range(len(chunk))]
        try:
            for name in names:
                for record, value in zip(records, self._values(chunk, first_row, name, selection)):
                    record[name] = value
            return records
        except points.ROW_ERRORS as error:
            if len(chunk) == 1:
                return [BadRow(f"'{name}': {error}")]
        half = len(chunk) // 2
        first = self._convert(chunk[:half], first_row, names, selection)
        return first + self._convert(chunk[half:], first_row + half, names, selection)

    def _values(self, chunk, first_row, name, selection):
        if name in self._ranges:
            return self._ranges[name][first_row:]
        if name in selection.vectors:
            return arrow_values.vectors(chunk[name])
        values = arrow_values.json_values(chunk[name], selection.non_finite_as_null)
        if name == "id" and self.declared_vectors is not None:
            texts = chunk[_TEXT_ID_COLUMN].to_pylist()
            return [text if number is None else number for number, text in zip(values, texts)]
        return values


def _float_lists(vectors):
    """Converts a list of vectors, each float32 bytes or None, to an Arrow array of lists."""
    data = b"".join(vector or b"" for vector in vectors)
    values = pa.Array.from_buffers(
        pa.float32(), len(data) // FLOAT.itemsize, [None, pa.py_buffer(data)]
    )
    return _lists(values, [None if v is None else len(v) // FLOAT.itemsize for v in vectors])


def _lists(values, lengths):
    offsets = pa.array(itertools.accumulate((n or 0 for n in lengths), initial=0), pa.int32())
    nulls = pa.array([length is None for length in lengths], pa.bool_())
    return pa.ListArray.from_arrays(offsets, values, mask=nulls)


def _vector_column(vectors, config):
    if config.get("kind") == "VECTOR_KIND_SPARSE":
        indices = pa.array([v and v.indices for v in vectors], pa.list_(pa.uint32()))
        values = _float_lists([v and v.values for v in vectors])
        return pa.StructArray.from_arrays(
            [indices, values], ["indices", "values"], mask=values.is_null()
        )
    if config.get("kind") == "VECTOR_KIND_MULTI":
        step = config["dimension"] * FLOAT.itemsize
        data = b"".join(v.values for v in vectors if v)
        rows = _float_lists([data[at : at + step] for at in range(0, len(data), step)])
        return _lists(rows, [v and v.count for v in vectors])
    return _float_lists(vectors)


def write(file, rows, vector_configs):
    """Writes the points in `rows`. `vector_configs` has the settings of each vector field."""
    tenants, ids = zip(*(split_id(p.id) for p in rows)) if rows else ((), ())
    columns = {
        "id": pa.array([i if type(i) is int else None for i in ids], pa.uint64()),
        _TEXT_ID_COLUMN: pa.array([i if type(i) is str else None for i in ids], pa.string()),
    }
    if any(tenants):
        columns[TENANT_COLUMN] = pa.array(tenants, pa.string())
    names = {}
    for config in vector_configs:
        name = config.get("name", "")
        names[name] = f"vector_{name}" if name else "vector"
        columns[names[name]] = _vector_column([p.vectors.get(name) for p in rows], config)
    columns[PAYLOAD_COLUMN] = pa.array([p.payload or None for p in rows], pa.string())
    table = pa.table(columns, metadata={_VECTORS_KEY: msgspec.json.encode(names)})
    pq.write_table(table, file, compression="zstd", use_dictionary=False, write_page_checksum=True)
