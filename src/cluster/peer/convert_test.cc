#include "cluster/peer/convert.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/peer/testing/any_value.h"
#include "cluster/placement_api.h"
#include "cluster/worker_api.h"

namespace vectron::cluster {
namespace {

using vectron::testing::AnyValue;
using vectron::testing::Same;

// Every field gets a random value that must survive a round trip. A field that is added to a struct
// but not serialized either fails this test or does not compile.
template <typename T>
class RoundTripTest : public ::testing::Test {};

using Types = ::testing::Types<WriteRequest, WriteResult, SearchRequest, SearchResponse, GetRequest,
                               GetResponse, ScrollRequest, ScrollResponse, CountRequest,
                               CountResponse, AggregationRequest, AggregationResponse, MarkRequest,
                               MarkResult, CompactRequest, CompactResult, VerifyRequest,
                               ContentHash, CollectionSettings, CollectionInfo, ClusterMapPtr,
                               ClusterChange, RegisterRequest, RegisterResponse, HeartbeatRequest,
                               HeartbeatResponse, ClusterStatus, std::string, uint64_t, bool>;
TYPED_TEST_SUITE(RoundTripTest, Types);

TYPED_TEST(RoundTripTest, PreservesEveryField) {
  for (uint64_t seed = 0; seed < 300; ++seed) {
    const TypeParam value = AnyValue<TypeParam>(seed);
    const std::string bytes = Encode(value);
    const StatusOr<TypeParam> read = Decode<TypeParam>(bytes);
    ASSERT_TRUE(read.ok()) << seed;
    ASSERT_TRUE(Same(*read, value)) << seed;
  }
}

TYPED_TEST(RoundTripTest, RejectsTruncatedInput) {
  const std::string bytes = Encode(AnyValue<TypeParam>(1));
  for (size_t size = 1; size < bytes.size(); ++size) {
    const StatusOr<TypeParam> read = Decode<TypeParam>(std::string_view(bytes).substr(0, size));
    EXPECT_EQ(ReasonOf(read.status()), Reason::kInvalidArgument) << size;
  }
}

}  // namespace
}  // namespace vectron::cluster
