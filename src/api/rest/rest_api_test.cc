#include "api/rest/rest_api.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

#include "api/rest/testing/rest_fixture.h"
#include "base/runtime.h"
#include "base/sync_call.h"
#include "model/payload/json_writer.h"

namespace vectron::api::rest {
namespace {

using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

class RestApiTest : public RestFixture {};

TEST_F(RestApiTest, ServesVersionAndHealthEndpoints) {
  EXPECT_EQ(Do("GET", "/").body,
            R"({"title":"vectron","version":"1.21.0","vectron_version":")" VECTRON_VERSION "\"}");
  EXPECT_EQ(Do("GET", "/healthz").body, "healthz check passed");
  EXPECT_EQ(Do("GET", "/livez").status, 200);
  EXPECT_EQ(Do("GET", "/readyz").status, 200);
}

TEST_F(RestApiTest, ReportsReadinessSeparatelyFromLiveness) {
  RestOptions options;
  options.readiness = [] { return std::string("shard 16 cannot serve\n"); };
  Start(options);
  EXPECT_EQ(Do("GET", "/readyz").status, 200);
  EXPECT_EQ(Do("GET", "/readyz").body, "ready, but\nshard 16 cannot serve\n");
  options.readiness = [] { return MakeError(Reason::kUnavailable, "no leader"); };
  Start(options);
  EXPECT_EQ(Error("GET", "/readyz"), "503 no leader");
  EXPECT_EQ(Do("GET", "/livez").status, 200);
}

TEST_F(RestApiTest, RejectsUnknownPathsAndMethods) {
  EXPECT_EQ(Error("GET", "/nowhere?x=1"), "404 there is no route GET /nowhere");
  EXPECT_EQ(Error("GET", "/collections/a/b/c/d"), "404 there is no route GET /collections/a/b/c/d");
  EXPECT_EQ(Error("GET", "/%zz"), "400 the URL has a '%' without two hexadecimal digits");
  const Response wrong_method = Do("POST", "/collections");
  EXPECT_EQ(wrong_method.status, 405);
  EXPECT_EQ(wrong_method.Header("Allow"), "GET, HEAD, OPTIONS");
  EXPECT_THAT(wrong_method.body, HasSubstr(R"("reason":"METHOD_NOT_ALLOWED")"));
  EXPECT_THAT(Do("GET", "/nowhere").body, HasSubstr(R"("reason":"UNKNOWN_ROUTE")"));
  const Response options = Do("OPTIONS", "/collections/c/points/payload");
  EXPECT_EQ(options.status, 204);
  EXPECT_THAT(options.Header("Allow"), HasSubstr("POST, PUT"));
  EXPECT_EQ(Do("HEAD", "/collections").status, 200);
  EXPECT_EQ(Error("POST", "/collections/c/cluster", "{}"),
            "400 POST /collections/{collection_name}/cluster is not supported");
  EXPECT_EQ(Error("POST", "/collections/c/facet", "{}"), "400 'key' is missing");
}

TEST_F(RestApiTest, AcceptsAbsoluteFormTargets) {
  CreateTestCollection();
  UpsertFourPoints();
  for (const std::string target :
       {"http://localhost/collections/c/points/1", "HTTP://a:1/collections/c/points/1?timeout=5",
        "https://[::1]:80/collections/c/points/1/"}) {
    EXPECT_THAT(Result("GET", target), HasSubstr(R"("id":1)")) << target;
  }
  for (const std::string target : {"http://localhost", "http://localhost?", "http://a?#x"}) {
    EXPECT_THAT(client_->Do("GET", target).body, HasSubstr("vectron")) << target;
  }
  EXPECT_EQ(client_->Do("GET", "?x").status, 400);
  EXPECT_EQ(client_->Do("GET", "ftp://localhost/collections").status, 400);
}

TEST_F(RestApiTest, AcceptsOnlyJsonBodies) {
  const std::string body = R"({"vectors":{"size":2,"distance":"Dot"}})";
  TestClient client(server_->port());
  for (const std::string type : {"text/plain", "application/x-www-form-urlencoded",
                                 "application/json; charset=utf-16", "application/jsonp"}) {
    client.Send(
        fmt::format("PUT /collections/c HTTP/1.1\r\nHost: x\r\nContent-Type: {}\r\n"
                    "Content-Length: {}\r\n\r\n{}",
                    type, body.size(), body));
    const Response response = client.Read();
    EXPECT_EQ(response.status, 415) << type;
    EXPECT_THAT(response.body, HasSubstr(type));
    EXPECT_THAT(response.body, HasSubstr(R"("reason":"UNSUPPORTED_MEDIA_TYPE")"));
  }
  client.Send(
      fmt::format("PUT /collections/c HTTP/1.1\r\nHost: x\r\nContent-Type: Application/JSON; "
                  "charset=UTF-8\r\nContent-Length: {}\r\n\r\n{}",
                  body.size(), body));
  EXPECT_EQ(client.Read().status, 200);
}

TEST_F(RestApiTest, CreatesListsAndDropsCollections) {
  EXPECT_EQ(Result("GET", "/collections"), R"({"collections":[]})");
  CreateTestCollection();
  EXPECT_EQ(Error("PUT", "/collections/c", R"({"vectors":{"size":2,"distance":"Euclid"}})"),
            "409 collection 'c' exists");
  EXPECT_EQ(Result("PUT", "/collections/a%2Dz", R"({"vectors":{"size":3,"distance":"Dot"}})"),
            "true");
  EXPECT_EQ(Result("GET", "/collections"), R"({"collections":[{"name":"a-z"},{"name":"c"}]})");
  EXPECT_EQ(Result("GET", "/collections/c/exists"), R"({"exists":true})");
  EXPECT_EQ(Result("DELETE", "/collections/c?timeout=5"), "true");
  EXPECT_EQ(Result("DELETE", "/collections/c"), "false");
  EXPECT_EQ(Result("GET", "/collections/c/exists"), R"({"exists":false})");
  EXPECT_EQ(Error("GET", "/collections/c"), "404 there is no collection 'c'");
  EXPECT_EQ(Error("PUT", "/collections/c/points", R"({"points":[{"id":1,"vector":[1]}]})"),
            "404 there is no collection 'c'");
}

TEST_F(RestApiTest, RejectsInvalidCollectionNames) {
  const std::string body = R"({"vectors":{"size":2,"distance":"Dot"}})";
  for (const std::string& name : {std::string("..%2Fx"), std::string(256, 'x'), std::string("%00"),
                                  std::string("%2E%2e"), std::string("a%0Ab")}) {
    EXPECT_THAT(Error("PUT", "/collections/" + name, body), StartsWith("400 collection name"));
  }
  EXPECT_EQ(Do("PUT", "/collections/", body).status, 405);
  EXPECT_THAT(Error("PUT", "/collections/k%E4se", body), StartsWith("400 the URL is not UTF-8"));
}

TEST_F(RestApiTest, NamesRoundTripThroughUrlsAndJson) {
  const std::vector<std::pair<std::string, std::string>> names = {
      {"my%20docs", "my docs"},
      {"a+b", "a+b"},
      {"k%C3%A4se", "k\xc3\xa4se"},
      {"ka%CC%88se", "ka\xcc\x88se"},  // A different name: Unicode is not normalized.
      {"%E6%9D%B1%E4%BA%AC", "\xe6\x9d\xb1\xe4\xba\xac"},
      {"a%3Fb%23c%25d%3B%26", "a?b#c%d;&"},
      {"%22q%22", R"(\"q\")"},
  };
  for (const auto& [in_url, in_json] : names) {
    const std::string path = "/collections/" + in_url;
    EXPECT_EQ(
        Result("PUT", path,
               fmt::format(R"({{"vectors":{{"{}":{{"size":1,"distance":"Dot"}}}}}})", in_json)),
        "true");
    EXPECT_THAT(Result("GET", "/collections"), HasSubstr(fmt::format(R"("name":"{}")", in_json)));
    EXPECT_THAT(Result("GET", path), HasSubstr(fmt::format(R"("vectors":{{"{}":)", in_json)));
    Result("PUT", path + "/points",
           fmt::format(R"({{"points":[{{"id":1,"vector":{{"{}":[1]}}}}]}})", in_json));
    EXPECT_THAT(Result("POST", path + "/points/query",
                       fmt::format(R"({{"query":[1],"using":"{}"}})", in_json)),
                HasSubstr(R"("id":1)"));
    EXPECT_EQ(Result("DELETE", path), "true");
    EXPECT_EQ(Error("GET", path), fmt::format("404 there is no collection '{}'",
                                              in_json == names.back().second ? "\"q\"" : in_json));
  }
}

TEST_F(RestApiTest, DescribesACollection) {
  ASSERT_EQ(Result("PUT", "/collections/c", R"({"vectors":{
      "image":{"size":2,"distance":"Cosine","hnsw_config":{"m":32},"on_disk":true},
      "text":{"size":3,"distance":"Dot","quantization_config":{"scalar":{"type":"int8"}}}},
      "hnsw_config":{"m":8,"ef_construct":64},"quantization_config":"Disabled",
      "shard_number":3,"replication_factor":3,"write_consistency_factor":2,
      "optimizers_config":{"indexing_threshold":10000},"sparse_vectors":{"words":{"modifier":"idf"}}})"),
            "true");
  EXPECT_EQ(
      Result("GET", "/collections/c"),
      R"({"status":"green","optimizer_status":"ok","indexed_vectors_count":0,"points_count":0,)"
      R"("segments_count":3,"vector_indexes":{)"
      R"("image":{"kind":"hnsw","reason":"fits_in_memory","ivf_shards_count":0,)"
      R"("codes":{"bits":8,"reason":"configured"}},)"
      R"("text":{"kind":"hnsw","reason":"fits_in_memory","ivf_shards_count":0,)"
      R"("codes":{"bits":8,"reason":"configured"}}},)"
      R"("config":{"params":{"vectors":{"image":{"size":2,"distance":"Cosine",)"
      R"("hnsw_config":{"m":32},"on_disk":true},"text":{"size":3,"distance":"Dot",)"
      R"("quantization_config":{"scalar":{"type":"int8"}}}},)"
      R"("sparse_vectors":{"words":{"modifier":"idf"}},"shard_number":3,)"
      R"("replication_factor":3,"write_consistency_factor":2,"on_disk_payload":true},)"
      R"("hnsw_config":{"m":8,"ef_construct":64,"full_scan_threshold":0,"max_indexing_threads":0,)"
      R"("on_disk":false,"kind":"auto","recall":0},)"
      R"("optimizer_config":{"deleted_threshold":0,"vacuum_min_vector_number":100,)"
      R"("default_segment_number":1,"indexing_threshold":10000,"flush_interval_sec":0},)"
      R"("wal_config":{"wal_capacity_mb":1,"wal_segments_ahead":0},)"
      R"("quantization_config":null,"quantization":"Disabled"},"payload_schema":{}})");
}

TEST_F(RestApiTest, RejectsInvalidAndUnsupportedSettings) {
  const auto create = [&](std::string_view vectors, std::string_view extra_fields = "") {
    return Error("PUT", "/collections/c",
                 fmt::format(R"({{"vectors":{}{}}})", vectors, extra_fields));
  };
  const std::string valid_vectors = R"({"size":2,"distance":"Dot"})";
  EXPECT_THAT(create(R"({"size":2,"distance":"dot"})"),
              HasSubstr("expected Cosine, Dot, Euclid or Manhattan"));
  EXPECT_THAT(create(R"({"size":0,"distance":"Dot"})"),
              HasSubstr("value 0 invalid, must be from 1 to 65535"));
  EXPECT_THAT(create(R"({"size":65536,"distance":"Dot"})"),
              StartsWith("422 Validation error in JSON body: [vectors.size: value 65536 invalid"));
  EXPECT_THAT(create(R"({"size":2.5,"distance":"Dot"})"), HasSubstr("vectors.size: expected an"));
  EXPECT_THAT(create(R"({"size":2})"), HasSubstr("'distance' is missing"));
  EXPECT_THAT(create(R"({"a":{"distance":"Dot"}})"), HasSubstr("vectors.a: 'size' is missing"));
  EXPECT_EQ(create(R"({"size":2,"distance":"Dot","colour":1})"),
            "400 vectors.colour: unknown field 'colour'");
  EXPECT_EQ(create(R"({"size":2,"distance":"Dot","datatype":"float8"})"),
            "400 vectors.datatype: the supported datatypes are float32, float16, uint8, "
            "turbo4, turbo8 and turbo16");
  EXPECT_THAT(create(R"({"size":2,"distance":"Dot","multivector_config":{}})"),
              HasSubstr("the 'comparator' is missing"));
  EXPECT_THAT(create(valid_vectors, R"(,"sparse_vectors":{"s":{"modifier":"tf"}})"),
              HasSubstr("sparse_vectors.s.modifier: expected idf or none"));
  EXPECT_THAT(create(valid_vectors, R"(,"sharding_method":"manual")"),
              HasSubstr("sharding_method:"));
  EXPECT_THAT(create(valid_vectors, R"(,"quantization_config":{"product":{}})"),
              HasSubstr("'compression' is missing"));
  EXPECT_THAT(create(valid_vectors, R"(,"write_consistency_factor":2)"),
              HasSubstr("write_consistency_factor 2 is not supported"));
  EXPECT_THAT(create(valid_vectors, R"(,"replication_factor":9)"),
              HasSubstr("value 9 invalid, must be from 1 to 7"));
  EXPECT_THAT(create(valid_vectors, R"(,"hnsw_config":{"payload_m":"many"})"),
              HasSubstr("hnsw_config.payload_m: expected"));
  EXPECT_THAT(create(valid_vectors, R"(,"init_from":{"collection":"x"})"), HasSubstr("init_from"));
  EXPECT_THAT(
      create(valid_vectors, R"(,"strict_mode_config":{"max_collection_payload_size_bytes":1})"),
      HasSubstr("max_collection_payload_size_bytes is not supported"));
}

TEST_F(RestApiTest, PointsRoundTrip) {
  CreateTestCollection();
  UpsertFourPoints();
  EXPECT_EQ(Result("GET", "/collections/c/points/2"),
            R"({"id":2,"payload":{"n":2.50},"vector":[2,0]})");
  EXPECT_EQ(Result("GET", "/collections/c/points/550E8400E29B41D4A716446655440000"),
            fmt::format(R"({{"id":"{}","payload":{{}},"vector":[9,0]}})", kUuid));
  EXPECT_EQ(Error("GET", "/collections/c/points/7"), "404 Not found: No point with id 7 found");
  // In a URL, an id of exactly 32 digits is a UUID. An id with more or fewer digits is an integer.
  EXPECT_THAT(Result("GET", "/collections/c/points/0002"), StartsWith(R"({"id":2,)"));
  EXPECT_EQ(Error("GET", "/collections/c/points/00000000000000000000000000000002"),
            "404 Not found: No point with id 00000000-0000-0000-0000-000000000002 found");
  EXPECT_EQ(Error("GET", "/collections/c/points/seven"),
            "404 Not found: No point with id seven found");
  EXPECT_EQ(Result("POST", "/collections/c/points", R"({"ids":[3,7,1]})"),
            R"([{"id":3,"payload":{}},{"id":1,"payload":{"n":1,"tag":"a"}}])");
  EXPECT_EQ(Result("POST", "/collections/c/points",
                   R"({"ids":[1],"with_payload":["tag"],"with_vector":true})"),
            R"([{"id":1,"payload":{"tag":"a"},"vector":[1,0]}])");
  EXPECT_EQ(Result("POST", "/collections/c/points",
                   R"({"ids":[1,2],"with_payload":{"exclude":["tag"]},"with_vectors":false})"),
            R"([{"id":1,"payload":{"n":1}},{"id":2,"payload":{"n":2.50}}])");
  EXPECT_EQ(Result("POST", "/collections/c/points", R"({"ids":[1],"with_payload":false})"),
            R"([{"id":1}])");
  EXPECT_EQ(Result("POST", "/collections/c/points/count", R"({"exact":true})"), R"({"count":4})");
  EXPECT_EQ(Result("POST", "/collections/c/points/delete", R"({"points":[1,7]})"),
            R"({"operation_id":2,"status":"completed","changed_count":1})");
  EXPECT_EQ(Result("POST", "/collections/c/points/count", "{}"), R"({"count":3})");
}

TEST_F(RestApiTest, UpsertAcceptsBatchFormat) {
  CreateTestCollection();
  Result("PUT", "/collections/c/points",
         R"({"batch":{"ids":[1,2],"vectors":[[1,0],[2,0]],"payloads":[{"a":1},null]}})");
  EXPECT_EQ(Result("POST", "/collections/c/points", R"({"ids":[1,2],"with_vector":true})"),
            R"([{"id":1,"payload":{"a":1},"vector":[1,0]},{"id":2,"payload":{},"vector":[2,0]}])");
  EXPECT_THAT(Error("PUT", "/collections/c/points", R"({"batch":{"ids":[1],"vectors":[]}})"),
              HasSubstr("batch: 0 vectors for 1 ids"));
  EXPECT_THAT(Error("PUT", "/collections/c/points",
                    R"({"batch":{"ids":[1],"vectors":[[1,0]],"payloads":[{},{}]}})"),
              HasSubstr("batch: 2 payloads for 1 ids"));
}

TEST_F(RestApiTest, LastDuplicateIdWins) {
  CreateTestCollection();
  Result("PUT", "/collections/c/points",
         R"({"points":[{"id":1,"vector":[1,0]},{"id":1,"vector":[5,0]}]})");
  EXPECT_EQ(Result("GET", "/collections/c/points/1"), R"({"id":1,"payload":{},"vector":[5,0]})");
}

TEST_F(RestApiTest, VectorsRoundTripExactly) {
  CreateTestCollection();
  Result("PUT", "/collections/c/points",
         R"({"points":[{"id":1,"vector":[0.1,-0.0]},{"id":2,"vector":[1e-45,16777217]},
             {"id":3,"vector":[1.00000017881393432617187499,1e-60]}]})");
  EXPECT_EQ(Result("POST", "/collections/c/points",
                   R"({"ids":[1,2,3],"with_payload":false,"with_vector":true})"),
            R"([{"id":1,"vector":[0.1,-0]},{"id":2,"vector":[1e-45,16777216]},)"
            R"({"id":3,"vector":[1.0000001,0]}])");
}

TEST_F(RestApiTest, SelectsNamedVectorsByName) {
  Result("PUT", "/collections/c",
         R"({"vectors":{"a":{"size":2,"distance":"Euclid"},"b":{"size":1,"distance":"Dot"}}})");
  Result("PUT", "/collections/c/points", R"({"points":[
      {"id":1,"vector":{"a":[1,0],"b":[5]}},{"id":2,"vector":{"b":[7],"a":[2,0]}}]})");
  EXPECT_EQ(Result("POST", "/collections/c/points/query",
                   R"({"query":[1],"using":"b","limit":1,"with_vector":["a"]})"),
            R"({"points":[{"id":2,"version":1,"score":7,"vector":{"a":[2,0]}}]})");
  EXPECT_EQ(Result("POST", "/collections/c/points/search",
                   R"({"vector":{"name":"a","vector":[0,0]},"limit":1})"),
            R"([{"id":1,"version":1,"score":1}])");
  EXPECT_THAT(Error("POST", "/collections/c/points/query", R"({"query":[1],"using":"z"})"),
              StartsWith("400 "));
  EXPECT_THAT(Error("POST", "/collections/c/points/query", R"({"query":[1]})"), StartsWith("400 "));
}

TEST_F(RestApiTest, SearchReturnsNearestPointsFirst) {
  CreateTestCollection();
  UpsertFourPoints();
  EXPECT_EQ(Result("POST", "/collections/c/points/query",
                   R"({"query":[0,0],"limit":2,"with_payload":["n"]})"),
            R"({"points":[{"id":1,"version":1,"score":1,"payload":{"n":1}},)"
            R"({"id":2,"version":1,"score":2,"payload":{"n":2.50}}]})");
  EXPECT_EQ(Result("POST", "/collections/c/points/query",
                   R"({"query":{"nearest":[0,0]},"limit":2,"offset":1,"score_threshold":2.5})"),
            R"({"points":[{"id":2,"version":1,"score":2}]})");
  EXPECT_EQ(Result("POST", "/collections/c/points/search", R"({"vector":[0,0],"limit":1})"),
            R"([{"id":1,"version":1,"score":1}])");
  EXPECT_EQ(Result("POST", "/collections/c/points/query/batch",
                   R"({"searches":[{"query":[0,0],"limit":1,"with_vector":true},
                                   {"query":[9,0],"limit":1}]})"),
            fmt::format(R"([{{"points":[{{"id":1,"version":1,"score":1,"vector":[1,0]}}]}},)"
                        R"({{"points":[{{"id":"{}","version":1,"score":0}}]}}])",
                        kUuid));
  EXPECT_EQ(Result("POST", "/collections/c/points/search/batch",
                   R"({"searches":[{"vector":[3,0],"limit":1}]})"),
            R"([[{"id":3,"version":1,"score":0}]])");
}

TEST_F(RestApiTest, CosineScoreIsASimilarity) {
  CreateTestCollection("Cosine");
  Result("PUT", "/collections/c/points",
         R"({"points":[{"id":1,"vector":[3,4]},{"id":2,"vector":[0,2]}]})");
  EXPECT_EQ(Result("POST", "/collections/c/points/query",
                   R"({"query":[0,1],"with_vector":true,"score_threshold":0.5})"),
            R"({"points":[{"id":2,"version":1,"score":1,"vector":[0,2]},)"
            R"({"id":1,"version":1,"score":0.8,"vector":[3,4]}]})");
}

TEST_F(RestApiTest, SearchesByPointId) {
  CreateTestCollection();
  UpsertFourPoints();
  EXPECT_EQ(Result("POST", "/collections/c/points/query", R"({"query":1,"limit":2})"),
            R"({"points":[{"id":2,"version":1,"score":1},{"id":3,"version":1,"score":2}]})");
  EXPECT_EQ(gateway_.last_queries().at(0).k, 3u);
  EXPECT_EQ(Result("POST", "/collections/c/points/query", R"({"query":1,"limit":1,"offset":1})"),
            R"({"points":[{"id":3,"version":1,"score":2}]})");
  EXPECT_EQ(Result("POST", "/collections/c/points/query",
                   fmt::format(R"({{"query":{{"nearest":"{}"}},"limit":1}})", kUuid)),
            R"({"points":[{"id":3,"version":1,"score":6}]})");
  EXPECT_EQ(Error("POST", "/collections/c/points/query", R"({"query":7})"),
            "404 Not found: No point with id 7 found");
}

TEST_F(RestApiTest, ForwardsSearchParameters) {
  CreateTestCollection();
  Result("POST", "/collections/c/points/query?consistency=eventual&timeout=3",
         R"({"query":[0,0],"limit":7,"offset":5,"params":{"hnsw_ef":99,"exact":true,
             "quantization":{"rescore":true,"oversampling":2.0},"indexed_only":false},
             "filter":{"must":[]},"prefetch":[],"shard_key":null,"score_threshold":-1.5})");
  const SearchQuery query = gateway_.last_queries().at(0);
  EXPECT_EQ(query.k, 12u);
  EXPECT_EQ(query.params.ef(), 99u);
  EXPECT_TRUE(query.params.exact());
  EXPECT_EQ(query.params.score_threshold(), -1.5f);
  EXPECT_EQ(gateway_.last_options().consistency, Consistency::kEventual);
  EXPECT_LT(gateway_.last_options().deadline, SystemRuntime().Now() + std::chrono::seconds(4));
}

TEST_F(RestApiTest, ForwardsSearchAfterCursor) {
  CreateTestCollection();
  Result("POST", "/collections/c/points/search",
         R"({"vector":[0,0],"limit":7,"after":{"score":0.1,"id":"doc-1"}})");
  const SearchQuery query = gateway_.last_queries().at(0);
  EXPECT_EQ(query.k, 7u);
  ASSERT_TRUE(query.after.has_value());
  EXPECT_EQ(query.after->score, 0.1f);
  EXPECT_EQ(query.after->id, PointId("doc-1"));
}

TEST_F(RestApiTest, RejectsInvalidQueries) {
  CreateTestCollection();
  const auto query = [&](std::string_view body) {
    return Error("POST", "/collections/c/points/query", body);
  };
  EXPECT_EQ(query(R"({"query":[0,0],"after":{"score":1}})"),
            "400 after: expected the 'score' and the 'id' of a hit at byte 34");
  EXPECT_THAT(query(R"({"query":[0,0],"after":{"score":1e39,"id":1}})"), HasSubstr("after.score"));
  EXPECT_EQ(query(R"({"query":[0,0],"offset":1,"after":{"score":1,"id":1}})"),
            "400 offset and after cannot be combined");
  EXPECT_THAT(query(R"({"query":{"text":"x","model":"http://y"}})"),
              HasSubstr("must not be a URL"));
  EXPECT_THAT(query(R"({"query":[[0,0],[1,1]]})"),
              HasSubstr("the query has 2 vectors, but '' is not a multivector"));
  EXPECT_EQ(
      query(R"({"query":[0,0],"filter":{"must":[{"key":"a"}]}})"),
      "422 Validation error in JSON body: [internal.filter: filter.must[0]: At least one field "
      "condition must be specified]");
  EXPECT_THAT(query(R"({"query":[0,0],"limit":0})"), HasSubstr("value 0 invalid"));
  EXPECT_THAT(query(R"({"query":[0,0],"offset":4294967296})"), HasSubstr("0 to 4294967295"));
  EXPECT_THAT(query(R"({"query":[0,0],"params":{"hnsw_ef":0}})"),
              HasSubstr("params.hnsw_ef: value 0"));
  EXPECT_THAT(query(R"({"query":[0,0],"params":{"hnsw_ef":4294967296}})"),
              HasSubstr("1 to 4294967295"));
  EXPECT_EQ(query(R"({"query":[0,0],"lmit":3})"), "400 lmit: unknown field 'lmit'");
  EXPECT_THAT(query(R"({"query":[0,0,0]})"), HasSubstr("dimension 3, expected 2"));
  EXPECT_THAT(query(R"({"query":[0,1e39]})"), HasSubstr("query[1]: a number too large"));
  EXPECT_THAT(query(R"({"query":-1})"), HasSubstr("a point id is an unsigned 64-bit integer"));
}

TEST_F(RestApiTest, ScrollsThroughAllPoints) {
  CreateTestCollection();
  UpsertFourPoints();
  EXPECT_EQ(Result("POST", "/collections/c/points/scroll", R"({"limit":2,"with_payload":false})"),
            R"({"points":[{"id":1},{"id":2}],"next_page_offset":3})");
  EXPECT_EQ(
      Result("POST", "/collections/c/points/scroll", R"({"limit":1,"offset":3})"),
      fmt::format(R"({{"points":[{{"id":3,"payload":{{}}}}],"next_page_offset":"{}"}})", kUuid));
  EXPECT_EQ(Result("POST", "/collections/c/points/scroll",
                   fmt::format(R"({{"offset":"{}","with_vector":true}})", kUuid)),
            fmt::format(R"({{"points":[{{"id":"{}","payload":{{}},"vector":[9,0]}}],)"
                        R"("next_page_offset":null}})",
                        kUuid));
  EXPECT_THAT(Error("POST", "/collections/c/points/scroll", R"({"order_by":"x","offset":3})"),
              HasSubstr("a start id cannot be combined with order_by or random sampling"));
  EXPECT_THAT(Error("POST", "/collections/c/points/scroll", R"({"limit":0})"), StartsWith("422 "));
}

TEST_F(RestApiTest, RejectsAnEmptyPayloadPath) {
  CreateTestCollection();
  EXPECT_THAT(Error("POST", "/collections/c/points/payload",
                    R"({"payload":{"a":1},"points":[1],"key":""})"),
              StartsWith("400 key: '' is not a valid payload path"));
}

TEST_F(RestApiTest, ScrollsThroughStringIds) {
  CreateTestCollection();
  UpsertPoints op;
  const std::vector<std::string> ids = {"7", "aaaaaaaa-0000-4000-8000-000000000000", "doc-\"1\"",
                                        "doc-2"};
  for (const std::string& id : ids) op.points.push_back({PointId(id), {{"", {1, 0}}}, ""});
  const auto written =
      SyncCall<gateway::MergedWriteResult>([&](Callback<gateway::MergedWriteResult> done) {
        gateway_.Write("c", op, {}, std::move(done));
      });
  ASSERT_TRUE(written.ok()) << written.status();
  std::string offset = "null";
  for (size_t i = 0; i < ids.size(); ++i) {
    const auto quoted = [&](size_t position) {
      std::string json;
      JsonWriter(&json).Value(PointId(ids[position]));
      return json;
    };
    const std::string next = i + 1 < ids.size() ? quoted(i + 1) : "null";
    EXPECT_EQ(Result("POST", "/collections/c/points/scroll",
                     fmt::format(R"({{"limit":1,"with_payload":false,"offset":{}}})", offset)),
              fmt::format(R"({{"points":[{{"id":{}}}],"next_page_offset":{}}})", quoted(i), next));
    offset = next;
  }
  const auto scroll = [&](const std::string& from) {
    return Error("POST", "/collections/c/points/scroll", fmt::format(R"({{"offset":{}}})", from));
  };
  EXPECT_THAT(scroll("\"\""), HasSubstr("offset: a point id must not be empty"));
  EXPECT_THAT(scroll('"' + std::string(513, 'x') + '"'), HasSubstr("the limit is 512"));
  EXPECT_THAT(scroll("true"), HasSubstr("offset: a point id is an unsigned 64-bit integer"));
}

TEST_F(RestApiTest, ChangesPayloads) {
  CreateTestCollection();
  UpsertFourPoints();
  Result("POST", "/collections/c/points/payload", R"({"payload":{"n":9,"x":[1]},"points":[1,2]})");
  EXPECT_THAT(Result("GET", "/collections/c/points/1"), HasSubstr(R"({"n":9,"tag":"a","x":[1]})"));
  Result("PUT", "/collections/c/points/payload", R"({"payload":{"y":true},"points":[2]})");
  EXPECT_THAT(Result("GET", "/collections/c/points/2"), HasSubstr(R"("payload":{"y":true})"));
  Result("POST", "/collections/c/points/payload/delete", R"({"keys":["n","x"],"points":[1]})");
  EXPECT_THAT(Result("GET", "/collections/c/points/1"), HasSubstr(R"("payload":{"tag":"a"})"));
  Result("POST", "/collections/c/points/payload/clear", R"({"points":[1]})");
  EXPECT_THAT(Result("GET", "/collections/c/points/1"), HasSubstr(R"("payload":{})"));
  EXPECT_EQ(Error("POST", "/collections/c/points/payload", R"({"payload":{"a":1},"points":[77]})"),
            "404 Not found: No point with id 77 found");
  EXPECT_EQ(Error("POST", "/collections/c/points/payload", R"({"payload":{"a":1}})"),
            "400 either 'points' or 'filter' is required at byte 19");
  Result("POST", "/collections/c/points/payload",
         R"({"payload":{"a":1,"c":null},"points":[1],"key":"a.b"})");
  Result("POST", "/collections/c/points/payload", R"({"payload":{"d":1,"e":null},"points":[1]})");
  EXPECT_THAT(Result("GET", "/collections/c/points/1"),
              HasSubstr(R"("payload":{"a":{"b":{"a":1}},"d":1})"));
  Result("POST", "/collections/c/points/payload", R"({"payload":{"a":null},"points":[1]})");
  EXPECT_THAT(Result("GET", "/collections/c/points/1"), HasSubstr(R"("payload":{"d":1})"));
  EXPECT_THAT(Error("PUT", "/collections/c/points/payload",
                    R"({"payload":{"a":1},"points":[1],"key":"a.b"})"),
              HasSubstr("'key' is not supported when overwriting payloads"));
}

TEST_F(RestApiTest, RejectsInvalidPoints) {
  CreateTestCollection();
  const auto upsert = [&](std::string_view point) {
    return Error("PUT", "/collections/c/points", fmt::format(R"({{"points":[{}]}})", point));
  };
  EXPECT_THAT(upsert(R"({"id":1,"vector":[1]})"), HasSubstr("dimension 1, expected 2"));
  EXPECT_THAT(upsert(R"({"id":1,"vector":[1,1e999]})"),
              HasSubstr("points[0].vector[1]: a number too large"));
  EXPECT_THAT(upsert(R"({"id":1,"vector":[1,NaN]})"),
              HasSubstr("points[0].vector[1]: expected a number at byte"));
  EXPECT_THAT(upsert(R"({"id":1,"vector":[1,"2"]})"), HasSubstr("expected a number"));
  EXPECT_THAT(upsert(R"({"id":1,"vector":[1,01]})"), StartsWith("400 points[0].vector[1]: "));
  for (const std::string id : {"-1", "1.5", "\"\"", "null", "1e3", "18446744073709551616", "[1]"}) {
    EXPECT_THAT(upsert(fmt::format(R"({{"id":{},"vector":[1,0]}})", id)),
                testing::AllOf(StartsWith("400 "), HasSubstr("points[0].id")))
        << id;
  }
  EXPECT_THAT(upsert(R"({"vector":[1,0]})"), HasSubstr("points[0]: 'id' is missing"));
  EXPECT_THAT(upsert(R"({"id":1,"vector":[1,0],"payload":[]})"), HasSubstr("expected an object"));
  EXPECT_THAT(upsert(R"({"id":1,"vector":[1,0],"vectors":[]})"), HasSubstr("together"));
  EXPECT_THAT(upsert(R"({"id":1,"vector":[1,0],"x":[]})"), HasSubstr("unknown field"));
  EXPECT_THAT(upsert(R"({"id":1,"id":2,"vector":[1,0]})"), HasSubstr("'id' appears twice"));
  EXPECT_THAT(upsert(R"({"id":1,"vector":{"x":[1]}})"), StartsWith("400 "));
  EXPECT_THAT(upsert(""), StartsWith("400 "));  // An empty batch.
  EXPECT_EQ(Result("POST", "/collections/c/points/count", "{}"), R"({"count":0})");
}

TEST_F(RestApiTest, RejectsMalformedJson) {
  CreateTestCollection();
  const auto put = [&](std::string_view body) {
    return Error("PUT", "/collections/c/points", body);
  };
  EXPECT_THAT(put(R"({"points":[})"), HasSubstr("at byte 11"));
  EXPECT_THAT(put(R"({"points":[]} x)"), HasSubstr("more text after the request at byte 14"));
  EXPECT_THAT(put("[1]"), HasSubstr("expected an object at byte 0"));
  EXPECT_THAT(put("x"), HasSubstr("expected an object at byte 0"));
  EXPECT_THAT(put("{\"points\xff\":[]}"), HasSubstr("not valid UTF-8"));
  EXPECT_THAT(Error("PUT", "/collections/c/points"), HasSubstr("expected an object at byte 0"));
  const std::string deep(100'000, '[');
  EXPECT_THAT(put(R"({"points":)" + deep), StartsWith("400 "));
  EXPECT_THAT(put(R"({"points":[{"id":1,"vector":[1,0],"payload":{"a":)" + deep),
              HasSubstr("nested deeper than"));
  EXPECT_THAT(put(R"({"points":[{"id":1,"vector":[1,0],"payload":{"a":)" + std::string(70, '[') +
                  std::string(70, ']') + "}}]}"),
              HasSubstr("nested deeper than 64"));
}

TEST_F(RestApiTest, RejectsTooManyQueries) {
  CreateTestCollection();
  std::string searches;
  for (int i = 0; i <= 1024; ++i)
    searches += searches.empty() ? "" : ",", searches += R"({"query":1})";
  EXPECT_EQ(Error("POST", "/collections/c/points/query/batch",
                  fmt::format(R"({{"searches":[{}]}})", searches)),
            "400 more than 1024 queries in one request");
}

TEST_F(RestApiTest, ParsesQueryParameters) {
  CreateTestCollection();
  UpsertFourPoints();
  const auto count = [&](std::string_view query) {
    return Error("POST", fmt::format("/collections/c/points/count?{}", query), "{}");
  };
  for (const std::string level : {"1", "2", "majority", "quorum", "all", "linearizable"}) {
    EXPECT_THAT(count("consistency=" + level), StartsWith("200 ")) << level;
    EXPECT_EQ(gateway_.last_options().consistency, Consistency::kLinearizable);
  }
  EXPECT_THAT(count("consistency=0"), StartsWith("400 parameter 'consistency' is '0'"));
  EXPECT_THAT(count("timeout=0"), HasSubstr("[timeout: value 0 invalid, must be 1 or larger]"));
  EXPECT_THAT(count("timeout=x"), StartsWith("400 "));
  EXPECT_THAT(count("timeout=99999999999"), StartsWith("200 "));
  EXPECT_THAT(count("timeout=1&timeout=2"), StartsWith("400 parameter 'timeout' appears twice"));
  EXPECT_THAT(count("force=true"), StartsWith("400 unknown parameter 'force'"));
  EXPECT_THAT(count("wait=true"), StartsWith("200 "));
  EXPECT_THAT(Error("POST", "/collections/c/points/delete?wait=maybe", R"({"points":[1]})"),
              StartsWith("400 parameter 'wait'"));
  EXPECT_THAT(
      Error("POST", "/collections/c/points/delete?ordering=strong&wait=false", R"({"points":[1]})"),
      StartsWith("200 "));
}

// A session token provides read-your-writes consistency. It lists SHARD_ID:LOG_INDEX pairs.
TEST_F(RestApiTest, PropagatesSessionTokens) {
  CreateTestCollection();
  UpsertFourPoints();
  const Response read = Do("POST", "/collections/c/points", R"({"ids":[1]})");
  EXPECT_EQ(read.Header("Vectron-Session"), "16:1");
  EXPECT_EQ(Do("POST", "/collections/c/points?consistency=session", R"({"ids":[1]})",
               "Vectron-Session: 16:1,17:5\r\n")
                .status,
            200);
  const auto session = gateway_.last_options().session.seen;
  ASSERT_EQ(session.size(), 2u);
  EXPECT_EQ(session[1], std::make_pair(ShardId(17), LogIndex(5)));
  // A query by point id first calls Get to fetch that point's vector. The session token that Get
  // returns must be merged into the token of the query's response.
  gateway_.SetExtraSessionTokenForGet({{{ShardId(17), LogIndex(9)}}});
  EXPECT_EQ(Do("POST", "/collections/c/points/query", R"({"query":1})").Header("Vectron-Session"),
            "16:1,17:9");
  EXPECT_THAT(Error("POST", "/collections/c/points?consistency=session", R"({"ids":[1]})"),
              StartsWith("400 consistency 'session' needs the header Vectron-Session"));
  EXPECT_THAT(Error("POST", "/collections/c/points?consistency=session", R"({"ids":[1]})",
                    "Vectron-Session: 16-1\r\n"),
              StartsWith("400 the header Vectron-Session is malformed"));
}

TEST_F(RestApiTest, PartialResponseListsMissingShards) {
  CreateTestCollection();
  const Response response =
      Do("POST", "/collections/c/points/query?allow_partial=true", R"({"query":[0,0]})");
  EXPECT_THAT(response.body, HasSubstr(R"("missing_shards":[99])"));
  EXPECT_THAT(Do("POST", "/collections/c/points/query", R"({"query":[0,0]})").body,
              Not(HasSubstr("missing_shards")));
}

TEST_F(RestApiTest, FailedWriteReportsOutcomePerId) {
  CreateTestCollection();
  gateway::MergedWriteResult result;
  result.status = MakeError(Reason::kOutcomeUnknown, "shard 17 did not respond");
  result.done = {PointId(uint64_t{1})};
  result.unknown = {PointId(uint64_t{2}), PointId(std::string(kUuid))};
  gateway_.SetWriteResult(result);
  const Response response = Do("PUT", "/collections/c/points",
                               R"({"points":[{"id":1,"vector":[1,0]},{"id":2,"vector":[1,0]}]})");
  EXPECT_EQ(response.status, 504);
  EXPECT_EQ(response.body,
            fmt::format(R"({{"result":{{"done":[1],"not_done":[],"unknown":[2,"{}"]}},)"
                        R"("status":{{"error":"shard 17 did not respond",)"
                        R"("reason":"OUTCOME_UNKNOWN"}})",
                        kUuid));
}

TEST_F(RestApiTest, EmptyReadsReturnEmptyResults) {
  CreateTestCollection();
  EXPECT_EQ(Result("POST", "/collections/c/points", R"({"ids":[]})"), "[]");
  for (const std::string route : {"query/batch", "search/batch"}) {
    EXPECT_EQ(Result("POST", "/collections/c/points/" + route, R"({"searches":[]})"), "[]");
    EXPECT_EQ(Error("POST", "/collections/d/points/" + route, R"({"searches":[]})"),
              "404 there is no collection 'd'");
  }
  EXPECT_EQ(Error("POST", "/collections/d/points", R"({"ids":[]})"),
            "404 there is no collection 'd'");
}

TEST_F(RestApiTest, MapsErrorsToHttpStatusCodes) {
  struct Case {
    Reason reason;
    int code;
  };
  for (const Case& c : {Case{Reason::kUnavailable, 503}, Case{Reason::kOverloaded, 429},
                        Case{Reason::kDiskFull, 507}, Case{Reason::kDeadlineExceeded, 504},
                        Case{Reason::kInternal, 500}, Case{Reason::kShuttingDown, 503}}) {
    gateway_.FailWith(MakeError(c.reason, "because", {{"retry_after_ms", "1500"}}));
    const Response response = Do("POST", "/collections/c/points/count", "{}");
    EXPECT_EQ(response.status, c.code);
    EXPECT_THAT(response.body, HasSubstr(fmt::format(R"("reason":"{}")", ReasonName(c.reason))));
    EXPECT_EQ(response.Header("Retry-After"), c.code == 429 || c.code == 503 ? "2" : "");
  }
}

TEST_F(RestApiTest, CountsRequestsByRouteAndCode) {
  CreateTestCollection();
  Do("GET", "/collections/c");
  Do("GET", "/collections/another");
  Do("GET", "/nowhere");
  const std::string metrics = Do("GET", "/metrics").body;
  EXPECT_THAT(metrics, HasSubstr("vectron_http_requests_total{code=\"200\","
                                 "route=\"GET /collections/{collection_name}\"} 1"));
  EXPECT_THAT(metrics, HasSubstr("vectron_http_requests_total{code=\"404\","
                                 "route=\"GET /collections/{collection_name}\"} 1"));
  EXPECT_THAT(metrics, HasSubstr("vectron_http_requests_total{code=\"404\",route=\"other\"} 1"));
  EXPECT_THAT(metrics, HasSubstr("vectron_http_request_duration_seconds_count{"
                                 "route=\"PUT /collections/{collection_name}\"} 1"));
  EXPECT_THAT(metrics, Not(HasSubstr("another")));
}

TEST_F(RestApiTest, StopsSafelyWithRequestInFlight) {
  CreateTestCollection();
  gateway_.BlockResponses();
  ASSERT_TRUE(client_->Send(MakeRequest("GET", "/collections/c", "")));
  RestOptions options;
  options.http.listen = "127.0.0.1:0";
  options.http.drain_timeout = std::chrono::milliseconds(20);
  RestServer second(options, &access_, &registry_, &SystemRuntime());
  ASSERT_TRUE(second.Start().ok());
  TestClient client(second.port());
  ASSERT_TRUE(client.Send(MakeRequest("GET", "/collections/c", "")));
  second.Stop();
  gateway_.UnblockResponses();
  EXPECT_EQ(client_->Read().status, 200);
  EXPECT_TRUE(client.IsClosed());
}

}  // namespace
}  // namespace vectron::api::rest
