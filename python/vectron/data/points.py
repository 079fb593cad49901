"""Points in memory, and their conversion from decoded JSON.

Vector components are stored as little-endian float32 in a `bytes` object. Arrow, NumPy and protobuf
use the same layout, so no conversion is needed, and `==` compares vectors bit by bit. A dense
vector is just such an object. Payloads stay JSON text, so that numbers keep all of their digits.
"""

import collections
import decimal
import json
import re
import reprlib
import uuid
from typing import NamedTuple

import msgspec
import numpy as np

FLOAT = np.dtype("<f4")
_DIMENSION_MAX = 65_535

# Exceptions that converting a malformed row can raise.
ROW_ERRORS = (ValueError, OverflowError, RecursionError, msgspec.MsgspecError)

_decode_members = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode


def decode_object(text):
    """Returns the members of the JSON object in the bytes `text`, each as a msgspec.Raw.

    Raises one of ROW_ERRORS if the object is malformed or repeats a key.
    """
    members = _decode_members(text)
    # A repeated key leaves quotes unaccounted for. Counting them is much faster than parsing again.
    if text.count(b'"') != 2 * len(members) + b"".join(members.values()).count(b'"'):
        pairs = json.loads(text, object_pairs_hook=list)
        key, count = collections.Counter(key for key, _ in pairs).most_common(1)[0]
        if count > 1:
            raise ValueError(f"the key {reprlib.repr(key)} appears {count} times in one object")
    return members


class SparseVector(NamedTuple):
    indices: tuple[int, ...]  # ascending
    values: bytes


class MultiVector(NamedTuple):
    count: int
    values: bytes  # `count` vectors of equal length, concatenated


class Document(NamedTuple):
    """Text from which the server computes a vector."""

    text: str
    model: str


class TenantId(NamedTuple):
    """The id of a point in a multi-tenant collection."""

    tenant: str
    id: int | str

    def __str__(self):
        return f"{self.id} of tenant {self.tenant}"


def split_id(point_id):
    """Returns the tenant, which may be "", and the id within it."""
    return point_id if type(point_id) is TenantId else ("", point_id)


class Point(NamedTuple):
    id: int | str | TenantId
    # By field name. "" is the unnamed field.
    vectors: dict[str, bytes | SparseVector | MultiVector | Document]
    payload: str  # a JSON object, or "" for none

    def size_bytes(self):
        """Returns the approximate size in memory. The point takes fewer bytes in a request."""
        size = 300 + len(self.payload)
        for vector in self.vectors.values():
            size += len(vector.text) if type(vector) is Document else float_bytes(vector)
            if type(vector) is SparseVector:
                size += 40 * len(vector.indices)
        return size


class BadRow(NamedTuple):
    reason: str


_HYPHENATED = "-".join(f"[0-9a-fA-F]{{{length}}}" for length in (8, 4, 4, 4, 12))
_UUID = re.compile(rf"[0-9a-fA-F]{{32}}|(urn:uuid:)?{_HYPHENATED}|\{{{_HYPHENATED}\}}")


def parse_id(value):
    """Returns the id in the form that the server stores, or raises ValueError."""
    if type(value) is int and 0 <= value < 2**64:
        return value
    if isinstance(value, str) and value:
        return str(uuid.UUID(value)) if _UUID.fullmatch(value) else value
    if isinstance(value, decimal.Decimal) and value.as_tuple().exponent == 0:
        return parse_id(int(value))
    if isinstance(value, bytes) and len(value) == 16:
        value = uuid.UUID(bytes=value)
    if isinstance(value, uuid.UUID):
        return str(value)
    raise ValueError(
        f"the id is {reprlib.repr(value)}, but must be an unsigned 64-bit integer, a UUID or a "
        "non-empty string"
    )


def parse_tenant(value):
    """Returns a tenant's name as the server stores it, or raises ValueError."""
    if (type(value) is int and value >= 0) or (isinstance(value, str | uuid.UUID) and value):
        return str(value)
    raise ValueError(
        f"the tenant is {reprlib.repr(value)}, but must be an unsigned integer or a non-empty string"
    )


# One float32 value does not survive a round trip through its shortest decimal form. JSON parsers
# read that decimal as a float64, and rounding the float64 to float32 gives the adjacent float32.
# _pack_float32 restores the original value.
_DOUBLE_ROUNDED_DECIMAL = 7.038531e-26
_DOUBLE_ROUNDED_FLOAT = np.uint32(0x15AE43FD).view(np.float32)


def _pack_float32(numbers):
    doubles = np.array(msgspec.convert(numbers, list[float]))
    affected = np.abs(doubles) == _DOUBLE_ROUNDED_DECIMAL
    doubles[affected] = np.copysign(_DOUBLE_ROUNDED_FLOAT, doubles[affected])
    # A value too large for float32 becomes infinity, which the server rejects.
    with np.errstate(over="ignore"):
        return doubles.astype(FLOAT).tobytes()


def round_vector(vector, datatype):
    """Returns a vector as the server stores it. `datatype` names a vectron.v1.Datatype."""
    if datatype not in ("DATATYPE_FLOAT16", "DATATYPE_UINT8"):
        return vector
    if type(vector) is not bytes:
        return vector._replace(values=round_vector(vector.values, datatype))
    values = np.frombuffer(vector, FLOAT)
    with np.errstate(over="ignore", invalid="ignore"):  # The server rejects NaN and infinity.
        if datatype == "DATATYPE_FLOAT16":
            rounded = values.astype(np.float16)
        else:
            rounded = values.clip(0, 255).astype(np.uint8)
    return rounded.astype(FLOAT).tobytes()


def float_bytes(vector):
    """Returns the size of a vector's components. A Document has none yet."""
    return len(vector if type(vector) is bytes else getattr(vector, "values", b""))


def vector_shape(vector):
    """Returns the name of its vectron.v1.VectorKind, and its dimension."""
    if type(vector) is SparseVector:
        return "VECTOR_KIND_SPARSE", 0
    if type(vector) is MultiVector:
        return "VECTOR_KIND_MULTI", len(vector.values) // FLOAT.itemsize // vector.count
    return "VECTOR_KIND_DENSE", len(vector) // FLOAT.itemsize


def join_multivector(rows):
    """Joins the dense vectors in `rows` into one MultiVector, or raises ValueError."""
    if not rows or not all(row and len(row) == len(rows[0]) for row in rows):
        raise ValueError("a multivector must have one or more vectors of the same length")
    return MultiVector(len(rows), b"".join(rows))


def is_sparse(value):
    return isinstance(value, dict) and value.keys() == {"indices", "values"}


def is_spark_vector(value):
    return (
        isinstance(value, dict)
        and {"type", "values"} <= value.keys() <= {"type", "size", "indices", "values"}
        and value["type"] in (0, 1)
    )


def _parse_spark_vector(value):
    """Converts Spark ML's VectorUDT, whose type is 0 if it is stored sparsely and 1 otherwise.

    Spark chooses the smaller form for each row, so both forms give a dense vector, unless the
    dimension is too large for one.
    """
    if value["type"] == 1:
        return parse_vector(value["values"])
    size = msgspec.convert(value.get("size"), int)
    sparse = parse_vector({"indices": value.get("indices"), "values": value["values"]})
    if size <= max(sparse.indices, default=0) or len(set(sparse.indices)) < len(sparse.indices):
        raise ValueError(f"the indices of a vector must be distinct and below its size, {size}")
    if size > _DIMENSION_MAX:
        return sparse
    dense = np.zeros(size, FLOAT)
    dense[list(sparse.indices)] = np.frombuffer(sparse.values, FLOAT)
    return dense.tobytes()


def parse_vector(value):
    """Converts a list, a list of lists, {"indices", "values"} or a Spark ML vector.

    Raises one of ROW_ERRORS.
    """
    if is_spark_vector(value):
        return _parse_spark_vector(value)
    if is_sparse(value):
        indices = msgspec.convert(value["indices"], list[int])
        values = np.frombuffer(_pack_float32(value["values"]), FLOAT)
        if len(indices) != len(values):
            raise ValueError(f"a sparse vector has {len(indices)} indices and {len(values)} values")
        if indices and not (min(indices) >= 0 and max(indices) < 2**32):
            raise ValueError("the indices of a sparse vector must be unsigned 32-bit integers")
        return SparseVector(tuple(sorted(indices)), values[np.argsort(indices)].tobytes())
    if not isinstance(value, list) or not value:
        raise ValueError(
            f"a vector is {reprlib.repr(value)}, but must be a non-empty array, or an object with "
            "'indices' and 'values'"
        )
    return (
        join_multivector(list(map(_pack_float32, value)))
        if isinstance(value[0], list)
        else _pack_float32(value)
    )


def parse_vectors(value, name=""):
    """Returns a dict from vector field name to vector.

    `value` is null, a single vector for the field `name`, or a map from field name to vector.
    """
    by_name = isinstance(value, dict) and not (name or is_sparse(value) or is_spark_vector(value))
    vectors = value if by_name else {name: value}
    return {key: parse_vector(each) for key, each in vectors.items() if each is not None}


def parse_payload(raw):
    """Returns JSON bytes as text, or "" for null. The server rejects non-object payloads."""
    text = str(raw, "utf-8")
    return "" if text == "null" else text
