"""Converts rows in memory to points: data frames, Arrow tables, arrays and lists.

A column is a list, a NumPy array or an Arrow array. Only the last needs pyarrow, which is optional.
"""

import collections.abc
import math
import sys
import uuid

import msgspec
import numpy as np

from vectron.data import points
from vectron.data.mapping import CONVENTIONAL_VECTOR_NAME
from vectron.data.points import FLOAT, Document, MultiVector, Point, TenantId
from vectron.transport import to_builtin

_CHUNK_ROWS = 1000
_ABSENT = object()  # the value of a key that only other dicts have
_encode_json = msgspec.json.Encoder(enc_hook=to_builtin, decimal_format="number").encode


def _pyarrow():
    try:
        import pyarrow
    except ModuleNotFoundError:
        raise ImportError("data frames need pyarrow: pip install pyarrow") from None
    return pyarrow


def _is_arrow(value):
    return hasattr(value, "__arrow_c_stream__") or hasattr(value, "__arrow_c_array__")


def _is_pandas(value, class_name):
    pandas = sys.modules.get("pandas")
    return pandas and isinstance(value, getattr(pandas, class_name))


def as_column(values):
    """Returns a list, a NumPy array or an Arrow ChunkedArray. Raises ValueError."""
    if _is_pandas(values, "Series") and values.dtype == object:
        # Arrow would copy all vectors, reject matrices, and give all dicts the same keys.
        return [None if is_missing else each for each, is_missing in zip(values, values.isna())]
    # A data frame in place of a column has one column for each dimension.
    if not _is_arrow(values) or len(getattr(values, "shape", ())) == 2:
        return np.asarray(values) if hasattr(values, "__array__") else list(values)
    pyarrow = _pyarrow()
    from vectron.data import arrow_values

    column = pyarrow.chunked_array([values] if hasattr(values, "__arrow_c_array__") else values)
    if problem := arrow_values.describe(pyarrow.field("", column.type)).problem:
        raise ValueError(f"cannot store a column: {problem}")
    return column


def _table_columns(rows):
    """Returns the columns of `rows` by name, and the number of rows."""
    if _is_pandas(rows, "DataFrame"):
        # An index without a name usually has the positions that the rows had before filtering.
        named = [name for name in rows.index.names if name is not None and name not in rows.columns]
        items = list((rows.reset_index(named) if named else rows).items())
    elif _is_arrow(rows):
        rows = _pyarrow().table(rows)
        items = list(zip(rows.column_names, rows.columns))
    else:
        rows = list(rows)
        if not all(isinstance(row, collections.abc.Mapping) for row in rows):
            raise ValueError(
                "rows must be a data frame or a list of dicts. For a list of texts or vectors, "
                "pass texts= or vectors="
            )
        names = dict.fromkeys(name for row in rows for name in row)
        items = [(name, [row.get(name, _ABSENT) for row in rows]) for name in names]
    columns = {str(name): as_column(values) for name, values in items}
    if len(columns) < len(items):
        raise ValueError("two columns have the same name")
    return columns, len(rows)


def _json_values(column, start=0, stop=None):
    part = column[start:stop]
    if not _is_arrow(part):
        return part if isinstance(part, list) else part.tolist()
    from vectron.data import arrow_values

    return [each for chunk in part.chunks for each in arrow_values.json_values(chunk, True)]


def _vector(value):
    if value is None or value is _ABSENT:
        return None
    if isinstance(value, dict | str | bytes) or hasattr(value, "model_dump"):
        return points.parse_vector(msgspec.json.decode(_encode_json(value)))
    array = np.asarray(value, FLOAT)
    if array.ndim not in (1, 2) or not array.size:
        raise ValueError(f"a vector has the shape {array.shape}. Each row needs a list of numbers")
    return array.tobytes() if array.ndim == 1 else MultiVector(len(array), array.tobytes())


def _vectors(column, start, stop):
    part = column[start:stop]
    if not _is_arrow(part):
        with np.errstate(over="ignore"):  # The server rejects infinity.
            return list(map(_vector, part))
    from vectron.data import arrow_values

    values = (each for chunk in part.chunks for each in arrow_values.vectors(chunk))
    return [each if type(each) in (bytes, MultiVector) else _vector(each) for each in values]


def _has_infinity(value):
    if isinstance(value, dict | list | tuple):
        return any(map(_has_infinity, value.values() if isinstance(value, dict) else value))
    return isinstance(value, float | np.floating) and math.isinf(value)


def _payload(fields):
    encoded = _encode_json(fields).decode() if fields else ""
    if "null" in encoded and _has_infinity(fields):  # NaN means a missing value, but this does not.
        raise ValueError("JSON cannot hold infinity")
    return encoded


def parse_ids(column):
    values = _json_values(column)
    if any(each is _ABSENT for each in values):
        raise ValueError("only some of the rows have an id")
    return [
        points.parse_id(each.item() if isinstance(each, np.generic) else each) for each in values
    ]


class Frame:
    """The arguments of `Collection.add`. All members raise ValueError if those are invalid.

    `vector_names` has the names of the collection's vector fields, which columns may have too.

    Attributes:
        ids: One for each row.
        text: The name of the payload field that has the texts, or None.
        vectors: The columns by vector field. The key is None if the caller named no field.
    """

    def __init__(self, rows, ids, texts, vectors, vector_names):
        self._fields, count = ({}, None) if rows is None else _table_columns(rows)
        self.text = self._choose_text(texts)
        if vectors is None:
            vectors = self._default_vectors(vector_names)
        elif not isinstance(vectors, dict):
            vectors = {None: vectors}
        self.vectors = {field: self._take(each) for field, each in vectors.items()}
        if ids is None and "id" in self._fields:
            ids = "id"
        id_column = None if ids is None else self._take(ids)
        columns = [*self._fields.values(), *self.vectors.values(), id_column]
        counts = {count, *(len(each) for each in columns if each is not None)} - {None}
        if len(counts) != 1:
            problem = f"different lengths: {sorted(counts)}" if counts else "no values"
            raise ValueError(f"the rows, ids, texts and vectors have {problem}")
        if id_column is None:
            self.ids = [str(uuid.uuid4()) for _ in range(counts.pop())]
        else:
            self.ids = parse_ids(id_column)
            # Batches are sent in parallel, so it would be open which of the rows is stored.
            for point_id, repeats in collections.Counter(self.ids).most_common(1):
                if repeats > 1:
                    raise ValueError(f"{repeats} rows have the id {point_id!r}")

    def first_vector(self, field):
        for start in range(0, len(self.ids), _CHUNK_ROWS):
            for vector in filter(None, _vectors(self.vectors[field], start, start + _CHUNK_ROWS)):
                return vector
        raise ValueError("a column of vectors has only nulls, so its dimension is unknown")

    def points(self, default_field, text_models, tenant):
        """Yields a Point for each row.

        The vectors under None go to `default_field`. `text_models` has the model of each vector
        field that is computed from the text, in the rows that have no vector for it.
        """
        for start in range(0, len(self.ids), _CHUNK_ROWS):
            stop = min(start + _CHUNK_ROWS, len(self.ids))
            location = f"rows {start} to {stop - 1}"
            try:
                fields = {
                    name: _json_values(each, start, stop) for name, each in self._fields.items()
                }
                vectors = {
                    default_field if field is None else field: _vectors(column, start, stop)
                    for field, column in self.vectors.items()
                }
                for n, point_id in enumerate(self.ids[start:stop]):
                    location = f"row {start + n}"
                    payload = {
                        key: each[n] for key, each in fields.items() if each[n] is not _ABSENT
                    }
                    own = {field: each[n] for field, each in vectors.items() if each[n]}
                    yield Point(
                        TenantId(tenant, point_id) if tenant else point_id,
                        self._documents(payload, text_models) | own,
                        _payload(payload),
                    )
            except (*points.ROW_ERRORS, TypeError) as error:
                raise ValueError(f"{location}: {error}") from None

    def _documents(self, payload, text_models):
        content = payload.get(self.text)
        if not text_models or content is None or content != content:  # NaN is a missing text.
            return {}
        if not isinstance(content, str):
            raise ValueError(f"'{self.text}' is {type(content).__name__}, but must be a string")
        models = text_models.items() if content.strip() else ()
        return {field: Document(str(content), model) for field, model in models}

    def _choose_text(self, texts):
        if texts is None:
            return "text" if "text" in self._fields else None
        if isinstance(texts, str):
            self._require_column(texts)
            return texts
        if "text" in self._fields:
            raise ValueError("texts are stored in the field 'text', which the rows already have")
        self._fields["text"] = as_column(texts)
        return "text"

    def _default_vectors(self, vector_names):
        if named := {name: name for name in self._fields if name in vector_names}:
            return named
        names = [name for name in self._fields if CONVENTIONAL_VECTOR_NAME.fullmatch(name)]
        if len(names) > 1:
            raise ValueError(f"several columns could be vectors: {names}. Choose with vectors=")
        return {None: names[0]} if names else {}

    def _take(self, values):
        """Returns the column that `values` is or names. It then is no longer a payload field."""
        if not isinstance(values, str):
            return as_column(values)
        self._require_column(values)
        return self._fields[values] if values == self.text else self._fields.pop(values)

    def _require_column(self, name):
        if name not in self._fields:
            raise ValueError(
                f"the rows have no column {name!r}, only {list(self._fields)}. To give values "
                "instead of a column's name, pass a list"
            )
