"""Near-duplicates: the groups equal those of a plain comparison of all pairs."""

import json

import numpy as np
import pytest

import vectron
from vectron.data import cli, duplicates
from vectron.data.errors import TransferError


def near_copies(count, dimension):
    """Returns vectors of which a third differ from an earlier one by a varying amount."""
    rng = np.random.default_rng(1)
    spread = 1 / np.sqrt(np.arange(1, dimension + 1))
    vectors = rng.normal(size=(count, dimension)) * spread + 0.5
    for row in range(3, count, 3):
        noise = rng.normal(size=dimension) * rng.uniform(0, 0.1)
        vectors[row] = vectors[rng.integers(row)] + noise
    return (vectors / np.linalg.norm(vectors, axis=1, keepdims=True)).astype(np.float32)


def expected_groups(vectors, distance, threshold):
    vectors = vectors.astype(np.float64)
    groups = [{row} for row in range(len(vectors))]
    for row, vector in enumerate(vectors):
        if distance in ("Cosine", "Dot"):
            is_near = vectors[:row] @ vector >= threshold
        else:
            order = 2 if distance == "Euclid" else 1
            is_near = np.linalg.norm(vectors[:row] - vector, order, axis=1) <= threshold
        for other in np.flatnonzero(is_near):
            merged = groups[row] | groups[other]
            for member in merged:
                groups[member] = merged
    return sorted({tuple(sorted(group)) for group in groups if len(group) > 1})


@pytest.mark.parametrize(
    ("distance", "threshold", "scale"),
    [
        ("Cosine", 0.995, 1),
        ("Dot", 0.995e50, 1e25),
        ("Euclid", 0.1e-25, 1e-25),
        ("Manhattan", 0.7, 1),
    ],
)
@pytest.mark.parametrize("dimension", [12, 96])
def test_no_pair_is_missed(distance, threshold, scale, dimension):
    vectors = near_copies(1300, dimension) * np.float32(scale)
    groups = duplicates.find_groups(vectors, distance, threshold)
    assert sorted(map(tuple, groups)) == expected_groups(vectors, distance, threshold)
    assert groups
    assert [len(group) for group in groups] == sorted(map(len, groups), reverse=True)


def test_equal_vectors_are_one_group():
    vectors = near_copies(3000, 64)[1::3].repeat([2000, 2, *[1] * 998], axis=0)
    expected = [list(range(2000)), [2000, 2001]]
    assert duplicates.find_groups(vectors, "Cosine", 1) == expected
    assert duplicates.find_groups(vectors, "Euclid", 0) == expected


def test_collection_and_command(shared_server, capsys):
    vectors = near_copies(1200, 16)
    url = shared_server.http_url
    with vectron.connect(url, grpc_port=shared_server.grpc_port) as client:
        items = client.collection("items")
        items.add([{"id": row, "n": row} for row in range(1200)], vectors={"image": vectors})
        items.add([{"id": 5000}], vectors={})
        found = items.duplicates(0.999, where={"n": {"$lt": 600}})
        assert sorted(map(tuple, found)) == expected_groups(vectors[:600], "Cosine", 0.999)
        assert items.duplicates(0.999, where={"n": -1}) == []
        with pytest.raises(ValueError, match="from -1 to 1"):
            items.duplicates(95)

        for tenant, rows in [("a", [0, 0, 1]), ("b", [0, 1, 1])]:
            client.collection("shared", tenant=tenant).add(ids=[1, 2, 3], vectors=vectors[rows])
        assert client.collection("shared", tenant="b").duplicates(1) == [[2, 3]]
        with pytest.raises(TransferError, match="has tenants"):
            client.collection("shared").duplicates(1)

        field = {"size": 3, "distance": "Cosine", "datatype": "uint8"}
        client.api.create_collection("bytes", vectors=field)
        client.collection("bytes").add(ids=[1, 2, 3], vectors=[[10, 1, 0], [20, 2, 0], [9, 9, 9]])
        assert client.collection("bytes").duplicates(1) == [[1, 2]]
        pair = client.search_matrix_pairs("bytes", limit=1).pairs[0]
        assert (pair.a, pair.b, pair.score) == (1, 2, pytest.approx(1))

    assert cli.main(["duplicates", "items", "--threshold=0.999", f"--url={url}"]) == 0
    lines = capsys.readouterr().out.splitlines()
    expected = expected_groups(vectors, "Cosine", 0.999)
    assert sorted(tuple(json.loads(line)) for line in lines) == expected
    assert cli.main(["duplicates", "items", "--threshold=1", "--using=x", f"--url={url}"]) == 1
    assert "no dense vector field 'x'" in capsys.readouterr().err
