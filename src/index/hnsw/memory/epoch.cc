#include "index/hnsw/memory/epoch.h"

#include <algorithm>
#include <vector>

namespace vectron::index {
namespace {

// Each thread starts searching for a free entry at a different index, to reduce cache line
// contention.
size_t ThreadStartIndex() {
  static std::atomic<size_t> next{0};
  thread_local const size_t start = next.fetch_add(1, std::memory_order_relaxed);
  return start;
}

// A full memory fence. A reader calls it after storing its epoch in an entry and before reading
// shared objects. A writer calls it after unlinking an object and before scanning the entries. So
// either the writer sees the reader's entry, or the reader sees that the object is unlinked, even
// though the reader uses only acquire loads. TSan builds omit the fence: TSan does not support
// fences, and the surrounding atomics satisfy its checks.
void Fence() {
#ifndef VECTRON_THREAD_SANITIZER
  std::atomic_thread_fence(std::memory_order_seq_cst);
#endif
}

}  // namespace

EpochManager::~EpochManager() {
  for (Block* block = first_.next.load(); block != nullptr;) {
    Block* next = block->next.load();
    delete block;
    block = next;
  }
}

EpochManager::Guard EpochManager::Enter(uint64_t flags) const {
  const size_t start = ThreadStartIndex();
  for (Block* block = &first_;;) {
    for (size_t i = 0; i < kEntriesPerBlock; ++i) {
      std::atomic<uint64_t>& entry = block->entries[(start + i) % kEntriesPerBlock].epoch;
      uint64_t expected = 0;
      if (entry.load(std::memory_order_relaxed) != 0) continue;
      // A stale epoch is safe; it only delays reclamation.
      if (!entry.compare_exchange_strong(expected, epoch_.load() | flags)) continue;
      Fence();
      return Guard(&entry);
    }
    Block* next = block->next.load(std::memory_order_acquire);
    if (next == nullptr) {
      auto added = std::make_unique<Block>();
      if (block->next.compare_exchange_strong(next, added.get())) next = added.release();
    }
    block = next;
  }
}

uint64_t EpochManager::Advance() { return epoch_.fetch_add(1) + 1; }

uint64_t EpochManager::OldestEpoch(uint64_t mask) const {
  // Load the epoch before the fence. The scan can miss a reader that enters after the fence, and
  // such a reader may see any object that is unlinked after the fence.
  uint64_t oldest = epoch_.load();
  Fence();
  for (const Block* block = &first_; block != nullptr; block = block->next.load()) {
    for (const Entry& entry : block->entries) {
      const uint64_t reader_epoch = entry.epoch.load() & mask;
      if (reader_epoch != 0) oldest = std::min(oldest, reader_epoch);
    }
  }
  return oldest;
}

void EpochManager::Retire(std::shared_ptr<void> object) {
  const uint64_t epoch = Advance();
  MutexLock lock(mutex_);
  retired_.emplace_back(epoch, std::move(object));
}

void EpochManager::Collect() {
  std::vector<std::shared_ptr<void>> dropped;  // Destroyed after the lock is released.
  MutexLock lock(mutex_);
  while (!retired_.empty() && retired_.front().first <= OldestEpoch(~uint64_t{0})) {
    dropped.push_back(std::move(retired_.front().second));
    retired_.pop_front();
  }
}

}  // namespace vectron::index
