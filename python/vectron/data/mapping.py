"""Decides what each column of an import becomes, and converts rows accordingly.

One Mapping covers all rows of all files, so a row's neighbors never change its meaning. Where the
columns allow more than one reading, `resolve` refuses and names the options that decide.
"""

import collections
import dataclasses
import functools
import math
import re
import reprlib
import shlex

import msgspec

from vectron.data import dimensions, points, printed, table, text
from vectron.data.errors import TransferError
from vectron.data.points import BadRow, Document, MultiVector, Point
from vectron.data.table import (
    PAYLOAD_COLUMN,
    TENANT_COLUMN,
    UNNAMED_INDEX,
    Column,
    Content,
    Selection,
    Text,
)

CONVENTIONAL_VECTOR_NAME = re.compile(r"_*(vector|embedding|vec|emb)s?", re.IGNORECASE)
_VECTOR_NAME = re.compile(r"vector|embed|(?<![a-z])(vec|emb)s?(?![a-z])", re.IGNORECASE)
_ID_NAME = re.compile(r"_*(id|uuid)_*", re.IGNORECASE)
_UNNAMED_INDEXES = (UNNAMED_INDEX, "__null_dask_index__")
_INTEGER_LISTS = (Content.INTEGERS, Content.PRINTED_INTEGERS)
_PRINTED_LISTS = (Content.PRINTED_INTEGERS, Content.PRINTED_FLOATS)
_LISTED_COLUMNS_MAX = 100
_encode_json = msgspec.json.Encoder(decimal_format="number").encode


@dataclasses.dataclass(frozen=True)
class MappingOptions:
    """What the user said about the columns. The rest is left to `resolve`."""

    id: str | None = None
    first_id: int | None = None  # numbers the rows, even if a column could be the id
    tenant: str | None = None
    vectors: dict[str, str] = dataclasses.field(default_factory=dict)  # as in Mapping
    text: str | None = None
    model: str | None = None
    flatten: str | None = None
    no_flatten: bool = False
    excluded: tuple[str, ...] = ()
    types: dict[str, str] = dataclasses.field(default_factory=dict)  # as in Mapping
    non_finite_as_null: bool = False
    nulls: tuple[str, ...] | None = None  # the CSV cells that are null. None leaves it to the file.


@dataclasses.dataclass(frozen=True)
class Mapping:
    id: str | None  # None means that the rows are numbered from `first_id`.
    vectors: dict[str, str]  # column -> vector field. "" also takes a map of named vectors.
    flattened: str | None = None  # a column of objects whose members become payload fields
    fields: tuple[str, ...] = ()  # the columns that become one payload field each
    first_id: int = 0
    text: str | None = None  # the column to make searchable by keyword
    model: str | None = None  # also embeds `text`
    has_bm25: bool = False  # whether `text` gets a BM25 vector instead of a text index
    is_derived: bool = False  # whether the collection embeds the payload field `text` by itself
    types: dict[str, str] = dataclasses.field(default_factory=dict)  # of the columns with Text
    non_finite_as_null: bool = False
    tenant: str | None = None  # the column that names each row's tenant
    # The keys of `vectors` that are not columns but ranges, each with one column per dimension.
    ranges: dict[str, tuple[str, ...]] = dataclasses.field(default_factory=dict)
    nulls: dict[str, tuple[str, ...]] = dataclasses.field(default_factory=dict)  # as in Selection

    @functools.cached_property
    def selection(self):
        columns = {self.id, self.tenant, self.text, self.flattened, *self.vectors, *self.fields}
        columns = columns.union(*self.ranges.values()) - {None, *self.ranges}
        vectors = self.vectors.keys() - self.ranges
        return Selection(columns, vectors, self.non_finite_as_null, self.nulls)

    @functools.cached_property
    def text_models(self):
        """The model of each vector field that the server computes from the text."""
        return text.models(None if self.is_derived else self.model, self.has_bm25)

    def points(self, file, first_position, start=0):
        """Skips `start` rows of a Table, then yields a Point, a BadRow or None for each row.

        `first_position` is the number of rows in the preceding files.
        """
        records = file.records(self.selection, start)
        for number, record in enumerate(records, self.first_id + first_position + start):
            if type(record) is not dict:
                yield record
                continue
            try:
                point_id = number if self.id is None else points.parse_id(self.raw_id(record))
                yield Point(
                    self.qualify(point_id, record), self._vectors(record), self._payload(record)
                )
            except points.ROW_ERRORS as error:
                yield BadRow(str(error))

    def raw_id(self, record):
        """Returns the value in the id column. Raises one of points.ROW_ERRORS."""
        if self.id not in record:
            raise ValueError(f"'{self.id}' is missing")
        return _decoded(self._typed(self.id, record[self.id]))

    def qualify(self, point_id, record):
        """Adds the row's tenant to its id, if there is one. Raises one of points.ROW_ERRORS."""
        if self.tenant is None:
            return point_id
        return points.TenantId(points.parse_tenant(_decoded(record.get(self.tenant))), point_id)

    def describe(self, columns):
        """Returns a table that shows the user what becomes of each of `columns`."""
        columns = _join_ranges(columns, self.ranges)
        rows = [("column", "type", "stored as")]
        if self.id is None:
            rows.append(("(row number)", "", f"id, from {self.first_id}"))
        # The payload fields come last, because only they may be too many to list.
        names = sorted(columns, key=lambda name: name in self._field_set and name != self.text)
        for name in names[:_LISTED_COLUMNS_MAX]:
            type_name = self.types.get(name, columns[name].type)
            type_name = type_name if len(type_name) <= 40 else f"{type_name[:37]}..."
            rows.append((name, type_name, self._describe_use(name, columns[name])))
        if len(names) > _LISTED_COLUMNS_MAX:
            rows.append((f"({len(names) - _LISTED_COLUMNS_MAX} more)", "", ""))
        widths = [max(len(row[index]) for row in rows) for index in (0, 1)]
        lines = [f"  {a:{widths[0]}}  {b:{widths[1]}}  {c}" for a, b, c in rows]
        for name in names:
            if columns[name].is_positional and name in self.selection.columns:
                lines.append(f"warning: {_positional_risk(name)}")
            kept = columns[name].markers.difference(self.nulls.get(name, ()))
            if name in self._field_set and (bare := sorted(m for m in kept if m[0] != '"')):
                lines.append(
                    f"warning: {bare[0]} in '{name}' is stored as a string. If it means a missing "
                    f"value, pass --null {shlex.quote(bare[0])}."
                )
        return "\n".join(lines)

    def _describe_use(self, name, column):
        uses = [use for use in ("id", "tenant") if name == getattr(self, use)]
        if name in self.vectors:
            is_rounded = column.is_rounded or column.type in ("JSON", "text")
            field = f"vector '{self.vectors[name]}'" if self.vectors[name] else "vector"
            uses.append(field + (", rounded to float32" if is_rounded else ""))
            if column.content == Content.PRINTED_FLOATS:
                uses.append("only the printed digits")
        if name == self.text:
            uses.append(text.describe(self.model, self.has_bm25))
        if name == self.flattened:
            uses.append("one payload field per member")
        if name in self._field_set:
            uses.append(f"payload field, {column.note}" if column.note else "payload field")
        if uses and name in self.nulls:
            uses.append(f"{' or '.join(self.nulls[name])} means missing")
        return "; ".join(uses) or "left out"

    @functools.cached_property
    def _field_set(self):
        return frozenset(self.fields)

    def _typed(self, name, value):
        if type(value) is not Text:
            return value
        try:
            return table.parse_text(value, self.types[name], self.non_finite_as_null)
        except ValueError as error:
            raise ValueError(f"'{name}': {error}") from None

    def _vectors(self, record):
        vectors = {}
        for column, field in self.vectors.items():
            value = record.get(column)
            if column in self.ranges:
                found = points.parse_vectors(_components(record, self.ranges[column]), field)
            elif type(value) in (bytes, MultiVector):
                found = {field: value}
            else:
                found = points.parse_vectors(_vector_value(column, value), field)
            for name in vectors.keys() & found:
                raise ValueError(f"two columns have a vector for the field '{name}'")
            vectors |= found
        if self.text is not None and (value := _decoded(record.get(self.text))) is not None:
            if not isinstance(value, str):
                raise ValueError(f"'{self.text}' is {reprlib.repr(value)}, but must be a string")
            for field, model in self.text_models.items() if value.strip() else ():
                vectors[field] = Document(str(value), model)
        return vectors

    def _payload(self, record):
        names = self._field_set
        fields = {name: value for name, value in record.items() if name in names}
        if self.types:
            fields = {name: self._typed(name, value) for name, value in fields.items()}
        whole = self._object_text(record.get(self.flattened))
        if not fields:
            return whole  # unchanged, so that an export is restored byte for byte
        members = points.decode_object(whole.encode()) if whole else {}
        for name in members.keys() & fields:
            raise ValueError(f"'{name}' is both a column and a member of '{self.flattened}'")
        return _encode_json(members | fields).decode()

    def _object_text(self, value):
        """Returns an object, or a string that holds one, as JSON text. Returns "" for null."""
        if value is None:
            return ""
        encoded = str(value) if isinstance(value, str) else _encode_json(value).decode()
        if encoded.startswith('"'):
            encoded = msgspec.json.decode(encoded)
        if encoded.lstrip().startswith("{"):
            return encoded
        if encoded.strip() in ("", "null"):
            return ""
        raise ValueError(
            f"'{self.flattened}' is {reprlib.repr(encoded)}, but must be an object. To store the "
            "column as one payload field, pass --no-flatten."
        )


def _decoded(value):
    if type(value) is not msgspec.Raw:
        return value
    decoded = msgspec.json.decode(value)
    if type(decoded) is dict:
        points.decode_object(bytes(value))  # Rejects a repeated key.
    return decoded


def _vector_value(column, value):
    """Returns a cell of a vector column as the lists and dicts that JSON would give."""
    if not isinstance(value := _decoded(value), str):
        return value
    if value.strip().lower() in ("", "nan"):  # pandas has NaN for a missing array.
        return None
    try:
        if value.lstrip().startswith('{"'):
            return _decoded(msgspec.Raw(value.encode()))
        return printed.parse_numbers(value)
    except points.ROW_ERRORS as error:
        raise ValueError(f"'{column}': {error}") from None


def _components(record, names):
    """Returns the numbers in the columns `names`, or None if all are missing or NaN."""
    numbers = []
    for name in names:
        value = _decoded(record.get(name))
        try:
            if type(value) in (bool, str):
                raise TypeError
            numbers.append(math.nan if value in (None, "") else float(value))
        except TypeError, ValueError:
            raise ValueError(f"'{name}' is {reprlib.repr(value)}, but must be a number") from None
    missing = [name for name, number in zip(names, numbers) if math.isnan(number)]
    if 0 < len(missing) < len(names):
        raise ValueError(f"'{missing[0]}' has no value, but other components of the vector do")
    return None if missing else numbers


def _join_ranges(columns, ranges):
    """Returns `columns` with one Column in place of the members of each of `ranges`."""
    members = set().union(*ranges.values())
    return {name: column for name, column in columns.items() if name not in members} | {
        name: Column(f"{len(names)} columns", Content.FLOATS, is_rounded=True)
        for name, names in ranges.items()
    }


def _listed(names):
    names = list(names)
    more = ", ..." if len(names) > _LISTED_COLUMNS_MAX else ""
    return ", ".join(names[:_LISTED_COLUMNS_MAX]) + more


def _positional_risk(name):
    return (
        f"the rows do not contain '{name}'. Its values come from a range in pandas' metadata, and "
        "belong to other rows if another program has sorted or shuffled the file."
    )


def _choose_id(options, columns):
    if options.id is not None or options.first_id is not None:
        return options.id
    name = _default_id(columns)
    if name is not None and columns[name].is_positional and not columns[name].problem:
        raise TransferError(
            f"{_positional_risk(name)} If the rows are in their original order, pass --id "
            f"{shlex.quote(name)}. pandas stores the index in the rows with index=True."
        )
    return name


def _default_id(columns):
    if "id" in columns:
        return "id"
    candidates = [
        name
        for name, column in columns.items()
        if column.content > Content.NOTHING
        and (column.is_index or name in _UNNAMED_INDEXES or _ID_NAME.fullmatch(name))
    ]
    if not candidates:
        return None
    first = candidates[0]
    # An index without a name may hold ids, or just the positions that rows had before filtering.
    if len(candidates) == 1 and columns[first].is_index and first not in _UNNAMED_INDEXES:
        return first
    raise TransferError(
        f"no column is called 'id', but the ids could be in: {_listed(candidates)}. Pass "
        f"--id {first}, or --first-id 0 to number the rows."
    )


def _is_clear_vector(name, contents):
    """Whether the column `name` is the only plausible vector, given the Content of each column."""
    content = contents[name]
    others = {other: each for other, each in contents.items() if other != name}
    lists = {other: each for other, each in others.items() if _has_lists(other, each)}
    if any(map(_VECTOR_NAME.search, lists)) or Content.SPARSE in lists.values():
        return False
    if CONVENTIONAL_VECTOR_NAME.fullmatch(name):
        return content != Content.SPARSE or Content.FLOATS not in lists.values()
    # A list of integers is more often tokens or labels, and a column such as `embedding` that has
    # no lists probably holds the vectors in a form that cannot be read.
    if content in _INTEGER_LISTS or any(map(CONVENTIONAL_VECTOR_NAME.fullmatch, others)):
        return False
    if _VECTOR_NAME.search(name):
        return {*lists.values()} <= {Content.INTEGERS}
    return not lists and not any(map(_VECTOR_NAME.search, others))


def _has_lists(name, content):
    """Whether a column may hold vectors. In the REST API's format, `vector` may be an object."""
    return name == "vector" if content == Content.OBJECT else content > Content.OTHER


def _choose_vectors(options, columns):
    """Returns Mapping.vectors and Mapping.ranges."""
    contents = {name: column.content for name, column in columns.items()}
    lists = [name for name in columns if _has_lists(name, contents[name])]
    typed = [name for name in lists if contents[name] not in _PRINTED_LISTS]
    named = list(filter(_VECTOR_NAME.search, typed))
    if options.text is not None and not named:
        return {}, {}
    ranges = dimensions.find_ranges(columns)
    likely = named or typed or list(filter(_VECTOR_NAME.search, lists)) or lists
    if len(likely) == 1 and _is_clear_vector(likely[0], contents):
        if _VECTOR_NAME.search(likely[0]) or not any(map(dimensions.is_long, ranges.values())):
            return {likely[0]: ""}, {}
    wide = {
        name: each for name, each in ranges.items() if dimensions.is_likely_vector(each, columns)
    }
    if len(wide) == 1 and not lists:
        return dict.fromkeys(wide, ""), wide
    if len(candidates := [*lists, *ranges]) > 1:
        raise TransferError(
            f"several columns could be vectors ({_listed(candidates)}). Choose with --vector."
        )
    if ranges:
        raise TransferError(
            "no column holds vectors. If each dimension has its own column, name them, as in "
            f"--vector {shlex.quote(candidates[0])}. To embed a column of text, pass --text."
        )
    types = _listed(
        f"{name} ({table.common_text_type(each.text_types) if each.text_types else each.type})"
        for name, each in columns.items()
    )
    raise TransferError(
        "no column clearly holds vectors. Name one with --vector, the columns of its dimensions "
        "with --vector FIRST..LAST, or a column of text to embed with --text. The unused columns "
        f"are: {types or 'none'}"
    )


def _choose_payload(options, columns):
    """Returns Mapping.flattened and Mapping.fields, given the columns that have no other use."""
    # An unnamed index of integers that was not chosen as the id is an artifact of pandas.
    fields = [
        name
        for name, column in columns.items()
        if name not in _UNNAMED_INDEXES or column.content > Content.INTEGER
    ]
    if options.flatten is not None:
        return options.flatten, [name for name in fields if name != options.flatten]
    if options.no_flatten or PAYLOAD_COLUMN not in fields or options.text == PAYLOAD_COLUMN:
        return None, fields
    fields.remove(PAYLOAD_COLUMN)
    if others := [name for name in fields if columns[name].content > Content.NOTHING]:
        raise TransferError(
            f"the column '{PAYLOAD_COLUMN}' could be the whole payload, but there are other columns "
            f"too: {_listed(others)}. Pass --flatten {PAYLOAD_COLUMN} to store its members beside "
            "them, --no-flatten to store it as one nested field, or --exclude COLUMN."
        )
    return PAYLOAD_COLUMN, []


def _check_options(options, columns, ranges):
    roles = [options.id, options.tenant, options.flatten]
    roles += (each for name in options.vectors for each in ranges.get(name, [name]))
    roles += dict.fromkeys(options.excluded)
    roles = collections.Counter(name for name in roles if name is not None)
    for name in (*roles, options.text, *options.types):
        if name is not None and name not in columns:
            raise TransferError(f"there is no column '{name}'. The columns are: {_listed(columns)}")
        if roles[name] > 1:
            raise TransferError(f"the options give the column '{name}' two different uses")
    for name in options.types:
        if not columns[name].text_types and columns[name].content > Content.NOTHING:
            raise TransferError(f"--type is for CSV and partition columns, but '{name}' is neither")
    for name in options.vectors.keys() - ranges:
        if Content.NOTHING < columns[name].content <= Content.OTHER:
            raise TransferError(
                f"the column '{name}' has the type {columns[name].type}, but a vector must be a "
                "list of numbers, a list of such lists, or a struct of 'indices' and 'values'. "
                "If each dimension has its own column, pass --vector FIRST..LAST."
            )


def require_stated_types(mapping, doubts):
    """Raises TransferError if `doubts`, a dict from column to the reason for doubt, has any."""
    if not doubts:
        return
    lines = [
        f"\n  {shlex.quote(name)}: looks like {mapping.types[name]}, but {reason}"
        for name, reason in doubts.items()
    ]
    raise TransferError(
        "the type of some columns is ambiguous. For each, pass --type COLUMN=string or another "
        f"type.{''.join(lines)}"
    )


def guessed_columns(mapping, options, columns):
    """Returns the id and payload columns whose type depends on what their values look like."""
    return [
        name
        for name in (mapping.id, *mapping.fields)
        if name in mapping.types
        and name not in (*options.types, mapping.text)
        and columns[name].text_types != {"string"}
    ]


def _doubt(column):
    if (letters := column.text_types - {"marker"}) in ({"t"}, {"f"}):
        return f"every value is {min(letters)}, which may be a letter"
    return column.doubt


def _null_cells(columns, types):
    """Returns Mapping.nulls. Among strings, a marker such as NA may be a value too."""
    nulls = {}
    for name, column in columns.items():
        if markers := column.nulls if types.get(name) == "string" else column.markers:
            nulls[name] = tuple(sorted(markers))
    return nulls


def resolve(options, columns, declared_vectors=None):
    """Returns the Mapping for `columns`, a dict from name to Column, or raises TransferError."""
    ranges = {name: dimensions.select(name, columns) for name in options.vectors}
    ranges = {name: names for name, names in ranges.items() if names}
    _check_options(options, columns, ranges)
    taken = {*options.excluded, *options.vectors}.union(*ranges.values())
    free = {name: column for name, column in columns.items() if name not in taken}
    has_tenants = TENANT_COLUMN in free and free[TENANT_COLUMN].content > Content.NOTHING
    tenant = options.tenant or (TENANT_COLUMN if has_tenants else None)
    free.pop(tenant, None)
    id_column = _choose_id(options, free)
    if tenant is not None and id_column is None:
        raise TransferError("rows with a tenant need an id. Name its column with --id.")
    if id_column != options.text:
        free.pop(id_column, None)
    if options.vectors:
        vectors = options.vectors
    elif declared_vectors is not None:
        vectors = {column: field for field, column in declared_vectors.items() if column in free}
    else:
        others = {name: free[name] for name in free if name not in (options.text, options.flatten)}
        vectors, ranges = _choose_vectors(options, others)
    free = _join_ranges(free, ranges)
    # A sparse vector field must have a name.
    sparse = {name for name, column in columns.items() if column.content == Content.SPARSE}
    vectors = {
        name: name if not field and name in sparse else field for name, field in vectors.items()
    }
    if options.text is not None:
        for field in {text.DENSE, text.BM25} & {*vectors.values()}:
            raise TransferError(f"--text uses the vector field '{field}'. Choose another name.")
    flattened, fields = _choose_payload(options, {n: free[n] for n in free if n not in vectors})
    types = {
        name: "json" if name in vectors else table.common_text_type(column.text_types)
        for name, column in columns.items()
        if column.text_types
    }
    types |= {name: "number" for names in ranges.values() for name in names if name in types}
    types |= {name: "string" for name in (options.text, tenant) if name in types}
    types |= options.types
    is_indexable = options.text in fields and text.payload_path(options.text)
    mapping = Mapping(
        id=id_column,
        vectors=vectors,
        flattened=flattened,
        fields=tuple(fields),
        first_id=options.first_id or 0,
        text=options.text,
        model=options.model,
        has_bm25=options.text is not None and not is_indexable,
        is_derived=bool(is_indexable),
        types=types,
        non_finite_as_null=options.non_finite_as_null,
        tenant=tenant,
        ranges=ranges,
        nulls=_null_cells(columns, types),
    )
    for name, column in columns.items():
        if column.problem and name in mapping.selection.columns:
            raise TransferError(
                f"cannot import the column '{name}': {column.problem}. To leave it out, pass "
                f"--exclude {name}."
            )
    doubts = {
        name: doubt
        for name in guessed_columns(mapping, options, columns)
        if mapping.types[name] != "string" and (doubt := _doubt(columns[name]))
    }
    require_stated_types(mapping, doubts)
    return mapping
