"""A second reading of imported files, against which the stored points are verified.

Converting the rows again would repeat any mistake of the conversion. So this module works in the
other direction, and shares no conversion with the import: it reads each cell with the standard
library, NumPy or Arrow's scalars, and checks that the stored value means the same as the cell.
"""

import base64
import csv
import dataclasses
import datetime
import decimal
import json
import math
import re
import uuid
from typing import NamedTuple

import numpy as np

from vectron.data.delimited import CsvFile
from vectron.data.jsonl import JsonlFile, read_lines
from vectron.data.npy import NumpyFile
from vectron.data.points import BadRow, MultiVector, SparseVector, TenantId, parse_id
from vectron.data.table import Text

_decode_exactly = json.JSONDecoder(parse_float=decimal.Decimal).decode
_FRACTION = re.compile(r"\.(\d+)")
_ARRAY_ELEMENT = re.compile(r'"((?:[^"\\]|\\.)*)"|([^{},]+)', re.DOTALL)
# A number that is not part of a word, such as float32, or of an argument, such as shape=(2,).
_PRINTED_NUMBER = re.compile(r"\w+=(?:\(.*?\)|\S+)|[a-z_][\w.]*|([-+]?[\d.]+(?:[eE][-+]?\d+)?)")
_NANOSECONDS = {"s": 10**9, "ms": 10**6, "us": 10**3, "ns": 1}
_EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)


class _Nanoseconds(int):
    """A timestamp (since the epoch), a time of day or a duration."""


def _arrow_cell(scalar):
    """Returns an Arrow scalar as a Python value."""
    if not scalar.is_valid:
        return None
    kind = type(scalar).__name__.removesuffix("Scalar")
    if kind in ("Timestamp", "Duration", "Time32", "Time64"):
        return _Nanoseconds(scalar.value * _NANOSECONDS[scalar.type.unit])
    if kind == "Json":
        return json.loads(scalar.as_py())
    if kind in ("Dictionary", "Extension", "FixedShapeTensor"):
        return _arrow_cell(scalar.value)
    if kind == "Struct":
        return {name: _arrow_cell(value) for name, value in scalar.items()}
    if kind == "Map":
        return _MapEntries((_arrow_cell(pair[0]), _arrow_cell(pair[1])) for pair in scalar.values)
    if "List" not in kind:
        return scalar.as_py()
    values = scalar.values
    if str(values.type) in ("float", "double") and not values.null_count:
        return values.to_numpy()
    return list(map(_arrow_cell, values))


class _MapEntries(list):
    """The (key, value) pairs of a map."""


def _parquet_rows(file, names):
    with file.open() as opened:
        schema = opened.schema_arrow
    indexes = (schema.pandas_metadata or {}).get("index_columns", [])
    ranges = [index for index in indexes if isinstance(index, dict)]
    stored = [name for name in schema.names if name in names or name not in file.columns]
    computed = [name for name in file.columns if name in names and name not in stored]
    number = -1
    for chunk in file.chunks(stored):
        columns = {name: chunk[name] for name in stored}
        for index in range(len(chunk)):
            number += 1
            try:
                row = {name: _arrow_cell(column[index]) for name, column in columns.items()}
            except (ValueError, OverflowError) as error:
                yield BadRow(str(error))
                continue
            for name, each in zip(computed, ranges):
                row[name] = each["start"] + number * each["step"]
            if file.declared_vectors is not None and row.get("id") is None:
                row["id"] = row["id_text"]
            yield row


def _jsonl_rows(file):
    for line in read_lines(file.path):
        try:
            yield json.loads(line) if line.strip() else None
        except (ValueError, RecursionError) as error:
            yield BadRow(str(error))


def _csv_rows(file):
    lines = (line.decode(errors="replace") for line in read_lines(file.path))
    rows = csv.reader(lines, delimiter=file.delimiter)
    if file.header_row_count:
        next(rows)
    else:
        rows = (map(str.strip, row) for row in rows)
    return (dict(zip(file.names, map(Text, row))) or None for row in rows)


def _numpy_rows(file, names):
    ((name, path),) = file.matrices.items()
    others = _rows(file.companion, names) if file.companion else None
    for number in range(file.row_count):
        if number % 1024 == 0:  # A new mapping releases the pages of the previous one.
            matrix = np.asarray(np.load(path, mmap_mode="r"))
        row = next(others) if others else {}
        vector = None if np.isnan(matrix[number]).all() else matrix[number]
        yield row | {name: vector} if type(row) is dict else row


def _rows(file, names):
    match file:
        case JsonlFile():
            return _jsonl_rows(file)
        case CsvFile():
            return _csv_rows(file)
        case NumpyFile():
            return _numpy_rows(file, names)
    return _parquet_rows(file, names)


def _parse_nanoseconds(stored):
    fraction = _FRACTION.search(stored)
    nanoseconds = int(fraction[1].ljust(9, "0")) if fraction else 0
    whole = _FRACTION.sub("", stored)
    if duration := re.fullmatch(r"(-?)PT(\d+)S", whole):
        return (int(duration[2]) * 10**9 + nanoseconds) * (-1 if duration[1] else 1)
    if time := re.fullmatch(r"(\d\d):([0-5]\d):([0-5]\d)", whole):  # SQL allows 24:00:00.
        return (int(time[1]) * 3600 + int(time[2]) * 60 + int(time[3])) * 10**9 + nanoseconds
    moment = datetime.datetime.fromisoformat(whole)
    elapsed = moment.replace(tzinfo=moment.tzinfo or datetime.UTC) - _EPOCH
    return elapsed // datetime.timedelta(seconds=1) * 10**9 + nanoseconds


def _same_text(cell, stored):
    if stored is None:
        return not cell or not math.isfinite(float(cell))
    if isinstance(stored, bool):
        return cell.lower() in (("true", "t") if stored else ("false", "f"))
    if isinstance(stored, str):
        return cell == stored
    if isinstance(stored, list) and cell.startswith("{"):
        return _same_array(cell, stored)
    if isinstance(stored, list | dict) or cell.startswith('"'):
        return _same(json.loads(cell), stored)
    return decimal.Decimal(cell) == stored


def _leaves(value):
    return [leaf for each in value for leaf in _leaves(each)] if type(value) is list else [value]


def _same_array(cell, stored):
    """Compares the elements of a PostgreSQL array, in order."""
    for (quoted, bare), leaf in zip(_ARRAY_ELEMENT.findall(cell), _leaves(stored), strict=True):
        element = bare or re.sub(r"(?s)\\(.)", r"\1", quoted)
        if not (leaf is None if bare == "NULL" else _same_text(element, leaf)):
            return False
    return True


def _same(cell, stored):
    """Whether the JSON value `stored` represents `cell`. May raise if their types differ."""
    match cell:
        case Text():
            return _same_text(cell, stored)
        case _Nanoseconds():
            return cell == _parse_nanoseconds(stored)
        case None | bool() | str() | int():
            return type(cell) is type(stored) and cell == stored
        case float() if not math.isfinite(cell):
            return stored is None
        case float():
            return isinstance(stored, decimal.Decimal) and float(stored) == cell
        case decimal.Decimal():
            return cell == stored
        case bytes():
            return cell == base64.b64decode(stored)
        case uuid.UUID() | datetime.date():
            return str(cell) == stored
        case dict():
            return cell.keys() == stored.keys() and all(_same(cell[k], stored[k]) for k in cell)
        case _MapEntries():
            return len(cell) == len(stored) and all(map(_same_entry, cell, stored.items()))
        case np.ndarray():
            cell = cell.tolist()
    return type(stored) is list and len(cell) == len(stored) and all(map(_same, cell, stored))


def _same_entry(entry, member):
    is_quoted = type(entry[0]) not in (int, float, bool, dict, list)
    key = member[0] if is_quoted else _decode_exactly(member[0])
    key = decimal.Decimal(key) if type(entry[0]) is decimal.Decimal else key
    return _same(entry[0], key) and _same(entry[1], member[1])


def _is_nearest(numbers, data, datatype):
    """Whether each float32 in `data` is the closest value to its number that `datatype` has."""
    numbers, stored = np.asarray(numbers, np.float64).ravel(), np.frombuffer(data, "<f4")
    if numbers.shape != stored.shape:
        return False
    if (numbers.astype(np.float32) == stored).all():
        return True
    rounded = stored.astype(np.float16) if datatype == "DATATYPE_FLOAT16" else stored
    # The margin allows for rounding twice, first to a wider type.
    return (abs(numbers - stored) <= np.spacing(abs(rounded)).astype(np.float64) * 0.5005).all()


def _same_vector(cell, stored, datatype):
    if not isinstance(cell, dict) or cell.get("indices") is None:
        numbers = cell["values"] if isinstance(cell, dict) else cell
        if type(stored) is MultiVector:
            return len(numbers) == stored.count and _is_nearest(numbers, stored.values, datatype)
        return _is_nearest(numbers, stored, datatype)
    components = dict(zip(cell["indices"], cell["values"]))
    if type(stored) is SparseVector:
        numbers = [components[index] for index in stored.indices]
        return len(numbers) == len(components) and _is_nearest(numbers, stored.values, None)
    return _is_nearest([components.get(i, 0) for i in range(cell["size"])], stored, datatype)


def _embedded_json(cell):
    """Parses a cell that holds JSON as a string. Returns None for a missing value."""
    while isinstance(cell, str):
        cell = json.loads(cell) if cell.strip() else None
    return None if isinstance(cell, float) and not math.isfinite(cell) else cell


def _vector_cell(cell):
    """Like _embedded_json, but also finds the numbers of a printed list or list of lists."""
    if isinstance(cell, str) and cell.strip().lower() == "nan":
        return None
    try:
        return _embedded_json(cell)
    except ValueError:
        cell = json.loads(cell) if cell.startswith('"') else cell
    parts = (filter(None, _PRINTED_NUMBER.findall(part)) for part in re.split(r"[]}]", cell))
    rows = [row for part in parts if (row := list(map(float, part)))]
    return rows if re.search(r"[\[{]\s*[\[{]", cell) else rows[0]


def _range_cell(cells):
    numbers = np.array([math.nan if cell in (None, "") else float(cell) for cell in cells])
    return None if np.isnan(numbers).all() else numbers


class Row(NamedTuple):
    """The cells of one row, and the Mapping that says where each must be found."""

    id: int | str | TenantId
    cells: dict
    mapping: object

    def size_bytes(self):
        """Estimates the size of the stored point, to limit the size of a response."""
        return _size_bytes(self.cells) + (16 << 10 if self.mapping.model else 0)

    def difference(self, stored, datatypes):
        """Returns how the Point `stored` differs from the row, or None."""
        row = self._with_nulls(stored.payload) if self.mapping.nulls else self
        for problem, check in (
            ("has different vectors", lambda: row._has_vectors(stored.vectors, datatypes)),
            ("has a different payload", lambda: row._has_payload(stored.payload)),
        ):
            try:
                is_same = check()
            except ValueError, TypeError, LookupError, AttributeError, ArithmeticError:
                is_same = False  # The stored value does not even have the cell's type.
            if not is_same:
                return f"{problem} in the collection"
        return None

    def without_embedding(self):
        return self._replace(mapping=dataclasses.replace(self.mapping, model=None))

    def _with_nulls(self, payload):
        """Replaces markers such as NA. This reading lacks the quotes that make one a string."""
        cells, stored = dict(self.cells), json.loads(payload or "{}")
        for name, markers in self.mapping.nulls.items():
            if type(cell := cells.get(name)) is Text and {cell, f'"{cell}"'}.intersection(markers):
                if self.mapping.types[name] != "string" or stored.get(name) is None:
                    cells[name] = None
        return self._replace(cells=cells)

    def _has_vectors(self, stored, datatypes):
        mapping, expected = self.mapping, {}
        for column, field in mapping.vectors.items():
            if column in mapping.ranges:
                cell = _range_cell(map(self.cells.get, mapping.ranges[column]))
            else:
                cell = _vector_cell(self.cells.get(column))
            cell = dict(cell) if isinstance(cell, _MapEntries) else cell
            is_one = not isinstance(cell, dict) or {"indices", "type"} & cell.keys()
            expected |= {field: cell} if is_one else cell
        expected = {field: cell for field, cell in expected.items() if cell is not None}
        document = self.cells.get(mapping.text)
        computed = mapping.text_models if type(document) in (str, Text) and document.strip() else {}
        return stored.keys() == expected.keys() | computed.keys() and all(
            _same_vector(cell, stored[name], datatypes.get(name)) for name, cell in expected.items()
        )

    def _has_payload(self, stored):
        expected = dict(_embedded_json(self.cells.get(self.mapping.flattened)) or {})
        expected |= {name: self.cells[name] for name in self.cells.keys() & self.mapping.fields}
        return _same(expected, _decode_exactly(stored or "{}"))


def _size_bytes(cell):
    if isinstance(cell, str | bytes):
        return len(cell)
    if isinstance(cell, dict):
        return sum(32 + _size_bytes(value) for value in cell.values())
    if isinstance(cell, list | tuple) and cell and not isinstance(cell[0], int | float):
        return sum(map(_size_bytes, cell))
    return 16 * len(cell) if isinstance(cell, list | np.ndarray) else 16


def read_rows(table, mapping, first_position):
    """Yields a Row, a BadRow or None for each row of a PartitionedTable."""
    rows = _rows(table.file, mapping.selection.columns)
    for number, cells in enumerate(rows, mapping.first_id + first_position):
        if cells is None or type(cells) is BadRow:
            yield cells
            continue
        try:
            cells |= table.partition
            point_id = number if mapping.id is None else cells[mapping.id]
            if type(point_id) is Text:
                is_number = mapping.types[mapping.id] in ("integer", "number")
                point_id = int(point_id) if is_number else str(point_id)
            point_id = parse_id(point_id)
            if mapping.tenant is not None:
                point_id = TenantId(str(cells[mapping.tenant]), point_id)
            yield Row(point_id, cells, mapping)
        except (ValueError, TypeError, KeyError) as error:
            yield BadRow(f"the row has no valid id: {error}")
