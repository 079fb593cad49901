#include "index/sparse/sparse_index.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "index/sparse/sparse_checkpoint.h"
#include "index/sparse/sparse_searcher.h"
#include "index/sparse/term_counter.h"

namespace vectron::index {
namespace {

// Memory is reserved for this many slots at a time. A slot is a vector's position in the index.
constexpr uint64_t kSlotBatch = 64;
// Approximate number of postings that one call to ReclaimDeleted removes. Posting lists are stored
// in blocks, and removing many postings together rewrites each affected block only once.
constexpr size_t kRemovalBatch = 2048;

}  // namespace

class SparseIndex::SnapshotImpl final : public VectorIndex::Snapshot {
 public:
  SnapshotImpl(SparseCore::View view, uint64_t slot_count)
      : view_(std::move(view)), slot_count_(slot_count) {}

  uint64_t version() const { return view_.version; }
  uint64_t slot_count() const { return slot_count_; }

 private:
  const SparseCore::View view_;
  const uint64_t slot_count_;
};

SparseIndex::SparseIndex(const SparseIndexOptions& options)
    : options_(options), free_slots_([this](uint64_t first, uint64_t count) {
        return core_.slots.ReleaseMemory(first, count);
      }) {}

SparseIndex::~SparseIndex() {
  std::vector<uint32_t> terms;
  for (uint64_t slot = 0; slot < core_.slot_count.load(); ++slot) {
    uint8_t* const encoded = core_.State(static_cast<Slot>(slot)).terms;
    if (encoded != nullptr) core_.memory.Free(encoded, DecodeTerms(encoded, &terms));
  }
}

StatusOr<std::unique_ptr<SparseIndex>> SparseIndex::Load(const SparseIndexOptions& options,
                                                         const std::string& path) {
  auto index = std::make_unique<SparseIndex>(options);
  std::vector<Slot> free;
  {
    MutexLock lock(index->mutex_);
    VECTRON_RETURN_IF_ERROR(ReadSparseCheckpoint(path, &index->writer_, &index->core_, &free));
  }
  index->free_slots_.Add(free);
  return index;
}

StatusOr<Slot> SparseIndex::AllocateSlot() {
  if (const auto free = free_slots_.Take()) return *free;
  const uint64_t slot = core_.slot_count.load(std::memory_order_relaxed);
  if (slot >= options_.slots_max) {
    return MakeError(Reason::kOverloaded,
                     fmt::format("the index has used all of its {} slots", options_.slots_max));
  }
  if (slot % kSlotBatch == 0 && !core_.slots.Reserve(slot + kSlotBatch)) {
    return MakeError(Reason::kOverloaded,
                     fmt::format("out of memory adding a sparse vector to an index of {} vectors",
                                 core_.live_count.load()));
  }
  return static_cast<Slot>(slot);
}

StatusOr<Slot> SparseIndex::Put(SparseVectorView vector, uint64_t label) {
  VECTRON_RETURN_IF_ERROR(ValidateSparse(vector, "vector"));
  MutexLock lock(mutex_);
  ReclaimDeleted();
  VECTRON_ASSIGN_OR_RETURN(const Slot slot, AllocateSlot());
  const uint64_t version = core_.version.load(std::memory_order_relaxed) + 1;
  SparseCore::SlotState& state = core_.State(slot);
  state.label = label;
  std::vector<uint32_t> terms;
  terms.reserve(vector.size());
  for (const TermWeight& entry : vector) terms.push_back(entry.term);
  state.terms = static_cast<uint8_t*>(core_.memory.Allocate(EncodedTermsBytes(terms)));
  EncodeTerms(terms, state.terms);
  state.created_at.store(version, std::memory_order_relaxed);
  state.deleted_at.store(SparseCore::kNever, std::memory_order_release);
  for (const TermWeight& entry : vector) {
    TermTable::Entry* const term = core_.terms.FindOrAdd(entry.term);
    term->live_count.fetch_add(1, std::memory_order_relaxed);
    writer_.Add(&term->postings, {slot, entry.weight});
  }
  core_.live_count.fetch_add(1, std::memory_order_relaxed);
  core_.value_count.fetch_add(terms.size(), std::memory_order_relaxed);
  if (slot == core_.slot_count.load(std::memory_order_relaxed)) {
    core_.slot_count.store(slot + uint64_t{1}, std::memory_order_release);
  }
  // This store atomically publishes the vector with all of its terms.
  core_.version.store(version, std::memory_order_release);
  return slot;
}

uint64_t SparseIndex::Label(Slot slot) const {
  VECTRON_CHECK(slot < core_.slot_count.load(std::memory_order_relaxed));
  const SparseCore::SlotState& state = core_.State(slot);
  VECTRON_CHECK(state.deleted_at.load(std::memory_order_relaxed) == SparseCore::kNever);
  return state.label;
}

void SparseIndex::Delete(Slot slot) {
  VECTRON_CHECK(slot < core_.slot_count.load(std::memory_order_relaxed));
  SparseCore::SlotState& state = core_.State(slot);
  VECTRON_CHECK(state.deleted_at.load(std::memory_order_relaxed) == SparseCore::kNever);
  MutexLock lock(mutex_);
  const uint64_t version = core_.version.load(std::memory_order_relaxed) + 1;
  state.deleted_at.store(version, std::memory_order_release);
  core_.version.store(version, std::memory_order_release);
  core_.live_count.fetch_sub(1, std::memory_order_relaxed);
  deleted_count_.fetch_add(1, std::memory_order_relaxed);
  std::vector<uint32_t> terms;
  DecodeTerms(state.terms, &terms);
  for (const uint32_t term : terms) {
    core_.terms.Find(term)->live_count.fetch_sub(1, std::memory_order_relaxed);
  }
  core_.value_count.fetch_sub(terms.size(), std::memory_order_relaxed);
  deleted_slots_.push_back({slot, core_.epochs.Advance()});
}

bool SparseIndex::Consolidate() {
  MutexLock lock(mutex_);
  const bool made_progress = ReclaimDeleted();
  core_.memory.Collect();
  return made_progress;
}

bool SparseIndex::ReclaimDeleted() {
  if (deleted_slots_.empty() || !core_.epochs.CanReclaim(deleted_slots_.front().epoch))
    return false;
  std::vector<std::pair<uint32_t, Slot>> postings;  // Sorted by term below.
  std::vector<Slot> freed;
  std::vector<uint32_t> terms;
  while (!deleted_slots_.empty() && postings.size() < kRemovalBatch &&
         core_.epochs.CanReclaim(deleted_slots_.front().epoch)) {
    const Slot slot = deleted_slots_.front().slot;
    deleted_slots_.pop_front();
    SparseCore::SlotState& state = core_.State(slot);
    const size_t bytes = DecodeTerms(state.terms, &terms);
    core_.memory.Free(std::exchange(state.terms, nullptr), bytes);
    for (const uint32_t term : terms) postings.emplace_back(term, slot);
    freed.push_back(slot);
  }
  std::sort(postings.begin(), postings.end());
  std::vector<Slot> slots;
  for (size_t i = 0; i < postings.size();) {
    const uint32_t term = postings[i].first;
    slots.clear();
    for (; i < postings.size() && postings[i].first == term; ++i) {
      slots.push_back(postings[i].second);
    }
    writer_.Remove(&core_.terms.Find(term)->postings, slots);
  }
  core_.memory.Collect();
  deleted_count_.fetch_sub(freed.size(), std::memory_order_relaxed);
  // Reuse low slots first, so that an index that has shrunk occupies few memory pages.
  std::sort(freed.begin(), freed.end(), std::greater<>());
  free_slots_.Add(freed);
  return true;
}

StatusOr<std::vector<Hit>> SparseIndex::Search(SparseVectorView query,
                                               const SearchOptions& options) const {
  VECTRON_RETURN_IF_ERROR(ValidateSparse(query, "query"));
  if (options.k == 0) return InvalidArgument("k is 0, but must be at least 1");
  const SparseCore::View view = core_.AcquireView();
  return SparseSearcher(core_, view.version, options).Run(query);
}

StatusOr<std::vector<TermWeight>> SparseIndex::GetVector(Slot slot) const {
  const SparseCore::View view = core_.AcquireView();
  if (slot >= core_.slot_count.load(std::memory_order_acquire) ||
      !core_.IsVisible(slot, view.version)) {
    return MakeError(Reason::kPointNotFound, fmt::format("slot {} holds no vector", slot));
  }
  std::vector<uint32_t> terms;
  DecodeTerms(core_.State(slot).terms, &terms);
  std::vector<TermWeight> vector;
  vector.reserve(terms.size());
  for (const uint32_t term : terms) {
    const Posting* const posting = core_.terms.PostingsOf(term)->FindPosting(slot);
    VECTRON_CHECK(posting != nullptr);
    vector.push_back({term, posting->weight});
  }
  return vector;
}

StatusOr<SparseIndex::TermCounts> SparseIndex::CountTerms(std::span<const uint32_t> terms,
                                                          const SearchOptions& options) const {
  const SparseCore::View view = core_.AcquireView();
  if (options.filter_slots != nullptr || options.filter) {
    return CountTermsWithFilter(core_, view.version, terms, options);
  }
  TermCounts counts;
  counts.counts.reserve(terms.size());
  for (const uint32_t term : terms) {
    const TermTable::Entry* const entry = core_.terms.Find(term);
    counts.counts.push_back(entry != nullptr ? entry->live_count.load(std::memory_order_relaxed)
                                             : 0);
  }
  counts.live_count = core_.live_count.load(std::memory_order_relaxed);
  return counts;
}

std::unique_ptr<VectorIndex::Snapshot> SparseIndex::TakeSnapshot() const {
  return std::make_unique<SnapshotImpl>(core_.AcquireView(),
                                        core_.slot_count.load(std::memory_order_relaxed));
}

Status SparseIndex::WriteCheckpoint(const VectorIndex::Snapshot& snapshot, const std::string& path,
                                    uint64_t bytes_per_second_max) const {
  const auto& impl = static_cast<const SnapshotImpl&>(snapshot);
  RateLimitedFile file(path, options_.runtime, bytes_per_second_max);
  return WriteSparseCheckpoint(core_, impl.version(), impl.slot_count(), &file);
}

IndexStats SparseIndex::Stats() const {
  IndexStats stats;
  stats.live_count = core_.live_count.load(std::memory_order_relaxed);
  stats.value_count = core_.value_count.load(std::memory_order_relaxed);
  stats.deleted_count = deleted_count_.load(std::memory_order_relaxed);
  stats.slot_count = core_.slot_count.load(std::memory_order_acquire);
  stats.memory_bytes =
      core_.memory.bytes() + core_.slots.memory_bytes() - free_slots_.released_bytes();
  return stats;
}

void SparseIndex::ForEachLive(const std::function<void(Slot slot, uint64_t label)>& visit) const {
  const SparseCore::View view = core_.AcquireView();
  const uint64_t slot_count = core_.slot_count.load(std::memory_order_acquire);
  for (uint64_t i = 0; i < slot_count; ++i) {
    const auto slot = static_cast<Slot>(i);
    if (core_.IsVisible(slot, view.version)) visit(slot, core_.State(slot).label);
  }
}

}  // namespace vectron::index
