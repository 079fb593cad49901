"""Request ids, JSON logs, request metrics, stages, the slow-request log, traces and live recall."""

import base64
import collections
import contextlib
import http.server
import json
import re
import socket
import threading
import time

import grpc
import numpy as np
import pytest
from access import API_KEY, Caller
from fake_provider import DIMENSION, FakeProvider
from google.protobuf import json_format
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status

from vectron_tools import local_cluster
from vectron_tools.polling import wait_until

QUERY = "/collections/shoes/points/query"
SECRET = "s3cret-payload"
TRACE_ID, SPAN_ID = "0af7651916cd43dd8448eb211c80319c", "b7ad6b7169203331"


def create_shoes(caller, **settings):
    vectors = {"size": 2, "distance": "Euclid"}
    caller.result("PUT", "/collections/shoes", {"vectors": vectors} | settings)
    points = [{"id": i, "vector": [i, 0], "payload": {"note": SECRET}} for i in range(20)]
    caller.result("PUT", "/collections/shoes/points", {"points": points})
    return caller


def names_of(stages):
    return [stage["name"] for stage in stages]


def search_by_grpc(server, grpc_api, collection, *metadata):
    """Returns the call, whether it has succeeded or not."""
    query = grpc_api.messages.Query(vector=[1, 0], k=1)
    request = grpc_api.messages.SearchRequest(collection=collection, queries=[query])
    with grpc.insecure_channel(server.grpc_address) as channel:
        try:
            return grpc_api.stub(channel).Search.with_call(request, metadata=metadata)[1]
        except grpc.RpcError as error:
            return error


def test_every_response_has_a_request_id(secured_server, manager, grpc_api):
    ids = set()
    for key, path, status in (
        (API_KEY, "/collections", 200),
        (API_KEY, "/collections/missing", 404),
        (API_KEY, "/no/such/route", 404),
        (None, "/collections", 401),
    ):
        caller = Caller(secured_server, key)
        for offered in ("", "two words", "x" * 65, "order-7:a"):
            code, body = caller.send("GET", path, headers={"X-Request-Id": offered})
            chosen = caller.headers["X-Request-Id"]
            assert code == status and (code == 200 or body["request_id"] == chosen)
            assert re.fullmatch("order-7:a" if "order" in offered else "[0-9a-f]{16}", chosen)
            ids.add(chosen)
    assert len(ids) == 4 * 3 + 1
    audit_log = (secured_server.log_path.parent / "audit.log").read_text()
    assert json.loads(audit_log.splitlines()[-1])["request_id"] == "order-7:a"

    create_shoes(manager)
    for key, code in ((API_KEY, grpc.StatusCode.OK), ("wrong", grpc.StatusCode.UNAUTHENTICATED)):
        metadata = ("api-key", key), ("x-request-id", "mine")
        call = search_by_grpc(secured_server, grpc_api, "shoes", *metadata)
        assert call.code() == code and dict(call.trailing_metadata())["x-request-id"] == "mine"


def test_a_request_is_counted_once_and_by_collection(server, grpc_api):
    caller = create_shoes(Caller(server, None), shard_number=2)
    alias = {"create_alias": {"alias_name": "boots", "collection_name": "shoes"}}
    caller.result("POST", "/collections/aliases", {"actions": [alias]})
    fusion = {"prefetch": [{"query": [1, 0]}, {"query": 2}], "query": {"fusion": "rrf"}}
    for body in ({"query": [1, 0]}, {"query": 1}, fusion | {"with_payload": True}):
        caller.result("POST", "/collections/boots/points/query", body)
    assert caller.status("POST", QUERY, {"query": [1]}) == 400
    assert search_by_grpc(server, grpc_api, "shoes").code() == grpc.StatusCode.OK
    assert search_by_grpc(server, grpc_api, "missing").code() == grpc.StatusCode.NOT_FOUND
    caller.result("POST", "/collections/shoes/points/delete", {"filter": {}})

    text = caller.send("GET", "/metrics")[1]
    series = r'_requests_total{collection="(.*)",operation="(.*)",reason="(.*)"} (\d+)'
    assert sorted(re.findall(series, text)) == [
        ("shoes", "query", "INVALID_ARGUMENT", "1"),
        ("shoes", "query", "OK", "3"),
        ("shoes", "search", "OK", "1"),
        ("shoes", "write", "OK", "2"),
    ]
    # The others are the creation, the alias and the search in a missing collection.
    assert server.metric("vectron_gateway_request_seconds_count") == 7 + 3


def test_explain_has_the_stages_of_remote_shards(binary, tmp_path):
    with local_cluster.temporary(binary, tmp_path, print) as cluster:
        caller = create_shoes(Caller(cluster.nodes[0], None), shard_number=3, replication_factor=1)
        body = {"query": [9, 0], "limit": 20, "with_payload": True, "explain": True}
        response = caller.send("POST", QUERY, body)[1]
    stages = [stage for stage in response["stages"] if stage.get("outcome", "OK") == "OK"]
    assert names_of(stages) == ["receive", *["search"] * 3, "merge", *["fetch"] * 3, "merge"]
    searches = stages[1:4]
    assert {each["shard"] for each in searches} == {e["shard"] for e in response["explanations"]}
    assert len({each["node"] for each in searches}) > 1
    assert all(0 < sum(each["phases_us"].values()) <= each["duration_us"] for each in searches)
    assert stages[-1]["start_us"] + stages[-1]["duration_us"] <= response["time"] * 1e6


def test_slow_requests_are_logged_as_json_with_their_stages(make_server):
    with contextlib.closing(FakeProvider()) as provider:
        flags = [f"--embedding-model=fake={provider.url}", "--log-format=json"]
        server = make_server(*flags, "--slow-request-ms=200", env={'VECTRON_A"B': "1"}).start()
        caller = Caller(server, None)
        vectors = {"size": DIMENSION, "distance": "Dot"}
        caller.result("PUT", "/collections/shoes", {"vectors": vectors})

        def resume_later():
            wait_until(lambda: provider.calls)
            time.sleep(0.3)
            provider.resume.set()

        threading.Thread(target=resume_later).start()
        point = {"id": 1, "vector": {"text": "stall", "model": "fake"}, "payload": {"a": SECRET}}
        caller.result("PUT", "/collections/shoes/points", {"points": [point]})
    request_id = caller.headers["X-Request-Id"]

    (slow,) = caller.result("GET", "/slow-requests")["requests"]
    assert (slow["request_id"], slow["collection"]) == (request_id, "shoes")
    assert (slow["operation"], slow["outcome"]) == ("write", "OK")
    assert names_of(slow["stages"]) == ["receive", "embed", "write", "respond"]
    _, embed, write, _ = slow["stages"]
    assert 300_000 <= embed["duration_us"] <= slow["duration_us"]
    assert write["phases_us"]["commit"] > 0
    lines = [json.loads(line) for line in server.log().splitlines() if line.startswith("{")]
    assert [line["record"] for line in lines if line["message"] == "slow request"] == [slow]
    assert any(line["level"] == "warning" and 'A"B' in line["message"] for line in lines)
    assert not re.search(r"^\d{4}-", server.log(), re.MULTILINE) and SECRET not in server.log()


def test_a_flood_of_slow_requests_is_counted_but_not_all_logged(make_server):
    server = make_server("--slow-request-ms=0").start()
    caller = create_shoes(Caller(server, None), shard_number=1)
    begin = time.monotonic()
    for _ in range(100):
        caller.result("POST", QUERY, {"query": [1, 0]})
    assert server.log().count("slow request") <= 10 * (time.monotonic() - begin + 2)
    assert server.metric("vectron_slow_requests_total") == 101


class Collector(http.server.BaseHTTPRequestHandler):
    """Parses OTLP with OpenTelemetry's own definitions, which rejects unknown fields."""

    def do_POST(self):
        def convert_ids(fields):  # OTLP has them in hex, where protobuf's JSON has base64.
            for key in fields.keys() & {"traceId", "spanId", "parentSpanId"}:
                fields[key] = base64.b64encode(bytes.fromhex(fields[key])).decode()
            return fields

        assert (self.path, self.headers["Content-Type"]) == ("/v1/traces", "application/json")
        body = self.rfile.read(int(self.headers["Content-Length"]))
        request = ExportTraceServiceRequest()
        json_format.ParseDict(json.loads(body, object_hook=convert_ids), request)
        (resource,) = request.resource_spans
        assert attributes_of(resource.resource)["service.name"] == "vectron"
        self.server.spans += resource.scope_spans[0].spans
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()


def attributes_of(message):
    return {each.key: each.value.string_value for each in message.attributes}


@pytest.fixture
def collector():
    with http.server.HTTPServer(("127.0.0.1", 0), Collector) as server:
        server.spans, server.url = [], f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


def test_traces_continue_a_sampled_traceparent(make_server, collector, grpc_api):
    flags = [f"--otlp-endpoint={collector.url}/", "--trace-sample-ratio=0"]
    server = make_server(*flags, "--slow-request-ms=600000").start()
    caller = create_shoes(Caller(server, None))
    sampled = f"00-{TRACE_ID}-{SPAN_ID}-01"
    ignored = ["", sampled[:-1] + "0", sampled.upper(), sampled + "-x", f"00-{0:032}-{SPAN_ID}-01"]
    begin_ns = time.time_ns()
    for header in [*ignored, sampled]:
        caller.send("POST", QUERY, {"query": [1, 0]}, {"traceparent": header})
    request_id = caller.headers["X-Request-Id"]
    search_by_grpc(server, grpc_api, SECRET, ("traceparent", sampled))
    wait_until(lambda: server.metric('vectron_traces_total{outcome="exported"}') >= 2)

    def children_of(span):
        return [each for each in collector.spans if each.parent_span_id == span.span_id]

    assert {span.trace_id.hex() for span in collector.spans} == {TRACE_ID}
    query, failed = children_of(Span(span_id=bytes.fromhex(SPAN_ID)))
    assert query.name == "POST /collections/{collection_name}/points/query"
    assert query.kind == Span.SPAN_KIND_SERVER
    assert attributes_of(query)["vectron.request_id"] == request_id
    assert attributes_of(query)["db.collection.name"] == "shoes"
    assert begin_ns - 10**8 < query.start_time_unix_nano < time.time_ns()
    stages = children_of(query)
    assert [stage.name for stage in stages] == ["receive", "search", "merge", "respond"]
    assert children_of(stages[1])[-1].name == "execute"
    for parent in collector.spans:
        for child in children_of(parent):
            assert parent.start_time_unix_nano <= child.start_time_unix_nano
            assert (
                child.start_time_unix_nano <= child.end_time_unix_nano <= parent.end_time_unix_nano
            )
    assert failed.name == "vectron.v1.Vectron/Search"
    assert failed.status.code == Status.STATUS_CODE_ERROR
    assert attributes_of(failed)["error.type"] == "COLLECTION_NOT_FOUND"
    assert SECRET not in str(collector.spans)


def test_a_collector_that_hangs_loses_traces_but_no_requests(make_server):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        endpoint = f"--otlp-endpoint=http://127.0.0.1:{silent.getsockname()[1]}"
        server = make_server(endpoint, "--trace-sample-ratio=1").start()
        caller = create_shoes(Caller(server, None))
        server.wait_for_log("dropping traces")
        caller.result("POST", QUERY, {"query": [1, 0]})
        assert server.metric('vectron_traces_total{outcome="dropped"}') > 0
        assert server.metric('vectron_traces_total{outcome="exported"}') == 0
        server.stop()


def recall_counters(server):
    text = server.http("GET", "/metrics")[1]
    values = dict(re.findall(r'vectron_recall_(\w+)_total{collection="shoes"} (\S+)', text))
    return {name: float(values.get(name, 0)) for name in ("samples", "found_hits", "expected_hits")}


@pytest.mark.parametrize("copies", [1, 15])
def test_live_recall_matches_an_independent_exact_search(make_server, copies):
    server = make_server("--recall-cpu-percent=100").start()
    rng = np.random.default_rng(1)
    rows, query = rng.normal(size=(2000 // copies, 96)), rng.normal(size=96)
    scores, rows = np.tile(rows @ query, copies), np.tile(rows, (copies, 1))
    nearest = collections.Counter(np.sort(scores)[-20:])
    vectors = {"size": 96, "distance": "Dot", "on_disk": True}
    settings = {"vectors": vectors, "quantization_config": {"binary": {}}}
    server.call("PUT", "/collections/shoes", settings)
    batch = {"ids": list(range(len(rows))), "vectors": rows.tolist()}
    server.call("PUT", "/collections/shoes/points", {"batch": batch})
    wait_until(lambda: server.metric("vectron_indexed_vectors") == len(rows), interval_s=0.2)

    def true_recall(**quantization):
        params = {"quantization": quantization}
        body = {"query": query.tolist(), "limit": 20, "params": params}
        hits = server.call("POST", QUERY, body)["points"]
        return (nearest & collections.Counter(scores[hit["id"]] for hit in hits)).total() / 20

    def counters():
        values = recall_counters(server)
        return np.array([values["found_hits"], values["expected_hits"]])

    def is_reported(**quantization):
        """Whether the next sample, which may still be of an earlier search, has the true recall."""
        before = counters()
        recall = true_recall(**quantization)
        time.sleep(0.2)
        found, expected = counters() - before
        return expected == 20 and found / expected == recall

    wait_until(lambda: true_recall(rescore=False) < 0.9, "the quantizer to be trained")
    wait_until(lambda: is_reported(rescore=False), "a sample with low recall")
    assert true_recall(ignore=True) > true_recall(rescore=False)
    wait_until(lambda: is_reported(ignore=True), "a sample with high recall")


def test_live_recall_samples_a_search_that_always_follows_another(make_server):
    server = make_server("--recall-cpu-percent=100").start()
    create_shoes(Caller(server, None))
    searches = [{"query": [1, 0], "limit": limit} for limit in (1, 2, 2, 2)]

    def has_sampled_a_later_search():
        server.call("POST", f"{QUERY}/batch", {"searches": searches})
        counters = recall_counters(server)
        return counters["expected_hits"] > counters["samples"] + 1

    wait_until(has_sampled_a_later_search, "a sample of a later search", interval_s=0.2)


def test_live_recall_expects_of_a_shard_only_its_part_of_the_hits(make_server):
    server = make_server("--recall-cpu-percent=100").start()
    rows = np.random.default_rng(1).normal(size=(400, 8)).tolist()
    settings = {"vectors": {"size": 8, "distance": "Dot"}, "shard_number": 4}
    server.call("PUT", "/collections/shoes", settings)
    batch = {"ids": list(range(len(rows))), "vectors": rows}
    server.call("PUT", "/collections/shoes/points", {"batch": batch})

    def is_sampled():
        server.call("POST", QUERY, {"query": rows[0], "limit": 20})
        return recall_counters(server)["samples"] > 0

    def hits_per_sample():
        counters = recall_counters(server)
        return counters["expected_hits"] / counters["samples"]

    wait_until(is_sampled, "a sample", interval_s=0.2)
    wait_until(lambda: hits_per_sample() == pytest.approx(20 / 4))
