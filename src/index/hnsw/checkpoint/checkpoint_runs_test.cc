#include <gtest/gtest.h>
#include <xxhash.h>

#include <cstring>
#include <functional>

#include "base/random.h"
#include "index/hnsw/checkpoint/checkpoint.h"
#include "index/hnsw/checkpoint/checkpoint_format.h"
#include "index/testing/fixtures.h"

// Tests checkpoints that have many runs. A run
// is the pair of blocks (vectors and links) for a contiguous range of slots (internal vector ids).

namespace vectron::index {
namespace {

using testing::ByteVectors;
using testing::IndexAll;
using testing::MakeIndex;
using testing::PutAll;
using testing::ReadFile;
using testing::RecallAt10;
using testing::TempFile;
using testing::Vectors;
using testing::WriteFile;

struct Block {
  BlockHeader header;
  std::string payload;
};

struct Parts {
  CheckpointHeader header;
  std::vector<Block> blocks;
};

Parts SplitFile(const std::string& file) {
  Parts parts;
  std::memcpy(&parts.header, file.data(), sizeof(parts.header));
  for (size_t at = sizeof(parts.header); at < file.size();) {
    Block block;
    std::memcpy(&block.header, file.data() + at, sizeof(block.header));
    at += sizeof(block.header);
    block.payload = file.substr(at, block.header.payload_bytes);
    at += block.payload.size();
    parts.blocks.push_back(std::move(block));
  }
  return parts;
}

// Serializes `parts` with valid checksums and sizes, so that only block order and contents can be
// invalid.
std::string JoinFile(Parts parts) {
  parts.header.hash = XXH3_64bits(&parts.header, offsetof(CheckpointHeader, hash));
  std::string file(reinterpret_cast<const char*>(&parts.header), sizeof(parts.header));
  for (Block& block : parts.blocks) {
    block.header.payload_bytes = block.payload.size();
    block.header.payload_hash = XXH3_64bits(block.payload.data(), block.payload.size());
    block.header.header_hash = XXH3_64bits(&block.header, offsetof(BlockHeader, header_hash));
    file.append(reinterpret_cast<const char*>(&block.header), sizeof(block.header));
    file += block.payload;
  }
  return file;
}

// With this dimension, a run has 512 slots.
constexpr uint32_t kDimension = 2048;
constexpr size_t kRunSlots = 512;
constexpr size_t kRuns = 6;

class CheckpointRuns : public ::testing::Test {
 protected:
  static void SetUpTestSuite() {
    vectors_ = new Vectors(ByteVectors(kRunSlots * kRuns - 100, kDimension, 1));
    index_ = MakeIndex(Options()).release();
    const std::vector<Slot> slots = PutAll(*index_, *vectors_);
    index_->IndexPending(1500);
    for (size_t i = 0; i < slots.size(); i += 7) index_->Delete(slots[i]);
    const TempFile file;
    ASSERT_TRUE(index_->WriteCheckpoint(*index_->TakeSnapshot(), file.path(), 0).ok());
    content_ = new std::string(ReadFile(file.path()));
  }
  static void TearDownTestSuite() {
    delete vectors_;
    delete index_;
    delete content_;
  }

  static HnswOptions Options() {
    HnswOptions options;
    options.dimension = kDimension;
    options.m = 8;
    options.ef_construction = 32;
    return options;
  }

  static size_t VectorBlockIndex(size_t run) { return 1 + 2 * run; }
  static size_t LinkBlockIndex(size_t run) { return 2 + 2 * run; }

  StatusOr<std::unique_ptr<Hnsw>> Load(const std::string& content) {
    WriteFile(file_.path(), content);
    return testing::LoadWithVectors(Options(), file_.path(),
                                    [](Slot slot, uint64_t) { return (*vectors_)[slot]; });
  }

  void ExpectCorrupt(const std::function<void(Parts*)>& change) {
    Parts parts = SplitFile(*content_);
    change(&parts);
    EXPECT_EQ(ReasonOf(Load(JoinFile(std::move(parts))).status()), Reason::kCorruption);
  }

  static Vectors* vectors_;
  static Hnsw* index_;
  static std::string* content_;
  TempFile file_;
};

Vectors* CheckpointRuns::vectors_ = nullptr;
Hnsw* CheckpointRuns::index_ = nullptr;
std::string* CheckpointRuns::content_ = nullptr;

TEST_F(CheckpointRuns, FixtureHasExpectedLayout) {
  const Parts parts = SplitFile(*content_);
  ASSERT_EQ(parts.blocks.size(), 1 + 2 * kRuns + 1);
  EXPECT_EQ(parts.blocks[0].header.type, BlockType::kQuantizer);
  for (size_t run = 0; run < kRuns; ++run) {
    EXPECT_EQ(parts.blocks[VectorBlockIndex(run)].header.type, BlockType::kCodes);
    EXPECT_EQ(parts.blocks[LinkBlockIndex(run)].header.type, BlockType::kLinks);
  }
  EXPECT_TRUE(JoinFile(parts) == *content_);
}

TEST_F(CheckpointRuns, LoadsAllRuns) {
  const auto index = Load(*content_);
  ASSERT_TRUE(index.ok()) << index.status();
  for (size_t i = 0; i < vectors_->size(); ++i) {
    const auto vector = (*index)->GetVector(static_cast<Slot>(i));
    ASSERT_EQ(vector.ok(), i % 7 != 0) << i;
    if (vector.ok()) {
      EXPECT_EQ(*vector, (*vectors_)[i]) << i;
    }
  }
  EXPECT_EQ((*index)->Stats().unindexed_vector_count, index_->Stats().unindexed_vector_count);
  const Vectors queries = ByteVectors(100, kDimension, 2);
  EXPECT_GE(RecallAt10(**index, queries, 64), RecallAt10(*index_, queries, 64) - 0.03);
  IndexAll(**index);
  IndexAll(*index_);
  EXPECT_GE(RecallAt10(**index, queries, 64), RecallAt10(*index_, queries, 64) - 0.03);
}

TEST_F(CheckpointRuns, RejectsReorderedRuns) {
  for (size_t run = 0; run + 1 < kRuns; ++run) {
    ExpectCorrupt([&](Parts* parts) {
      std::swap(parts->blocks[VectorBlockIndex(run)], parts->blocks[VectorBlockIndex(run + 1)]);
      std::swap(parts->blocks[LinkBlockIndex(run)], parts->blocks[LinkBlockIndex(run + 1)]);
    });
    ExpectCorrupt([&](Parts* parts) {
      std::swap(parts->blocks[LinkBlockIndex(run)], parts->blocks[LinkBlockIndex(run + 1)]);
    });
    ExpectCorrupt([&](Parts* parts) {
      std::swap(parts->blocks[VectorBlockIndex(run)], parts->blocks[LinkBlockIndex(run)]);
    });
  }
}

TEST_F(CheckpointRuns, RejectsWrongSlotRanges) {
  for (const size_t run : {size_t{0}, kRuns / 2, kRuns - 1}) {
    for (const int64_t by : {-1, 1}) {
      for (const bool vectors : {false, true}) {
        ExpectCorrupt([&](Parts* parts) {
          parts->blocks[vectors ? VectorBlockIndex(run) : LinkBlockIndex(run)].header.first_slot +=
              static_cast<uint64_t>(by);
        });
        ExpectCorrupt([&](Parts* parts) {
          parts->blocks[vectors ? VectorBlockIndex(run) : LinkBlockIndex(run)].header.slot_count +=
              static_cast<uint64_t>(by);
        });
      }
    }
  }
  // Shift the boundary between two adjacent runs by one slot, changing only the block headers.
  for (size_t run = 0; run + 1 < kRuns; ++run) {
    for (const int64_t by : {-1, 1}) {
      ExpectCorrupt([&](Parts* parts) {
        for (const size_t block : {VectorBlockIndex(run), LinkBlockIndex(run)}) {
          parts->blocks[block].header.slot_count += static_cast<uint64_t>(by);
        }
        for (const size_t block : {VectorBlockIndex(run + 1), LinkBlockIndex(run + 1)}) {
          parts->blocks[block].header.first_slot += static_cast<uint64_t>(by);
          parts->blocks[block].header.slot_count -= static_cast<uint64_t>(by);
        }
      });
    }
  }
}

TEST_F(CheckpointRuns, RejectsMissingOrExtraRuns) {
  for (const size_t run : {size_t{0}, kRuns / 2, kRuns - 1}) {
    const auto at = static_cast<std::ptrdiff_t>(VectorBlockIndex(run));
    ExpectCorrupt([&](Parts* parts) {
      parts->blocks.erase(parts->blocks.begin() + at, parts->blocks.begin() + at + 2);
    });
    ExpectCorrupt([&](Parts* parts) {
      const std::vector<Block> duplicates(parts->blocks.begin() + at,
                                          parts->blocks.begin() + at + 2);
      parts->blocks.insert(parts->blocks.begin() + at, duplicates.begin(), duplicates.end());
    });
  }
  ExpectCorrupt([](Parts* parts) { ++parts->header.slot_count; });
  ExpectCorrupt([](Parts* parts) { --parts->header.slot_count; });
  ExpectCorrupt([](Parts* parts) { ++parts->header.live_count; });
  // Make each count in the file's last block off by one.
  for (size_t number = 0; number < sizeof(CheckpointFooter) / sizeof(uint64_t); ++number) {
    for (const int64_t by : {-1, 1}) {
      ExpectCorrupt([&](Parts* parts) {
        char* at = parts->blocks.back().payload.data() + number * sizeof(uint64_t);
        uint64_t value = 0;
        std::memcpy(&value, at, sizeof(value));
        value += static_cast<uint64_t>(by);
        std::memcpy(at, &value, sizeof(value));
      });
    }
  }
}

// The thread that finds the corruption stops the others, and its error is returned.
TEST_F(CheckpointRuns, DetectsCorruptionInAnyRun) {
  Random random(1);
  size_t at = sizeof(CheckpointHeader);
  for (const Block& block : SplitFile(*content_).blocks) {
    at += sizeof(BlockHeader);
    std::string flipped = *content_;
    const size_t position = at + random.Below(block.payload.size());
    flipped[position] = static_cast<char>(flipped[position] ^ (1 << random.Below(8)));
    EXPECT_EQ(ReasonOf(Load(flipped).status()), Reason::kCorruption) << position;
    at += block.payload.size();
  }
  // Corrupt all runs.
  ExpectCorrupt([](Parts* parts) {
    for (size_t run = 0; run < kRuns; ++run) parts->blocks[VectorBlockIndex(run)].payload[0] = 77;
  });
}

TEST_F(CheckpointRuns, PreservesLinksAcrossRuns) {
  // First check that run 1 has links to slots in both earlier and later runs.
  uint64_t forward_count = 0;
  uint64_t backward_count = 0;
  const Block block = SplitFile(*content_).blocks[LinkBlockIndex(1)];
  for (size_t at = 0; at < block.payload.size(); at += sizeof(Slot)) {
    Slot link = kNoSlot;
    std::memcpy(&link, block.payload.data() + at, sizeof(link));
    if (link == kNoSlot) continue;
    forward_count += link >= 2 * kRunSlots;
    backward_count += link < kRunSlots;
  }
  EXPECT_GT(forward_count, 0u);
  EXPECT_GT(backward_count, 0u);
  // Rewriting the loaded index preserves all of these links.
  const auto index = Load(*content_);
  ASSERT_TRUE(index.ok()) << index.status();
  ASSERT_TRUE((*index)->WriteCheckpoint(*(*index)->TakeSnapshot(), file_.path(), 0).ok());
  EXPECT_TRUE(SplitFile(ReadFile(file_.path())).blocks[LinkBlockIndex(1)].payload == block.payload);
}

}  // namespace
}  // namespace vectron::index
