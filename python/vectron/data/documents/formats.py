"""Extracts the text and the headings of each file format."""

import collections
import dataclasses
import enum
import html.parser
import importlib
import re
from typing import NamedTuple

from vectron.data.documents import Cause, Unreadable

_TITLE_LENGTH_MAX = 200


class Format(enum.Enum):
    MARKDOWN = enum.auto()
    TEXT = enum.auto()
    HTML = enum.auto()
    PDF = enum.auto()
    WORD = enum.auto()
    CODE = enum.auto()  # and any other text


_FORMATS = {
    **dict.fromkeys((".md", ".markdown", ".mdx", ".qmd", ".rmd"), Format.MARKDOWN),
    **dict.fromkeys((".txt", ".text", ".rst", ".adoc", ".asciidoc", ".org", ".tex"), Format.TEXT),
    **dict.fromkeys((".html", ".htm", ".xhtml"), Format.HTML),
    ".pdf": Format.PDF,
    ".docx": Format.WORD,
}


def format_of(path):
    if not path.suffix and path.name.isupper():  # README, LICENSE
        return Format.TEXT
    return _FORMATS.get(path.suffix.lower(), Format.CODE)


class Heading(NamedTuple):
    start: int  # the range of its lines
    end: int
    level: int  # 0 for the document's title
    title: str


@dataclasses.dataclass
class Document:
    lines: list[str] = dataclasses.field(default_factory=list)
    headings: list[Heading] = dataclasses.field(default_factory=list)
    # For each line, the line and the page of the file that it came from: from 1, or None.
    origins: list[tuple] = dataclasses.field(default_factory=list)
    # The pages that are not blank but have no text, such as scanned ones.
    textless_pages: list[int] = dataclasses.field(default_factory=list)

    @classmethod
    def from_text(cls, text):
        lines = text.split("\n")
        return cls(lines, origins=[(number, None) for number in range(1, len(lines) + 1)])

    def add_heading(self, start, end, level, title):
        if 0 < len(title := " ".join(title.split())) <= _TITLE_LENGTH_MAX:
            self.headings.append(Heading(start, end, level, title))

    def append(self, text, *, line=None, page=None, level=None):
        """Adds a line. It is a heading if it has a level."""
        if level is not None:
            self.add_heading(len(self.lines), len(self.lines) + 1, level, text)
        self.lines.append(text)
        self.origins.append((line, page))


def parse_markdown(text):
    import markdown_it

    document = Document.from_text(text)
    if front_matter := re.match(r"---\n(?:[\w#\s-].*\n){1,100}?---$", text, re.MULTILINE):
        line_count = front_matter[0].count("\n")
        if title := re.search(r"^title:(.*)", front_matter[0], re.MULTILINE):
            document.add_heading(0, 1, 0, title[1].strip(" \"'"))
        text = "\n" * line_count + text[front_matter.end() :]
    tokens = markdown_it.MarkdownIt().disable("inline").parse(text)
    for token, following in zip(tokens, tokens[1:]):
        if token.type == "heading_open" and token.level == 0:
            document.add_heading(*token.map, int(token.tag[1]), following.content)
    return document


def parse_text(text, suffix):
    """Finds underlined headings, as in reStructuredText, and those of AsciiDoc, Org and LaTeX."""
    document = Document.from_text(text)
    lines = document.lines
    marked = {
        ".adoc": r"(=+) (.+)",
        ".asciidoc": r"(=+) (.+)",
        ".org": r"(\*+) (.+)",
        ".tex": r"\\(chapter|(?:sub)*section)\*?\{(.+?)\}",
    }.get(suffix)
    levels = {}  # by style, in order of appearance
    for n, line in enumerate(lines):
        if marked:
            if match := re.match(marked, line):
                level = levels.setdefault(match[1], len(levels) + 1)
                document.add_heading(n, n + 1, level, match[2])
        elif n and re.fullmatch(r"([=~^*#+\"-])\1{2,}\s*", line):
            title, above = lines[n - 1].strip(), lines[n - 2] if n > 1 else ""
            has_overline = above == line
            if len(title) <= len(line) + 2 and (has_overline or not above.strip()):
                level = levels.setdefault((line[0], has_overline), len(levels) + 1)
                document.add_heading(n - 1 - has_overline, n + 1, level, title)
    return document


class _HtmlText(html.parser.HTMLParser):
    """Collects what a reader sees, without the navigation: a line for each block or table row.

    `unclosed` has the positions of start tags that hide nothing, because they have no end tag.
    """

    _INVISIBLE = frozenset("script style template noscript svg nav select".split())
    _LEVELS = {"title": 0} | {f"h{level}": level for level in range(1, 7)}
    _LINES = frozenset("br li tr dt dd".split())
    _BLOCKS = frozenset(_LEVELS) | frozenset(
        """
        p div pre ul ol dl table blockquote section article main aside header footer figure
        figcaption caption details summary address form hr body
        """.split()
    )

    def __init__(self, unclosed):
        super().__init__()
        self._unclosed = unclosed
        self._open = collections.defaultdict(list)  # by tag, the positions of the open elements
        self.document = Document()
        self._parts = []  # of the current line
        self._source_line = None  # of its first word
        self._level = None  # of the current heading
        self._is_preformatted = False
        self._is_in_anchor = False  # a link within the page
        self._has_own_text = False  # outside such links, unlike a line of a table of contents
        self._invisible_tag, self._invisible_depth = None, 0

    def unclosed(self):
        """Returns the positions of the open elements, if one of them hides the rest of the text."""
        if not self._invisible_depth or self._invisible_tag in self.CDATA_CONTENT_ELEMENTS:
            return set()
        return set().union(*self._open.values())

    def handle_starttag(self, tag, attributes):
        if tag in self._INVISIBLE or tag == "div":
            self._open[tag].append(self.getpos())
        hides = tag in self._INVISIBLE or (tag == "div" and ("role", "navigation") in attributes)
        if self._invisible_depth:
            self._invisible_depth += tag == self._invisible_tag
        elif hides and (self.getpos() not in self._unclosed or tag in self.CDATA_CONTENT_ELEMENTS):
            self._invisible_tag, self._invisible_depth = tag, 1
        elif tag in ("td", "th") and self._source_line:
            self._parts.append(" | ")
        elif tag == "a":
            self._is_in_anchor = (dict(attributes).get("href") or "").startswith("#")
        elif tag == "img":
            self.handle_data(f" {dict(attributes).get('alt') or ''} ")
        elif tag in self._LINES:
            self.end_line()
        elif tag in self._BLOCKS:
            self._end_block()
            self._level = self._LEVELS.get(tag)
            self._is_preformatted |= tag == "pre"

    def handle_endtag(self, tag):
        if self._open.get(tag):
            self._open[tag].pop()
        if self._invisible_depth:
            self._invisible_depth -= tag == self._invisible_tag
        elif tag == "a":
            self._is_in_anchor = False
        elif tag in self._BLOCKS:
            self._end_block()
            self._level = None
            self._is_preformatted &= tag != "pre"

    def handle_data(self, data):
        if self._invisible_depth or (self._is_in_anchor and len(data.strip()) == 1):  # such as ¶
            return
        for offset, part in enumerate(data.split("\n")):
            if offset and self._is_preformatted:
                self.end_line()
            elif offset:
                self._parts.append(" ")
            if part.strip():
                self._source_line = self._source_line or self.getpos()[0] + offset
                self._has_own_text |= not self._is_in_anchor or self._level is not None
            self._parts.append(part)

    def end_line(self):
        if self._has_own_text:
            text = "".join(self._parts)
            if not self._is_preformatted:
                text = " ".join(text.split())
            self.document.append(text, line=self._source_line, level=self._level)
        self._parts, self._source_line, self._has_own_text = [], None, False

    def _end_block(self):
        self._is_in_anchor = False
        self.end_line()
        if self.document.lines and self.document.lines[-1]:
            self.document.append("")


def _read_html(text, unclosed=frozenset()):
    parser = _HtmlText(unclosed)
    parser.feed(text)
    parser.close()
    parser.end_line()
    return parser


def parse_html(text):
    parser = _read_html(text)
    if unclosed := parser.unclosed():
        parser = _read_html(text, unclosed)
    if text.strip() and not parser.document.lines:
        raise Unreadable("no text outside of scripts and navigation", Cause.UNSUPPORTED)
    return parser.document


def _import_extra(module):
    try:
        return importlib.import_module(module)
    except ModuleNotFoundError:
        raise Unreadable(
            'PDF and Word files need the `documents` extra: pip install ".[documents]"'
        ) from None


def _comparable(title):
    """Returns the letters of a title. A bookmark may lack the number that its heading has."""
    return re.sub(r"[\W\d]", "", title.casefold())


def parse_pdf(file):
    """The headings are the lines that match a bookmark of their page."""
    pdfium = _import_extra("pypdfium2")
    try:
        pdf = pdfium.PdfDocument(file)
    except pdfium.PdfiumError as error:
        is_locked = error.err_code in (pdfium.raw.FPDF_ERR_PASSWORD, pdfium.raw.FPDF_ERR_SECURITY)
        raise Unreadable("encrypted" if is_locked else "not a valid PDF file") from None
    document, levels = Document(), {}
    with pdf:
        for bookmark in pdf.get_toc():
            if (target := bookmark.get_dest()) and (title := _comparable(bookmark.get_title())):
                levels[target.get_index(), title] = bookmark.level + 1
        for index in range(len(pdf)):
            page = pdf[index]
            text = page.get_textpage().get_text_range()
            if not text.strip() and pdfium.raw.FPDFPage_CountObjects(page) > 0:
                document.textless_pages.append(index + 1)
            page.close()
            # PDFium puts U+FFFE where it has joined a hyphenated word.
            lines = text.replace("\ufffe", "").splitlines()
            page_numbers = (str(index + 1), pdf.get_page_label(index))
            for edge in (0, -1):
                if len(lines) > 1 and lines[edge].strip() in page_numbers:
                    del lines[edge]
            for line in lines:
                level = levels.pop((index, _comparable(line)), None)
                document.append(line, page=index + 1, level=level)
    if not any(map(str.strip, document.lines)):
        raise Unreadable("no text: a scanned PDF file needs OCR first")
    return document


_W = "{http://schemas.openxmlformats.org/wordprocessingml/2006/main}"
_PAGE_BREAK = f"{_W}lastRenderedPageBreak"
# These repeat text that is also elsewhere.
_REPEATED = (f"{_W}moveFrom", "{*}Fallback")
_WORD_CHARACTERS = {f"{_W}{tag}": " " for tag in ("p", "tab", "br", "cr")}
_WORD_CHARACTERS[f"{_W}noBreakHyphen"] = "-"


def _word_blocks(element):
    """Yields the paragraphs and the table rows."""
    for child in element:
        if child.tag in (f"{_W}p", f"{_W}tr"):
            yield child
        else:
            yield from _word_blocks(child)


def _word_text(element):
    parts = (
        node.text or "" if node.tag == f"{_W}t" else _WORD_CHARACTERS.get(node.tag, "")
        for node in element.iter()
    )
    return " ".join("".join(parts).split())


def _word_property(element, name):
    node = element.find(f"{_W}pPr/{_W}{name}")
    return None if node is None else node.get(f"{_W}val")


def _word_level(element, style_name=""):
    """Returns the level of the heading that a paragraph or style makes, or None."""
    if match := re.fullmatch(r"title|heading (\d)", style_name.lower()):
        return int(match[1] or 0)
    outline_level = _word_property(element, "outlineLvl")
    return int(outline_level) + 1 if outline_level in list("012345678") else None


def parse_word(file):
    """Numbers paragraphs as lines. Pages are known only if Word has recorded where they break."""
    docx = _import_extra("docx")
    if file.read(4) == b"\xd0\xcf\x11\xe0":
        raise Unreadable("encrypted, or in the format of Word 2003")
    try:
        word = docx.Document(file)
    except MemoryError, OSError:
        raise
    except Exception:
        raise Unreadable("not a valid Word file") from None
    levels = {each.style_id: _word_level(each.element, each.name or "") for each in word.styles}
    notes = [
        docx.oxml.parse_xml(relation.target_part.blob)
        for relation in word.part.rels.values()
        if relation.reltype.endswith(("/footnotes", "/endnotes"))
    ]
    document, number = Document(), 0
    for part in (word.element.body, *notes):
        for repeated in list(part.iter(*_REPEATED)):
            repeated.getparent().remove(repeated)
        page = None if part.find(f".//{_PAGE_BREAK}") is None else 1
        for block in _word_blocks(part):
            number += 1
            cells = block.findall(f"{_W}tc") or [block]
            if text := " | ".join(filter(None, map(_word_text, cells))):
                first = next(block.iter(f"{_W}t", _PAGE_BREAK), block)
                first_page = page and page + (first.tag == _PAGE_BREAK)
                level = _word_level(block) or levels.get(_word_property(block, "pStyle"))
                document.append(text, line=number, page=first_page, level=level)
                document.append("", page=first_page)
            page = page and page + max(len(list(cell.iter(_PAGE_BREAK))) for cell in cells)
    return document
