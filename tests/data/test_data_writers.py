"""Imports files that pandas, polars, DuckDB and Hugging Face datasets wrote, or in Spark's layout.

The stored points are compared with the values that were given to the writer.
"""

import datetime
import decimal
import json
import uuid
import zoneinfo

import datasets
import duckdb
import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq
import pytest
import urllib3
from data_support import count_matching, write_jsonl

IDS = [2**53 + 1, 2**63 - 1, 7]
VECTORS = [[0.1, 1e-30], [-2.5, 1 / 3], [3.0, 4.0]]
FIELDS = {
    "title": ['a, "b"\nc', "é😀", None],
    "zip": ["007", "10", "1e5"],
    "count": [2**53 + 1, -1, 0],
    "score": [0.5, None, -1.25],
    "ok": [True, False, True],
}
COLUMNS = {"id": IDS, "embedding": VECTORS, **FIELDS}


@pytest.fixture
def load(tool, shared_server, stored_points):
    """load(*arguments) imports into the collection `load.name`, and returns its points by id."""

    def run(*arguments):
        tool.ok("import", run.name, *arguments)
        return stored_points(shared_server, run.name)

    run.name = uuid.uuid4().hex
    return run


def write_pandas(path):
    frame = pd.DataFrame(COLUMNS)
    match path.suffix:
        case ".parquet":
            frame.to_parquet(path)
        case ".csv":
            frame.to_csv(path)
        case ".jsonl":
            frame.to_json(path, orient="records", lines=True, double_precision=15)


def write_polars(path):
    frame = pl.DataFrame(COLUMNS)
    match path.suffix:
        case ".parquet":
            frame.cast({"embedding": pl.Array(pl.Float32, 2)}).write_parquet(path)
        case ".csv":  # polars cannot write lists to CSV.
            frame.with_columns(embedding=pl.Series(map(json.dumps, VECTORS))).write_csv(path)
        case ".jsonl":
            frame.write_ndjson(path)


def write_duckdb(path):
    with duckdb.connect() as database:
        database.register("rows", pa.table(COLUMNS))
        database.sql(f"COPY rows TO '{path}'")


def write_datasets(path):
    dataset = datasets.Dataset.from_dict(COLUMNS)
    match path.suffix:
        case ".parquet":
            dataset.to_parquet(path)
        case ".jsonl":
            dataset.to_json(path, double_precision=15)


@pytest.mark.parametrize(
    ("write", "suffix"),
    [
        (write, suffix)
        for write in (write_pandas, write_polars, write_duckdb, write_datasets)
        for suffix in ("parquet", "jsonl", "csv")
        if (write, suffix) != (write_datasets, "csv")  # See test_printed_vectors.
    ],
)
def test_stored_points_have_the_written_values(load, tmp_path, write, suffix):
    write(tmp_path / f"in.{suffix}")
    assert load(f"in.{suffix}") == {
        point_id: {
            "vector": np.float32(VECTORS[row]).tolist(),
            "payload": {name: values[row] for name, values in FIELDS.items()},
        }
        for row, point_id in enumerate(IDS)
    }


# NumPy prints these with all of their digits, and on several lines.
MATRIX = np.float32([np.arange(-20, 20) / 4, np.arange(40) * 1024 + 0.5])


def vectors_of(points):
    return [point["vector"] for point in points.values()]


@pytest.mark.parametrize(
    ("suffix", "show"),
    [
        ("csv", str),
        ("csv", repr),
        ("csv", lambda row: str(list(row))),
        ("csv", lambda row: "{" + ",".join(map(str, row)) + "}"),
        ("csv", lambda row: "c(" + ", ".join(map(str, row)) + ")"),
        ("parquet", str),
        ("jsonl", repr),
    ],
)
def test_printed_vectors(load, tmp_path, suffix, show):
    frame = pd.DataFrame({"embedding": [*map(show, MATRIX), None], "n": 1})
    frame.to_csv("in.csv", na_rep="nan")
    frame.to_parquet("in.parquet")
    frame.to_json("in.jsonl", orient="records", lines=True)
    assert vectors_of(load(f"in.{suffix}")) == [*MATRIX.tolist(), {}]


def test_printed_matrix_is_a_multivector(load):
    datasets.Dataset.from_dict(COLUMNS).to_csv("flat.csv")
    pd.DataFrame({"embedding": [MATRIX, MATRIX[:1]]}).to_csv("in.csv")
    assert vectors_of(load("in.csv")) == [MATRIX.tolist(), MATRIX[:1].tolist()]
    load.name += "flat"
    points = load("flat.csv")
    assert np.allclose([points[key]["vector"] for key in IDS], VECTORS)


def test_abbreviated_vectors_are_refused(tool):
    pd.DataFrame({"embedding": [np.ones(1536)]}).to_csv("in.csv")
    assert "'...' in place of some components" in tool.fails("import", "abbreviated", "in.csv")


@pytest.mark.parametrize(
    ("name", "write"),
    [
        ("in.csv", lambda frame, path: frame.to_csv(path)),
        ("in.csv", lambda frame, path: frame.add_prefix("e").sort_index(axis=1).to_csv(path)),
        ("in.parquet", lambda frame, path: frame.add_prefix("dim_").to_parquet(path)),
        ("in.jsonl", lambda frame, path: frame.to_json(path, orient="records", lines=True)),
        ("in.csv", lambda frame, path: np.savetxt(path, frame)),
        ("in.tsv", lambda frame, path: np.savetxt(path, frame, delimiter="\t")),
    ],
)
def test_one_column_per_dimension(load, name, write):
    write(pd.DataFrame(MATRIX), name)
    assert load(name) == {n: {"vector": v, "payload": {}} for n, v in enumerate(MATRIX.tolist())}


@pytest.mark.parametrize(
    "options",
    [
        {"delimiter": ", "},
        {"delimiter": "\t"},
        {"delimiter": ",", "fmt": "%8.3f"},
        {"delimiter": ",", "fmt": "%d"},
    ],
)
def test_formats_of_savetxt(load, tmp_path, options):
    matrix = [[7, 0, 0], [1, 20, 3]]
    np.savetxt(tmp_path / "in.csv", matrix, **options)
    assert vectors_of(load("in.csv")) == matrix


def test_rows_with_missing_dimensions(load, tool, tmp_path):
    (tmp_path / "in.csv").write_text("V1,V2,n\n0.5,1.10,1\nNA,NA,2\n0.5,,3\n0.5,x,4\n")
    assert "row 3: 'V2' has no value" in tool.fails("import", load.name, "in.csv")
    assert load("in.csv", "--skip-bad-rows") == {
        0: {"vector": np.float32([0.5, 1.1]).tolist(), "payload": {"n": 1}},
        1: {"vector": {}, "payload": {"n": 2}},
    }


@pytest.mark.parametrize(
    ("content", "error", "flags", "vector"),
    [
        ("q1,q2\n0.5,1.5", "as in --vector q1..q2", "--vector q1..q2", [0.5, 1.5]),
        ("7,0.5,1.5", "as in --vector 0..2", "--id 0 --vector 1..2", [0.5, 1.5]),
        ("x,y,z\n1,2,3", "x (integer)", "--vector x..z", [1, 2, 3]),
        ("x0,x1,x3\n1,2,3", "FIRST..LAST", "--vector x0..x1", [1, 2]),
        (
            "v0,v1,d0,d1\n1,2,3,4",
            "(v0..v1, d0..d1)",
            "--vector a=v0..v1 --vector b=d0..d1",
            {"a": [1, 2], "b": [3, 4]},
        ),
    ],
)
def test_unclear_dimensions_must_be_named(load, tool, tmp_path, content, error, flags, vector):
    (tmp_path / "in.csv").write_text(content)
    assert error in tool.fails("import", load.name, "in.csv")
    assert vectors_of(load("in.csv", *flags.split())) == [vector]


@pytest.mark.parametrize(
    ("cells", "flags", "values"),
    [
        *(([5, marker], "", [5, None]) for marker in ("NA", "null", "NULL", "\\N", '"N/A"')),
        (["0.5", "None"], "", [0.5, None]),
        (["TRUE", "NA"], "", [True, None]),
        (['"[""a""]"', "null"], "", [["a"], None]),
        (["DE", "NA", "\\N"], "", ["DE", "NA", None]),
        (["DE", "NA", '"NA"'], "--null NA", ["DE", None, "NA"]),
        ([5, "?"], "--null ?", [5, None]),
        ([5, "NA"], "--type x=string", ["5", "NA"]),
        (["t", "f", ""], "", [True, False, None]),
        (["f"], "--type x=boolean", [False]),
        (["m", "f"], "", ["m", "f"]),
        (['"{a,NULL,1}"', "{b}", "{}"], "", [["a", None, "1"], ["b"], []]),
        (['"{""a, \\""b\\"""",""NULL"",é}"'], "", [['a, "b"', "NULL", "é"]]),
        (['"{{1,2},{3,4.5}}"', "{7}"], "", [[[1, 2], [3, 4.5]], [7]]),
        (["{name}", "{city}"], "", ["{name}", "{city}"]),
        (["{}", '"{""a"": 1}"'], "", [{}, {"a": 1}]),
    ],
)
def test_csv_values_of_databases_and_r(load, tmp_path, cells, flags, values):
    (tmp_path / "in.csv").write_text("vector,x\n" + "".join(f"[1.5],{cell}\n" for cell in cells))
    stored = [point["payload"]["x"] for point in load("in.csv", *flags.split()).values()]
    assert json.dumps(stored) == json.dumps(values)  # Unlike ==, this tells True from 1.


def test_markers_among_strings(load, tool, tmp_path):
    (tmp_path / "r.csv").write_text('"id","vector","x"\n1,"c(1.5)","NA"\n2,NA,NA\n')
    assert load("r.csv") == {
        1: {"vector": [1.5], "payload": {"x": "NA"}},
        2: {"vector": {}, "payload": {"x": None}},
    }
    (tmp_path / "in.csv").write_text("vector,x,y\n[1.5],NA,f\n[1.5],DE,f\n")
    assert "y: looks like boolean, but every value is f" in tool.fails("import", "no", "in.csv")
    mapping = tool.run("import", "no", "in.csv", "--exclude", "y", "--dry-run").stderr
    assert "warning: NA in 'x' is stored as a string" in mapping


def frame_with_ids(ids):
    return pd.DataFrame({"id": ids, "vector": [[float(each), 1.0] for each in ids]})


def points_with_ids(ids):
    return {each: {"vector": [each, 1], "payload": {}} for each in ids}


@pytest.mark.parametrize("name", ["id", "sku"])
def test_named_pandas_index_has_the_ids(load, name):
    frame_with_ids([1, 2, 4]).set_index("id").rename_axis(name).to_parquet("in.parquet")
    assert load("in.parquet") == points_with_ids([1, 2, 4])


@pytest.mark.parametrize(("name", "ids"), [("id", [1, 2, 3]), ("sku", [30, 20, 10])])
def test_ids_in_pandas_metadata_need_confirmation(load, tool, name, ids):
    """pyarrow keeps the metadata when it reorders rows, and nothing in the file shows that."""
    frame_with_ids(ids).set_index("id").rename_axis(name).to_parquet("in.parquet")
    pq.write_table(pq.read_table("in.parquet").take([2, 0, 1]), "shuffled.parquet")
    assert f"original order, pass --id {name}" in tool.fails("import", "no", "shuffled.parquet")
    mapping = tool.run("import", "no", "in.parquet", "--id", name, "--dry-run").stderr
    assert f"warning: the rows do not contain '{name}'" in mapping
    assert load("in.parquet", "--id", name, "--batch-size", 2) == points_with_ids(ids)


@pytest.mark.parametrize("suffix", ["parquet", "csv"])
@pytest.mark.parametrize("ids", [[1, 2], [0, 1, 3]])
def test_unnamed_pandas_index_needs_a_decision(load, tool, ids, suffix):
    frame = frame_with_ids(range(4)).iloc[ids]
    getattr(frame.drop(columns="id"), f"to_{suffix}")(f"in.{suffix}")
    assert "--id __index_level_0__, or --first-id 0" in tool.fails("import", "no", f"in.{suffix}")
    assert load(f"in.{suffix}", "--id", "__index_level_0__") == points_with_ids(ids)


def test_index_of_a_filtered_frame_does_not_nest_the_payload(load):
    frame = frame_with_ids(range(4)).assign(payload=[{"color": "red"}] * 4)
    frame.iloc[[0, 1, 3]].to_parquet("in.parquet")
    assert [point["payload"] for point in load("in.parquet").values()] == [{"color": "red"}] * 3


def test_pandas_partitions(load, tool):
    frame = frame_with_ids([1, 2]).assign(year=[2023, 2024], zip=["10115", "20095"])
    frame.to_parquet("in", partition_cols=["year", "zip"])
    assert load("in")[2]["payload"] == {"year": 2024, "zip": "20095"}
    frame.set_index("id").to_parquet("lost", partition_cols=["year"])
    assert "Write the file with index=True" in tool.fails("import", "lost", "lost")


def test_pandas_types(load, tool, shared_server):
    frame = frame_with_ids([1]).assign(
        at=pd.Timestamp("2024-03-01 09:00:00.123456789", tz="Asia/Kolkata"),
        naive=pd.Timestamp("1969-12-31 23:59:59.5"),
        took=pd.Timedelta("-1 day") + pd.Timedelta(1, "ns"),
        kind=pd.Categorical(["a"]),
        missing=pd.array([None], "Int64"),
        unsigned=np.uint64(2**64 - 1),
        month=pd.Period("2024-03", "M"),
    )
    frame.to_parquet("in.parquet")
    assert "pandas.period is not supported" in tool.fails("import", "period", "in.parquet")
    assert load("in.parquet", "--exclude", "month")[1]["payload"] == {
        "at": "2024-03-01T09:00:00.123456789+05:30",
        "naive": "1969-12-31T23:59:59.500000",
        "took": "-PT86399.999999999S",
        "kind": "a",
        "missing": None,
        "unsigned": 2**64 - 1,
    }
    second = {"gt": "2024-03-01T03:30:00Z", "lt": "2024-03-01T03:30:01Z"}
    assert count_matching(shared_server, load.name, "at", range=second) == 1


def test_polars_types(load, tool):
    old = datetime.datetime(1880, 1, 1, tzinfo=zoneinfo.ZoneInfo("Europe/Berlin"))
    columns = {
        "id": ["doc#1", "7"],
        "emb": pl.Series([[1, -2], None], dtype=pl.Array(pl.Int8, 2)),
        "bbox": [[0.5, 1.5], []],
        "level": pl.Series(["low", None], dtype=pl.Enum(["low"])),
        "old": [old, None],
        "day": [datetime.date(2024, 2, 29), None],
        "raw": [b"\x00\xff", None],
        "parts": [[{"x": 1.0}, None], [{"x": float("inf")}]],
    }
    pl.DataFrame(columns).write_parquet("in.parquet")
    assert "row 2: 'parts': JSON cannot hold NaN" in tool.fails("import", load.name, "in.parquet")
    nulls = dict.fromkeys(["level", "old", "day", "raw"])
    assert load("in.parquet", "--non-finite-as-null") == {
        "doc#1": {
            "vector": [1, -2],
            "payload": {
                "bbox": [0.5, 1.5],
                "level": "low",
                "old": "1879-12-31T23:06:32Z",  # The zone's offset was 53 minutes and 28 seconds.
                "day": "2024-02-29",
                "raw": "AP8=",
                "parts": [{"x": 1}, None],
            },
        },
        "7": {"vector": {}, "payload": nulls | {"bbox": [], "parts": [{"x": None}]}},
    }


def test_duckdb_types(load, shared_server):
    key = uuid.UUID(int=5)
    duckdb.connect().sql(f"""COPY (SELECT '{key}'::UUID id, [0.1, 2.5] embedding,
        '{{"color": "red"}}'::JSON meta, [{{'inner': '[1]'::JSON}}] nested, MAP {{1: 'a'}} names,
        12345678901234567890.123456789::DECIMAL(38, 9) price, TIME '01:02:03.5' opens,
        TIME '24:00:00' closes, TIMETZ '12:00:00+02' noon,
        TIMESTAMPTZ '2024-03-01 10:00:00+01' seen) TO 'in.parquet'""")
    point = load("in.parquet")[str(key)]
    assert point["vector"] == np.float32([0.1, 2.5]).tolist()
    del point["payload"]["price"]
    assert point["payload"] == {
        "meta": {"color": "red"},
        "nested": [{"inner": [1]}],
        "names": {"1": "a"},
        "opens": "01:02:03.500000",
        "closes": "24:00:00",
        "noon": "10:00:00",
        "seen": "2024-03-01T09:00:00Z",
    }
    assert count_matching(shared_server, load.name, "meta.color", match={"value": "red"}) == 1
    url = f"{shared_server.http_url}/collections/{load.name}/points/{key}"
    assert b'"price":12345678901234567890.123456789' in urllib3.request("GET", url).data


@pytest.mark.parametrize(
    ("value", "message"),
    [
        ("INTERVAL 14 MONTH", "cannot import the column 'x'"),
        ("'{\"a\": 1}'::JSON::VARIANT", "cannot import the column 'x'"),
        ("'infinity'::TIMESTAMP", "row 1: 'x'"),
    ],
)
def test_duckdb_values_without_a_json_form_are_refused(tool, value, message):
    duckdb.connect().sql(f"COPY (SELECT [1.5] vector, {value} x) TO 'in.parquet'")
    assert message in tool.fails("import", "formless", "in.parquet")


@pytest.mark.parametrize("file_format", ["parquet", "csv"])
def test_duckdb_partitions_keep_their_types(load, shared_server, file_format):
    duckdb.connect().sql(f"""COPY (
        FROM (VALUES (1, [1.5], 2023, '007', true, 'a b/c', '1'), (2, [2.5], NULL, '10', false, 'd', '2'))
        rows(id, vector, year, zip, ok, path, version)
        ) TO 'in' (FORMAT {file_format}, PARTITION_BY (year, zip, ok, path, version))""")
    assert [point["payload"] for point in load("in", "--type", "version=string").values()] == [
        {"year": 2023, "zip": "007", "ok": True, "path": "a b/c", "version": "1"},
        {"year": None, "zip": "10", "ok": False, "path": "d", "version": "2"},
    ]
    assert count_matching(shared_server, load.name, "year", range={"gte": 2000}) == 1


def test_partitions_are_numbers_only_in_their_usual_form(load, tmp_path):
    for number, partition in enumerate(["a=12/b=1.5/c=0.5", "a=1e5/b=1.10/c=1e-07"]):
        (directory := tmp_path / "in" / partition / "data").mkdir(parents=True)
        frame_with_ids([number]).to_parquet(directory / "0.parquet")
    assert [point["payload"] for point in load("in").values()] == [
        {"a": "12", "b": "1.5", "c": 0.5},
        {"a": "1e5", "b": "1.10", "c": 1e-7},
    ]


def test_saved_data_set_is_refused_with_advice(tool):
    datasets.Dataset.from_dict(COLUMNS).save_to_disk("in")
    assert "load_from_disk(DIRECTORY).to_parquet" in tool.fails("import", "saved", "in")


def test_quoted_csv_cells_are_strings(load):
    fields = {"version": ["1.10", "1.1"], "code": ["2e3", "7"], "flag": ["TRUE", "false"]}
    frame = pl.DataFrame(fields | {"n": [1, 2], "id": ["1", "2"], "vector": ["[1.5, 2]"] * 2})
    frame.write_csv("in.csv", quote_style="non_numeric")
    assert load("in.csv") == {
        row.pop("id"): {"vector": json.loads(row.pop("vector")), "payload": row}
        for row in frame.to_dicts()
    }


@pytest.mark.parametrize(
    ("rows", "reason", "numbers"),
    [
        ('"[1.5]","1"\n"[1.5]","2"', "the file quotes every cell", [1, 2]),
        ('[1.5],1\n[1.5],""', 'it has ""', [1, None]),
        ("[1.5],1.1\n[1.5],1.10", "it has 1.10", [1.1, 1.1]),
        ("[1.5],1234\n[1.5],12e4", "it has 12e4", [1234, 120000]),
    ],
)
def test_csv_columns_that_may_be_strings_need_a_type(load, tool, tmp_path, rows, reason, numbers):
    (tmp_path / "in.csv").write_text(f"vector,x\n{rows}\n")
    assert f", but {reason}" in tool.fails("import", load.name, "in.csv")
    assert [p["payload"]["x"] for p in load("in.csv", "--type", "x=number").values()] == numbers


def test_datasets_features(load, tmp_path):
    features = {
        "tokens_emb": datasets.Array2D((2, 2), "float32"),
        "input_ids": datasets.List(datasets.Value("int32")),
        "label": datasets.ClassLabel(names=["no", "yes"]),
        "meta": datasets.Json(),
    }
    row = {"input_ids": [101, 102], "label": 1, "meta": {"a": [1]}}
    matrix = [[1, 2], [3, 4]]
    (tmp_path / "in/data").mkdir(parents=True)
    (tmp_path / "in/README.md").write_text("A data set card")
    dataset = datasets.Dataset.from_list(
        [row | {"tokens_emb": matrix}], datasets.Features(features)
    )
    dataset.to_parquet("in/data/train-00000-of-00001.parquet")
    assert load("in") == {0: {"vector": matrix, "payload": row}}


def test_csv_cells(load, tool, tmp_path):
    lines = [
        "\ufeffid;vector;note;price;tags",
        '1;[1, 2];"";1.10;"[""a""]"',
        "2;[3, 4];;NaN;",
        "3;[5, 6];too few",
        '4;[7, 8];"x;""y""";2;[]',
    ]
    (tmp_path / "in.csv").write_bytes("\r\n".join(lines).encode() + b"\r\n5;[1, 1];\xe9;1;\r\n")
    assert "row 2: 'price': JSON cannot hold NaN" in tool.fails("import", load.name, "in.csv")
    points = load("in.csv", "--non-finite-as-null", "--skip-bad-rows")
    assert {key: point["payload"] for key, point in points.items()} == {
        1: {"note": "", "price": 1.1, "tags": ["a"]},
        2: {"note": None, "price": None, "tags": None},
        4: {"note": 'x;"y"', "price": 2, "tags": []},
    }
    log = (tmp_path / f"{load.name}.skipped.log").read_text()
    assert "has 3 cells" in log and "not UTF-8" in log
    (tmp_path / "open.csv").write_text('id,vector\n1,"[1]\n2,[2]\n')
    assert "cannot read from row 1" in tool.fails("import", "open", "open.csv")


SPARK_VECTOR = pa.struct(
    {
        "type": pa.int8(),
        "size": pa.int32(),
        "indices": pa.list_(pa.int32()),
        "values": pa.list_(pa.float64()),
    }
)
DENSE_FORM = {"type": 1, "values": [1.0, 2.0, 3.0]}
SPARSE_FORM = {"type": 0, "size": 3, "indices": [2], "values": [5.0]}


def write_spark_markers(directory):
    directory.mkdir()
    for name in ("_SUCCESS", "._SUCCESS.crc", ".part-00000.snappy.parquet.crc", "_committed_1"):
        (directory / name).write_bytes(b"")


@pytest.mark.parametrize(
    ("last", "unit", "stored"),
    [
        (253402214400 * 10**6, "us", "9999-12-31T00:00:00"),
        (1, "ns", "1970-01-01T00:00:00.000000001"),
    ],
)
def test_spark_parquet(load, tmp_path, last, unit, stored):
    write_spark_markers(tmp_path / "in")
    table = pa.table(
        {
            "id": pa.array(map(decimal.Decimal, [1, 2]), pa.decimal128(20, 0)),
            "features": pa.array([DENSE_FORM, SPARSE_FORM], SPARK_VECTOR),
            "until": pa.array([None, last], pa.timestamp(unit)),
        }
    )
    for number, part in enumerate([table[:0], table]):
        path = f"in/part-0000{number}.snappy.parquet"
        pq.write_table(part, path, flavor="spark", store_schema=False)
    assert load("in") == {
        1: {"vector": [1, 2, 3], "payload": {"until": None}},
        2: {"vector": [0, 0, 5], "payload": {"until": stored}},
    }


def test_spark_json(load, tmp_path):
    write_spark_markers(tmp_path / "in")
    (tmp_path / "in/day=1").mkdir()
    rows = [{"features": SPARSE_FORM}, {"features": DENSE_FORM, "note": "x"}]
    write_jsonl(tmp_path / "in/day=1/part-00000.c000.json", rows)
    assert load("in") == {
        0: {"vector": [0, 0, 5], "payload": {"day": 1}},
        1: {"vector": [1, 2, 3], "payload": {"day": 1, "note": "x"}},
    }


@pytest.mark.parametrize(
    ("marker", "message"), [("_delta_log", "Delta Lake"), ("_temporary", "unfinished")]
)
def test_directories_with_rows_that_do_not_count_are_refused(tool, tmp_path, marker, message):
    (tmp_path / "in" / marker).mkdir(parents=True)
    frame_with_ids([1]).to_parquet("in/part-0.parquet")
    assert message in tool.fails("import", "partial", "in")


def test_numbered_files_are_read_in_numeric_order(load, tool, tmp_path):
    (tmp_path / "parts").mkdir()
    for number in (2, 10):
        np.save(f"parts/part{number}.npy", [[number, 1.0]])
    listed = ["parts/part10.npy", "parts/part2.npy"]
    assert "in numeric order" in tool.fails("import", load.name, *listed)
    assert {key: point["vector"][0] for key, point in load("parts").items()} == {0: 2, 1: 10}


@pytest.mark.parametrize(
    ("name", "content", "error"),
    [
        ("a.jsonl", '{"vector": [1], "a": "x", "\\u0061": "y"}', "'a' appears 2 times"),
        ("a.jsonl", '{"vector": {"a": [1], "a": [2]}}', "'a' appears 2 times"),
        ("a.tsv", 'vector\ttitle\n[1]\t"Open\n[2]\t12"\n', "joins 2 lines"),
        ("part-00000-ab-c000.csv", 'vector,path\n[1],"a,\\\\b"\n', "Spark escapes"),
        ("part-00000-ab-c000.csv", 'vector,path\n[1],"a \\"b\\""\n', "Spark escapes"),
    ],
)
def test_text_with_two_readings_is_refused(load, tool, tmp_path, name, content, error):
    (tmp_path / name).write_text(content)
    assert error in tool.fails("import", load.name, name)


def test_quotes_and_backslashes_with_one_reading_are_stored(load, tmp_path):
    (tmp_path / "a.tsv").write_text('id\tvector\ttitle\n1\t[1]\t"a\n\\\\b"\n')
    (tmp_path / "b.jsonl").write_text('{"id": 2, "vector": [1], "\\"": 1}')
    assert load("a.tsv")[1]["payload"] == {"title": "a\n\\\\b"}
    assert load("b.jsonl", "--append")[2]["payload"] == {'"': 1}
