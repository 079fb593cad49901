"""Prints search hits for `vectron search`."""

import dataclasses
import json
import os
import re
import sys
import textwrap

# Stored text is untrusted, and must not send commands to the terminal.
_CONTROL = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]")


def _plain(text):
    return _CONTROL.sub(" ", text)


def _with_bold_matches(passage, matches):
    parts, position = [], 0
    for begin, end in matches:
        begin = max(begin, position)
        parts += passage[position:begin], f"\x1b[1m{passage[begin:end]}\x1b[0m"
        position = max(end, position)
    return "".join(parts) + passage[position:]


def print_hits(hits):
    is_styled = sys.stdout.isatty() and not os.environ.get("NO_COLOR")
    for hit in hits:
        excerpt, matches = hit.excerpt()
        passage = _with_bold_matches(_plain(excerpt), matches if is_styled else [])
        print(_plain(f"{hit.source} ({hit.section})" if hit.section else hit.source))
        print(textwrap.indent(passage.strip(), "    "), end="\n\n")


def print_json_lines(hits):
    for hit in hits:
        print(json.dumps(dataclasses.asdict(hit)))
