#include <gtest/gtest.h>

#include "gateway/merge.h"
#include "gateway/retry.h"
#include "gateway/write_sessions.h"

// Tests of the gateway's pure helper functions.

namespace vectron::gateway {
namespace {

std::vector<Record> Records(std::initializer_list<uint64_t> ids) {
  std::vector<Record> records;
  for (uint64_t id : ids) records.push_back({.id = PointId(id)});
  return records;
}

std::vector<uint64_t> IdNumbersOf(const ScrollPage& page) {
  std::vector<uint64_t> numbers;
  for (const Record& record : page.records) numbers.push_back(record.id.number());
  return numbers;
}

TEST(MergePagesTest, StopsAtSmallestNextId) {
  // Each page holds one shard's records and the id at which that shard's next page starts. The
  // first shard has not yet returned its ids from 4 on, so the merged page must stop before 4.
  ScrollPage truncated{Records({1, 3}), PointId(uint64_t{4})};
  ScrollPage full{Records({2, 5, 6}), std::nullopt};
  const ScrollPage page = MergePages({&truncated, &full}, 10);
  EXPECT_EQ(IdNumbersOf(page), (std::vector<uint64_t>{1, 2, 3}));
  EXPECT_EQ(page.next, PointId(uint64_t{4}));
}

TEST(MergePagesTest, NextIsFirstIdBeyondLimit) {
  ScrollPage a{Records({1, 4}), PointId(uint64_t{9})};
  ScrollPage b{Records({2, 3}), PointId(uint64_t{8})};
  const ScrollPage page = MergePages({&a, &b}, 2);
  EXPECT_EQ(IdNumbersOf(page), (std::vector<uint64_t>{1, 2}));
  EXPECT_EQ(page.next, PointId(uint64_t{3}));
  ScrollPage last{Records({1}), std::nullopt};
  ScrollPage empty;
  EXPECT_EQ(MergePages({&last, &empty}, 1).next, std::nullopt);
}

TEST(MergePagesTest, TruncatedPageContinuesAtFirstDroppedId) {
  ScrollPage page{Records({1, 2, 3}), PointId(uint64_t{9})};
  for (Record& record : page.records) record.payload = "12345";
  TruncatePage(15, &page);
  EXPECT_EQ(IdNumbersOf(page), (std::vector<uint64_t>{1, 2, 3}));
  EXPECT_EQ(page.next, PointId(uint64_t{9}));
  TruncatePage(14, &page);
  EXPECT_EQ(IdNumbersOf(page), (std::vector<uint64_t>{1, 2}));
  EXPECT_EQ(page.next, PointId(uint64_t{3}));
  TruncatePage(1, &page);
  EXPECT_EQ(IdNumbersOf(page), (std::vector<uint64_t>{1}));
  EXPECT_EQ(page.next, PointId(uint64_t{2}));
}

TEST(SplitWriteTest, IdSetChangeGoesToEveryShard) {
  const std::vector<HashRange> ranges = SplitHashSpace(3);
  std::vector<cluster::ShardInfo> infos(3);
  ShardPointers shards;
  for (size_t i = 0; i < ranges.size(); ++i) {
    infos[i].range = ranges[i];
    shards.push_back(&infos[i]);
  }
  const ChangeIdSet change{"team", ChangeIdSet::Kind::kReplace, {PointId(7)}};
  const auto parts = SplitWrite(change, shards);
  ASSERT_EQ(parts.size(), 3u);
  for (const auto& [shard, part] : parts) {
    const auto& set = std::get<ChangeIdSet>(part);
    EXPECT_EQ(set.name, "team");
    EXPECT_EQ(set.ids.size(), shard->range.Contains(PointId(7).ShardingHash()) ? 1u : 0u);
  }
  EXPECT_TRUE(IdsOf(change).empty()) << "changing an id set does not write to any point";
  EXPECT_EQ(SplitWrite(DeletePoints{{PointId(7)}}, shards).size(), 1u);
}

TEST(MergeSessionTokenTest, KeepsLargerLogIndexPerShard) {
  const auto token = [](std::vector<std::pair<uint64_t, uint64_t>> pairs) {
    SessionToken new_token;
    for (const auto& [shard, index] : pairs)
      new_token.seen.emplace_back(ShardId(shard), LogIndex(index));
    return new_token;
  };
  SessionToken seen = token({{17, 5}, {16, 2}});
  MergeSessionToken(token({{16, 7}, {17, 4}, {20, 1}}), &seen);
  EXPECT_EQ(seen.seen, token({{16, 7}, {17, 5}, {20, 1}}).seen);
}

// Shards deduplicate retried writes by session id and sequence number. `acked_below` is the
// sequence number of the session's oldest unfinished write. A session is replaced once it has
// issued kWindow sequence numbers from there.
TEST(WriteSessionsTest, SessionIsReplacedIfAWriteNeverFinishes) {
  WriteSessionManager sessions(1);
  const auto stuck = sessions.Begin();
  EXPECT_EQ(stuck.identity.sequence, 1u);
  uint64_t last_session = stuck.identity.session;
  int changes = 0;
  for (int i = 0; i < 2000; ++i) {
    const auto ticket = sessions.Begin();
    EXPECT_LT(ticket.identity.sequence - ticket.identity.acked_below, WriteSessionManager::kWindow);
    changes += ticket.identity.session != last_session;
    last_session = ticket.identity.session;
    sessions.End(ticket);
  }
  // The session changes only once, because the second session has no stuck write.
  EXPECT_EQ(changes, 1);
  sessions.End(stuck);
}

TEST(WriteSessionsTest, AckedBelowAdvancesOnlyWhenOldestWriteFinishes) {
  WriteSessionManager sessions(1);
  const auto first = sessions.Begin();
  const auto second = sessions.Begin();
  sessions.End(second);
  EXPECT_EQ(sessions.Begin().identity.acked_below, 1u);
  sessions.End(first);
  const auto fourth = sessions.Begin();
  EXPECT_EQ(fourth.identity.acked_below, 3u);
  EXPECT_EQ(fourth.identity.sequence, 4u);
}

TEST(RetryTest, RetriesOnlyWhenSafeAndUseful) {
  const auto classify = [](Reason reason, bool is_write, size_t replicas = 3) {
    return ClassifyError(MakeError(reason, ""), is_write, replicas);
  };
  for (bool is_write : {false, true}) {
    EXPECT_EQ(classify(Reason::kNotLeader, is_write), RetryAction::kRetry);
    EXPECT_EQ(classify(Reason::kUnavailable, is_write), RetryAction::kRetry);
    EXPECT_EQ(classify(Reason::kStaleEpoch, is_write), RetryAction::kReroute);
    EXPECT_EQ(classify(Reason::kShardNotFound, is_write), RetryAction::kReroute);
    EXPECT_EQ(classify(Reason::kShuttingDown, is_write), RetryAction::kRetry);
    EXPECT_EQ(classify(Reason::kShuttingDown, is_write, 1), RetryAction::kDoNotRetry);
    for (Reason reason : {Reason::kInvalidArgument, Reason::kOverloaded, Reason::kDeadlineExceeded,
                          Reason::kInternal, Reason::kPointNotFound, Reason::kLimitExceeded}) {
      EXPECT_EQ(classify(reason, is_write), RetryAction::kDoNotRetry) << ReasonName(reason);
    }
  }
  EXPECT_EQ(classify(Reason::kDiskFull, true), RetryAction::kRetry);
  EXPECT_EQ(classify(Reason::kDiskFull, true, 1), RetryAction::kDoNotRetry);
  EXPECT_EQ(classify(Reason::kOutcomeUnknown, true), RetryAction::kRetry);
  EXPECT_EQ(ClassifyError(Corruption("corrupt"), false, 3), RetryAction::kRetry);
  EXPECT_EQ(ClassifyError(Corruption("corrupt"), false, 1), RetryAction::kDoNotRetry);
  EXPECT_EQ(ClassifyError(MakeError(Reason::kOutcomeForgotten, "forgotten"), true, 3),
            RetryAction::kDoNotRetry);
}

}  // namespace
}  // namespace vectron::gateway
