"""Tests starting a server whose data directory has missing files.

If the file belongs to a shard, the server starts, but requests to that shard fail. If any other
file is missing, the server does not start. In both cases the error names the file.

A crash while a collection is being created or dropped must not prevent the next start.
"""

import random
import shutil
import threading

import pytest

from vectron_tools.polling import wait_until

DIMENSION = 8
COLLECTION = {"vectors": {"size": DIMENSION, "distance": "Dot"}}


def vector(point):
    return [float((point * 5 + i) % 17 + 1) for i in range(DIMENSION)]


def fill(server, name="c", count=300):
    code, body = server.http("PUT", f"/collections/{name}", COLLECTION)
    assert code == 200, body
    code, body = server.http(
        "PUT",
        f"/collections/{name}/points",
        {"points": [{"id": i, "vector": vector(i)} for i in range(count)]},
    )
    assert code == 200, body


def count(server, name="c"):
    code, body = server.http("POST", f"/collections/{name}/points/count", {})
    return body["result"]["count"] if code == 200 else None


def only(paths):
    found = list(paths)
    assert len(found) == 1, found
    return found[0]


def shard_dir(data):
    return only((data / "shards").glob("shard-*"))


def store_dir(data):
    """Returns the directory of the shard's store, which is a RocksDB database."""
    return only((shard_dir(data)).glob("state-*/store"))


# Each function takes the data directory and returns (path to remove, path expected in the error).
CASES = {
    "the manifest of a store": lambda data: (only(store_dir(data).glob("MANIFEST-*")),) * 2,
    "the store's CURRENT": lambda data: (store_dir(data) / "CURRENT",) * 2,
    # A kill can leave the input of a compaction behind, which nothing needs. The first file is not
    # compacted in this test.
    "an SST file of a store": lambda data: (min(store_dir(data).glob("*.sst")),) * 2,
    "a store": lambda data: (store_dir(data),) * 2,
    "a shard's state": lambda data: (store_dir(data).parent,) * 2,
    "a shard's CURRENT": lambda data: (shard_dir(data) / "CURRENT",) * 2,
    "a shard": lambda data: (shard_dir(data),) * 2,
    "all shards": lambda data: (data / "shards", shard_dir(data)),
    "the raft log": lambda data: (data / "raft",) * 2,
    "the files of the raft log": lambda data: (only((data / "raft").glob("*.log")), data / "raft"),
    "the cluster metadata": lambda data: (data / "placement",) * 2,
}


@pytest.mark.parametrize("stop", ["stop", "kill9"])
@pytest.mark.parametrize("case", CASES)
def test_missing_file_is_reported(server, case, stop):
    fill(server)
    # First restart cleanly. This flushes the store, so that SST files exist in the kill9 case too.
    assert server.stop() == 0
    server.start()
    getattr(server, stop)()
    path, reported = CASES[case](server.data_dir)
    moved = path.with_name(path.name + ".moved")
    # Move a shard directory out of shards/, where an unexpected name would cause a different error.
    if path.parent.name == "shards":
        moved = server.data_dir.with_name("moved")
    shutil.move(path, moved)
    for _ in range(2):  # the second start must fail in the same way
        if path.is_relative_to(server.data_dir / "shards"):
            code, body = server.start().http("POST", "/collections/c/points/count", {})
            assert code == 500 and str(reported) in body["status"]["error"], body
            assert server.stop() == 0
            continue
        before = len(server.log())
        server.spawn()
        assert server.wait_exit(30) == 4, server.log()[before:]
        output = server.log()[before:]
        assert "vectron: " in output and str(reported) in output, output
    if path.exists():
        shutil.rmtree(path)
    shutil.move(moved, path)
    server.start()
    assert count(server) == 300


def test_crash_during_create_and_drop_leaves_no_partial_collection(server):
    """Kills the server at random times while collections are created and dropped."""
    fill(server, "kept", 50)
    rng = random.Random(20240611)
    for round_number in range(8):
        stop = threading.Event()
        names = []

        def churn(worker, stop=stop, names=names, round_number=round_number):
            i = 0
            while not stop.is_set():
                name = f"c{worker}-{round_number}-{i}"
                names.append(name)
                i += 1
                try:
                    if server.http("PUT", f"/collections/{name}", COLLECTION, 10)[0] == 200:
                        server.http(
                            "PUT",
                            f"/collections/{name}/points",
                            {"points": [{"id": 1, "vector": vector(1)}]},
                            10,
                        )
                        if i % 4 != 0:
                            server.http("DELETE", f"/collections/{name}", timeout_s=10)
                except OSError:
                    return

        threads = [threading.Thread(target=churn, args=(n,)) for n in range(3)]
        for thread in threads:
            thread.start()
        target = rng.randint(4, 16)
        wait_until(lambda names=names, target=target: len(names) >= target)
        server.kill9()
        stop.set()
        for thread in threads:
            thread.join()
        server.start(30)
        assert count(server, "kept") == 50
        listed = [c["name"] for c in server.http("GET", "/collections")[1]["result"]["collections"]]
        for name in listed:
            assert count(server, name) in (0, 1, 50), name
            if name != "kept":
                assert server.http("DELETE", f"/collections/{name}")[0] == 200
    for dropped in server.call("GET", "/dropped-collections")["collections"]:
        server.call("POST", f"/collections/{dropped['name']}/purge", {})
    wait_until(lambda: len(list((server.data_dir / "shards").glob("shard-*"))) == 1)
