"""A write that fails midway reports what it changed."""

POINTS = "/collections/c/points"


def test_write_by_filter_reports_the_pages_that_were_committed(server):
    assert (
        server.http(
            "PUT", "/collections/c", {"vectors": {"size": 2, "distance": "Dot"}, "shard_number": 2}
        )[0]
        == 200
    )
    points = [{"id": i, "vector": {}} for i in range(2500)]
    # A write by filter is applied one page of matching points at a time. This point is in the
    # second page, and one more key makes its payload exceed the 1 MiB limit.
    points[1500]["payload"] = {"text": "x" * ((1 << 20) - 50)}
    assert server.http("PUT", POINTS, {"points": points})[0] == 200

    code, response = server.http(
        "POST", POINTS + "/payload", {"filter": {}, "payload": {"mark": "y" * 100}}
    )

    marked = {"filter": {"must_not": {"is_empty": {"key": "mark"}}}}
    changed = server.http("POST", POINTS + "/count", marked)[1]["result"]["count"]
    assert code == 400 and 1000 <= changed < 2500
    assert response["result"] is None
    assert response["status"]["details"]["applied"] == "partial"
    assert int(response["status"]["details"]["changed_count"]) == changed
