#include "consensus/peer_monitor.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace vectron::consensus {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Pair;

constexpr std::chrono::milliseconds kInterval{50};
constexpr NodeId kPeer{2};

class PeerMonitorTest : public ::testing::Test {
 protected:
  PeerMonitorTest() { monitor_.Watch({kPeer}); }

  PeerMonitor::Changes NextTick() { return monitor_.Tick(now_ += kInterval); }

  PeerMonitor monitor_{{kInterval, 3}};
  TimePoint now_;
};

TEST_F(PeerMonitorTest, WhoIsNotHeardIsAskedAndThenSilent) {
  EXPECT_THAT(NextTick().to_ask, IsEmpty());
  EXPECT_THAT(NextTick().to_ask, ElementsAre(kPeer));
  EXPECT_THAT(NextTick().silent, IsEmpty());
  EXPECT_THAT(NextTick().silent, ElementsAre(kPeer));
  EXPECT_TRUE(monitor_.IsSilent(kPeer));
  // Pings continue, but the failure is reported only once.
  const PeerMonitor::Changes later = NextTick();
  EXPECT_THAT(later.to_ask, ElementsAre(kPeer));
  EXPECT_THAT(later.silent, IsEmpty());
  EXPECT_TRUE(monitor_.OnHeard(kPeer));
  EXPECT_FALSE(monitor_.OnHeard(kPeer));
  EXPECT_FALSE(monitor_.IsSilent(kPeer));
}

TEST_F(PeerMonitorTest, WhoAnswersIsNotSilent) {
  for (int i = 0; i < 20; ++i) {
    EXPECT_THAT(NextTick().silent, IsEmpty());
    EXPECT_FALSE(monitor_.OnHeard(kPeer));
  }
}

TEST_F(PeerMonitorTest, OwnPauseMakesNobodySilent) {
  monitor_.Tick(now_);
  now_ += std::chrono::hours(1);
  EXPECT_THAT(NextTick().silent, IsEmpty());
}

TEST_F(PeerMonitorTest, BrokenConnectionIsSilenceAtOnce) {
  EXPECT_TRUE(monitor_.OnLost(kPeer, now_));
  const TimePoint lost = std::exchange(now_, now_ + std::chrono::seconds(1));
  EXPECT_FALSE(monitor_.OnLost(kPeer, now_));
  EXPECT_TRUE(monitor_.IsSilent(kPeer));
  EXPECT_THAT(monitor_.Silent(), ElementsAre(Pair(kPeer, lost)));
  EXPECT_TRUE(monitor_.OnHeard(kPeer));
}

TEST_F(PeerMonitorTest, NobodyIsAskedWhoIsNotWatched) {
  monitor_.Watch({});
  EXPECT_EQ(monitor_.NextTick(), TimePoint::max());
  for (int i = 0; i < 5; ++i) EXPECT_THAT(NextTick().to_ask, IsEmpty());
}

}  // namespace
}  // namespace vectron::consensus
