#include "index/graph/landmarks.h"

#include <algorithm>

namespace vectron::index {

void Landmarks::Offer(Candidate node) {
  if (!Takes(node.distance)) return;  // nearly all end here, without the lock
  MutexLock lock(mutex_);
  const size_t count = size();
  const size_t new_count = std::min(count + 1, kCountMax);
  if (!Takes(node.distance) || !nodes_.Reserve(new_count)) return;
  for (size_t rank = 0; rank < count; ++rank) {
    if ((*this)[rank].slot == node.slot) return;
  }
  size_t rank = new_count - 1;
  for (; rank > 0 && (*this)[rank - 1].distance < node.distance; --rank) {
    nodes_[rank].store((*this)[rank - 1], std::memory_order_release);
  }
  nodes_[rank].store(node, std::memory_order_release);
  size_.store(new_count, std::memory_order_release);
}

void Landmarks::Remove(const SlotBitmap& doomed) {
  MutexLock lock(mutex_);
  size_t kept = 0;
  for (size_t rank = 0; rank < size(); ++rank) {
    const Candidate node = (*this)[rank];
    if (!doomed.Test(node.slot)) nodes_[kept++].store(node, std::memory_order_release);
  }
  size_.store(kept, std::memory_order_release);
}

}  // namespace vectron::index
