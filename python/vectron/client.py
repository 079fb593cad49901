"""The clients that `vectron.connect` and `vectron.open` return, and their asynchronous forms."""

import asyncio
import contextlib
import functools
import os
import pathlib
import ssl
import urllib.parse
import warnings
from typing import TYPE_CHECKING, Self

import httpx
import orjson
from qdrant_client import AsyncQdrantClient, QdrantClient
from qdrant_client.http.exceptions import ResponseHandlingException

from vectron import backups
from vectron.collection import AsyncCollection, Collection, Distance
from vectron.data.rest import TIMEOUT_S, Endpoint, default_grpc_address
from vectron.errors import EmbeddedError
from vectron.transport import OWN_REQUEST, TIMEOUT_MARGIN_S, AsyncTransport, Transport

if TYPE_CHECKING:
    from vectron.api import Api, AsyncApi

_CONNECTION_OPTIONS = {"settings", "api_key", "startup_timeout"}
_DEFAULT_OPTIONS = {
    "cloud_inference": True,  # Sends text to the server instead of embedding it in this process.
    "check_compatibility": False,
    "timeout": TIMEOUT_S + TIMEOUT_MARGIN_S,
    "port": None,  # A URL without a port means that of its scheme.
}
_LOOPBACK_HOSTS = ("localhost", "127.0.0.1", "::1")


def _is_starting(response):
    return response.status_code == 503 and b'"STARTING"' in response.content


def _raise_unless_refused(error):
    if not isinstance(getattr(error, "source", error), httpx.ConnectError):
        raise error


def _send_after_restart(connection, request, send):
    """Sends a REST request. If a restarting server does not take it, waits and sends it again."""
    try:
        if not _is_starting(response := send(request)):
            return response
    except (ResponseHandlingException, httpx.ConnectError) as error:
        _raise_unless_refused(error)
    connection.wait_ready()
    return send(request)


async def _send_after_restart_async(connection, request, send):
    try:
        if not _is_starting(response := await send(request)):
            return response
    except (ResponseHandlingException, httpx.ConnectError) as error:
        _raise_unless_refused(error)
    await asyncio.to_thread(connection.wait_ready)
    return await send(request)


def _warn_of_partial_answer(request, response):
    """Qdrant's models have no place for a response's warnings, so they become Python warnings."""
    if OWN_REQUEST not in request.extensions and b'"warnings":[{"code":' in response.content:
        with contextlib.suppress(orjson.JSONDecodeError):
            for each in orjson.loads(response.content).get("warnings", ()):
                warnings.warn(f"{each['code']}: {each['message']}", stacklevel=2)
    return response


async def _warn_of_partial_answer_async(request, send):
    return _warn_of_partial_answer(request, await send(request))


class Client(QdrantClient):
    """A QdrantClient that also has Vectron's own features. See `vectron.connect` and `vectron.open`.

    It is thread-safe and works as a context manager. It can be pickled: the copy connects to the
    same server or opens the same directory. A forked child can use an inherited client, unless that
    client has `prefer_grpc`.

    Attributes:
        url: The REST address.
        grpc_address: "HOST:PORT" of both gRPC APIs, or None if it is not known.
        api_key: The key for both, or None.
        endpoint: The URL with its key and CA certificates.
    """

    _connection = None  # for a local directory

    def __init__(self, path=None, *, url=None, **options):
        if (path is None) == (url is None):
            raise TypeError("a client needs either a directory or a URL")
        given = dict(options)
        defaults = self._open(path, options) if url is None else self._locate(url, options)
        self._reopen = functools.partial(
            type(self), self._connection and self._connection.path, url=url, **given
        )
        self._options = _DEFAULT_OPTIONS | defaults | options
        try:
            super().__init__(**self._qdrant_options())
        except BaseException:
            self.close()
            raise
        self.http.client.add_middleware(
            lambda request, send: _warn_of_partial_answer(request, send(request))
        )
        if self._connection:
            self.http.client.add_middleware(
                functools.partial(_send_after_restart, self._connection)
            )

    @property
    def api(self) -> Api:
        """Every route of the REST API, with all of its options."""
        from vectron.api import Api

        return Api(Transport(self))

    def collection(
        self,
        name: str,
        *,
        model: str | None = None,
        distance: Distance | None = None,
        tenant: str | int | None = None,
    ) -> Collection:
        """Returns the collection `name`, without a request. Its first `add` creates it if needed.

        For other settings, such as an index or an expiry rule, call `api.create_collection` first.

        Args:
            name: The name of a collection or an alias.
            model: The model that embeds its texts, as the server names it. An existing collection
                knows its model. A new one without a model finds texts only by keyword.
            distance: The metric of a new collection. The default is "Cosine".
            tenant: The tenant to read and write. A new collection then is multi-tenant.
        """
        return Collection(self, name, model, distance, tenant)

    def backup(
        self,
        location: str | os.PathLike,
        name: str | None = None,
        *,
        key_file: str | os.PathLike | None = None,
        keep: int | None = None,
    ) -> str:
        """Backs up all collections while they stay in use, and returns the backup's name.

        Args:
            location: For `vectron.open`, a directory or an s3:// URL. For `vectron.connect`, the
                name of one of the server's targets. Backups in one location share unchanged files.
            name: The default is made from the time.
            key_file: A file with the key that encrypts the backup. Only for `vectron.open`.
            keep: If given, deletes all but this many of the backups that were made with `keep`.

        Raises:
            RequestFailed: The backup failed.
        """
        is_local = self._connection is not None
        target = backups.target_of(location, key_file, is_local)
        label = None if keep is None else "python"
        return backups.create(self.api, target, is_local, name=name, label=label, keep=keep)

    def restore(
        self,
        location: str | os.PathLike,
        name: str | None = None,
        *,
        key_file: str | os.PathLike | None = None,
        collection: str | None = None,
        replace: bool = False,
    ) -> list[str]:
        """Restores a backup, and returns the names of the restored collections.

        Args:
            location: As for `backup`.
            name: The default is the newest backup.
            key_file: As for `backup`.
            collection: The name or alias of the only collection to restore.
            replace: Whether to replace collections that exist, instead of failing.

        Raises:
            RequestFailed: The restore failed. No collection is left partly restored.
        """
        target = backups.target_of(location, key_file, is_local=self._connection is not None)
        return backups.restore(self.api, target, name, collection=collection, replace=replace)

    @property
    def embeddings_url(self) -> str:
        """The base URL of the local models' OpenAI-compatible API. Raises EmbeddedError if none."""
        if self._connection is None:
            raise EmbeddedError(
                "only `vectron.open` has local models: run `vectron serve-embeddings`"
            )
        return self._connection.embeddings_url

    def close(self, *args, **kwargs) -> None:
        """Closes the client. If it is an embedded server's last one, waits until the server exits."""
        super().close(*args, **kwargs)
        if self._connection:
            self._connection.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception):
        self.close()

    def __reduce__(self):
        return self._reopen, ()

    def _open(self, path, options):
        """Starts or joins a directory's server. Takes its own options, and returns the defaults."""
        from vectron import embedded  # It works only on Linux.

        own = {key: options.pop(key) for key in _CONNECTION_OPTIONS & options.keys()}
        self._connection = connection = embedded.connect(path, **own)
        self.url, self.grpc_address = connection.url, connection.grpc_address
        self.api_key = connection.api_key
        self.endpoint = Endpoint(self.url, self.api_key)
        return {
            "timeout": embedded.MODEL_TIMEOUT_S,
            "trust_env": False,  # A proxy from the environment must not get the data or the key.
            "verify": False,  # The connection has no TLS, and loading the CA certificates is slow.
        }

    def _locate(self, url, options):
        """The same for a server that runs elsewhere."""
        parts = urllib.parse.urlsplit(url)
        if parts.scheme not in ("http", "https") or not parts.hostname:
            raise ValueError(
                f"the URL is {url!r}, but must be like http://localhost:6333. For a local "
                "directory, use vectron.open"
            )
        self.url = url.rstrip("/")
        self.api_key = options.pop("api_key", None) or os.environ.get("VECTRON_API_KEY")
        ca_cert = options.pop("ca_cert", None)
        if parts.scheme == "https":
            ca_cert = ca_cert or os.environ.get("VECTRON_CA_CERT") or None
        self.endpoint = Endpoint(self.url, self.api_key, ca_cert and pathlib.Path(ca_cert))
        self.grpc_address = default_grpc_address(url, options.pop("grpc_port", None))
        if parts.scheme == "http":
            if ca_cert:
                raise ValueError(f"a CA certificate was given, but {url} does not use https")
            return {"trust_env": parts.hostname not in _LOOPBACK_HOSTS}
        return {"verify": ssl.create_default_context(cafile=ca_cert)} if ca_cert else {}

    def _qdrant_options(self):
        options = self._options | {"url": self.url}
        grpc_options = {} if options.get("trust_env", True) else {"grpc.enable_http_proxy": 0}
        if self.endpoint.ca_cert:
            grpc_options["root_certificates"] = self.endpoint.ca_cert.read_bytes()
        if options.get("prefer_grpc"):
            options["grpc_options"] = grpc_options | (options.get("grpc_options") or {})
        if self.grpc_address:
            options["grpc_port"] = int(self.grpc_address.rpartition(":")[2])
        if self._connection or urllib.parse.urlsplit(self.url).hostname in _LOOPBACK_HOSTS:
            # With api_key=, QdrantClient would warn that the loopback connection lacks TLS.
            key = {"api-key": self.api_key} if self.api_key else {}
            return options | {"headers": (options.get("headers") or {}) | key}
        return options | {"api_key": self.api_key}


class AsyncClient(AsyncQdrantClient):
    """The same as an AsyncQdrantClient. See `vectron.connect_async` and `vectron.open_async`.

    Attributes:
        blocking: The Client that it was made from, and that it closes. Frameworks often take both.
    """

    def __init__(self, blocking: Client):
        self.blocking = blocking
        super().__init__(**blocking._qdrant_options())
        self.http.client.add_middleware(_warn_of_partial_answer_async)
        if connection := blocking._connection:
            self.http.client.add_middleware(
                functools.partial(_send_after_restart_async, connection)
            )

    @property
    def api(self) -> AsyncApi:
        """Every route of the REST API, with all of its options."""
        from vectron.api import AsyncApi

        return AsyncApi(AsyncTransport(self))

    def collection(
        self,
        name: str,
        *,
        model: str | None = None,
        distance: Distance | None = None,
        tenant: str | int | None = None,
    ) -> AsyncCollection:
        """See `Client.collection`."""
        return AsyncCollection(Collection(self.blocking, name, model, distance, tenant))

    async def backup(self, location: str | os.PathLike, name: str | None = None, **options) -> str:
        """See `Client.backup`."""
        return await asyncio.to_thread(self.blocking.backup, location, name, **options)

    async def restore(
        self, location: str | os.PathLike, name: str | None = None, **options
    ) -> list[str]:
        """See `Client.restore`."""
        return await asyncio.to_thread(self.blocking.restore, location, name, **options)

    async def close(self, *args, **kwargs) -> None:
        await super().close(*args, **kwargs)
        await asyncio.to_thread(self.blocking.close)

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception):
        await self.close()
