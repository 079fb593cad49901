#include <gtest/gtest.h>

#include <filesystem>

#include "base/testing/file_size_limit.h"
#include "base/testing/temp_dir.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::ClusteredVectors;
using testing::LinkAll;
using testing::SearchOrDie;
using testing::TempFile;
using testing::Vectors;
using vectron::testing::ScopedFileSizeLimit;

constexpr uint32_t kDiskDimension = 256;  // 1 KiB per vector.

class VectorsOnDisk : public ::testing::Test {
 protected:
  IndexOptions OnDisk(Quantization quantization = Quantization::kSq8) const {
    return {.dimension = kDiskDimension,
            .quantization = quantization,
            .m = 8,
            .ef_construction = 20,
            .vectors_dir = dir_.path()};
  }
  static IndexOptions InMemory(IndexOptions options) {
    options.vectors_dir.clear();
    return options;
  }

  const vectron::testing::TempDir dir_;
};

void ExpectAlike(const VectorIndex& a, const VectorIndex& b) {
  for (const auto& query : ClusteredVectors(20, kDiskDimension, 3)) {
    for (const bool exact : {false, true}) {
      EXPECT_EQ(SearchOrDie(a, query, {.exact = exact}), SearchOrDie(b, query, {.exact = exact}));
    }
  }
  a.ForEachLive(
      [&](Slot slot, uint64_t) { EXPECT_EQ(*a.GetVector(slot), *b.GetVector(slot)) << slot; });
}

TEST_F(VectorsOnDisk, ResultsMatchInMemoryIndex) {
  const Vectors vectors = ClusteredVectors(1500, kDiskDimension, 1);
  for (const Quantization quantization : {Quantization::kSq8, Quantization::kNone}) {
    const auto on_disk = testing::MakeIndex(OnDisk(quantization));
    const auto in_memory = testing::MakeIndex(InMemory(OnDisk(quantization)));
    for (VectorIndex* index : {on_disk.get(), in_memory.get()}) {
      std::vector<Slot> slots = testing::PutAll(*index, vectors);
      LinkAll(*index);
      for (size_t i = 0; i < 200; ++i) index->Delete(slots[i]);
      testing::ConsolidateAll(*index);
      testing::PutAll(*index, ClusteredVectors(100, kDiskDimension, 2));
      LinkAll(*index);
    }
    ExpectAlike(*on_disk, *in_memory);
    const IndexStats stats = on_disk->Stats();
    const uint64_t bytes = vectors.size() * kDiskDimension * sizeof(float);
    EXPECT_GE(stats.mapped_bytes, bytes);
    EXPECT_LE(stats.mapped_bytes, 2 * bytes);
    EXPECT_EQ(stats.cold_bytes, 0u);
    EXPECT_EQ(in_memory->Stats().mapped_bytes, 0u);
    EXPECT_LE(stats.memory_bytes + bytes, in_memory->Stats().memory_bytes);
  }
}

// Destructors do not run after a crash, so the files must be unnamed.
TEST_F(VectorsOnDisk, LeavesNoFilesInDirectory) {
  const auto index = testing::MakeIndex(OnDisk());
  testing::PutAll(*index, ClusteredVectors(100, kDiskDimension, 1));
  EXPECT_GT(index->Stats().mapped_bytes, 0u);
  EXPECT_TRUE(std::filesystem::is_empty(dir_.path()));
}

// The vectors exceed one 16 MB slab.
TEST_F(VectorsOnDisk, CheckpointLoadsInEitherStorageMode) {
  constexpr size_t kCount = 20'000;
  const auto vector_of = [](size_t i) {
    std::vector<float> vector(kDiskDimension, static_cast<float>(i % 100));
    vector[i % kDiskDimension] = static_cast<float>(i) / 8;
    return vector;
  };
  for (const bool was_on_disk : {false, true}) {
    const IndexOptions options = was_on_disk ? OnDisk() : InMemory(OnDisk());
    const auto index = testing::CreateOrDie(options);
    for (size_t i = 0; i < kCount; ++i) ASSERT_TRUE(index->Put(vector_of(i), i).ok());
    const TempFile file;
    ASSERT_TRUE(index->WriteCheckpoint(*index->TakeSnapshot(), file.path(), 0).ok());
    const auto loaded = VectorIndex::Load(was_on_disk ? InMemory(options) : OnDisk(), file.path());
    ASSERT_TRUE(loaded.ok()) << loaded.status();
    EXPECT_EQ((*loaded)->Stats().mapped_bytes == 0, was_on_disk);
    for (size_t i = 0; i < kCount; ++i) {
      ASSERT_EQ(*(*loaded)->GetVector(static_cast<Slot>(i)), vector_of(i)) << i;
    }
  }
}

TEST_F(VectorsOnDisk, FullDiskRejectsPutsAndKeepsExistingVectors) {
  const auto index = testing::CreateOrDie(OnDisk());
  const Vectors vectors = ClusteredVectors(5000, kDiskDimension, 1);
  size_t count = 0;
  {
    const ScopedFileSizeLimit full(2 << 20);
    Status status;
    while (status.ok() && count < vectors.size()) {
      status = index->Put(vectors[count], count).status();
      count += status.ok();
    }
    EXPECT_EQ(ReasonOf(status), Reason::kDiskFull) << status;
    EXPECT_EQ(ReasonOf(index->ReserveDiskSpace(1)), Reason::kDiskFull);
    EXPECT_GT(count, 1000u);
    EXPECT_EQ(index->Stats().live_count, count);
    EXPECT_EQ(SearchOrDie(*index, vectors[count - 1], {})[0].label, count - 1);
  }
  EXPECT_TRUE(index->ReserveDiskSpace(vectors.size() - count).ok());
  const ScopedFileSizeLimit full(1 << 16);
  for (; count < vectors.size(); ++count) {
    ASSERT_TRUE(index->Put(vectors[count], count).ok()) << count;
  }
  EXPECT_EQ(SearchOrDie(*index, vectors.back(), {})[0].label, count - 1);
}

TEST_F(VectorsOnDisk, ErrorNamesMissingDirectory) {
  IndexOptions options = OnDisk();
  options.vectors_dir = dir_.Join("missing");
  const Status status =
      testing::CreateOrDie(options)->Put(std::vector<float>(kDiskDimension, 1), 0).status();
  EXPECT_EQ(ReasonOf(status), Reason::kInternal);
  EXPECT_NE(status.message().find(options.vectors_dir), std::string::npos) << status;
}

}  // namespace
}  // namespace vectron::index
