#include "gateway/routing.h"

#include <gtest/gtest.h>

#include <chrono>
#include <memory>

#include "base/testing/manual_runtime.h"
#include "gateway/testing/fake_cluster.h"

namespace vectron::gateway {
namespace {

// ClusterMapForAuth returns the cached cluster map only if it is recent enough to verify API keys.
class ClusterMapForAuthTest : public ::testing::Test {
 protected:
  static constexpr std::chrono::seconds kStalenessMax{60};

  // Fetches the cluster map. The tests never start the routing table's background updates, so this
  // is the only way that the table gets a map.
  void Refresh() {
    table_->Refresh(kNoDeadline, [](const StatusOr<cluster::ClusterMapPtr>&) {});
  }

  vectron::testing::ManualRuntime clock_;
  FakeCluster cluster_{1};
  const std::shared_ptr<RoutingTable> table_ = std::make_shared<RoutingTable>(RoutingTable::Options{
      .placement = &cluster_, .clock = &clock_, .key_staleness_max = kStalenessMax});
};

TEST_F(ClusterMapForAuthTest, FailsOnceLastSuccessfulRefreshIsTooOld) {
  EXPECT_EQ(ReasonOf(table_->ClusterMapForAuth().status()), Reason::kUnavailable);
  Refresh();
  clock_.Advance(kStalenessMax);
  cluster_.FailGetMap(MakeError(Reason::kUnavailable, "no quorum"));
  Refresh();
  EXPECT_TRUE(table_->ClusterMapForAuth().ok());
  clock_.Advance(std::chrono::seconds(1));
  EXPECT_EQ(ReasonOf(table_->ClusterMapForAuth().status()), Reason::kUnavailable);
  cluster_.FailGetMap(OkStatus());
  Refresh();
  EXPECT_TRUE(table_->ClusterMapForAuth().ok());
}

}  // namespace
}  // namespace vectron::gateway
