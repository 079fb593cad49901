"""REST clients for Vectron and Qdrant that retry transient errors."""

import abc
import dataclasses
import os
import pathlib
import random
import ssl
import threading
import time
import urllib.parse

import msgspec
import urllib3

from vectron.data.errors import RequestFailed, print_status, shorten

TIMEOUT_S = 60
# The timeout of requests that wait for an embedding model, which may have to be downloaded first.
EMBEDDING_TIMEOUT_S = 900


@dataclasses.dataclass(frozen=True)
class Endpoint:
    url: str
    api_key: str | None = dataclasses.field(default=None, repr=False)
    ca_cert: pathlib.Path | None = None  # replaces the default root certificates

    @property
    def uses_tls(self):
        return urllib.parse.urlsplit(self.url).scheme == "https"


class Retrier:
    """Repeats a request with exponential backoff for up to `window_s`. Thread-safe."""

    def __init__(self, window_s):
        self._window_s = window_s
        self._cancelled = threading.Event()

    def cancel(self):
        """Makes all current and future requests fail at their next error."""
        self._cancelled.set()

    def run(self, attempt):
        started = time.monotonic()
        backoff_s, reported = 0.02, False
        while True:
            try:
                return attempt()
            except RequestFailed as error:
                elapsed_s = time.monotonic() - started
                if not error.transient or elapsed_s >= self._window_s:
                    raise
                if elapsed_s > 5 and not reported:
                    print_status(f"retrying for up to {self._window_s:g} s: {error}")
                    reported = True
                delay_s = max(error.retry_after_s, backoff_s * random.uniform(0.5, 1))
                if self._cancelled.wait(min(delay_s, self._window_s - elapsed_s)):
                    raise
                backoff_s = min(2 * backoff_s, 2)


def collection_path(name):
    return "/collections/" + urllib.parse.quote(name, safe="")


def allowed_page_size(strict_mode, requested):
    """Returns the page size `requested`, capped by strict mode's max_query_limit."""
    limit = strict_mode.get("enabled") and strict_mode.get("max_query_limit")
    return min(requested, limit or requested)


def default_grpc_address(url, port=None):
    """Returns "HOST:PORT" for the server whose REST address is `url`, or None if it is unknown."""
    parts = urllib.parse.urlsplit(url)
    if port is None and url.rstrip("/") == os.environ.get("VECTRON_URL", "").rstrip("/"):
        if address := os.environ.get("VECTRON_GRPC"):
            return address
    # If REST is not on its default port, port 6334 may belong to another server on the same host.
    if port is None and parts.port != 6333:
        return None
    host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
    return f"{host}:{port or 6334}"


def response_error(request, code, headers, body):
    """Returns the RequestFailed for an error response. `request` is the method and the URL."""
    try:
        response = msgspec.json.decode(body)
        message, reason = response["status"]["error"], response["status"].get("reason")
    except msgspec.MsgspecError, KeyError, TypeError:
        message, reason, response = shorten(body.decode(errors="replace"), 200), None, None
    retry_after = headers.get("Retry-After", "")
    return RequestFailed(
        f"{request}: status {code}: {message}",
        reason,
        transient=code in (408, 429, 502, 503, 504),
        retry_after_s=int(retry_after) if retry_after.isdecimal() else 0,
        response=response,
    )


class Rest(abc.ABC):
    """Sends idempotent requests. Subclasses provide the transport."""

    def __init__(self, url, retrier):
        self.url = url.rstrip("/")
        self._retrier = retrier

    def call(self, method, path, body=None, result_type=object, timeout_s=TIMEOUT_S, warn=None):
        """Returns the response's `result` decoded as `result_type`, or raises RequestFailed.

        `warn` gets the message of each of the response's warnings.
        """
        request = None if body is None else msgspec.json.encode(body)
        data = self._retrier.run(lambda: self._attempt(method, path, request, timeout_s))
        try:
            members = msgspec.json.decode(data, type=dict[str, msgspec.Raw])
            for each in msgspec.json.decode(members.get("warnings", b"[]")) if warn else ():
                warn(each["message"])
            return msgspec.json.decode(members["result"], type=result_type)
        except (msgspec.MsgspecError, KeyError) as error:
            raise RequestFailed(f"{method} {self.url}{path}: invalid response: {error}") from None

    def collection_info(self, name):
        """Returns the description of a Vectron collection, or None if it does not exist."""
        try:
            return self.call("GET", collection_path(name))
        except RequestFailed as error:
            if error.reason == "COLLECTION_NOT_FOUND":
                return None
            raise

    def scroll(self, name, request, page_size, limit=None, page_type=dict):
        """Yields the pages of a scroll, up to `limit` points. `page_type` is a dict or TypedDict.

        All pages are from one collection, even if `name` is an alias that moves meanwhile.
        """
        path, is_resolved = f"{collection_path(name)}/points/scroll", False
        while size := page_size if limit is None else min(page_size, limit):
            page = self.call("POST", path, request | {"limit": size}, page_type)
            offset = page["next_page_offset"]
            if offset is not None and size != limit and not is_resolved:
                # Most scrolls have one page, and so need no request for the aliases.
                is_resolved = True
                aliases = self.call("GET", "/aliases")["aliases"]
                if owners := [a["collection_name"] for a in aliases if a["alias_name"] == name]:
                    path = f"{collection_path(owners[0])}/points/scroll"
                    continue
            yield page
            if offset is None:
                return
            request = request | {"offset": offset}
            limit = limit and limit - len(page["points"])

    def create_collection(self, name, settings):
        """Creates the collection, unless an earlier attempt or another client has done so."""
        try:
            self.call("PUT", collection_path(name), settings, timeout_s=EMBEDDING_TIMEOUT_S)
        except RequestFailed as error:
            if error.reason != "COLLECTION_EXISTS":
                raise

    def create_indexes(self, name, schemas):
        """Creates or replaces payload indexes. `schemas` has the `field_schema` of each field."""
        for field, schema in schemas.items():
            body = {"field_name": field, "field_schema": schema}
            self.call("PUT", f"{collection_path(name)}/index?wait=true", body)

    @abc.abstractmethod
    def _send(self, method, path, data, timeout_s):
        """Returns the response's status, headers and body. Raises RequestFailed without one."""

    def _attempt(self, method, path, data, timeout_s):
        code, headers, body = self._send(method, path, data, timeout_s)
        if code == 200:
            return body
        raise response_error(f"{method} {self.url}{path}", code, headers, body)


class RestClient(Rest):
    """Connects to an Endpoint. Thread-safe."""

    def __init__(self, endpoint, retrier):
        super().__init__(endpoint.url, retrier)
        headers = {"Content-Type": "application/json"}
        if endpoint.api_key:
            headers["api-key"] = endpoint.api_key
        tls = ssl.create_default_context(cafile=endpoint.ca_cert) if endpoint.uses_tls else None
        # retries=False also disables redirects, which could send the key to another host.
        self._pool = urllib3.PoolManager(
            headers=headers, ssl_context=tls, retries=False, maxsize=64
        )

    def _send(self, method, path, data, timeout_s):
        try:
            response = self._pool.request(method, self.url + path, body=data, timeout=timeout_s)
        except urllib3.exceptions.HTTPError as error:
            untrusted = any(isinstance(cause, ssl.SSLCertVerificationError) for cause in error.args)
            message = f"{method} {self.url}{path}: {error}"
            raise RequestFailed(message, transient=not untrusted) from None
        return response.status, response.headers, response.data


class QdrantClientRest(Rest):
    """Uses the connection and credentials of a qdrant_client.QdrantClient."""

    def __init__(self, client, retrier):
        from vectron.transport import Transport  # The commands start faster without its imports.

        self._transport = Transport(client)
        super().__init__(self._transport.url, retrier)

    def _send(self, method, path, data, timeout_s):
        response = self._transport.send(method, path, data, timeout_s)
        return response.status_code, response.headers, response.content
