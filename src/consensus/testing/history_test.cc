#include "consensus/testing/history.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <sstream>

#include "base/random.h"

namespace vectron::history {
namespace {

constexpr Operation::Kind kWrite = Operation::Kind::kWrite;
constexpr Operation::Kind kRead = Operation::Kind::kRead;

bool IsLinearizable(std::vector<Operation> operations) {
  return !FindViolation({{1, std::move(operations)}}).has_value();
}

// Operations are written as {kind, value, begin time, end time}. Writing kAbsent is a delete, and
// an end time of kNever means that the outcome is unknown.
TEST(HistoryTest, AcceptsLinearizableHistories) {
  EXPECT_TRUE(IsLinearizable({}));
  EXPECT_TRUE(IsLinearizable({{kRead, kAbsent, 0, 1}, {kWrite, 5, 2, 3}, {kRead, 5, 4, 5}}));
  // Reads concurrent with a write may see the old value and then the new one.
  EXPECT_TRUE(IsLinearizable({{kWrite, 5, 0, 10}, {kRead, kAbsent, 1, 2}, {kRead, 5, 3, 4}}));
  // Concurrent writes, with readers that agree on which came last.
  EXPECT_TRUE(IsLinearizable(
      {{kWrite, 5, 0, 10}, {kWrite, 6, 0, 10}, {kRead, 5, 11, 12}, {kRead, 5, 13, 14}}));
  // A write with an unknown outcome may become visible late or never.
  EXPECT_TRUE(
      IsLinearizable({{kWrite, 5, 0, kNever}, {kRead, kAbsent, 50, 51}, {kRead, 5, 90, 91}}));
  EXPECT_TRUE(IsLinearizable({{kWrite, 5, 0, kNever}, {kWrite, 6, 10, 11}, {kRead, 6, 50, 51}}));
  EXPECT_TRUE(IsLinearizable(
      {{kWrite, 5, 0, 1}, {kWrite, kAbsent, 2, kNever}, {kRead, 5, 3, 4}, {kRead, kAbsent, 5, 6}}));
}

TEST(HistoryTest, RejectsNonLinearizableHistories) {
  // Lost write.
  EXPECT_FALSE(IsLinearizable({{kWrite, 5, 0, 1}, {kRead, kAbsent, 2, 3}}));
  // Stale read.
  EXPECT_FALSE(IsLinearizable({{kWrite, 5, 0, 1}, {kWrite, 6, 2, 3}, {kRead, 5, 4, 5}}));
  // A deleted value reappears.
  EXPECT_FALSE(IsLinearizable({{kWrite, 5, 0, 1}, {kWrite, kAbsent, 2, 3}, {kRead, 5, 4, 5}}));
  // A value that was never written.
  EXPECT_FALSE(IsLinearizable({{kRead, 7, 0, 1}}));
  // A value is visible and then disappears.
  EXPECT_FALSE(IsLinearizable({{kWrite, 5, 0, 10}, {kRead, 5, 1, 2}, {kRead, kAbsent, 3, 4}}));
  // A retried write is applied a second time, after another client's write.
  EXPECT_FALSE(IsLinearizable({{kWrite, 5, 0, kNever},
                               {kRead, 5, 1, 2},
                               {kWrite, 6, 3, 4},
                               {kRead, 6, 5, 6},
                               {kRead, 5, 7, 8}}));
  // Two readers that disagree on the order.
  EXPECT_FALSE(IsLinearizable(
      {{kWrite, 5, 0, 10}, {kWrite, 6, 0, 10}, {kRead, 5, 11, 12}, {kRead, 6, 13, 14}}));
}

// The fifth field is the value that a compare-and-set expects.
TEST(HistoryTest, CompareAndSetIsAtomic) {
  EXPECT_TRUE(IsLinearizable({{kWrite, 5, 0, 1}, {kWrite, 7, 2, 9, 6}, {kWrite, 6, 3, 9, 5}}));
  // Two winners, although each could have read the value before either wrote.
  EXPECT_FALSE(IsLinearizable({{kWrite, 5, 0, 1}, {kWrite, 6, 2, 9, 5}, {kWrite, 7, 2, 9, 5}}));
  // It overwrites a value that a concurrent write has stored.
  EXPECT_FALSE(IsLinearizable({{kWrite, 5, 0, 1},
                               {kWrite, 6, 2, 9, 5},
                               {kWrite, 7, 3, 4},
                               {kRead, 7, 5, 6},
                               {kRead, 6, 10, 11}}));
}

TEST(HistoryTest, CompareAndSetWithUnknownOutcomeCountsOnlyIfSeen) {
  std::vector<Operation> race = {
      {kWrite, 5, 0, 1}, {kWrite, 6, 2, 9, 5}, {kWrite, 7, 2, kNever, 5}};
  EXPECT_TRUE(IsLinearizable(race));
  race.push_back({kRead, 7, 10, 11});
  EXPECT_FALSE(IsLinearizable(race));
  // The read shows that all three writes took effect.
  EXPECT_TRUE(IsLinearizable({{kWrite, 5, 0, kNever},
                              {kWrite, 6, 1, kNever, 5},
                              {kWrite, 7, 2, kNever, 6},
                              {kRead, 7, 3, 4}}));
}

// Generates linearizable histories of one point, then makes one read in each return a stale value.
TEST(HistoryTest, DetectsStaleReadsInRandomHistories) {
  int detected_count = 0;
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    Random random(seed);
    std::vector<Operation> operations;
    uint64_t value = kAbsent;
    uint64_t next_value = 1;
    for (int64_t instant = 1'000; instant < 200'000; instant += 1'000) {
      const auto before = static_cast<int64_t>(random.Below(4'000));
      const auto after = static_cast<int64_t>(random.Below(4'000));
      Operation operation{kRead, value, instant - before, instant + after};
      const uint64_t roll = random.Below(10);
      if (roll < 4) {
        value = roll == 0 ? kAbsent : next_value++;
        operation.kind = kWrite;
        operation.value = value;
        if (random.Below(5) == 0) operation.end = kNever;
      }
      operations.push_back(operation);
      // Some writes with an unknown outcome never take effect.
      if (random.Below(20) == 0) operations.push_back({kWrite, next_value++, instant, kNever});
    }
    ASSERT_TRUE(IsLinearizable(operations)) << seed;
    // Make one read return a very old value.
    for (Operation& operation : operations) {
      if (operation.kind != kRead || operation.begin < 150'000) continue;
      operation.value = 1;
      break;
    }
    detected_count += IsLinearizable(operations) ? 0 : 1;
  }
  // Some histories stay linearizable: if the write of the old value has an unknown outcome, it
  // could have taken effect just before the modified read.
  EXPECT_GT(detected_count, 230);
}

TEST(HistoryTest, ChecksLongHistoriesQuickly) {
#ifdef VECTRON_SANITIZED
  constexpr int64_t kCount = 2'000;  // The checker recurses, and sanitizers enlarge stack frames.
#else
  constexpr int64_t kCount = 20'000;
#endif
  std::vector<Operation> operations;
  for (int64_t i = 0; i < kCount; ++i) {
    operations.push_back(
        {i % 2 == 0 ? kWrite : kRead, static_cast<uint64_t>(i / 2 + 1), i * 10, i * 10 + 15});
  }
  EXPECT_TRUE(IsLinearizable(operations));
}

TEST(HistoryTest, ParsesJsonLines) {
  std::istringstream lines(
      "{\"point\": 7, \"write\": 12, \"begin\": 100, \"end\": null}\n"
      "{\"point\": 7, \"write\": 13, \"expected\": 12, \"begin\": 8, \"end\": 9}\n"
      "{\"point\": 7, \"delete\": true, \"begin\": 1, \"end\": 2}\n"
      "{\"point\": 7, \"read\": null, \"begin\": 3, \"end\": 4}\n"
      "{\"search\": {\"7\": 12}, \"points\": [7, 8], \"begin\": 5, \"end\": 6}\n");
  const auto history = ReadHistory(lines);
  ASSERT_TRUE(history.ok()) << history.status();
  EXPECT_EQ(history->at(7), (std::vector<Operation>{{kWrite, 12, 100, kNever},
                                                    {kWrite, 13, 8, 9, 12},
                                                    {kWrite, kAbsent, 1, 2},
                                                    {kRead, kAbsent, 3, 4},
                                                    {kRead, 12, 5, 6}}));
  EXPECT_EQ(history->at(8), (std::vector<Operation>{{kRead, kAbsent, 5, 6}}));
  std::istringstream malformed("{\"point\": 7}\n");
  EXPECT_FALSE(ReadHistory(malformed).ok());
}

}  // namespace
}  // namespace vectron::history
