"""The workload for the upgrade test, and a model of the data that it writes.

The upgrade test starts the current server on archived data directories. Each archive was created by
running this workload on an earlier version. To create an archive, run from the repository root:

    PYTHONPATH=python python3 tests/upgrade/upgrade_workload.py BINARY tests/upgrade/VERSION.tar.xz

This needs GNU tar, xz, and permission to create a user namespace with `unshare`.

The test recomputes the expected contents of every archive from this module. Do not change the data
that `before_restart` and `before_crash` write; to cover a new feature, add a separate workload.
"""

import argparse
import hashlib
import pathlib
import subprocess
import tempfile
import time
import uuid

from vectron_tools import vectron_process

ARCHIVE_BYTES_MAX = 150_000

DOCS_CONFIG = {
    "shard_number": 2,
    "hnsw_config": {"m": 4, "ef_construct": 32},
    "vectors": {
        # These vectors have integer components, and are large enough that RocksDB stores them in
        # blob files.
        "image": {"size": 64, "distance": "Euclid"},
        "text": {"size": 6, "distance": "Cosine", "on_disk": True},
        "tokens": {"size": 2, "distance": "Dot", "multivector_config": {"comparator": "max_sim"}},
    },
    "sparse_vectors": {"words": {"modifier": "idf"}},
    "metadata": {"owner": "search"},
}
NOTES_CONFIG = {
    "vectors": {"size": 4, "distance": "Manhattan"},
    "quantization_config": "Disabled",
    "strict_mode_config": {"enabled": True, "max_query_limit": 200},
}
COLORS = ["red", "green", "blue"]


def request(server, method, path, body=None):
    """Sends a REST request that must succeed, and returns its result."""
    status, response = server.http(method, path, body)
    assert status == 200, (method, path, response)
    return response["result"]


def numbers(seed, count, modulus):
    """Returns pseudorandom integers that do not depend on the Python version."""
    return [byte % modulus for byte in hashlib.shake_128(seed.encode()).digest(count)]


def floats(seed, count):
    """Returns nonzero numbers that are exact as 32-bit floats."""
    return [(number - 7.5) / 4 for number in numbers(seed, count, 16)]


def point_id(number):
    """Every tenth id is a UUID."""
    if number % 10 == 9:
        return str(uuid.UUID(bytes=bytes(numbers(f"id {number}", 16, 256))))
    return number


def ids(*point_numbers):
    return [point_id(number) for number in point_numbers]


def doc(number, version=1):
    seed = f"{number} {version}"
    vector = {"text": floats(f"text {seed}", 6)}
    # To keep the archive small, only some points get the large "image" vector. xz cannot compress
    # the vectors in the Raft log, because the server scrambles the log with pseudorandom bytes.
    if number % 10 in (0, 2, 9):
        vector["image"] = numbers(f"image {seed}", 8, 16) + [0] * 56
    if number % 2 == 0:
        indices = [number % 7, 100 + number % 5]
        vector["words"] = {"indices": indices, "values": [0.5, version]}
    if number % 4 == 0:
        vector["tokens"] = [floats(f"tokens {seed} {i}", 2) for i in range(1 + number % 3)]
    payload = {"number": number, "version": version, "color": COLORS[number % 3]}
    if number % 8 == 0:
        payload["title"] = "Running shoes" if number % 16 == 0 else "Café in 東京"
        payload["details"] = {"tags": ["a", 1.5, True, None]}
    if number == 100:
        payload["body"] = "large enough for a blob file " * 160
    return {"id": point_id(number), "vector": vector, "payload": payload}


def note(number):
    return {"id": point_id(number), "vector": floats(f"note {number}", 4), "payload": {}}


class Workload:
    """Applies each write to an in-memory model, and sends it to `server` unless that is None."""

    def __init__(self, server=None):
        self.server = server
        self.points = {"docs": {}, "notes": {}}  # collection -> id -> point
        self.aliases = {}
        # The id sets (named sets of point ids), payload indexes and metadata of collection "docs".
        self.id_sets = {}
        self.payload_indexes = {}
        self.metadata = dict(DOCS_CONFIG["metadata"])
        # The maximum number of results that a query on the collection "notes" may request.
        self.query_limit = NOTES_CONFIG["strict_mode_config"]["max_query_limit"]

    def before_restart(self):
        """Writes the data that a clean shutdown then saves in RocksDB and index checkpoints."""
        self.send("PUT", "docs", DOCS_CONFIG)
        self.send("PUT", "notes", NOTES_CONFIG)
        self.create_index("color", {"type": "keyword"})
        self.create_index("title", {"type": "text", "tokenizer": "word", "lowercase": True})
        self.create_index("version", {"type": "integer"})
        self.upsert("docs", [doc(number) for number in range(300)])
        self.upsert("docs", [doc(300) | {"id": 2**64 - 1}])
        self.upsert("notes", [note(number) for number in range(60)])
        self.delete("docs", ids(290, 299))
        self.create_alias("current", "docs")
        self.create_alias("previous", "notes")
        self.put_id_set("team", ids(*range(0, 120, 3)))
        self.put_id_set("obsolete", ids(1, 2))

    def before_crash(self):
        """Makes the writes that the next start has to replay from the Raft log."""
        self.upsert("docs", [doc(number, 2) for number in [*range(10), *range(310, 330)]])
        self.upsert("notes", [note(number) for number in range(60, 70)])
        # Only points 0 to 9 are at version 2.
        self.upsert_if_version([doc(number, 3) for number in range(5, 15)], 2)
        self.insert_only([doc(number, 4) for number in (20, 29, 330)])
        self.update_vectors(ids(30, 39), {"text": floats("updated", 6)})
        self.delete_vectors(ids(32, 36), ["image", "tokens", "words"])
        self.set_payload(ids(40, 49), {"color": "black", "sale": True})
        self.set_payload_by_color("green", {"organic": True})
        self.overwrite_payload(ids(50, 59), {"color": "red"})
        self.delete_payload_keys(ids(64, 69), ["color", "title"])
        self.clear_payload(ids(70, 79))
        self.delete("docs", ids(*range(80, 90)))
        self.delete("notes", ids(0, 9, 60))
        self.delete_number_range(320, 325)
        self.add_to_id_set("team", ids(310, 319, 400))
        self.remove_from_id_set("team", ids(0, 9))
        self.put_id_set("guests", ids(4, 19))
        self.delete_id_set("obsolete")
        self.create_index("number", {"type": "integer"})
        self.delete_index("version")
        self.create_alias("memos", "notes")
        self.delete_alias("previous")
        self.update_metadata({"revision": 2})
        self.set_query_limit(150)
        self.send("PUT", "dropped", NOTES_CONFIG)
        self.send("PUT", "dropped/points", {"points": [note(1)]})
        self.send("DELETE", "dropped")

    def after_upgrade(self):
        """Changes old data and adds new data. No archive contains these writes."""
        self.upsert("docs", [doc(number, 5) for number in [*range(200, 210), *range(400, 420)]])
        self.upsert("notes", [note(number) for number in range(70, 80)])
        self.set_payload(ids(100, 319), {"color": "red"})
        self.delete("docs", ids(3, 119, 311))
        self.add_to_id_set("team", ids(200, 409))
        self.create_alias("latest", "docs")
        self.update_metadata({"revision": 3})

    def send(self, method, path, body=None):
        if self.server is not None:
            request(self.server, method, f"/collections/{path}", body)

    # Points

    @property
    def docs(self):
        return self.points["docs"]

    def upsert(self, collection, points):
        self.send("PUT", f"{collection}/points", {"points": points})
        self.points[collection].update({point["id"]: point for point in points})

    def upsert_if_version(self, points, version):
        condition = {"must": [{"key": "version", "match": {"value": version}}]}
        self.send("PUT", "docs/points", {"points": points, "update_filter": condition})
        for point in points:
            if self.docs[point["id"]]["payload"]["version"] == version:
                self.docs[point["id"]] = point

    def insert_only(self, points):
        self.send("PUT", "docs/points", {"points": points, "update_mode": "insert_only"})
        for point in points:
            self.docs.setdefault(point["id"], point)

    def delete(self, collection, point_ids):
        self.send("POST", f"{collection}/points/delete", {"points": point_ids})
        for key in point_ids:
            del self.points[collection][key]

    def delete_number_range(self, first, last):
        condition = {"must": [{"key": "number", "range": {"gte": first, "lte": last}}]}
        self.send("POST", "docs/points/delete", {"filter": condition})
        for key, point in list(self.docs.items()):
            if first <= point["payload"].get("number", -1) <= last:
                del self.docs[key]

    def update_vectors(self, point_ids, vectors):
        points = [{"id": key, "vector": vectors} for key in point_ids]
        self.send("PUT", "docs/points/vectors", {"points": points})
        for key in point_ids:
            self.docs[key]["vector"].update(vectors)

    def delete_vectors(self, point_ids, names):
        self.send("POST", "docs/points/vectors/delete", {"points": point_ids, "vector": names})
        for key in point_ids:
            for name in names:
                self.docs[key]["vector"].pop(name, None)

    # Payloads

    def set_payload(self, point_ids, payload):
        self.send("POST", "docs/points/payload", {"points": point_ids, "payload": payload})
        for key in point_ids:
            self.docs[key]["payload"].update(payload)

    def set_payload_by_color(self, color, payload):
        condition = {"must": [{"key": "color", "match": {"value": color}}]}
        self.send("POST", "docs/points/payload", {"filter": condition, "payload": payload})
        for point in self.docs.values():
            if point["payload"].get("color") == color:
                point["payload"].update(payload)

    def overwrite_payload(self, point_ids, payload):
        self.send("PUT", "docs/points/payload", {"points": point_ids, "payload": payload})
        for key in point_ids:
            self.docs[key]["payload"] = dict(payload)

    def delete_payload_keys(self, point_ids, fields):
        self.send("POST", "docs/points/payload/delete", {"points": point_ids, "keys": fields})
        for key in point_ids:
            for field in fields:
                self.docs[key]["payload"].pop(field, None)

    def clear_payload(self, point_ids):
        self.send("POST", "docs/points/payload/clear", {"points": point_ids})
        for key in point_ids:
            self.docs[key]["payload"] = {}

    # Id sets

    def put_id_set(self, name, point_ids):
        self.send("PUT", f"docs/id-sets/{name}", {"ids": point_ids})
        self.id_sets[name] = set(point_ids)

    def add_to_id_set(self, name, point_ids):
        self.send("POST", f"docs/id-sets/{name}/add", {"ids": point_ids})
        self.id_sets[name].update(point_ids)

    def remove_from_id_set(self, name, point_ids):
        self.send("POST", f"docs/id-sets/{name}/remove", {"ids": point_ids})
        self.id_sets[name].difference_update(point_ids)

    def delete_id_set(self, name):
        self.send("DELETE", f"docs/id-sets/{name}")
        del self.id_sets[name]

    # Catalog

    def create_index(self, field, schema):
        self.send("PUT", "docs/index?wait=true", {"field_name": field, "field_schema": schema})
        self.payload_indexes[field] = schema["type"]

    def delete_index(self, field):
        self.send("DELETE", f"docs/index/{field}")
        del self.payload_indexes[field]

    def create_alias(self, alias, collection):
        action = {"create_alias": {"alias_name": alias, "collection_name": collection}}
        self.send("POST", "aliases", {"actions": [action]})
        self.aliases[alias] = collection

    def delete_alias(self, alias):
        self.send("POST", "aliases", {"actions": [{"delete_alias": {"alias_name": alias}}]})
        del self.aliases[alias]

    def update_metadata(self, metadata):
        self.send("PATCH", "docs", {"metadata": metadata})
        self.metadata.update(metadata)

    def set_query_limit(self, limit):
        strict_mode = {"enabled": True, "max_query_limit": limit}
        self.send("PATCH", "notes", {"strict_mode_config": strict_mode})
        self.query_limit = limit


def wait_until_indexed(server, collection, timeout_s=60):
    deadline = time.monotonic() + timeout_s
    while request(server, "GET", f"/collections/{collection}")["status"] != "green":
        assert time.monotonic() < deadline, f"{collection} is not indexed after {timeout_s} s"
        time.sleep(0.05)


def write_data_directory(binary, data_dir, log_path):
    # RocksDB records the host name in its files, so run the server under a generic host name.
    launcher = ["unshare", "--map-root-user", "--uts"]
    launcher += ["sh", "-c", 'hostname fixture && exec "$@"', "sh"]
    # The server creates ballast files, which it deletes to free space if the disk fills up. Their
    # size is proportional to this flag, so a low value keeps them small.
    flags = ["--disk-reserve-bytes", str(1 << 20)]
    server = vectron_process.Server(binary, data_dir, log_path, flags, launcher=launcher)
    try:
        workload = Workload(server.start())
        workload.before_restart()
        for collection in workload.points:
            wait_until_indexed(server, collection)
        assert server.stop() == 0, server.log_tail()
        server.start()
        workload.before_crash()
    finally:
        server.kill9()


def create_archive(binary, archive):
    with tempfile.TemporaryDirectory() as directory:
        data_dir = pathlib.Path(directory).resolve() / "data"
        write_data_directory(binary, data_dir, data_dir.with_name("server.log"))
        # A stale pid in this file could be mistaken for that of the server under test.
        (data_dir / "ports.json").unlink()
        for path in filter(pathlib.Path.is_file, data_dir.rglob("*")):
            assert bytes(data_dir) not in path.read_bytes(), f"{path} contains a local path"
        options = ["--sparse", "--sort=name", "--mtime=@0", "--numeric-owner"]
        options += ["--owner=0", "--group=0"]
        subprocess.run(["tar", "-cJf", archive, *options, "-C", directory, "data"], check=True)
    size = archive.stat().st_size
    assert size <= ARCHIVE_BYTES_MAX, f"{archive} is too large to commit: {size} bytes"


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description="Archives a data directory for the upgrade test.")
    parser.add_argument("binary", type=pathlib.Path, help="the vectron binary that writes the data")
    parser.add_argument("archive", type=pathlib.Path, help="the .tar.xz file to create")
    arguments = parser.parse_args()
    create_archive(arguments.binary.resolve(), arguments.archive.resolve())
