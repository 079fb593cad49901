#include "shard/apply/change_feed.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <thread>

#include "model/resharding.h"
#include "model/write_codec.h"
#include "shard/apply/command.h"
#include "shard/maintenance/feed_reader.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

using internal::FeedBatch;
using internal::FeedCursor;

// Plays the leaders of the sources and the targets. The fixture's shard is the first source.
class ChangeFeedTest : public ShardFixture {
 protected:
  void SetUp() override { Start(); }

  std::shared_ptr<Shard> OpenTarget(const HashRange& range, uint64_t start_index) {
    ShardOptions options = options_;
    options.shard = ShardId(++last_shard_id_);
    options.dir = dir_.Join(std::to_string(last_shard_id_));
    options.descriptor.range = range;
    options.start_index = LogIndex(start_index);
    return Shard::Open(options, Environment()).value();
  }

  consensus::ApplyResult Commit(Shard& shard, const std::string& command,
                                const WriteSession& session = {}) {
    if (&shard == shard_.get()) log_.push_back({session, command});
    const consensus::CommittedEntry entry{LogIndex(shard.AppliedIndex().value() + 1), Term(1),
                                          session, command};
    return shard.Apply({&entry, 1}).value().front();
  }

  void HandOver(Shard& source, bool is_sealed, uint64_t target = 100) {
    internal::Handover handover;
    handover.add_targets()->set_shard(target);
    handover.set_is_sealed(is_sealed);
    ASSERT_TRUE(Commit(source, EncodeHandoverCommand(handover, *source.applied().descriptor)).ok());
  }

  // Returns the next batch as a log entry for the target, or "" if there is nothing to send.
  static std::string NextBatch(const Shard& source, const Shard& target, uint32_t source_count) {
    const HashRange range =
        source.applied().descriptor->range.Intersection(target.applied().descriptor->range);
    FeedBatch batch;
    batch.set_source(source.applied().descriptor->range.first);
    batch.set_source_count(source_count);
    ToProto(range, batch.mutable_range());
    *batch.mutable_from() = FeedProgressOf(target.applied().resharding, batch.source())->cursor();
    if (batch.from().phase() == FeedCursor::ENDED) return "";
    EXPECT_TRUE(ReadFeedBatch(source, range, &batch).ok());
    return batch.has_to() ? EncodeFeedCommand(batch, *target.applied().descriptor) : "";
  }

  void FeedAll(const Shard& source, Shard& target, uint32_t source_count = 1) {
    for (std::string batch; !(batch = NextBatch(source, target, source_count)).empty();) {
      ASSERT_TRUE(Commit(target, batch).ok());
    }
  }

  std::vector<std::shared_ptr<Shard>> OpenHalves() {
    return {OpenTarget(halves_[0], 1'000'000), OpenTarget(halves_[1], 1'000'000)};
  }

  void SealAndFeed(const std::vector<std::shared_ptr<Shard>>& targets) {
    HandOver(*shard_, /*is_sealed=*/true);
    for (const auto& target : targets) FeedAll(*shard_, *target);
  }

  std::shared_ptr<Shard> Merge(const std::vector<std::shared_ptr<Shard>>& sources) {
    const std::shared_ptr<Shard> target = OpenTarget({}, 2'000'000);
    for (const auto& source : sources) {
      EXPECT_FALSE(target->applied().CheckOwnsRange().ok());
      HandOver(*source, /*is_sealed=*/true);
      FeedAll(*source, *target, 2);
    }
    EXPECT_TRUE(target->applied().CheckOwnsRange().ok());
    return target;
  }

  PointId IdIn(size_t half) const {
    uint64_t id = 1;
    while (!halves_[half].Contains(PointId(id).ShardingHash())) ++id;
    return PointId(id);
  }

  static std::string Put(std::vector<PointId> ids, const std::string& payload, HashRange range) {
    UpsertPoints op;
    for (PointId& id : ids) op.points.push_back({std::move(id), {}, payload});
    CommandHeader header;
    header.range = range;
    return EncodeCommand(op, header);
  }

  std::vector<std::string> Payloads(const Shard& shard) const {
    std::vector<std::string> payloads;
    for (const Record& record : ScrollAll(shard)) payloads.push_back(record.payload);
    std::sort(payloads.begin(), payloads.end());
    return payloads;
  }

  const std::vector<HashRange> halves_ = SplitHashSpace(2);
  uint64_t last_shard_id_ = 100;
};

TEST_F(ChangeFeedTest, SplitAndMergeKeepAllDataDespiteLateAndRepeatedBatches) {
  Random random(7);
  const auto write = [&] {
    if (random.Below(4) != 0) return Write(RandomWrite(&random)).status().IgnoreError();
    using Kind = ChangeIdSet::Kind;
    constexpr Kind kKinds[] = {Kind::kReplace, Kind::kAdd, Kind::kAdd, Kind::kRemove,
                               Kind::kDelete};
    ChangeIdSet change{random.Below(2) == 0 ? "a" : "b", kKinds[random.Below(5)]};
    if (change.kind != Kind::kDelete) {
      change.ids = {PointId(random.Below(10)), PointId(10 + random.Below(10))};
    }
    Write(change).status().IgnoreError();
  };
  for (int i = 0; i < 100; ++i) write();
  const auto targets = OpenHalves();
  HandOver(*shard_, /*is_sealed=*/false);
  std::vector<std::string> sent[2];
  for (int i = 0; i < 400; ++i) {
    write();
    if (i == 200) {
      LosePower();
      Start();
    }
    const size_t half = random.Below(2);
    std::vector<std::string>& batches = sent[half];
    if (std::string next = NextBatch(*shard_, *targets[half], 1); !next.empty()) {
      batches.push_back(std::move(next));
    }
    if (batches.empty()) continue;
    const size_t age = random.Below(std::min<size_t>(batches.size(), 4));
    Commit(*targets[half], batches[batches.size() - 1 - age]).status().IgnoreError();
  }
  SealAndFeed(targets);

  const std::shared_ptr<Shard> merged = Merge(targets);
  const std::vector<Record> expected = ScrollAll(*shard_);
  const std::vector<Record> actual = ScrollAll(*merged);
  ASSERT_EQ(actual.size(), model_.points().size());
  for (size_t i = 0; i < actual.size(); ++i) {
    EXPECT_EQ(actual[i].id, expected[i].id);
    EXPECT_EQ(actual[i].payload, expected[i].payload);
    EXPECT_EQ(actual[i].vectors, expected[i].vectors);
    EXPECT_GT(actual[i].version, expected[i].version);
  }
  ExpectIdSetsEqualToModel(*merged);
  ExpectSparseEqualToModel(*merged);
}

TEST_F(ChangeFeedTest, NeitherASealedSourceNorAFillingTargetTakesWrites) {
  const auto targets = OpenHalves();
  const std::string write = Put({IdIn(0)}, "{}", halves_[0]);
  HandOver(*shard_, /*is_sealed=*/false);
  FeedAll(*shard_, *targets[0]);
  EXPECT_FALSE(Commit(*targets[0], write).ok());
  HandOver(*shard_, /*is_sealed=*/true);
  HandOver(*shard_, /*is_sealed=*/false, /*target=*/200);
  EXPECT_TRUE(IsSealed(Commit(*shard_, write).status()));
  FeedAll(*shard_, *targets[0]);
  EXPECT_TRUE(Commit(*targets[0], write).ok());
}

// A read whose read index precedes the last batch can run while that batch is applied.
TEST_F(ChangeFeedTest, TargetServesOnlyOnceItHasIndexedTheLastBatch) {
  const std::shared_ptr<Shard> target = OpenTarget({}, 1'000'000);
  HandOver(*shard_, /*is_sealed=*/false);
  FeedAll(*shard_, *target);
  Random random(7);
  std::vector<Point> points;
  for (uint64_t id = 0; id < 5'000; ++id) points.push_back(MakePoint(PointId(id), &random));
  ASSERT_TRUE(Upsert(points).ok());
  HandOver(*shard_, /*is_sealed=*/true);
  SearchQuery query;
  query.params.set_exact(true);
  query.k = static_cast<uint32_t>(points.size());
  query.vector.assign(options_.descriptor.vectors[0].dimension, 0.25f);

  const std::jthread feeder([&] { FeedAll(*shard_, *target); });
  while (!target->applied().CheckOwnsRange().ok() && !HasFailure()) std::this_thread::yield();
  const size_t found_count = SearchIn(*target, query, {}).value().size();
  EXPECT_EQ(found_count, SearchIn(*shard_, query, {}).value().size());
}

TEST_F(ChangeFeedTest, RetryAfterASplitIsNotAppliedAgain) {
  const WriteSession session{9, 1};
  ASSERT_TRUE(Commit(*shard_, Put({IdIn(0), IdIn(1)}, R"({"v":1})", {}), session).ok());
  const auto targets = OpenHalves();
  SealAndFeed(targets);
  ASSERT_TRUE(Commit(*targets[0], Put({IdIn(0)}, R"({"v":2})", {})).ok());
  const auto retried = Commit(*targets[0], Put({IdIn(0)}, R"({"v":1})", halves_[0]), session);
  EXPECT_EQ(*DecodeWriteResult(*retried), 1u);
  EXPECT_EQ(Payloads(*targets[0]), std::vector<std::string>{R"({"v":2})"});
}

TEST_F(ChangeFeedTest, MergedShardAppliesOnlyTheMissingPartOfAWrite) {
  const auto sources = OpenHalves();
  SealAndFeed(sources);
  const WriteSession session{9, 1};
  ASSERT_TRUE(Commit(*sources[0], Put({IdIn(0)}, R"({"v":1})", halves_[0]), session).ok());
  ASSERT_TRUE(Commit(*sources[0], Put({IdIn(0)}, R"({"v":2})", {})).ok());
  const std::shared_ptr<Shard> merged = Merge(sources);
  for (size_t half : {0, 1}) {
    ASSERT_TRUE(Commit(*merged, Put({IdIn(half)}, R"({"v":1})", halves_[half]), session).ok());
  }
  EXPECT_EQ(Payloads(*merged), (std::vector<std::string>{R"({"v":1})", R"({"v":2})"}));
}

TEST_F(ChangeFeedTest, FeedOfAnAbortedReshardingCannotContinue) {
  const auto targets = OpenHalves();
  HandOver(*shard_, /*is_sealed=*/false);
  FeedAll(*shard_, *targets[0]);
  HandOver(*shard_, /*is_sealed=*/false, /*target=*/200);
  FeedBatch batch;
  *batch.mutable_from() = FeedProgressOf(targets[0]->applied().resharding, 0)->cursor();
  EXPECT_EQ(ReasonOf(ReadFeedBatch(*shard_, halves_[0], &batch)), Reason::kStaleEpoch);
}

}  // namespace
}  // namespace vectron::shard
