"""The contents of the fixtures that freeze the stored formats, and the program that writes one.

    PYTHONPATH=python build/venv/bin/python tests/upgrade/release_fixture.py build/release/vectron

A fixture is an archive of a data directory whose server was killed. It holds checkpointed shards,
a backup of them, and later changes that exist only in the Raft log. The tests compare it with the
functions below, so keep what those return for the releases that already have a fixture.
"""

import io
import math
import pathlib
import sys
import tarfile
import tempfile
import uuid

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
    with (
        tempfile.TemporaryDirectory() as directory,
        vectron_process.Server(
            binary,
            f"{directory}/data",
            f"{directory}/log",
            env=ENVIRONMENT | vectron_process.SMALL_THRESHOLDS,
        ) as server,
    ):
        server.start()
        version = server.http("GET", "/")[1]["vectron_version"]
        _create(server)
        secret = server.admin("keys", "create", name="acme", read="notes", tenant="acme")["secret"]
        for path in ("/collections/products", "/collections/articles"):
            wait_until(lambda path=path: server.call("GET", path)["status"] == "green", "the index")
        server.restart()
        server.call("POST", "/backups?wait=true", {"name": "fixture", "api_keys": True})
        _change(server)
        server.kill9()
        with tarfile.open(FIXTURES / f"{version}.tar.xz", "x:xz") as archive:
            archive.add(server.data_dir, "data", filter=_portable)
            member = tarfile.TarInfo("secret")
            member.size = len(secret)
            archive.addfile(member, io.BytesIO(secret.encode()))
            print(f"wrote {archive.name}")


if __name__ == "__main__":
    write_fixture(pathlib.Path(sys.argv[1]).resolve())
