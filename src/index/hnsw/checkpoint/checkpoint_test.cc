#include "index/hnsw/checkpoint/checkpoint.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <map>

#include "base/random.h"
#include "base/runtime.h"
#include "index/hnsw/checkpoint/checkpoint_format.h"
#include "index/testing/fake_vector_source.h"
#include "index/testing/fixtures.h"

namespace vectron::index {
namespace {

using testing::ByteVectors;
using testing::ClusteredVectors;
using testing::ConsolidateAll;
using ::testing::HasSubstr;
using testing::IndexAll;
using testing::MakeIndex;
using testing::PutAll;
using testing::ReadFile;
using testing::RecallAt10;
using testing::TempFile;
using testing::Vectors;
using testing::WriteFile;

HnswOptions OptionsOf(uint32_t dimension, Metric metric = Metric::kL2,
                      Quantization quantization = Quantization::kSq8) {
  HnswOptions options{.runtime = &SystemRuntime()};
  options.dimension = dimension;
  options.metric = metric;
  options.quantization = quantization;
  return options;
}

void Write(Hnsw& index, const std::string& path) {
  const auto snapshot = index.TakeSnapshot();
  ASSERT_TRUE(index.WriteCheckpoint(*snapshot, path, 0).ok());
}

using Content = std::map<Slot, std::pair<uint64_t, std::vector<float>>>;

Content ContentOf(const Hnsw& index) {
  Content content;
  index.ForEachLive(
      [&](Slot slot, uint64_t label) { content[slot] = {label, index.GetVector(slot).value()}; });
  return content;
}

StatusOr<std::unique_ptr<Hnsw>> Load(const HnswOptions& options, const std::string& path,
                                     const Content& content) {
  return testing::LoadWithVectors(options, path,
                                  [&](Slot slot, uint64_t) { return content.at(slot).second; });
}

// Returns an index with a mix of indexed, deleted, free and unindexed slots (vector positions). If
// `bytes` is set, all vector components are integers that fit in a byte.
std::unique_ptr<Hnsw> MixedIndex(const HnswOptions& options, bool bytes) {
  auto index = MakeIndex(options);
  const auto make = [&](size_t count, uint64_t seed) {
    return bytes ? ByteVectors(count, options.dimension, seed)
                 : ClusteredVectors(count, options.dimension, seed);
  };
  auto slots = PutAll(*index, make(1500, 1));
  IndexAll(*index);
  for (size_t i = 0; i < 300; ++i) index->Delete(slots[i * 3]);
  ConsolidateAll(*index);
  EXPECT_EQ(index->Stats().deleted_count, 0u);
  PutAll(*index, make(120, 2));
  index->IndexPending(70);
  for (size_t i = 0; i < 30; ++i) index->Delete(slots[i * 3 + 1]);
  return index;
}

TEST(Checkpoint, RoundTripPreservesContents) {
  for (const Metric metric : kMetrics) {
    for (const Quantization quantization : {Quantization::kSq8, Quantization::kNone}) {
      for (const bool bytes : {false, true}) {
        const HnswOptions options = OptionsOf(20, metric, quantization);
        const auto index = MixedIndex(options, bytes);
        const TempFile file;
        Write(*index, file.path());
        const auto loaded = testing::LoadCopyOf(*index, file.path());
        ASSERT_TRUE(loaded.ok()) << loaded.status();
        EXPECT_EQ(ContentOf(**loaded), ContentOf(*index));
        const SlotStats before = index->Stats();
        const SlotStats after = (*loaded)->Stats();
        EXPECT_EQ(after.live_count, before.live_count);
        EXPECT_EQ(after.deleted_count, before.deleted_count);
        EXPECT_EQ(after.unindexed_vector_count, before.unindexed_vector_count);
        EXPECT_EQ(after.slot_count, before.slot_count);
        const Vectors queries = bytes ? ByteVectors(50, 20, 3) : ClusteredVectors(50, 20, 3);
        EXPECT_NEAR(RecallAt10(**loaded, queries, 64), RecallAt10(*index, queries, 64), 0.01);

        // The loaded index supports graph insertion, deletion and slot reuse.
        IndexAll(**loaded);
        EXPECT_EQ((*loaded)->Stats().unindexed_vector_count, 0u);
        const auto slot = (*loaded)->Put(queries[0], 5);
        ASSERT_TRUE(slot.ok());
        EXPECT_LT(*slot, before.slot_count);
        IndexAll(**loaded);
        (*loaded)->Delete(*slot);
        EXPECT_GE(RecallAt10(**loaded, queries, 200), 0.97);
      }
    }
  }
}

// Flags, labels, fingerprints, quantizer parameters and links all survive a round trip. The first
// file may differ from the later ones, because it can contain links that the reader drops.
TEST(Checkpoint, RewritingLoadedIndexGivesIdenticalFile) {
  for (const Metric metric : kMetrics) {
    for (const bool bytes : {false, true}) {
      const HnswOptions options = OptionsOf(20, metric);
      const TempFile files[3];
      const auto index = MixedIndex(options, bytes);
      Write(*index, files[0].path());
      for (size_t i = 0; i + 1 < 3; ++i) {
        const auto loaded = testing::LoadCopyOf(*index, files[i].path());
        ASSERT_TRUE(loaded.ok()) << loaded.status();
        Write(**loaded, files[i + 1].path());
      }
      EXPECT_EQ(ReadFile(files[1].path()).size(), ReadFile(files[0].path()).size());
      EXPECT_TRUE(ReadFile(files[2].path()) == ReadFile(files[1].path()));
    }
  }
}

TEST(Checkpoint, ContainsStateAsOfSnapshot) {
  const HnswOptions options = OptionsOf(16);
  const auto index = MixedIndex(options, false);
  const auto snapshot = index->TakeSnapshot();
  const auto expected = ContentOf(*index);
  // Replace all vectors several times after the snapshot.
  std::vector<Slot> slots;
  for (const auto& [slot, content] : expected) slots.push_back(slot);
  for (uint64_t round = 0; round < 3; ++round) {
    for (const Slot slot : slots) index->Delete(slot);
    slots = PutAll(*index, ClusteredVectors(500, 16, 10 + round));
    IndexAll(*index);
    ConsolidateAll(*index);
  }
  const TempFile file;
  ASSERT_TRUE(index->WriteCheckpoint(*snapshot, file.path(), 0).ok());
  const auto loaded = Load(options, file.path(), expected);
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_EQ(ContentOf(**loaded), expected);
  IndexAll(**loaded);
  EXPECT_GE(RecallAt10(**loaded, ClusteredVectors(50, 16, 3), 200), 0.97);
}

// As after a crash, many vectors have changed since the checkpoint: whole clusters, and scattered
// vectors. Their nodes must still guide searches and insertions, even without codes.
TEST(Checkpoint, RecallSurvivesVectorsThatCannotBeRestored) {
  for (const Metric metric : {Metric::kL2, Metric::kCosine, Metric::kDot}) {
    HnswOptions options = OptionsOf(24, metric, Quantization::kNone);
    options.m = 8;
    options.ef_construction = 64;
    const auto index = MakeIndex(options);
    const Vectors vectors = ClusteredVectors(6000, 24, 1);
    const Vectors old_vectors(vectors.begin(), vectors.begin() + 4000);
    PutAll(*index, old_vectors);
    IndexAll(*index);
    const TempFile file;
    Write(*index, file.path());

    options = index->options();
    options.vector_source = std::make_shared<testing::FakeVectorSource>();
    const auto loaded = Hnsw::Load(options, file.path()).value();
    std::vector<Slot> changed;
    for (Slot slot = 0; slot < old_vectors.size(); ++slot) {
      const bool has_changed = slot % 4 == 0 || old_vectors[slot][0] > old_vectors[1][0];
      if (has_changed) changed.push_back(slot);
      loaded->RestoreVector(slot, vectors[has_changed ? slot + 1 : slot]);
    }
    ASSERT_EQ(loaded->FinishLoad(), changed);
    const Vectors queries(vectors.end() - 200, vectors.end());
    for (Hnsw* each : {index.get(), loaded.get()}) {
      for (const Slot slot : changed) each->Delete(slot);
    }
    EXPECT_GE(RecallAt10(*loaded, queries, 32), RecallAt10(*index, queries, 32) - 0.02);
    for (Hnsw* each : {index.get(), loaded.get()}) {
      PutAll(*each, Vectors(vectors.begin() + 4000, vectors.end() - 200));
      IndexAll(*each);
      ConsolidateAll(*each);
    }
    EXPECT_GE(RecallAt10(*loaded, queries, 32), RecallAt10(*index, queries, 32) - 0.02);
    EXPECT_EQ(testing::CountUnreachable(*loaded), 0u);
  }
}

TEST(Checkpoint, FreesSlotsAfterSnapshotIsReleased) {
  const auto index = MakeIndex(OptionsOf(8));
  const auto slots = PutAll(*index, ClusteredVectors(100, 8, 1));
  IndexAll(*index);
  auto snapshot = index->TakeSnapshot();
  for (const Slot slot : slots) index->Delete(slot);
  ConsolidateAll(*index);
  EXPECT_EQ(index->Stats().deleted_count, 100u);
  snapshot.reset();
  ConsolidateAll(*index);
  EXPECT_EQ(index->Stats().deleted_count, 0u);
}

// A long-running checkpoint does not pin vectors that were added and deleted after its snapshot.
TEST(Checkpoint, SnapshotPinsOnlyItsOwnSlots) {
  constexpr size_t kCount = 500;
  const HnswOptions options = OptionsOf(8);
  const auto index = MakeIndex(options);
  std::vector<Slot> slots = PutAll(*index, ClusteredVectors(kCount, 8, 1));
  IndexAll(*index);
  const auto expected = ContentOf(*index);
  auto snapshot = index->TakeSnapshot();
  for (uint64_t round = 0; round < 8; ++round) {
    const Vectors others = ClusteredVectors(kCount, 8, 2 + round);
    for (size_t i = 0; i < kCount; ++i) {
      testing::Replace(*index, &slots[i], others[i], i);
    }
    IndexAll(*index);
    ConsolidateAll(*index);
  }
  // Allow kCount slots for the snapshot, kCount for the live vectors, and 2 * kCount for deleted or
  // unindexed vectors.
  EXPECT_LE(index->Stats().slot_count, 4 * kCount);
  const TempFile file;
  ASSERT_TRUE(index->WriteCheckpoint(*snapshot, file.path(), 0).ok());
  const auto loaded = Load(options, file.path(), expected);
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_EQ(ContentOf(**loaded), expected);
  // A second snapshot still pins its slots after the first is released.
  const auto saved_content = ContentOf(*index);
  auto second = index->TakeSnapshot();
  snapshot.reset();
  for (const Slot slot : slots) index->Delete(slot);
  ConsolidateAll(*index);
  EXPECT_EQ(index->Stats().deleted_count, kCount);
  ASSERT_TRUE(index->WriteCheckpoint(*second, file.path(), 0).ok());
  const auto reloaded = Load(options, file.path(), saved_content);
  ASSERT_TRUE(reloaded.ok()) << reloaded.status();
  EXPECT_EQ(ContentOf(**reloaded), saved_content);
  second.reset();
  ConsolidateAll(*index);
  EXPECT_EQ(index->Stats().deleted_count, 0u);
}

TEST(Checkpoint, HandlesEmptyIndex) {
  const HnswOptions options = OptionsOf(8);
  const TempFile file;
  Write(*MakeIndex(options), file.path());
  const auto loaded = Load(options, file.path(), {});
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_EQ((*loaded)->Stats().live_count, 0u);
  PutAll(**loaded, ClusteredVectors(100, 8, 1));
  IndexAll(**loaded);
  EXPECT_GE(RecallAt10(**loaded, ClusteredVectors(20, 8, 2), 100), 0.99);
}

TEST(Checkpoint, HandlesIndexWithoutGraph) {
  const HnswOptions options = OptionsOf(8);
  const auto index = MakeIndex(options);
  PutAll(*index, ClusteredVectors(100, 8, 1));
  const TempFile file;
  Write(*index, file.path());
  const auto loaded = testing::LoadCopyOf(*index, file.path());
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_EQ(ContentOf(**loaded), ContentOf(*index));
  EXPECT_EQ((*loaded)->Stats().unindexed_vector_count, 100u);
}

TEST(Checkpoint, RespectsRateLimit) {
  const auto index = MakeIndex(OptionsOf(64));
  PutAll(*index, ClusteredVectors(2000, 64, 1));
  const TempFile file;
  const auto snapshot = index->TakeSnapshot();
  const TimePoint start = SystemRuntime().Now();
  ASSERT_TRUE(index->WriteCheckpoint(*snapshot, file.path(), 250'000).ok());
  EXPECT_GE(SystemRuntime().Now() - start, std::chrono::milliseconds(100));
}

TEST(Checkpoint, IoErrorMessageContainsPath) {
  const auto index = MakeIndex(OptionsOf(8));
  const auto snapshot = index->TakeSnapshot();
  const TempFile file;
  const std::string path = file.path() + "/no/such/directory";
  EXPECT_THAT(std::string(index->WriteCheckpoint(*snapshot, path, 0).message()), HasSubstr(path));
  EXPECT_THAT(std::string(Hnsw::Load(OptionsOf(8), path).status().message()), HasSubstr(path));
  EXPECT_EQ(ReasonOf(index->WriteCheckpoint(*snapshot, "/dev/full", 0)), Reason::kDiskFull);
}

TEST(Checkpoint, ErrorMessageMentionsMismatchedOption) {
  HnswOptions options = OptionsOf(8);
  const TempFile file;
  Write(*MixedIndex(options, false), file.path());
  const auto error_of = [&](const HnswOptions& other) {
    const auto loaded = Hnsw::Load(other, file.path());
    EXPECT_EQ(ReasonOf(loaded.status()), Reason::kInvalidArgument);
    return std::string(loaded.status().message());
  };
  EXPECT_THAT(error_of(OptionsOf(9)), HasSubstr("dimension 8"));
  EXPECT_THAT(error_of(OptionsOf(8, Metric::kDot)), HasSubstr("metric"));
  EXPECT_THAT(error_of(OptionsOf(8, Metric::kL2, Quantization::kNone)), HasSubstr("quantization"));
  HnswOptions other = options;
  other.m = 17;
  EXPECT_THAT(error_of(other), HasSubstr("m 16"));
  other = options;
  other.seed = 2;
  EXPECT_THAT(error_of(other), HasSubstr("seed"));
}

class CheckpointCorruption : public ::testing::Test {
 protected:
  CheckpointCorruption() : options_(OptionsOf(6)), index_(MixedIndex(options_, false)) {
    Write(*index_, file_.path());
    content_ = ReadFile(file_.path());
    // Find the offset of each block.
    for (size_t at = sizeof(CheckpointHeader); at < content_.size();) {
      block_offsets_.push_back(at);
      BlockHeader header;
      std::memcpy(&header, content_.data() + at, sizeof(header));
      at += sizeof(header) + header.payload_bytes;
    }
  }

  Reason LoadError(const std::string& content) {
    WriteFile(file_.path(), content);
    return ReasonOf(Hnsw::Load(options_, file_.path()).status());
  }

  // Modifies a block and recomputes its checksums.
  std::string WithModifiedBlock(size_t block,
                                const std::function<void(BlockHeader*, char* payload)>& change) {
    std::string content = content_;
    BlockHeader header;
    char* at = content.data() + block_offsets_[block];
    std::memcpy(&header, at, sizeof(header));
    char* payload = at + sizeof(header);
    const size_t payload_bytes = header.payload_bytes;
    change(&header, payload);
    header.payload_hash = XXH3_64bits(payload, payload_bytes);
    header.header_hash = XXH3_64bits(&header, offsetof(BlockHeader, header_hash));
    std::memcpy(at, &header, sizeof(header));
    return content;
  }

  const HnswOptions options_;
  const std::unique_ptr<Hnsw> index_;
  TempFile file_;
  std::string content_;
  std::vector<size_t> block_offsets_;
};

TEST_F(CheckpointCorruption, IntactFileLoads) { EXPECT_EQ(LoadError(content_), Reason::kNone); }

TEST_F(CheckpointCorruption, AnyTruncationIsDetected) {
  std::vector<size_t> lengths = {0, 1, 8, sizeof(CheckpointHeader) - 1, content_.size() - 1};
  for (const size_t block : block_offsets_) {
    for (const size_t offset :
         {size_t{0}, size_t{1}, sizeof(BlockHeader), sizeof(BlockHeader) + 1}) {
      lengths.push_back(block + offset);
    }
  }
  for (size_t length = 100; length < content_.size(); length += 997) lengths.push_back(length);
  for (const size_t length : lengths) {
    if (length >= content_.size()) continue;
    EXPECT_EQ(LoadError(content_.substr(0, length)), Reason::kCorruption) << length;
  }
  EXPECT_EQ(LoadError(content_ + "x"), Reason::kCorruption);
}

TEST_F(CheckpointCorruption, AnyFlippedBitIsDetected) {
  Random random(1);
  std::vector<size_t> positions;
  for (size_t i = 0; i < sizeof(CheckpointHeader); ++i) positions.push_back(i);
  for (const size_t block : block_offsets_) {
    for (size_t i = 0; i < sizeof(BlockHeader) + 4 && block + i < content_.size(); ++i) {
      positions.push_back(block + i);
    }
  }
  for (int i = 0; i < 200; ++i) positions.push_back(random.Below(content_.size()));
  for (const size_t position : positions) {
    std::string flipped = content_;
    flipped[position] = static_cast<char>(flipped[position] ^ (1 << random.Below(8)));
    EXPECT_EQ(LoadError(flipped), Reason::kCorruption) << position;
  }
}

TEST_F(CheckpointCorruption, MissingOrRepeatedBlockIsDetected) {
  for (size_t i = 0; i < block_offsets_.size(); ++i) {
    const size_t begin = block_offsets_[i];
    const size_t end = i + 1 < block_offsets_.size() ? block_offsets_[i + 1] : content_.size();
    EXPECT_EQ(LoadError(content_.substr(0, begin) + content_.substr(end)), Reason::kCorruption)
        << i;
    EXPECT_EQ(LoadError(content_.substr(0, end) + content_.substr(begin)), Reason::kCorruption)
        << i;
  }
}

TEST_F(CheckpointCorruption, OtherVersionIsIncompatibleFormat) {
  std::string other = content_;
  CheckpointHeader header;
  std::memcpy(&header, other.data(), sizeof(header));
  header.version = kCheckpointVersion + 1;
  header.hash = XXH3_64bits(&header, offsetof(CheckpointHeader, hash));
  std::memcpy(other.data(), &header, sizeof(header));
  EXPECT_EQ(LoadError(other), Reason::kIncompatibleFormat);
}

// With valid checksums, only the reader's own validation can detect the corruption.
TEST_F(CheckpointCorruption, RejectsInvalidContentWithValidChecksums) {
  const auto expect_rejected = [&](size_t block,
                                   const std::function<void(BlockHeader*, char*)>& change) {
    EXPECT_EQ(LoadError(WithModifiedBlock(block, change)), Reason::kCorruption) << block;
  };
  constexpr size_t kQuantizer = 0;
  constexpr size_t kVectors = 1;
  constexpr size_t kLinks = 2;
  for (size_t block = 0; block < block_offsets_.size(); ++block) {
    expect_rejected(block, [](BlockHeader* header, char*) { header->type = BlockType{77}; });
    expect_rejected(block,
                    [](BlockHeader* header, char*) { header->payload_bytes = ~uint64_t{0}; });
  }
  expect_rejected(kQuantizer, [](BlockHeader*, char* payload) {
    const float nan = std::numeric_limits<float>::quiet_NaN();
    std::memcpy(payload + sizeof(QuantizerHeader), &nan, sizeof(nan));
  });
  for (const uint64_t count : {uint64_t{0}, uint64_t{1} << 40, ~uint64_t{0}}) {
    for (const size_t block : {kVectors, kLinks}) {
      expect_rejected(block, [&](BlockHeader* header, char*) { header->slot_count = count; });
    }
  }
  expect_rejected(kVectors, [](BlockHeader* header, char*) { header->first_slot = 1; });
  // Set the SlotFlags of slot 1 to values that are invalid or contradict the rest of the file.
  for (const int flags : {2, 3 + 4 + 8, 1, 4, 0}) {
    expect_rejected(kVectors,
                    [&](BlockHeader*, char* payload) { payload[1] = static_cast<char>(flags); });
  }
}

TEST_F(CheckpointCorruption, FileOfVersionOneGetsItsCodesFromTheVectors) {
  const size_t code_bytes = options_.dimension;
  const size_t begin = block_offsets_[1];
  BlockHeader header;
  std::memcpy(&header, content_.data() + begin, sizeof(header));
  const std::string payload = content_.substr(begin + sizeof(header), header.payload_bytes);
  const size_t occupied = (payload.size() - header.slot_count) / (16 + code_bytes);
  std::string stripped = payload.substr(0, header.slot_count + occupied * 8);
  for (size_t at = stripped.size(); at < payload.size(); at += 8 + code_bytes)
    stripped += payload.substr(at, 8);
  header.type = BlockType::kFingerprints;
  header.payload_bytes = stripped.size();
  header.payload_hash = XXH3_64bits(stripped.data(), stripped.size());
  header.header_hash = XXH3_64bits(&header, offsetof(BlockHeader, header_hash));
  WriteFile(file_.path(), content_.substr(0, begin) +
                              std::string(reinterpret_cast<char*>(&header), sizeof(header)) +
                              stripped + content_.substr(block_offsets_[2]));

  const auto loaded = testing::LoadCopyOf(*index_, file_.path()).value();
  EXPECT_EQ(ContentOf(*loaded), ContentOf(*index_));
  EXPECT_EQ(loaded->Stats().unindexed_vector_count, index_->Stats().unindexed_vector_count);
  EXPECT_GE(RecallAt10(*loaded, ClusteredVectors(50, 6, 3), 64), 0.97);
  Write(*loaded, file_.path());
  EXPECT_EQ(ReadFile(file_.path()).size(), content_.size());
}

// If a neighbor list shrinks while the checkpoint writer copies it, the file can contain stale
// links after the kNoSlot that ends the list.
TEST_F(CheckpointCorruption, LinksAfterTheEndOfAListAreDropped) {
  const std::string modified = WithModifiedBlock(2, [](BlockHeader* header, char* payload) {
    for (size_t at = 0; at + sizeof(Slot) <= header->payload_bytes; at += sizeof(Slot)) {
      Slot link = kNoSlot;
      std::memcpy(&link, payload + at, sizeof(link));
      if (link != kNoSlot || at % (3 * sizeof(Slot)) == 0) continue;
      link = 0x3fffffff;
      std::memcpy(payload + at, &link, sizeof(link));
    }
  });
  WriteFile(file_.path(), modified);
  const auto loaded = testing::LoadCopyOf(*index_, file_.path());
  ASSERT_TRUE(loaded.ok());
  PutAll(**loaded, ClusteredVectors(200, 6, 5));
  IndexAll(**loaded);
  EXPECT_GE(RecallAt10(**loaded, ClusteredVectors(50, 6, 3), 200), 0.95);
}

// Edges of the spanning tree are never pruned, so repeating one could overfill a list.
TEST_F(CheckpointCorruption, RepeatedLinksAreDropped) {
  const std::string modified = WithModifiedBlock(2, [&](BlockHeader*, char* payload) {
    // The block starts with the parent of the first node, and then its links.
    for (size_t i = 1; i <= 2 * options_.m; ++i)
      std::memcpy(payload + i * sizeof(Slot), payload, sizeof(Slot));
  });
  WriteFile(file_.path(), modified);
  const auto loaded = testing::LoadCopyOf(*index_, file_.path());
  ASSERT_TRUE(loaded.ok());
  PutAll(**loaded, ClusteredVectors(5000, 6, 5));
  IndexAll(**loaded);
  EXPECT_GE(RecallAt10(**loaded, ClusteredVectors(50, 6, 3), 200), 0.95);
}

TEST_F(CheckpointCorruption, DanglingLinksAreDropped) {
  const std::string modified = WithModifiedBlock(2, [](BlockHeader* header, char* payload) {
    Random random(1);
    for (size_t at = 0; at + sizeof(Slot) <= header->payload_bytes; at += sizeof(Slot)) {
      if (random.Below(4) != 0) continue;
      const auto link = static_cast<Slot>(random.Next());
      std::memcpy(payload + at, &link, sizeof(link));
    }
  });
  WriteFile(file_.path(), modified);
  const auto loaded = testing::LoadCopyOf(*index_, file_.path());
  ASSERT_TRUE(loaded.ok());
  IndexAll(**loaded);
  EXPECT_GE(RecallAt10(**loaded, ClusteredVectors(50, 6, 3), 200), 0.95);
}

}  // namespace
}  // namespace vectron::index
