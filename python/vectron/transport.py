"""Sends REST requests through a Qdrant client, with its connections, credentials and middleware.

The client's own methods pass everything through Qdrant's models, which reject or drop what only
Vectron has.
"""

import asyncio
import contextlib
import dataclasses
import datetime
import urllib.parse
from typing import BinaryIO

import httpx
import numpy as np
import orjson
import pydantic

from vectron.data.errors import RequestFailed
from vectron.data.rest import response_error

# What a request can have in place of a dict or a list: one of Qdrant's models, or an array.
type Convertible = pydantic.BaseModel | np.ndarray

TIMEOUT_MARGIN_S = 10  # The server must time out first, because it can say what the outcome is.
# The key in httpx.Request.extensions that tells middleware not to read this module's responses.
OWN_REQUEST = "vectron"
_UPLOAD_CHUNK_BYTES = 1 << 20


def to_builtin(value):
    """Returns the dict, list or number for a value that a JSON encoder does not know."""
    if isinstance(value, pydantic.BaseModel):
        return value.model_dump(mode="json", by_alias=True, exclude_unset=True, exclude_none=True)
    if isinstance(value, np.datetime64):  # With nanoseconds, `tolist` would give an integer.
        return value.astype("datetime64[us]").item()
    if hasattr(value, "tolist"):
        return value.tolist()
    if isinstance(value, datetime.date):  # a subclass, such as that of pandas
        return value.isoformat()
    raise TypeError(f"JSON has no form for a {type(value).__name__}")


def _given(arguments):
    return {key: value for key, value in arguments.items() if value is not None}


def _path_segment(value):
    # HTTP clients resolve dot segments, so deleting the index ".." would delete its collection.
    if value is None or str(value) in ("", ".", ".."):
        raise ValueError(f"{value!r} cannot be a name in a URL")
    return urllib.parse.quote(str(value), safe="")


@dataclasses.dataclass(frozen=True)
class Call:
    """An operation with its arguments, by their names in the request. None means not given."""

    method: str
    route: str  # with placeholders for `path`
    path: dict = dataclasses.field(default_factory=dict)
    query: dict = dataclasses.field(default_factory=dict)
    header: dict = dataclasses.field(default_factory=dict)
    body: dict | None = None
    file: BinaryIO | None = None


class _Base:
    def __init__(self, client, http):
        self._client = client  # It closes its connections when it is garbage collected.
        self._api_client = client.http.client
        self._http = http
        self.url = self._api_client.host.rstrip("/")

    def _request(self, call, upload):
        path = call.route.format_map({key: _path_segment(each) for key, each in call.path.items()})
        headers, content = _given(call.header), upload
        if call.body is not None:
            headers["Content-Type"] = "application/json"
            options = orjson.OPT_SERIALIZE_NUMPY
            content = orjson.dumps(_given(call.body), default=to_builtin, option=options)
        elif upload is not None:
            headers["Content-Type"] = "application/octet-stream"
        timeout = self._http.timeout
        if seconds := call.query.get("timeout"):
            timeout = httpx.Timeout(seconds + TIMEOUT_MARGIN_S)
        elif "wait" in call.query and "timeout" not in call.query:  # a backup or a restore
            timeout = httpx.Timeout(timeout.connect, read=None)
        options = {"params": _given(call.query), "headers": headers, "timeout": timeout}
        return self._build(call.method, path, content, options)

    def _build(self, method, path, content, options):
        return self._http.build_request(
            method, self.url + path, content=content, extensions={OWN_REQUEST: True}, **options
        )


@contextlib.contextmanager
def _reported(request):
    try:
        yield
    except httpx.HTTPError as error:
        reason = str(error) or type(error).__name__
        raise RequestFailed(f"{request.method} {request.url}: {reason}", transient=True) from error


def _check(response):
    if not response.is_success:
        request = f"{response.request.method} {response.request.url}"
        raise response_error(request, response.status_code, response.headers, response.content)


def _decode(response):
    try:
        # An exact sum can exceed 64 bits, which orjson would round.
        is_sum = response.request.url.path.endswith("/aggregate")
        body = response.json() if is_sum else orjson.loads(response.content)
    except ValueError as error:
        raise RequestFailed(f"{response.request.url}: invalid response: {error}") from None
    if session := response.headers.get("Vectron-Session"):
        body["session"] = session
    return body


def _split_lines(rest, chunk):
    """Returns the complete lines' values and the remainder. httpx would also split at U+2028."""
    *lines, rest = (rest + chunk).split(b"\n")
    return list(map(orjson.loads, lines)), rest


class Transport(_Base):
    """For a QdrantClient. Thread-safe. Methods raise RequestFailed, and never retry."""

    def __init__(self, client):
        super().__init__(client, client.http.client._client)

    def send(self, method, path, data, timeout_s):
        """Sends JSON bytes or None. Returns the httpx.Response, whatever its status."""
        options = {"headers": {"Content-Type": "application/json"}, "timeout": timeout_s}
        request = self._build(method, path, data, options)
        with _reported(request):
            return self._api_client.middleware(request, self._http.send)

    def json(self, call):
        with self._open(call) as response:
            response.read()
            return _decode(response)

    def text(self, call):
        return b"".join(self.chunks(call)).decode()

    def chunks(self, call):
        with self._open(call) as response:
            yield from response.iter_bytes()

    def json_lines(self, call):
        rest = b""
        for chunk in self.chunks(call):
            values, rest = _split_lines(rest, chunk)
            yield from values

    @contextlib.contextmanager
    def _open(self, call):
        request = self._request(call, call.file)
        with _reported(request):
            with contextlib.closing(self._api_client.middleware(request, self._start)) as response:
                _check(response)
                yield response

    def _start(self, request):
        response = self._http.send(request, stream=True)
        if not response.is_success:
            response.read()
        return response


async def _read_in_thread(file):
    while chunk := await asyncio.to_thread(file.read, _UPLOAD_CHUNK_BYTES):
        yield chunk


class AsyncTransport(_Base):
    """The same for an AsyncQdrantClient."""

    def __init__(self, client):
        super().__init__(client, client.http.client._async_client)

    async def json(self, call):
        async with self._open(call) as response:
            await response.aread()
            return _decode(response)

    async def text(self, call):
        return b"".join([chunk async for chunk in self.chunks(call)]).decode()

    async def chunks(self, call):
        async with self._open(call) as response:
            async for chunk in response.aiter_bytes():
                yield chunk

    async def json_lines(self, call):
        rest = b""
        async for chunk in self.chunks(call):
            values, rest = _split_lines(rest, chunk)
            for value in values:
                yield value

    @contextlib.asynccontextmanager
    async def _open(self, call):
        request = self._request(call, call.file and _read_in_thread(call.file))
        with _reported(request):
            response = await self._api_client.middleware(request, self._start)
            async with contextlib.aclosing(response):
                _check(response)
                yield response

    async def _start(self, request):
        response = await self._http.send(request, stream=True)
        if not response.is_success:
            await response.aread()
        return response
