#include "index/hnsw/bulk/bulk_builder.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/coverage_mark.h"

namespace vectron::index {
namespace {

// Larger batches are hardly cheaper per vector.
constexpr uint64_t kBatchSizeMax = 32'768;
// Once there is a partition, a batch may be this many times smaller than the first one.
constexpr uint64_t kLaterBatchDivisor = 4;
// A batch reads the codes of almost the whole graph, so its size must grow with the graph.
constexpr uint64_t kSlotsPerBatchNodeMax = 1024;
constexpr std::chrono::seconds kPartitionLifetime{60};
// A thread that finds all tasks of a phase taken waits this long, then turns to other indexes.
constexpr std::chrono::milliseconds kPhaseWaitMax{1};
// A batch uses floats if the codes were too coarse for more than one in this many recent nodes.
constexpr uint64_t kCoarseDivisor = 8;
// The minimum number of candidates from which a node starts its search.
constexpr size_t kCandidateCountMin = 32;

// Returns whether the quantization error of `slot` is too large to rank its neighbors, of which
// `neighbor` is a typical one. This is the case for a clipped vector, and within a cluster that is
// not much wider than a quantization step. Reads at most the full vector of `slot`.
bool IsCodeTooCoarse(const VectorSpace& space, const CodeSet& codes, Slot slot, Slot neighbor) {
  // The error of low-bit codes is always comparable to the distances. They are used unless they
  // can hardly tell the neighbors apart.
  constexpr double kLowBitSquaredRatioMin = 0.25;
  constexpr double kSquaredRatioMin = 16;
  if (codes.rabitq != nullptr) {
    thread_local PreparedQuery prepared;
    codes.rabitq->PrepareCode(codes.Row(slot), &prepared);
    return codes.rabitq->SquaredDistanceInErrors(prepared, codes.Row(neighbor)) <
           kLowBitSquaredRatioMin;
  }
  thread_local std::vector<float> stored;
  thread_local std::vector<float> buffer;
  const size_t dimension = space.dimension();
  buffer.resize(3 * dimension);
  float* const exact = buffer.data();
  float* const decoded = exact + dimension;
  float* const other = decoded + dimension;
  space.Normalize(space.vectors().Vector(slot, &stored, /*read_error=*/nullptr), exact);
  codes.quantizer->Decode(codes.Row(slot), decoded);
  codes.quantizer->Decode(codes.Row(neighbor), other);
  double squared_error = 0;
  double squared_distance = 0;
  for (size_t d = 0; d < dimension; ++d) {
    const double x = decoded[d];
    squared_error += (x - exact[d]) * (x - exact[d]);
    squared_distance += (x - other[d]) * (x - other[d]);
  }
  return squared_distance < kSquaredRatioMin * squared_error;
}

}  // namespace

struct BulkBuilder::Batch {
  EpochManager::Guard guard;  // Keeps the codes and the candidates' slots valid.
  // Keeps the rows valid if `search` uses floats. It delays freeing evicted vectors.
  EpochManager::Guard row_guard;
  // The first entries are the nodes of `search`. The others are deleted or already in the graph.
  std::vector<UnindexedQueue::ClaimedEntry> entries;
  const CodeSet* codes = nullptr;  // The index's codes, if any.
  bool uses_codes = false;         // Whether `search` uses them.
  std::optional<CandidateSearch> search;
};

BulkBuilder::Step BulkBuilder::Next(Insertion* insertion) {
  MutexLock lock(mutex_);
  if (batch_ == nullptr && !MaybeStartBatch()) {
    return core_.unindexed.Claim(&insertion->entry) ? Step::kClaimed : Step::kIdle;
  }
  if (is_preparing_) {
    RunTask();
    return Step::kPrepared;
  }
  *insertion = {batch_->entries[next_], batch_, next_};
  if (++next_ == batch_->entries.size()) {
    batch_.reset();
    last_batch_time_ = core_.options.runtime->Now();
  }
  return Step::kClaimed;
}

bool BulkBuilder::MaybeStartBatch() {
  const HnswOptions& options = core_.options;
  if (partition_ != nullptr && options.runtime->Now() - last_batch_time_ > kPartitionLifetime) {
    partition_.reset();
  }
  const uint64_t slot_count = core_.SlotCount();
  const uint64_t count_min =
      std::max({options.bulk_backlog_min / (partition_ != nullptr ? kLaterBatchDivisor : 1),
                slot_count / kSlotsPerBatchNodeMax, uint64_t{1}});
  const uint64_t backlog = core_.unindexed.CountUnclaimed();
  if (backlog < count_min) return false;
  if (!core_.vectors.is_in_memory()) {
    // Without usable codes, a batch would read most vectors from disk.
    const EpochManager::Guard guard = core_.epochs.Enter();
    const auto any_codes = [](const CodeSet&) { return true; };
    if (core_.MakeScorerIf(/*read_error=*/nullptr, any_codes).uses_floats()) return false;
  }
  const uint64_t count = LimitBatchSize(std::min(backlog, kBatchSizeMax));
  if (count < std::min(count_min, kBatchSizeMax)) return false;
  const uint64_t bytes = CandidateSearch::EstimateBytes(options, slot_count, count);
  MemoryReservation reservation(options.memory);
  if (!reservation.Resize(bytes, MemoryNeed::kPreferred).ok()) return false;
  StartBatch(count);
  return true;
}

// A batch takes at most half of the spare memory, so that nothing has to be reclaimed for it and
// there is room for the batches of other indexes.
uint64_t BulkBuilder::LimitBatchSize(uint64_t count) const {
  const MemoryGovernor* const memory = core_.options.memory;
  if (memory == nullptr) return count;
  const uint64_t bytes_max = memory->SpareBytes() / 2;
  while (count > 0 && CandidateSearch::EstimateBytes(core_.options, core_.SlotCount(), count) +
                              CandidateSearch::kTaskBytesMax >
                          bytes_max) {
    count /= 2;
  }
  return count;
}

void BulkBuilder::StartBatch(uint64_t count) {
  batch_ = std::make_shared<Batch>();
  batch_->guard = core_.epochs.EnterLong();
  std::vector<Slot> nodes;
  std::vector<UnindexedQueue::ClaimedEntry> others;
  UnindexedQueue::ClaimedEntry entry;
  for (uint64_t i = 0; i < count && core_.unindexed.Claim(&entry); ++i) {
    if (core_.graph.State(entry.slot) & (Graph::kIndexed | Graph::kDead)) {
      others.push_back(entry);
    } else {
      batch_->entries.push_back(entry);
      nodes.push_back(entry.slot);
    }
  }
  batch_->entries.insert(batch_->entries.end(), others.begin(), others.end());
  next_ = 0;
  is_preparing_ = !nodes.empty();
  if (nodes.empty()) return;

  const bool were_coarse = coarse_count_.exchange(0) * kCoarseDivisor > inserted_count_.exchange(0);
  const CodeSet* const codes = core_.codes.current();
  batch_->codes = codes;
  batch_->uses_codes = codes != nullptr && (!core_.vectors.is_in_memory() ||
                                            !(were_coarse || codes->has_clipped_codes));
  if (!batch_->uses_codes) batch_->row_guard = core_.epochs.Enter();
  if (partition_ == nullptr) partition_ = std::make_unique<Partition>();
  batch_->search.emplace(
      core_.options, core_.graph,
      Scorer(core_.space, batch_->uses_codes ? codes : nullptr, /*read_error=*/nullptr),
      core_.SlotCount(), std::move(nodes), partition_.get());
}

void BulkBuilder::RunTask() {
  CandidateSearch& search = *batch_->search;
  if (next_ == search.task_count()) {
    phase_ended_.WaitFor(mutex_, kPhaseWaitMax);
    return;
  }
  const size_t task = next_++;
  ++running_task_count_;
  mutex_.Unlock();
  search.RunTask(task);
  mutex_.Lock();
  if (--running_task_count_ > 0 || next_ < search.task_count()) return;
  is_preparing_ = search.StartNextPhase();
  next_ = 0;
  phase_ended_.NotifyAll();
}

void BulkBuilder::Insert(const Insertion& insertion, LinkScratch* scratch) {
  if (insertion.batch != nullptr &&
      InsertFromCandidates(*insertion.batch, insertion.position, scratch)) {
    CoverageMark("inserted_in_bulk");
    return;
  }
  builder_.InsertNode(core_.MakeBuildScorer(), insertion.entry.slot, scratch);
}

bool BulkBuilder::InsertFromCandidates(const Batch& batch, size_t position, LinkScratch* scratch) {
  const Slot slot = batch.entries[position].slot;
  // Another thread may still be inserting a candidate, or it may have become a duplicate.
  const auto is_usable = [this](Slot other) {
    constexpr uint8_t kChecked = Graph::kIndexed | Graph::kDuplicate | Graph::kDead;
    return (core_.graph.State(other) & kChecked) == Graph::kIndexed;
  };
  std::vector<Candidate>& candidates = scratch->candidates;
  candidates.clear();
  const std::span<const Candidate> found = batch.search->CandidatesOf(position);
  for (const Candidate& candidate : found) {
    if (candidate.slot != kNoSlot && is_usable(candidate.slot)) candidates.push_back(candidate);
  }
  // A node with few candidates is among the first in its region, and needs links to other regions.
  // Or its cells were too large to probe them all, because their leaders are near most nodes.
  if (candidates.size() < std::max(kCandidateCountMin, found.size() * 2 / 3)) return false;
  const size_t count = std::clamp<size_t>(core_.options.ef_construction * 3 / 4, kCandidateCountMin,
                                          candidates.size());
  if (count < candidates.size()) MoveNearestToFront(candidates, count);
  std::vector<Slot>& near = scratch->near;
  near.clear();
  for (size_t i = 0; i < count; ++i) near.push_back(candidates[i].slot);

  const CodeSet* const codes = batch.codes;
  // Low-bit codes find the candidates, but floats in memory select better neighbors.
  const bool is_low_bit_in_memory =
      codes != nullptr && codes->rabitq != nullptr && core_.vectors.is_in_memory();
  const Scorer scorer(core_.space, batch.uses_codes && !is_low_bit_in_memory ? codes : nullptr,
                      /*read_error=*/nullptr);
  const auto can_rank = [&](Slot neighbor) {
    if (codes == nullptr || is_low_bit_in_memory || codes->lossless) return true;
    const bool is_coarse = IsCodeTooCoarse(core_.space, *codes, slot, neighbor);
    inserted_count_.fetch_add(1, std::memory_order_relaxed);
    if (is_coarse) coarse_count_.fetch_add(1, std::memory_order_relaxed);
    if (is_coarse && !scorer.uses_floats()) return false;
    // InsertNode records only the hard cases, which would make the codes look worse than they are.
    codes->fallback_tracker.RecordFallback(is_coarse);
    return true;
  };
  return builder_.InsertNodeNear(scorer, slot, near, can_rank, scratch);
}

}  // namespace vectron::index
