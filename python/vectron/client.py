"""The Qdrant client that `vectron.open` returns."""

import functools

import httpx
from qdrant_client import QdrantClient
from qdrant_client.http.exceptions import ResponseHandlingException

from vectron import embedded

_CONNECTION_OPTIONS = {"settings", "api_key", "startup_timeout"}
_DEFAULT_OPTIONS = {
    "cloud_inference": True,  # Sends text to the server instead of embedding it in this process.
    "check_compatibility": False,
    "timeout": embedded.MODEL_TIMEOUT_S,
    "trust_env": False,  # A proxy from the environment must not get the data or the key.
    "verify": False,  # The connection has no TLS, and loading the CA certificates is slow.
}


def _send_after_restart(connection, request, send):
    """Sends a REST request. If a restarting server does not take it, waits and sends it again."""
    try:
        response = send(request)
        if response.status_code != 503 or b'"STARTING"' not in response.content:
            return response
    except ResponseHandlingException as error:
        if not isinstance(error.source, httpx.ConnectError):
            raise
    connection.wait_ready()
    return send(request)


class Client(QdrantClient):
    """A QdrantClient that keeps the server of a local directory running. See `vectron.open`.

    It is thread-safe and works as a context manager. It can be pickled: the copy opens the same
    directory. A forked child can use an inherited client, unless that client uses gRPC.

    Attributes:
        url, grpc_address, api_key, embeddings_url: for other clients; see `embedded.Connection`.
    """

    def __init__(self, path, **options):
        own = {key: options.pop(key) for key in _CONNECTION_OPTIONS & options.keys()}
        self._connection = connection = embedded.connect(path, **own)
        self._reopen = functools.partial(type(self), connection.path, **own, **options)
        self.url = connection.url
        self.grpc_address = connection.grpc_address
        self.api_key = connection.api_key
        options = _DEFAULT_OPTIONS | options
        if options.get("prefer_grpc"):
            grpc_options = options.get("grpc_options") or {}
            options["grpc_options"] = {"grpc.enable_http_proxy": 0} | grpc_options
        if self.api_key:
            # With api_key=, QdrantClient would warn that the loopback connection lacks TLS.
            options["headers"] = (options.get("headers") or {}) | {"api-key": self.api_key}
        try:
            grpc_port = int(self.grpc_address.rpartition(":")[2])
            super().__init__(url=self.url, grpc_port=grpc_port, **options)
        except BaseException:
            connection.close()
            raise
        self.http.client.add_middleware(functools.partial(_send_after_restart, connection))

    @property
    def embeddings_url(self):
        return self._connection.embeddings_url

    def close(self, *args, **kwargs):
        """Closes the client. If it is the server's last client, waits until the server exits."""
        super().close(*args, **kwargs)
        if hasattr(self, "_connection"):  # __del__ calls this even if __init__ has failed.
            self._connection.close()

    def __enter__(self):
        return self

    def __exit__(self, *exception):
        self.close()

    def __reduce__(self):
        return self._reopen, ()
