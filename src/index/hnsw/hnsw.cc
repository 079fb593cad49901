#include "index/hnsw/hnsw.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/coverage_mark.h"
#include "base/test_config.h"
#include "base/thread.h"
#include "index/hnsw/checkpoint/checkpoint.h"
#include "index/hnsw/checkpoint/vector_restorer.h"
#include "index/hnsw/memory/slab.h"
#include "index/hnsw/search/searcher.h"

namespace vectron::index {
namespace {

// A slot is a vector's position in the index's arrays (vectors, codes, graph and labels). Growing
// these arrays takes locks, so they grow by this many slots at a time.
constexpr uint64_t kSlotBatch = 64;

// Consolidation removes deleted (dead) nodes from the graph and frees their slots. If more than
// 1 / kBackpressureDeadDivisor of the nodes are deleted, IndexPending runs one consolidation step
// for every kInsertsPerConsolidationStep vectors that it adds to the graph.
constexpr uint64_t kBackpressureDeadDivisor = 9;
constexpr size_t kInsertsPerConsolidationStep = 16;

// A task that prepares a batch takes about as long as this many insertions.
constexpr size_t kInsertsPerBulkTask = 8;

// Borrows the calling thread's reusable scratch memory. A nested call, such as a filter that
// searches another index, gets a separate allocation.
template <typename Scratch>
class ThreadScratch {
 public:
  ThreadScratch() {
    thread_local CachedScratch cache;
    if (!cache.in_use) {
      cache.in_use = true;
      cache_ = &cache;
      scratch_ = &cache.scratch;
    } else {
      owned_scratch_ = std::make_unique<Scratch>();
      scratch_ = owned_scratch_.get();
    }
  }
  ~ThreadScratch() {
    if (cache_ != nullptr) cache_->in_use = false;
  }
  ThreadScratch(const ThreadScratch&) = delete;
  ThreadScratch& operator=(const ThreadScratch&) = delete;

  Scratch* get() { return scratch_; }

 private:
  struct CachedScratch {
    Scratch scratch;
    bool in_use = false;
  };
  CachedScratch* cache_ = nullptr;
  std::unique_ptr<Scratch> owned_scratch_;
  Scratch* scratch_ = nullptr;
};

// The memory of free slots is released one group of consecutive slots at a time. Returns the number
// of slots in a group, chosen so that their vectors take about 1 MiB.
uint64_t SlotsPerGroup(uint64_t dimension) {
  const uint64_t slots = std::bit_floor((uint64_t{1} << 20) / (dimension * sizeof(float)));
  return std::clamp(slots, kSlotBatch, FreeSlots::kGroupSlots);
}

Status ValidateOptions(const HnswOptions& options) {
  if (options.dimension < 1 || options.dimension > kDimensionMax) {
    return InvalidArgument(fmt::format("dimension is {}, but must be between 1 and {}",
                                       options.dimension, kDimensionMax));
  }
  if (options.m < kMMin || options.m > kMMax) {
    return InvalidArgument(
        fmt::format("m is {}, but must be between {} and {}", options.m, kMMin, kMMax));
  }
  if (options.ef_construction < 1 || options.ef_construction > kEfConstructionMax) {
    return InvalidArgument(fmt::format("ef_construction is {}, but must be between 1 and {}",
                                       options.ef_construction, kEfConstructionMax));
  }
  if (options.slots_max < 1 || options.slots_max > kSlotsMax) {
    return InvalidArgument(
        fmt::format("slots_max is {}, but must be between 1 and {}", options.slots_max, kSlotsMax));
  }
  if (std::find(std::begin(kMetrics), std::end(kMetrics), options.metric) == std::end(kMetrics)) {
    return InvalidArgument("unknown metric");
  }
  if (QuantizationName(options.quantization) == "unknown") {
    return InvalidArgument("unknown quantization");
  }
  return OkStatus();
}

// The StoppingRule was fitted to graphs with the default settings. A graph with fewer or worse
// links improves more slowly, so the rule would end its searches too early. Returns by what factor
// such a graph misses more neighbors. The exponents were fitted to text embeddings (ADR 97).
double MissFactorOf(const HnswOptions& options) {
  const HnswOptions defaults;
  const double sparseness = static_cast<double>(defaults.m) / options.m;
  const double narrowness = static_cast<double>(defaults.ef_construction) / options.ef_construction;
  return std::max(sparseness, 1.0) * std::pow(std::max(narrowness, 1.0), 0.25);
}

HnswOptions WithTestConfig(HnswOptions options) {
  if (const TestConfig* const test = ActiveTestConfig()) {
    options.full_scan_threshold_components = test->full_scan_threshold_components;
    options.bulk_backlog_min = test->bulk_backlog_min;
    options.narrowed_bytes_min = test->large_index_bytes;
  }
  return options;
}

}  // namespace

// A snapshot of an Hnsw. Vectors that were live when the snapshot was taken stay in the graph
// until the snapshot is destroyed.
class Hnsw::SnapshotImpl final : public SlotSnapshot {
 public:
  SnapshotImpl(std::shared_ptr<SnapshotRegistry> snapshots, uint64_t sequence, LiveSlots live_slots)
      : snapshots_(std::move(snapshots)),
        live_slots_(std::make_shared<const LiveSlots>(std::move(live_slots))) {
    MutexLock lock(snapshots_->mutex);
    position_ = snapshots_->open_snapshots.emplace(sequence, live_slots_);
  }
  ~SnapshotImpl() override {
    MutexLock lock(snapshots_->mutex);
    snapshots_->open_snapshots.erase(position_);
  }

  const LiveSlots& live_slots() const { return *live_slots_; }
  uint64_t sequence() const { return position_->first; }

 private:
  const std::shared_ptr<SnapshotRegistry> snapshots_;
  const std::shared_ptr<const LiveSlots> live_slots_;
  SnapshotRegistry::OpenSnapshots::iterator position_;
};

StatusOr<std::unique_ptr<Hnsw>> Hnsw::Create(const HnswOptions& options) {
  VECTRON_RETURN_IF_ERROR(ValidateOptions(options));
  return std::make_unique<Hnsw>(options);
}

StatusOr<std::unique_ptr<Hnsw>> Hnsw::Load(const HnswOptions& options, const std::string& path) {
  VECTRON_RETURN_IF_ERROR(ValidateOptions(options));
  auto index = std::make_unique<Hnsw>(options);
  VECTRON_RETURN_IF_ERROR(index->Restore(path));
  return index;
}

uint32_t Hnsw::SavedBits(const std::string& path) {
  CheckpointFile file(path);
  const bool is_valid = file.OpenHeader().ok() && IsCodeWidth(file.header().code_bits);
  return is_valid ? file.header().code_bits : 8;
}

Hnsw::Hnsw(const HnswOptions& options)
    : core_(WithTestConfig(options), BestKernels()),
      builder_(core_.graph, core_.live, removing_, core_.slot_count, options.ef_construction),
      bulk_builder_(core_, builder_),
      consolidator_({core_.epochs, core_.graph, builder_, core_.live, removing_,
                     [this] { return core_.MakeRepairScorer(); },
                     [this] { return OldestSnapshot(); }, [this] { return MakeSnapshotPinCheck(); },
                     core_.slot_count, core_.indexed_vector_count, core_.dead_count,
                     core_.mostly_deleted_search_count}),
      free_(
          [this](uint64_t first, uint64_t count) {
            const EpochManager::Guard guard = core_.epochs.Enter();
            core_.vectors.ReleaseSlots(first, count);
            return core_.codes.ReleaseMemory(first, count) +
                   core_.graph.ReleaseMemory(first, count);
          },
          SlotsPerGroup(options.dimension)) {
  UpdateCaching();
}

Hnsw::~Hnsw() = default;

Status Hnsw::Reserve(uint64_t slots) {
  slots = RoundUp(slots, kSlotBatch);
  VECTRON_RETURN_IF_ERROR(core_.vectors.Reserve(slots));
  const bool ok = core_.live.Reserve(slots) && core_.labels.Reserve(slots) &&
                  removing_.Reserve(slots) && core_.graph.Reserve(slots) &&
                  core_.codes.Reserve(slots);
  return ok ? OkStatus() : OutOfMemoryError();
}

StatusOr<Slot> Hnsw::AllocateSlot() {
  if (const auto free = free_.Take()) {
    CoverageMark("slot_reused");
    return *free;
  }
  const uint64_t slot = core_.slot_count.load(std::memory_order_relaxed);
  if (slot >= core_.options.slots_max) {
    return MakeError(Reason::kOverloaded, fmt::format("the index has used all of its {} slots",
                                                      core_.options.slots_max));
  }
  if (slot % kSlotBatch == 0) VECTRON_RETURN_IF_ERROR(Reserve(slot + 1));
  return static_cast<Slot>(slot);
}

Status Hnsw::OutOfMemoryError() const {
  return MakeError(
      Reason::kOverloaded,
      fmt::format("out of memory adding a vector of dimension {} to an index of {} vectors",
                  core_.options.dimension, core_.live_count.load()));
}

StatusOr<Slot> Hnsw::Put(std::span<const float> vector, uint64_t label) {
  VECTRON_RETURN_IF_ERROR(core_.space.Validate(vector, "vector"));
  VECTRON_ASSIGN_OR_RETURN(const Slot slot, AllocateSlot());
  const bool is_new = slot == core_.slot_count.load(std::memory_order_relaxed);
  if (!core_.vectors.Write(slot, vector.data())) {
    if (!is_new) free_.Add({&slot, 1});
    return OutOfMemoryError();
  }
  core_.labels.Set(slot, label);
  core_.graph.Reset(slot);
  core_.live_count.fetch_add(1, std::memory_order_relaxed);
  core_.unindexed_vector_count.fetch_add(1, std::memory_order_relaxed);
  core_.codes.Encode(slot, vector.data(), [&] {
    if (is_new) core_.slot_count.store(slot + uint64_t{1}, std::memory_order_release);
    core_.graph.AddState(slot, Graph::kOccupied);
    core_.live.Set(slot);
  });
  core_.vectors.OnPublished(slot);
  core_.unindexed.Append(slot);
  return slot;
}

void Hnsw::Relabel(Slot slot, uint64_t label) {
  VECTRON_CHECK(slot < core_.SlotCount() && core_.live.Test(slot));
  core_.labels.Set(slot, label);
  core_.vectors.OnPublished(slot);
}

uint64_t Hnsw::FingerprintOf(Slot slot) const {
  VECTRON_CHECK(slot < core_.SlotCount() && core_.live.Test(slot));
  return core_.vectors.fingerprint(slot);
}

void Hnsw::Delete(Slot slot) {
  VECTRON_CHECK(slot < core_.SlotCount() && core_.live.Test(slot));
  // Increment first, so that a reader that has seen the slot as deleted cannot then read a
  // dead_count of 0.
  core_.dead_count.fetch_add(1, std::memory_order_relaxed);
  core_.live.Clear(slot);
  core_.live_count.fetch_sub(1, std::memory_order_relaxed);
  core_.codes.choice().CountChange();
  // IndexClaimedEntry may set kIndexed while this thread sets kDead. Only the thread that sets its
  // bit first decrements unindexed_vector_count, because the other thread sees that bit.
  if (!(core_.graph.AddState(slot, Graph::kDead) & Graph::kIndexed)) {
    core_.unindexed_vector_count.fetch_sub(1, std::memory_order_relaxed);
  }
  consolidator_.AddDead(slot, sequence_);
}

size_t Hnsw::IndexPending(size_t count_max) {
  // Fast path for empty shards, which are common and polled often.
  if (core_.SlotCount() == 0) return 0;
  if (core_.options.quantization != Quantization::kNone) {
    core_.codes.TrainIfDue(core_.live_count.load(std::memory_order_relaxed),
                           /*has_new_vectors=*/core_.unindexed.length() > 0);
  }
  ThreadScratch<LinkScratch> scratch;
  size_t count = 0;
  size_t task_count = 0;
  while (count < count_max && task_count * kInsertsPerBulkTask < count_max) {
    BulkBuilder::Insertion insertion;
    const BulkBuilder::Step step = bulk_builder_.Next(&insertion);
    if (step == BulkBuilder::Step::kIdle) break;
    if (step == BulkBuilder::Step::kPrepared) {
      ++task_count;
    } else {
      IndexClaimedEntry(insertion, scratch.get());
      ++count;
    }
  }
  core_.epochs.Collect();
  core_.codes.FreeOldGenerations();
  // While vectors arrive faster than they are indexed, background threads never get to call
  // Consolidate. Call it here so that tombstones and their memory stay bounded.
  const uint64_t indexed_vector_count = core_.indexed_vector_count.load(std::memory_order_relaxed);
  if (core_.dead_count.load(std::memory_order_relaxed) * kBackpressureDeadDivisor >
      indexed_vector_count) {
    const size_t steps = count / kInsertsPerConsolidationStep + 1;
    for (size_t i = 0; i < steps && Consolidate(); ++i) {
    }
  }
  return count == 0 && task_count > 0 ? 1 : count;
}

void Hnsw::IndexClaimedEntry(const BulkBuilder::Insertion& insertion, LinkScratch* scratch) {
  const UnindexedQueue::ClaimedEntry& claimed = insertion.entry;
  const EpochManager::Guard guard = core_.epochs.Enter();
  const uint8_t state = core_.graph.State(claimed.slot);
  if (state & Graph::kDead) {
    // Deleted vectors do not need to be added to the graph.
  } else if (state & Graph::kIndexed) {
    // The node is already in the graph but has lost many links. Find new neighbors for it.
    builder_.InsertNode(core_.MakeBuildScorer(), claimed.slot, scratch);
  } else {
    bulk_builder_.Insert(insertion, scratch);
    core_.indexed_vector_count.fetch_add(1, std::memory_order_relaxed);
    if (!(core_.graph.AddState(claimed.slot, Graph::kIndexed) & Graph::kDead)) {
      core_.unindexed_vector_count.fetch_sub(1, std::memory_order_relaxed);
    }
  }
  core_.graph.AddState(claimed.slot, Graph::kDequeued);
  core_.unindexed.Complete(claimed);
}

bool Hnsw::Consolidate() {
  if (core_.SlotCount() == 0 || !consolidate_mutex_.TryLock()) return false;
  std::vector<Slot> freed;
  const bool made_progress = consolidator_.Step(&freed);
  core_.epochs.Collect();
  // Reuse low slots first, so that an index that has shrunk occupies few pages.
  std::sort(freed.begin(), freed.end(), std::greater<>());
  free_.Add(freed);
  consolidate_mutex_.Unlock();
  return made_progress;
}

bool Hnsw::FillCache() {
  if (core_.SlotCount() == 0) return false;
  UpdateCaching();
  return core_.vectors.Fill(core_.slot_count);
}

void Hnsw::UpdateCaching() {
  const std::shared_ptr<const CodeSet> codes = core_.codes.Pin();
  core_.vectors.SetHasExactCodes(codes != nullptr && codes->lossless);
  // Narrow codes are chosen only if reading from the page cache is cheap enough (WidthChoice).
  core_.vectors.SetOnDisk(core_.options.on_disk ||
                          (core_.options.quantization == Quantization::kAuto &&
                           (codes != nullptr ? codes->bits() : core_.codes.choice().bits()) < 8));
}

bool Hnsw::PurgeDeleted(const SlotSnapshot& snapshot) {
  MutexLock lock(consolidate_mutex_);
  return consolidator_.RequestPurge(static_cast<const SnapshotImpl&>(snapshot).sequence());
}

std::vector<uint64_t> Hnsw::LabelsToRelocate() {
  const EpochManager::Guard guard = core_.epochs.Enter();
  std::vector<uint64_t> labels;
  for (const FreeSlots::Range& range : free_.PlanDefragmentation()) {
    for (uint64_t slot = range.begin; slot < std::min(range.end, core_.SlotCount()); ++slot) {
      if (core_.live.Test(static_cast<Slot>(slot))) labels.push_back(core_.labels[slot]);
    }
  }
  return labels;
}

uint64_t Hnsw::OldestSnapshot() const {
  MutexLock lock(snapshots_->mutex);
  return snapshots_->open_snapshots.empty() ? Consolidator::kNoSnapshot
                                            : snapshots_->open_snapshots.begin()->first;
}

std::function<bool(Slot slot, uint64_t sequence)> Hnsw::MakeSnapshotPinCheck() const {
  MutexLock lock(snapshots_->mutex);
  return [open_snapshots = snapshots_->open_snapshots](Slot slot, uint64_t sequence) {
    return std::any_of(open_snapshots.begin(), open_snapshots.upper_bound(sequence),
                       [slot](const auto& entry) { return entry.second->IsLive(slot); });
  };
}

StatusOr<std::vector<Hit>> Hnsw::Search(std::span<const float> query,
                                        const SearchOptions& requested) const {
  VECTRON_RETURN_IF_ERROR(core_.space.Validate(query, "query"));
  if (requested.k == 0) return InvalidArgument("k is 0, but must be at least 1");
  std::optional<SearchOptions> corrected;
  if (const double factor = requested.effort.ef == 0 ? MissFactorOf(core_.options) : 1; factor > 1)
    corrected.emplace(requested).effort = requested.effort.WithFewerMisses(factor);
  const SearchOptions& options = corrected.has_value() ? *corrected : requested;
  core_.vectors.RecordUse();
  ThreadScratch<SearchScratch> scratch;
  SlotFilter filter(options, core_.live, core_.labels);
  const DotProductScale scale(core_.options.metric, query, &scratch.get()->scaled_query);
  Searcher searcher(core_, options, scale, filter, scratch.get());
  VECTRON_ASSIGN_OR_RETURN(std::vector<Hit> hits, searcher.Run(scale.vector()));
  for (Hit& hit : hits) hit.distance = scale.ToOriginalDistance(hit.distance);
  return hits;
}

StatusOr<float> Hnsw::Distance(std::span<const float> query, Slot slot) const {
  VECTRON_RETURN_IF_ERROR(core_.space.Validate(query, "query"));
  const EpochManager::Guard guard = core_.epochs.Enter();
  if (slot >= core_.SlotCount() || !core_.live.Test(slot)) {
    return MakeError(Reason::kPointNotFound, fmt::format("slot {} holds no vector", slot));
  }
  return DistanceTo(query, core_.vectors.Row(slot));
}

StatusOr<float> Hnsw::Distance(std::span<const float> query, std::span<const float> vector) const {
  VECTRON_RETURN_IF_ERROR(core_.space.Validate(query, "query"));
  VECTRON_RETURN_IF_ERROR(core_.space.Validate(vector, "vector"));
  return DistanceTo(query, reinterpret_cast<const std::byte*>(vector.data()));
}

StatusOr<float> Hnsw::DistanceTo(std::span<const float> query, const std::byte* row) const {
  ThreadScratch<SearchScratch> scratch;
  const DotProductScale scale(core_.options.metric, query, &scratch.get()->scaled_query);
  core_.space.Prepare(scale.vector().data(), &scratch.get()->exact_query);
  float distance = 0;
  Status read_error;
  core_.space.Distances(scratch.get()->exact_query, &row, 1, &distance, &read_error);
  VECTRON_RETURN_IF_ERROR(read_error);
  return scale.ToOriginalDistance(distance);
}

StatusOr<std::vector<float>> Hnsw::GetVector(Slot slot) const {
  const EpochManager::Guard guard = core_.epochs.Enter();
  if (slot >= core_.SlotCount() || !core_.live.Test(slot)) {
    return MakeError(Reason::kPointNotFound, fmt::format("slot {} holds no vector", slot));
  }
  std::vector<float> vector;
  Status read_error;
  const float* stored = core_.vectors.Vector(slot, &vector, &read_error);
  VECTRON_RETURN_IF_ERROR(read_error);
  if (stored != vector.data()) vector.assign(stored, stored + vector.size());
  return vector;
}

std::unique_ptr<SlotSnapshot> Hnsw::TakeSnapshot() {
  const uint64_t slot_count = core_.SlotCount();
  LiveSlots live_slots{slot_count, core_.live_count.load(std::memory_order_relaxed),
                       core_.live.Copy(slot_count)};
  // Delete tags each deletion with sequence_. After this increment, a deletion precedes the new
  // snapshot exactly if its sequence number is less than the snapshot's.
  ++sequence_;
  return std::make_unique<SnapshotImpl>(snapshots_, sequence_, std::move(live_slots));
}

Status Hnsw::WriteCheckpoint(const SlotSnapshot& snapshot, const std::string& path,
                             uint64_t bytes_per_second_max) const {
  const auto& impl = static_cast<const SnapshotImpl&>(snapshot);
  return CheckpointWriter(core_, impl.live_slots()).Write(path, bytes_per_second_max);
}

Status Hnsw::Restore(const std::string& path) {
  CheckpointReader reader(core_, [this](uint64_t slots) { return Reserve(slots); });
  VECTRON_RETURN_IF_ERROR(reader.Read(path));
  core_.dead_count.store(reader.dead().size(), std::memory_order_relaxed);
  for (const Slot slot : reader.dead()) consolidator_.AddDead(slot, 0);
  std::vector<Slot> free = reader.free();
  std::reverse(free.begin(), free.end());
  free_.Add(free);
  UpdateCaching();
  if (!reader.has_codes()) restorer_ = std::make_unique<VectorRestorer>(&core_);
  return OkStatus();
}

void Hnsw::RestoreVector(Slot slot, std::span<const float> vector) {
  VECTRON_CHECK(restorer_ != nullptr && slot < core_.SlotCount() && core_.live.Test(slot));
  restorer_->Restore(slot, vector);
}

std::vector<Slot> Hnsw::FinishLoad() {
  VECTRON_CHECK(core_.options.vector_source != nullptr);
  std::vector<Slot> missing;
  if (restorer_ != nullptr) missing = std::exchange(restorer_, nullptr)->Finish();
  UpdateCaching();
  RebuildEntryPoints();
  if (core_.indexed_vector_count > 0) CoverageMark("graph_loaded_from_checkpoint");
  return missing;
}

// Uses the codes even if they are coarse, because the vectors are not in memory yet.
void Hnsw::RebuildEntryPoints() {
  constexpr uint64_t kSlotsPerThreadMin = 65'536;
  const uint64_t count = core_.SlotCount();
  const uint64_t thread_count = std::min<uint64_t>(count / kSlotsPerThreadMin + 1, UsableCores());
  core_.options.runtime->RunInParallel(
      "index-load", static_cast<int>(thread_count), [&](int number) {
        const auto i = static_cast<uint64_t>(number);
        const EpochManager::Guard guard = core_.epochs.Enter();
        builder_.RebuildEntryPoints(
            Scorer(core_.space, core_.codes.current(), /*read_error=*/nullptr),
            count * i / thread_count, count * (i + 1) / thread_count,
            ThreadScratch<LinkScratch>().get());
      });
}

SlotStats Hnsw::Stats() const {
  SlotStats stats;
  stats.live_count = core_.live_count.load(std::memory_order_relaxed);
  stats.deleted_count = core_.dead_count.load(std::memory_order_relaxed);
  stats.value_count = stats.live_count * core_.options.dimension;
  stats.unindexed_vector_count = core_.unindexed_vector_count.load(std::memory_order_relaxed);
  stats.slot_count = core_.SlotCount();
  {
    const EpochManager::Guard guard = core_.epochs.Enter();
    const CodeSet* codes = core_.codes.current();
    if (codes != nullptr) stats.fallback_rate = codes->fallback_tracker.fallback_rate();
  }
  stats.memory_bytes = core_.vectors.required_bytes() + core_.graph.memory_bytes() +
                       core_.codes.memory_bytes() + core_.live.memory_bytes() +
                       core_.labels.memory_bytes() + removing_.memory_bytes() +
                       core_.unindexed.memory_bytes() - free_.released_bytes();
  stats.cached_bytes = core_.vectors.cached_bytes();
  return stats;
}

void Hnsw::ForEachLive(const std::function<void(Slot slot, uint64_t label)>& visit) const {
  // The guard keeps the labels of concurrently deleted vectors valid.
  const EpochManager::Guard guard = core_.epochs.Enter();
  core_.live.ForEachSet(core_.SlotCount(), [&](Slot slot) {
    visit(slot, core_.labels[slot]);
    return true;
  });
}

}  // namespace vectron::index
