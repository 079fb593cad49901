#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "model/point.h"

namespace vectron::shard {

// Maps point ids to the 64-bit labels stored in a VectorIndex. An integer id below 2^63 without a
// tenant is its own label. For any other id, the pool stores the id's key (its binary encoding,
// PointId::Key), and the label encodes the key's position in the pool. Positions and sizes are in
// 16-byte units.
//
// Thread safety: entries are freed by epoch-based reclamation (index/memory/epoch.h). Any thread
// may call Resolve while it holds the epoch guard under which it read the label from the index. Any
// thread may call Serialize between Freeze and Thaw. Unless noted otherwise, only the single writer
// thread may call the other methods.
class PointIdPool {
 public:
  PointIdPool();
  ~PointIdPool();
  PointIdPool(const PointIdPool&) = delete;
  PointIdPool& operator=(const PointIdPool&) = delete;

  // Returns true if the id needs a label from Add, and false if the id is its own label.
  static bool IsPooled(const PointId& id) {
    return id.key_bytes() > 0 || id.number() >= kPooledBit;
  }
  static bool IsPooledLabel(uint64_t label) { return label >= kPooledBit; }

  // Stores the id and returns its label, or LIMIT_EXCEEDED if the pool is full. Requires
  // IsPooled(id).
  StatusOr<uint64_t> Add(const PointId& id);
  // Marks the label's entry as unreachable for readers that enter in `epoch` or later.
  void Retire(uint64_t label, uint64_t epoch);
  // Frees the entries that were retired with an epoch of at most `epoch`.
  void Reclaim(uint64_t epoch);
  bool HasRetired() const { return !retired_.empty(); }

  PointId Resolve(uint64_t label) const;
  // Returns the PointId::Key of a pooled label.
  std::string_view Key(uint64_t label) const;

  // Checkpoint support. Between Freeze and Thaw, entries that existed at Freeze (used or free) are
  // not modified, so Serialize returns the pool as of Freeze. Freeze may be called again before
  // Thaw; each call needs its own Thaw. Freeze returns the pool's size in units, to be passed to
  // Serialize.
  uint64_t Freeze();
  std::string Serialize(uint64_t frozen_unit_count) const;
  // May be called from any thread.
  void Thaw() { freeze_count_.fetch_sub(1, std::memory_order_release); }
  // Loads the output of Serialize into an empty pool. Entries not in `used_labels` become free.
  // Returns CORRUPTION for invalid input.
  Status Load(std::string_view serialized, std::vector<uint64_t> used_labels);

  size_t memory_bytes() const { return chunk_count_ * kChunkBytes; }

 private:
  // If the top bit of a label is set, the remaining bits are a position in units.
  static constexpr uint64_t kPooledBit = uint64_t{1} << 63;
  static constexpr size_t kUnitBytes = 16;
  static constexpr size_t kChunkBytes = 256 << 10;
  static constexpr size_t kChunkUnits = kChunkBytes / kUnitBytes;
  static constexpr size_t kChunkCountMax = 1 << 16;  // 16 GB of keys
  // An entry is a 2-byte length followed by the key, padded to a multiple of kUnitBytes.
  static constexpr size_t kHeaderBytes = 2;
  static constexpr size_t kEntryUnitsMax =
      (kHeaderBytes + kPointKeyBytesMax + kUnitBytes - 1) / kUnitBytes;

  struct RetiredEntry {
    uint64_t unit;
    uint64_t epoch;
  };
  // The table of chunk pointers, allocated with the first chunk. Neither it nor the chunks ever
  // move.
  using Directory = std::array<std::atomic<char*>, kChunkCountMax>;

  static size_t UnitsOf(size_t key_bytes) {
    return (kHeaderBytes + key_bytes + kUnitBytes - 1) / kUnitBytes;
  }
  char* At(uint64_t unit) const;
  // Allocates `units` contiguous units within one chunk. Returns kPooledBit if the pool is full.
  uint64_t Allocate(size_t units);
  void AddChunk();

  std::unique_ptr<Directory> directory_;
  std::atomic<size_t> chunk_count_{0};
  uint64_t next_unit_ = 0;  // First unit that has never been allocated.
  std::atomic<int> freeze_count_{0};
  // The positions of free entries, indexed by entry size in units.
  std::array<std::vector<uint64_t>, kEntryUnitsMax + 1> free_lists_;
  std::deque<RetiredEntry> retired_;  // oldest first
};

}  // namespace vectron::shard
