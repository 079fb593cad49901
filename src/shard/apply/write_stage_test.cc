#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <malloc.h>

#include <fstream>
#include <limits>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "model/testing/json_filter.h"
#include "shard/apply/command.h"
#include "shard/testing/shard_fixture.h"

// Tests WriteStage, which turns consecutive Raft log entries into one RocksDB write batch. Covers
// conditional writes, size limits, rollback of rejected writes, full disks and memory use.

namespace vectron::shard {
namespace {

using ::testing::HasSubstr;

constexpr uint64_t kNoLimit = std::numeric_limits<uint64_t>::max();

std::string PayloadWithString(char key, size_t bytes) {
  return fmt::format(R"({{"{}":"{}"}})", key, std::string(bytes, 'x'));
}

std::vector<PointId> Ids(uint64_t count) {
  std::vector<PointId> ids;
  for (uint64_t id = 1; id <= count; ++id) ids.emplace_back(id);
  return ids;
}

UpsertPoints MakeUpsert(uint64_t first, uint64_t count, const std::string& payload) {
  UpsertPoints op;
  for (uint64_t id = first; id < first + count; ++id) {
    op.points.push_back({PointId(id), {{"", std::vector<float>(8, 1)}}, payload});
  }
  return op;
}

// Returns a field of /proc/self/status in bytes. See proc(5).
uint64_t ProcessMemory(const std::string& field) {
  std::ifstream file("/proc/self/status");
  std::string word;
  while (file >> word) {
    uint64_t kibibytes = 0;
    if (word == field + ":" && file >> kibibytes) return kibibytes << 10;
  }
  return 0;
}

class WriteStageTest : public ShardFixture {
 protected:
  WriteStageTest() { Start(); }

  // Applies `op` as one log entry. `change_bytes_max` limits the total size of the payloads that
  // the entry writes.
  Status Apply(const WriteOp& op, uint64_t change_bytes_max) {
    log_.push_back({{}, EncodeCommand(op, {1 << 20, change_bytes_max})});
    const auto applied = ApplyLog(last().value(), last().value());
    if (!applied.ok()) return applied.status();
    if (applied->front().ok()) model_.Apply(last(), op).status().IgnoreError();
    return applied->front().status();
  }

  // Returns the peak increase in resident memory while the entry is applied. Does not update the
  // reference model (`model_`).
  uint64_t PeakBytes(const WriteOp& op, uint64_t change_bytes_max) {
    log_.push_back({{}, EncodeCommand(op, {1 << 20, change_bytes_max})});
    malloc_trim(0);
    std::ofstream("/proc/self/clear_refs") << "5" << std::flush;  // Resets VmHWM, the peak RSS.
    const uint64_t before = ProcessMemory("VmRSS");
    EXPECT_LT(ProcessMemory("VmHWM"), before + (16 << 20)) << "the peak was not reset";
    const auto applied = ApplyLog(last().value(), last().value());
    EXPECT_TRUE(applied.ok()) << applied.status();
    EXPECT_TRUE(applied->front().ok()) << applied->front().status();
    return ProcessMemory("VmHWM") - before;
  }

  // Stores and flushes points 1 to `count`, with payloads of nearly 1 MiB each.
  void StoreLargePayloads(uint64_t count) {
    for (uint64_t first = 1; first <= count; first += 16) {
      log_.push_back({{}, EncodeCommand(MakeUpsert(first, 16, PayloadWithString('a', 1'000'000)))});
      ASSERT_TRUE(ApplyLog(last().value(), last().value()).ok());
      MakeDurable();
      log_.back().command.clear();
    }
  }
};

TEST_F(WriteStageTest, EntryLimitsTotalSizeOfChangedPayloads) {
  // Use more than kRecordsPerRead points, so that the records are read in several batches.
  const std::vector<PointId> ids = Ids(150);
  ASSERT_TRUE(Write(MakeUpsert(1, 150, PayloadWithString('a', 1000))).ok());
  const std::vector<WriteOp> ops = {SetPayload{ids, R"({"b":1})"}, DeletePayloadKeys{ids, {"b"}},
                                    OverwritePayload{ids, PayloadWithString('c', 1000)}};
  for (const WriteOp& op : ops) {
    const Status rejection = Apply(op, 100'000);
    EXPECT_EQ(ReasonOf(rejection), Reason::kLimitExceeded);
    EXPECT_THAT(std::string(rejection.message()), HasSubstr("the limit is 100000"));
  }
  ExpectEqualToModel();
  for (const WriteOp& op : ops) EXPECT_TRUE(Apply(op, 200'000).ok());
  // A single point may exceed the limit.
  EXPECT_TRUE(Apply(SetPayload{{ids[0]}, R"({"b":1})"}, 100).ok());
  // The limit applies to the resulting payloads, not the old ones.
  EXPECT_TRUE(Apply(OverwritePayload{ids, "{}"}, 300).ok());
  EXPECT_TRUE(Apply(OverwritePayload{ids, PayloadWithString('d', 1000)}, kNoLimit).ok());
  EXPECT_TRUE(Apply(ClearPayload{ids}, 1).ok());
  ExpectEqualToModel();
}

TEST_F(WriteStageTest, RejectedWriteRollsBackToPreviousEntryInBatch) {
  const std::vector<PointId> ids = Ids(100);
  std::vector<PointId> extended_ids = ids;
  extended_ids.emplace_back(1000);
  ASSERT_TRUE(Write(MakeUpsert(51, 50, PayloadWithString('s', 10))).ok());
  const auto outcomes = WriteInOneBatch({
      MakeUpsert(1, 60, PayloadWithString('a', 10)),
      SetPayload{extended_ids, R"({"b":1})"},
      SetPayload{ids, R"({"b":2})"},
      OverwritePayload{extended_ids, "{}"},
      DeletePoints{{PointId(70), PointId(30)}},
      DeletePayloadKeys{ids, {"a"}},
      UpsertPoints{{{PointId(30), {}, PayloadWithString('v', 10)}}},
      ClearPayload{extended_ids},
      SetPayload{{PointId(30), PointId(71)}, R"({"c":3})"},
  });
  ASSERT_EQ(outcomes.size(), 9u);
  for (const size_t i : {1, 3, 5, 7}) {
    EXPECT_EQ(ReasonOf(outcomes[i].status()), Reason::kPointNotFound) << i;
  }
  EXPECT_EQ(*outcomes[2], 100u);
  EXPECT_EQ(*outcomes[8], 2u);
  ExpectEqualToModel();
  MakeDurable();
  Kill();
  Start();
  ExpectEqualToModel();
}

std::string VersionPayload(int version) { return fmt::format(R"({{"version":{}}})", version); }
FilterRef OlderThan(int version) {
  return JsonFilter(fmt::format(R"({{"must":{{"key":"version","range":{{"lt":{}}}}}}})", version));
}

TEST_F(WriteStageTest, ConditionSeesEarlierEntriesInBatch) {
  const auto outcomes = WriteInOneBatch({
      UpsertPoints{{{PointId(1), {}, VersionPayload(5)}, {PointId(2), {}, VersionPayload(3)}}},
      // Point 1 is unchanged, point 2 is replaced and point 3 is inserted.
      UpsertPoints{MakeUpsert(1, 3, VersionPayload(4)).points, UpdateMode::kUpsert, OlderThan(4)},
      SetPayload{{PointId(1)}, VersionPayload(1)},
      UpsertPoints{MakeUpsert(1, 2, VersionPayload(2)).points, UpdateMode::kUpsert, OlderThan(2)},
      UpsertPoints{MakeUpsert(1, 1, "{}").points, UpdateMode::kUpsert,
                   JsonFilter(R"({"must":{"has_vector":"x"}})")},
      UpsertPoints{MakeUpsert(1, 1, VersionPayload(9)).points, UpdateMode::kUpsert,
                   JsonFilter(R"({"must":[{"has_vector":""},{"has_id":[1]}]})")},
  });
  const std::vector<uint64_t> changed = {2, 2, 1, 1, 0, 1};
  ASSERT_EQ(outcomes.size(), changed.size());
  for (size_t i = 0; i < changed.size(); ++i) {
    ASSERT_TRUE(outcomes[i].ok()) << outcomes[i].status();
    EXPECT_EQ(*outcomes[i], changed[i]) << i;
  }
  ExpectEqualToModel();
  // Also test a condition on points from an earlier batch, which must be read from RocksDB.
  EXPECT_EQ(*Write(UpsertPoints{MakeUpsert(1, 4, VersionPayload(0)).points, UpdateMode::kUpsert,
                                OlderThan(5)}),
            3u);
  ExpectEqualToModel();
  // A malformed condition that escaped validation must not stop the replica.
  const UpsertPoints malformed{MakeUpsert(1, 4, "").points, UpdateMode::kUpsert,
                               NonEmptyFieldFilter("a..b")};
  EXPECT_EQ(ReasonOf(Apply(malformed, kNoLimit)), Reason::kInvalidArgument);
  ExpectEqualToModel();
}

TEST_F(WriteStageTest, InsertOnlyAndUpdateOnlyModes) {
  ASSERT_TRUE(Write(MakeUpsert(1, 2, VersionPayload(1))).ok());
  EXPECT_EQ(
      *Write(UpsertPoints{MakeUpsert(2, 2, VersionPayload(2)).points, UpdateMode::kInsertOnly}),
      1u);
  EXPECT_EQ(
      *Write(UpsertPoints{MakeUpsert(3, 2, VersionPayload(3)).points, UpdateMode::kUpdateOnly}),
      1u);
  EXPECT_EQ(
      *Write(UpsertPoints{MakeUpsert(1, 9, "").points, UpdateMode::kUpdateOnly, OlderThan(2)}), 2u);
  ExpectEqualToModel();
  EXPECT_EQ(model_.points().size(), 3u);
}

TEST_F(WriteStageTest, VectorUpdateKeepsOtherVectors) {
  const auto big = [](float x) { return NamedVector{"", std::vector<float>(8, x)}; };
  const auto small = [](float x) { return NamedVector{"small", {x, 1, 0}}; };
  const std::vector<PointId> ids = Ids(3);
  const auto outcomes = WriteInOneBatch({
      UpsertPoints{{{ids[0], {big(1)}, VersionPayload(1)},
                    {ids[1], {}, VersionPayload(2)},
                    {ids[2], {big(3)}, ""}}},
      // If the same vector field of a point is given twice, the last value wins.
      UpdateVectors{{{ids[0], {small(2)}, ""}, {ids[1], {big(4)}, ""}, {ids[0], {small(3)}, ""}}},
      DeleteVectors{{ids[0], ids[2]}, {""}},
      UpdateVectors{{{ids[2], {big(5)}, ""}, {PointId(4), {big(5)}, ""}}},
      DeleteVectors{{PointId(4), ids[0]}, {"small"}},
      UpdateVectors{{{ids[0], {big(6)}, ""}, {ids[1], {big(6)}, ""}}, OlderThan(2)},
  });
  ASSERT_EQ(outcomes.size(), 6u);
  EXPECT_EQ(*outcomes[1], 2u);
  EXPECT_EQ(*outcomes[2], 2u);
  EXPECT_EQ(ReasonOf(outcomes[3].status()), Reason::kPointNotFound);
  EXPECT_EQ(ReasonOf(outcomes[4].status()), Reason::kPointNotFound);
  EXPECT_EQ(*outcomes[5], 1u);
  ExpectEqualToModel();
  // Also change points whose vectors must be read from RocksDB, and check the result after a crash.
  MakeDurable();
  ASSERT_TRUE(Write(DeleteVectors{ids, {"small"}}).ok());
  ASSERT_TRUE(Write(UpdateVectors{{{ids[2], {small(7)}, ""}}}).ok());
  ExpectEqualToModel();
  Kill();
  Start();
  ExpectEqualToModel();
}

// Changing a point's vectors also rewrites its payload, so the payload counts toward the limit.
TEST_F(WriteStageTest, VectorUpdateLimitsRewrittenPayloadBytes) {
  StoreLargePayloads(80);
  const UpdateVectors update_few{MakeUpsert(1, 20, "").points};
  const UpdateVectors update_all{MakeUpsert(1, 80, "").points};
  const DeleteVectors delete_all{Ids(80), {""}};
  EXPECT_EQ(ReasonOf(Apply(update_all, 64 << 20)), Reason::kLimitExceeded);
  EXPECT_EQ(ReasonOf(Apply(delete_all, 64 << 20)), Reason::kLimitExceeded);
  EXPECT_EQ(ReasonOf(Apply(update_few, 16 << 20)), Reason::kLimitExceeded);
  EXPECT_EQ(Apply(update_few, 32 << 20), OkStatus());
}

TEST_F(WriteStageTest, DeletesNestedPayloadKeys) {
  ASSERT_TRUE(Write(MakeUpsert(1, 2, R"({"a":[{"b":1,"c":2},{"b":3}],"d":{"e":4},"f":5})")).ok());
  ASSERT_TRUE(Write(DeletePayloadKeys{
                        Ids(2), {"f"}, {*PayloadPath::Parse("a[].b"), *PayloadPath::Parse("d.e")}})
                  .ok());
  ExpectEqualToModel();
  EXPECT_EQ(model_.points().at(PointId(1)).point.payload, R"({"a":[{"c":2},{}],"d":{}})");
}

TEST_F(WriteStageTest, DiskFullBetweenBatchesLosesNoResults) {
  ASSERT_TRUE(Write(MakeUpsert(1, 50, "")).ok());
  MakeDurable();
  const uint64_t first = last().value() + 1;
  for (uint64_t i = 0; i < 6; ++i) {
    // Each entry is large enough to fill a batch.
    const OverwritePayload op{Ids(40 + i), PayloadWithString('a', 1'000'000 + i)};
    log_.push_back({{}, EncodeCommand(op)});
    EXPECT_EQ(*model_.Apply(last(), op), 40 + i);
  }
  // If a compaction failed to write the manifest, RocksDB would reject even the first batch.
  disk_.WithoutCompactions([&] {
    disk_.SetFull(true);
    EXPECT_EQ(ReasonOf(ApplyLog(first, last().value()).status()), Reason::kDiskFull);
  });
  EXPECT_GE(shard_->AppliedIndex(), LogIndex(first));
  EXPECT_LT(shard_->AppliedIndex(), last());
  // Fail a second time. The final attempt below must still return the results of all six entries,
  // including those that were applied before the first failure.
  EXPECT_EQ(ReasonOf(ApplyLog(first, last().value()).status()), Reason::kDiskFull);
  disk_.SetFull(false);
  Mutex mutex;
  CondVar never_notified;
  MutexLock lock(mutex);
  while (!shard_->CheckWritable(DeletePoints{}).ok()) {
    shard_->Tick();
    never_notified.WaitFor(mutex, std::chrono::milliseconds(20));
  }
  const auto applied = ApplyLog(first, last().value());
  ASSERT_TRUE(applied.ok()) << applied.status();
  ASSERT_EQ(applied->size(), 6u);
  for (uint64_t i = 0; i < 6; ++i) EXPECT_EQ(*DecodeWriteResult(*(*applied)[i]), 40 + i);
  ExpectEqualToModel();
}

#ifndef VECTRON_SANITIZED  // sanitizers distort memory usage

TEST_F(WriteStageTest, DeleteDoesNotKeepPayloadsInMemory) {
  StoreLargePayloads(256);
  EXPECT_LT(PeakBytes(DeletePoints{Ids(256)}, 0), 256u << 20);
  EXPECT_EQ(shard_->Stats().point_count, 0u);
}

// While an entry is applied, the new payloads must be held in the write batch and nowhere else.
TEST_F(WriteStageTest, LargePayloadChangeKeepsOneCopyInMemory) {
  ASSERT_TRUE(Write(MakeUpsert(1, 128, "")).ok());
  MakeDurable();
  // The payloads total 128 MB. The bound is more than twice that, because the batch itself is
  // briefly duplicated when its buffer grows and when RocksDB writes it.
  EXPECT_LT(PeakBytes(OverwritePayload{Ids(128), PayloadWithString('a', 1'000'000)}, kNoLimit),
            310u << 20);
}

#endif

}  // namespace
}  // namespace vectron::shard
