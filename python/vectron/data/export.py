"""Writes and reads export directories.

An export directory contains:
- the points in id order, split into numbered parts;
- one file per id set (a named set of point ids that filters can refer to);
- a manifest. It is saved after each part and is marked complete at the very end, so an interrupted
  export can resume from it.
"""

import hashlib
from typing import Annotated, Literal

import msgspec

from vectron.data import checkpoint, jsonl, npy, points, verify
from vectron.data.collection import Settings
from vectron.data.errors import TransferError, print_status, progress
from vectron.data.mapping import Mapping
from vectron.data.source import Source, split_into_batches
from vectron.data.table import PAYLOAD_COLUMN, TENANT_COLUMN

MANIFEST = "manifest.json"
FORMATS = ("parquet", "jsonl", "npy")


class File(msgspec.Struct):
    name: Annotated[str, msgspec.Meta(pattern=r"^\w[\w.-]*$")]  # prevents path traversal
    sha256: str


class Part(msgspec.Struct, omit_defaults=True):
    row_count: int
    points: File
    matrices: dict[str, File] = {}  # .npy files by dense vector field name; "npy" format only


class Manifest(msgspec.Struct):
    version: Literal[1]
    format: Literal[FORMATS]
    collection_id: str
    settings: Settings
    parts: list[Part] = []
    # Where the next part starts, or None after the last part.
    next_id: int | str | points.TenantId | None = None
    id_sets: dict[str, File] = {}
    complete: bool = False


def _sha256(path):
    with open(path, "rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


def _derived_fields(settings):
    return [
        [each.get(key) for key in ("name", "model", "source", "source_template")]
        for each in settings.vector_configs
        if "source" in each
    ]


class ExportSource(Source):
    """An export directory. The checksum of each file is verified before it is read."""

    def __init__(self, directory, manifest):
        self._directory = directory
        self._manifest = manifest
        self.row_count = sum(part.row_count for part in manifest.parts)
        self.fingerprint = manifest
        self.has_derived_vectors = bool(_derived_fields(manifest.settings))

    @classmethod
    def open(cls, directory):
        manifest = checkpoint.load(directory / MANIFEST, Manifest)
        if not manifest.complete:
            raise TransferError(f"{directory} is incomplete. Repeat the export to finish it.")
        return cls(directory, manifest)

    def settings(self):
        return self._manifest.settings

    def batches(self, size, position=0, cursor=None):
        first = 0
        for part in self._manifest.parts:
            if position < first + part.row_count:
                table, vectors = self._open(part)
                tenant = TENANT_COLUMN if self.settings().config.get("multitenant") else None
                mapping = Mapping(id="id", vectors=vectors, flattened=PAYLOAD_COLUMN, tenant=tenant)
                start = max(0, position - first)
                rows = mapping.points(table, first, start)
                yield from split_into_batches(table.path, rows, size, first, start)
            first += part.row_count

    def id_sets(self):
        for name, file in self._manifest.id_sets.items():
            lines = jsonl.read_lines(self._verify_checksum_and_get_path(file))
            yield name, (points.parse_id(msgspec.json.decode(line)) for line in lines)

    def _open(self, part):
        """Returns the part as a Table, and its Mapping.vectors."""
        path = self._verify_checksum_and_get_path(part.points)
        if self._manifest.format == "parquet":
            from vectron.data.parquet import ParquetFile

            table = ParquetFile(path)
            return table, {column: name for name, column in table.declared_vectors.items()}
        table, vectors, paths = jsonl.JsonlFile(path), {"vector": ""}, {}
        for name, file in part.matrices.items():
            vectors[file.name], paths[file.name] = name, self._verify_checksum_and_get_path(file)
        return npy.NumpyFile(paths, table) if paths else table, vectors

    def _verify_checksum_and_get_path(self, file):
        path = self._directory / file.name
        if _sha256(path) != file.sha256:
            raise TransferError(f"{path} is corrupt: its checksum differs from that in {MANIFEST}")
        return path


class Exporter:
    """One resumable export. It holds one part of about `part_bytes` in memory."""

    def __init__(self, collection, directory, file_format, part_bytes):
        self._collection = collection
        self._directory = directory
        self._part_bytes = part_bytes
        if file_format == "parquet":
            import pyarrow  # noqa: F401 (If it is missing, fail before anything is written.)
        collection_id = collection.unique_id()
        if collection_id is None:
            raise TransferError(f"the collection {collection.name} does not exist")
        directory.mkdir(parents=True, exist_ok=True)
        saved = checkpoint.load(directory / MANIFEST, Manifest)
        if saved and not saved.complete:
            if (saved.collection_id, saved.format) != (collection_id, file_format):
                raise TransferError(f"{directory} has an export of another collection or format")
            print_status(f"resuming {collection.name} after {len(saved.parts)} parts")
        elif any(path.name != f"{MANIFEST}.tmp" for path in directory.iterdir()):
            raise TransferError(f"{directory} is not empty")
        self._manifest = saved or Manifest(
            1, file_format, collection_id, collection.with_tenants(collection.settings())
        )

    def run(self, batch_size, should_verify):
        """Returns a summary, or raises TransferError."""
        manifest, collection = self._manifest, self._collection
        resumed_at = sum(part.row_count for part in manifest.parts)
        self._save()
        if not manifest.parts or manifest.next_id is not None:
            self._write_points(batch_size, resumed_at)
        if _derived_fields(collection.settings()) != _derived_fields(manifest.settings):
            raise TransferError(
                f"{collection.name} has changed its model during the export, so the files may mix "
                f"the vectors of two models. Delete {self._directory}, and repeat the command."
            )
        self._write_id_sets()
        written = ExportSource(self._directory, manifest)
        if should_verify:
            self._verify(written, batch_size)
        manifest.complete = True
        self._save()
        return {
            "collection": collection.name,
            "written": written.row_count,
            "resumed_at": resumed_at,
            "verified": should_verify,
        }

    def _verify(self, written, batch_size):
        collection = self._collection
        try:
            verify.verify_count(collection, verify.verify_points(written, collection, batch_size))
            verify.verify_id_sets(written, collection)
        except verify.VerificationFailed as error:
            raise TransferError(
                f"{error}\nIf the collection changed during the export, repeat the command with "
                "--no-verify to keep the files as they are."
            ) from None

    def _write_points(self, page_size, written_count):
        manifest, collection = self._manifest, self._collection
        rows, size_bytes = [], 0
        with progress(f"exporting {collection.name}", collection.count(), written_count) as bar:
            for page, next_id in collection.scroll(manifest.next_id, page_size):
                rows += page
                size_bytes += sum(point.size_bytes() for point in page)
                bar.update(len(page))
                if size_bytes >= self._part_bytes or next_id is None:
                    manifest.parts.append(self._write_part(rows))
                    manifest.next_id = next_id
                    self._save()
                    rows, size_bytes = [], 0

    def _write_id_sets(self):
        manifest, collection = self._manifest, self._collection
        manifest.id_sets = {}
        for number, name in enumerate(collection.id_set_names()):
            # An import would replace the whole set with the part that is left.
            if not collection.has_whole_id_set(name):
                print_status(f"warning: the id set {name} is left out, because a shard lacks it")
                continue
            lines = (msgspec.json.encode(each) + b"\n" for each in collection.read_id_set(name))
            manifest.id_sets[name] = self._write_file(
                f"id-set-{number:05}.jsonl", lambda file, lines: file.writelines(lines), lines
            )

    def _write_part(self, rows):
        manifest = self._manifest
        stem, configs = f"points-{len(manifest.parts):05}", manifest.settings.vector_configs
        if manifest.format == "parquet":
            from vectron.data import parquet

            file = self._write_file(f"{stem}.parquet", parquet.write, rows, configs)
            return Part(len(rows), file)
        matrices = {}
        for number, config in enumerate(configs if manifest.format == "npy" else []):
            if config.get("kind", "VECTOR_KIND_DENSE") == "VECTOR_KIND_DENSE":
                name = config.get("name", "")
                matrices[name] = self._write_file(
                    f"{stem}-{number}.npy", npy.write, rows, name, config["dimension"]
                )
        without_dense_vectors = (
            point._replace(vectors={n: v for n, v in point.vectors.items() if n not in matrices})
            for point in rows
        )
        return Part(
            len(rows),
            self._write_file(f"{stem}.jsonl", jsonl.write, without_dense_vectors),
            matrices,
        )

    def _write_file(self, name, write, *arguments):
        with checkpoint.atomic_write(self._directory / name) as file:
            write(file, *arguments)
        return File(name, _sha256(self._directory / name))

    def _save(self):
        checkpoint.save(self._directory / MANIFEST, self._manifest)
