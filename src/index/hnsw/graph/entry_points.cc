#include "index/hnsw/graph/entry_points.h"

#include <algorithm>

namespace vectron::index {

void EntryPointSet::Offer(Candidate node) {
  if (!WouldAccept(node.distance)) return;  // Lock-free fast path for nearly all calls.
  MutexLock lock(mutex_);
  if (!WouldAccept(node.distance)) return;
  // The entries are sorted by descending `distance`. Find the node's current position. A new node
  // starts at the end, where it replaces the last entry if the set is full.
  size_t rank = 0;
  while (rank < std::min(size(), kCountMax - 1) && (*this)[rank].slot != node.slot) ++rank;
  if (rank < size() && (*this)[rank].distance >= node.distance) return;
  const size_t new_count = std::max(size(), rank + 1);
  if (!nodes_.Reserve(new_count)) return;
  for (; rank > 0 && (*this)[rank - 1].distance < node.distance; --rank) {
    nodes_[rank].store((*this)[rank - 1], std::memory_order_release);
  }
  nodes_[rank].store(node, std::memory_order_release);
  size_.store(new_count, std::memory_order_release);
}

void EntryPointSet::OfferAll(std::vector<Candidate> nodes) {
  MutexLock lock(mutex_);
  std::erase_if(nodes, [this](const Candidate& node) { return !WouldAccept(node.distance); });
  if (nodes.empty()) return;
  for (size_t rank = 0; rank < size(); ++rank) nodes.push_back((*this)[rank]);
  const size_t count = std::min(nodes.size(), kCountMax);
  if (!nodes_.Reserve(count)) return;
  const auto is_higher = [](const Candidate& a, const Candidate& b) {
    return a.distance != b.distance ? a.distance > b.distance : a.slot < b.slot;
  };
  const auto end = nodes.begin() + static_cast<ptrdiff_t>(count);
  std::nth_element(nodes.begin(), end - 1, nodes.end(), is_higher);
  std::sort(nodes.begin(), end, is_higher);
  for (size_t rank = 0; rank < count; ++rank)
    nodes_[rank].store(nodes[rank], std::memory_order_release);
  size_.store(count, std::memory_order_release);
}

void EntryPointSet::Remove(const SlotBitmap& removing) {
  MutexLock lock(mutex_);
  size_t kept_count = 0;
  for (size_t rank = 0; rank < size(); ++rank) {
    const Candidate node = (*this)[rank];
    if (!removing.Test(node.slot)) nodes_[kept_count++].store(node, std::memory_order_release);
  }
  size_.store(kept_count, std::memory_order_release);
}

}  // namespace vectron::index
