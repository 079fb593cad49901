#include "worker/write_queue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <future>

#include "base/runtime.h"

namespace vectron::worker {
namespace {

using ::testing::ElementsAre;

class WriteQueueTest : public ::testing::Test {
 protected:
  ~WriteQueueTest() override { EndAllTurns(); }

  void Enter(const std::string& name, const Tenants& tenants,
             uint64_t cost = WriteQueue::kCostMax) {
    queue_->Enter(ShardId(16), tenants, cost, kNoDeadline,
                  [this, name](StatusOr<WriteQueue::Turn> turn, bool) {
                    if (!turn.ok()) return rejected_.push_back(name);
                    started_.push_back(name);
                    turns_.push_back(*std::move(turn));
                  });
  }
  // Ends the turns in the order in which they began, as a log does.
  void EndAllTurns() {
    while (!turns_.empty()) {
      const WriteQueue::Turn turn = turns_.front();
      turns_.pop_front();
    }
  }

  TimerQueue timers_{&SystemRuntime(), "test"};
  const std::shared_ptr<WriteQueue> queue_ = std::make_shared<WriteQueue>(&timers_);
  std::vector<std::string> started_;
  std::vector<std::string> rejected_;
  std::deque<WriteQueue::Turn> turns_;
};

TEST_F(WriteQueueTest, TenantDoesNotWaitForTheBacklogOfAnother) {
  for (const char* name : {"a1", "a2", "a3"}) Enter(name, {"a"});
  Enter("b1", {"b"});
  EXPECT_THAT(started_, ElementsAre("a1", "b1"));
}

TEST_F(WriteQueueTest, MixedWritesTakeTurnsWithAnExclusiveOne) {
  Enter("mixed1", {"a", "b"}, 1);
  Enter("batch", {"a"});
  Enter("mixed2", {"a", "b"}, 1);
  EXPECT_THAT(started_, ElementsAre("mixed1"));
  EndAllTurns();
  EXPECT_THAT(started_, ElementsAre("mixed1", "batch", "mixed2"));
}

TEST_F(WriteQueueTest, MixedWriteDoesNotPassOnABacklog) {
  while (rejected_.empty()) Enter("a", {"a"});
  Enter("mixed1", {"a", "b"});
  Enter("mixed2", {"a", "c"});
  Enter("b", {"b"});
  EndAllTurns();
  started_.resize(6);
  EXPECT_THAT(started_, ::testing::UnorderedElementsAre("a", "a", "mixed1", "mixed2", "b", "a"));
  EXPECT_THAT(rejected_, ElementsAre("a"));
}

TEST_F(WriteQueueTest, WaitingWriteTimesOutAndGivesUpItsPlace) {
  Enter("a1", {"a"});
  std::promise<Status> outcome;
  queue_->Enter(
      ShardId(16), {"a", "b"}, 1, SystemRuntime().Now(),
      [&](const StatusOr<WriteQueue::Turn>& turn, bool) { outcome.set_value(turn.status()); });
  EXPECT_EQ(ReasonOf(outcome.get_future().get()), Reason::kDeadlineExceeded);
  timers_.Stop();
  Enter("b1", {"b"});
  EXPECT_THAT(started_, ElementsAre("a1", "b1"));
}

}  // namespace
}  // namespace vectron::worker
