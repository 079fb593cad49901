"""Vectors that have one column for each dimension. FIRST..LAST names such a range of columns."""

import collections
import re

from vectron.data.table import Content

# numpy.savetxt puts "# " before the header.
_NUMBERED = re.compile(r"(?:# )?(.*?)([0-9]{1,5})(\]?)", re.DOTALL)
_USUAL_PREFIX = re.compile(r"(.*(emb|vec).*|dim(ension)?|[dvx])?[\W_]*", re.IGNORECASE)
# Fewer columns may be a table's own, such as q1 to q4, unless they have a usual prefix.
_DIMENSION_MIN = 16


def find_ranges(columns):
    """Returns the numeric columns that are numbered from 0 or 1 without a gap.

    The result maps the name of each range to its columns, in the order of their numbers.
    """
    numbered = collections.defaultdict(list)
    for name in columns:
        if match := _NUMBERED.fullmatch(name):
            numbered[match[1], match[3]].append((int(match[2]), name))
    ranges = {}
    for members in numbered.values():
        numbers, names = zip(*sorted(members))
        is_complete = numbers[0] <= 1 and numbers == tuple(range(numbers[0], numbers[-1] + 1))
        if is_complete and len(names) > 1 and any(_number_kind(columns[name]) for name in names):
            ranges[f"{names[0]}..{names[-1]}"] = names
    return ranges


def select(text, columns):
    """Returns the columns that FIRST..LAST names, or None if `text` is not such a range."""
    first, separator, last = text.partition("..")
    if text in columns or not separator:
        return None
    in_file_order = tuple(columns)
    for names in (*find_ranges(columns).values(), in_file_order):
        if first in names and last in names:
            return names[names.index(first) : names.index(last) + 1] or None
    return None


def is_likely_vector(names, columns):
    """Whether a range is a vector, and has no id or label of another type at either end."""
    kinds = {_number_kind(columns[name]) for name in (names[0], names[len(names) // 2], names[-1])}
    has_usual_prefix = _USUAL_PREFIX.fullmatch(_NUMBERED.fullmatch(names[0])[1])
    return kinds in ({"integer"}, {"number"}) and bool(has_usual_prefix or is_long(names))


def is_long(names):
    return len(names) >= _DIMENSION_MIN


def _number_kind(column):
    """Returns "integer", "number" or None. A few bad cells do not change the result."""
    if column.text_types:
        return next((kind for kind in ("number", "integer") if kind in column.text_types), None)
    if column.content == Content.INTEGER:
        return "integer"
    is_float = column.content == Content.OTHER and re.search("float|double|JSON", column.type)
    return "number" if is_float else None
