"""Opens a file that may be anything, and decodes it if it is text."""

import codecs
import errno
import os
import re
import stat

from vectron.data.documents import Cause, Unreadable

_SAMPLE_BYTES = 64 << 10
# The mark of UTF-32 starts with that of UTF-16.
_BYTE_ORDER_MARKS = {
    (codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE): "utf-32",
    (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE): "utf-16",
    (codecs.BOM_UTF8,): "utf-8-sig",
}
_DECLARATION = re.compile(rb"(?i)(charset|coding)[=:]")
CONTROL_CHARACTER = re.compile(r"[\x00-\x08\x0e-\x19\x1c-\x1f\x7f]")


def open_regular(path):
    """Opens a file for reading bytes. Raises OSError for a pipe or device, which could block."""
    file = open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK))
    if not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
        file.close()
        raise OSError(errno.EINVAL, "not a regular file", os.fspath(path))
    return file


def decode_marked(data):
    """Returns the text if `data` starts with a byte order mark, and otherwise None."""
    for marks, encoding in _BYTE_ORDER_MARKS.items():
        if data.startswith(marks):
            return data.decode(encoding, errors="replace")
    return None


def _is_text(text):
    sample = text[:_SAMPLE_BYTES] + text[-_SAMPLE_BYTES:]
    return len(CONTROL_CHARACTER.findall(sample)) <= max(2, len(sample) // 100)


def _decode_utf8(data):
    """Tolerates a few damaged characters. Returns None if the text has another encoding."""
    if data.isascii() and b"\x1b$" in data:  # ISO 2022
        return None
    text = data.decode(errors="replace")
    damaged_count = text.count("\ufffd") - data.count("\ufffd".encode())
    non_ascii_count = len(text) - len(text.encode("ascii", errors="ignore"))
    return text if 3 * damaged_count <= non_ascii_count else None


def _decode_detected(data):
    import chardet

    sample = data[:_SAMPLE_BYTES]
    if b"\0" not in sample and not data.isascii():
        # Lines of ASCII would only dilute the evidence, unless they declare the encoding.
        lines = data.splitlines(keepends=True)
        lines = (each for each in lines if not each.isascii() or _DECLARATION.search(each))
        sample = b"".join(lines)[:_SAMPLE_BYTES]
    guess = chardet.detect(sample)
    if (encoding := guess["encoding"]) is None:
        return None
    # A few bytes fit many encodings. Browsers then assume this one too.
    non_ascii_count = len(re.findall(rb"[\x80-\xff]", sample))
    if 0 < non_ascii_count < 4 and guess["confidence"] < 0.9 and b"\0" not in sample:
        encoding = "cp1252"
    return data.decode(encoding, errors="replace")


def decode(data):
    """Returns the text of a file, with "\\n" as its line break. Raises Unreadable if it is binary."""
    for decoder in (decode_marked, _decode_utf8, _decode_detected):
        if (text := decoder(data)) is not None and _is_text(text):
            return text.replace("\r\n", "\n").replace("\r", "\n")
    raise Unreadable("binary", Cause.UNSUPPORTED)
