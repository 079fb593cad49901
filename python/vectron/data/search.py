"""Searches a collection by text, in the best way that the collection supports.

The defaults come from `bench/run relevance` (docs/adr/0093). console/src/collections/textSearch.ts
builds the same queries.
"""

import dataclasses
import re
import warnings

from vectron.data import text
from vectron.data.errors import ELLIPSIS, TransferError, shorten
from vectron.data.rest import (
    EMBEDDING_TIMEOUT_S,
    QdrantClientRest,
    Retrier,
    allowed_page_size,
    collection_path,
)

MODES = ("hybrid", "dense", "keyword")
_FUSED_COUNT = 100
_RERANKED_COUNT = 20
_PAGE_SIZE = 1000
# These say where a chunk is. They are short, so a word in them already scores higher than one in
# its text.
_FIELD_WEIGHTS = {"path": 0.25, "section": 0.25}
_HIGHLIGHT_LENGTH = 300
_PASSAGE_LENGTH_MAX = 1000  # a whole chunk
_KEY = re.compile(r'(?:^|\.)("[^"]*"|[^.\[]+)')  # in the path of a payload field


@dataclasses.dataclass(frozen=True)
class Hit:
    """A search result.

    Attributes:
        id: The point's id.
        score: Higher is better, unless a dense search alone uses a distance. None without a query.
        source: Where the text is from: "guide.md:12", "book.pdf, page 3", or else "point 7".
        section: The headings around it, or None.
        passage: The part of `text` that best matches the question's words. If there is none, or the
            collection has no text index, it is the first 1,000 characters. To show it with marks
            where the text is cut, use `excerpt`.
        matches: The (begin, end) of those words in `passage`, as in a slice.
        text: The payload's `text`, or else its longest string. Fields with a text index go first.
        payload: The whole payload.
        other_texts: By field, the other texts that were searched by keyword, such as a title.
        tenant: The point's tenant, in a multi-tenant collection.
        vector: If it was asked for, the vector, or a dict with that of each named field.
    """

    id: int | str
    score: float | None
    source: str
    section: str | None
    passage: str
    matches: list[tuple[int, int]]
    text: str
    payload: dict
    other_texts: dict[str, str] = dataclasses.field(default_factory=dict)
    tenant: int | str | None = None
    vector: list | dict | None = None

    def excerpt(self, length_max: int = _PASSAGE_LENGTH_MAX) -> tuple[str, list[tuple[int, int]]]:
        """Returns the text to show for this hit, and the (begin, end) of the matches in it.

        That is all of `text`, or else the `length_max` characters around the passage, with "…" at
        each cut. A line follows for each of `other_texts`, which have the same limit.
        """
        found = max(self.text.find(self.passage), 0)
        length = max(length_max, len(self.passage))
        centered = found - (length - len(self.passage)) // 2
        begin = max(0, min(centered, len(self.text) - length))
        mark = ELLIPSIS if begin else ""
        lines = [mark + shorten(self.text[begin:], length)]
        lines += (f"{name}: {shorten(each, length_max)}" for name, each in self.other_texts.items())
        shift = found - begin + len(mark)
        return "\n".join(lines), [(first + shift, last + shift) for first, last in self.matches]


def search(
    client,
    collection,
    question,
    *,
    limit=10,
    filter=None,
    tenant=None,
    mode="hybrid",
    rerank=None,
    rerank_count=None,
):
    """Returns the Hits that best answer `question`, best first.

    It searches by meaning in each vector field that records its model, and by keyword in each text
    index with scoring, and fuses the results. Without such an index, it takes sparse vector fields
    with the `idf` modifier for BM25. A collection that has only one kind gets only that search.

    Args:
        client: A `QdrantClient` that is connected to Vectron, such as `vectron.open` returns.
        collection: The name of a collection, such as one that `index_folder` has written.
        question: A question or keywords.
        limit: The maximum number of hits.
        filter: A `models.Filter`, or its JSON form as a dict.
        tenant: The tenant to search. The default is all that the client may read.
        mode: "hybrid", or only "dense" or "keyword" search.
        rerank: The name of a reranking model, such as `vectron.DEFAULT_RERANKER` in embedded mode.
            It reads the fields with a text index, or else the payload's `path`, `section` and
            `text`.
        rerank_count: How many of the best hits it reorders. The default is 20, or `limit` if that
            is larger.

    Raises:
        TransferError: An argument is invalid, the collection does not exist or cannot be searched
            by text, or a request failed.
    """
    if hasattr(filter, "model_dump"):
        filter = filter.model_dump(mode="json", by_alias=True, exclude_none=True)
    return Searcher(QdrantClientRest(client, Retrier(window_s=5)), collection).search(
        question,
        limit=limit,
        filter=filter,
        tenant=tenant,
        mode=mode,
        rerank=rerank,
        rerank_count=rerank_count,
    )


def _source(point):
    payload = point.get("payload") or {}
    name = payload.get("path") or payload.get("source") or payload.get("url")
    if not isinstance(name, str):
        return f"point {point['id']}"
    if page := payload.get("page"):
        return f"{name}, page {page}"
    return f"{name}:{payload['line']}" if payload.get("line") else name


def _strings_at(value, keys):
    """Yields the strings at a path of a payload, including those in arrays."""
    if isinstance(value, list):
        for each in value:
            yield from _strings_at(each, keys)
    elif keys and isinstance(value, dict):
        yield from _strings_at(value.get(keys[0]), keys[1:])
    elif not keys and isinstance(value, str):
        yield value


def _indexed_texts(payload, fields):
    """Returns the text of each of `fields` that has one. A field may be a path, such as a[].b."""
    texts = {
        field: "\n".join(_strings_at(payload, [key.strip('"') for key in _KEY.findall(field)]))
        for field in fields
    }
    return {field: content for field, content in texts.items() if content}


def _hit(point, text_fields):
    payload = point.get("payload") or {}
    strings = {key: value for key, value in payload.items() if isinstance(value, str)}
    indexed = _indexed_texts(payload, text_fields)
    # The source and the section are shown as such, and are the text only if there is no other.
    labels = {key: indexed.pop(key) for key in _FIELD_WEIGHTS if key in indexed}
    texts = indexed or labels or strings
    field = "text" if "text" in texts else max(texts, key=lambda k: len(texts[k]), default="")
    content = texts.get(field, "")
    highlight = next((each for each in point.get("highlights", ()) if each["field"] == field), {})
    return Hit(
        id=point["id"],
        score=point.get("score"),
        source=_source(point),
        section=strings.get("section"),
        passage=highlight.get("text", content[:_PASSAGE_LENGTH_MAX]),
        matches=list(map(tuple, highlight.get("matches", ()))),
        text=content,
        payload=payload,
        other_texts={name: each for name, each in indexed.items() if name != field},
        tenant=point.get("shard_key"),
        vector=point.get("vector"),
    )


class Searcher:
    """Searches a collection by the fields that it has now. Methods raise TransferError.

    `warn` is called with a message whenever the server says that a result may be partial.
    """

    def __init__(self, rest, collection, warn=warnings.warn):
        info = rest.collection_info(collection)
        if info is None:
            raise TransferError(f"the collection {collection} does not exist")
        self._rest = rest
        self._name = collection
        self._info = info
        self._warn = warn
        config = info["config"]
        self._strict_mode = config.get("strict_mode_config") or {}
        self._dense_fields = list(config.get("embedding_models", ()))
        self._text_fields = text.scored_fields(info)
        sparse = config["params"].get("sparse_vectors") or {}
        self._bm25_fields = [name for name in sparse if sparse[name].get("modifier") == "idf"]

    @property
    def is_searchable(self):
        return bool(self._dense_fields or self._text_fields or self._bm25_fields)

    def search(
        self,
        question,
        *,
        limit,
        filter=None,
        tenant=None,
        mode="hybrid",
        rerank=None,
        rerank_count=None,
        using=None,
        recall=None,
        with_vectors=False,
    ):
        """The arguments are those of `Collection.search`, as plain dicts and lists."""
        is_vector = isinstance(question, list | tuple | dict)
        if not is_vector and not (isinstance(question, str) and question.strip()):
            raise TransferError("the question must be a text that is not empty, or a vector")
        if is_vector and (rerank or mode == "keyword"):
            raise TransferError("reranking and keyword search need a text, not a vector")
        if mode not in MODES:
            raise TransferError(f"the mode is {mode!r}, but must be one of {', '.join(MODES)}")
        if rerank_count is not None and not rerank:
            raise TransferError("a number of hits to rerank needs a reranking model")
        if rerank_count is None:
            rerank_count = max(limit, allowed_page_size(self._strict_mode, _RERANKED_COUNT))
        queries = [] if mode == "keyword" else self._vector_queries(question, using, recall)
        has_keywords = mode != "dense" and not is_vector
        queries += self._keyword_queries(question) if has_keywords else ()
        request = self._fused(queries, mode, rerank_count if rerank else limit)
        if rerank:
            fields = self._text_fields or list(text.CHUNK_FIELDS)
            query = {"rerank": {"text": question, "model": rerank, "fields": fields}}
            request = {"prefetch": request, "query": query, "limit": limit}
        request |= {"filter": filter, "shard_key": tenant, "with_payload": True}
        request["with_vector"] = with_vectors
        if self._text_fields and has_keywords:
            request["highlight"] = {"length": _HIGHLIGHT_LENGTH}
        path = f"{collection_path(self._name)}/points/query"
        result = self._rest.call(
            "POST", path, request, timeout_s=EMBEDDING_TIMEOUT_S, warn=self._warn
        )
        return [_hit(point, self._text_fields) for point in result["points"]]

    def scroll(self, filter, tenant, limit, with_vectors):
        """Returns a Hit for each point that matches, or for the first `limit` unless that is None."""
        request = {"filter": filter, "shard_key": tenant, "with_vector": with_vectors}
        page_size = allowed_page_size(self._strict_mode, _PAGE_SIZE)
        pages = self._rest.scroll(self._name, request, page_size, limit)
        return [_hit(point, self._text_fields) for page in pages for point in page["points"]]

    def _vector_queries(self, question, using, recall):
        query = {"text": question} if isinstance(question, str) else question
        if using is not None:
            fields = [using]
        elif query is question:
            fields = [text.only_dense_field(self._name, self._info)]
        else:
            fields = self._dense_fields
        params = {} if recall is None else {"params": {"recall": recall}}
        return [{"query": query, "using": name, **params} for name in fields]

    def _fused(self, queries, mode, limit):
        if not queries:
            needs = {"dense": "a vector field with a model", "keyword": "a text index with scoring"}
            missing = needs.get(mode) or " or ".join(needs.values())
            raise TransferError(f"a search by text in the collection {self._name} needs {missing}")
        if len(queries) == 1:
            return queries[0] | {"limit": limit}
        count = max(limit, allowed_page_size(self._strict_mode, _FUSED_COUNT))
        prefetch = [query | {"limit": count} for query in queries]
        return {"prefetch": prefetch, "query": {"fusion": "dbsf"}, "limit": limit}

    def _keyword_queries(self, question):
        if self._text_fields:
            fields = {name: _FIELD_WEIGHTS.get(name, 1) for name in self._text_fields}
            return [{"query": {"text": {"query": question, "fields": fields, "typos": True}}}]
        # This tokenizer also splits Chinese, Japanese and Thai, and is otherwise like the default.
        options = {"tokenizer": "multilingual"}
        query = {"text": question, "model": text.BM25_MODEL, "options": options}
        return [{"query": query, "using": name} for name in self._bm25_fields]
