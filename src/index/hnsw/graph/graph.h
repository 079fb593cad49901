#pragma once

#include <atomic>
#include <cstdint>
#include <vector>

#include "index/hnsw/graph/entry_points.h"
#include "index/hnsw/hnsw_options.h"
#include "index/hnsw/memory/slab_array.h"

namespace vectron::index {

// Maximum node level. A node exists on layers 0 through its level.
inline constexpr int kLevelMax = 12;

// Storage for the HNSW graph: the entry point, and each node's neighbor lists, state and lock. A
// node is identified by its slot, which is the position of its vector in the index.
//
// A neighbor list is a fixed-size array of atomics (2m on layer 0, m above), filled from the front
// and terminated by kNoSlot unless full. A link to a duplicate vector (see NextDuplicate) has its
// top bit set (kDuplicateMark). Such a link looks like an out-of-range slot, so searches skip it.
//
// Readers load links one at a time without locking. The acquire loads guarantee that a link's
// target is fully written. Writers update a list entry by entry under the node's lock, so a reader
// may see a mix of the old and new list, which is also a valid list.
//
// A node's level is computed from its slot and the seed instead of being stored. A reused slot
// therefore has the same level as before, and reuses the memory of its neighbor lists. Few slots
// have upper-layer lists, so those lists are packed in a separate array (see UpperGroup).
class Graph {
 public:
  Graph(uint32_t m, uint64_t seed);

  // Allocates all layers for slots [0, slots). Returns false if out of memory; previously reserved
  // slots remain usable. Call only from the apply thread (the index's single writer).
  [[nodiscard]] bool Reserve(uint64_t slots);
  // Initializes an unreachable node without links. Apply thread only.
  void Reset(Slot slot);

  // Sets the state during checkpoint loading, before there are any readers.
  void RestoreState(Slot slot, uint8_t bits) {
    state_[slot].store(bits, std::memory_order_relaxed);
    if (bits & kDuplicate) duplicate_count_.fetch_add(1, std::memory_order_relaxed);
  }

  int LevelOf(Slot slot) const;
  uint32_t degree_max(int level) const { return level == 0 ? 2 * m_ : m_; }
  uint32_t m() const { return m_; }

  std::atomic<Slot>* BaseLinks(Slot slot) const { return base_.At<std::atomic<Slot>>(slot); }
  // Requires `level` <= LevelOf(slot).
  std::atomic<Slot>* Links(Slot slot, int level) const {
    return level == 0 ? BaseLinks(slot) : upper_.At<std::atomic<Slot>>(UpperBlock(slot, level));
  }
  // Calls visit(neighbor) for each link.
  template <typename Visit>
  void ForEachLink(Slot slot, int level, Visit&& visit) const {
    ForEachRawLink(slot, level, [&](Slot neighbor) { visit(neighbor & ~kDuplicateMark); });
  }
  // Like ForEachLink, but does not clear kDuplicateMark. A link to a duplicate is therefore greater
  // than any valid slot.
  template <typename Visit>
  void ForEachRawLink(Slot slot, int level, Visit&& visit) const {
    const std::atomic<Slot>* links = Links(slot, level);
    for (uint32_t i = 0; i < degree_max(level); ++i) {
      const Slot neighbor = links[i].load(std::memory_order_acquire);
      if (neighbor == kNoSlot) break;
      visit(neighbor);
    }
  }
  // These replace one link or a whole list. The caller must hold the node's lock unless the node is
  // still unreachable.
  void SetLink(Slot slot, int level, size_t position, Slot neighbor) {
    Links(slot, level)[position].store(neighbor, std::memory_order_release);
  }
  void SetLinks(Slot slot, int level, const std::vector<Slot>& neighbors);
  void CopyLinks(Slot slot, int level, std::vector<Slot>* neighbors) const;

  // Returns the next duplicate in the chain after `slot`, or kNoSlot.
  //
  // Duplicates are bit-identical vectors. One of them, the chain head, is a regular node. The
  // others form a linked list. In each of them, the first link points to the next duplicate and the
  // second link points to the head. The head is their parent in the spanning tree (see below).
  // Searches visit only the head, because a beam full of equal vectors could not make progress.
  Slot NextDuplicate(Slot slot) const {
    const Slot first = BaseLinks(slot)->load(std::memory_order_acquire);
    return first != kNoSlot && first >= kDuplicateMark ? first & ~kDuplicateMark : kNoSlot;
  }
  uint64_t duplicate_count() const { return duplicate_count_.load(std::memory_order_relaxed); }

  // Layer 0 contains a spanning tree, in which every node except the root has a parent (see
  // GraphBuilder). Limiting the number of children keeps tree edges from filling a neighbor list.
  uint32_t children_max() const { return m_; }
  Slot Parent(Slot slot) const { return parents_[slot].load(std::memory_order_acquire) - 1; }
  void SetParent(Slot slot, Slot parent) {
    parents_[slot].store(parent + 1, std::memory_order_release);
  }
  bool IsTreeEdge(Slot a, Slot b) const { return Parent(a) == b || Parent(b) == a; }
  Slot root() const { return root_.load(std::memory_order_acquire); }
  void set_root(Slot slot) { root_.store(slot, std::memory_order_release); }

  // Extra entry points: the nodes that are farthest from their parents, by
  // Scorer::ComparableDistance. An outlier or an isolated cluster is attached to the spanning tree
  // by a long edge, so it is represented in this set. This is the clustering method of Zahn,
  // "Graph-Theoretical Methods for Detecting and Describing Gestalt Clusters", 1971.
  EntryPointSet& extra_entry_points() { return extra_entry_points_; }
  const EntryPointSet& extra_entry_points() const { return extra_entry_points_; }
  // Extra entry points for the dot metric: the nodes with the largest norms. Nodes link to others
  // of similar norm, so the few vectors with very large norms, which are the best results for most
  // queries, would otherwise be hard to reach.
  EntryPointSet& max_norm_nodes() { return max_norm_nodes_; }
  const EntryPointSet& max_norm_nodes() const { return max_norm_nodes_; }

  struct EntryPoint {
    Slot slot = kNoSlot;
    int level = 0;
  };
  EntryPoint entry_point() const;
  void set_entry_point(EntryPoint entry);
  // Compare-and-swap. Returns true if the entry point was `expected`.
  bool ReplaceEntryPoint(EntryPoint expected, EntryPoint entry);

  // State bits. Except for kDuplicate, a bit stays set until the slot is freed.
  static constexpr uint8_t kIndexed = 1;   // Reachable by graph searches.
  static constexpr uint8_t kDead = 2;      // Deleted (a tombstone).
  static constexpr uint8_t kDequeued = 4;  // No longer in the queue of vectors to be indexed.
  static constexpr uint8_t kOccupied = 8;  // Holds a live or deleted vector.
  // The node has the same vector as its parent and is in the parent's duplicate chain.
  static constexpr uint8_t kDuplicate = 32;
  uint8_t State(Slot slot) const { return state_[slot].load(std::memory_order_acquire); }
  // Returns the previous state.
  uint8_t AddState(Slot slot, uint8_t bits) { return state_[slot].fetch_or(bits); }
  void MarkDuplicate(Slot slot) {
    if (!(state_[slot].fetch_or(kDuplicate) & kDuplicate)) duplicate_count_.fetch_add(1);
  }
  void UnmarkDuplicate(Slot slot) {
    if (state_[slot].fetch_and(static_cast<uint8_t>(~kDuplicate)) & kDuplicate)
      duplicate_count_.fetch_sub(1);
  }
  bool IsDuplicate(Slot slot) const { return State(slot) & kDuplicate; }

  // Releases the memory of the layer 0 lists of slots [first, first + count), which must be
  // unreachable. See SlabArray::ReleaseMemory.
  uint64_t ReleaseMemory(uint64_t first, uint64_t count) {
    return base_.ReleaseMemory(first, count);
  }

  // The slot must be unreachable.
  void ClearState(Slot slot) {
    UnmarkDuplicate(slot);
    state_[slot].store(0, std::memory_order_release);
  }

  // A scoped spinlock that guards a node's neighbor lists. A thread must not hold two at a time.
  class NodeLock {
   public:
    NodeLock(Graph& graph, Slot slot);
    ~NodeLock();
    NodeLock(const NodeLock&) = delete;
    NodeLock& operator=(const NodeLock&) = delete;

   private:
    std::atomic<uint8_t>& state_;
  };

  uint64_t memory_bytes() const;

 private:
  static constexpr uint8_t kLocked = 128;
  static constexpr Slot kDuplicateMark = Slot{1} << 31;  // All slots are below this; see kSlotsMax.

  // Locates the upper-layer lists of 64 consecutive slots. Each list occupies one block of
  // `upper_`. A group's blocks are contiguous: first the layer 1 blocks in slot order, then each
  // slot's blocks for layers 2 and above. This struct is written before any of its slots is
  // reachable, and is immutable afterwards.
  struct UpperGroup {
    uint64_t layer1_mask = 0;  // Bit i is set if slot i of the group is on layer 1.
    uint64_t layer2_mask = 0;  // The same for layer 2.
    uint64_t first_block = 0;
  };
  static constexpr uint64_t kGroupSlots = 64;

  [[nodiscard]] bool AddUpperGroup();
  // Requires 1 <= `level` <= LevelOf(slot).
  uint64_t UpperBlock(Slot slot, int level) const;

  const uint32_t m_;
  const uint64_t seed_;
  SlabArray base_;   // 2m links per slot.
  SlabArray upper_;  // One block of m links per upper layer of a slot.
  TypedSlabArray<UpperGroup> upper_groups_;
  TypedSlabArray<std::atomic<uint8_t>> state_;
  TypedSlabArray<std::atomic<Slot>> parents_;  // Parent + 1, so that zeroed memory means no parent.
  uint64_t group_count_ = 0;                   // Apply thread only.
  uint64_t block_count_ = 0;                   // Apply thread only.
  std::atomic<uint64_t> entry_;
  std::atomic<Slot> root_{kNoSlot};
  std::atomic<uint64_t> duplicate_count_{0};
  EntryPointSet extra_entry_points_;
  EntryPointSet max_norm_nodes_;
};

}  // namespace vectron::index
