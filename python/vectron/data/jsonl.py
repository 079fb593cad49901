"""JSON Lines files, with one object per row."""

import codecs
import functools
import gzip
import itertools
import re
import zlib

import msgspec
import numpy as np
import orjson

from vectron.data import points, text
from vectron.data.errors import TransferError, progress
from vectron.data.points import FLOAT, BadRow, Document, MultiVector, SparseVector
from vectron.data.table import (
    TENANT_COLUMN,
    Column,
    Content,
    Table,
    classify_json,
    non_finite_error,
)

_LINE_BYTES_MAX = 256 << 20
_COLUMN_COUNT_MAX = 100_000
_STRING_OR_NON_FINITE = re.compile(rb'("(?:[^"\\]++|\\.)*+"?)|NaN|-?Infinity')


def _decode_members(line):
    """Returns the members of an object, and the keys of those that contain NaN or infinity.

    Such numbers are not valid JSON, but Python's json module writes them. They become null.
    """
    try:
        return points.decode_object(line), ()
    except msgspec.DecodeError:
        pass

    def decode_with(replacement):
        return points.decode_object(_STRING_OR_NON_FINITE.sub(lambda m: m[1] or replacement, line))

    members, other = decode_with(b"null"), decode_with(b"true")
    return members, [key for key in members if members[key] != other[key]]


def read_lines(path):
    """Yields the lines without a byte order mark. Decompresses a file whose name ends in .gz."""
    is_compressed = path.suffix.lower() == ".gz"
    with gzip.open(path) if is_compressed else open(path, "rb", buffering=1 << 20) as file:
        for row in itertools.count(1):
            try:
                line = file.readline(_LINE_BYTES_MAX)
            except (EOFError, OSError, zlib.error) as error:
                raise TransferError(f"{path}: cannot read from row {row}: {error}") from None
            if not line:
                return
            if len(line) == _LINE_BYTES_MAX:
                raise TransferError(f"{path}, row {row}: the line exceeds {_LINE_BYTES_MAX} bytes")
            yield line.removeprefix(codecs.BOM_UTF8) or b"\n"


class JsonlFile(Table):
    """Each line is a row. The columns are the keys that occur anywhere in the file."""

    def __init__(self, path):
        self.path = path

    @property
    def row_count(self):
        return self._survey[0]

    @property
    def columns(self):
        return self._survey[1]

    def records(self, selection, start=0):
        for line in itertools.islice(read_lines(self.path), start, None):
            if line.isspace():
                yield None
                continue
            try:
                members, non_finite = _decode_members(line)
                for key in non_finite:
                    if key in selection.columns and not selection.non_finite_as_null:
                        raise ValueError(f"'{key}': {non_finite_error()}")
                yield members
            except points.ROW_ERRORS as error:
                yield BadRow(str(error))

    @functools.cached_property
    def _survey(self):
        row, contents, first_error = 0, {}, None
        for row, line in enumerate(
            progress(f"reading {self.path}", items=read_lines(self.path)), 1
        ):
            try:
                members = {} if line.isspace() else _decode_members(line)[0]
            except points.ROW_ERRORS as error:
                first_error = first_error or f"{self.path}, row {row}: {error}"
                continue  # `records` reports the line.
            for key, value in members.items():
                if (known := contents.get(key, Content.NOTHING)) < Content.FLOATS:
                    contents[key] = max(known, classify_json(value))
            if len(contents) > _COLUMN_COUNT_MAX:
                raise TransferError(f"{self.path} has more than {_COLUMN_COUNT_MAX} distinct keys")
        if first_error and not contents:
            raise TransferError(first_error)
        return row, {key: Column("JSON", content) for key, content in contents.items()}


def _vector_json(vector):
    if type(vector) is Document:
        return text.document(*vector)
    if type(vector) is SparseVector:
        return {"indices": vector.indices, "values": np.frombuffer(vector.values, FLOAT)}
    if type(vector) is MultiVector:
        return np.frombuffer(vector.values, FLOAT).reshape(vector.count, -1)
    return np.frombuffer(vector, FLOAT)


def encode_point(point):
    """Returns one line in the REST API's format. Floats use the fewest digits that round-trip."""
    tenant, point_id = points.split_id(point.id)
    line = {"id": point_id, TENANT_COLUMN: tenant} if tenant else {"id": point_id}
    vectors = {name: _vector_json(vector) for name, vector in point.vectors.items()}
    line["vector"] = vectors[""] if vectors.keys() == {""} else vectors
    if point.payload:
        # Line breaks in JSON occur only between tokens, so spaces can safely replace them.
        line["payload"] = orjson.Fragment(point.payload.replace("\n", " ").replace("\r", " "))
    return orjson.dumps(line, option=orjson.OPT_SERIALIZE_NUMPY | orjson.OPT_APPEND_NEWLINE)


def write(file, rows):
    file.writelines(map(encode_point, rows))
