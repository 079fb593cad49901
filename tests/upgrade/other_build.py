"""The two builds of one version, which differ in their RocksDB, read each other's files.

`make test-optimized` runs this file, and names the second build in VECTRON_OTHER_BINARY.
"""

import os
import pathlib
import subprocess

import numpy as np

PATH = "/collections/c"
COUNT = 300


def test_builds_take_turns_on_one_data_directory(make_server, binary):
    builds = [binary, pathlib.Path(os.environ["VECTRON_OTHER_BINARY"])]
    # Vectors of this size go to blob files, whose checksums the builds compute differently.
    rows = np.random.default_rng(1).standard_normal((4 * COUNT, 256), np.float32).tolist()
    server = make_server()
    for turn in range(4):
        server.binary = builds[turn % 2]
        server.start()
        if turn == 0:
            server.call("PUT", PATH, {"vectors": {"size": 256, "distance": "Euclid"}})
        ids = range((turn + 1) * COUNT)
        points = [{"id": i, "vector": rows[i], "payload": {"i": i}} for i in ids[-COUNT:]]
        server.call("PUT", f"{PATH}/points", {"points": points})
        found = server.call("POST", f"{PATH}/points", {"ids": list(ids), "with_vector": True})
        assert [point["payload"]["i"] for point in found] == list(ids)
        assert np.array_equal(np.float32([point["vector"] for point in found]), rows[: len(ids)])
        server.stop()


def test_released_build_has_no_test_hooks_of_rocksdb(binary):
    symbols = subprocess.check_output(["nm", "--demangle", binary], text=True)
    assert "rocksdb::DBImpl" in symbols
    assert "rocksdb::SyncPoint::Process" not in symbols
