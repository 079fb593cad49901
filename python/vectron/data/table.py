"""The interface of a file with rows and columns, and the types of values that are stored as text."""

import abc
import dataclasses
import decimal
import enum
import pathlib
import re
import reprlib
from typing import NamedTuple

import msgspec

from vectron.data import printed

# The column that holds a point's whole payload in the REST API's format and in exported files.
PAYLOAD_COLUMN = "payload"
TENANT_COLUMN = "shard_key"  # Likewise for its tenant.
# The name that pandas gives to an index without a name when it stores the index as a column.
UNNAMED_INDEX = "__index_level_0__"


class Content(enum.IntEnum):
    """What a column holds. If its rows differ, the highest value applies."""

    NOTHING = enum.auto()  # only nulls, or pandas' default index
    INTEGER = enum.auto()
    OTHER = enum.auto()
    PRINTED_INTEGERS = enum.auto()  # strings such as "[1, 2]" or "{1,2}"
    PRINTED_FLOATS = enum.auto()  # strings such as "[0.1, 0.2]" or "[0.1 0.2]"
    OBJECT = enum.auto()  # may map vector field names to vectors
    INTEGERS = enum.auto()  # lists of integers, or lists of such lists
    FLOATS = enum.auto()  # likewise for floats, or Spark ML vectors
    SPARSE = enum.auto()


@dataclasses.dataclass
class Column:
    type: str  # as shown to the user
    content: Content
    is_index: bool = False  # whether it is the index of a pandas DataFrame
    is_positional: bool = False  # whether the file has only a range of values, not one per row
    is_rounded: bool = False  # whether it has numbers that float32 may not hold exactly
    note: str = ""  # how its values are represented in a payload, if that is not obvious
    problem: str = ""  # why it cannot be imported
    text_types: frozenset[str] = frozenset()  # the `text_type` of each of its Text values
    doubt: str = ""  # why its Text values may be strings, whatever `text_types` suggests
    # Its cells that may stand for a missing value, such as NA, with their quotes if they have any.
    markers: frozenset[str] = frozenset()
    nulls: frozenset[str] = frozenset()  # those that do so even if the column holds strings

    def merge(self, other):
        """Returns the description of a column whose rows are spread over two files."""
        return dataclasses.replace(
            max(self, other, key=lambda column: column.content),
            is_positional=self.is_positional or other.is_positional,
            doubt=self.doubt or other.doubt,
            is_rounded=self.is_rounded or other.is_rounded,
            problem=self.problem or other.problem,
            text_types=self.text_types | other.text_types,
            markers=self.markers | other.markers,
            nulls=self.nulls | other.nulls,
        )


class Selection(NamedTuple):
    """What to read from a Table."""

    columns: set[str]
    vectors: set[str] = frozenset()  # those of `columns` that hold vectors
    non_finite_as_null: bool = False  # If false, NaN or infinity makes a row bad.
    nulls: dict[str, tuple[str, ...]] = {}  # for each column, the Column.markers to read as null


class Table(abc.ABC):
    """A file that can be read more than once. All members may raise TransferError."""

    path: pathlib.Path
    row_count: int
    columns: dict[str, Column]
    declared_vectors = None  # vector field name -> column, if the export command wrote the file
    string_columns = frozenset()  # columns that are known to be strings, even if not in the file

    @abc.abstractmethod
    def records(self, selection, start=0):
        """Skips `start` rows, then yields a dict, a BadRow or None (a blank line) for each row.

        A dict has at least the selected columns that the row has. A value is Text, JSON text as a
        msgspec.Raw, or anything else that msgspec encodes exactly. In a column of vectors, it may
        also be a vector as `points` represents it.
        """


def non_finite_error():
    return ValueError(
        "JSON cannot hold NaN or infinity. To store null instead, pass --non-finite-as-null."
    )


_JSON_START = re.compile(
    rb'\s*(?:(null|\[\s*\])|(\[\s*(?:\[\s*)?[-\d])|(\{\s*"(?:indices|values)")'
    rb'|(\{\s*"type"\s*:\s*[01]\s*,\s*"(?:size|values)")|(\{)|(-?\d+\s*$))'
)
_FRACTION = re.compile(rb"[.eE]")


def classify_string(text):
    """Returns the Content of one string, given as bytes."""
    if not printed.is_numbers(text):
        return Content.OTHER
    return Content.PRINTED_FLOATS if printed.has_floats(text) else Content.PRINTED_INTEGERS


def classify_json(text):
    """Returns the Content of one JSON value, given as bytes, without parsing all of it."""
    match (found := _JSON_START.match(text)) and found.lastindex:
        case 1 if found[1] == b"null":
            return Content.NOTHING
        case 2:
            return Content.FLOATS if _FRACTION.search(text) else Content.INTEGERS
        case 3:
            return Content.SPARSE
        case 4:
            return Content.FLOATS
        case 5:
            return Content.OBJECT
        case 6:
            return Content.INTEGER
    return classify_string(text)


class Text(str):
    """A value whose type the file does not state: a CSV cell or a Hive partition value."""

    is_quoted = False


_INTEGER = re.compile(r"0|-?[1-9][0-9]*")
_NUMBER = re.compile(r"-?(0|[1-9][0-9]*)(\.[0-9]+)?([eE][-+]?[0-9]{1,3})?")
# How programs print a float: without padding, or with one digit before the point and an exponent.
_USUAL_NUMBER = re.compile(r"-?(\d+(\.0|\.\d*[1-9])?|\d(\.\d+[eE][-+]?|[eE][-+])\d+)")
_NON_FINITE = re.compile(r"[-+]?(nan|inf|infinity)", re.IGNORECASE)
_BOOLEANS = {"true": True, "false": False, "t": True, "f": False}
# The types of PostgreSQL's arrays. One word in braces could also be a template or a GUID.
ARRAY_TYPES = {"{}", "number[]", "string[]"}
_BRACED_TYPES = {"{number}", "{string}"}


def text_type(text):
    """Returns the type that `text` appears to have. "007" is a string, as 7 would be a change."""
    if _INTEGER.fullmatch(text):
        return "integer" if len(text) <= 20 and -(2**63) <= int(text) < 2**64 else "string"
    if _NUMBER.fullmatch(text):
        return "number"
    if _NON_FINITE.fullmatch(text):
        return "non-finite"
    if text.startswith(("[", "{")):
        try:
            msgspec.json.decode(text.encode(), type=msgspec.Raw)
            return "json"
        except ValueError, RecursionError, msgspec.MsgspecError:
            return "string"
    return "boolean" if text.lower() in ("true", "false") else "string"


def cell_type(text):
    """Like `text_type`, but also knows how PostgreSQL writes booleans and arrays to CSV."""
    if text in ("t", "f", "{}"):
        return str(text)
    found = text_type(text)
    if found != "string" or (elements := printed.array_elements(text)) is None:
        return found
    are_numbers = all(text_type(e) in ("integer", "number") for e in elements if e != "NULL")
    element = "number" if are_numbers else "string"
    return f"{element}[]" if len(elements) > 1 or '"' in text else f"{{{element}}}"


def is_unusual_number(text):
    """Whether `text` is a number such as 1.10 or 12e4, which may be a version or a hash instead."""
    return bool(_NUMBER.fullmatch(text)) and not _USUAL_NUMBER.fullmatch(text)


def common_text_type(types):
    """Returns the type of a column whose values have the given types."""
    types = types - {"marker"}
    for name, forms in (
        ("integer", {"integer"}),
        ("boolean", {"boolean"}),
        ("boolean", {"t", "f"}),
        ("json", {"json", "{}"}),
    ):
        if types and types <= forms:
            return name
    if types & ARRAY_TYPES and types <= ARRAY_TYPES | _BRACED_TYPES:
        return "string[]" if types & {"string[]", "{string}"} else "number[]"
    numbers = {"integer", "number"}
    return "number" if types & numbers and types <= numbers | {"non-finite"} else "string"


def parse_text(text, type_name, non_finite_as_null):
    """Returns `text` as a value of the given type. Raises one of points.ROW_ERRORS."""
    if not text and type_name != "string":
        return None
    try:
        match type_name:
            case "integer":
                return int(text)
            case "boolean":
                return _BOOLEANS[text.lower()]
            case "json":
                return msgspec.json.decode(text.encode(), type=msgspec.Raw)
            case "number[]" | "string[]":
                encoded = printed.array_to_json(text, as_strings=type_name == "string[]")
                return msgspec.json.decode(encoded.encode(), type=msgspec.Raw)
            case "string":
                return str(text)
        number = decimal.Decimal(text)
    except KeyError, ValueError, decimal.InvalidOperation, msgspec.MsgspecError:
        raise ValueError(f"{reprlib.repr(str(text))} is not of the type {type_name}") from None
    if not number.is_finite() and not non_finite_as_null:
        raise non_finite_error()
    return number if number.is_finite() else None
