#include "api/grpc/grpc_cluster.h"

#include <gtest/gtest.h>

namespace vectron::api {
namespace {

namespace v1 = ::vectron::v1;

TEST(GrpcClusterTest, VerifyReportsMismatchIfReplicaFailsOrDiffers) {
  gateway::VerifyReport report{LogIndex(7), {}};
  const cluster::ContentHash content{3, 1, 2};
  report.replicas.push_back({{ReplicaId(11), NodeId(1)}, content});
  report.replicas.push_back({{ReplicaId(12), NodeId(2)}, content});
  v1::VerifyShardResponse message;
  FillVerifyReport(report, &message);
  EXPECT_TRUE(message.equal());
  EXPECT_EQ(message.log_index(), 7u);
  EXPECT_EQ(message.replicas(1).content_hash(), "00000000000000020000000000000001");
  EXPECT_EQ(message.replicas(1).replica_id(), 12u);

  report.replicas[1].content = MakeError(Reason::kUnavailable, "gone");
  v1::VerifyShardResponse incomplete;
  FillVerifyReport(report, &incomplete);
  EXPECT_FALSE(incomplete.equal());
  EXPECT_NE(incomplete.replicas(1).failure().find("gone"), std::string::npos);
  report.replicas[1].content = cluster::ContentHash{3, 1, 3};
  v1::VerifyShardResponse mismatch;
  FillVerifyReport(report, &mismatch);
  EXPECT_FALSE(mismatch.equal());
}

}  // namespace
}  // namespace vectron::api
