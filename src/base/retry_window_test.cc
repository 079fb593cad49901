#include "base/retry_window.h"

#include <gtest/gtest.h>

namespace vectron {
namespace {

using std::chrono::seconds;

const Status kNoLeader = MakeError(Reason::kUnavailable, "no leader");

TEST(RetryWindowTest, IsExhaustedByRepeatedFailures) {
  RetryWindow window;
  for (seconds time{0}; time <= RetryWindow::kLength; ++time) {
    EXPECT_FALSE(window.IsExhausted());
    window.RecordFailure(kNoLeader, TimePoint(time));
  }
  EXPECT_TRUE(window.IsExhausted());
}

TEST(RetryWindowTest, IsNotExhaustedWhileAnyReplicaIsRecovering) {
  RetryWindow window;
  for (int i = 0; i < 100; ++i) {
    const Status recovering = Annotate(RecoveringError("replaying"), "shard 17");
    window.RecordFailure(i % 3 == 0 ? recovering : kNoLeader, TimePoint(seconds(i)));
    EXPECT_FALSE(window.IsExhausted());
  }
}

TEST(RetryWindowTest, IsNotExhaustedByOneSlowAttempt) {
  RetryWindow window;
  window.RecordFailure(kNoLeader, TimePoint(seconds(0)));
  window.RecordFailure(kNoLeader, TimePoint(seconds(40)));
  EXPECT_FALSE(window.IsExhausted());
}

}  // namespace
}  // namespace vectron
