"""The contents of the fixtures that freeze the stored formats, and the program that writes one.

    PYTHONPATH=python:tests/fakes build/venv/bin/python tests/upgrade/release_fixture.py BINARY

A fixture is an archive of a data directory whose server was killed. It holds checkpointed shards,
a backup of them, and later changes that exist only in the Raft log. Since 2.1.0, the archive also
has an encrypted backup, and the directory of a standby that lacks those changes. The tests compare
it with the functions below, so keep what those return for the releases that already have a fixture.
"""

import contextlib
import hashlib
import math
import pathlib
import sys
import tarfile
import tempfile
import uuid

from fake_provider import FakeProvider

from vectron_tools import vectron_process
from vectron_tools.polling import wait_until

FIXTURES = pathlib.Path(__file__).with_name("fixtures")
ENVIRONMENT = {"VECTRON_API_KEY": "the-key-of-the-fixture"}
COLORS = ("red", "green", "blue")
TENANTS = ("acme", "globex", 7)
PAYLOAD_INDEXES = {
    "color": "keyword",
    "stock": "integer",
    "price": "float",
    "title": "text",
    "added": "datetime",
    "place": "geo",
}
PRODUCT_COUNT = 300
ARTICLE_COUNT = 1500
# A century, so that no point expires, but each needs the time of its last write.
NOTE_TTL_SECONDS = 100 * 365 * 86400
PASSAGE_COUNT = 200
BACKUP_KEY = "0123456789abcdef" * 4


def product_id(number):
    return (number, str(uuid.UUID(int=number)), f"sku-{number}")[number % 3]


def image(number):
    """Returns a vector of multiples of 1/64, which float16 stores exactly."""
    return [
        round(64 * math.sin(number * number + 3 * axis * number + axis)) / 64 for axis in range(16)
    ]


def product(number):
    return {
        "id": product_id(number),
        "vector": {
            "image": image(number),
            "small": image(number + 1000),
            "bytes": [number % 256, number // 256, 7],
            "tokens": [image(number)[:2], image(number)[2:4]],
            "tags": {"indices": [number % 10, 10 + number], "values": [1.0, 0.5]},
        },
        "payload": {
            "color": COLORS[number // 3 % 3],
            "stock": number,
            "price": number + 0.25,
            "title": f"Größe {number} {'running shoes' if number % 10 == 0 else 'jacket'}",
            "added": f"2026-01-{1 + number % 28:02}T00:00:00Z",
            "place": {"lat": number / 10, "lon": 8.5},
            "details": {"sizes": [number, None, True], "serial": 2**62 + number},
        },
    }


def products(with_changes):
    """Returns the points in the backup or, `with_changes`, in the data directory, by id."""
    points = {product_id(number): product(number) for number in range(PRODUCT_COUNT)}
    if with_changes:
        points[product_id(PRODUCT_COUNT)] = product(PRODUCT_COUNT)
        points = {id: p for id, p in points.items() if p["payload"]["stock"] not in (1, 20, 21, 22)}
        points[product_id(3)]["payload"]["sale"] = True
        points[product_id(4)]["payload"] = {"stock": 4}
        del points[product_id(5)]["payload"]["details"]
        points[product_id(6)]["vector"]["image"] = image(2000)
        del points[product_id(7)]["vector"]["tokens"]
    return points


def favorites(with_changes):
    return [product_id(number) for number in range(9, 13 if with_changes else 12)]


def note(tenant, number):
    text = {"text": f"{tenant} is running test{number}", "model": "qdrant/bm25"}
    return {"id": number, "vector": {"words": text}, "payload": {"owner": tenant}}


def article(number):
    """Returns a point of the collection that the fixtures have had since 2.0.0."""
    rare = ("parseHttpHeader", "向量数据库", "running shoes")[number] if number < 3 else "filler"
    payload = {"body": f"Article {number} is about {rare}", "even": number % 2 == 0}
    return {"id": number, "vector": image(number), "payload": payload}


def articles(with_changes):
    numbers = set(range(ARTICLE_COUNT))
    return list(map(article, sorted(numbers ^ {3, ARTICLE_COUNT} if with_changes else numbers)))


def passage(number):
    """Returns a vector that is long enough for narrow codes. Since 2.1.0, like what follows."""
    return [(byte % 16 - 7.5) / 8 for byte in hashlib.shake_128(b"%d" % number).digest(768)]


def questions(with_changes):
    """Returns the payloads of the collection with derived vectors, by id."""
    texts = {0: "Why C++", 1: "Why C", 2: "Why Rust", 3: "Why Go"}
    if with_changes:
        texts |= {2: "Why not Rust", 4: "Why Zig"}
        del texts[3]
    return {id: {"text": text, "files": [{"name": f"read_file{id}"}]} for id, text in texts.items()}


def upsert_questions(ids, with_changes):
    return {"points": [{"id": id, "payload": questions(with_changes)[id]} for id in ids]}


def flags(root, provider):
    """Returns the flags of a server for the fixture in `root`, and writes its key file."""
    (root / "backup.key").write_text(BACKUP_KEY)
    return [
        f"--backup-target=default={root}/data/backups",
        f"--backup-target=encrypted={root}/encrypted?key_file={root}/backup.key",
        *(f"--embedding-model={name}={provider.url}" for name in ("old", "new")),
        # The dropped collection stays, because a downtime of over 45 days pauses its timer.
        f"--undelete-seconds={365 * 86400}",
    ]


def follow(standby, primary):
    key = ENVIRONMENT["VECTRON_API_KEY"]
    standby.client(
        "standby", "follow", primary.grpc_address, "--wait", "--collection=faq", peer_api_key=key
    )


def _create(server):
    vectors = {
        "image": {"size": 16, "distance": "Euclid"},
        "small": {
            "size": 16,
            "distance": "Euclid",
            "datatype": "float16",
            "on_disk": True,
            "quantization_config": {"binary": {}},
        },
        "bytes": {"size": 3, "distance": "Manhattan", "datatype": "uint8"},
        "tokens": {"size": 2, "distance": "Dot", "multivector_config": {"comparator": "max_sim"}},
    }
    path = "/collections/products"
    settings = {"vectors": vectors, "sparse_vectors": {"tags": {}}, "shard_number": 1}
    settings["metadata"] = {"owner": "shop"}
    settings["strict_mode_config"] = {"enabled": True, "max_query_limit": 500}
    server.call("PUT", path, settings)
    for name, schema in PAYLOAD_INDEXES.items():
        server.call("PUT", f"{path}/index", {"field_name": name, "field_schema": schema})
    server.call("PUT", f"{path}/points", {"points": list(products(False).values())})
    server.call("PUT", f"{path}/id-sets/favorites", {"ids": favorites(False)})
    server.client("admin", "reshard", collection="products", shards=2)
    alias = {"create_alias": {"collection_name": "products", "alias_name": "shop"}}
    server.call("POST", "/collections/aliases", {"actions": [alias]})

    settings = {"sparse_vectors": {"words": {"modifier": "idf"}}, "sharding_method": "custom"}
    settings |= {"expiry": {"ttl_seconds": NOTE_TTL_SECONDS}, "tenant_limits": {"max_points": 3}}
    server.call("PUT", "/collections/notes", settings)
    for tenant in TENANTS:
        body = {"shard_key": tenant, "points": [note(tenant, number) for number in range(3)]}
        server.call("PUT", "/collections/notes/points", body)

    server.call("PUT", "/collections/offices", {"sharding_method": "custom"})
    server.call("PUT", "/collections/offices/shards", {"shard_key": 12})

    path = "/collections/articles"
    settings = {"vectors": {"size": 16, "distance": "Euclid"}}
    server.call("PUT", path, settings | {"hnsw_config": {"kind": "ivf", "recall": 0.99}})
    for name, schema in {"body": {"type": "text", "scoring": True}, "even": "bool"}.items():
        server.call("PUT", f"{path}/index", {"field_name": name, "field_schema": schema})
    server.call("PUT", f"{path}/points", {"points": articles(False)})
    # Since 2.1.0, IVF files record edits: many in their member lists, and a few in a table.
    for count in (ARTICLE_COUNT // 4, 20):
        edit = {"points": list(range(0, 2 * count, 2)), "payload": {"even": True}}
        server.call("POST", f"{path}/points/payload", edit)
        server.wait_for_log("ivf_member_renumbered")

    path = "/collections/passages"
    vectors = {"size": 768, "distance": "Euclid", "datatype": "float16"}
    server.call("PUT", path, {"vectors": vectors, "shard_number": 1})
    points = [{"id": number, "vector": passage(number)} for number in range(PASSAGE_COUNT)]
    server.call("PUT", f"{path}/points", {"points": points})
    wait_until(lambda: code_bits(server) < 8, "narrow codes")

    path = "/collections/faq"
    vectors = {"model": "old", "source": "text", "template": "Q: {text}", "distance": "Euclid"}
    server.call("PUT", path, {"vectors": vectors, "shard_number": 1})
    code = {"type": "text", "tokenizer": "code", "nested": "files"}
    for name, schema in {"text": {"type": "text", "scoring": True}, "files[].name": code}.items():
        server.call("PUT", f"{path}/index", {"field_name": name, "field_schema": schema})
    server.call("PUT", f"{path}/points", upsert_questions(range(4), False))
    server.call("POST", f"{path}/clone", {"new_name": "clone"})
    server.call("POST", f"{path}/model", {"model": "new", "hold": True})
    wait_until(lambda: alternate(server)["state"] == "held", "the vectors of the new model")


def code_bits(server):
    (index,) = server.call("GET", "/collections/passages")["vector_indexes"].values()
    return index.get("codes", {}).get("bits", 8)


def alternate(server):
    return server.call("GET", "/collections/faq")["derived_vectors"][""]["alternate"]


def _change(server):
    def ids(number):
        return {"points": [product_id(number)]}

    operations = [
        {"upsert": {"points": [product(PRODUCT_COUNT)]}},
        {"delete": ids(1)},
        {"delete": {"filter": {"must": [{"key": "stock", "range": {"gte": 20, "lte": 22}}]}}},
        {"set_payload": ids(3) | {"payload": {"sale": True}}},
        {"overwrite_payload": ids(4) | {"payload": {"stock": 4}}},
        {"delete_payload": ids(5) | {"keys": ["details"]}},
        {"update_vectors": {"points": [{"id": product_id(6), "vector": {"image": image(2000)}}]}},
        {"delete_vectors": ids(7) | {"vector": ["tokens"]}},
    ]
    server.call("POST", "/collections/products/points/batch", {"operations": operations})
    server.call(
        "POST", "/collections/products/id-sets/favorites/add", {"ids": favorites(True)[-1:]}
    )
    server.call("DELETE", "/collections/notes/tenants/globex")
    server.call("PUT", "/collections/articles/points", {"points": [article(ARTICLE_COUNT)]})
    server.call("POST", "/collections/articles/points/delete", {"points": [3]})

    server.call("PUT", "/collections/faq/points", upsert_questions([4], True))
    operations = [{"upsert": upsert_questions([2], True)}, {"delete": {"points": [3]}}]
    server.call("POST", "/collections/faq/points/batch", {"operations": operations, "atomic": True})
    server.call("POST", "/collections/clone/rename", {"new_name": "retired"})
    server.call("DELETE", "/collections/retired")


def _portable(member):
    """Omits what describes the machine, and the ballast, which the server creates again."""
    name = pathlib.PurePath(member.name).name
    if name.startswith(("LOG", "ballast", "ports.json")):
        return None
    if name.startswith("OPEN-"):  # The rest is the id of the machine's boot.
        member.name = member.name.replace(name, "OPEN-an-earlier-boot")
    member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
    return member


def write_fixture(binary):
    with contextlib.ExitStack() as stack:
        root = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        provider = stack.enter_context(contextlib.closing(FakeProvider()))
        env = ENVIRONMENT | vectron_process.SMALL_THRESHOLDS
        server, standby = (
            stack.enter_context(
                vectron_process.Server(
                    binary, root / name, root / f"{name}.log", flags(root, provider), env
                )
            ).start()
            for name in ("data", "standby")
        )
        version = server.http("GET", "/")[1]["vectron_version"]
        _create(server)
        key = server.admin("keys", "create", name="acme", read="notes", tenant="acme")
        (root / "secret").write_text(key["secret"])
        cursor = server.call("POST", "/collections/faq/changes", {"start": "now"})["cursor"]
        (root / "cursor").write_text(cursor)
        follow(standby, server)
        standby.stop()
        for name in ("products", "articles", "passages", "faq"):
            path = f"/collections/{name}"
            wait_until(lambda path=path: server.call("GET", path)["status"] == "green", "the index")
        server.restart()
        server.call("POST", "/backups?wait=true", {"name": "fixture", "api_keys": True})
        body = {"name": "fixture", "collections": ["faq"]}
        server.call("POST", "/backups?wait=true&target=encrypted", body)
        _change(server)
        server.kill9()
        with tarfile.open(FIXTURES / f"{version}.tar.xz", "x:xz") as archive:
            for name in ("data", "standby", "encrypted", "secret", "cursor"):
                archive.add(root / name, name, filter=_portable)
            print(f"wrote {archive.name}")


if __name__ == "__main__":
    write_fixture(pathlib.Path(sys.argv[1]).resolve())
