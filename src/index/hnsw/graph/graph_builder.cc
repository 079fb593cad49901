#include "index/hnsw/graph/graph_builder.h"

#include <sched.h>

#include <algorithm>
#include <cfloat>

// This file builds an HNSW graph with three additions (see graph_builder.h for details):
// - Layer 0 contains a spanning tree whose edges are never pruned, so every node stays reachable.
//   "Parent", "child" and "root" refer to this tree.
// - Of several identical vectors, only one is a regular node, the chain head. The others
//   ("duplicates") form a linked list that starts at the head.
// - A deleted node is no longer "live" but stays in the graph until a background task, the
//   consolidator, removes it. The consolidator first marks the node in `removing_` and then repairs
//   the neighbor lists that link to it. A "surviving" node is one that is not in `removing_`.

namespace vectron::index {
namespace {

// A node that has fewer links than this after a repair is inserted again to find new neighbors.
constexpr size_t kLinksMin = 4;
// A repair replaces a link to a removed node with links to that node's neighbors. At most this many
// of them are considered, taken alternately from both ends of the removed node's neighbor list:
// - The front holds the nearest neighbors. A link to one of them is almost the same as the old
//   link, which preserves long-range links.
// - The back holds the farther neighbors and the reverse links added by later insertions. These
//   keep clusters connected.
constexpr size_t kRepairCandidatesMax = 12;
// Number of a new node's nearest candidates that are checked for being duplicates.
constexpr size_t kDuplicateCandidatesMax = 4;
// When a neighbor list overflows, pruning leaves 1/kSlackDivisor of it empty, so that the next few
// links can be added without pruning.
constexpr size_t kSlackDivisor = 8;
// If a search finds too few usable candidates for a new node, ef grows by this factor, at most
// twice.
constexpr size_t kEfGrowth = 4;
constexpr size_t kEfGrowthMax = kEfGrowth * kEfGrowth;
// If pruning leaves a new node fewer neighbors than this, the search is repeated with a larger ef.
// So few neighbors suggest that the search ended far from the new node and missed closer nodes.
// Without links to those nodes, the new node would start a second cluster in the same region, and
// later searches would find only one of the two clusters.
constexpr size_t kSelectedMin = 3;
// InsertNodeNear derives its search effort from ef_construction with these values.
constexpr uint32_t kUpperLayerEfDivisor = 4;
constexpr uint32_t kExpandedDivisor = 16;
// The neighbors of wide embeddings are spread over more cells than a batch probes, so the search
// has to find more of them.
constexpr size_t kWideDimensionMin = 512;
constexpr size_t kWideExpandedFactor = 4;
constexpr uint32_t kExpandedMin = 4;
// The few nearest neighbors may be near-duplicates, whose order does not matter.
constexpr size_t kTypicalNeighborRank = 4;

// Appends the slots of `additions` that are not in `list` yet.
void AddMissing(const std::vector<Slot>& additions, std::vector<Slot>* list) {
  for (const Slot slot : additions) {
    if (std::find(list->begin(), list->end(), slot) == list->end()) list->push_back(slot);
  }
}

Candidate ScoreByNorm(const Scorer& scorer, Slot slot) {
  return {static_cast<float>(std::min<double>(scorer.Norm(slot), FLT_MAX)), slot};
}

}  // namespace

GraphBuilder::GraphBuilder(Graph& graph, const SlotBitmap& live, const SlotBitmap& removing,
                           const std::atomic<uint64_t>& slot_count, uint32_t ef_construction)
    : graph_(graph),
      live_(live),
      removing_(removing),
      slot_count_(slot_count),
      selector_(graph, live),
      ef_construction_(ef_construction) {}

void GraphBuilder::InsertNode(const Scorer& scorer, Slot slot, LinkScratch* scratch) {
  const int level = graph_.LevelOf(slot);
  scorer.PrepareNode(slot, &scratch->node);
  for (;;) {
    const Graph::EntryPoint entry = graph_.entry_point();
    if (entry.slot == kNoSlot) {
      if (!graph_.ReplaceEntryPoint(entry, {slot, level})) continue;
      graph_.set_root(slot);
      break;
    }
    if (!removing_.Test(entry.slot)) {
      if (TryInsertNode(scorer, slot, level, entry, ef_construction_, scratch)) break;
    } else {
      // The consolidator is removing the entry point and will choose a new one shortly.
      sched_yield();
    }
  }
  OfferAsEntryPoint(scorer, slot, scratch);
}

bool GraphBuilder::InsertNodeNear(const Scorer& scorer, Slot slot, std::span<const Slot> near,
                                  absl::FunctionRef<bool(Slot neighbor)> can_rank,
                                  LinkScratch* scratch) {
  const Graph::EntryPoint entry = graph_.entry_point();
  if (entry.slot == kNoSlot || removing_.Test(entry.slot)) return false;
  const GraphSearcher graph_searcher(graph_, scorer, slot_count_.load(std::memory_order_acquire));
  const int level = graph_.LevelOf(slot);
  scorer.PrepareNode(slot, &scratch->node);
  if (level > 0) FindUpperNeighbors(graph_searcher, scorer, slot, level, entry, scratch);
  scratch->graph_search.starts.clear();
  graph_searcher.AddStarts(scratch->node, near, &scratch->graph_search);
  Beam beam{.width = NeighborSelector::kSortedFactor * graph_.m(),
            .expanded_max = std::max(ef_construction_ / kExpandedDivisor, kExpandedMin)};
  if (scorer.space().dimension() >= kWideDimensionMin) {
    beam.width += beam.width / 2;
    beam.expanded_max *= kWideExpandedFactor;
  }
  graph_searcher.SearchLayer(scratch->node, 0, beam, &scratch->graph_search);
  const CandidatePool& pool = scratch->graph_search.pool;
  if (!can_rank(pool[std::min(kTypicalNeighborRank, pool.size() - 1)].slot)) return false;
  std::vector<Candidate>& candidates = scratch->candidates;
  candidates.clear();
  for (size_t i = 0; i < pool.size(); ++i) candidates.push_back(pool[i]);
  // Distant candidates provide the long links.
  for (const Candidate& start : scratch->graph_search.starts) {
    if (start.distance > pool.bound()) candidates.push_back(start);
  }
  std::erase_if(candidates, [&](const Candidate& each) { return removing_.Test(each.slot); });
  PrepareSelection(scorer, slot, 0, entry, scratch);
  selector_.SelectFromPartlySorted(scorer, graph_.m(), scratch);
  if (scratch->selected.size() < std::min<size_t>(kSelectedMin, graph_.m())) return false;
  scratch->lists[0] = scratch->selected;
  if (!LinkNode(scorer, slot, level, entry, scratch)) return false;
  OfferAsEntryPoint(scorer, slot, scratch);
  return true;
}

// Fills scratch->lists for the layers above 0, with a narrower search than FindNeighbors.
void GraphBuilder::FindUpperNeighbors(const GraphSearcher& graph_searcher, const Scorer& scorer,
                                      Slot slot, int level, Graph::EntryPoint entry,
                                      LinkScratch* scratch) {
  const size_t ef = std::max(ef_construction_ / kUpperLayerEfDivisor, graph_.m());
  graph_searcher.Descend(scratch->node, entry, level, ef, &scratch->graph_search);
  for (int l = std::min(level, entry.level); l > 0; --l) {
    FindCandidates(graph_searcher, slot, l, ef, scratch);
    PrepareSelection(scorer, slot, l, entry, scratch);
    selector_.SelectForNewNode(scorer, graph_.m(), scratch);
    scratch->lists[static_cast<size_t>(l)] = scratch->selected;
    GraphSearcher::StartFromResults(&scratch->graph_search);
  }
}

// The nodes farthest from their parents serve as extra entry points, because they are likely to be
// outliers or to lead to isolated clusters. The root has no parent and is always included.
Candidate GraphBuilder::ScoreByParent(const Scorer& scorer, Slot slot, LinkScratch* scratch) const {
  const Slot parent = graph_.Parent(slot);
  if (parent == kNoSlot) return {FLT_MAX, slot};
  scorer.PrepareNode(slot, &scratch->origin);
  return {
      scorer.ComparableDistance(scratch->origin, parent, scorer.Distance(scratch->origin, parent)),
      slot};
}

void GraphBuilder::OfferAsEntryPoint(const Scorer& scorer, Slot slot, LinkScratch* scratch) {
  if (graph_.IsDuplicate(slot)) return;
  graph_.extra_entry_points().Offer(ScoreByParent(scorer, slot, scratch));
  if (scorer.space().metric() == Metric::kDot)
    graph_.max_norm_nodes().Offer(ScoreByNorm(scorer, slot));
}

void GraphBuilder::RebuildEntryPoints(const Scorer& scorer, uint64_t first, uint64_t end,
                                      LinkScratch* scratch) {
  constexpr uint64_t kPrefetchDistance = 8;
  constexpr uint64_t kSlotsPerOffer = 16 * EntryPointSet::kCountMax;
  const uint64_t count = slot_count_.load(std::memory_order_acquire);
  for (; first < end; first += kSlotsPerOffer) {
    std::vector<Candidate> by_parent;
    std::vector<Candidate> by_norm;
    for (uint64_t i = first; i < std::min(first + kSlotsPerOffer, end); ++i) {
      const Slot prefetch_slot =
          graph_.Parent(static_cast<Slot>(std::min(i + kPrefetchDistance, count - 1)));
      if (prefetch_slot < count) scorer.Prefetch(scorer.Row(prefetch_slot));
      const auto slot = static_cast<Slot>(i);
      if (!(graph_.State(slot) & Graph::kIndexed) || graph_.IsDuplicate(slot)) continue;
      by_parent.push_back(ScoreByParent(scorer, slot, scratch));
      if (scorer.space().metric() == Metric::kDot) by_norm.push_back(ScoreByNorm(scorer, slot));
    }
    graph_.extra_entry_points().OfferAll(std::move(by_parent));
    graph_.max_norm_nodes().OfferAll(std::move(by_norm));
  }
}

bool GraphBuilder::TryInsertNode(const Scorer& scorer, Slot slot, int level,
                                 Graph::EntryPoint entry, size_t ef, LinkScratch* scratch) {
  // The slot count must be loaded after `entry` was read, so that entry.slot < slot count.
  const GraphSearcher graph_searcher(graph_, scorer, slot_count_.load(std::memory_order_acquire));
  if (!FindNeighbors(graph_searcher, scorer, slot, level, entry, ef, scratch)) {
    // The quantized codes are too imprecise to rank the candidates. Use full-precision vectors.
    const Scorer floats = scorer.WithFloats();
    floats.PrepareNode(slot, &scratch->node);
    // Low-bit codes need this more often, so a narrow beam limits the disk reads.
    const bool is_narrow = scorer.uses_low_bit_codes() && !scorer.space().vectors().is_in_memory();
    const size_t float_ef = is_narrow ? std::min<size_t>(ef, graph_.degree_max(0)) : ef;
    const bool inserted = TryInsertNode(floats, slot, level, entry, float_ef, scratch);
    if (!inserted) scorer.PrepareNode(slot, &scratch->node);  // InsertNode retries with `scorer`.
    return inserted;
  }
  return LinkNode(scorer, slot, level, entry, scratch);
}

bool GraphBuilder::LinkNode(const Scorer& scorer, Slot slot, int level, Graph::EntryPoint entry,
                            LinkScratch* scratch) {
  const bool is_orphan = graph_.Parent(slot) == kNoSlot && graph_.root() != slot;
  if (is_orphan && graph_.NextDuplicate(slot) == kNoSlot) {
    const Slot duplicate = FindDuplicate(scorer, slot, scratch->nearest);
    if (duplicate != kNoSlot && ChainDuplicate(scorer, duplicate, slot, scratch)) return true;
  }
  if (scratch->lists[0].empty()) return entry.slot == slot;  // The node has no neighbors.
  // Set all outgoing links before adding any incoming link, and add those from layer 0 upward. A
  // search that reaches the node on any layer can then continue from it.
  const int top = std::min(level, entry.level);
  for (int l = 0; l <= top; ++l) SetOutgoingLinks(slot, l, scratch);
  for (const Slot neighbor : scratch->lists[0]) PrefetchLinks(graph_, neighbor);
  if (is_orphan && !AttachToParent(scorer, slot, scratch)) return false;
  for (int l = 0; l <= top; ++l) {
    for (const Slot neighbor : scratch->lists[static_cast<size_t>(l)]) {
      AddLink(scorer, neighbor, l, slot, scratch);
    }
  }
  for (Graph::EntryPoint current = graph_.entry_point();
       level > current.level || current.slot == kNoSlot; current = graph_.entry_point()) {
    if (graph_.ReplaceEntryPoint(current, {slot, level})) break;
  }
  return true;
}

// Searches one layer and fills scratch->candidates. Returns the number of live candidates.
size_t GraphBuilder::FindCandidates(const GraphSearcher& graph_searcher, Slot slot, int level,
                                    size_t ef, LinkScratch* scratch) {
  graph_searcher.SearchLayer(scratch->node, level, {.width = ef}, &scratch->graph_search);
  const CandidatePool& pool = scratch->graph_search.pool;
  scratch->candidates.clear();
  size_t live_count = 0;
  for (size_t i = 0; i < pool.size(); ++i) {
    if (pool[i].slot == slot || removing_.Test(pool[i].slot)) continue;
    scratch->candidates.push_back(pool[i]);
    live_count += live_.Test(pool[i].slot);
  }
  return live_count;
}

// Readies scratch->candidates for the selection of a new node's neighbors on one layer.
void GraphBuilder::PrepareSelection(const Scorer& scorer, Slot slot, int level,
                                    Graph::EntryPoint entry, LinkScratch* scratch) {
  std::vector<Candidate>& candidates = scratch->candidates;
  selector_.PreferLive(&candidates);
  if (level == 0) {
    scratch->nearest.assign(
        candidates.begin(),
        candidates.begin() + std::min(candidates.size(), kDuplicateCandidatesMax));
  }
  if (candidates.empty() && entry.slot != slot && !removing_.Test(entry.slot)) {
    candidates.push_back({scorer.Distance(scratch->node, entry.slot), entry.slot});
  }
}

// Fills scratch->lists for each layer that contains both the node and the entry point.
bool GraphBuilder::FindNeighbors(const GraphSearcher& graph_searcher, const Scorer& scorer,
                                 Slot slot, int level, Graph::EntryPoint entry, size_t ef_min,
                                 LinkScratch* scratch) {
  graph_searcher.Descend(scratch->node, entry, level, ef_min, &scratch->graph_search);
  for (int l = std::min(level, entry.level); l >= 0; --l) {
    std::vector<Slot>& list = scratch->lists[static_cast<size_t>(l)];
    list.clear();
    for (size_t ef = ef_min;; ef *= kEfGrowth) {
      const size_t live_count = FindCandidates(graph_searcher, slot, l, ef, scratch);
      if (l == 0 && selector_.CodesAreTooNoisy(scorer, slot, scratch)) return false;
      PrepareSelection(scorer, slot, l, entry, scratch);
      selector_.SelectForNewNode(scorer, graph_.m(), scratch);
      const bool has_few_neighbors = l == 0 && scratch->selected.size() < kSelectedMin;
      const bool is_last_attempt = !scratch->graph_search.pool.full() ||
                                   ef >= ef_min * kEfGrowthMax ||
                                   (live_count >= graph_.m() && !has_few_neighbors);
      // If this attempt found few neighbors, keep them even if a larger ef is tried next. Later
      // searches with a small ef will also end at these nodes and need a link to the new node.
      if (has_few_neighbors || is_last_attempt) AddMissing(scratch->selected, &list);
      if (is_last_attempt) break;
    }
    GraphSearcher::StartFromResults(&scratch->graph_search);
  }
  return true;
}

// Sets the node's neighbor list to the selected neighbors. A node that is being inserted again
// already has spanning tree edges. Those are kept at the front of the list.
void GraphBuilder::SetOutgoingLinks(Slot slot, int level, LinkScratch* scratch) {
  std::vector<Slot>& list = scratch->neighbors;
  Graph::NodeLock lock(graph_, slot);
  graph_.CopyLinks(slot, level, &list);
  std::erase_if(list, [&](Slot other) { return level > 0 || !graph_.IsTreeEdge(slot, other); });
  AddMissing(scratch->lists[static_cast<size_t>(level)], &list);
  list.resize(std::min<size_t>(list.size(), graph_.degree_max(level)));
  graph_.SetLinks(slot, level, list);
}

void GraphBuilder::AddLink(const Scorer& scorer, Slot from, int level, Slot to,
                           LinkScratch* scratch) {
  Graph::NodeLock lock(graph_, from);
  if (!removing_.Test(from)) AddLinkLocked(scorer, from, level, to, scratch);
}

void GraphBuilder::AddLinkLocked(const Scorer& scorer, Slot from, int level, Slot to,
                                 LinkScratch* scratch) {
  std::vector<Slot>& neighbors = scratch->neighbors;
  graph_.CopyLinks(from, level, &neighbors);
  if (std::ranges::contains(neighbors, to)) return;
  if (neighbors.size() < graph_.degree_max(level)) {
    graph_.SetLink(from, level, neighbors.size(), to);
    return;
  }
  // If `from` has duplicates, its first link points to the next one in the chain. Skip duplicates
  // that are being removed, so that erasing the links to removed nodes does not break the chain.
  const Slot duplicate = level == 0 ? NextSurvivingDuplicate(from) : kNoSlot;
  if (duplicate != kNoSlot) neighbors.front() = duplicate;
  neighbors.push_back(to);
  std::erase_if(neighbors, [&](Slot slot) { return removing_.Test(slot); });
  selector_.ComputeCandidates(scorer, from, scratch);
  scratch->selected.clear();
  if (level == 0) selector_.SelectTreeEdges(from, scratch);
  selector_.PreferLive(&scratch->candidates);
  const size_t degree_max = graph_.degree_max(level);
  selector_.SelectWithReplacement(scorer, degree_max - degree_max / kSlackDivisor, scratch);
  graph_.SetLinks(from, level, scratch->selected);
}

// Attaches `slot` to the nearest neighbor that can take another child, or otherwise to a descendant
// of a neighbor (a leaf can always take a child). Returns false if all neighbors are now being
// removed.
bool GraphBuilder::AttachToParent(const Scorer& scorer, Slot slot, LinkScratch* scratch) {
  std::vector<Slot>& parent_candidates = scratch->parent_candidates;
  parent_candidates = scratch->lists[0];
  for (size_t i = 0; i < parent_candidates.size(); ++i) {
    const Slot candidate = parent_candidates[i];
    if (TrySetParent(scorer, candidate, slot, scratch)) return true;
    if (candidate == slot) continue;  // A node's descendants cannot be its parent.
    graph_.ForEachLink(candidate, 0, [&](Slot other) {
      if (graph_.Parent(other) == candidate && !graph_.IsDuplicate(other))
        parent_candidates.push_back(other);
    });
  }
  return false;
}

// Makes `parent` the parent of `slot`. Returns false if `parent` is being removed or has the
// maximum number of children.
bool GraphBuilder::TrySetParent(const Scorer& scorer, Slot parent, Slot slot,
                                LinkScratch* scratch) {
  if (parent == slot || graph_.IsDuplicate(parent)) return false;
  {
    Graph::NodeLock lock(graph_, parent);
    if (removing_.Test(parent)) return false;
    uint32_t children = 0;
    graph_.ForEachLink(parent, 0, [&](Slot other) {
      children += graph_.Parent(other) == parent && !removing_.Test(other);
    });
    if (children >= graph_.children_max()) return false;
    graph_.SetParent(slot, parent);
    AddLinkLocked(scorer, parent, 0, slot, scratch);
  }
  AddLink(scorer, slot, 0, parent, scratch);
  return true;
}

// Finds a new parent for a node whose parent is being removed.
void GraphBuilder::ReplaceParent(const Scorer& scorer, Slot slot, LinkScratch* scratch) {
  std::vector<Slot>& parent_candidates = scratch->parent_candidates;
  graph_.CopyLinks(slot, 0, &parent_candidates);
  for (const Slot neighbor : parent_candidates) {
    if (!IsDescendant(neighbor, slot) && TrySetParent(scorer, neighbor, slot, scratch)) return;
  }
  // Every neighbor is a descendant or cannot take another child.
  const Slot ancestor = SurvivingAncestor(slot);
  if (ancestor == kNoSlot) {
    graph_.SetParent(slot, kNoSlot);
    graph_.set_root(slot);
    return;
  }
  scratch->lists[0] = {ancestor};
  AttachToParent(scorer, slot, scratch);
}

// Returns true if `slot` is a descendant of `ancestor`, or if the path is too long to tell.
bool GraphBuilder::IsDescendant(Slot slot, Slot ancestor) const {
  constexpr int kAncestorsMax = 256;
  for (int i = 0; i < kAncestorsMax; ++i) {
    if (slot == kNoSlot) return false;
    if (slot == ancestor) return true;
    slot = graph_.Parent(slot);
  }
  return true;
}

// Returns the nearest ancestor that is not being removed. If all ancestors, including the old root,
// are being removed, returns the new root. Returns kNoSlot if no new root has been chosen yet.
Slot GraphBuilder::SurvivingAncestor(Slot slot) {
  Slot ancestor = graph_.Parent(slot);
  while (ancestor != kNoSlot && removing_.Test(ancestor)) {
    const Slot next = graph_.Parent(ancestor);
    // Path halving, as in union-find, shortens later lookups. It is safe because nothing else reads
    // the parent pointers of removed nodes.
    if (next != kNoSlot && removing_.Test(next)) graph_.SetParent(ancestor, graph_.Parent(next));
    ancestor = graph_.Parent(ancestor);
  }
  if (ancestor != kNoSlot) return ancestor;
  const Slot root = graph_.root();
  return root != kNoSlot && !removing_.Test(root) && root != slot ? root : kNoSlot;
}

// Returns a live chain head among `candidates` whose vector is identical to that of `slot`, or
// kNoSlot.
Slot GraphBuilder::FindDuplicate(const Scorer& scorer, Slot slot,
                                 const std::vector<Candidate>& candidates) const {
  for (const Candidate& candidate : candidates) {
    if (!selector_.IsDuplicate(scorer, candidate)) break;
    if (live_.Test(candidate.slot) && scorer.space().vectors().Equal(slot, candidate.slot)) {
      return candidate.slot;
    }
  }
  return kNoSlot;
}

// Inserts `slot` into the duplicate chain directly after `head`. Returns false if `head` is being
// removed or is no longer a chain head.
bool GraphBuilder::ChainDuplicate(const Scorer& scorer, Slot head, Slot slot,
                                  LinkScratch* scratch) {
  Graph::NodeLock lock(graph_, head);
  if (removing_.Test(head) || graph_.IsDuplicate(head)) return false;
  const Slot next = NextSurvivingDuplicate(head);
  graph_.MarkDuplicate(slot);
  graph_.SetParent(slot, head);
  graph_.SetLinks(slot, 0, next != kNoSlot ? std::vector<Slot>{next, head} : std::vector{head});
  ReplaceNextDuplicate(scorer, head, slot, scratch);
  return true;
}

// The caller must hold the lock of `slot`. `next` may be kNoSlot.
void GraphBuilder::ReplaceNextDuplicate(const Scorer& scorer, Slot slot, Slot next,
                                        LinkScratch* scratch) {
  std::vector<Slot>& links = scratch->neighbors;
  graph_.CopyLinks(slot, 0, &links);
  if (graph_.NextDuplicate(slot) != kNoSlot) links.erase(links.begin());
  if (next != kNoSlot && links.size() == graph_.degree_max(0)) {
    AddLinkLocked(scorer, slot, 0, next, scratch);
    return;
  }
  if (next != kNoSlot) links.insert(links.begin(), next);
  graph_.SetLinks(slot, 0, links);
}

Slot GraphBuilder::NextSurvivingDuplicate(Slot slot) const {
  do {
    slot = graph_.NextDuplicate(slot);
  } while (slot != kNoSlot && removing_.Test(slot));
  return slot;
}

// Promotes the next surviving duplicate to chain head. `old_head` is being removed.
void GraphBuilder::PromoteDuplicate(const Scorer& scorer, Slot old_head, LinkScratch* scratch) {
  const Slot promoted = NextSurvivingDuplicate(old_head);
  // Each duplicate links back to its head. Unmark the new head before writing those links.
  // Otherwise they would be stored as links to a next duplicate, and the chain would form a cycle.
  graph_.UnmarkDuplicate(promoted);
  const Slot next = NextSurvivingDuplicate(promoted);
  for (Slot duplicate = next; duplicate != kNoSlot;) {
    const Slot next_duplicate = NextSurvivingDuplicate(duplicate);
    graph_.SetParent(duplicate, promoted);
    graph_.SetLinks(duplicate, 0,
                    next_duplicate != kNoSlot ? std::vector<Slot>{next_duplicate, promoted}
                                              : std::vector{promoted});
    duplicate = next_duplicate;
  }
  graph_.SetParent(promoted, kNoSlot);
  graph_.SetLinks(promoted, 0, next != kNoSlot ? std::vector<Slot>{next} : std::vector<Slot>{});
  InsertNode(scorer, promoted, scratch);
}

// If the duplicate after `slot` in its chain is being removed, links `slot` to the next surviving
// duplicate instead and returns true.
bool GraphBuilder::UnlinkRemovedDuplicates(const Scorer& scorer, Slot slot, LinkScratch* scratch) {
  const Slot next = graph_.NextDuplicate(slot);
  if (next == kNoSlot || !removing_.Test(next)) return false;
  Graph::NodeLock lock(graph_, slot);
  ReplaceNextDuplicate(scorer, slot, NextSurvivingDuplicate(slot), scratch);
  return true;
}

bool GraphBuilder::Reparent(const Scorer& scorer, Slot slot, LinkScratch* scratch) {
  const Slot parent = graph_.Parent(slot);
  if (parent == kNoSlot || !removing_.Test(parent)) return false;
  if (graph_.IsDuplicate(slot)) {
    PromoteDuplicate(scorer, parent, scratch);
  } else {
    ReplaceParent(scorer, slot, scratch);
    OfferAsEntryPoint(scorer, slot, scratch);
  }
  return true;
}

bool GraphBuilder::Repair(const Scorer& scorer, Slot slot, LinkScratch* scratch) {
  bool repaired = UnlinkRemovedDuplicates(scorer, slot, scratch);
  if (graph_.IsDuplicate(slot)) return repaired;
  bool needs_reinsertion = false;
  for (int level = graph_.LevelOf(slot); level >= 0; --level) {
    if (!RepairLevel(scorer, slot, level, scratch)) continue;
    repaired = true;
    needs_reinsertion = level == 0 && scratch->selected.size() < kLinksMin;
  }
  // Nearly all of the node's neighbors were removed, so it probably lost most incoming links too.
  if (needs_reinsertion) InsertNode(scorer, slot, scratch);
  return repaired;
}

bool GraphBuilder::RepairLevel(const Scorer& scorer, Slot slot, int level, LinkScratch* scratch) {
  Graph::NodeLock lock(graph_, slot);
  std::vector<Slot>& list = scratch->selected;
  graph_.CopyLinks(slot, level, &list);
  const auto is_being_removed = [&](Slot other) { return removing_.Test(other); };
  if (std::none_of(list.begin(), list.end(), is_being_removed)) return false;

  const uint64_t slot_count = slot_count_.load(std::memory_order_acquire);
  VisitedSet& seen = scratch->graph_search.visited;
  seen.Reset(slot_count);
  seen.Insert(slot);
  for (const Slot neighbor : list) {
    if (level == 0 && is_being_removed(neighbor)) PrefetchLinks(graph_, neighbor);
    if (neighbor < slot_count) seen.Insert(neighbor);
  }
  std::vector<Slot>& neighbors = scratch->neighbors;
  std::vector<Slot>& neighbor_links = scratch->lists[0];
  neighbors.clear();
  for (const Slot neighbor : list) {
    if (!is_being_removed(neighbor)) continue;
    graph_.CopyLinks(neighbor, level, &neighbor_links);
    size_t candidate_count = 0;
    for (size_t i = 0; i < neighbor_links.size() && candidate_count < kRepairCandidatesMax; ++i) {
      const Slot other = neighbor_links[i % 2 == 0 ? i / 2 : neighbor_links.size() - 1 - i / 2];
      if (other >= slot_count || is_being_removed(other) || graph_.IsDuplicate(other)) continue;
      ++candidate_count;
      if (seen.Insert(other)) neighbors.push_back(other);
    }
  }
  std::erase_if(list, is_being_removed);
  selector_.ComputeCandidates(scorer, slot, scratch);
  std::vector<Candidate>& candidates = scratch->candidates;
  if (!candidates.empty() && selector_.IsDuplicate(scorer, candidates.front())) {
    // The nearest candidate has the same vector as this node. A neighbor list may hold only a
    // limited number of such neighbors, including existing ones, so select the whole list again.
    neighbors.insert(neighbors.end(), list.begin(), list.end());
    selector_.ComputeCandidates(scorer, slot, scratch);
    list.clear();
    if (level == 0) selector_.SelectTreeEdges(slot, scratch);
    selector_.PreferLive(&candidates);
    selector_.Select(scorer, graph_.degree_max(level), scratch);
  } else {
    selector_.PreferLive(&candidates);
    selector_.SelectAllowingDuplicates(scorer, graph_.degree_max(level), scratch);
  }
  graph_.SetLinks(slot, level, list);
  return true;
}

}  // namespace vectron::index
