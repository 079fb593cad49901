#pragma once

#include <array>
#include <atomic>
#include <cstdint>
#include <memory>

#include "base/mutex.h"
#include "index/hnsw/hnsw_options.h"
#include "index/hnsw/memory/epoch.h"

namespace vectron::index {

// A FIFO queue of the vectors that are not in the HNSW graph yet. Each entry is a slot, the number
// of a vector within the index. Queue positions increase from 0 and are never reused. Entries
// before the head are complete: their vectors were either inserted into the graph or deleted before
// that could happen. Searches scan the entries from the head to the end.
//
// Thread safety: only the thread that calls Hnsw::Put (the apply thread) calls Append. Any
// graph builder thread may call Claim and Complete. Any thread may call Head, End and Read. It must
// hold the same epoch guard for as long as it uses a Cursor, because the queue is stored in chunks,
// and chunks before the head are freed by epoch-based reclamation.
class UnindexedQueue {
 public:
  struct Cursor;

  explicit UnindexedQueue(EpochManager& epochs);
  ~UnindexedQueue();
  UnindexedQueue(const UnindexedQueue&) = delete;
  UnindexedQueue& operator=(const UnindexedQueue&) = delete;

  void Append(Slot slot);

  Cursor Head() const;
  Cursor End() const;
  // Copies up to `count_max` entries into `slots` and advances `cursor`. Returns the number copied,
  // which is 0 at the current end of the queue.
  size_t Read(Cursor* cursor, size_t count_max, Slot* slots) const;
  // Like Read, but returns only slots for which keep(slot) is true. Returns 0 only at the end.
  template <typename Keep>
  size_t ReadIf(Cursor* cursor, size_t count_max, Slot* slots, Keep&& keep) const {
    size_t count = 0;
    while (count == 0) {
      const size_t read = Read(cursor, count_max, slots);
      if (read == 0) break;
      for (size_t i = 0; i < read; ++i) {
        if (keep(slots[i])) slots[count++] = slots[i];
      }
    }
    return count;
  }

  struct ClaimedEntry {
    uint64_t position = 0;
    Slot slot = kNoSlot;
  };
  // Claims the first unclaimed entry, or returns false if there is none. The caller must pass the
  // entry to Complete.
  bool Claim(ClaimedEntry* claimed);
  void Complete(const ClaimedEntry& claimed);
  // Returns the number of entries that Claim has not returned yet.
  uint64_t CountUnclaimed();

  // Returns the number of entries that a search has to scan.
  uint64_t length() const {
    const uint64_t head = head_.load(std::memory_order_acquire);
    return end_.load(std::memory_order_acquire) - head;
  }
  uint64_t memory_bytes() const;

 private:
  // Small, because even an empty index has one chunk.
  static constexpr uint64_t kChunkEntries = 512;

  struct Chunk {
    explicit Chunk(uint64_t first) : base(first) {}

    bool Contains(uint64_t position) const { return position - base < kChunkEntries; }

    const uint64_t base;  // Position of the first entry.
    std::array<std::atomic<Slot>, kChunkEntries> slots{};
    std::array<bool, kChunkEntries> completed{};  // Guarded by UnindexedQueue::mutex_.
    std::atomic<Chunk*> next{nullptr};
  };

  EpochManager& epochs_;

  // Invariant: head <= claimed <= end. A reader must load `head_chunk_` before `head_`. The chunk
  // that it gets is then at or before the chunk that contains the head position.
  std::atomic<Chunk*> head_chunk_;
  std::atomic<uint64_t> head_{0};
  std::atomic<uint64_t> end_{0};
  std::atomic<Chunk*> end_chunk_;  // Written by the apply thread.

  Mutex mutex_;
  Chunk* claim_chunk_ ABSL_GUARDED_BY(mutex_);
  uint64_t claimed_ ABSL_GUARDED_BY(mutex_) = 0;

 public:
  struct Cursor {
    const Chunk* chunk = nullptr;
    uint64_t position = 0;
  };
};

}  // namespace vectron::index
