"""Lists in the forms that NumPy, Python, R and PostgreSQL print, which are not JSON."""

import json
import re
import reprlib

import msgspec

# What may surround or separate the numbers in a list, as in "array([1., 2.], dtype=float32)" and
# "[np.float32(1.0), np.float32(2.0)]".
_CALL = r"(?:array|tensor)\("
_KEYWORDS = r"(?:,\s*(?:\\n\s*)?(?:dtype|device|shape)=(?:\([\d, ]*\)|[\w.:']+))*\)"
_SCALAR = r"np\.\w+\(([^()]*+)\)"
# A quick test of the characters only. The list may be inside a JSON string.
_NUMBERS = re.compile(
    (
        rf'"?(?:{_CALL})?(?:[\[{{]|c\()[\s\[{{]*+(?=-?\d|np\.|nan|-?inf)'
        rf"(?>(?:[-+\d.eE\s\[\]{{}}]++|,(?!\s*(?:\\n\s*)?[ds])|\\n|nan|inf|{_SCALAR})+)"
        rf'(?:{_KEYWORDS}|(?<=[\]}}]))"?'
    ).encode()
)
_FLOAT = re.compile(rb"\d[.eE]")
_WRAPPED = re.compile(rf"{_CALL}(.*[\]]){_KEYWORDS}|c(\(.*\))", re.DOTALL)
_BRACKETS = str.maketrans("{}()", "[][]")
_INNERMOST = re.compile(r"\[([^\[\]]*+)\]")
_LIST_OF_LISTS = re.compile(r"\[\s*\[[^\[\]]*+\](?:\s*+,?\s*+\[[^\[\]]*+\])*\s*\]")


def is_numbers(text):
    """Whether the bytes `text` look like a printed list of numbers."""
    return bool(_NUMBERS.fullmatch(text))


def has_floats(text):
    return bool(_FLOAT.search(text))


def parse_numbers(text):
    """Returns the value of JSON text, or a printed list of numbers or of such lists.

    Raises ValueError.
    """
    try:
        return msgspec.json.decode(text.encode())
    except msgspec.DecodeError:
        pass
    if "..." in text:
        raise ValueError(
            "the vector was printed with '...' in place of some components, as NumPy prints more "
            "than 1,000. Write the file again as Parquet, or convert the arrays with tolist()."
        )
    body = text.strip()
    if wrapped := _WRAPPED.fullmatch(body):
        body = wrapped[1] or wrapped[2]
    body = re.sub(_SCALAR, r"\1", body).translate(_BRACKETS)
    try:
        if flat := _INNERMOST.fullmatch(body):
            return _split(flat[1])
        if _LIST_OF_LISTS.fullmatch(body):
            return list(map(_split, _INNERMOST.findall(body)))
    except ValueError:
        pass
    raise ValueError(f"a vector is {reprlib.repr(str(text))}, but must be a list of numbers")


def _split(numbers):
    return list(map(float, numbers.split("," if "," in numbers else None)))


# See "Array Input and Output Syntax" in PostgreSQL's documentation.
_ELEMENT = r'"(?:[^"\\]++|\\.)*"|[^\s{},"\\]++'
_ARRAY = re.compile(rf"\{{++(?:{_ELEMENT})(?:\}}*+,\{{*+(?:{_ELEMENT}))*\}}++", re.DOTALL)
_ARRAY_TOKEN = re.compile(rf"{_ELEMENT}|[{{}}]", re.DOTALL)
_ESCAPE = re.compile(r"\\(.)", re.DOTALL)


def array_elements(text):
    """Returns the elements of a non-empty PostgreSQL array as written, or None for other text."""
    if not _ARRAY.fullmatch(text):
        return None
    tokens = _ARRAY_TOKEN.findall(text)
    is_balanced = tokens.count("{") == tokens.count("}")
    return [token for token in tokens if token not in "{}"] if is_balanced else None


def array_to_json(text, as_strings):
    """Converts a PostgreSQL array of strings or numbers. Raises ValueError."""
    if text != "{}" and array_elements(text) is None:
        raise ValueError("not an array")

    def convert(match):
        token = match[0]
        if token in ("{", "}", "NULL"):
            return token.translate(_BRACKETS).lower()
        value = _ESCAPE.sub(r"\1", token[1:-1]) if token.startswith('"') else token
        if as_strings:
            return json.dumps(value, ensure_ascii=False)
        float(value)
        return value

    return _ARRAY_TOKEN.sub(convert, text)
