"""Tests importing files that other programs wrote, including bad rows, faults and credentials."""

import contextlib
import datetime
import decimal
import gzip
import itertools
import json
import threading
import tracemalloc
import uuid

import grpc
import numpy as np
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
from data_support import block_after, grpc_proxy, rest, rest_proxy, write_jsonl
from google.rpc import error_details_pb2, status_pb2
from grpc_status import rpc_status

import vectron
from vectron.data import cli

SPARSE = {"indices": [1], "values": [0.5]}


def numbered_rows(count):
    return [{"id": n, "vector": [n, 1], "payload": {"n": n}} for n in range(count)]


def by_id(rows):
    return {row["id"]: {"vector": row["vector"], "payload": row["payload"]} for row in rows}


def skipped_rows(path):
    return {entry["row"]: entry for entry in map(json.loads, path.read_text().splitlines())}


def test_parquet_columns_are_mapped(tool, shared_server, stored_points):
    keys = [uuid.UUID(int=1), uuid.UUID(int=2)]
    columns = {
        "key": pa.array([key.bytes for key in keys], pa.binary(16)),
        "emb": pa.array([[1, 2, 3], [4, 5, 6]], pa.list_(pa.float64(), 3)),
        "terms": [{"indices": [9, 2], "values": [0.5, 2.0]}, None],
        "late": [None, [[1.0, 0.0], [0.0, 1.0]]],
        "title": pa.array(["a", None]).dictionary_encode(),
        "price": [decimal.Decimal("1.25"), decimal.Decimal("3.00")],
        "at": pa.array([datetime.datetime(2024, 3, 1, 9)] * 2, pa.timestamp("ns", "UTC")),
        "place": [{"lat": 1.5, "lon": 2.0}] * 2,
        "tags": pa.array([[("k", 1)], []], pa.map_(pa.string(), pa.int8())),
        "secret": [1, 2],
    }
    pq.write_table(pa.table(columns), "in.parquet")
    flags = "--id key --vector text=emb --vector terms --vector late --exclude secret"
    tool.ok("import", "mapped", "in.parquet", *flags.split(), "--distance", "Dot", "--shards", 2)

    params = rest(shared_server, "GET", "/collections/mapped")["config"]["params"]
    assert {name: (v["size"], v["distance"]) for name, v in params["vectors"].items()} == {
        "text": (3, "Dot"),
        "late": (2, "Dot"),
    }
    assert list(params["sparse_vectors"]) == ["terms"] and params["shard_number"] == 2
    common = {"at": "2024-03-01T09:00:00Z", "place": {"lat": 1.5, "lon": 2}}
    assert stored_points(shared_server, "mapped") == {
        str(keys[0]): {
            "vector": {"text": [1, 2, 3], "terms": {"indices": [2, 9], "values": [2, 0.5]}},
            "payload": {"title": "a", "price": 1.25, "tags": {"k": 1}} | common,
        },
        str(keys[1]): {
            "vector": {"text": [4, 5, 6], "late": [[1, 0], [0, 1]]},
            "payload": {"title": None, "price": 3, "tags": {}} | common,
        },
    }


@pytest.mark.parametrize("distance", ["Dot", "Cosine"])
@pytest.mark.parametrize(
    ("datatype", "values", "rounded"),
    [
        (
            "float16",
            [-0.5, 0.1, 5e-8, 2.75, 2049, 2051],
            [-0.5, 0.0999755859375, 2**-24, 2.75, 2048, 2052],
        ),
        ("uint8", [0, 0, 1, 2, 254, 255], [0, 0, 1, 2, 254, 255]),
    ],
)
def test_verification_accepts_datatype_rounding_but_not_other_differences(
    tool, shared_server, stored_points, tmp_path, distance, datatype, values, rounded
):
    name = f"{datatype}_{distance}"
    dense = {"size": 6, "distance": distance, "datatype": datatype}
    vectors = {
        "dense": dense,
        "multi": dense | {"multivector_config": {"comparator": "max_sim"}},
        "full": {"size": 1, "distance": distance},
    }
    rest(shared_server, "PUT", f"/collections/{name}", {"vectors": vectors})
    vector = {"dense": values, "multi": [values] * 2, "full": [2049.5]}
    write_jsonl(tmp_path / "in.jsonl", [{"id": 1, "vector": vector}])
    assert tool.ok("import", name, "in.jsonl", "--append")["verified"]
    tool.ok("export", name, "out")
    tool.ok("import", f"{name}_copy", "out")
    expected = vector | {"dense": rounded, "multi": [rounded] * 2}
    for each in (name, f"{name}_copy"):
        assert stored_points(shared_server, each)[1]["vector"] == expected

    def tamper(method, context, forward):
        response = forward()
        if method == "StoreVector":
            point = {"id": 1, "vector": {"dense": [*values[:3], 3, *values[4:]]}}
            rest(shared_server, "PUT", f"/collections/{name}/points/vectors", {"points": [point]})
        return response

    with grpc_proxy(shared_server.grpc_address, tamper) as address:
        message = tool.fails("import", name, "in.jsonl", "--append", "--grpc", address)
    assert "id 1 has different vectors" in message


def test_uint8_field_does_not_clamp_silently(tool, shared_server):
    vectors = {"size": 2, "distance": "Dot", "datatype": "uint8"}
    rest(shared_server, "PUT", "/collections/clamped", {"vectors": vectors})
    np.save("in.npy", np.int8([[1, 2], [-5, 2]]))
    assert "row 2: the uint8 vector field" in tool.fails("import", "clamped", "in.npy", "--append")


def test_default_ids_continue_across_files(tool, shared_server, stored_points, tmp_path):
    (tmp_path / "in").mkdir()
    pq.write_table(pa.table({"vector": [[1.0, 1.0], [2.0, 1.0]]}), "in/a.parquet")
    np.save("in/b.npy", np.asfortranarray([[3, 1], [4, 1]], ">f2"))
    write_jsonl(tmp_path / "in/c.jsonl", [{"vector": [5, 1]}])
    tool.ok("import", "numbered", "in")
    expected = {n: {"vector": [n + 1, 1], "payload": {}} for n in range(5)}
    assert stored_points(shared_server, "numbered") == expected
    assert "--append" in tool.fails("import", "numbered", "in")


def test_append_without_ids_never_replaces_points(tool, shared_server, stored_points):
    np.save("january.npy", [[n, 1] for n in range(100)])
    np.save("february.npy", [[n, 1] for n in range(100, 160)])
    tool.ok("import", "months", "january.npy")
    arguments = ["import", "months", "february.npy", "--append"]
    assert "Pass --first-id 100 " in tool.fails(*arguments)
    assert "replace the point 99 " in tool.fails(*arguments, "--first-id", 99)
    assert "another --distance" in tool.fails(*arguments, "--first-id", 100, "--distance", "Dot")
    assert tool.ok(*arguments, "--first-id", 100)["replaced"] == 0
    expected = {n: {"vector": [n, 1], "payload": {}} for n in range(160)}
    assert stored_points(shared_server, "months") == expected


def test_replaced_points_are_counted(tool, tmp_path):
    write_jsonl(tmp_path / "a.jsonl", numbered_rows(5))
    write_jsonl(tmp_path / "b.jsonl", numbered_rows(9)[3:])
    message = tool.fails("import", "replaced", "a.jsonl", "b.jsonl")
    assert "the id 3 is in a.jsonl, row 4 and in b.jsonl, row 1" in message
    tool.ok("import", "replaced", "a.jsonl")
    result = tool.run("import", "replaced", "b.jsonl", "--append")
    assert result.summaries[0]["replaced"] == 2 and "warning: 2 rows replaced" in result.stderr


def test_two_spellings_of_a_uuid_are_one_id(tool, tmp_path):
    key = uuid.UUID(int=0xABC)
    write_jsonl(tmp_path / "in.jsonl", [{"id": i, "vector": [1]} for i in (key.hex, str(key))])
    message = tool.fails("import", "spellings", "in.jsonl")
    assert f"returns them as {key}" in message and "row 1 and in in.jsonl, row 2" in message


def test_payload_is_never_nested_by_accident(tool, shared_server, stored_points, tmp_path):
    def payloads(name, rows, *flags):
        tool.ok("import", name, write_jsonl(tmp_path / "in.jsonl", rows), *flags)
        return [point["payload"] for point in stored_points(shared_server, name).values()]

    dump = [row | {"shard_key": None, "order_value": None} for row in numbered_rows(2)]
    assert payloads("dump", dump) == [{"n": 0}, {"n": 1}]
    first, second = numbered_rows(2)
    rows = [first, second | {"v": 3}]
    assert payloads("flat", rows, "--flatten", "payload") == [{"n": 0}, {"n": 1, "v": 3}]
    assert payloads("nested", rows, "--no-flatten")[0] == {"payload": {"n": 0}}
    assert "there are other columns too: v" in tool.fails("import", "unclear", "in.jsonl")
    write_jsonl(tmp_path / "in.jsonl", [first, second | {"n": 3}])
    message = tool.fails("import", "clash", "in.jsonl", "--flatten", "payload")
    assert "row 2: 'n' is both a column and a member" in message


def test_dry_run_prints_the_mapping_and_writes_nothing(tool, shared_server):
    embedding = pa.array([[5, 6]], pa.list_(pa.int8()))
    columns = {"bbox": [[0.5]], "embedding": embedding, "raw": [b"x"], "html": ["<p>"]}
    pq.write_table(pa.table(columns), "in.parquet")
    result = tool.run("import", "dry", "in.parquet", "--exclude", "html", "--dry-run")
    assert [" ".join(line.split()) for line in result.stderr.splitlines()] == [
        "1 rows in in.parquet:",
        "column type stored as",
        "(row number) id, from 0",
        "embedding list<int8> vector",
        "html string left out",
        "bbox list<double> payload field",
        "raw binary payload field, binary values as Base64",
    ]
    assert result.code == 0 and shared_server.http("GET", "/collections/dry")[0] == 404


@pytest.mark.parametrize(
    ("columns", "message"),
    [
        ({"title_emb": [[1.0]], "body_emb": [[1.0]]}, "could be vectors (title_emb, body_emb)"),
        ({"codes": [[1]], "bbox": [[1.0]]}, "could be vectors (codes, bbox)"),
        ({"embedding": ["[1.0]"], "bbox": [[1.0]]}, "could be vectors (embedding, bbox)"),
        ({"embedding": ["AACAPw=="], "box_vec": [[1.0]]}, "no column clearly holds vectors"),
        ({"dense": [[1.0]], "sparse_embedding": [SPARSE]}, "(dense, sparse_embedding)"),
        ({"embedding": [[1.0]], "terms": [SPARSE]}, "(embedding, terms)"),
        ({"embedding": [SPARSE], "dense": [[1.0]]}, "(embedding, dense)"),
        ({"features": [[1.0]], "embedding_tokens": [[101]]}, "(features, embedding_tokens)"),
        ({"openai": [[1.0]], "embedded_boxes": [[1.5]]}, "(openai, embedded_boxes)"),
        ({"embedded_pages": [[1, 2]]}, "no column clearly holds vectors"),
        ({"input_ids": [[101, 7592]]}, "no column clearly holds vectors"),
        ({"_id": ["a"], "vector": [[1.0]]}, "Pass --id _id, or --first-id 0"),
        ({"vector": [[2**24 + 1]]}, "row 1: 'vector': Integer value 16777217"),
    ],
)
def test_ambiguous_columns_are_refused(tool, shared_server, columns, message):
    pq.write_table(pa.table(columns), "in.parquet")
    assert message in tool.fails("import", "ambiguous", "in.parquet")
    assert shared_server.http("GET", "/collections/ambiguous")[0] == 404


@pytest.mark.parametrize("suffix", ["parquet", "jsonl", "csv"])
def test_vectors_in_strings_compete_with_other_lists(tool, tmp_path, suffix):
    rows = [{"note": "[1] Smith", "openai": v, "bbox": [0.5]} for v in (None, "[0.1 -2e-3]")]
    pq.write_table(pa.Table.from_pylist(rows), "in.parquet")
    write_jsonl(tmp_path / "in.jsonl", rows)
    (tmp_path / "in.csv").write_text("note,openai,bbox\n[1] Smith,[0.1 -2e-3],[0.5]\n")
    assert "could be vectors (openai, bbox)" in tool.fails("import", "printed", f"in.{suffix}")


def test_append_does_not_guess_other_types(tool, shared_server, stored_points, tmp_path):
    def arguments(name, rows):
        (tmp_path / "in.csv").write_text(f"id,vector,zip\n{rows}\n")
        return "import", name, "in.csv", "--append"

    tool.ok(*arguments("numbers", "1,[1.5],10115"))
    message = tool.fails(*arguments("numbers", "1,[2.5],10115\nx,[2.5],01067"))
    assert "id: looks like string, but the collection has number values" in message
    assert "zip: looks like string" in message
    tool.ok(*arguments("numbers", "2,[1.5],0.5"))

    tool.ok(*arguments("strings", "1,[1.5],10115\nx,[1.5],01067"))
    again = arguments("strings", "1,[2.5],10115")
    assert "id: looks like integer, but the collection has string values" in tool.fails(*again)
    assert tool.ok(*again, "--type", "id=string", "--type", "zip=string")["replaced"] == 1
    assert stored_points(shared_server, "strings")["1"]["payload"] == {"zip": "10115"}


def test_data_directory_instead_of_a_server(binary, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("VECTRON_BINARY", str(binary))
    write_jsonl(tmp_path / "in.jsonl", numbered_rows(3))
    assert cli.main(["import", "local", "in.jsonl", "--data-dir", "data", "--distance", "Dot"]) == 0
    with contextlib.closing(vectron.open("data")) as client:
        points, _ = client.scroll("local", with_vectors=True)
    assert by_id(map(dict, points)) == by_id(numbered_rows(3))


def test_files_of_one_import_must_agree(tool, tmp_path):
    write_jsonl(tmp_path / "a.jsonl", [{"id": 1, "vector": [1]}])
    write_jsonl(tmp_path / "b.jsonl", [{"vector": [1]}])
    assert "b.jsonl has no column 'id'" in tool.fails("import", "disagree", "a.jsonl", "b.jsonl")


@pytest.mark.parametrize(
    ("function", "replacement", "message"),
    [
        ("arrow_values._fraction", lambda nanoseconds: "", "has a different payload"),
        ("arrow_values.vectors", lambda array: [bytes(4)] * len(array), "has different vectors"),
        ("mapping.Mapping.raw_id", lambda self, record: record["id"] - 1, "id 1 is missing"),
    ],
)
def test_verification_finds_mistakes_of_the_conversion(
    tool, monkeypatch, function, replacement, message
):
    at = pa.array([1], pa.timestamp("ms"))
    pq.write_table(pa.table({"id": [1], "vector": [[1.0]], "at": at}), "in.parquet")
    monkeypatch.setattr(f"vectron.data.{function}", replacement)
    assert message in tool.fails("import", function, "in.parquet")


def test_parquet_vector_column_is_detected_automatically(tool, shared_server, stored_points):
    tensors = pa.FixedShapeTensorArray.from_numpy_ndarray(np.float32([[1, 2], [3, 4]]))
    pq.write_table(pa.table({"e": tensors}), "tensor.parquet")
    tool.ok("import", "guessed", "tensor.parquet")
    assert stored_points(shared_server, "guessed") == {
        0: {"vector": [1, 2], "payload": {}},
        1: {"vector": [3, 4], "payload": {}},
    }


def test_nanoseconds_are_kept_even_in_nested_values(tool, shared_server, stored_points):
    at, text = pa.timestamp("ns", "UTC"), "1970-01-01T00:00:00.000001001Z"
    columns = {
        "vector": [[1.0]],
        "edits": pa.array([[{"at": 1001}]], pa.list_(pa.struct({"at": at}))),
        "seen": pa.array([[("k", 1001)]], pa.map_(pa.string(), at)),
        "opens": pa.array([1001], pa.time64("ns")),
        "took": pa.array([1001], pa.duration("ns")),
    }
    pq.write_table(pa.table(columns), "in.parquet")
    tool.ok("import", "nanoseconds", "in.parquet")
    assert stored_points(shared_server, "nanoseconds")[0]["payload"] == {
        "edits": [{"at": text}],
        "seen": {"k": text},
        "opens": "00:00:00.000001001",
        "took": "PT0.000001001S",
    }


@pytest.mark.parametrize("name", ["in.jsonl", "in.json", "in.jsonl.gz"])
def test_jsonl_from_other_programs(tool, shared_server, stored_points, tmp_path, name):
    row = {"id": 1, "vector": [1, 2], "x": [np.nan, -np.inf], "text": 'a " NaN \\'}
    data = (json.dumps(row) + "\r\n").encode("utf-8-sig")
    (tmp_path / name).write_bytes(gzip.compress(data) if name.endswith(".gz") else data)
    assert "row 1: 'x': JSON cannot hold NaN" in tool.fails("import", name, name)
    tool.ok("import", name, name, "--non-finite-as-null")
    payload = {"x": [None, None], "text": row["text"]}
    assert stored_points(shared_server, name) == {1: {"vector": [1, 2], "payload": payload}}


def test_missing_id_and_missing_vector_are_reported(tool, tmp_path):
    rows = [{"vector": [1, 2]}, {"id": 6}, {"id": 7, "vector": [1, 2]}]
    write_jsonl(tmp_path / "in.jsonl", rows)
    assert "row 1: 'id' is missing" in tool.fails("import", "misplaced", "in.jsonl")
    warnings = tool.run("import", "misplaced", "in.jsonl", "--skip-bad-rows").stderr
    assert "1 of 2 points have no vector" in warnings and "in.jsonl, row 2." in warnings


def test_numpy_with_ids_and_payloads(tool, shared_server, stored_points, tmp_path):
    np.save("v.npy", np.array([[1, 2], [3, 4]], np.uint8))
    key = uuid.UUID(int=0xABC)
    rows = [{"sku": key.hex.upper(), "color": "red"}, {"sku": 9}]
    write_jsonl(tmp_path / "rows.jsonl", rows)
    tool.ok("import", "matrix", "v.npy", "--payloads", "rows.jsonl", "--id", "sku")
    assert stored_points(shared_server, "matrix") == {
        str(key): {"vector": [1, 2], "payload": {"color": "red"}},
        9: {"vector": [3, 4], "payload": {}},
    }
    write_jsonl(tmp_path / "rows.jsonl", rows[:1])
    assert "has 2 rows" in tool.fails("import", "short", "v.npy", "--payloads", "rows.jsonl")


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("two.parquet", "several columns could be vectors (a, b)"),
        ("two.parquet --vector c", "no column 'c'. The columns are: a, b, s"),
        ("two.parquet --vector s", "the column 's' has the type string"),
        ("text.parquet", "text.parquet is not a readable Parquet file"),
        ("text.npy", "text.npy is not a readable .npy file"),
        ("text.jsonl", "text.jsonl, row 1: "),
        ("pickle.npy", "pickle.npy is not a readable .npy file"),
        ("absent.jsonl", "No such file"),
        ("absent", "No such file"),
        ("text.orc", "expected a .parquet, .jsonl, .csv, .tsv or .npy file"),
        ("text.jsonl.gz", "text.jsonl.gz: cannot read from row 1"),
        ("cut.jsonl.gz", "cut.jsonl.gz: cannot read from row"),
        ("empty.jsonl", "the input has no rows"),
        ("other.jsonl", "The unused columns are: title (JSON)"),
    ],
)
def test_unusable_input_creates_nothing(tool, shared_server, tmp_path, arguments, message):
    pq.write_table(pa.table({"a": [[1.0]], "b": [[1.0]], "s": ["x"]}), "two.parquet")
    np.save("pickle.npy", np.array([[{}]]))
    write_jsonl(tmp_path / "empty.jsonl", [])
    other = write_jsonl(tmp_path / "other.jsonl", [{"id": 1, "title": "a"}])
    (tmp_path / "cut.jsonl.gz").write_bytes(gzip.compress(other.read_bytes())[:-10])
    for suffix in ("parquet", "npy", "jsonl", "jsonl.gz", "orc"):
        (tmp_path / f"text.{suffix}").write_text("plain text")
    assert message in tool.fails("import", "unusable", *arguments.split())
    assert shared_server.http("GET", "/collections/unusable")[0] == 404


def test_bad_rows_stop_the_import_or_are_logged(tool, shared_server, stored_points, tmp_path):
    rows = numbered_rows(40)
    bad = {
        13: ({"id": 100, "vector": [1, 2, 3]}, "dimension"),
        14: ('{"id": 101, "vector": [1,', "truncated"),
        21: ({"id": -1, "vector": [1, 2]}, "the id is -1"),
        22: ({"vector": [1, 2]}, "'id' is missing"),
        30: ({"id": 102, "vector": [1, "2"]}, "Expected `float`"),
        31: ({"id": 103, "vector": [1e39, 1]}, "finite"),
        32: ({"id": 104, "vector": [1, 2], "payload": [1]}, "object"),
        33: ({"id": 105, "vector": {"s": {"indices": [1], "values": []}}}, "1 indices"),
    }
    lines = [bad[row][0] if row in bad else rows.pop(0) for row in range(1, 49)]
    write_jsonl(tmp_path / "in.jsonl", [*lines, ""])
    arguments = ["import", "bad", "in.jsonl", "--batch-size", 10]
    message = tool.fails(*arguments)
    assert "in.jsonl, row 13: " in message and "dimension" in message

    summary = tool.ok(*arguments, "--skip-bad-rows")
    assert (summary["resumed_at"], summary["written"], summary["skipped"]) == (10, 40, len(bad))
    logged = skipped_rows(tmp_path / "bad.skipped.log")
    assert list(logged) == list(bad)
    for row, (_, reason) in bad.items():
        assert logged[row]["file"] == "in.jsonl" and reason in logged[row]["reason"]
    assert stored_points(shared_server, "bad") == by_id(numbered_rows(40))


def test_bad_parquet_rows(tool, shared_server, stored_points, tmp_path):
    vectors = [[1.0, 2.0], [1.0, 2.0], [], [1.0, None], [1.0], [3.0, 4.0]]
    table = pa.table({"id": [0, None, 2, 3, 4, 5], "v": vectors})
    pq.write_table(table, "in.parquet", row_group_size=4)
    tool.ok("import", "bad_parquet", "in.parquet", "--skip-bad-rows")
    assert list(skipped_rows(tmp_path / "bad_parquet.skipped.log")) == [2, 3, 4, 5]
    assert list(stored_points(shared_server, "bad_parquet")) == [0, 5]


def test_modified_input_requires_the_restart_flag(tool, shared_server, tmp_path):
    write_jsonl(tmp_path / "in.jsonl", [*numbered_rows(3), "oops"])
    tool.fails("import", "fixed", "in.jsonl", "--batch-size", 1)
    write_jsonl(tmp_path / "in.jsonl", numbered_rows(5))
    assert "--restart" in tool.fails("import", "fixed", "in.jsonl")
    assert tool.ok("import", "fixed", "in.jsonl", "--restart")["written"] == 5


def test_checkpoint_is_rejected_after_the_collection_is_recreated(tool, shared_server, tmp_path):
    write_jsonl(tmp_path / "in.jsonl", [*numbered_rows(3), "oops"])
    tool.fails("import", "again", "in.jsonl", "--batch-size", 1)
    rest(shared_server, "DELETE", "/collections/again")
    rest(shared_server, "PUT", "/collections/again", {"vectors": {"size": 2, "distance": "Dot"}})
    assert "different collection" in tool.fails("import", "again", "in.jsonl", "--skip-bad-rows")


@pytest.mark.parametrize("suffix", ["parquet", "npy"])
def test_killed_import_resumes(tool, shared_server, stored_points, tmp_path, suffix):
    matrix = np.column_stack([np.arange(1000), np.ones(1000)])
    matrix[[5, 900], 1] = np.inf
    np.save("in.npy", matrix)
    pq.write_table(pa.table({"v": matrix.tolist()}), "in.parquet", row_group_size=30)
    name = f"killed_{suffix}"
    arguments = ["import", name, f"in.{suffix}", "--batch-size", 50, "--skip-bad-rows"]
    checkpoint = tmp_path / f"{name}.checkpoint"

    def has_progress():
        return checkpoint.exists() and json.loads(checkpoint.read_text())["position"] > 0

    with grpc_proxy(shared_server.grpc_address, block_after("StoreVector", 18)) as address:
        tool.kill_when(has_progress, *arguments, "--grpc", address, "--parallel", 1)
    assert 0 < len(stored_points(shared_server, name)) < 900
    with open(tmp_path / f"{name}.skipped.log", "a") as log:
        log.write('{"torn')

    summary = tool.ok(*arguments)
    assert summary["resumed_at"] > 0 and (summary["written"], summary["skipped"]) == (998, 2)
    assert list(skipped_rows(tmp_path / f"{name}.skipped.log")) == [6, 901]
    expected = {n: {"vector": [n, 1], "payload": {}} for n in range(1000) if n not in (5, 900)}
    assert stored_points(shared_server, name) == expected
    assert not checkpoint.exists()


def abort(context, code, reason):
    status = status_pb2.Status(code=code.value[0], message=reason)
    status.details.add().Pack(error_details_pb2.ErrorInfo(reason=reason, domain="vectron"))
    context.abort_with_status(rpc_status.to_status(status))


def test_transient_errors_are_retried(tool, shared_server, stored_points, tmp_path):
    write_jsonl(tmp_path / "in.jsonl", numbered_rows(20))
    errors = [
        (grpc.StatusCode.DEADLINE_EXCEEDED, "OUTCOME_UNKNOWN"),
        (grpc.StatusCode.UNAVAILABLE, "UNAVAILABLE"),
        (grpc.StatusCode.RESOURCE_EXHAUSTED, "OVERLOADED"),
    ]
    remaining = {method: list(errors) for method in ("CreateCollection", "StoreVector")}
    remaining["StoreVector"].insert(0, (grpc.StatusCode.FAILED_PRECONDITION, "OUTCOME_FORGOTTEN"))

    def inject_errors(method, context, forward):
        if not remaining.get(method):
            return forward()
        code, reason = remaining[method].pop()
        if reason == "OUTCOME_UNKNOWN":
            forward()
        abort(context, code, reason)

    with grpc_proxy(shared_server.grpc_address, inject_errors) as address:
        tool.ok("import", "retried", "in.jsonl", "--grpc", address)
    assert not any(remaining.values())
    assert stored_points(shared_server, "retried") == by_id(numbered_rows(20))


def test_full_disk_fails_the_import_even_with_skip_bad_rows(tool, shared_server, tmp_path):
    write_jsonl(tmp_path / "in.jsonl", numbered_rows(4))

    def disk_full(method, context, forward):
        if method == "StoreVector":
            abort(context, grpc.StatusCode.RESOURCE_EXHAUSTED, "DISK_FULL")
        return forward()

    arguments = ["import", "full", "in.jsonl", "--skip-bad-rows"]
    with grpc_proxy(shared_server.grpc_address, disk_full) as address:
        assert "DISK_FULL" in tool.fails(*arguments, "--grpc", address)
    assert tool.ok(*arguments)["written"] == 4


def test_last_duplicate_wins_although_an_earlier_batch_is_slow(
    tool, shared_server, stored_points, tmp_path
):
    write_jsonl(tmp_path / "in.jsonl", [{"id": 1, "vector": [n, 1]} for n in range(2)])
    calls, overtaken = itertools.count(), threading.Event()

    def delay_first(method, context, forward):
        if method != "StoreVector":
            return forward()
        if next(calls) == 0:
            overtaken.wait(0.3)
        response = forward()
        overtaken.set()
        return response

    with grpc_proxy(shared_server.grpc_address, delay_first) as address:
        flags = ["--batch-size", 1, "--grpc", address, "--allow-duplicate-ids"]
        assert tool.ok("import", "twice", "in.jsonl", *flags)["replaced"] == 1
    assert stored_points(shared_server, "twice")[1]["vector"] == [1, 1]


def test_verification_finds_lost_and_altered_points(tool, shared_server, tmp_path):
    write_jsonl(tmp_path / "in.jsonl", numbered_rows(5))
    path = "/collections/altered/points"

    def tamper(method, context, forward):
        response = forward()
        if method == "StoreVector":
            rest(shared_server, "POST", f"{path}/delete", {"points": [1]})
            rest(shared_server, "PUT", f"{path}/vectors", {"points": [{"id": 2, "vector": [2, 2]}]})
            rest(shared_server, "POST", f"{path}/payload", {"points": [3], "payload": {"n": 3.0}})
        return response

    with grpc_proxy(shared_server.grpc_address, tamper) as address:
        message = tool.fails("import", "altered", "in.jsonl", "--grpc", address)
    assert "3 of 5 points differ" in message
    assert "row 2: id 1 is missing" in message
    assert "row 3: id 2 has different vectors" in message
    assert "row 4: id 3 has a different payload" in message


def test_tls_and_api_key(tool, shared_server, tls, tmp_path, monkeypatch):
    write_jsonl(tmp_path / "in.jsonl", numbered_rows(2))
    (tmp_path / "key").write_text("secret\n")

    def check_grpc(method, context, forward):
        if dict(context.invocation_metadata()).get("api-key") != "secret":
            context.abort(grpc.StatusCode.UNAUTHENTICATED, "wrong key")
        return forward()

    def check_rest(request, forward):
        return forward() if request.headers["api-key"] == "secret" else (401, b"wrong key")

    with (
        grpc_proxy(shared_server.grpc_address, check_grpc, tls) as address,
        rest_proxy(shared_server.http_url, check_rest, tls) as url,
    ):
        untrusted = ["--url", url, "--grpc", address]
        flags = [*untrusted, "--ca-cert", tls.cert]
        assert "UNAUTHENTICATED" in tool.fails("import", "secure", "in.jsonl", *flags)
        tool.ok("import", "secure", "in.jsonl", *flags, "--api-key", "secret")
        tool.ok("export", "secure", "a", *flags, "--api-key-file", "key")
        monkeypatch.setenv("VECTRON_API_KEY", "secret")
        tool.ok("export", "secure", "b", *flags)
        assert "cannot use Vectron's gRPC API" in tool.fails("export", "secure", "c", *untrusted)


def test_memory_does_not_grow_with_the_file(tool, shared_server):
    """The file is one row group of 64 MiB. A proxy discards the writes, to keep the test quick."""
    values = pa.array(np.random.default_rng(1).random(4096 * 4096, np.float32))
    table = pa.table({"v": pa.FixedSizeListArray.from_arrays(values, 4096)})
    pq.write_table(table, "in.parquet", compression="none", use_dictionary=False)
    del values, table
    arrow_bytes = []

    def discard(method, context, forward):
        arrow_bytes.append(pa.total_allocated_bytes())
        return b"" if method == "StoreVector" else forward()

    with grpc_proxy(shared_server.grpc_address, discard) as address:
        flags = ["--grpc", address, "--no-verify", "--batch-size", 32]
        tracemalloc.start()
        try:
            assert tool.ok("import", "large", "in.parquet", *flags)["written"] == 4096
            python_bytes = tracemalloc.get_traced_memory()[1]
        finally:
            tracemalloc.stop()
    assert max(python_bytes, *arrow_bytes) < 40 << 20
