#include "shard/maintenance/compaction.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <thread>

#include "base/atomic_file.h"
#include "base/testing/file_size_limit.h"
#include "model/testing/json_filter.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

class CompactionTest : public ShardFixture {
 protected:
  void Compact() {
    std::atomic<bool> cancelled = false;
    Compaction compaction(shard_.get(), &cancelled);
    ASSERT_EQ(compaction.Run(), OkStatus());
    EXPECT_GE(shard_->DurableIndex(), compaction.index());
    ASSERT_EQ(compaction.Commit(), OkStatus());
  }

  void Fill(uint64_t count) {
    std::vector<Point> points;
    for (uint64_t id = 0; id < count; ++id) points.push_back(MakePoint(PointId(id), &random_));
    ASSERT_TRUE(Upsert(points).ok());
    IndexAllVectors();
  }

  bool AnyFileContains(std::string_view bytes) const {
    for (const auto& entry : std::filesystem::recursive_directory_iterator(options_.dir)) {
      if (!entry.is_regular_file()) continue;
      if (ReadWholeFile(entry.path()).value().value_or("").contains(bytes)) return true;
    }
    return false;
  }

  Random random_{5};
};

TEST_F(CompactionTest, RemovesOneDeletedPointFromAllFilesAfterARestart) {
  const std::string secret = "Zq7KpX2vLm9RtB4w";
  const std::vector<float> values = {.11f, .23f, .37f, .41f, .53f, .67f, .71f, .83f};
  const std::string_view vector(reinterpret_cast<const char*>(values.data()), 8 * sizeof(float));
  Start();
  ASSERT_TRUE(Upsert({{.id = PointId(999),
                       .vectors = {{"", values}},
                       .payload = R"({"s":")" + secret + R"("})"}})
                  .ok());
  Fill(300);
  Declare({.payload = {{"s", {.type = PayloadType::kKeyword}}}});
  Restart();
  EXPECT_TRUE(shard_->applied().garbage.empty());
  ASSERT_TRUE(Write(DeletePoints{{PointId(999)}}).ok());
  MakeDurable();
  Kill();
  Start();
  EXPECT_EQ(shard_->applied().garbage.vector_count, 1u);
  ASSERT_TRUE(AnyFileContains(secret) && AnyFileContains(vector));

  Compact();
  EXPECT_FALSE(AnyFileContains(secret));
  EXPECT_FALSE(AnyFileContains(vector));
  LosePower();
  Start();
  EXPECT_TRUE(shard_->applied().garbage.empty());
  ExpectEqualToModel();
}

TEST_F(CompactionTest, DefragmentsIndexWithoutChangingFilteredSearchResults) {
  constexpr uint64_t kCount = 2000;
  VectorConfig& config = options_.descriptor.vectors[0];
  config.dimension = 2048;
  config.quantization = Quantization::kNone;  // The vectors then count in index_bytes.
  config.index.set_m(4);
  config.index.set_ef_construct(8);
  Start();
  Fill(kCount);
  const uint64_t high_watermark_bytes = shard_->Stats().index_bytes;
  DeletePoints deletion;
  for (uint64_t id = 0; id < kCount; ++id) {
    if (id % 4 != 0) deletion.ids.emplace_back(id);
  }
  ASSERT_TRUE(Write(deletion).ok());
  // The two bounds test both ways of filtering. With "n < 200", few points match, so the search
  // lists the matching vectors in advance. With "n < 900", it checks each vector that it visits.
  const auto search = [&] {
    std::vector<PointId> ids;
    for (const std::string bound : {"200", "900"}) {
      SearchQuery query;
      query.vector.assign(config.dimension, 0.5f);
      query.k = kCount;
      query.params.set_exact(true);
      query.filter = JsonFilter(R"({"must":[{"key":"n","range":{"lt":)" + bound + "}}]}");
      const auto hits = SearchIn(*shard_, query, {}).value();
      for (const ScoredRecord& hit : hits) ids.push_back(hit.record.id);
    }
    std::sort(ids.begin(), ids.end());
    return ids;
  };
  const std::vector<PointId> expected = search();
  ASSERT_GT(expected.size(), 100u);

  std::atomic<bool> is_done = false;
  std::thread compactor([&] {
    Compact();
    is_done = true;
  });
  while (!is_done) EXPECT_TRUE(search() == expected);
  compactor.join();
  EXPECT_TRUE(search() == expected);
  EXPECT_LT(shard_->Stats().index_bytes, high_watermark_bytes / 2);
  ExpectEqualToModel();
}

TEST_F(CompactionTest, FailureAfterDeletingTheOldCheckpointLosesNoData) {
  Start();
  Fill(300);
  Restart();
  ASSERT_TRUE(Write(DeletePoints{{PointId(7)}}).ok());
  MakeDurable();
  // If the limit below failed one of RocksDB's own compactions, the store would reject the flush
  // that precedes the deletion of a checkpoint.
  disk_.AwaitCompactions();
  const auto checkpoints = FilesIn(StateDir(), ".vectors");
  {
    // Low disk space makes the compaction delete the old checkpoint. The file size limit then makes
    // the write of the new checkpoint fail.
    disk_.SetFreeBytesHook([] { return uint64_t{1'000}; });
    const testing::ScopedFileSizeLimit limit(1'000);
    std::atomic<bool> cancelled = false;
    EXPECT_FALSE(Compaction(shard_.get(), &cancelled).Run().ok());
    disk_.SetFreeBytesHook(nullptr);
  }
  EXPECT_LT(FilesIn(StateDir(), ".vectors").size(), checkpoints.size());
  LosePower();
  Start();
  ExpectEqualToModel();
  Compact();
  EXPECT_TRUE(shard_->applied().garbage.empty());
}

TEST_F(CompactionTest, CloseOnAFullDiskFailsAndKeepsTheOldCheckpoint) {
  Start();
  Fill(300);
  Restart();
  const auto checkpoints = FilesIn(StateDir(), ".vectors");
  Fill(100);
  MakeDurable();
  const testing::ScopedFileSizeLimit limit(100);
  EXPECT_FALSE(shard_->Close().ok());
  EXPECT_EQ(FilesIn(StateDir(), ".vectors"), checkpoints);
}

TEST_F(CompactionTest, KeepsConcurrentWrites) {
  Start();
  for (int round = 0; round < 5; ++round) {
    std::thread compactor([&] { Compact(); });
    for (int i = 0; i < 200; ++i) Write(RandomWrite(&random_)).IgnoreError();
    compactor.join();
    LosePower();
    Start();
    ExpectEqualToModel();
  }
}

using RestoreUnderMemoryLimitTest = CompactionTest;

TEST_F(RestoreUnderMemoryLimitTest, FreesTheOldIndexFirstAndFailsIfThatIsNotEnough) {
  options_.large_index_bytes = 1;
  Start();
  Fill(100);
  const std::string snapshot = dir_.Join("snapshot");
  ASSERT_TRUE(shard_->SaveSnapshot(snapshot).ok());
  for (const bool has_enough_memory : {false, true}) {
    constexpr uint64_t kLimit = 1 << 30;
    // The callback reports the memory in use. With `has_enough_memory`, usage drops to 0 once the
    // old index is freed. Otherwise it stays at the limit.
    bool is_limited = false;
    MemoryGovernor memory(kLimit, [&] {
      return !is_limited || (has_enough_memory && shard_->Stats().unindexed_vector_count > 0)
                 ? 0
                 : kLimit;
    });
    ShardEnvironment environment = Environment();
    environment.memory = &memory;
    Kill();
    is_limited = false;
    shard_ = Shard::Open(options_, environment).value();
    is_limited = true;
    IndexAllVectors();
    EXPECT_EQ(ReasonOf(shard_->RestoreSnapshot(snapshot)),
              has_enough_memory ? Reason::kNone : Reason::kMemoryFull);

    Kill();
    Start();
    ExpectEqualToModel();
  }
}

}  // namespace
}  // namespace vectron::shard
