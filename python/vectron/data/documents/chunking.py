"""Splits a Document into chunks: prose at its headings and pages, and code at its definitions."""

import bisect
import itertools
import re
from typing import NamedTuple

from semantic_text_splitter import MarkdownSplitter, TextSplitter

from vectron.data.documents.formats import Format
from vectron.data.errors import ELLIPSIS, shorten

# English text of this length fits the 256 tokens of small models. It is counted in bytes of UTF-8,
# because a character of Chinese, for example, takes a token of its own.
_DEFAULT_SIZE_BYTES = 1000
_WINDOW_CHUNK_COUNT = 10
_CODE_DEPTH_MAX = 8
_SCOPE_COUNT_MAX = 3
_SCOPE_LENGTH_MAX = 100
# A line that ends or continues a block cannot start one.
_CONTINUATION = re.compile(
    r"[)\]{}]|(?:end|else|elif|elsif|except|finally|catch|rescue|fi|done|esac|where)\b"
    r"|(?:public|protected|private):"
)
# Comments and decorators belong to the line below them.
_ANNOTATION_STARTS = ("//", "/*", "*", "#", "--", "@", "template")
_DIRECTIVE = re.compile(r"#(?:if|ifdef|ifndef|elif|else|endif|pragma)\b")


class Chunk(NamedTuple):
    text: str
    section: list[str]  # the headings or definitions that enclose it, outermost first
    context: list[str]  # those of them that are not in `text`
    line: int | None
    page: int | None

    @property
    def indexed_text(self):
        """The text to embed. It must not depend on the file's name, so that a rename is free."""
        return f"{' > '.join(self.context)}\n\n{self.text}" if self.context else self.text


def _windows(text, length_max):
    """Yields ranges of `text`. The library's time is quadratic in the length of a paragraph."""
    start = 0
    while (end := start + length_max) < len(text):
        for separator in ("\n\n", "\n", "。", ". ", " "):
            if (found := text.rfind(separator, start + length_max // 2, end)) >= 0:
                end = found + len(separator)
                break
        yield start, end
        start = end
    yield start, len(text)


class _Splitter:
    """Splits ranges of lines at paragraphs, sentences and words."""

    def __init__(self, lines, file_format, size):
        self._lines = lines
        self.size = size or _DEFAULT_SIZE_BYTES
        measure = len if size else lambda text: len(text.encode())
        kind = MarkdownSplitter if file_format is Format.MARKDOWN else TextSplitter
        self._splitter = kind.from_callback(measure, self.size, overlap=self.size // 10)
        self._offsets = [0, *itertools.accumulate(measure(line) + 1 for line in lines)]

    def length(self, start, end):
        return self._offsets[end] - self._offsets[start] - 1

    def split(self, start, end):
        """Yields (index of the first line, text)."""
        text = "\n".join(self._lines[start:end])
        position = 0
        for window_start, window_end in _windows(text, _WINDOW_CHUNK_COUNT * self.size):
            for offset, piece in self._splitter.chunk_indices(text[window_start:window_end]):
                start += text.count("\n", position, window_start + offset)
                position = window_start + offset
                yield start, piece


def _sections(document):
    """Yields (start, end, enclosing headings) for ranges of lines within one section and page."""
    headings = {heading.start: heading for heading in document.headings}
    pages = [page for _, page in document.origins]
    page_starts = {n for n in range(1, len(pages)) if pages[n] != pages[n - 1]}
    start, enclosing = 0, []
    for end in sorted(headings.keys() | page_starts):
        heading = headings.get(end)
        # A heading that only introduces a subheading stays with it.
        is_introduction = (
            end not in page_starts
            and enclosing
            and start <= enclosing[-1].start
            and enclosing[-1].level < heading.level
            and not any(map(str.strip, document.lines[enclosing[-1].end : end]))
        )
        if not is_introduction:
            yield start, end, enclosing
            start = end
        if heading:
            enclosing = [each for each in enclosing if each.level < heading.level] + [heading]
    yield start, len(document.lines), enclosing


def _split_prose(document, splitter):
    for start, end, headings in _sections(document):
        section = list(dict.fromkeys(heading.title for heading in headings))
        pieces = list(splitter.split(start, end))
        if headings and len(pieces) > 1:
            (first, text), (second, _) = pieces[:2]
            if first + text.count("\n") < headings[-1].end <= second:
                del pieces[0]  # It has only headings, which the next piece has as its context.
        for first, text in pieces:
            context = dict.fromkeys(each.title for each in headings if each.start < first)
            yield Chunk(text, section, list(context), *document.origins[first])


class _Outline:
    """The blocks of source code, as its indentation and blank lines show them, in any language."""

    def __init__(self, lines):
        self._starts = []  # the lines at which a block can start
        self._ranks = {}  # by line. A lower rank separates larger blocks.
        self._scopes = {}  # by line, the outermost lines that enclose it
        enclosing = []  # (indentation, text)
        previous, previous_indentation, follows_gap = "", 0, True
        for n, line in enumerate(lines):
            code = line.strip()
            if not code or _DIRECTIVE.match(code):
                follows_gap |= not code
                continue
            indentation = len(line.expandtabs()) - len(line.expandtabs().lstrip())
            if _CONTINUATION.match(code):
                follows_gap = code.startswith(("}", "end"))
            else:
                while enclosing and enclosing[-1][0] >= indentation:
                    enclosing.pop()
                follows_gap |= indentation < previous_indentation and not previous.startswith("*")
                is_annotated = not follows_gap and previous.startswith(_ANNOTATION_STARTS)
                self._starts.append(n)
                self._ranks[n] = indentation, is_annotated, not follows_gap
                self._scopes[n] = [text for _, text in enclosing[: _SCOPE_COUNT_MAX + 1]]
                if not code.startswith(_ANNOTATION_STARTS):
                    enclosing.append((indentation, code.rstrip(" {:(")))
                follows_gap = False
            previous, previous_indentation = code, indentation

    def scopes(self, line):
        index = bisect.bisect_right(self._starts, line)
        return self._scopes[self._starts[index - 1]] if index else []

    def boundaries(self, start, end):
        """Returns the lines that divide a range into its largest blocks."""
        inner = self._starts[
            bisect.bisect_right(self._starts, start) : bisect.bisect_left(self._starts, end)
        ]
        rank = min(map(self._ranks.get, inner), default=None)
        return [line for line in inner if self._ranks[line] == rank]


def _blocks(outline, splitter, start, end, depth=0):
    """Returns ranges of lines. A block is divided only if it is too long for one chunk."""
    is_too_long = splitter.length(start, end) > splitter.size
    if depth and not is_too_long or depth == _CODE_DEPTH_MAX:
        return [(start, end)]
    if not (boundaries := outline.boundaries(start, end)):
        return [(start, end)]
    ranges, is_open = [], False
    for block in itertools.pairwise([start, *boundaries, end]):
        parts = _blocks(outline, splitter, *block, depth + 1)
        # A short block, such as a comment or an import, joins the next one.
        if is_open and splitter.length(ranges[-1][0], parts[0][1]) <= splitter.size:
            parts[0] = ranges.pop()[0], parts[0][1]
        ranges += parts
        is_open = len(parts) == 1 and splitter.length(*ranges[-1]) < splitter.size / 2
    return ranges


def _split_code(document, splitter):
    outline = _Outline(document.lines)
    for start, end in _blocks(outline, splitter, 0, len(document.lines)):
        for first, text in splitter.split(start, end):
            scopes = outline.scopes(first)
            kept = scopes[:_SCOPE_COUNT_MAX]
            section = [shorten(scope, _SCOPE_LENGTH_MAX) for scope in kept]
            section += [ELLIPSIS] * (kept != scopes)
            # Only the model reads the context. Marks there would change the digests of stored chunks.
            context = [scope[:_SCOPE_LENGTH_MAX] for scope in kept]
            yield Chunk(text, section, context, *document.origins[first])


def split(document, file_format, size):
    """Yields Chunks of at most `size` characters, or of the default size if `size` is None."""
    splitter = _Splitter(document.lines, file_format, size)
    return (_split_code if file_format is Format.CODE else _split_prose)(document, splitter)
