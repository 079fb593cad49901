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
  const uint64_t saved_bytes = WidthOfCodes(count).saved_bytes;
  const uint64_t bytes = EstimateBytes(settings(), count) - saved_bytes;
  if (is_current) return bytes;
  // The checkpoint also contains the vectors that have been deleted since it was written.
  const uint64_t widest_file_bytes =
      file_bytes() + (is_automatic() ? CodeBytesOf(8, count) - CodeBytesOf(SavedBits(), count) : 0);
  return std::max(bytes, widest_file_bytes - std::min(widest_file_bytes, saved_bytes));
}

uint64_t HnswIndex::CodeBytesOf(uint32_t bits, uint64_t count) const {
  return count * CodeBytes(QuantizationOfBits(bits), settings().metric, settings().dimension);
}

uint32_t HnswIndex::SavedBits() const {
  if (saved_bits_ == 0) {
    const SavedIndex checkpoint = saved();
    saved_bits_ = checkpoint.files.empty() ? 8 : Hnsw::SavedBits(checkpoint.files.front()->path());
  }
  return saved_bits_;
}

CodeWidth HnswIndex::WidthOfCodes(uint64_t count) const {
  if (!is_automatic()) return {};
  CodeWidth width;
  if (is_loaded()) {
    const WidthChoice::State state = structure().codes().width();
    width = {.bits = state.bits, .reason = state.reason, .is_narrowing = state.is_narrowing};
    if (state.wider_bits != 0) width.wider_code_bytes = CodeBytesOf(state.wider_bits, count);
  } else {
    width = {.bits = std::min<uint32_t>(SavedBits(), bits_max_)};
  }
  width.saved_bytes = CodeBytesOf(8, count) - CodeBytesOf(width.bits, count);
  width.narrowable_bytes = CodeBytesOf(width.bits, count) - CodeBytesOf(1, count);
  if (width.narrowable_bytes > 0) width.narrowest_code_bytes = CodeBytesOf(1, count);
  return width;
}

bool HnswIndex::NarrowCodes() {
  const CodeWidth width = WidthOfCodes(1);
  if (width.narrowable_bytes == 0) return false;
  if (is_loaded()) return structure().codes().Narrow();
  bits_max_ = width.bits / 2;
  return true;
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
  // A checkpoint names the quantization as it was requested.
  const bool is_unquantized = field.quantization == Quantization::kNone;
  options.quantization = is_unquantized ? GraphQuantizationOf(field) : field.quantization;
  options.bits_max = bits_max_;
  options.collection_share = &context_->collection_share;
  options.is_closing = &context_->is_closing;
  if (is_automatic()) counted_bits_ = SavedBits();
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
    const uint32_t bits = graph.codes().width().bits;
    const uint64_t row_bytes = bits < 8
                                   ? CodeBytesOf(bits, 1)
                                   : settings().dimension * ComponentBytes(settings().datatype);
    const auto restore = [&](std::span<const float> vector) {
      const uint64_t fingerprint = Fingerprint(vector);
      auto it = std::lower_bound(slots.begin(), slots.end(), std::pair(fingerprint, Slot{0}));
      for (; it != slots.end() && it->first == fingerprint && it->second != kNoSlot; ++it) {
        graph.RestoreVector(std::exchange(it->second, kNoSlot), vector);
        ++restored_count;
        reservation.MarkAllocated(row_bytes);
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
  if (is_automatic()) {
    const uint32_t bits = structure().codes().width().bits;
    if (counted_bits_ != bits && counted_bits_.exchange(bits) != bits) MarkAllChanged();
  }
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
