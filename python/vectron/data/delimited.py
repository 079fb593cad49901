"""CSV and TSV files in UTF-8."""

import collections
import csv
import itertools
import re

from vectron.data.errors import TransferError, progress
from vectron.data.jsonl import read_lines
from vectron.data.points import BadRow
from vectron.data.table import (
    ARRAY_TYPES,
    UNNAMED_INDEX,
    Column,
    Content,
    Table,
    Text,
    cell_type,
    classify_json,
    classify_string,
    is_unusual_number,
    text_type,
)

# How R, pandas, spreadsheets and databases write a missing value.
NULL_MARKERS = ("NA", "N/A", "n/a", "#N/A", "<NA>", "null", "NULL", "None", "\\N")
_PLAIN_FRACTION = re.compile(r"-?(?:0|[1-9][0-9]*)\.([0-9]*[1-9])")
_CELL_CHARACTERS_MAX = 64 << 20
_SPARK_FILE_NAME = re.compile(r"part-\d+-.*[-.]c\d{3}\.csv(\.gz)?")
_BACKSLASH_ESCAPE = re.compile(r'\\["\\]')


def _cell(value, written):
    if not written:
        return None
    cell = Text(value)
    if written.startswith('"'):
        cell.is_quoted = True
    return cell


def _as_written(cell):
    return f'"{cell}"' if cell.is_quoted else str(cell)


def _is_data(cells):
    """Whether the first row of a file holds numbers, as numpy.savetxt writes, rather than names."""
    types = {text_type((cell or "").strip()) for cell in cells}
    # Integers may be the names that pandas gives to columns, unless one is repeated.
    cannot_be_names = "number" in types or len(set(cells)) < len(cells)
    return cannot_be_names and types <= {"number", "integer"}


class _ColumnSurvey:
    """Collects what the cells of one column reveal about its type."""

    def __init__(self, null_markers):
        self._null_markers = null_markers
        self._markers = set()
        self.content = Content.NOTHING
        self.unquoted_types, self._quoted_types = set(), set()
        self._has_empty_string = False
        self._unusual_number = None
        self._scales = set()  # the lengths of the fractions. None stands for an exponent.

    def add(self, cell):
        # A shortcut for files with a column for each dimension.
        if "number" in self.unquoted_types and not cell.is_quoted:
            if plain := _PLAIN_FRACTION.fullmatch(cell):
                self._scales.add(len(plain[1]))
                return
        if cell and cell in self._null_markers:
            self._markers.add(_as_written(cell))
            return
        found = cell_type(cell)
        if cell:
            (self._quoted_types if cell.is_quoted else self.unquoted_types).add(found)
        else:
            self._has_empty_string = True
        if found == "number":
            self._scales.add(None if "e" in cell.lower() else len(cell.partition(".")[2]))
            if not self._unusual_number and is_unusual_number(cell):
                self._unusual_number = cell
        if self.content < Content.FLOATS:
            classify = classify_json if found in ("json", "{}", "integer") else classify_string
            self.content = max(self.content, classify(cell.encode()))

    def column(self, quotes_mark_strings, markers_are_null):
        # JSON and arrays need quotes for their commas, so those say nothing about them.
        scalars = self._quoted_types - {"json", *ARRAY_TYPES}
        types, doubt = self.unquoted_types | self._quoted_types, ""
        if (scalars and quotes_mark_strings) or (self._has_empty_string and not types):
            types = {"string"}
        elif scalars:
            doubt = "the file quotes every cell"
        elif self._has_empty_string:
            doubt = 'it has "", which is an empty string or a missing value'
        elif self._unusual_number and (len(self._scales) > 1 or None in self._scales):
            # Padding to one length throughout the column, as in prices, is not unusual.
            doubt = f"it has {self._unusual_number}, which may be a version or a code"
        bare = {marker for marker in self._markers if not marker.startswith('"')}
        return Column(
            "text",
            max(self.content, Content.OTHER) if self._markers else self.content,
            text_types=frozenset(types | {"marker"} if self._markers else types),
            doubt=doubt,
            markers=frozenset(self._markers),
            nulls=frozenset(bare if markers_are_null else bare & {"\\N"}),
        )


class CsvFile(Table):
    """Cells are Text. An empty cell is null unless it is quoted, as DuckDB and polars write it.

    `nulls` are the texts that the user has declared to be missing values, or None.
    """

    def __init__(self, path, nulls=None):
        self.path = path
        self._is_from_spark = bool(_SPARK_FILE_NAME.fullmatch(path.name))
        first_line = next(read_lines(path), b"")
        first_text = first_line.decode(errors="replace").rstrip("\r\n")
        is_tsv = path.name.lower().removesuffix(".gz").endswith(".tsv")
        if is_tsv or _is_data(first_text.split("\t")):
            self.delimiter = "\t"
        elif _is_data(first_text.split(" ")):
            self.delimiter = " "
        else:
            self.delimiter = ";" if b";" in first_line and b"," not in first_line else ","
        self._written_cell = re.compile(
            rf'("(?:[^"]++|"")*+"|[^{self.delimiter}]*+)(?:{self.delimiter}|$)'
        )
        header = next(self._rows(), [])
        if type(header) is BadRow:
            raise TransferError(f"{path}: cannot read the header: {header.reason}")
        self.header_row_count = 0 if _is_data(header) else 1
        # R quotes every string, including the names, so that a bare NA is not one.
        quotes_all_strings = all(name is not None and name.is_quoted for name in header)
        if not self.header_row_count:
            header = map(str, range(len(header)))
        # pandas leaves the header of an unnamed index empty.
        self.names = [
            str(name or (UNNAMED_INDEX if i == 0 else "")) for i, name in enumerate(header)
        ]
        for name, count in collections.Counter(self.names).items():
            if count > 1:
                raise TransferError(f"{path}: the header has the name '{name}' {count} times")
        self._survey(nulls or NULL_MARKERS, markers_are_null=bool(nulls) or quotes_all_strings)

    def records(self, selection, start=0):
        nulls = selection.nulls if selection else {}
        for cells in itertools.islice(self._rows(), self.header_row_count + start, None):
            if type(cells) is BadRow or not cells:
                yield cells or None
            elif len(cells) != len(self.names):
                yield BadRow(
                    f"the row has {len(cells)} cells, but the header has {len(self.names)}"
                )
            else:
                if not self.header_row_count:  # A format such as %10.5f pads the numbers.
                    cells = [cell and Text(cell.strip()) for cell in cells]
                record = dict(zip(self.names, cells))
                for name, markers in nulls.items():
                    if record.get(name) and _as_written(record[name]) in markers:
                        record[name] = None
                yield record

    def _rows(self):
        """Yields a list of cells or a BadRow for each row, starting with the header."""
        csv.field_size_limit(_CELL_CHARACTERS_MAX)
        consumed, is_valid = [], True

        def lines():
            nonlocal is_valid
            for line in read_lines(self.path):
                try:
                    consumed.append(line.decode())
                except UnicodeDecodeError:
                    consumed.append(line.decode(errors="replace"))
                    is_valid = False
                yield consumed[-1]

        row, header = 0, None
        try:
            for cells in csv.reader(lines(), delimiter=self.delimiter, strict=True):
                # The csv module does not tell whether a cell with text was quoted.
                written = cells
                if '"' in (text := "".join(consumed)):
                    written = self._written_cell.findall(text.rstrip("\r\n"))
                    self._check_stray_quote(row, consumed, len(header or cells))
                    self._check_escapes(row, (cell for cell in written if cell.startswith('"')))
                header = header or cells
                if is_valid:
                    yield list(map(_cell, cells, written))
                else:
                    yield BadRow("the text is not UTF-8")
                consumed.clear()
                row, is_valid = row + 1, True
        except csv.Error as error:
            self._check_escapes(row, consumed)
            # After a misplaced quote, the boundaries of the later rows are unknown.
            raise TransferError(f"{self.path}: cannot read from row {row}: {error}") from None

    def _check_stray_quote(self, row, lines, cell_count):
        """Refuses a row of several lines that are each a whole row in TSV without quoting."""
        if self.delimiter != "\t" or len(lines) == 1:
            return
        if all(line.count("\t") == cell_count - 1 for line in lines if line.strip("\r\n")):
            raise TransferError(
                f"{self.path}, row {row}: a cell that starts with a quote joins {len(lines)} lines "
                "that also look like separate rows. Write the file as CSV, JSONL or Parquet."
            )

    def _check_escapes(self, row, quoted_texts):
        """Refuses what may be an escape of Spark, whose files do not say which option was used."""
        if self._is_from_spark and any(map(_BACKSLASH_ESCAPE.search, quoted_texts)):
            raise TransferError(
                f"{self.path}, row {row}: Spark escapes with backslashes by default, which CSV does "
                "not. Write Parquet or JSON, or write with escape='\"' and rename the files."
            )

    def _survey(self, null_markers, markers_are_null):
        surveys = {name: _ColumnSurvey(null_markers) for name in self.names}
        self.row_count, has_default_index = 0, UNNAMED_INDEX in surveys
        for record in progress(f"reading {self.path}", items=self.records(None)):
            for name, cell in record.items() if type(record) is dict else ():
                if cell is None:
                    continue
                surveys[name].add(cell)
                if name == UNNAMED_INDEX and cell != str(self.row_count):
                    has_default_index = False
            self.row_count += 1
        if has_default_index:
            surveys[UNNAMED_INDEX].content = Content.NOTHING
        quotes_mark_strings = any(each.unquoted_types for each in surveys.values())
        self.columns = {
            name: each.column(quotes_mark_strings, markers_are_null)
            for name, each in surveys.items()
        }
