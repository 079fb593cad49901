#include "consensus/session_table.h"

#include <gtest/gtest.h>

#include <map>

#include "base/random.h"

namespace vectron::consensus {
namespace {

// Stands in for the state machine's storage.
using KeyValueStore = std::map<std::string, std::string>;

void ApplyChanges(const std::vector<SessionChange>& changes, KeyValueStore* stored) {
  for (const SessionChange& change : changes) {
    if (change.value.has_value()) {
      (*stored)[change.key] = *change.value;
    } else {
      stored->erase(change.key);
    }
  }
}

// The tests spell a WriteSession as {session id, sequence number, acked_below}. The client has
// received the results of all its writes whose sequence number is less than `acked_below`.
// An evicted session becomes "idle": the table drops its results but still rejects its retries.
class SessionTableTest : public ::testing::Test {
 protected:
  explicit SessionTableTest(const SessionTable::Options& options = SmallLimits())
      : options_(options), table_(options) {}

  static SessionTable::Options SmallLimits() {
    SessionTable::Options options;
    options.session_count_max = 3;
    options.idle_session_count_max = 2;
    options.result_count_max = 4;
    options.result_bytes_max = 100;
    return options;
  }

  // If the write is new, records `result` and returns true. Otherwise returns false.
  bool Apply(WriteSession write, const ApplyResult& result = std::string("done")) {
    index_ = Next(index_);
    if (table_.Find(write).has_value()) return false;
    std::vector<SessionChange> changes;
    table_.Record(write, index_, result, &changes);
    ApplyChanges(changes, &stored_);
    return true;
  }

  Reason FindErrorReason(WriteSession write) {
    const auto found = table_.Find(write);
    return found.has_value() ? ReasonOf(found->status()) : Reason::kInternal;
  }

  const SessionTable::Options options_;
  SessionTable table_;
  KeyValueStore stored_;
  LogIndex index_;
};

TEST_F(SessionTableTest, RetryGetsTheFirstResult) {
  ASSERT_TRUE(Apply({7, 1, 0}, std::string("first")));
  ASSERT_FALSE(Apply({7, 1, 0}));
  EXPECT_EQ(**table_.Find({7, 1, 0}), "first");
  EXPECT_FALSE(table_.Find({7, 2, 0}).has_value());
  EXPECT_FALSE(table_.Find({8, 1, 0}).has_value());
}

TEST_F(SessionTableTest, ErrorsKeepReasonAndDetails) {
  ASSERT_TRUE(Apply({7, 1, 0}, MakeError(Reason::kPointNotFound, "no point 5", {{"id", "5"}})));
  const Status status = table_.Find({7, 1, 0})->status();
  EXPECT_EQ(ReasonOf(status), Reason::kPointNotFound);
  EXPECT_EQ(status.message(), "no point 5");
  EXPECT_EQ(DetailsOf(status), (ErrorDetails{{"id", "5"}}));
  ASSERT_TRUE(Apply({7, 2, 0}, absl::AbortedError("plain")));
  EXPECT_EQ(table_.Find({7, 2, 0})->status(), absl::AbortedError("plain"));
}

TEST_F(SessionTableTest, WritesWithoutSessionAreAlwaysNew) {
  EXPECT_TRUE(Apply({}));
  EXPECT_TRUE(Apply({}));
  EXPECT_TRUE(stored_.empty());
}

TEST_F(SessionTableTest, AcknowledgedWritesLoseTheirResultsAndAreNotAppliedAgain) {
  ASSERT_TRUE(Apply({7, 1, 0}));
  ASSERT_TRUE(Apply({7, 2, 0}));
  ASSERT_TRUE(Apply({7, 5, 3}));
  EXPECT_EQ(stored_.size(), 2u);  // The session and the result of sequence number 5.
  EXPECT_EQ(FindErrorReason({7, 1, 0}), Reason::kOutcomeForgotten);
  EXPECT_EQ(FindErrorReason({7, 2, 0}), Reason::kOutcomeForgotten);
  EXPECT_FALSE(table_.Find({7, 3, 3}).has_value());  // Still in flight.
  EXPECT_TRUE(table_.Find({7, 5, 3})->ok());
}

TEST_F(SessionTableTest, WriteBelowAckedSequenceIsRejected) {
  EXPECT_EQ(FindErrorReason({7, 4, 9}), Reason::kOutcomeForgotten);
}

TEST_F(SessionTableTest, SequenceNumbersMayStartAnywhereAndArriveOutOfOrder) {
  // A session numbers its writes to all shards with one counter, so the first write that one shard
  // sees can have any sequence number.
  EXPECT_TRUE(Apply({7, 500, 499}));
  EXPECT_TRUE(Apply({7, 499, 499}));
  EXPECT_FALSE(Apply({7, 499, 499}));
}

TEST_F(SessionTableTest, ResultLimitEvictsLowestSequence) {
  for (uint64_t sequence = 1; sequence <= 5; ++sequence) ASSERT_TRUE(Apply({7, sequence, 0}));
  EXPECT_EQ(FindErrorReason({7, 1, 0}), Reason::kOutcomeForgotten);
  EXPECT_TRUE(table_.Find({7, 2, 0})->ok());
}

TEST_F(SessionTableTest, LargeResultIsNotKept) {
  ASSERT_TRUE(Apply({7, 1, 0}, std::string(101, 'x')));
  EXPECT_EQ(FindErrorReason({7, 1, 0}), Reason::kOutcomeForgotten);
}

TEST_F(SessionTableTest, EvictedSessionRejectsRetriesAndAcceptsNewWrites) {
  for (uint64_t session = 1; session <= 4; ++session) ASSERT_TRUE(Apply({session, 9, 0}));
  EXPECT_EQ(table_.session_count(), 3u);
  EXPECT_EQ(table_.idle_session_count(), 1u);
  EXPECT_EQ(FindErrorReason({1, 9, 0}), Reason::kOutcomeForgotten);
  EXPECT_EQ(FindErrorReason({1, 8, 0}), Reason::kOutcomeForgotten);
  EXPECT_TRUE(Apply({1, 10, 0}));
  EXPECT_FALSE(Apply({1, 10, 0}));
}

TEST_F(SessionTableTest, RecentlyUsedSessionIsNotEvicted) {
  for (uint64_t session = 1; session <= 3; ++session) ASSERT_TRUE(Apply({session, 1, 0}));
  ASSERT_TRUE(Apply({1, 2, 0}));
  ASSERT_TRUE(Apply({4, 1, 0}));
  EXPECT_TRUE(table_.Find({1, 1, 0})->ok());
  EXPECT_EQ(FindErrorReason({2, 1, 0}), Reason::kOutcomeForgotten);
}

TEST_F(SessionTableTest, StoredFormIsBounded) {
  for (uint64_t session = 1; session <= 100; ++session) {
    for (uint64_t sequence = 1; sequence <= 10; ++sequence) Apply({session, sequence, 0});
  }
  EXPECT_EQ(table_.session_count(), 3u);
  EXPECT_EQ(table_.idle_session_count(), 2u);
  EXPECT_EQ(stored_.size(), 3 * (1 + 4) + 2u);
}

TEST_F(SessionTableTest, ReloadedTableMatchesOriginal) {
  Random random(1);
  SessionTable other(options_);
  for (int step = 0; step < 3000; ++step) {
    const uint64_t sequence = 1 + random.Below(30) + step / 20;
    const WriteSession write{1 + random.Below(8), sequence,
                             random.Below(4) == 0 ? sequence - random.Below(5) : 0};
    Apply(write, std::to_string(step));
    if (step % 100 != 0) continue;
    SessionTable loaded(options_);
    for (const auto& [key, value] : stored_) ASSERT_TRUE(loaded.Load(key, value).ok());
    ASSERT_TRUE(loaded.FinishLoad().ok());
    KeyValueStore dumped;
    ApplyChanges(loaded.Dump(), &dumped);
    ASSERT_EQ(dumped, stored_) << "step " << step;
    table_ = SessionTable(options_);
    for (const auto& [key, value] : stored_) ASSERT_TRUE(table_.Load(key, value).ok());
    ASSERT_TRUE(table_.FinishLoad().ok());
  }
}

TEST_F(SessionTableTest, MalformedRecordsAreCorruption) {
  ASSERT_TRUE(Apply({7, 1, 0}));
  for (const auto& [key, value] : stored_) {
    SessionTable table(options_);
    EXPECT_EQ(ReasonOf(table.Load(key.substr(1), value)), Reason::kCorruption);
    EXPECT_EQ(ReasonOf(table.Load(key, "")), Reason::kCorruption);
  }
  SessionTable table(options_);  // Load a result without its session.
  for (const auto& [key, value] : stored_) {
    if (key[0] == 'r') {
      ASSERT_TRUE(table.Load(key, value).ok());
    }
  }
  EXPECT_EQ(ReasonOf(table.FinishLoad()), Reason::kCorruption);
}

}  // namespace
}  // namespace vectron::consensus
