#include "api/grpc/request_parser.h"

#include <gtest/gtest.h>

#include <string>

#include "gateway/decode_budget.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::api {
namespace {

Reason ParseWithinOneMebibyte(const std::string& bytes, google::protobuf::Message* request,
                              bool is_cancelled = false) {
  const std::atomic<bool> cancelled{is_cancelled};
  const auto memory =
      gateway::MakeDecodeCharge({.memory_bytes_max = 1 << 20}, ClientId(), kNoDeadline, &cancelled);
  const gateway::DecodeScope scope(memory.get());
  return ReasonOf(ParseRequest(bytes, request));
}

TEST(RequestParserTest, VectorsAndPayloadsDoNotCountAgainstMemoryLimit) {
  v1::StoreVectorRequest sent;
  for (uint64_t id = 0; id < 100; ++id) {
    v1::Point* const point = sent.add_points();
    point->mutable_id()->set_number(id);
    point->mutable_vector()->Resize(4'000, 0.5F);
    point->set_payload(std::string(10'000, 'x'));
  }
  const std::string bytes = sent.SerializeAsString();
  v1::StoreVectorRequest received;
  EXPECT_EQ(ParseWithinOneMebibyte(bytes, &received), Reason::kNone);
  EXPECT_TRUE(received.SerializeAsString() == bytes);
  EXPECT_EQ(ParseWithinOneMebibyte(bytes, &received, /*is_cancelled=*/true), Reason::kCancelled);
  EXPECT_EQ(ParseWithinOneMebibyte(bytes.substr(0, bytes.size() - 1), &received),
            Reason::kInvalidArgument);
}

TEST(RequestParserTest, RejectsMessageWhoseParsedSizeWouldExceedMemoryLimit) {
  v1::SearchRequest sent;
  v1::Filter* const filter = sent.add_queries()->mutable_filter();
  for (int i = 0; i < 20'000; ++i) filter->add_must()->mutable_filter();
  v1::SearchRequest received;
  EXPECT_EQ(ParseWithinOneMebibyte(sent.SerializeAsString(), &received), Reason::kLimitExceeded);
  EXPECT_EQ(received.queries_size(), 0);

  // Empty strings in the unknown field 1000.
  std::string unknown;
  for (int i = 0; i < 20'000; ++i) unknown.append("\xc2\x3e\x00", 3);
  EXPECT_EQ(ParseWithinOneMebibyte(unknown, &received), Reason::kLimitExceeded);
  EXPECT_EQ(ParseWithinOneMebibyte(unknown.substr(0, 30), &received), Reason::kNone);
}

}  // namespace
}  // namespace vectron::api
