#include "index/hnsw/graph/consolidator.h"

#include <algorithm>
#include <utility>

namespace vectron::index {
namespace {

// A consolidation pass, which removes deleted nodes from the graph, starts when 1/kDeadDivisor of
// the nodes are deleted.
constexpr uint64_t kDeadDivisor = 10;
// A pass starts early once searches that found mostly deleted nodes have wasted about as much time
// as the pass would take. One such search wastes about 300 us and a pass takes about 100 ns per
// neighbor list, so one search costs roughly as much as this many lists.
constexpr uint64_t kListsPerMostlyDeletedSearch = 4096;
// One call to Sweep stops when it has examined kSlotsPerStep slots or made kRepairsPerStep repairs.
constexpr uint64_t kSlotsPerStep = 8192;
constexpr uint64_t kRepairsPerStep = 256;

}  // namespace

Consolidator::Consolidator(Context context) : context_(std::move(context)) {}

void Consolidator::AddDead(Slot slot, uint64_t sequence) {
  MutexLock lock(dead_mutex_);
  dead_.push_back({slot, sequence});
}

bool Consolidator::Step(std::vector<Slot>* freed) {
  if (!mutex_.TryLock()) return false;
  RequeueDeferred();
  const bool freed_never_indexed = FreeNeverIndexed(freed);
  bool made_progress = true;
  switch (phase_) {
    case Phase::kIdle:
      made_progress = MaybeStartPass();
      break;
    case Phase::kWaitForBuilders:
      made_progress = context_.epochs.CanReclaim(epoch_);
      if (!made_progress) break;
      context_.graph.extra_entry_points().Remove(context_.removing);
      context_.graph.max_norm_nodes().Remove(context_.removing);
      next_slot_ = 0;
      end_slot_ = context_.slot_count.load(std::memory_order_acquire);
      phase_ = Phase::kReparent;
      break;
    case Phase::kReparent:
      Sweep();
      if (next_slot_ < end_slot_) break;
      next_slot_ = 0;
      phase_ = Phase::kRepair;
      break;
    case Phase::kRepair:
      Sweep();
      if (next_slot_ < end_slot_) break;
      ClearRemovedStates();
      epoch_ = context_.epochs.Advance();
      phase_ = Phase::kWaitForReaders;
      break;
    case Phase::kWaitForReaders:
      made_progress = context_.epochs.CanReclaim(epoch_);
      if (!made_progress) break;
      Free(freed);
      scratch_.reset();
      phase_ = Phase::kIdle;
      break;
  }
  mutex_.Unlock();
  return made_progress || freed_never_indexed;
}

bool Consolidator::RequestPurge(uint64_t sequence) {
  MutexLock lock(mutex_);
  if (oldest_removing_sequence_ < sequence || !never_indexed_.empty()) return false;
  const auto is_older = [sequence](const Tombstone& dead) { return dead.sequence < sequence; };
  if (std::any_of(deferred_.begin(), deferred_.end(), is_older)) return false;
  MutexLock dead_lock(dead_mutex_);
  is_purge_requested_ = std::any_of(dead_.begin(), dead_.end(), is_older);
  return !is_purge_requested_;
}

bool Consolidator::MaybeStartPass() {
  const uint64_t indexed_vector_count =
      context_.indexed_vector_count.load(std::memory_order_relaxed);
  const uint64_t dead = context_.dead_count.load(std::memory_order_relaxed) - deferred_.size() -
                        never_indexed_.size();
  const uint64_t slowed_searches =
      context_.mostly_deleted_search_count.load(std::memory_order_relaxed);
  const bool searches_waste_too_much =
      slowed_searches > 0 && slowed_searches * kListsPerMostlyDeletedSearch >= indexed_vector_count;
  const bool start_early = std::exchange(is_purge_requested_, false) || searches_waste_too_much;
  if (dead == 0 || (!start_early && dead * kDeadDivisor < indexed_vector_count)) return false;
  context_.mostly_deleted_search_count.store(0, std::memory_order_relaxed);
  SelectSlotsToRemove();
  if (removing_slots_.empty()) return false;
  for (const Slot slot : removing_slots_) context_.removing.Set(slot);
  MoveEntryPoint();
  epoch_ = context_.epochs.Advance();
  scratch_ = std::make_unique<LinkScratch>();
  phase_ = Phase::kWaitForBuilders;
  return true;
}

std::vector<Consolidator::Tombstone> Consolidator::DrainDead(SnapshotPinCheck* is_pinned) {
  std::vector<Tombstone> dead;
  MutexLock lock(dead_mutex_);
  dead.swap(dead_);
  // A snapshot pins a slot only if the snapshot was taken before the slot was deleted. List the
  // open snapshots after taking the tombstones, so that no snapshot that pins one is missed.
  const uint64_t oldest_snapshot = context_.oldest_snapshot();
  *is_pinned = context_.make_pin_check();
  if (deferred_.empty()) deferred_snapshot_ = oldest_snapshot;
  return dead;
}

void Consolidator::PutBack(const std::vector<Tombstone>& remaining) {
  tombstone_scan_threshold_ = kTombstoneScanThresholdMin + 2 * remaining.size();
  MutexLock lock(dead_mutex_);
  dead_.insert(dead_.end(), remaining.begin(), remaining.end());
}

void Consolidator::SelectSlotsToRemove() {
  SnapshotPinCheck is_pinned;
  std::vector<Tombstone> remaining;
  for (const Tombstone& dead : DrainDead(&is_pinned)) {
    if (is_pinned(dead.slot, dead.sequence)) {
      deferred_.push_back(dead);
    } else if (context_.graph.State(dead.slot) & Graph::kDequeued) {
      removing_slots_.push_back(dead.slot);
      oldest_removing_sequence_ = std::min(oldest_removing_sequence_, dead.sequence);
    } else {
      remaining.push_back(dead);
    }
  }
  PutBack(remaining);
}

// When vectors are replaced faster than they are indexed, most deleted vectors were never added to
// the graph, so they can be freed without a pass.
bool Consolidator::FreeNeverIndexed(std::vector<Slot>* freed) {
  if (!never_indexed_.empty()) {
    if (!context_.epochs.CanReclaim(never_indexed_epoch_)) return false;
    context_.dead_count.fetch_sub(never_indexed_.size(), std::memory_order_relaxed);
    freed->insert(freed->end(), never_indexed_.begin(), never_indexed_.end());
    never_indexed_.clear();
    return true;
  }
  {
    MutexLock lock(dead_mutex_);
    if (dead_.size() < tombstone_scan_threshold_) return false;
  }
  SnapshotPinCheck is_pinned;
  std::vector<Tombstone> remaining;
  for (const Tombstone& dead : DrainDead(&is_pinned)) {
    const uint8_t state = context_.graph.State(dead.slot);
    if ((state & Graph::kIndexed) || !(state & Graph::kDequeued)) {
      remaining.push_back(dead);
    } else if (is_pinned(dead.slot, dead.sequence)) {
      deferred_.push_back(dead);
    } else {
      context_.graph.ClearState(dead.slot);
      never_indexed_.push_back(dead.slot);
    }
  }
  PutBack(remaining);
  never_indexed_epoch_ = context_.epochs.Advance();
  return true;
}

// Moves the deferred slots back to dead_ once the oldest snapshot has been released. If a newer
// snapshot still pins one of them, that slot is deferred again later.
void Consolidator::RequeueDeferred() {
  if (deferred_.empty() || context_.oldest_snapshot() == deferred_snapshot_) return;
  MutexLock lock(dead_mutex_);
  dead_.insert(dead_.end(), deferred_.begin(), deferred_.end());
  deferred_.clear();
}

// If this pass removes the entry point, replaces it with the highest-level live node. If no node is
// live, uses the highest-level deleted node that stays in the graph.
void Consolidator::MoveEntryPoint() {
  Graph& graph = context_.graph;
  for (;;) {
    const Graph::EntryPoint entry = graph.entry_point();
    if (entry.slot == kNoSlot || !context_.removing.Test(entry.slot)) return;
    Graph::EntryPoint best;
    bool best_is_live = false;
    const uint64_t slot_count = context_.slot_count.load(std::memory_order_acquire);
    for (uint64_t i = 0; i < slot_count; ++i) {
      const auto slot = static_cast<Slot>(i);
      if ((graph.State(slot) & (Graph::kIndexed | Graph::kDuplicate)) != Graph::kIndexed) continue;
      if (context_.removing.Test(slot)) continue;
      const bool is_live = context_.live.Test(slot);
      const int level = graph.LevelOf(slot);
      if (best.slot != kNoSlot &&
          std::pair(is_live, level) <= std::pair(best_is_live, best.level)) {
        continue;
      }
      best = {slot, level};
      best_is_live = is_live;
    }
    if (graph.ReplaceEntryPoint(entry, best)) return;
  }
}

// Called once no links to the removed nodes remain, so graph searches cannot reach them. Clears
// their state so that code that iterates over all slots skips them too.
void Consolidator::ClearRemovedStates() {
  uint64_t indexed_count = 0;
  for (const Slot slot : removing_slots_) {
    indexed_count += (context_.graph.State(slot) & Graph::kIndexed) != 0;
    context_.graph.ClearState(slot);
  }
  context_.indexed_vector_count.fetch_sub(indexed_count, std::memory_order_relaxed);
}

void Consolidator::Free(std::vector<Slot>* freed) {
  for (const Slot slot : removing_slots_) context_.removing.Clear(slot);
  context_.dead_count.fetch_sub(removing_slots_.size(), std::memory_order_relaxed);
  // Most of the searches counted during this pass found the nodes that were just removed, so they
  // must not trigger another pass.
  context_.mostly_deleted_search_count.store(0, std::memory_order_relaxed);
  freed->insert(freed->end(), removing_slots_.begin(), removing_slots_.end());
  removing_slots_.clear();
  oldest_removing_sequence_ = kNoSnapshot;
}

void Consolidator::Sweep() {
  const EpochManager::Guard guard = context_.epochs.Enter();
  const Scorer scorer = context_.scorer();
  uint64_t repairs = 0;
  const uint64_t end = std::min(end_slot_, next_slot_ + kSlotsPerStep);
  while (next_slot_ < end && repairs < kRepairsPerStep) {
    const auto slot = static_cast<Slot>(next_slot_++);
    if (!(context_.graph.State(slot) & Graph::kIndexed) || context_.removing.Test(slot)) continue;
    repairs += phase_ == Phase::kReparent ? context_.builder.Reparent(scorer, slot, scratch_.get())
                                          : context_.builder.Repair(scorer, slot, scratch_.get());
  }
}

}  // namespace vectron::index
