#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstring>

#include "base/runtime.h"
#include "base/thread.h"
#include "index/hnsw/checkpoint/checkpoint.h"
#include "index/hnsw/checkpoint/checkpoint_file.h"
#include "index/hnsw/checkpoint/spanning_tree_restorer.h"

namespace vectron::index {
namespace {

// More threads would not help, because loading is then limited by memory bandwidth.
constexpr int kThreadsMax = 4;
// Minimum amount of data that justifies another thread.
constexpr uint64_t kBytesPerThread = uint64_t{16} << 20;
// Number of blocks to read ahead.
constexpr size_t kReadAhead = 6;

// Marks a node that lost many of its links during loading and must be indexed again. This flag
// shares a byte with the SlotFlags in memory, but never appears in the file.
constexpr uint8_t kSlotLostLinks = 16;

// Returns the quantizer that the floats of a kQuantizer block describe, or null if they are invalid
// or do not match the index options. `integral` means that each component is an integer from 0 to
// 255 and is used as its own code.
std::unique_ptr<const Quantizer> ParseQuantizer(const IndexCore& core, Quantization requested,
                                                std::vector<float> values, bool integral) {
  const Metric metric = core.options.metric;
  const uint32_t dimension = core.options.dimension;
  const Quantization kind = EffectiveQuantization(requested, metric, dimension);
  if (!std::all_of(values.begin(), values.end(), [](float x) { return std::isfinite(x); }))
    return nullptr;
  if (IsLowBit(kind)) {
    const float radius = values.back();
    values.pop_back();
    if (values.size() != dimension || radius <= 0 || integral) return nullptr;
    return std::make_unique<RabitqQuantizer>(metric, BitsPerDimension(kind), std::move(values),
                                             radius, core.space.kernels());
  }
  if (kind != Quantization::kSq8 || values.size() != 2 * dimension ||
      (integral && metric == Metric::kCosine))
    return nullptr;
  std::vector<float> range(values.begin() + dimension, values.end());
  values.resize(dimension);
  for (size_t d = 0; d < dimension; ++d) {
    if (integral ? values[d] != 0 || range[d] != 255 : range[d] < 0) return nullptr;
  }
  return std::make_unique<Sq8Quantizer>(metric, std::move(values), std::move(range), integral,
                                        core.space.kernels());
}

bool AllowsWidth(const HnswOptions& options, uint32_t bits) {
  const Quantization quantization = QuantizationOfBits(bits);
  return IsCodeWidth(bits) &&
         EffectiveQuantization(quantization, options.metric, options.dimension) == quantization;
}

}  // namespace

// Per-thread state, aligned to avoid false sharing.
struct alignas(64) CheckpointReader::Worker {
  std::vector<std::byte> payload;
  std::vector<Slot> list;
  uint64_t occupied_count = 0;
  uint64_t indexed_vector_count = 0;
};

Status CheckpointReader::Read(const std::string& path) {
  CheckpointFile file(path);
  VECTRON_RETURN_IF_ERROR(file.Open());
  VECTRON_RETURN_IF_ERROR(CheckOptions(file));
  slot_count_ = file.header().slot_count;
  const Status reserved = reserve_(slot_count_);
  if (!reserved.ok()) return Annotate(reserved, fmt::format("checkpoint {}", path));
  flags_ = std::make_unique<std::atomic<uint8_t>[]>(slot_count_);
  if (file.quantizer_block().has_value()) {
    VECTRON_RETURN_IF_ERROR(ReadQuantizer(file));
  }

  const auto worker_count = static_cast<int>(
      std::min<uint64_t>(file.size_bytes() / kBytesPerThread + 1, uint64_t{kThreadsMax}));
  std::vector<Worker> workers(static_cast<size_t>(std::min(worker_count, UsableCores())));
  // Links can refer to slots later in the file, so read the flags of all slots first.
  VECTRON_RETURN_IF_ERROR(ForEachRun(file, &workers, &CheckpointReader::ReadVectors));
  VECTRON_RETURN_IF_ERROR(ForEachRun(file, &workers, &CheckpointReader::ReadLinks));

  core_.slot_count.store(slot_count_, std::memory_order_release);
  Worker total;
  for (const Worker& worker : workers) {
    total.occupied_count += worker.occupied_count;
    total.indexed_vector_count += worker.indexed_vector_count;
  }
  if (has_codes_) core_.codes.FinishRestore(total.occupied_count, has_lossy_codes_);
  const uint64_t orphan_count = MarkOrphanedDuplicatesUnindexed();
  const uint64_t live_count = RestoreSlotStates();
  core_.live_count.store(live_count);
  core_.indexed_vector_count.store(total.indexed_vector_count - orphan_count);
  const CheckpointFooter& footer = file.footer();
  if (live_count != file.header().live_count || footer.live_count != live_count ||
      footer.indexed_vector_count != total.indexed_vector_count ||
      footer.occupied_count != total.occupied_count) {
    return Corruption(
        fmt::format("checkpoint {}: vector counts do not match the header and footer", path));
  }
  ChooseEntryPoint();
  SpanningTreeRestorer(core_.graph, slot_count_).Run();
  return OkStatus();
}

Status CheckpointReader::CheckOptions(const CheckpointFile& file) const {
  const HnswOptions& options = core_.options;
  const CheckpointHeader& header = file.header();
  const auto mismatch_error = [&](const char* what, uint64_t stored, uint64_t configured) {
    return InvalidArgument(fmt::format("checkpoint {} was written with {} {}, not {}", file.path(),
                                       what, stored, configured));
  };
  if (header.dimension != options.dimension) {
    return mismatch_error("dimension", header.dimension, options.dimension);
  }
  if (header.m != options.m) return mismatch_error("m", header.m, options.m);
  if (header.seed != options.seed) return mismatch_error("seed", header.seed, options.seed);
  if (header.metric != static_cast<uint8_t>(options.metric)) {
    return InvalidArgument(fmt::format("checkpoint {} was written with a metric other than {}",
                                       file.path(), MetricName(options.metric)));
  }
  if (header.quantization != static_cast<uint8_t>(options.quantization)) {
    return InvalidArgument(
        fmt::format("checkpoint {} was written with a quantization other than {}", file.path(),
                    QuantizationName(options.quantization)));
  }
  return OkStatus();
}

Status CheckpointReader::ReadQuantizer(const CheckpointFile& file) {
  const CheckpointFile::Block& block = *file.quantizer_block();
  std::vector<std::byte> payload;
  VECTRON_RETURN_IF_ERROR(file.ReadPayload(block, &payload));
  QuantizerHeader prefix;
  if (payload.size() <= sizeof(prefix) || payload.size() % sizeof(float) != 0) {
    return file.CorruptionError(block, "invalid quantizer parameters");
  }
  std::memcpy(&prefix, payload.data(), sizeof(prefix));
  has_lossy_codes_ = prefix.has_lossy_codes != 0;
  std::vector<float> values((payload.size() - sizeof(prefix)) / sizeof(float));
  std::memcpy(values.data(), payload.data() + sizeof(prefix), values.size() * sizeof(float));
  const CheckpointHeader& header = file.header();
  const bool is_automatic = core_.options.quantization == Quantization::kAuto;
  const Quantization requested =
      is_automatic ? QuantizationOfBits(header.code_bits) : core_.options.quantization;
  auto quantizer = ParseQuantizer(core_, requested, std::move(values), prefix.integral != 0);
  if (quantizer == nullptr || prefix.sample_count == 0 ||
      (is_automatic &&
       !(AllowsWidth(core_.options, header.code_bits) &&
         (header.suitable_bits == 0 || AllowsWidth(core_.options, header.suitable_bits))))) {
    return file.CorruptionError(block, "invalid quantizer parameters");
  }
  has_codes_ = file.runs().empty() || file.runs()[0].vectors.header.type == BlockType::kCodes;
  const bool is_low_bit = dynamic_cast<const RabitqQuantizer*>(quantizer.get()) != nullptr;
  if (has_codes_) code_bytes_ = is_low_bit ? quantizer->padded_bytes() : quantizer->dimension();
  if (is_automatic) {
    core_.codes.choice().Restore(header.code_bits, header.suitable_bits, prefix.changed_share,
                                 header.live_count);
    if (has_codes_ && header.code_bits > core_.options.bits_max) {
      VECTRON_ASSIGN_OR_RETURN(quantizer, TrainNarrower(file, *quantizer));
      has_codes_ = has_lossy_codes_ = false;
    }
  }
  if (!core_.codes.Restore(std::move(quantizer), prefix.sample_count, slot_count_)) {
    return MakeError(Reason::kOverloaded,
                     "out of memory for the quantized vectors of a checkpoint");
  }
  return OkStatus();
}

// Trains on vectors that are decoded from the file, because the labels may no longer lead to them.
StatusOr<std::unique_ptr<const Quantizer>> CheckpointReader::TrainNarrower(
    const CheckpointFile& file, const Quantizer& saved) const {
  constexpr size_t kSampledRunsMax = 64;
  constexpr size_t kSampledPerRunMax = 64;
  const auto* const rabitq = dynamic_cast<const RabitqQuantizer*>(&saved);
  const uint32_t bits = core_.codes.choice().bits();
  const Kernels& kernels = core_.space.kernels();
  if (rabitq != nullptr) {
    return std::make_unique<RabitqQuantizer>(saved.metric(), bits, rabitq->centroid(),
                                             rabitq->radius(), kernels);
  }
  std::vector<std::vector<uint8_t>> sample;
  std::vector<std::byte> payload;
  const size_t row_bytes = sizeof(uint64_t) + code_bytes_;
  for (size_t i = 0; i < file.runs().size(); i += file.runs().size() / kSampledRunsMax + 1) {
    const CheckpointFile::Block& block = file.runs()[i].vectors;
    VECTRON_RETURN_IF_ERROR(file.ReadPayload(block, &payload));
    // The rows end the block, and each ends with its code.
    const size_t count =
        (payload.size() - block.header.slot_count) / (sizeof(uint64_t) + row_bytes);
    for (size_t row = 0; row < count; row += count / kSampledPerRunMax + 1) {
      std::memcpy(sample.emplace_back(saved.padded_bytes()).data(),
                  &payload[payload.size() - row * row_bytes - code_bytes_], code_bytes_);
    }
  }
  if (sample.empty()) sample.emplace_back(saved.padded_bytes());
  const auto read = [&](size_t i, float* row) { saved.Decode(sample[i].data(), row); };
  return std::make_unique<RabitqQuantizer>(RabitqQuantizer::Train(
      saved.metric(), saved.dimension(), bits, sample.size(), read, kernels));
}

// A run is a contiguous range of slots, stored as one vector block and one link block. Threads take
// runs in file order, so reads are nearly sequential.
Status CheckpointReader::ForEachRun(const CheckpointFile& file, std::vector<Worker>* workers,
                                    RunReader read) {
  const bool reads_vectors = read == &CheckpointReader::ReadVectors;
  const std::vector<CheckpointFile::Run>& runs = file.runs();
  const auto read_ahead = [&](size_t i) {
    if (i < runs.size()) file.Prefetch(reads_vectors ? runs[i].vectors : runs[i].links);
  };
  for (size_t i = 0; i < kReadAhead; ++i) read_ahead(i);
  std::atomic<size_t> next{0};
  std::vector<Status> results(workers->size());
  core_.options.runtime->RunInParallel(
      "index-load", static_cast<int>(workers->size()), [&](int number) {
        const auto w = static_cast<size_t>(number);
        for (size_t i = next++; i < runs.size() && results[w].ok(); i = next++) {
          read_ahead(i + kReadAhead);
          results[w] = (this->*read)(file, runs[i], &(*workers)[w]);
          MemoryReservation* const reservation = core_.options.load_reservation;
          if (reservation != nullptr && (has_codes_ || !reads_vectors))
            reservation->MarkAllocated((*workers)[w].payload.size());
          if (!results[w].ok()) next = runs.size();  // Stop the other threads.
        }
      });
  for (const Status& result : results) VECTRON_RETURN_IF_ERROR(result);
  return OkStatus();
}

Status CheckpointReader::ReadVectors(const CheckpointFile& file, const CheckpointFile::Run& run,
                                     Worker* worker) {
  const CheckpointFile::Block& block = run.vectors;
  std::vector<std::byte>& payload = worker->payload;
  VECTRON_RETURN_IF_ERROR(file.ReadPayload(block, &payload));
  const uint64_t count = block.header.slot_count;
  const auto* flags = reinterpret_cast<const uint8_t*>(payload.data());
  uint64_t occupied = 0;
  for (uint64_t i = 0; i < count; ++i) {
    // An empty slot has no flags. A slot with a vector must be live (not deleted), indexed in the
    // graph, or both. Only an indexed slot may have kSlotDuplicate.
    const int duplicate = flags[i] & kSlotIndexed ? flags[i] & kSlotDuplicate : 0;
    const int rest = flags[i] - duplicate;
    const bool valid = rest == 0 || rest == (kSlotOccupied | kSlotLive) ||
                       rest == (kSlotOccupied | kSlotIndexed) ||
                       rest == (kSlotOccupied | kSlotLive | kSlotIndexed);
    if (!valid) return file.CorruptionError(block, "invalid slot flags");
    occupied += flags[i] != 0;
  }
  const uint64_t row_bytes = sizeof(uint64_t) + code_bytes_;
  if (payload.size() - count != occupied * (sizeof(uint64_t) + row_bytes)) {
    return file.CorruptionError(block, "block size does not match the number of used slots");
  }
  worker->occupied_count += occupied;
  const std::byte* label_at = payload.data() + count;
  const std::byte* row = label_at + occupied * sizeof(uint64_t);
  for (uint64_t i = 0; i < count; ++i) {
    if (flags[i] == 0) continue;
    const auto slot = static_cast<Slot>(block.header.first_slot + i);
    flags_[slot].store(flags[i], std::memory_order_relaxed);
    uint64_t label = 0;
    std::memcpy(&label, label_at, sizeof(label));
    core_.labels.Restore(slot, label);
    label_at += sizeof(uint64_t);
    if (!RestoreRow(slot, row)) return file.CorruptionError(block, "invalid code");
    row += row_bytes;
  }
  return OkStatus();
}

bool CheckpointReader::RestoreRow(Slot slot, const std::byte* row) {
  uint64_t fingerprint = 0;
  std::memcpy(&fingerprint, row, sizeof(fingerprint));
  core_.vectors.RestoreFingerprint(slot, fingerprint);
  if (!has_codes_) return true;
  return core_.codes.RestoreSavedCode(slot,
                                      reinterpret_cast<const uint8_t*>(row + sizeof(fingerprint)));
}

Status CheckpointReader::ReadLinks(const CheckpointFile& file, const CheckpointFile::Run& run,
                                   Worker* worker) {
  const CheckpointFile::Block& block = run.links;
  const std::vector<std::byte>& payload = worker->payload;
  VECTRON_RETURN_IF_ERROR(file.ReadPayload(block, &worker->payload));
  size_t at = 0;
  for (uint64_t i = 0; i < block.header.slot_count; ++i) {
    const auto slot = static_cast<Slot>(block.header.first_slot + i);
    const uint8_t flags = flags_[slot].load(std::memory_order_relaxed);
    if (flags == 0) continue;
    const bool indexed = flags & kSlotIndexed;
    worker->indexed_vector_count += indexed;
    if (indexed) {
      if (payload.size() - at < sizeof(Slot))
        return file.CorruptionError(block, "link block is too short");
      Slot parent = kNoSlot;
      std::memcpy(&parent, payload.data() + at, sizeof(parent));
      at += sizeof(parent);
      core_.graph.SetParent(slot, parent);
    }
    for (int level = 0; level <= core_.graph.LevelOf(slot); ++level) {
      worker->list.clear();
      if (indexed && !(flags & kSlotDuplicate)) {
        const size_t degree_max = core_.graph.degree_max(level);
        if (payload.size() - at < degree_max * sizeof(Slot)) {
          return file.CorruptionError(block, "link block is too short");
        }
        ReadNeighborList(slot, level, payload.data() + at, &worker->list);
        at += degree_max * sizeof(Slot);
      }
      core_.graph.SetLinks(slot, level, worker->list);
    }
  }
  return at == payload.size() ? OkStatus() : file.CorruptionError(block, "link block is too long");
}

// The graph can change while a checkpoint is being written. A stored list may therefore have
// dangling links, for example to vectors that are not in the checkpoint, repeated links, and stale
// entries after its kNoSlot terminator. All of these are dropped.
void CheckpointReader::ReadNeighborList(Slot slot, int level, const std::byte* stored,
                                        std::vector<Slot>* list) {
  size_t stored_count = 0;
  for (uint32_t i = 0; i < core_.graph.degree_max(level); ++i) {
    Slot to = kNoSlot;
    std::memcpy(&to, stored + i * sizeof(Slot), sizeof(to));
    if (to == kNoSlot) break;
    // A value above kSlotsMax encodes a link to a duplicate (a node with an identical vector). A
    // list has at most one such link. Skip it, because SpanningTreeRestorer rebuilds these links.
    if (to > kSlotsMax) continue;
    ++stored_count;
    if (to >= slot_count_ || to == slot) continue;
    const uint8_t flags = flags_[to].load(std::memory_order_relaxed);
    if ((flags & (kSlotIndexed | kSlotDuplicate)) != kSlotIndexed) continue;
    if (level > 0 && core_.graph.LevelOf(to) < level) continue;
    if (std::count(list->begin(), list->end(), to) == 0) list->push_back(to);
  }
  // The node has no neighbors or lost at least half of them.
  if (level == 0 && list->size() * 2 <= stored_count) {
    flags_[slot].fetch_or(kSlotLostLinks, std::memory_order_relaxed);
  }
}

// A duplicate is a node without neighbors of its own. It is attached to a graph node that has an
// identical vector, its parent. Marks a duplicate as unindexed if its parent is missing, or if the
// parent's slot was reused for another vector while the file was written. Returns the number of
// nodes marked.
uint64_t CheckpointReader::MarkOrphanedDuplicatesUnindexed() {
  uint64_t orphan_count = 0;
  for (uint64_t i = 0; i < slot_count_; ++i) {
    const auto slot = static_cast<Slot>(i);
    const uint8_t flags = flags_[slot].load(std::memory_order_relaxed);
    if (!(flags & kSlotDuplicate)) continue;
    const Slot parent = core_.graph.Parent(slot);
    const int parent_flags =
        parent < slot_count_ ? flags_[parent].load(std::memory_order_relaxed) : 0;
    if ((parent_flags & (kSlotIndexed | kSlotDuplicate)) == kSlotIndexed &&
        core_.vectors.Equal(slot, parent)) {
      continue;
    }
    core_.graph.SetParent(slot, kNoSlot);
    flags_[slot].store(flags & ~(kSlotIndexed | kSlotDuplicate), std::memory_order_relaxed);
    ++orphan_count;
  }
  return orphan_count;
}

// Called after the last block. Sets the state of every slot and returns the number of live vectors.
// Live vectors that are not in the graph or lost many of their links are queued for indexing.
uint64_t CheckpointReader::RestoreSlotStates() {
  uint64_t live_count = 0;
  uint64_t unindexed_count = 0;
  for (uint64_t i = 0; i < slot_count_; ++i) {
    const auto slot = static_cast<Slot>(i);
    const uint8_t flags = flags_[slot].load(std::memory_order_relaxed);
    if (flags == 0) {
      free_.push_back(slot);
      continue;
    }
    const bool indexed = flags & kSlotIndexed;
    const bool live = flags & kSlotLive;
    const bool lost_links = indexed && (flags & kSlotLostLinks);
    const bool needs_indexing = live && (!indexed || lost_links);
    core_.graph.RestoreState(
        slot, static_cast<uint8_t>(Graph::kOccupied | (indexed ? Graph::kIndexed : 0) |
                                   (live ? 0 : Graph::kDead) |
                                   (flags & kSlotDuplicate ? Graph::kDuplicate : 0) |
                                   (needs_indexing ? 0 : Graph::kDequeued)));
    if (live) {
      core_.live.Set(slot);
      ++live_count;
      unindexed_count += !indexed;
    } else {
      dead_.push_back(slot);
    }
    if (needs_indexing) core_.unindexed.Append(slot);
  }
  core_.unindexed_vector_count.store(unindexed_count);
  return live_count;
}

void CheckpointReader::ChooseEntryPoint() {
  Graph::EntryPoint best;
  bool best_is_live = false;
  for (uint64_t i = 0; i < slot_count_; ++i) {
    const auto slot = static_cast<Slot>(i);
    const uint8_t flags = flags_[slot].load(std::memory_order_relaxed);
    if ((flags & (kSlotIndexed | kSlotDuplicate)) != kSlotIndexed) continue;
    const bool is_live = flags & kSlotLive;
    const int level = core_.graph.LevelOf(slot);
    if (best.slot == kNoSlot || std::pair(is_live, level) > std::pair(best_is_live, best.level)) {
      best = {slot, level};
      best_is_live = is_live;
    }
  }
  core_.graph.set_entry_point(best);
}

}  // namespace vectron::index
