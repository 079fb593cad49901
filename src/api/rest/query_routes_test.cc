#include <string>

#include "api/rest/testing/rest_fixture.h"

// Tests for the Qdrant-compatible query endpoints. In that API, a "prefetch" is a subquery whose
// results the main query merges or reranks.

namespace vectron::api::rest {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

class QueryRoutesTest : public RestFixture {
 protected:
  void SetUp() override {
    RestFixture::SetUp();
    CreateTestCollection();
    UpsertFourPoints();
  }

  std::string Query(std::string_view body) {
    return Result("POST", "/collections/c/points/query", body);
  }
  std::string QueryError(std::string_view body) {
    return Error("POST", "/collections/c/points/query", body);
  }
};

TEST_F(QueryRoutesTest, CombinesPrefetches) {
  // Points 1 and 3 each rank first in one prefetch and third in the other.
  EXPECT_EQ(Query(R"({"prefetch":[{"query":[0,0],"limit":3},{"query":[3,0],"limit":3}],
                      "query":{"fusion":"rrf"},"limit":1,"with_payload":["n"]})"),
            R"({"points":[{"id":1,"version":1,"score":0.75,"payload":{"n":1}}]})");
  EXPECT_EQ(Query(R"({"prefetch":{"query":{"nearest":[0,0]},"limit":2},
                      "query":{"rrf":{"k":1,"weights":[2]}},"score_threshold":1.5})"),
            R"({"points":[{"id":1,"version":1,"score":2}]})");
  EXPECT_EQ(Query(R"({"prefetch":{"query":[9,0],"limit":2},"query":[0,0],"limit":1})"),
            R"({"points":[{"id":3,"version":1,"score":3}]})");
  EXPECT_THAT(Query(R"({"prefetch":{"query":[0,0]},"query":{"formula":
              {"sum":[{"mult":["$score",10]},{"neg":"n"},{"key":"tag","match":{"value":"a"}}]},
               "defaults":{"n":0.5}},"limit":4})"),
              HasSubstr(R"({"id":1,"version":1,"score":10})"));
  // Without a query, points are returned in id order.
  EXPECT_THAT(Query(R"({"offset":1,"limit":1})"), HasSubstr(R"("id":2)"));
}

TEST_F(QueryRoutesTest, RecommendsByExamples) {
  const std::string expected = R"([{"id":3,"version":1,"score":1.5}])";
  EXPECT_EQ(Query(R"({"query":{"recommend":{"positive":[1,2]}},"limit":1})"),
            R"({"points":)" + expected + "}");
  EXPECT_EQ(Result("POST", "/collections/c/points/recommend", R"({"positive":[1,2],"limit":1})"),
            expected);
  EXPECT_EQ(Result("POST", "/collections/c/points/recommend/batch",
                   R"({"searches":[{"positive":[1,2],"limit":1}]})"),
            "[" + expected + "]");
  EXPECT_THAT(QueryError(R"({"query":{"recommend":{"positive":[]}}})"),
              HasSubstr("at least one positive or negative example"));
  EXPECT_THAT(Error("POST", "/collections/c/points/discover", R"({"limit":1})"),
              HasSubstr("'target' or 'context' is missing"));
}

TEST_F(QueryRoutesTest, GroupsHitsWithLookup) {
  Result("PUT", "/collections/c/points",
         R"({"points":[{"id":5,"vector":[0,1],"payload":{"doc":2}},
                       {"id":6,"vector":[0,2],"payload":{"doc":2}},
                       {"id":7,"vector":[0,3],"payload":{"doc":["x",4]}}]})");
  const std::string body = R"("group_by":"doc","group_size":1,"limit":3,"with_lookup":"c"})";
  const std::string expected = R"({"groups":[{"id":2,"hits":[{"id":5,"version":2,"score":1}],)"
                               R"("lookup":{"id":2,"payload":{"n":2.50}}},)"
                               R"({"id":"x","hits":[{"id":7,"version":2,"score":3}]},)"
                               R"({"id":4,"hits":[{"id":7,"version":2,"score":3}]}]})";
  EXPECT_EQ(Result("POST", "/collections/c/points/query/groups", R"({"query":[0,0],)" + body),
            expected);
  EXPECT_EQ(Result("POST", "/collections/c/points/search/groups", R"({"vector":[0,0],)" + body),
            expected);
  EXPECT_EQ(Error("POST", "/collections/c/points/query/groups",
                  R"({"query":[0,0],"group_by":"doc","with_lookup":{"collection":"d"}})"),
            "404 Not found: Collection d not found");
  EXPECT_EQ(Error("POST", "/collections/c/points/query/groups", R"({"query":[0,0]})"),
            "400 'group_by' is missing");
}

TEST_F(QueryRoutesTest, ComputesDistanceMatrix) {
  const std::string body = R"({"sample":3,"limit":1})";
  EXPECT_EQ(Result("POST", "/collections/c/points/search/matrix/pairs", body),
            R"({"pairs":[{"a":1,"b":2,"score":1},{"a":2,"b":1,"score":1},)"
            R"({"a":3,"b":2,"score":1}]})");
  EXPECT_EQ(Result("POST", "/collections/c/points/search/matrix/offsets", body),
            R"({"offsets_row":[0,1,2],"offsets_col":[1,0,1],"scores":[1,1,1],"ids":[1,2,3]})");
}

TEST_F(QueryRoutesTest, RejectsInvalidQueries) {
  EXPECT_THAT(QueryError(R"({"query":{"fusion":"rrf"}})"),
              HasSubstr("needs at least one prefetch"));
  EXPECT_THAT(QueryError(R"({"prefetch":{"query":[0,0]}})"),
              StartsWith("400 Bad request: A query is needed to merge the prefetches."));
  EXPECT_THAT(QueryError(R"({"query":{"fusion":"rrf","sample":"random"}})"),
              HasSubstr("one kind of query"));
  EXPECT_THAT(QueryError(R"({"query":{"indices":[1,2],"values":[1]}})"),
              HasSubstr("must be the same length as indices"));
  EXPECT_THAT(QueryError(R"({"prefetch":{"query":[0,0]},"query":{"formula":{"pow":{"base":1}}}})"),
              HasSubstr("formula: pow: 'exponent' is missing"));
  EXPECT_THAT(QueryError(R"({"prefetch":{"query":[0,0]},"query":{"formula":"$scores"}})"),
              HasSubstr("neither $score nor $score[N]"));
  EXPECT_THAT(QueryError(R"({"prefetch":{"query":[0,0]},"query":{"formula":
                          {"div":{"left":1,"right":0,"by_zero_defualt":0}}}})"),
              HasSubstr("formula: div: unknown field 'by_zero_defualt'"));
  EXPECT_THAT(QueryError(R"({"query":[[0],[0]]})"), HasSubstr("the query has 2 vectors"));
  EXPECT_THAT(QueryError(R"({"limit":1,"li\u006dit":2})"), HasSubstr("appears twice"));
  EXPECT_THAT(Error("POST", "/collections/c/points/search", R"({"vector":[1],"limit":null})"),
              HasSubstr("'limit' is missing"));
  EXPECT_THAT(Error("POST", "/collections/c/facet", R"({"key":"n","limit":5000000000})"),
              HasSubstr("value 5000000000 invalid, must be from 1 to 4294967295"));
  EXPECT_THAT(QueryError(R"({"query":[0,0],"lookup_from":{"collection":"x"}})"),
              StartsWith("404 Not found: Collection x not found"));
  // A huge `limit` is valid. Resource limits apply only to the hits that are actually found.
  EXPECT_THAT(Query(R"({"query":[0,0],"limit":18446744073709551615})"), HasSubstr(R"("id":3)"));
  std::string prefetches;
  for (size_t i = 0; i < 300; ++i) prefetches += i == 0 ? "{}" : ",{}";
  EXPECT_THAT(QueryError(R"({"query":{"fusion":"rrf"},"prefetch":[)" + prefetches + "]}"),
              HasSubstr("more than 255 prefetches"));
}

}  // namespace
}  // namespace vectron::api::rest
