#include "cluster/peer/convert.h"

#include <gmock/gmock.h>
#include <google/protobuf/unknown_field_set.h>
#include <gtest/gtest.h>

#include "cluster/peer/convert_placement.h"
#include "cluster/peer/convert_worker.h"
#include "cluster/peer/hello.h"
#include "cluster/peer/relay_service.h"
#include "cluster/peer/testing/random_value.h"
#include "cluster/placement_api.h"
#include "cluster/raft/convert_raft.h"
#include "cluster/worker_api.h"

namespace vectron::cluster {
namespace {

using vectron::testing::RandomValue;
using vectron::testing::Same;

// Every field gets a random value that must survive a round trip. A field that is added to a struct
// but not serialized fails this test.
template <typename T>
class RoundTripTest : public ::testing::Test {};

using Types =
    ::testing::Types<WriteRequest, WriteResult, SearchRequest, SearchResponse, GetRequest,
                     GetResponse, ScrollRequest, ScrollResponse, CountRequest, CountResponse,
                     AggregationRequest, AggregationResponse, AppendMarkerRequest,
                     AppendMarkerResult, CompactRequest, CompactResult, FileTransferRequest,
                     FileTransferResponse, VerifyRequest, ContentHash, ForwardRequest,
                     ForwardResponse, CollectionSettings, CollectionInfo, ClusterMapPtr,
                     ClusterChange, RegisterRequest, RegisterResponse, HeartbeatRequest,
                     HeartbeatResponse, ClusterStatus, std::string, uint64_t, bool, ProcessHello,
                     StreamHello, MessageFrame, SnapshotHeader, SnapshotProgress, SnapshotChunk>;
TYPED_TEST_SUITE(RoundTripTest, Types);

TYPED_TEST(RoundTripTest, PreservesEveryField) {
  for (uint64_t seed = 0; seed < 300; ++seed) {
    const TypeParam value = RandomValue<TypeParam>(seed);
    const std::string bytes = Encode(value);
    const StatusOr<TypeParam> decoded = Decode<TypeParam>(bytes);
    ASSERT_TRUE(decoded.ok()) << seed;
    ASSERT_TRUE(Same(*decoded, value)) << seed;
  }
}

// Decodes each prefix of an encoded message. Skips the prefixes that end between two top-level
// fields, because they are valid protobuf messages. In production, gRPC detects such a truncation
// from the length that precedes each message.
TYPED_TEST(RoundTripTest, RejectsTruncatedField) {
  const std::string bytes = Encode(RandomValue<TypeParam>(1));
  google::protobuf::UnknownFieldSet fields;
  for (size_t size = 1; size < bytes.size(); ++size) {
    if (fields.ParseFromArray(bytes.data(), static_cast<int>(size))) continue;
    const StatusOr<TypeParam> decoded = Decode<TypeParam>(std::string_view(bytes).substr(0, size));
    EXPECT_EQ(ReasonOf(decoded.status()), Reason::kInvalidArgument) << size;
  }
}

TYPED_TEST(RoundTripTest, IgnoresAFieldFromANewerRelease) {
  const TypeParam value = RandomValue<TypeParam>(1);
  const StatusOr<TypeParam> decoded =
      Decode<TypeParam>(Encode(value) + "\xa0\x06\x01");  // field 100
  ASSERT_TRUE(decoded.ok()) << decoded.status();
  EXPECT_TRUE(Same(*decoded, value));
}

TEST(ConvertPlacementTest, RejectsUnrepresentableValues) {
  // The message contains only field 100, which stands for a kind of change from a newer release.
  EXPECT_EQ(ReasonOf(Decode<ClusterChange>("\xa0\x06\x01").status()), Reason::kInvalidArgument);

  internal::placement::Collection collection;
  const auto decode = [&] { return Decode<CollectionInfo>(collection.SerializeAsString()); };
  EXPECT_EQ(ReasonOf(decode().status()), Reason::kInvalidArgument) << "no shards";
  auto* replica = collection.add_shards()->add_replicas();
  EXPECT_TRUE(decode().ok());
  replica->set_state(99);
  EXPECT_EQ(ReasonOf(decode().status()), Reason::kInvalidArgument);
}

}  // namespace
}  // namespace vectron::cluster
