"""The chunks of documents in a collection.

Each distinct chunk of a file is one point. Its id is a hash of its source, its path and a digest of
the text that was embedded. So the id proves that a point is a chunk, and the digest finds a vector
that need not be computed again.
"""

import hashlib
import itertools
import json
import uuid
from typing import NamedTuple

from vectron.data import derived, text
from vectron.data.errors import INVALID_REQUEST, RequestFailed, TransferError, print_status
from vectron.data.rest import EMBEDDING_TIMEOUT_S, allowed_page_size, collection_path

# The payload fields that say where a chunk is in its file. They can change without its id.
POSITION_FIELDS = ("chunk", "line", "page", "section", "metadata")
_IDENTITY_FIELDS = ("source", "path", "digest")
_PAGE_SIZE = 1000
_OPERATION_COUNT_MAX = 64
_ID_NAMESPACE = uuid.UUID("6f1d0c0e-5a0b-4c56-9d0e-7b3f2a81c4d9")


class NewChunk(NamedTuple):
    payload: dict
    indexed_text: str


def chunk_id(payload):
    identity = [payload.get(key) for key in _IDENTITY_FIELDS]
    return str(uuid.uuid5(_ID_NAMESPACE, json.dumps(identity)))


def with_metadata(payload, stored=None):
    """Adds the object `metadata`, which is the only place where LangChain looks for a text's origin.

    Members that others have added to it in the payload `stored` are kept.
    """
    known = (stored or {}).get("metadata")
    own = {"source": payload["path"]} | {key: payload[key] for key in ("line", "page", "section")}
    members = (known if isinstance(known, dict) else {}) | own
    kept = {key: value for key, value in members.items() if value is not None or key not in own}
    return payload | {"metadata": kept}


def batched(items, size):
    iterator = iter(items)
    while batch := list(itertools.islice(iterator, size)):
        yield batch


class ChunkStore:
    """A collection, or one tenant of it. Call `open` first. Methods raise TransferError."""

    def __init__(self, rest, collection, tenant):
        if tenant == "":
            raise TransferError("the tenant's name must not be empty")
        self.name = collection
        self.exists = False
        self.model = None
        self._rest = rest
        self._path = collection_path(collection)
        self._scope = {} if tenant is None else {"shard_key": tenant}
        self._limits = {}  # the collection's strict mode, if that is enabled
        self._can_find_digests = True
        self._has_bm25 = False
        self._source = text.CHUNK_SOURCE  # of the dense field, or None if it is not derived
        self._unindexed = []  # the payload fields that still need a text index

    def open(self, model):
        """Checks that the collection can take the chunks, if it exists, and chooses the model."""
        info = self._rest.collection_info(self.name)
        self.exists, self.model = info is not None, model
        if info:
            config = info["config"]
            self.model = text.model_for_collection(self.name, config, model)
            self._source = derived.sources(info).get(text.DENSE)
            self._check_other_fields(info)
            limits = config.get("strict_mode_config") or {}
            self._limits = limits if limits.get("enabled") else {}
            self._check_tenant(config["params"].get("sharding_method") == "custom")
            self._has_bm25 = text.has_bm25(config)
            self._unindexed = [] if self._has_bm25 else self._missing_indexes(info)

    def prepare(self):
        """Creates the collection and its text indexes, as far as they are missing."""
        if not self.exists:
            dense = (
                {text.DENSE: {"model": self.model, "source": self._source}} if self.model else {}
            )
            sharding = {"sharding_method": "custom"} if self._scope else {}
            self._rest.create_collection(self.name, {"vectors": dense} | sharding)
            self.open(self.model)
        try:
            self._rest.create_indexes(self.name, dict.fromkeys(self._unindexed, text.INDEX))
        except RequestFailed as error:
            # A collection from release 2.0 lacks only this index, and works without it.
            if self._unindexed != ["path"] or error.transient:
                raise
            print_status(f"warning: the names of files cannot be searched: {error}")

    def digest(self, indexed_text):
        # The ids of chunks in a derived field must survive a change of its model.
        model = None if self._source else self.model
        return hashlib.sha256(json.dumps([model, indexed_text]).encode()).hexdigest()[:32]

    def batch_size(self, requested):
        return min(requested, self._limits.get("upsert_max_batchsize") or requested)

    def count(self):
        return self._call("POST", "count", {})["count"]

    def find(self, key, value):
        """Returns {id: payload without text} for the chunks whose field `key` is `value`."""
        found, offset = {}, None
        while self.exists:
            points, offset = self._scroll(key, {"value": value}, offset, _PAGE_SIZE)
            found |= {point["id"]: point["payload"] for point in points}
            if offset is None:
                break
        return found

    def find_vectors(self, digests):
        """Returns {digest: point with its vector} for the texts that any folder has had embedded."""
        vectors, offset, missing = {}, None, set(digests)
        try:
            while missing and self.exists and self.model and self._can_find_digests:
                match = {"any": sorted(missing)}
                points, offset = self._scroll("digest", match, offset, len(digests), [text.DENSE])
                for point in points:
                    if (point.get("vector") or {}).get(text.DENSE):
                        vectors[point["payload"]["digest"]] = point
                missing -= vectors.keys()
                if offset is None:
                    break
        except RequestFailed as error:
            if not self._limits or error.reason != "INVALID_ARGUMENT":
                raise
            self._can_find_digests = False
            print_status(f"warning: strict mode prevents the reuse of stored vectors: {error}")
        return vectors

    def write(self, chunks):
        """Upserts NewChunks, and has each distinct text embedded at most once.

        Returns the number of texts that were embedded, and (chunk, error) for those that the model
        rejected.
        """
        embedded_count, rejected = 0, []
        while chunks:
            vectors = self.find_vectors({chunk.payload["digest"] for chunk in chunks})
            now, repeats, to_embed = [], [], set()
            for chunk in chunks:
                digest = chunk.payload["digest"]
                (repeats if digest in to_embed else now).append(chunk)
                if self.model and digest not in vectors:
                    to_embed.add(digest)
            failures = self._upsert(now, vectors)
            embedded_count += len(to_embed) - len(failures)
            rejected += failures
            chunks = repeats
        return embedded_count, rejected

    def move(self, positions):
        """Sets the position fields of stored chunks. `positions` has them by id."""
        for batch in batched(positions.items(), _OPERATION_COUNT_MAX):
            operations = [
                {"set_payload": {"points": [key], "payload": position, **self._scope}}
                for key, position in batch
            ]
            path = f"{self._path}/points/batch?wait=true"
            self._rest.call("POST", path, {"operations": operations})

    def delete(self, ids):
        for batch in batched(ids, _PAGE_SIZE):
            self._call("POST", "delete?wait=true", {"points": batch})

    def _call(self, method, route, body, **options):
        path = f"{self._path}/points/{route}".replace("/?", "?")
        return self._rest.call(method, path, body | self._scope, **options)

    def _missing_indexes(self, info):
        indexes = info.get("payload_schema") or {}
        if "text" in text.scored_fields(info):  # It is created last.
            return [] if "path" in indexes else ["path"]
        # A collection that was made for something else must not be changed.
        if info["points_count"] or "text" in indexes:
            raise TransferError(
                f"the collection {self.name} has no text index with scoring on the field 'text'. "
                "Add one, or use a new collection."
            )
        return [field for field in text.CHUNK_FIELDS if field not in indexes]

    def _check_other_fields(self, info):
        """Refuses to write chunks that a search by the collection's model would not find."""
        models = info["config"].get("embedding_models", {})
        if not self.model and (fields := sorted(models.keys() - derived.sources(info).keys())):
            raise TransferError(
                f"new chunks would have no vector in the field '{fields[0]}' of {self.name}. Give it "
                f"the source {json.dumps(text.CHUNK_SOURCE)}, or use a new collection."
            )

    def _check_tenant(self, is_multitenant):
        if self._scope and not is_multitenant:
            raise TransferError(
                f"the collection {self.name} has no tenants. Leave out the tenant (--tenant), or "
                "use a new collection."
            )
        if is_multitenant and not self._scope:
            try:
                # A plain id is a valid offset only if the credential is bound to one tenant.
                self._call("POST", "scroll", {"offset": 0, "limit": 1, "with_payload": False})
            except RequestFailed as error:
                if error.reason != "INVALID_ARGUMENT":
                    raise
                raise TransferError(
                    f"the collection {self.name} has tenants. Name one with tenant= (--tenant)."
                ) from None

    def _scroll(self, key, match, offset, limit, vectors=False):
        request = {
            "filter": {"must": [{"key": key, "match": match}]},
            "with_payload": [*_IDENTITY_FIELDS, *POSITION_FIELDS],
            "with_vector": vectors,
            "limit": allowed_page_size(self._limits, limit),
            "offset": offset,
        }
        page = self._call("POST", "scroll", request)
        # Another writer's point may have the same payload, but not also this id.
        points = [point for point in page["points"] if point["id"] == chunk_id(point["payload"])]
        return points, page.get("next_page_offset")

    def _point(self, chunk, vectors):
        # The model does not get the path, so that a renamed file keeps its embeddings.
        keywords = f"{chunk.payload['path']}\n{chunk.indexed_text}"
        vector = {
            field: text.document(keywords if field == text.BM25 else chunk.indexed_text, model)
            for field, model in text.models(self.model, self._has_bm25).items()
        }
        stored = vectors.get(chunk.payload["digest"])
        if self._source == text.CHUNK_SOURCE and self.model:
            # With the text, a rejection fails the write, which keeps the file's old chunks.
            options = stored and {"same_as": stored["id"]}
            vector[text.DENSE] = {"text": chunk.indexed_text, "options": options}
        elif self._source:
            vector.pop(text.DENSE, None)
        elif stored:
            vector[text.DENSE] = stored["vector"][text.DENSE]
        payload = {key: value for key, value in chunk.payload.items() if value is not None}
        return {"id": chunk_id(payload), "vector": vector, "payload": payload}

    def _upsert(self, chunks, vectors):
        """Returns (chunk, error) for each text that the model rejects. Bisects to find them."""
        body = {"points": [self._point(chunk, vectors) for chunk in chunks]}
        try:
            self._call("PUT", "?wait=true", body, timeout_s=EMBEDDING_TIMEOUT_S)
            return []
        except RequestFailed as error:
            if error.reason not in INVALID_REQUEST:
                raise
            if len(chunks) == 1:
                tenant, content = self._scope.get("shard_key"), chunks[0].indexed_text
                if not (
                    self.model
                    and text.is_rejected(self._rest, self.name, tenant, content, self.model)
                ):
                    raise
                return [(chunks[0], str(error).partition(": status ")[2].partition(": ")[2])]
        middle = len(chunks) // 2
        return self._upsert(chunks[:middle], vectors) + self._upsert(chunks[middle:], vectors)
