#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <simdjson.h>

#include <algorithm>
#include <string>
#include <vector>

#include "api/rest/qdrant_json/collection_json.h"
#include "api/rest/qdrant_json/id_set_json.h"
#include "api/rest/qdrant_json/payload_index_json.h"
#include "api/rest/qdrant_json/points_json.h"
#include "api/rest/qdrant_json/query_json.h"
#include "api/rest/qdrant_json/settings_json.h"
#include "api/rest/qdrant_json/statistics_json.h"
#include "api/rest/qdrant_json/write_json.h"
#include "api/rest/rest_api.h"
#include "api/rest/testing/fake_gateway.h"
#include "base/runtime.h"

// Most of openapi.json is written by hand. These tests check that it matches the code.

namespace vectron::api::rest {
namespace {

using testing::HasSubstr;
using testing::Not;
namespace dom = simdjson::dom;

class OpenApiTest : public testing::Test {
 protected:
  void SetUp() override {
    const std::string_view text = OpenApiJson();
    ASSERT_EQ(parser_.parse(text.data(), text.size()).get(root_), simdjson::SUCCESS);
  }

  dom::parser parser_;
  dom::element root_;
};

TEST_F(OpenApiTest, ListsExactlyTheSupportedRoutes) {
  MetricsRegistry registry;
  FakeGateway gateway;
  auth::AccessControl access({.gateway = &gateway, .clock = &SystemRuntime()});
  const RestServer server({}, &access, &registry, &SystemRuntime());
  std::vector<std::string> documented;
  for (const auto& [path, methods] : dom::object(root_["paths"])) {
    for (const auto& [method, operation] : dom::object(methods)) {
      std::string upper(method);
      for (char& c : upper) c = static_cast<char>(std::toupper(c));
      documented.push_back(fmt::format("{} {}", upper, path));
    }
  }
  EXPECT_THAT(documented, testing::UnorderedElementsAreArray(server.router().SupportedRoutes()));
}

TEST_F(OpenApiTest, AllReferencesResolve) {
  const std::string_view text = OpenApiJson();
  size_t count = 0;
  constexpr std::string_view kRef = "\"$ref\": \"#";
  for (size_t at = text.find(kRef); at != std::string_view::npos; at = text.find(kRef, at + 1)) {
    const size_t begin = at + kRef.size();
    const std::string_view pointer = text.substr(begin, text.find('"', begin) - begin);
    EXPECT_EQ(root_.at_pointer(pointer).error(), simdjson::SUCCESS) << pointer;
    ++count;
  }
  EXPECT_GT(count, 100u);
}

TEST_F(OpenApiTest, ParsersAcceptAllDocumentedFields) {
  const Limits limits;
  const auto parse_error = [&](std::string_view schema, const std::string& body) -> std::string {
    const auto text = [](const auto& result) { return std::string(result.status().message()); };
    if (schema == "CreateCollection") return text(ParseCreateCollection("c", body));
    constexpr std::pair<std::string_view, WriteParser> kWrites[] = {
        {"PointsList", ReadUpsert},           {"PointsBatch", ReadUpsert},
        {"UpdateVectors", ReadUpdateVectors}, {"DeleteVectors", ReadDeleteVectors},
        {"PointIdsList", ReadDelete},         {"SetPayload", ReadSetPayload},
        {"DeletePayload", ReadDeletePayload}};
    for (const auto& [name, read] : kWrites) {
      if (schema == name) return text(ParseWrite(body, read));
    }
    if (schema == "UpdateOperations") return text(ParseWriteBatch(body, limits));
    if (schema == "PointRequest") return text(ParseRetrieve(body));
    if (schema == "ScrollRequest") return text(ParseScroll(body));
    Tenants tenants;
    if (schema == "CountRequest") return text(ParseCount(body, &tenants));
    if (schema == "FacetRequest") return text(ParseFacet(body, &tenants));
    if (schema == "AggregateRequest") return text(ParseStatistics(body, &tenants));
    if (schema == "OrderBy") return text(ParseScroll(R"({"order_by":)" + body + "}"));
    if (schema == "QueryRequest") return text(ParseQuery(body));
    if (schema == "SearchRequest") return text(ParseSearch(body));
    if (schema == "RecommendRequest") return text(ParseRecommend(body));
    if (schema == "DiscoverRequest") return text(ParseDiscover(body));
    if (schema == "QueryGroupsRequest") return text(ParseQueryGroups(body));
    if (schema == "SearchGroupsRequest") return text(ParseSearchGroups(body));
    if (schema == "MatrixRequest") return text(ParseMatrix(body, &tenants));
    if (schema == "QueryKind") return text(ParseQuery(R"({"query":)" + body + "}"));
    if (schema == "Prefetch") return text(ParseQuery(R"({"prefetch":)" + body + "}"));
    if (schema == "SearchParams") {
      return text(ParseQuery(R"({"query":[1],"params":)" + body + "}"));
    }
    if (schema == "UpdateCollection") return text(ParseSettingsPatch(body));
    if (schema == "StrictModeConfig") {
      return text(ParseSettingsPatch(R"({"strict_mode_config":)" + body + "}"));
    }
    if (schema == "PutIdSet") return text(ParsePutIdSet("s", body));
    if (schema == "IdSetIds") {
      return text(ParseIdSetChange("s", ChangeIdSet::Kind::kAdd, body));
    }
    if (schema == "ScrollIdSet") return text(ParseIdSetScroll("s", body));
    if (schema == "CreateFieldIndex") return text(ParseCreateFieldIndex(body));
    if (schema == "PayloadSchemaParams") {
      return text(ParseCreateFieldIndex(R"({"field_name":"a","field_schema":)" + body + "}"));
    }
    if (schema == "HnswConfig") {
      return text(ParseCreateCollection("c", R"({"hnsw_config":)" + body + "}"));
    }
    if (schema == "VectorParams") {
      return text(ParseCreateCollection("c", R"({"vectors":{"x":)" + body + "}}"));
    }
    // The only remaining schema is PointStruct.
    return text(ParseWrite(R"({"points":[)" + body + "]}", ReadUpsert));
  };
  for (const char* schema : {"CreateCollection",
                             "PointsList",
                             "PointsBatch",
                             "UpdateVectors",
                             "DeleteVectors",
                             "UpdateOperations",
                             "PointIdsList",
                             "SetPayload",
                             "DeletePayload",
                             "PointRequest",
                             "ScrollRequest",
                             "CountRequest",
                             "OrderBy",
                             "FacetRequest",
                             "AggregateRequest",
                             "QueryRequest",
                             "SearchRequest",
                             "SearchParams",
                             "UpdateCollection",
                             "StrictModeConfig",
                             "PutIdSet",
                             "IdSetIds",
                             "ScrollIdSet",
                             "CreateFieldIndex",
                             "PayloadSchemaParams",
                             "HnswConfig",
                             "VectorParams",
                             "PointStruct",
                             "RecommendRequest",
                             "DiscoverRequest",
                             "QueryGroupsRequest",
                             "SearchGroupsRequest",
                             "MatrixRequest",
                             "QueryKind",
                             "Prefetch"}) {
    auto properties = root_.at_pointer(fmt::format("/components/schemas/{}/properties", schema));
    ASSERT_EQ(properties.error(), simdjson::SUCCESS) << schema;
    for (const auto& [name, description] : dom::object(properties.value())) {
      EXPECT_THAT(parse_error(schema, fmt::format(R"({{"{}":null}})", name)),
                  Not(HasSubstr("unknown field")))
          << schema << "." << name;
    }
    EXPECT_THAT(parse_error(schema, R"({"no such member":null})"), HasSubstr("unknown field"))
        << schema;
  }
}

}  // namespace
}  // namespace vectron::api::rest
