#include "consensus/failure_detector.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace vectron::consensus {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::Pair;

constexpr std::chrono::milliseconds kInterval{50};
constexpr NodeId kPeer{2};

class FailureDetectorTest : public ::testing::Test {
 protected:
  FailureDetectorTest() { detector_.Watch({kPeer}); }

  FailureDetector::Changes NextTick() { return detector_.Tick(now_ += kInterval); }

  FailureDetector detector_{{kInterval, /*missed_ticks_max=*/3}};
  TimePoint now_;
};

// A peer sends a MemoryLeftMessage to report how many more bytes of data fit in its memory.
// HasMemoryFor checks the size of a write against the last report.
TEST_F(FailureDetectorTest, WriteMustFitInPeersFreeMemoryUntilReportExpires) {
  EXPECT_TRUE(detector_.HasMemoryFor(kPeer, 1'000));
  detector_.OnStatusMessage(kPeer, FailureDetector::MemoryLeftMessage(1'000));
  EXPECT_TRUE(detector_.HasMemoryFor(kPeer, 999));
  EXPECT_FALSE(detector_.HasMemoryFor(kPeer, 1'000));
  for (int i = 0; i < 9; ++i) NextTick();
  EXPECT_TRUE(detector_.HasMemoryFor(kPeer, 1'000));
}

TEST_F(FailureDetectorTest, UnresponsivePeerIsPingedThenMarkedUnreachable) {
  EXPECT_THAT(NextTick().to_ping, IsEmpty());
  EXPECT_THAT(NextTick().to_ping, ElementsAre(kPeer));
  EXPECT_THAT(NextTick().unreachable, IsEmpty());
  EXPECT_THAT(NextTick().unreachable, ElementsAre(kPeer));
  EXPECT_TRUE(detector_.IsUnreachable(kPeer));
  // Pings continue, but the failure is reported only once.
  const FailureDetector::Changes later = NextTick();
  EXPECT_THAT(later.to_ping, ElementsAre(kPeer));
  EXPECT_THAT(later.unreachable, IsEmpty());
  EXPECT_TRUE(detector_.OnMessageReceived(kPeer));
  EXPECT_FALSE(detector_.OnMessageReceived(kPeer));
  EXPECT_FALSE(detector_.IsUnreachable(kPeer));
}

TEST_F(FailureDetectorTest, DistantPeerIsPingedRarelyUntilItBecomesAVoter) {
  const auto count_pings = [this] {
    int count = 0;
    for (int i = 0; i < 100; ++i) {
      const FailureDetector::Changes changes = NextTick();
      EXPECT_THAT(changes.unreachable, IsEmpty());
      EXPECT_THAT(changes.congested, IsEmpty());
      for (const NodeId peer : changes.to_ping) count += detector_.OnMessageReceived(peer) ? 0 : 1;
    }
    return count;
  };
  detector_.Watch({kPeer}, /*distant=*/{kPeer});
  EXPECT_EQ(count_pings(), 5);
  for (int i = 0; i < 30; ++i) NextTick();
  EXPECT_TRUE(detector_.OnMessageReceived(kPeer)) << "a silent peer is still noticed";
  detector_.Watch({kPeer});
  EXPECT_EQ(count_pings(), 50);
}

TEST_F(FailureDetectorTest, ResponsivePeerStaysReachable) {
  for (int i = 0; i < 20; ++i) {
    EXPECT_THAT(NextTick().unreachable, IsEmpty());
    EXPECT_FALSE(detector_.OnMessageReceived(kPeer));
  }
}

TEST_F(FailureDetectorTest, LocalPauseDoesNotMarkPeersUnreachable) {
  detector_.Tick(now_);
  now_ += std::chrono::hours(1);
  EXPECT_THAT(NextTick().unreachable, IsEmpty());
}

TEST_F(FailureDetectorTest, BrokenConnectionMarksPeerUnreachableImmediately) {
  EXPECT_TRUE(detector_.OnDisconnected(kPeer, now_));
  const TimePoint lost = std::exchange(now_, now_ + std::chrono::seconds(1));
  EXPECT_FALSE(detector_.OnDisconnected(kPeer, now_));
  EXPECT_TRUE(detector_.IsUnreachable(kPeer));
  EXPECT_THAT(detector_.UnreachableSince(), ElementsAre(Pair(kPeer, lost)));
  EXPECT_TRUE(detector_.OnMessageReceived(kPeer));
}

// The link to a peer counts as congested after it has carried part of a large message.
// `Changes::congested` lists the peers that must be notified of this.
TEST_F(FailureDetectorTest, CongestedPeerIsNotifiedAndGetsALongerTimeout) {
  detector_.OnPartialMessage(kPeer);
  EXPECT_THAT(NextTick().congested, ElementsAre(kPeer));
  for (int i = 1; i < 3 * FailureDetector::kCongestionFactor; ++i) {
    EXPECT_THAT(NextTick().unreachable, IsEmpty());
  }
  EXPECT_TRUE(detector_.IsCongested(kPeer));
  EXPECT_THAT(NextTick().unreachable, ElementsAre(kPeer));
  EXPECT_FALSE(detector_.IsCongested(kPeer));
}

TEST_F(FailureDetectorTest, CongestionReportFromPeerExpiresAndIsNotSentBack) {
  detector_.OnStatusMessage(kPeer, FailureDetector::kCongested);
  EXPECT_TRUE(detector_.IsCongested(kPeer));
  for (int i = 0; i < 30; ++i) {
    EXPECT_THAT(NextTick().congested, IsEmpty());
    detector_.OnMessageReceived(kPeer);
  }
  EXPECT_FALSE(detector_.IsCongested(kPeer));
}

TEST_F(FailureDetectorTest, LateMessageIndicatesCongestion) {
  FailureDetector detector(FailureDetector::Options{kInterval, /*missed_ticks_max=*/6});
  detector.Watch({kPeer});
  for (int i = 0; i < 5; ++i) detector.Tick(now_ += kInterval);
  detector.OnMessageReceived(kPeer);
  EXPECT_THAT(detector.Tick(now_ += kInterval).congested, ElementsAre(kPeer));
}

TEST_F(FailureDetectorTest, UnwatchedPeerIsNotPinged) {
  detector_.Watch({});
  EXPECT_EQ(detector_.NextTick(), TimePoint::max());
  for (int i = 0; i < 5; ++i) EXPECT_THAT(NextTick().to_ping, IsEmpty());
}

}  // namespace
}  // namespace vectron::consensus
