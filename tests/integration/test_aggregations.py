"""Aggregations give the same answers as DuckDB, with any number of shards, indexed or not."""

import datetime
import math
import random

import duckdb
import pytest

COUNT = 3000
EPOCH = datetime.datetime(1969, 6, 1)
# Each filter, and its condition in SQL. The last matches so few points that no index is used.
FILTERS = [
    (None, "true"),
    ({"must": [{"key": "stock", "range": {"gte": 0}}]}, "stock >= 0"),
    ({"must": [{"has_id": list(range(20))}]}, "id < 20"),
]


def random_row(rng, number):
    return {
        "id": number,
        "shop": rng.choice(["north", "south", "west", None]),
        "price": rng.choice([rng.randrange(-400, 4000) / 8, rng.uniform(0, 99), 7.0, None]),
        "stock": rng.randrange(-5, 50),
        "sold_at": EPOCH + datetime.timedelta(microseconds=rng.randrange(4 * 10**13)),
        "parts": [rng.randrange(3) for _ in range(rng.randrange(4))],
    }


def point_of(row):
    payload = row | {"sold_at": row["sold_at"].isoformat() + "Z"}
    payload["lines"] = [{"count": count} for count in row["parts"]]
    return {"id": row["id"], "vector": [1], "payload": payload}


def call(server, method, path, body):
    code, response = server.http(method, path, body)
    assert code == 200, response
    return response["result"]


def create(server, name, **settings):
    path = f"/collections/{name}"
    call(server, "PUT", path, {"vectors": {"size": 1, "distance": "Dot"}, **settings})
    return path


@pytest.fixture(scope="module")
def rows():
    rng = random.Random(1)
    return [random_row(rng, number) for number in range(COUNT)]


@pytest.fixture(scope="module")
def database(rows):
    connection = duckdb.connect()
    connection.execute(
        "CREATE TABLE sales AS SELECT unnest($id) id, unnest($shop) shop, unnest($price) price,"
        " unnest($stock) stock, unnest($sold_at) sold_at, unnest($parts::INT[][]) parts",
        {column: [row[column] for row in rows] for column in rows[0]},
    )
    return connection


@pytest.fixture(scope="module")
def aggregate(shared_server, rows):
    """Returns a function that sends one request to several collections, which must agree."""
    rng = random.Random(2)
    paths = [create(shared_server, f"sales_{count}", shard_number=count) for count in (1, 3)]
    for field, schema in [("price", "float"), ("parts", "integer"), ("sold_at", "datetime")]:
        body = {"field_name": field, "field_schema": schema}
        call(shared_server, "PUT", paths[0] + "/index?wait=true", body)
    for path in paths:
        # The indexes then also have points that were overwritten or deleted.
        for batch in ([random_row(rng, number) for number in range(COUNT - 500, COUNT + 50)], rows):
            call(shared_server, "PUT", path + "/points", {"points": list(map(point_of, batch))})
        deleted = {"points": list(range(COUNT, COUNT + 50))}
        call(shared_server, "POST", path + "/points/delete", deleted)

    def run(**body):
        body = {key: value for key, value in body.items() if value is not None}
        first, second = (call(shared_server, "POST", path + "/aggregate", body) for path in paths)
        assert first == second
        return first

    return run


def check_numbers(result, database, table, interval):
    """`table` is a query with the column `x`."""
    summary = f"SELECT count(x), coalesce(sum(x), 0), min(x), max(x), avg(x) FROM ({table})"
    found = [result[name] for name in ("count", "sum", "min", "max", "mean")]
    assert found == pytest.approx(database.sql(summary).fetchall()[0], rel=1e-12)
    buckets = f"SELECT floor(x / {interval}) * {interval} b, count(*) FROM ({table})"
    expected = database.sql(f"{buckets} WHERE x IS NOT NULL GROUP BY b ORDER BY b").fetchall()
    assert [(bucket["from"], bucket["count"]) for bucket in result["histogram"]] == expected


@pytest.mark.parametrize(("filter_", "condition"), FILTERS)
@pytest.mark.parametrize(
    ("key", "column"),
    [
        ("price", "price"),
        ("stock", "stock"),
        ("parts", "unnest(parts)"),
        ("lines[].count", "unnest(parts)"),
    ],
)
def test_numbers(aggregate, database, key, column, filter_, condition):
    table = f"SELECT {column} x FROM sales WHERE {condition}"
    check_numbers(aggregate(key=key, filter=filter_, interval=2.5), database, table, 2.5)

    result = aggregate(key=key, filter=filter_, interval=10, group_by="shop")
    check_numbers(result, database, table, 10)
    shops = f"SELECT shop, count(*) FROM sales WHERE {condition} AND shop IS NOT NULL GROUP BY shop"
    groups = [(group["value"], group["point_count"]) for group in result["groups"]]
    assert groups == sorted(database.sql(shops).fetchall())
    for group in result["groups"]:
        check_numbers(group, database, f"{table} AND shop = '{group['value']}'", 10)


def test_a_point_is_in_the_group_of_each_of_its_values(aggregate, database):
    groups = aggregate(key="stock", group_by="parts")["groups"]
    table = "SELECT stock, unnest(list_distinct(parts)) part FROM sales"
    expected = database.sql(f"SELECT part, sum(stock) FROM ({table}) GROUP BY 1 ORDER BY 1")
    assert [(group["value"], group["sum"]) for group in groups] == expected.fetchall()


@pytest.mark.parametrize("unit", ["minute", "hour", "day", "week", "month", "year"])
@pytest.mark.parametrize(("filter_", "condition"), FILTERS[1:])
def test_datetimes(aggregate, database, unit, filter_, condition):
    def parse(text):
        return datetime.datetime.fromisoformat(text.removesuffix("Z"))

    result = aggregate(key="sold_at", type="datetime", interval=unit, filter=filter_)
    table = f"FROM sales WHERE {condition}"
    summary = f"SELECT count(*), min(sold_at), max(sold_at), avg(epoch_us(sold_at)) {table}"
    *expected, mean_us = database.sql(summary).fetchall()[0]
    assert [result["count"], parse(result["min"]), parse(result["max"])] == expected
    mean = parse(result["mean"]) - datetime.datetime(1970, 1, 1)
    assert mean / datetime.timedelta(microseconds=1) == pytest.approx(mean_us, abs=1)
    assert "sum" not in result
    buckets = f"SELECT date_trunc('{unit}', sold_at)::TIMESTAMP, count(*) {table} GROUP BY 1"
    found = [(parse(bucket["from"]), bucket["count"]) for bucket in result["histogram"]]
    assert found == sorted(database.sql(buckets).fetchall())


def test_sum_of_floats_is_correctly_rounded(aggregate, rows):
    assert aggregate(key="price")["sum"] == math.fsum(row["price"] or 0 for row in rows)


def test_field_without_numbers_has_an_empty_summary(aggregate):
    empty = {"point_count": COUNT, "count": 0, "sum": 0, "min": None, "max": None, "mean": None}
    assert aggregate(key="shop") == aggregate(key="missing") == empty


def load(server, path, values, first_id=0, **options):
    points = [
        {"id": number, "vector": [1], "payload": {"n": value}}
        for number, value in enumerate(values, first_id)
    ]
    call(server, "PUT", path + "/points", {"points": points, **options})


@pytest.mark.parametrize(
    ("name", "values", "total"),
    [
        ("large", [2**64 - 1] * 3 + [2**63 - 1, -(2**53) - 1], 3 * 2**64 + 2**63 - 2**53 - 5),
        ("cancelling", [1e300, 0.25, -1e300, 2, "3", True], 2.25),
        ("tie", [2.0**53, 1.0, 2.0**-60], 2.0**53 + 2),
    ],
)
def test_sum_loses_no_digits(shared_server, name, values, total):
    path = create(shared_server, name, shard_number=2)
    load(shared_server, path, values)
    assert call(shared_server, "POST", path + "/aggregate", {"key": "n"})["sum"] == total


@pytest.mark.parametrize(
    ("name", "values", "interval", "starts"),
    [
        ("cents", [n / 100 for n in range(-500, 500)], 0.01, [n / 100 for n in range(-500, 500)]),
        ("nanoseconds", [17 * 10**17 - 1, -1, 0], 10**9, [-(10**9), 0, 17 * 10**17 - 10**9]),
    ],
)
def test_values_at_boundaries_are_in_their_buckets(shared_server, name, values, interval, starts):
    path = create(shared_server, name)
    load(shared_server, path, values)
    result = call(shared_server, "POST", path + "/aggregate", {"key": "n", "interval": interval})
    assert result["histogram"] == [{"from": start, "count": 1} for start in starts]


def test_tenants_see_only_their_points(shared_server):
    path = create(shared_server, "tenants", sharding_method="custom")
    for tenant, value in [("a", 1), ("b", 100)]:
        load(shared_server, path, [value] * 3, shard_key=tenant)
    for tenants, total in [("a", 3), ("b", 300), (["a", "b"], 303)]:
        body = {"key": "n", "group_by": "n", "shard_key": tenants}
        result = call(shared_server, "POST", path + "/aggregate", body)
        assert result["sum"] == sum(group["sum"] for group in result["groups"]) == total


def test_what_cannot_be_answered_is_an_error(shared_server):
    path = create(shared_server, "errors", shard_number=2)
    load(shared_server, path, [list(range(6000)), list(range(6000, 12000))])

    def check(message, **body):
        code, response = shared_server.http("POST", path + "/aggregate", {"key": "n"} | body)
        assert 400 <= code < 500, response
        assert message in response["status"]["error"]

    check("more than 10000 buckets", interval=1)
    check("in the same array", key="items[].price", group_by="items[].color")
    check("too narrow", interval=1e-300)
    check("greater than 0", interval=0)
    check("only for the type", interval="day")
    check("must be a period", interval=5, type="datetime")
    check("one of minute", interval="fortnight", type="datetime")
    load(shared_server, path, [1.5e308, 1.6e308], first_id=2)
    check("exceeds the range")
