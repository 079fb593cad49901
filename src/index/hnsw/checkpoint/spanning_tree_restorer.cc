#include "index/hnsw/checkpoint/spanning_tree_restorer.h"

#include <algorithm>
#include <numeric>

#include "index/hnsw/graph/graph_search.h"

namespace vectron::index {

void SpanningTreeRestorer::Run() {
  constexpr uint64_t kPrefetchDistance = 16;  // In nodes.
  union_find_.resize(slot_count_);
  std::iota(union_find_.begin(), union_find_.end(), Slot{0});
  child_counts_.resize(slot_count_);
  std::vector<Slot> roots;
  for (uint64_t i = 0; i < slot_count_; ++i) {
    if (IsTreeNode(i + kPrefetchDistance)) {
      const Slot next = graph_.Parent(static_cast<Slot>(i + kPrefetchDistance));
      if (next < slot_count_) PrefetchLinks(graph_, next);
    }
    if (!IsTreeNode(i)) continue;
    const auto slot = static_cast<Slot>(i);
    const Slot parent = graph_.Parent(slot);
    if (IsTreeNode(parent) && child_counts_[parent] < graph_.children_max() &&
        HasLink(parent, slot) && HasLink(slot, parent) && FindSet(parent) != FindSet(slot)) {
      ++child_counts_[parent];
      union_find_[FindSet(slot)] = FindSet(parent);
    } else {
      graph_.SetParent(slot, kNoSlot);
      roots.push_back(slot);
    }
  }
  if (roots.empty()) return;
  graph_.set_root(roots.front());
  for (size_t i = 1; i < roots.size(); ++i) AttachSubtree(roots[i]);
  for (uint64_t i = 0; i < slot_count_ && graph_.duplicate_count() > 0; ++i) {
    const auto slot = static_cast<Slot>(i);
    if (graph_.IsDuplicate(slot)) AddToDuplicateChain(graph_.Parent(slot), slot);
  }
}

void SpanningTreeRestorer::AddToDuplicateChain(Slot first, Slot duplicate) {
  const Slot next = graph_.NextDuplicate(first);
  graph_.SetLinks(duplicate, 0,
                  next != kNoSlot ? std::vector<Slot>{next, first} : std::vector{first});
  if (next == kNoSlot) {
    MakeLink(first, duplicate);
    return;
  }
  std::vector<Slot> links;
  graph_.CopyLinks(first, 0, &links);
  links.front() = duplicate;
  graph_.SetLinks(first, 0, links);
}

bool SpanningTreeRestorer::HasLink(Slot from, Slot to) const {
  bool found = false;
  graph_.ForEachLink(from, 0, [&](Slot other) { found = found || other == to; });
  return found;
}

Slot SpanningTreeRestorer::FindSet(Slot slot) {
  while (union_find_[slot] != slot) {
    union_find_[slot] = union_find_[union_find_[slot]];
    slot = union_find_[slot];
  }
  return slot;
}

// `slot` is the root of a detached subtree. Gives it a parent: preferably one of its graph
// neighbors outside that subtree. If none of those can take another child, searches the main tree
// breadth-first for a node that can.
void SpanningTreeRestorer::AttachSubtree(Slot slot) {
  std::vector<Slot> parents;
  graph_.CopyLinks(slot, 0, &parents);
  for (const Slot parent : parents) {
    if (TryAttach(slot, parent)) return;
  }
  parents = {graph_.root()};
  for (size_t i = 0; i < parents.size(); ++i) {
    const Slot parent = parents[i];
    if (TryAttach(slot, parent)) return;
    graph_.ForEachLink(parent, 0, [&](Slot other) {
      if (graph_.Parent(other) == parent) parents.push_back(other);
    });
  }
}

bool SpanningTreeRestorer::TryAttach(Slot slot, Slot parent) {
  if (FindSet(slot) == FindSet(parent) || child_counts_[parent] >= graph_.children_max())
    return false;
  if (!MakeLink(parent, slot) || !MakeLink(slot, parent)) return false;
  graph_.SetParent(slot, parent);
  ++child_counts_[parent];
  union_find_[FindSet(slot)] = FindSet(parent);
  return true;
}

bool SpanningTreeRestorer::MakeLink(Slot from, Slot to) {
  std::vector<Slot> links;
  graph_.CopyLinks(from, 0, &links);
  if (std::ranges::contains(links, to)) return true;
  if (links.size() == graph_.degree_max(0)) {
    // The neighbor list is full. Replace the farthest neighbor that is not connected by a tree
    // edge. The farthest neighbors are at the end of the list.
    const auto last = std::find_if(links.rbegin(), links.rend(),
                                   [&](Slot other) { return !graph_.IsTreeEdge(from, other); });
    if (last == links.rend()) return false;
    *last = to;
  } else {
    links.push_back(to);
  }
  graph_.SetLinks(from, 0, links);
  return true;
}

}  // namespace vectron::index
