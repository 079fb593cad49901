#include "index/hnsw/hnsw_index.h"

#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "index/common/components.h"
#include "index/common/quantizer.h"

namespace vectron::index {
namespace {

// RemoveDeleted moves vectors to other slots in batches of this size. Writes wait during a batch.
constexpr size_t kRelocationBatchSize = 32;
constexpr std::chrono::milliseconds kPurgePollPeriod{5};

}  // namespace

uint64_t HnswIndex::EstimateBytes(const VectorConfig& field, uint64_t count) {
  // Each vector has its code or else its components, the links of layer 0, and 40 more bytes.
  const uint64_t code_bytes = CodeBytes(field.quantization, field.metric, field.dimension);
  const uint64_t component_bytes = field.on_disk ? 1 : ComponentBytes(field.datatype);
  return count * ((code_bytes > 0 ? code_bytes : field.dimension * component_bytes) +
                  2 * field.index.m() * sizeof(Slot) + 40);
}

uint64_t HnswIndex::ExpectedBytes(uint64_t count) const {
  // The checkpoint also contains the vectors that have been deleted since it was written.
  return std::max(EstimateBytes(settings(), count), is_current ? 0 : file_bytes());
}

StatusOr<std::unique_ptr<Hnsw>> HnswIndex::Open(std::shared_ptr<const FieldVectors> vectors,
                                                const std::string* path) {
  const VectorConfig& field = settings();
  HnswOptions options;
  options.runtime = context_->runtime;
  options.vector_source = std::move(vectors);
  options.cache_budget = context_->caches();
  options.memory = context_->memory;
  options.load_reservation = &reservation;
  options.on_disk = field.on_disk;
  options.dimension = field.dimension;
  options.metric = field.metric;
  options.datatype = field.datatype;
  // On-disk vectors are always quantized. Without codes in memory, every step of a graph search
  // would read vectors from the store.
  const bool needs_codes = field.on_disk && field.quantization == Quantization::kNone;
  options.quantization = needs_codes ? Quantization::kSq8 : field.quantization;
  options.m = static_cast<uint32_t>(field.index.m());
  options.ef_construction = static_cast<uint32_t>(field.index.ef_construct());
  return path != nullptr ? Hnsw::Load(options, *path) : Hnsw::Create(options);
}

Status HnswIndex::FinishLoad(const FieldVectors& vectors) {
  Hnsw& graph = structure();
  if (graph.NeedsVectors()) {
    uint64_t restored_count = 0;
    std::vector<std::pair<uint64_t, Slot>> slots;
    graph.ForEachLive(
        [&](Slot slot, uint64_t) { slots.emplace_back(graph.FingerprintOf(slot), slot); });
    std::sort(slots.begin(), slots.end());
    const auto restore = [&](std::span<const float> vector) {
      const uint64_t fingerprint = Fingerprint(vector);
      auto it = std::lower_bound(slots.begin(), slots.end(), std::pair(fingerprint, Slot{0}));
      for (; it != slots.end() && it->first == fingerprint && it->second != kNoSlot; ++it) {
        graph.RestoreVector(std::exchange(it->second, kNoSlot), vector);
        ++restored_count;
        reservation.MarkAllocated(vector.size() * ComponentBytes(settings().datatype));
      }
    };
    if (!slots.empty()) VECTRON_RETURN_IF_ERROR(vectors.ForEach(restore));
    // A node without its vector takes that of a neighbor (VectorRestorer). If most nodes do, that
    // is slow, and gives later insertions poor neighbors.
    constexpr uint64_t kHarmlessLostCount = 1024;
    const uint64_t lost_count = graph.Stats().deleted_count + slots.size() - restored_count;
    if (lost_count > std::max(restored_count, kHarmlessLostCount))
      return MakeError(Reason::kUnavailable, "most of its vectors have been replaced or deleted");
  }
  for (const Slot slot : graph.FinishLoad()) Delete(slot);
  return OkStatus();
}

bool HnswIndex::Optimize(size_t count_max) {
  const bool has_indexed = structure().IndexPending(count_max) > 0;
  const bool has_consolidated = structure().Consolidate();
  return structure().FillCache() || has_consolidated || has_indexed;
}

Status HnswIndex::PurgeGraph(const Removal& removal) {
  std::unique_ptr<SlotSnapshot> snapshot;
  {
    MutexLock lock(removal.apply_mutex);
    snapshot = structure().TakeSnapshot();
  }
  while (!structure().PurgeDeleted(*snapshot)) {
    VECTRON_RETURN_IF_ERROR(removal.check_cancelled());
    if (!Optimize(kRelocationBatchSize)) context_->runtime->SleepFor(kPurgePollPeriod);
  }
  return OkStatus();
}

Status HnswIndex::RemoveDeleted(const Removal& removal) {
  VECTRON_RETURN_IF_ERROR(PurgeGraph(removal));
  // The memory of a range of slots is freed only when all of them are empty.
  const std::vector<Number> numbers = structure().LabelsToRelocate();
  for (size_t first = 0; first < numbers.size(); first += kRelocationBatchSize) {
    VECTRON_RETURN_IF_ERROR(removal.check_cancelled());
    const size_t count = std::min(kRelocationBatchSize, numbers.size() - first);
    VECTRON_RETURN_IF_ERROR(removal.relocate(std::span(numbers).subspan(first, count)));
    // Relocated vectors must be inserted into the graph again. Index as many as were just moved,
    // because a backlog of unindexed vectors slows down searches and writes.
    Optimize(count);
  }
  return PurgeGraph(removal);
}

}  // namespace vectron::index
