"""Translates `where`, the short filter syntax that Chroma and MongoDB also have, into a filter."""

import datetime
import re
import uuid

import numpy as np

from vectron.data import text

_RANGES = {"$gt": "gt", "$gte": "gte", "$lt": "lt", "$lte": "lte"}
_NEGATIONS = {"$ne": "$eq", "$nin": "$in"}
_CLAUSES = {"$and": "must", "$or": "should"}
_NOTHING = {"has_id": []}
_STEP = r'(?:[\w-]+|"[^"]*")(?:\[\d*\])*'
_PATH = re.compile(rf"{_STEP}(?:\.{_STEP})*")


def to_filter(where):
    """Returns the filter's JSON, or raises ValueError. docs/guides/python.md has the syntax."""
    if not isinstance(where, dict):
        raise ValueError(f'`where` is {where!r}, but must be like {{"year": {{"$lt": 2000}}}}')
    conditions = []
    for key, value in where.items():
        if key in _CLAUSES and isinstance(value, list | tuple):
            filters = list(map(to_filter, value))
            conditions.append(_any_of(filters) if key == "$or" else {"must": filters})
        elif key.startswith("$") or (isinstance(value, dict) and not value):
            raise ValueError(
                f"`where` has {key}: {value!r}, but needs a condition, or $and or $or with a list"
            )
        else:
            operators = value if isinstance(value, dict) else {"$eq": value}
            conditions += _field_conditions(key, operators)
    return {"must": conditions}


def _any_of(conditions):
    # An empty `should` would match everything.
    return conditions[0] if len(conditions) == 1 else {"should": conditions or [_NOTHING]}


def restricts(condition):
    """Whether the JSON of a filter or condition can fail to match, unlike {"must": []}."""
    if not condition.keys() <= {"must", "should", "must_not"}:
        return True
    must, should, must_not = (
        [each] if isinstance(each := condition.get(clause) or [], dict) else each
        for clause in ("must", "should", "must_not")
    )
    return bool(must_not or any(map(restricts, must)) or should and all(map(restricts, should)))


def _paths(key):
    """`user.name` can mean a nested field, or the column of that name in a flattened table."""
    if (column := text.payload_path(key)) is None:
        return [key]
    return [key, column] if {".", "["} & set(key) and _PATH.fullmatch(key) else [column]


def _field_conditions(key, operators):
    paths = _paths(key)
    bounds = {_RANGES[name]: _scalar(each) for name, each in operators.items() if name in _RANGES}
    if None in bounds.values():  # The server would take it for no bound.
        raise ValueError(f"`where` compares {key} with None")
    if bounds:  # One element of an array must satisfy all of them.
        yield _any_of([{"key": path, "range": bounds} for path in paths])
    for name, operand in operators.items():
        if name in _RANGES:
            continue
        positive = _NEGATIONS.get(name, name)
        if positive not in ("$eq", "$in"):
            known = ", ".join(["$eq", "$in", *_NEGATIONS, *_RANGES])
            raise ValueError(f"`where` has {name!r} for {key}, but the operators are {known}")
        if positive == "$in" and (isinstance(operand, str) or not hasattr(operand, "__iter__")):
            raise ValueError(f"{name} has {operand!r} for {key}, but needs a list")
        condition = _equals_any(paths, list(operand) if positive == "$in" else [operand])
        yield {"must_not": [condition]} if name in _NEGATIONS else condition


def _scalar(value):
    if isinstance(value, np.datetime64):
        value = value.astype("datetime64[us]").item()
    if isinstance(value, datetime.date):
        return value.isoformat()
    value = value.item() if hasattr(value, "item") and not value.shape else value
    if isinstance(value, uuid.UUID):
        return str(value)
    if value is not None and not isinstance(value, str | int | float) or value != value:
        raise ValueError(f"`where` has {value!r} in place of a string, number, date or None")
    return value


def _equals_any(paths, values):
    conditions, tests, exact = [], [], {str: [], int: []}
    for given in values:
        value = _scalar(given)
        if value is None:
            conditions.append({"must": [{"is_empty": {"key": path}} for path in paths]})
        elif isinstance(value, bool):
            tests.append({"match": {"value": value}})
        elif isinstance(given, datetime.date | np.datetime64) or isinstance(value, float):
            tests.append({"range": {"gte": value, "lte": value}})
        else:
            exact[str if isinstance(value, str) else int].append(value)
    tests += ({"match": {"any": each}} for each in exact.values() if each)
    conditions += ({"key": path} | test for path in paths for test in tests)
    return _any_of(conditions)
