#include <gtest/gtest.h>

#include <atomic>
#include <cmath>
#include <filesystem>
#include <fstream>
#include <map>
#include <thread>

#include "base/atomic_file.h"
#include "base/testing/file_size_limit.h"
#include "model/vector_values.h"
#include "shard/maintenance/compaction.h"
#include "shard/testing/shard_fixture.h"

namespace vectron::shard {
namespace {

class VectorsOnDiskTest : public ShardFixture {
 protected:
  static constexpr uint32_t kDimension = 256;
  static constexpr uint64_t kCount = 2500;  // Exceeds the index's vector cache.
  static constexpr uint64_t kFloatBytes = kCount * kDimension * sizeof(float);

  VectorsOnDiskTest() {
    config().on_disk = true;
    config().dimension = kDimension;
    config().index.set_m(8);
    config().index.set_ef_construct(24);
  }

  VectorConfig& config() { return options_.descriptor.vectors[0]; }
  static PointId IdOf(uint64_t number) {
    return number % 2 == 0 ? PointId(number) : PointId("id-" + std::to_string(number));
  }
  UpsertPoints MakeUpsert(uint64_t first, uint64_t count) {
    UpsertPoints op;
    for (uint64_t number = first; number < first + count; ++number) {
      std::vector<float> values(kDimension);
      // Repeat four random components. Quantized codes are accurate for such simple data, so the
      // index builds its graph from the codes and avoids slow disk reads.
      for (size_t d = 0; d < kDimension; ++d) {
        values[d] = d < 4 ? static_cast<float>(random_.Uniform()) : values[d - 4];
      }
      op.points.push_back({IdOf(number), {{"", std::move(values)}}, ""});
    }
    return op;
  }
  static DeletePoints MakeDelete(uint64_t first, uint64_t count) {
    DeletePoints op;
    for (uint64_t number = first; number < first + count; ++number) op.ids.push_back(IdOf(number));
    return op;
  }
  void StartFilled() {
    Start();
    ASSERT_TRUE(Write(MakeUpsert(0, kCount)).ok());
    IndexAllVectors();
  }
  void Close() {
    ASSERT_EQ(shard_->Close(), OkStatus());
    Kill();
  }
  void Compact() {
    std::atomic<bool> cancelled = false;
    Compaction compaction(shard_.get(), &cancelled);
    ASSERT_EQ(compaction.Run(), OkStatus());
    ASSERT_EQ(compaction.Commit(), OkStatus());
  }
  // Calls `write` until the field has been indexed again with the other setting of on_disk.
  void ToggleOnDisk(const std::function<void(uint64_t step)>& write) {
    std::vector<VectorConfig> desired = shard_->applied().descriptor->vectors;
    desired[0].on_disk = !desired[0].on_disk;
    shard_->Declare({.vectors = desired});
    for (uint64_t step = 0; shard_->applied().descriptor->vectors != desired; ++step) {
      shard_->Tick();
      shard_->DoIndexWork(256);
      if (step < 20) write(step);
    }
  }

  // Restarts with a store that has every write, and with the last checkpoint.
  void CrashWithFlushedStore() {
    MakeDurable();
    LosePower();
    ASSERT_EQ(TryStart(), OkStatus());
    ASSERT_EQ(shard_->AppliedIndex(), last());
  }

  static uint64_t BytesIn(const std::string& dir) {
    uint64_t bytes = 0;
    for (const auto& file : FilesIn(dir)) bytes += std::filesystem::file_size(file);
    return bytes;
  }

  Random random_{3};
};

class VectorsInMemoryTest : public VectorsOnDiskTest {
 protected:
  VectorsInMemoryTest() { config().on_disk = false; }
};

TEST_F(VectorsInMemoryTest, AreStoredOnceAndCachedAgainAfterARestart) {
  StartFilled();
  Close();
  EXPECT_LT(BytesIn(options_.dir), kFloatBytes * 16 / 10);
  Start();
  EXPECT_EQ(shard_->Stats().unindexed_vector_count, 0u);
  EXPECT_FALSE(shard_->usage().has_vectors_in_memory);
  ExpectEqualToModel();
  const uint64_t index_bytes = shard_->Stats().index_bytes;
  while (shard_->DoIndexWork(64)) {
  }
  EXPECT_TRUE(shard_->usage().has_vectors_in_memory);
  EXPECT_EQ(shard_->Stats().index_bytes, index_bytes);
  ExpectEqualToModel();
}

// The checkpoint refers to vectors that have since been replaced or deleted in the store.
TEST_F(VectorsOnDiskTest, RecoverWhenTheStoreIsAheadOfTheCheckpoint) {
  for (const bool on_disk : {false, true}) {
    config().on_disk = on_disk;
    Kill();
    log_.clear();
    std::filesystem::remove_all(options_.dir);
    Start();
    const UpsertPoints original = MakeUpsert(0, kCount);
    ASSERT_TRUE(Write(original).ok());
    shard_->DoIndexWork(kCount / 2);
    Restart();
    ASSERT_TRUE(Write(MakeUpsert(kCount / 2 - 200, 400)).ok());
    ASSERT_TRUE(Write(MakeDelete(kCount - 200, 200)).ok());
    ASSERT_TRUE(Write(MakeDelete(0, 100)).ok());
    ASSERT_TRUE(Upsert({original.points.begin(), original.points.begin() + 50}).ok());
    CrashWithFlushedStore();
    ExpectEqualToModel();
    IndexAllVectors();
    ExpectEqualToModel();
  }
}

TEST_F(VectorsInMemoryTest, WritesThatKeepTheVectorsKeepTheGraphEvenAfterACrash) {
  Start();
  const UpsertPoints original = MakeUpsert(0, kCount);
  ASSERT_TRUE(Write(original).ok());
  IndexAllVectors();
  Restart();
  ASSERT_TRUE(Write(SetPayload{MakeDelete(0, kCount).ids, R"({"a":1})"}).ok());
  ASSERT_TRUE(Upsert({original.points.begin(), original.points.begin() + 500}).ok());
  EXPECT_EQ(shard_->Stats().unindexed_vector_count, 0u);
  CrashWithFlushedStore();
  EXPECT_EQ(shard_->Stats().unindexed_vector_count, 0u);
  ExpectEqualToModel();
}

// Loading already removes the deleted vectors. The old checkpoint must not be taken for a current
// one.
TEST_F(VectorsInMemoryTest, CheckpointAfterRecoveryReflectsDeletes) {
  StartFilled();
  Restart();
  ASSERT_TRUE(Write(MakeDelete(0, 100)).ok());
  CrashWithFlushedStore();
  Close();
  Start();
  EXPECT_LT(shard_->Stats().unindexed_vector_count, 100u);
  ExpectEqualToModel();
}

TEST_F(VectorsInMemoryTest, IndexWithoutCodesIsRebuiltIfMostVectorsChangedAfterTheCheckpoint) {
  config().quantization = Quantization::kNone;
  StartFilled();
  Restart();
  ASSERT_TRUE(Write(MakeUpsert(0, kCount * 2 / 3)).ok());
  CrashWithFlushedStore();
  EXPECT_EQ(shard_->Stats().unindexed_vector_count, kCount);
  ExpectEqualToModel();
}

TEST_F(VectorsInMemoryTest, NarrowDatatypesSaveMemoryAndDisk) {
  config().quantization = Quantization::kNone;
  for (const auto& [datatype, bytes] : {std::pair(Datatype::kFloat16, kFloatBytes / 2),
                                        std::pair(Datatype::kUint8, kFloatBytes / 4)}) {
    config().datatype = datatype;
    log_.clear();
    std::filesystem::remove_all(options_.dir);
    Start();
    UpsertPoints op = MakeUpsert(0, kCount);
    for (Point& point : op.points) {
      for (float& value : point.vectors[0].values) value *= 255;
      RoundToDatatype(datatype, point.vectors[0].values);
    }
    ASSERT_TRUE(Write(op).ok());
    Close();
    EXPECT_LT(BytesIn(StateDir() + "/store"), bytes + kFloatBytes / 6);
    Start();
    EXPECT_LT(shard_->Stats().index_bytes, bytes + kFloatBytes / 5);
    ExpectEqualToModel();
    Kill();
  }
}

TEST_F(VectorsOnDiskTest, AreStoredOnceAndNotWrittenAtStartup) {
  StartFilled();
  Close();
  EXPECT_LT(BytesIn(options_.dir), kFloatBytes * 3 / 2);
  {
    // The limit is too small for a copy of the vectors, but large enough for the files that RocksDB
    // writes when it opens.
    const testing::ScopedFileSizeLimit limit(kFloatBytes / 16);
    Start();
    EXPECT_EQ(shard_->Stats().unindexed_vector_count, 0u);
    ExpectEqualToModel();
    Close();
  }
  EXPECT_LT(BytesIn(options_.dir), kFloatBytes * 3 / 2);
}

TEST_F(VectorsOnDiskTest, SurviveRestartWithAndWithoutCheckpoint) {
  StartFilled();
  ASSERT_TRUE(Write(MakeUpsert(100, 50)).ok());
  ASSERT_TRUE(Write(MakeDelete(120, 60)).ok());
  ExpectEqualToModel();
  Kill();
  Start();
  ExpectEqualToModel();
  IndexAllVectors();
  MakeDurable();
  ASSERT_TRUE(Write(MakeUpsert(190, 20)).ok());
  LosePower();
  Start();
  ExpectEqualToModel();
  Close();
  std::filesystem::remove_all(StateDir() + "/index");
  Start();
  ExpectEqualToModel();
}

TEST_F(VectorsOnDiskTest, SnapshotContainsGraphAndOneCopyOfVectors) {
  StartFilled();
  ASSERT_TRUE(Write(MakeDelete(0, 100)).ok());
  const std::string snapshot = dir_.Join("snapshot");
  ASSERT_TRUE(shard_->SaveSnapshot(snapshot).ok());
  EXPECT_LT(BytesIn(snapshot), kFloatBytes * 3 / 2);
  ShardOptions options = options_;
  options.dir = dir_.Join("follower");
  const std::shared_ptr<Shard> follower = Shard::Open(options, Environment()).value();
  ASSERT_EQ(follower->RestoreSnapshot(snapshot), OkStatus());
  EXPECT_EQ(follower->Stats().unindexed_vector_count, 0u);
  ExpectEqualToModel(*follower);
}

TEST_F(VectorsOnDiskTest, OnDiskSettingCanBeToggledDuringWrites) {
  StartFilled();
  for (const bool on_disk : {false, true}) {
    ToggleOnDisk([&](uint64_t step) { ASSERT_TRUE(Write(MakeUpsert(step * 100, 5)).ok()); });
    ExpectEqualToModel();
    Close();
    Start();
    while (shard_->DoIndexWork(64)) {
    }
    EXPECT_EQ(shard_->usage().has_vectors_in_memory, !on_disk);
    ExpectEqualToModel();
  }
}

TEST_F(VectorsOnDiskTest, CompactionErasesAReplacedVector) {
  StartFilled();
  const UpsertPoints secret = MakeUpsert(7, 1);
  const std::string_view bytes(
      reinterpret_cast<const char*>(secret.points[0].vectors[0].values.data()), 64);
  const auto is_in_a_file = [&] {
    for (const auto& file : FilesIn(options_.dir)) {
      if (ReadWholeFile(file).value().value_or("").contains(bytes)) return true;
    }
    return false;
  };
  ASSERT_TRUE(Write(secret).ok());
  MakeDurable();
  ASSERT_TRUE(is_in_a_file());
  ASSERT_TRUE(Write(MakeUpsert(7, 1)).ok());
  Compact();
  EXPECT_FALSE(is_in_a_file());
  ExpectEqualToModel();
}

// The query is the zero vector, so a point's score is the length of its vector. Each point has its
// own length, which overwrites preserve. Any other score means that the wrong vector was read.
TEST_F(VectorsOnDiskTest, SearchesScoreExactlyDuringOverwritesAndCompaction) {
  const auto length_of = [](uint64_t number) { return 1 + static_cast<float>(number) / kCount; };
  std::map<PointId, float> lengths;
  for (uint64_t number = 0; number < kCount; ++number) lengths[IdOf(number)] = length_of(number);
  const auto write = [&](uint64_t first, uint64_t count) {
    UpsertPoints op = MakeUpsert(first, count);
    for (Point& point : op.points) {
      std::vector<float>& values = point.vectors[0].values;
      double squares = 0;
      for (const float value : values) squares += double{value} * value;
      const auto scale = static_cast<float>(lengths.at(point.id) / std::sqrt(squares));
      for (float& value : values) value *= scale;
    }
    ASSERT_TRUE(Write(op).ok());
  };
  Start();
  write(0, kCount);
  IndexAllVectors();
  std::atomic<bool> is_done = false;
  std::thread writer([&] {
    for (uint64_t round = 0; round < 6; ++round) {
      write(round % 5 * 500, 500);
      shard_->DoIndexWork(500);
      if (round == 3) Compact();
    }
    is_done = true;
  });
  SearchQuery query{.vector = std::vector<float>(kDimension), .k = kCount};
  query.params.set_exact(true);
  while (!is_done && !HasFailure()) {
    const auto hits = SearchIn(*shard_, query, {});
    EXPECT_EQ(hits.status(), OkStatus());
    if (!hits.ok()) break;
    for (const ScoredRecord& hit : *hits) EXPECT_NEAR(hit.score, lengths.at(hit.record.id), 1e-5);
  }
  writer.join();
}

TEST_F(VectorsOnDiskTest, SearchDetectsACorruptVector) {
  StartFilled();
  Close();
  for (const auto& path : FilesIn(StateDir() + "/store")) {
    if (path.extension() != ".blob") continue;
    std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(static_cast<std::streamoff>(std::filesystem::file_size(path) / 3));
    file << std::string(100, 'x');
  }
  Start();
  SearchQuery query{.vector = std::vector<float>(kDimension), .k = kCount};
  query.params.set_exact(true);
  EXPECT_EQ(ReasonOf(SearchIn(*shard_, query, {}).status()), Reason::kCorruption);
  EXPECT_EQ(ReasonOf(shard_->CorruptionStatus()), Reason::kCorruption);
}

class MultivectorStorageTest : public VectorsInMemoryTest,
                               public ::testing::WithParamInterface<bool> {
 protected:
  static constexpr uint64_t kPointCount = 60;
  static constexpr uint32_t kRows = 32;
  static constexpr uint64_t kHalfBytes = kPointCount * kRows * kDimension * 2;

  MultivectorStorageTest() {
    config().kind = VectorKind::kMulti;
    config().metric = Metric::kDot;
    config().datatype = Datatype::kFloat16;
    config().on_disk = GetParam();
  }

  // The first component of a point's best row is its number plus 0.5. All else is random.
  void WritePoints(uint64_t first, uint64_t count) {
    UpsertPoints op;
    for (uint64_t number = first; number < first + count; ++number) {
      NamedVector vector{"", std::vector<float>(size_t{kRows} * kDimension)};
      vector.vector_count = kRows;
      for (float& value : vector.values) value = -static_cast<float>(random_.Uniform());
      vector.values[random_.Below(kRows) * kDimension] = static_cast<float>(number) + 0.5f;
      RoundToDatatype(Datatype::kFloat16, vector.values);
      op.points.push_back({IdOf(number), {std::move(vector)}, ""});
    }
    ASSERT_TRUE(Write(op).ok());
  }
  // Expects the points below `count`, with their exact scores.
  void ExpectScores(uint64_t count) const {
    SearchQuery query{.vector = std::vector<float>(kDimension), .k = kPointCount};
    query.vector[0] = 1;
    const auto hits = SearchIn(*shard_, query, {});
    ASSERT_EQ(hits.status(), OkStatus());
    ASSERT_EQ(hits->size(), count);
    for (const ScoredRecord& hit : *hits) {
      EXPECT_EQ(hit.record.id, IdOf(--count));
      EXPECT_EQ(hit.score, static_cast<float>(count) + 0.5f);
    }
  }
  void ExpectMemoryUse(bool on_disk) const {
    ExpectScores(kPointCount);  // A search fills the cache.
    EXPECT_EQ(shard_->usage().has_vectors_in_memory, !on_disk);
    EXPECT_LT(shard_->Stats().index_bytes, kHalfBytes / 10);
  }
};

TEST_P(MultivectorStorageTest, IsStoredOnceAndRecoversFromAnOlderCheckpoint) {
  Start();
  WritePoints(0, kPointCount);
  ExpectMemoryUse(GetParam());
  Close();
  EXPECT_LT(BytesIn(options_.dir), kHalfBytes * 13 / 10);
  Start();
  ExpectMemoryUse(GetParam());
  WritePoints(10, 20);
  ASSERT_TRUE(Write(MakeDelete(kPointCount - 5, 5)).ok());
  CrashWithFlushedStore();

  ExpectScores(kPointCount - 5);
}

TEST_P(MultivectorStorageTest, OnDiskSettingCanBeToggled) {
  Start();
  WritePoints(0, kPointCount);
  ToggleOnDisk([&](uint64_t) { WritePoints(0, 1); });
  ExpectMemoryUse(!GetParam());
  Close();
  Start();
  ExpectMemoryUse(!GetParam());
}

TEST_P(MultivectorStorageTest, SearchesSucceedDuringOverwrites) {
  Start();
  WritePoints(0, kPointCount);
  std::atomic<bool> is_done = false;
  std::thread writer([&] {
    for (uint64_t round = 0; round < 30; ++round) WritePoints(round % 6 * 10, 10);
    is_done = true;
  });
  while (!is_done && !HasFailure()) ExpectScores(kPointCount);
  writer.join();
}

INSTANTIATE_TEST_SUITE_P(OnDisk, MultivectorStorageTest, ::testing::Bool());

TEST_F(VectorsOnDiskTest, RemainSearchableAndDeletableOnAFullDisk) {
  StartFilled();
  const testing::ScopedFileSizeLimit full(1 << 16);
  ASSERT_TRUE(Write(MakeDelete(3, 1)).ok());
  ASSERT_TRUE(Write(MakeUpsert(50, 400)).ok());
  ExpectEqualToModel();
}

}  // namespace
}  // namespace vectron::shard
