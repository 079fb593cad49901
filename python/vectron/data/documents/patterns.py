"""Patterns in the syntax of gitignore(5)."""

import fnmatch
import glob
import re
import string

_LINE_LENGTH_MAX = 4096
_ESCAPE_OR_SET = re.compile(r"\\(.)|\[([!^]?)(\]?(?:\[:\w+:\]|\\.|[^\]])*+)\]")
_NAMED_SETS = {
    "alnum": "a-zA-Z0-9",
    "alpha": "a-zA-Z",
    "blank": " \t",
    "digit": "0-9",
    "lower": "a-z",
    "space": string.whitespace,
    "upper": "A-Z",
    "xdigit": "0-9a-fA-F",
}


def _compile(segment):
    """Returns a function that matches one name. fnmatch's expressions do not backtrack."""

    def translate(match):
        escaped, negation, members = match.groups()
        if escaped:
            return glob.escape(escaped)
        members = re.sub(
            r"\\(.)|\[:(\w+):\]", lambda each: each[1] or _NAMED_SETS.get(each[2], ""), members
        )
        return f"[{'!' if negation else ''}{members}]"

    return re.compile(fnmatch.translate(_ESCAPE_OR_SET.sub(translate, segment))).match


class Pattern:
    """One line of a .gitignore file."""

    def __init__(self, line):
        self.is_negated = line.startswith("!")
        line = line.removeprefix("!")
        self._is_for_directories = line.endswith("/")
        line = line.removesuffix("/")
        # Whether the pattern says how a name ends, as `*.csv` does and `data/*` does not.
        self.is_specific = not line.endswith("*")
        self._is_anchored = "/" in line
        segments = line.removeprefix("/").split("/")
        if segments[-1] == "**":
            segments[-1:] = ["*", "**"]
        self._segments = [None if each == "**" else _compile(each) for each in segments]

    def matches(self, names, is_directory):
        if self._is_for_directories and not is_directory:
            return False
        if not self._is_anchored:
            return bool(self._segments[0](names[-1]))
        ends = [0]  # the numbers of names that the segments so far can match, ascending
        for match in self._segments:
            if match is None:
                ends = range(ends[0], len(names) + 1)
            elif not (ends := [n + 1 for n in ends if n < len(names) and match(names[n])]):
                return False
        return ends[-1] == len(names)


class Patterns:
    """A list of patterns, of which the last that matches decides."""

    def __init__(self, lines):
        self._patterns = []
        for line in lines:
            trimmed = line.rstrip(" ")
            if trimmed.endswith("\\") and trimmed != line:
                trimmed += " "
            if 0 < len(trimmed) <= _LINE_LENGTH_MAX and not trimmed.startswith("#"):
                self._patterns.append(Pattern(trimmed))
        self._patterns.reverse()

    def __bool__(self):
        return bool(self._patterns)

    def find(self, names, is_directory):
        """Returns the Pattern that decides about a path, or None.

        `names` are the components of the path, relative to the directory of the patterns. Only the
        path itself is matched. As in Git, the caller does not enter a directory that is excluded.
        """
        for pattern in self._patterns:
            if pattern.matches(names, is_directory):
                return pattern
        return None
