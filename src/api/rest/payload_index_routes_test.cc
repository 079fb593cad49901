#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "api/rest/testing/rest_fixture.h"

namespace vectron::api::rest {
namespace {

using testing::EndsWith;
using testing::HasSubstr;
using testing::StartsWith;

class PayloadIndexRoutesTest : public RestFixture {
 protected:
  void SetUp() override {
    RestFixture::SetUp();
    CreateTestCollection();
  }

  static std::string Body(const std::string& field, const std::string& schema) {
    return fmt::format(R"({{"field_name":{},"field_schema":{}}})", field, schema);
  }
  void CreateIndex(const std::string& field, const std::string& schema) {
    EXPECT_THAT(Result("PUT", "/collections/c/index?wait=true", Body(field, schema)),
                EndsWith(R"("status":"completed"})"));
  }
  std::string CreateIndexError(const std::string& schema) {
    return Error("PUT", "/collections/c/index", Body("\"f\"", schema));
  }
  // Returns the collection's "payload_schema".
  std::string Schema() {
    const std::string info = Result("GET", "/collections/c");
    constexpr std::string_view kKey = R"("payload_schema":)";
    return info.substr(info.find(kKey) + kKey.size());
  }
};

TEST_F(PayloadIndexRoutesTest, IndexIsListedUntilDeleted) {
  EXPECT_EQ(Schema(), "{}}");
  CreateIndex(R"("city")", R"("keyword")");
  CreateIndex(R"("city")", R"("keyword")");
  CreateIndex(R"("\"a\".b[].\"c d\"")", R"({"type":"integer","range":false,"lookup":null})");
  EXPECT_EQ(Schema(), R"({"a.b[].\"c d\"":{"data_type":"integer",)"
                      R"("params":{"type":"integer","range":false},"points":0},)"
                      R"("city":{"data_type":"keyword","points":0}}})");
  CreateIndex(R"("city")", R"({"type":"uuid"})");
  Result("DELETE", "/collections/c/index/a.b%5B%5D.%22c%20d%22");
  EXPECT_THAT(Result("DELETE", "/collections/c/index/none?wait=true"), HasSubstr("completed"));
  EXPECT_EQ(Schema(), R"({"city":{"data_type":"uuid","points":0}}})");
}

TEST_F(PayloadIndexRoutesTest, AllOptionsRoundTrip) {
  const std::vector<std::string> schemas = {
      R"({"type":"keyword","prefix":true,"is_tenant":true,"enable_hnsw":true,"on_disk":true})",
      R"({"type":"integer","lookup":true,"range":true,"is_principal":true,"on_disk":false})",
      R"({"type":"float","is_principal":true,"memory":"cold"})",
      R"({"type":"geo","enable_hnsw":false})",
      R"({"type":"text","tokenizer":"prefix","min_token_len":2,"max_token_len":10,"lowercase":true,)"
      R"("ascii_folding":true,"phrase_matching":true,"stopwords":"english",)"
      R"("stemmer":{"type":"snowball","language":"german"}})",
      R"({"type":"text","tokenizer":"word","stopwords":{"languages":["english","french"],)"
      R"("custom":["a","b"]},"stemmer":{"type":"none"}})",
      R"({"type":"bool","memory":"pinned"})",
      R"({"type":"datetime","is_principal":false})",
      R"({"type":"uuid","is_tenant":false})",
  };
  for (const std::string& schema : schemas) {
    CreateIndex("\"f\"", schema);
    EXPECT_THAT(Schema(), HasSubstr(fmt::format(R"("params":{},"points":0)", schema)));
  }
  // The legacy key "field_type" is accepted in place of "field_schema". Language codes are expanded
  // to names, and the lists are sorted and deduplicated.
  Result("PUT", "/collections/c/index",
         R"({"field_name":"f","field_type":{"stopwords":{"languages":["fr","en"],)"
         R"("custom":["b","a","b"]},"type":"text"}})");
  EXPECT_THAT(Schema(), HasSubstr(R"({"languages":["english","french"],"custom":["a","b"]})"));
}

TEST_F(PayloadIndexRoutesTest, RejectsInvalidIndexDefinitions) {
  EXPECT_THAT(CreateIndexError(R"("string")"),
              StartsWith("400 field_schema: 'string' is not a valid payload index type; expected "
                         "one of keyword, integer, float, bool, geo, datetime, text, uuid"));
  EXPECT_EQ(CreateIndexError("null"),
            "400 'field_schema' is missing: field types are not inferred");
  EXPECT_THAT(CreateIndexError(R"({"lookup":true})"), HasSubstr("'type' is missing"));
  EXPECT_EQ(CreateIndexError(R"({"type":"keyword","lookup":true})"),
            "400 an index of type keyword has no option 'lookup'");
  EXPECT_EQ(CreateIndexError(R"({"type":"integer","lowercase":true})"),
            "400 an index of type integer has no option 'lowercase'");
  EXPECT_EQ(CreateIndexError(R"({"type":"integer","lookup":false,"range":false})"),
            "422 Validation error: the 'lookup' and 'range' capabilities can't be both disabled");
  EXPECT_EQ(CreateIndexError(R"({"type":"text","min_token_len":9,"max_token_len":8})"),
            "400 min_token_len is 9, which is more than max_token_len, 8");
  EXPECT_THAT(CreateIndexError(R"({"type":"text","stopwords":"klingon"})"),
              StartsWith("400 no stop words are available for language 'klingon'"));
  EXPECT_THAT(CreateIndexError(R"({"type":"text","stemmer":{"type":"snowball"}})"),
              HasSubstr("snowball requires a 'language'"));
  EXPECT_THAT(CreateIndexError(R"({"type":"text","tokenizer":"words"})"),
              HasSubstr("not a valid tokenizer"));
  EXPECT_THAT(CreateIndexError(R"({"type":"geo","radius":1})"),
              HasSubstr("unknown field 'radius'"));
  EXPECT_THAT(Error("PUT", "/collections/c/index", Body(R"("a b")", R"("geo")")),
              StartsWith("400 'a b' is not a valid payload path"));
  EXPECT_EQ(Error("PUT", "/collections/c/index", R"({"field_schema":"geo"})"),
            "400 'field_name' is missing");
  EXPECT_EQ(Error("PUT", "/collections/d/index", Body("\"f\"", R"("geo")")),
            "404 there is no collection 'd'");
  EXPECT_EQ(Error("DELETE", "/collections/d/index/f"), "404 there is no collection 'd'");
  EXPECT_EQ(Schema(), "{}}");
}

}  // namespace
}  // namespace vectron::api::rest
