"""Test helpers that write folders, and small PDF and Word files."""

import io
import zipfile
import zlib

import docx


def write_files(folder, contents):
    for name, content in contents.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content.encode() if isinstance(content, str) else content)
    return folder


def _stream(data, entries=b""):
    data = zlib.compress(data)
    return b"<<%s/Filter/FlateDecode/Length %d>>stream\n%s\nendstream" % (entries, len(data), data)


def _pdf(objects, trailer=b""):
    """`objects` are numbered from 1, and the first is the catalog."""
    data, table = b"%PDF-1.4\n", b""
    for number, content in enumerate(objects, 1):
        table += b"%010d 00000 n \n" % len(data)
        data += b"%d 0 obj\n%s\nendobj\n" % (number, content)
    size = len(objects) + 1
    return (
        data
        + b"xref\n0 %d\n0000000000 65535 f \n%s" % (size, table)
        + b"trailer\n<</Root 1 0 R/Size %d%s>>\nstartxref\n%d\n%%%%EOF" % (size, trailer, len(data))
    )


_FONT = b"/Font<</F<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>>>"
_PAGE = b"<</Type/Page/Parent 2 0 R/MediaBox[0 0 600 800]/Resources<<%s>>/Contents %d 0 R>>"


def pdf(pages, bookmark="", is_encrypted=False):
    """`pages` are lists of lines, or None for a picture. The bookmark leads to the last page."""
    kids = [b"%d 0 R" % (5 + 2 * n) for n in range(len(pages))]
    objects = [
        b"<</Type/Catalog/Pages 2 0 R/Outlines 3 0 R>>",
        b"<</Type/Pages/Kids[%s]/Count %d>>" % (b" ".join(kids), len(pages)),
        b"<</First 4 0 R/Last 4 0 R>>",
        b"<</Title(%s)/Parent 3 0 R/Dest[%s/Fit]>>" % (bookmark.encode(), kids[-1]),
    ]
    picture = b"0 0 9 9 re f"
    for lines in pages:
        shown = b"".join(b"(%s)'" % line.encode() for line in lines or ())
        objects.append(_PAGE % (_FONT, len(objects) + 2))
        objects.append(
            _stream(picture if lines is None else b"BT/F 12 Tf 20 TL 50 750 Td %s ET" % shown)
        )
    key = b"(%s)" % (b"x" * 32)
    encryption = b"/Encrypt<</Filter/Standard/V 1/R 2/P -4/O%s/U%s>>/ID[(a)(a)]" % (key, key)
    return _pdf(objects, encryption * is_encrypted)


def endless_pdf():
    """Returns a few kilobytes with ten levels of forms, each of which draws the next 100 times."""
    objects = [
        b"<</Type/Catalog/Pages 2 0 R>>",
        b"<</Type/Pages/Kids[3 0 R]/Count 1>>",
        _PAGE % (b"/XObject<</X 5 0 R>>", 4),
        _stream(b"/X Do"),
    ]
    for number in range(6, 16):
        form = b"/Subtype/Form/BBox[0 0 9 9]/Resources<</XObject<</X %d 0 R>>>>" % number
        objects.append(_stream(b"/X Do " * 100, form))
    return _pdf(objects)


def word(build):
    """Returns a Word file. `build` fills a docx.Document."""
    document, file = docx.Document(), io.BytesIO()
    build(document)
    document.save(file)
    return file.getvalue()


def word_with_body(xml):
    file = io.BytesIO()
    with zipfile.ZipFile(io.BytesIO(word(lambda _: None))) as original:
        with zipfile.ZipFile(file, "w", zipfile.ZIP_DEFLATED) as changed:
            for name in original.namelist():
                changed.writestr(name, xml if name == "word/document.xml" else original.read(name))
    return file.getvalue()
