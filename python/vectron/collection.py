"""The common tasks on one collection, each in one call. See `Client.collection`."""

import asyncio
import collections
import concurrent.futures
import contextlib
import functools
import itertools
import numbers
import time
import warnings
from collections.abc import Callable, Coroutine, Iterable, Mapping
from typing import TYPE_CHECKING, Any, Concatenate, Literal

import msgspec
from numpy.typing import ArrayLike

from vectron.data import collection as stored
from vectron.data import derived, duplicates, frame, points, text
from vectron.data.client import GrpcClient
from vectron.data.errors import TransferError
from vectron.data.rest import QdrantClientRest, Retrier, collection_path
from vectron.data.search import Hit, Searcher
from vectron.data.source import split_into_batches
from vectron.transport import Convertible, to_builtin
from vectron.where import restricts, to_filter

if TYPE_CHECKING:
    import pandas

    from vectron.api import Filter

type Distance = Literal["Cosine", "Dot", "Euclid", "Manhattan"]
type Id = int | str

_BATCH_SIZE = 1000
_TEXT_BATCH_SIZE = 64
_REQUESTS_IN_FLIGHT = 4
# Below this size, opening a gRPC connection costs more than JSON does.
_BINARY_BYTES_MIN = 128 << 10
_READ_RETRY_S = 5
_WRITE_RETRY_S = 300  # The server holds writes back while its indexing is behind.
_FIELDS_MAX_AGE_S = 5


class Results(list[Hit]):
    """A list of hits that can also become a table."""

    def to_dicts(self) -> list[dict[str, Any]]:
        """Returns one dict for each hit, as `polars.DataFrame` and `pyarrow.Table.from_pylist` take.

        It has `id`, the payload's fields, and `score`, `tenant` and `vector` if the hit has them. A
        payload field with one of those names gets the prefix `payload.`.
        """
        rows = []
        for hit in self:
            own = {"id": hit.id, "score": hit.score, "tenant": hit.tenant, "vector": hit.vector}
            row = stored.without_nulls(own)
            rows.append(
                row | {f"payload.{k}" if k in row else k: v for k, v in hit.payload.items()}
            )
        return rows

    def to_pandas(self) -> pandas.DataFrame:
        """Returns a data frame with the columns of `to_dicts`."""
        import pandas

        rows = self.to_dicts()
        table = pandas.DataFrame(rows, columns=None if self else ["id", "score"])
        for name in table.select_dtypes(float):
            values = [row.get(name) for row in rows]
            # pandas has made floats of integers with gaps, which rounds the large ones.
            if any(isinstance(value, int) and abs(value) > 1 << 53 for value in values):
                table[name] = pandas.Series(values, dtype=object)
        return table


def _plain(value):
    return msgspec.to_builtins(value, enc_hook=to_builtin)


def _ids(ids):
    return frame.parse_ids(
        [ids] if isinstance(ids, str | numbers.Integral) else frame.as_column(ids)
    )


def _combined(where, filter, ids=None):
    conditions = [to_filter(where)] if where is not None else []
    conditions += [_plain(filter)] if filter is not None else []
    conditions += [{"has_id": _ids(ids)}] if ids is not None else []
    return {"must": conditions} if conditions else None


class Collection:
    """A collection, or one tenant of it, which may not exist yet. Thread-safe.

    Methods retry transient errors. They raise ValueError for an invalid argument, RequestFailed if a
    request fails, and its base class TransferError if the collection is missing or lacks a field.
    Searches can take five seconds to notice a field or an index that was added in another way.
    """

    def __init__(self, client, name, model, distance, tenant):
        if distance not in (None, *stored.METRICS):
            raise ValueError(f"the distance is {distance!r}, but must be in {list(stored.METRICS)}")
        self.name = name
        self._client = client
        self._model = model
        self._distance = distance
        self._tenant = None if tenant is None else points.parse_tenant(tenant)
        self._rest = QdrantClientRest(client, Retrier(_READ_RETRY_S))
        self._searcher = None  # with the time at which it read the collection's fields
        self._can_use_grpc = True

    def add(
        self,
        rows: Any = None,
        *,
        ids: str | Iterable[Id] | None = None,
        texts: str | Iterable[str | None] | None = None,
        vectors: str | ArrayLike | Mapping[str, Any] | None = None,
    ) -> list[Id]:
        """Stores one point for each row, and replaces those with the same ids.

        It creates the collection if that is missing. `ids`, `texts` and `vectors` each are the name
        of a column, or have one value for each row. All other columns become payload fields, in
        which NaN is null. Vectors are sent in binary over gRPC, unless they are few or the rows also
        have texts to embed.

        The rows are sent in batches, so an error can leave some of them stored. If they have ids,
        it is safe to repeat the call.

        Args:
            rows: A data frame of pandas or polars, an Arrow table, or a list of dicts. A named
                index of pandas counts as a column. Data frames need pyarrow.
            ids: Distinct unsigned integers or strings. The default is the column `id`, or else
                random UUIDs.
            texts: The default is the column `text`. They are stored in the payload, and embedded
                by the collection's model in the rows that have no vector. If the first rows have
                none, the server derives all vectors from now on, also when a text is edited. They
                get a text index if the collection is new or this argument is given.
            vectors: Of the shape (rows, dimension), rounded to float32. A row can also have None, a
                matrix, or {"indices", "values"}. A dict gives them for each named vector field. The
                default is the columns that are named like such fields, or else the column `vector`
                or `embedding`.

        Returns:
            The ids, in the order of the rows.
        """
        info = self._rest.collection_info(self.name)
        data = frame.Frame(rows, ids, texts, vectors, text.vector_fields(info) if info else ())
        if not data.ids:
            return []
        needs_index = data.text is not None and (info is None or texts is not None)
        info = info or self._create(data)
        self._require_same_settings(info)
        default_field = text.only_dense_field(self.name, info) if None in data.vectors else None
        has_bm25 = text.has_bm25(info["config"])
        if needs_index and not has_bm25:
            self._rest.create_indexes(self.name, text.missing_index(self.name, info, data.text))
        models = info["config"].get("embedding_models", {}) | text.models(None, has_bm25)
        sources = derived.sources(info)
        models = {k: v for k, v in models.items() if data.text is not None and k not in sources}
        if texts is not None and sources and not models:
            if not any(text.payload_path(data.text) in each for each in sources.values()):
                raise ValueError(f"{self.name} derives no vector from the field '{data.text}'")
        if vectors is None and text.vector_fields(info) and not (data.vectors or models or sources):
            raise ValueError(
                f"{self.name} has vectors, but the rows have none, and no text for a model. Name "
                "their column with vectors=, or pass vectors={} to store points without any"
            )
        is_embedding = sources or models.keys() - {default_field, *data.vectors}
        size = _TEXT_BATCH_SIZE if is_embedding else _BATCH_SIZE
        limits = info["config"].get("strict_mode_config") or {}
        size = min(size, limits.get("enabled") and limits.get("upsert_max_batchsize") or size)
        self._searcher = None
        rows = data.points(default_field, models, self._tenant)
        batches = (batch.rows for batch in split_into_batches(self.name, rows, size, 0, 0))
        self._write(batches, len(data.ids))
        return data.ids

    def search(
        self,
        query: str | ArrayLike | Mapping[str, Any],
        *,
        limit: int = 10,
        where: Mapping[str, Any] | None = None,
        filter: Filter | Convertible | None = None,
        using: str | None = None,
        recall: float | None = None,
        with_vectors: bool = False,
        mode: Literal["hybrid", "dense", "keyword"] = "hybrid",
        rerank: str | None = None,
        rerank_count: int | None = None,
    ) -> Results:
        """Returns the points that best match `query`, best first. `api.query_points` has more options.

        Args:
            query: A vector, or a text, which is searched by meaning and by keyword.
            limit: The maximum number of hits.
            where: A condition on the payload, such as {"genre": "poetry", "year": {"$lt": 2000}}.
                The operators are $eq, $ne, $lt, $lte, $gt, $gte, $in, $nin, $and and $or.
            filter: A filter in the syntax of the API, which must match too.
            using: The vector field to search. A vector needs it if there are several dense ones.
            recall: The fraction of the true nearest neighbors to aim for, such as 0.99.
            with_vectors: Whether to return the stored vectors.
            mode, rerank, rerank_count: For a text, as in `vectron.search`.
        """
        hits = self._current_searcher().search(
            _plain(query),
            limit=limit,
            filter=_combined(where, filter),
            tenant=self._tenant,
            using=using,
            recall=recall,
            with_vectors=with_vectors,
            mode=mode,
            rerank=rerank,
            rerank_count=rerank_count,
        )
        return Results(hits)

    def get(
        self,
        ids: Iterable[Id] | None = None,
        *,
        where: Mapping[str, Any] | None = None,
        filter: Filter | Convertible | None = None,
        limit: int | None = None,
        with_vectors: bool = False,
    ) -> Results:
        """Returns all points that match the arguments, or the first `limit`, in the order of their ids."""
        searcher = self._current_searcher()
        return Results(
            searcher.scroll(_combined(where, filter, ids), self._tenant, limit, with_vectors)
        )

    def count(
        self,
        *,
        where: Mapping[str, Any] | None = None,
        filter: Filter | Convertible | None = None,
    ) -> int:
        """Returns the exact number of points that match."""
        return self._post("count", {"filter": _combined(where, filter)})["count"]

    def delete(
        self,
        ids: Iterable[Id] | None = None,
        *,
        where: Mapping[str, Any] | None = None,
        filter: Filter | Convertible | None = None,
    ) -> None:
        """Deletes the points that match all arguments. At least one must restrict them."""
        if restricts(_combined(where, filter) or {}):
            self._post("delete", {"filter": _combined(where, filter, ids)})
        elif ids is None:
            raise ValueError("name the points to delete, or call the client's delete_collection")
        else:
            ids = _ids(ids)
            for start in range(0, len(ids), _BATCH_SIZE):
                self._post("delete", {"points": ids[start : start + _BATCH_SIZE]})

    def duplicates(
        self,
        threshold: float,
        *,
        where: Mapping[str, Any] | None = None,
        filter: Filter | Convertible | None = None,
        using: str | None = None,
    ) -> list[list[Id]]:
        """Returns the ids in each group of near-duplicates, the largest group first.

        Two points are in one group if a chain of near pairs links them. No pair is missed. The
        vectors are read into a temporary file and compared in this process, in a time that grows
        with the square of their number. A terminal shows the progress.

        Args:
            threshold: The lowest similarity of a near pair, such as 0.95. For the Euclidean and
                Manhattan distances, it is the largest distance.
            where, filter: As in `search`.
            using: The dense vector field, if there are several.
        """
        rest = QdrantClientRest(self._client, Retrier(_WRITE_RETRY_S))
        return duplicates.find_in_collection(
            rest, self.name, threshold, using, _combined(where, filter), self._tenant
        )

    def _post(self, route, body):
        path = f"{collection_path(self.name)}/points/{route}"
        return self._rest.call("POST", path, body | {"shard_key": self._tenant})

    def _current_searcher(self):
        """Reading the fields asks every shard, so it is not repeated for each search."""
        known = self._searcher
        if known is None or time.monotonic() - known[1] > _FIELDS_MAX_AGE_S:
            known = self._searcher = Searcher(self._rest, self.name), time.monotonic()
        return known[0]

    def _create(self, data):
        """Creates a collection that can hold the Frame `data`, and returns its description."""
        if not data.vectors and data.text is None:
            raise ValueError(
                "the rows have no column `text`, `vector` or `embedding`. Name one with texts= or "
                "vectors="
            )
        distance = {"distance": self._distance or "Cosine"}
        dense, sparse = {text.DENSE: distance | {"model": self._model}} if self._model else {}, {}
        if self._model and data.text is not None and not {None, text.DENSE} & data.vectors.keys():
            dense[text.DENSE]["source"] = text.payload_path(data.text)
        for field in data.vectors:
            vector = data.first_vector(field)
            kind, size = points.vector_shape(vector)
            name = field if field is not None else text.DENSE if self._model else ""
            if size:
                dense[name] = dense.get(name, distance) | {"size": size}
                if kind == "VECTOR_KIND_MULTI":
                    dense[name]["multivector_config"] = {"comparator": "max_sim"}
            elif field:
                sparse[field] = {}
            else:
                raise ValueError('sparse vectors need a name, as in vectors={"words": ...}')
        settings = {"vectors": dense, "sparse_vectors": sparse}
        settings["sharding_method"] = "custom" if self._tenant else None
        self._rest.create_collection(self.name, settings)
        return self._rest.call("GET", collection_path(self.name))

    def _require_same_settings(self, info):
        models = info["config"].get("embedding_models", {}).values()
        distances = [each["distance"] for each in text.dense_fields(info).values()]
        for setting, given, actual in (
            ("model", self._model, models),
            ("distance", distances and self._distance, distances),
        ):
            if given and given.lower() not in map(str.lower, actual):
                found = ", ".join(actual) or "none"
                raise TransferError(f"the {setting} of {self.name} is {found}, not {given}")

    def _write(self, batches, row_count):
        first = next(batches)
        vectors = (each for point in first for each in point.vectors.values())
        vector_bytes = sum(map(points.float_bytes, vectors)) * row_count / len(first)
        retrier = Retrier(_WRITE_RETRY_S)
        rest = QdrantClientRest(self._client, retrier)
        with contextlib.ExitStack() as cleanup:
            # On an error, the requests in flight are cancelled before the pool waits for them.
            pool = cleanup.enter_context(concurrent.futures.ThreadPoolExecutor(_REQUESTS_IN_FLIGHT))
            cleanup.callback(retrier.cancel)
            grpc = self._connect_grpc(retrier) if vector_bytes >= _BINARY_BYTES_MIN else None
            if grpc:
                cleanup.callback(grpc.close)
            target, pending = stored.Collection(rest, grpc, self.name), collections.deque()
            for batch in itertools.chain([first], batches):
                if len(pending) == _REQUESTS_IN_FLIGHT:
                    pending.popleft().result()
                pending.append(pool.submit(target.upsert, batch))
            for future in pending:
                future.result()

    def _connect_grpc(self, retrier):
        """Returns a GrpcClient, or None after a warning. No channel outlives a call, or a fork."""
        if not self._can_use_grpc:
            return None
        address, endpoint = self._client.grpc_address, self._client.endpoint
        try:
            if address is None:
                raise TransferError("the gRPC port is not known")
            # This fails if the port belongs to another server, or needs another credential.
            with contextlib.closing(GrpcClient(address, endpoint, Retrier(_READ_RETRY_S))) as probe:
                probe.call("GetCollection", name=self.name)
            return GrpcClient(address, endpoint, retrier)
        except TransferError as error:
            self._can_use_grpc = False
            advice = "Pass the server's grpc_port to vectron.connect."
            warnings.warn(
                f"sending vectors as JSON, which is slower: {error}. {advice}", stacklevel=4
            )
            return None


def _in_thread[**Arguments, Result](
    method: Callable[Concatenate[Collection, Arguments], Result],
) -> Callable[Concatenate[AsyncCollection, Arguments], Coroutine[Any, Any, Result]]:
    @functools.wraps(method)
    async def run(self, *args, **kwargs):
        return await asyncio.to_thread(method, self._blocking, *args, **kwargs)

    return run


class AsyncCollection:
    """A Collection whose methods are coroutines.

    They run in the event loop's default executor, because converting rows would block the loop.
    Cancelling one does not stop its requests.
    """

    def __init__(self, blocking: Collection):
        self.name = blocking.name
        self._blocking = blocking

    add = _in_thread(Collection.add)
    search = _in_thread(Collection.search)
    get = _in_thread(Collection.get)
    count = _in_thread(Collection.count)
    delete = _in_thread(Collection.delete)
    duplicates = _in_thread(Collection.duplicates)
