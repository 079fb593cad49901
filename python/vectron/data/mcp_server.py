"""`vectron mcp`: offers search over the Model Context Protocol, on standard input and output."""

import contextlib
from typing import Annotated

from mcp.server import MCPServer
from mcp.server.mcpserver.exceptions import ToolError
from mcp.types import ToolAnnotations
from pydantic import BaseModel, Field

from vectron.data.errors import TransferError
from vectron.data.search import Searcher

_HIT_COUNT_MAX = 50
_TEXT_LENGTH_MAX = 4000  # A caller's context is limited, and a payload is not.


class Passage(BaseModel):
    source: str = Field(description="The file and the line or page, to cite or to read further")
    section: str | None = Field(description="The headings around the text")
    text: str = Field(description="A long text is cut around the best match, with … at each cut")
    score: float
    warning: str | None = Field(description="Why the search may have missed other passages")


@contextlib.contextmanager
def _reported_to_caller():
    try:
        yield
    except TransferError as error:
        raise ToolError(str(error)) from None


def serve(rest, collections, options):
    """Serves until the input ends. Raises TransferError if a collection cannot be searched.

    Callers can read only `collections`, or if that is empty, all that the credential allows. They
    cannot change `options`, which are keyword arguments of `Searcher.search`, such as the tenant.
    """
    for name in collections:
        if not Searcher(rest, name).is_searchable:
            raise TransferError(f"the collection {name} cannot be searched by text")
    server = MCPServer("vectron", log_level="WARNING")
    tool = server.tool(annotations=ToolAnnotations(read_only_hint=True))

    @tool
    def list_collections() -> list[str]:
        """Lists the collections of documents that can be searched."""
        if collections:
            return collections
        with _reported_to_caller():
            names = sorted(each["name"] for each in rest.call("GET", "/collections")["collections"])
            return [name for name in names if Searcher(rest, name).is_searchable]

    @tool
    def search(
        query: Annotated[str, Field(description="A question, keywords or an identifier")],
        collection: Annotated[str | None, Field(description="Needed if there are several")] = None,
        limit: Annotated[int, Field(ge=1, le=_HIT_COUNT_MAX)] = 5,
    ) -> list[Passage]:
        """Searches documents by meaning and by keyword. Returns the best passages first."""
        if collection is None or (collections and collection not in collections):
            names = list_collections()
            if collection is not None or len(names) != 1:
                raise ToolError(f"`collection` must be one of {names}")
            [collection] = names
        warnings = []
        with _reported_to_caller():
            hits = Searcher(rest, collection, warnings.append).search(query, limit=limit, **options)
        warning = " ".join(warnings) or None
        if warning and not hits:
            raise ToolError(f"nothing was found, but the search was incomplete: {warning}")
        return [
            Passage(
                source=hit.source,
                section=hit.section,
                text=hit.excerpt(_TEXT_LENGTH_MAX)[0],
                score=hit.score,
                warning=warning,
            )
            for hit in hits
        ]

    server.run("stdio")
