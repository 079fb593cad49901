"""Reads files in a child process, so that a parser that hangs or crashes costs only one file."""

import contextlib
import multiprocessing.connection
import os
import pathlib
import resource
import signal
import subprocess
import sys
from typing import NamedTuple

import msgspec

from vectron.data.documents import Cause, Skip, Unreadable, chunking, cleaning, decoding, formats
from vectron.data.documents.formats import Format
from vectron.data.errors import TransferError, shorten

# The limits for one file. Its time is CPU time, so the result does not depend on the machine's load.
_CPU_S_MIN = 10
_CPU_S_PER_MIB = 10
_CPU_S_MAX = 120
_WALL_S_PER_CPU_S = 10  # for a file system that does not respond
_MEMORY_BYTES_MAX = 2 << 30
_FILE_BYTES_MAX = 64 << 20  # PDF and Word files are not read as a whole, and can be larger.
# These do not apply to a file that the user named. Longer text is rarely written by people.
_PROSE_BYTES_MAX = 5 << 20
_CODE_BYTES_MAX = 1 << 20
_CHUNK_COUNT_MAX = 20_000

_START_TIMEOUT_S = 300
_CHILD = (
    f"import sys; sys.path[:] = sys.argv[2:]; import {__name__} as m; m.serve(int(sys.argv[1]))"
)


class _Request(NamedTuple):
    location: bytes
    is_named: bool
    chunk_size: int | None
    cpu_s: float


class Content(msgspec.Struct):
    chunks: list[chunking.Chunk] = []
    had_credentials: bool = False
    skip: Skip | None = None
    textless_pages: list[int] = []  # as in Document


def _too_large(limit_bytes):
    return Unreadable(f"more than {limit_bytes >> 20} MiB of text")


def _read_document(path, file_format, is_named):
    limit = _CODE_BYTES_MAX if file_format is Format.CODE else _PROSE_BYTES_MAX
    limit = _FILE_BYTES_MAX if is_named else limit
    with decoding.open_regular(path) as file:
        if file_format is Format.PDF:
            document = formats.parse_pdf(file)
        elif file_format is Format.WORD:
            document = formats.parse_word(file)
        else:
            # Markup and embedded pictures do not count as text.
            has_markup = file_format in (Format.MARKDOWN, Format.HTML)
            file_limit = _FILE_BYTES_MAX if has_markup else limit
            if os.fstat(file.fileno()).st_size > file_limit:
                decoding.decode(file.read(4096))  # Reports a binary file as such.
                raise _too_large(limit)
            text = decoding.decode(file.read(file_limit))
            document = formats.parse_html(text) if file_format is Format.HTML else None
    if document:
        text = "\n".join(document.lines)
    if len(text) > limit:
        text = cleaning.remove_encoded_data(text)
        if len(text) > limit:
            raise _too_large(limit)
    text, had_credentials = _clean(text)
    if document:
        document.lines = text.split("\n") if document.lines else []
        document.headings = [
            each._replace(title=_clean(each.title)[0]) for each in document.headings
        ]
    elif file_format is Format.MARKDOWN:
        document = formats.parse_markdown(text)
    elif cleaning.is_minified(text) and not is_named:
        raise Unreadable("minified or generated")
    elif file_format is Format.TEXT:
        document = formats.parse_text(text, path.suffix.lower())
    else:
        document = formats.Document.from_text(text)
    return document, had_credentials


def _clean(text):
    text, had_credentials = cleaning.remove_credentials(cleaning.remove_invalid_characters(text))
    return cleaning.remove_encoded_data(text), had_credentials


def _read(request):
    path = pathlib.Path(os.fsdecode(request.location))
    file_format = formats.format_of(path)
    document, had_credentials = _read_document(path, file_format, request.is_named)
    chunks = {}  # A chunk that the file repeats is stored once.
    for chunk in chunking.split(document, file_format, request.chunk_size):
        chunks.setdefault(chunk.indexed_text, chunk)
        if len(chunks) > _CHUNK_COUNT_MAX and not request.is_named:
            raise Unreadable(f"more than {_CHUNK_COUNT_MAX} chunks")
    return Content(list(chunks.values()), had_credentials, None, document.textless_pages)


def _failure(reason):
    return Content(skip=Skip(Cause.FAILED, reason))


def _respond(request):
    try:
        return _read(request)
    except Unreadable as error:
        return Content(skip=error.skip)
    except MemoryError:
        return _failure("parsing needs too much memory")
    except OSError as error:
        return _failure(error.strerror or "cannot be parsed")
    except Exception as error:  # A parser can raise anything for a malformed file.
        return _failure(f"cannot be parsed: {shorten(ascii(error), 200)}")


def serve(descriptor):
    """The child's main function. It returns when the parent closes the connection or dies."""
    connection = multiprocessing.connection.Connection(descriptor)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with contextlib.suppress(ValueError):  # The hard limit is already lower.
        resource.setrlimit(resource.RLIMIT_AS, (_MEMORY_BYTES_MAX, _MEMORY_BYTES_MAX))
    # By default, this signal ends the process, even inside a library's native code.
    signal.signal(signal.SIGPROF, signal.SIG_DFL)
    os.dup2(sys.stdout.fileno(), sys.stderr.fileno())  # Discards the parsers' warnings.
    with contextlib.suppress(EOFError, ConnectionError):
        connection.send_bytes(b"")
        while True:
            request = msgspec.msgpack.decode(connection.recv_bytes(), type=_Request)
            signal.setitimer(signal.ITIMER_PROF, request.cpu_s)
            connection.send_bytes(msgspec.msgpack.encode(_respond(request)))


class Reader:
    """Owns the child process, which starts on demand. Not thread-safe."""

    def __init__(self, chunk_size):
        self._chunk_size = chunk_size
        self._process = None
        self._connection = None

    def read(self, file):
        """Returns the Content of a listing.File. Raises TransferError if no child can start."""
        if self._process is None:
            self._start()
        cpu_s = min(_CPU_S_MIN + _CPU_S_PER_MIB * file.size_bytes / 2**20, _CPU_S_MAX)
        request = _Request(os.fsencode(file.location), file.is_named, self._chunk_size, cpu_s)
        try:
            self._connection.send_bytes(msgspec.msgpack.encode(request))
            if self._connection.poll(cpu_s * _WALL_S_PER_CPU_S):
                return msgspec.msgpack.decode(self._connection.recv_bytes(), type=Content)
            is_timeout = True
        except EOFError, OSError:
            is_timeout = self._process.wait() == -signal.SIGPROF
        self.close()
        return _failure(
            "parsing takes too long" if is_timeout else "the parser crashed or ran out of memory"
        )

    def close(self):
        if process := self._process:
            self._process = None
            self._connection.close()
            process.kill()
            with contextlib.suppress(subprocess.TimeoutExpired):  # It may wait for a file system.
                process.wait(5)

    def _start(self):
        # multiprocessing would fork the caller's threads, or run the caller's script again.
        self._connection, child_end = multiprocessing.connection.Pipe()
        with child_end:
            arguments = [str(child_end.fileno()), *map(os.path.abspath, sys.path)]
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-c", _CHILD, *arguments],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                pass_fds=[child_end.fileno()],
                start_new_session=True,  # Ctrl-C is for the parent.
            )
        with contextlib.suppress(EOFError, OSError):
            if self._connection.poll(_START_TIMEOUT_S):
                self._connection.recv_bytes()
                return
        self.close()
        raise TransferError(f"cannot start {sys.executable} to read the files")
