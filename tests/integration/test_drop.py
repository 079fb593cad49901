"""Collections are dropped while requests to them are in flight."""

import threading

WRITER_COUNT = 2
READER_COUNT = 2


def test_requests_racing_with_a_drop_succeed_or_get_not_found(shared_server):
    """Each request is ordered before or after the drop.

    Only an in-flight write may have an unknown outcome, and no request may get SHUTTING_DOWN.
    """
    responses = []

    def write(path, stop):
        number = 0
        while not stop.is_set():
            number += 1
            points = [{"id": number * 8 + i, "vector": [i, number]} for i in range(8)]
            responses.append(
                ("write", *shared_server.http("PUT", path + "/points", {"points": points}))
            )

    def read(path, stop):
        while not stop.is_set():
            responses.append(
                (
                    "read",
                    *shared_server.http(
                        "POST", path + "/points/query", {"query": [1, 1], "limit": 3}
                    ),
                )
            )

    for iteration in range(8):
        path = f"/collections/dropped_{iteration}"
        settings = {"vectors": {"size": 2, "distance": "Euclid"}, "shard_number": 2}
        assert shared_server.http("PUT", path, settings)[0] == 200
        stop = threading.Event()
        threads = [
            threading.Thread(target=target, args=(path, stop))
            for target in [write] * WRITER_COUNT + [read] * READER_COUNT
        ]
        first = len(responses)
        for thread in threads:
            thread.start()
        while len(responses) < first + 50:
            stop.wait(0.001)
        assert shared_server.http("DELETE", path)[0] == 200
        after = len(responses)
        while len(responses) < after + 20:
            stop.wait(0.001)
        stop.set()
        for thread in threads:
            thread.join()

    for kind, code, response in responses:
        reason = "OK" if code == 200 else response["status"]["reason"]
        allowed = {"OK", "COLLECTION_NOT_FOUND"} | (
            {"OUTCOME_UNKNOWN"} if kind == "write" else set()
        )
        assert reason in allowed, (kind, code, response)
        assert code == {"OK": 200, "COLLECTION_NOT_FOUND": 404, "OUTCOME_UNKNOWN": 504}[reason]
    assert {code for _, code, _ in responses} >= {200, 404}
