#include "cluster/peer/convert_worker.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

namespace vectron::cluster {
namespace {

using ::testing::HasSubstr;

// Returns the reason why `message` is not a valid T, or "" if it is.
template <typename T>
std::string DecodeErrorOf(const typename ProtoOf<T>::Type& message) {
  const Status status = Decode<T>(message.SerializeAsString()).status();
  EXPECT_TRUE(status.ok() || ReasonOf(status) == Reason::kInvalidArgument) << status;
  return std::string(status.message());
}

TEST(ConvertWorkerTest, RejectsSearchOptionFromNewerVersion) {
  peer::SearchRequest request;
  model::SearchParams* params = request.add_queries()->mutable_params();
  params->set_ef(64);
  EXPECT_EQ(DecodeErrorOf<SearchRequest>(request), "");
  model::SearchParams::GetReflection()->MutableUnknownFields(params)->AddVarint(1'000, 1);
  EXPECT_THAT(DecodeErrorOf<SearchRequest>(request), HasSubstr("does not support"));
}

TEST(ConvertWorkerTest, RejectsUnknownEnumsAndOperations) {
  peer::SearchRequest search;
  search.add_queries()->mutable_examples()->set_kind(static_cast<peer::ExampleScoring::Kind>(257));
  EXPECT_THAT(DecodeErrorOf<SearchRequest>(search), HasSubstr("invalid kind"));
  search.mutable_read()->set_consistency(static_cast<peer::ReadOptions::Consistency>(9));
  EXPECT_THAT(DecodeErrorOf<SearchRequest>(search), HasSubstr("consistency"));
  EXPECT_THAT(DecodeErrorOf<WriteRequest>({}), HasSubstr("invalid operation"));
  EXPECT_THAT(DecodeErrorOf<AggregationRequest>({}), HasSubstr("invalid aggregation"));
}

TEST(ConvertWorkerTest, RejectsMalformedVectorsIdsAndPaths) {
  peer::SearchRequest search;
  search.add_queries()->mutable_vector()->set_values("12345");
  EXPECT_THAT(DecodeErrorOf<SearchRequest>(search), HasSubstr("vector size"));
  peer::GetRequest get;
  get.mutable_select()->add_payload_include("a[");
  EXPECT_THAT(DecodeErrorOf<GetRequest>(get), HasSubstr("payload path"));
  get.Clear();
  get.add_ids()->set_text("\xff");
  EXPECT_THAT(DecodeErrorOf<GetRequest>(get), HasSubstr("invalid id"));
}

TEST(ConvertWorkerTest, RejectsRecordArraysOfDifferentLengths) {
  peer::SearchResponse response;
  peer::Records* hits = response.add_results();
  for (uint64_t id = 0; id < 2; ++id) {
    hits->add_id_numbers(id);
    hits->add_versions(1);
    EXPECT_THAT(DecodeErrorOf<SearchResponse>(response), HasSubstr("different lengths"));
    hits->add_scores(0.5f);
    EXPECT_EQ(DecodeErrorOf<SearchResponse>(response), "");
  }
  hits->add_payloads("{}");
  EXPECT_THAT(DecodeErrorOf<SearchResponse>(response), HasSubstr("different lengths"));
}

TEST(ConvertWorkerTest, RejectsMessageThatExpandsBeyondMemoryLimit) {
  peer::SearchRequest one_query;
  one_query.add_queries();
  std::string bytes = one_query.SerializeAsString();
  while (bytes.size() < (16 << 20)) bytes += bytes;
  const Status status = Decode<SearchRequest>(bytes).status();
  EXPECT_EQ(ReasonOf(status), Reason::kInvalidArgument);
  EXPECT_THAT(std::string(status.message()), HasSubstr("bytes of memory"));
}

TEST(ConvertWorkerTest, AcceptsLargestIdSetChange) {
  ChangeIdSet change{.name = "set"};
  for (uint64_t id = 0; id < kIdSetChangeIdsMax; ++id) change.ids.emplace_back(id);
  const std::string bytes = Encode(WriteRequest{.op = change});
  const StatusOr<WriteRequest> decoded = Decode<WriteRequest>(bytes);
  ASSERT_TRUE(decoded.ok()) << decoded.status();
  EXPECT_TRUE(std::get<ChangeIdSet>(decoded->op).ids == change.ids);
  EXPECT_FALSE(Decode<WriteRequest>(std::string_view(bytes).substr(0, bytes.size() - 1)).ok());
}

}  // namespace
}  // namespace vectron::cluster
