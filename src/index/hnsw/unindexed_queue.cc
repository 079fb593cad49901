#include "index/hnsw/unindexed_queue.h"

namespace vectron::index {

UnindexedQueue::UnindexedQueue(EpochManager& epochs)
    : epochs_(epochs), head_chunk_(new Chunk(0)), end_chunk_(head_chunk_.load()) {
  claim_chunk_ = head_chunk_.load();
}

UnindexedQueue::~UnindexedQueue() {
  for (Chunk* chunk = head_chunk_.load(); chunk != nullptr;) {
    Chunk* next = chunk->next.load();
    delete chunk;
    chunk = next;
  }
}

void UnindexedQueue::Append(Slot slot) {
  const uint64_t position = end_.load(std::memory_order_relaxed);
  Chunk* chunk = end_chunk_.load(std::memory_order_relaxed);
  if (!chunk->Contains(position)) {
    auto* next = new Chunk(position);
    chunk->next.store(next, std::memory_order_release);
    end_chunk_.store(next, std::memory_order_release);
    chunk = next;
  }
  chunk->slots[position - chunk->base].store(slot, std::memory_order_relaxed);
  end_.store(position + 1, std::memory_order_release);
}

UnindexedQueue::Cursor UnindexedQueue::Head() const {
  const Chunk* chunk = head_chunk_.load(std::memory_order_acquire);
  return {chunk, head_.load(std::memory_order_acquire)};
}

UnindexedQueue::Cursor UnindexedQueue::End() const {
  // Load the chunk before the position. A concurrent Append can then only make the cursor's chunk
  // lag behind its position, which Read corrects by following the `next` pointers.
  const Chunk* chunk = end_chunk_.load(std::memory_order_acquire);
  return {chunk, end_.load(std::memory_order_acquire)};
}

size_t UnindexedQueue::Read(Cursor* cursor, size_t count_max, Slot* slots) const {
  size_t count = 0;
  while (count < count_max && cursor->position < end_.load(std::memory_order_acquire)) {
    while (!cursor->chunk->Contains(cursor->position)) {
      cursor->chunk = cursor->chunk->next.load(std::memory_order_acquire);
    }
    const uint64_t offset = cursor->position - cursor->chunk->base;
    slots[count++] = cursor->chunk->slots[offset].load(std::memory_order_relaxed);
    ++cursor->position;
  }
  return count;
}

bool UnindexedQueue::Claim(ClaimedEntry* claimed) {
  MutexLock lock(mutex_);
  if (claimed_ == end_.load(std::memory_order_acquire)) return false;
  while (!claim_chunk_->Contains(claimed_)) {
    claim_chunk_ = claim_chunk_->next.load(std::memory_order_acquire);
  }
  claimed->position = claimed_;
  claimed->slot =
      claim_chunk_->slots[claimed_ - claim_chunk_->base].load(std::memory_order_relaxed);
  ++claimed_;
  return true;
}

uint64_t UnindexedQueue::CountUnclaimed() {
  MutexLock lock(mutex_);
  return end_.load(std::memory_order_acquire) - claimed_;
}

void UnindexedQueue::Complete(const ClaimedEntry& claimed) {
  MutexLock lock(mutex_);
  Chunk* first = head_chunk_.load(std::memory_order_relaxed);
  Chunk* chunk = first;
  while (!chunk->Contains(claimed.position)) chunk = chunk->next.load(std::memory_order_acquire);
  chunk->completed[claimed.position - chunk->base] = true;

  uint64_t head = head_.load(std::memory_order_relaxed);
  if (head != claimed.position) return;
  chunk = first;
  while (head < claimed_) {
    while (!chunk->Contains(head)) chunk = chunk->next.load(std::memory_order_acquire);
    if (!chunk->completed[head - chunk->base]) break;
    ++head;
  }
  head_.store(head, std::memory_order_release);
  // Retire the chunks before `chunk`. All of their entries are complete, and neither `claim_chunk_`
  // nor `end_chunk_` points to them. `epochs_` frees them after the current readers have finished.
  head_chunk_.store(chunk, std::memory_order_release);
  while (first != chunk) {
    Chunk* next = first->next.load(std::memory_order_acquire);
    epochs_.Retire(std::shared_ptr<Chunk>(first));
    first = next;
  }
}

uint64_t UnindexedQueue::memory_bytes() const {
  return (length() / kChunkEntries + 1) * sizeof(Chunk);
}

}  // namespace vectron::index
