"""Vectron, a distributed vector database, with its server inside the package.

`vectron.connect(url)` returns a client for a server or a cluster, and `vectron.open(path)` one for a
local directory. See docs/guides/python.md.
"""

import importlib
import os
import pkgutil
from typing import TYPE_CHECKING

from vectron.errors import EmbeddedError

if TYPE_CHECKING:
    from vectron.client import AsyncClient, Client
    from vectron.collection import AsyncCollection, Collection, Results
    from vectron.data.errors import RequestFailed, TransferError
    from vectron.data.folder import index_folder
    from vectron.data.search import Hit, search

__all__ = [
    "DEFAULT_MODEL",
    "DEFAULT_RERANKER",
    "AsyncClient",
    "AsyncCollection",
    "Client",
    "Collection",
    "EmbeddedError",
    "Hit",
    "RequestFailed",
    "Results",
    "TransferError",
    "connect",
    "connect_async",
    "index_folder",
    "open",
    "open_async",
    "search",
]

# protoc generates the gRPC client as `vectron.v1`, in a directory of the user's choice. This
# package must not hide it.
__path__ = pkgutil.extend_path(__path__, __name__)

# A small English model that the `embed` extra can run.
DEFAULT_MODEL = "Xenova/all-MiniLM-L6-v2"
# A small English reranking model that the `embed` extra can run.
DEFAULT_RERANKER = "cross-encoder/ms-marco-MiniLM-L6-v2"

# These load on first use, so that the `vectron` command does not wait for qdrant_client's import.
_LAZY_MODULES = {
    **dict.fromkeys(("AsyncClient", "Client"), "vectron.client"),
    **dict.fromkeys(("AsyncCollection", "Collection", "Results"), "vectron.collection"),
    **dict.fromkeys(("RequestFailed", "TransferError"), "vectron.data.errors"),
    "index_folder": "vectron.data",
    "Hit": "vectron.data.search",
    "search": "vectron.data.search",
}


def __getattr__(name):
    if name not in _LAZY_MODULES:
        raise AttributeError(f"module 'vectron' has no attribute '{name}'")
    return getattr(importlib.import_module(_LAZY_MODULES[name]), name)


def connect(url=None, *, api_key=None, ca_cert=None, grpc_port=None, **client_options) -> Client:
    """Returns a client for a running server, or for any gateway of a cluster. It sends no request.

    Args:
        url: the REST address. The default is $VECTRON_URL, or else http://localhost:6333.
        api_key: an API key or a JWT. The default is $VECTRON_API_KEY.
        ca_cert: a file with the CA certificates for https. The default is $VECTRON_CA_CERT, or else
            the usual public ones.
        grpc_port: the port through which vectors are loaded in binary. The default is $VECTRON_GRPC
            for $VECTRON_URL, or else 6334 if the URL has the port 6333.
        client_options: passed to QdrantClient, such as timeout=300 (seconds).

    Raises:
        ValueError: the URL is not one of HTTP or HTTPS.
    """
    from vectron.client import Client

    url = os.environ.get("VECTRON_URL", "http://localhost:6333") if url is None else url
    return Client(url=url, api_key=api_key, ca_cert=ca_cert, grpc_port=grpc_port, **client_options)


async def connect_async(url=None, **options) -> AsyncClient:
    """Like `connect`, but returns an asynchronous client."""
    return await _make_async(connect, url, options)


async def open_async(path, **options) -> AsyncClient:
    """Like `open`, but returns an asynchronous client."""
    return await _make_async(open, path, options)


async def _make_async(function, location, options):
    import asyncio

    # Importing the client, loading certificates and starting a server would all block the loop.
    return await asyncio.to_thread(
        lambda: __getattr__("AsyncClient")(function(location, **options))
    )


def open(path, *, settings=None, api_key=None, startup_timeout=600, **client_options) -> Client:
    """Returns a ready client for the database in the directory `path`.

    Creates the directory if it is missing. Starts a server for it, or joins the one that already
    serves it. A server that was started this way exits when its last client is closed, is garbage
    collected or dies.

    Args:
        path: the data directory, as for `vectron serve --data-dir`.
        settings: server settings by flag name, such as {"memory-limit-bytes": "2GiB"}. If the
            server is already running, they must be omitted or equal to its settings.
        api_key: needed only if `vectron serve` serves the directory and requires a key.
            The default is $VECTRON_API_KEY.
        startup_timeout: how many seconds a server may work on recovering its data, or None for no
            limit. A server that stops making progress is reported sooner.
        client_options: passed to QdrantClient, such as prefer_grpc=True.

    Raises:
        EmbeddedError: the server cannot be started or joined. The message says why.
    """
    from vectron.client import Client

    return Client(
        path, settings=settings, api_key=api_key, startup_timeout=startup_timeout, **client_options
    )
