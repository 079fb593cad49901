"""Vectron, a distributed vector database, with its server inside the package.

`vectron.open(path)` returns a Qdrant client for a local directory. See docs/guides/embedded.md.
"""

import importlib
import pkgutil
from typing import TYPE_CHECKING

from vectron.errors import EmbeddedError

if TYPE_CHECKING:
    from vectron.client import Client
    from vectron.data import index_folder
    from vectron.data.search import Hit, search

__all__ = [
    "DEFAULT_MODEL",
    "DEFAULT_RERANKER",
    "Client",
    "EmbeddedError",
    "Hit",
    "index_folder",
    "open",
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
    "Client": "vectron.client",
    "index_folder": "vectron.data",
    "Hit": "vectron.data.search",
    "search": "vectron.data.search",
}


def __getattr__(name):
    if name not in _LAZY_MODULES:
        raise AttributeError(f"module 'vectron' has no attribute '{name}'")
    return getattr(importlib.import_module(_LAZY_MODULES[name]), name)


def open(path, *, settings=None, api_key=None, startup_timeout=600, **client_options) -> "Client":
    """Returns a ready QdrantClient for the database in the directory `path`.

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
