#include <xxhash.h>

#include <algorithm>
#include <cmath>
#include <cstring>

#include "base/runtime.h"
#include "index/common/rate_limited_file.h"
#include "index/hnsw/checkpoint/checkpoint.h"
#include "index/hnsw/checkpoint/checkpoint_format.h"

namespace vectron::index {
namespace {

// Limits on the size of a block of the checkpoint file. They also limit how long the writer delays
// memory reclamation, because it holds an epoch guard while it reads one block's vectors.
constexpr uint64_t kBlockBytes = uint64_t{4} << 20;
constexpr uint64_t kBlockSlotsMax = 65'536;

void Append(std::vector<std::byte>* payload, const void* data, size_t bytes) {
  const auto* start = static_cast<const std::byte*>(data);
  payload->insert(payload->end(), start, start + bytes);
}

}  // namespace

// Writes the header and blocks of the checkpoint format.
class CheckpointWriter::File {
 public:
  File(std::string path, Runtime* runtime, uint64_t bytes_per_second_max)
      : file_(std::move(path), runtime, bytes_per_second_max) {}

  Status Open() { return file_.Open(); }

  Status WriteHeader(CheckpointHeader header) {
    header.hash = XXH3_64bits(&header, offsetof(CheckpointHeader, hash));
    return file_.Write({BytesOf(header)});
  }

  Status WriteBlock(BlockType type, uint64_t first_slot, uint64_t slot_count, const void* payload,
                    size_t payload_bytes) {
    BlockHeader header{type, 0, first_slot, slot_count, payload_bytes, 0, 0};
    header.payload_hash = XXH3_64bits(payload, payload_bytes);
    header.header_hash = XXH3_64bits(&header, offsetof(BlockHeader, header_hash));
    VECTRON_RETURN_IF_ERROR(file_.Write(
        {BytesOf(header), std::span(static_cast<const std::byte*>(payload), payload_bytes)}));
    file_.Throttle();
    return OkStatus();
  }

  Status Sync() { return file_.Sync(); }

 private:
  RateLimitedFile file_;
};

Status CheckpointWriter::Write(const std::string& path, uint64_t bytes_per_second_max) {
  const HnswOptions& options = core_.options;
  RecordIndexedNodes();
  File file(path, options.runtime, bytes_per_second_max);
  VECTRON_RETURN_IF_ERROR(file.Open());
  CheckpointHeader header{};
  std::memcpy(header.magic, kCheckpointMagic, sizeof(header.magic));
  header.version = kCheckpointVersion;
  header.dimension = options.dimension;
  header.m = options.m;
  header.metric = static_cast<uint8_t>(options.metric);
  header.quantization = static_cast<uint8_t>(options.quantization);
  codes_ = core_.codes.Pin();
  if (options.quantization == Quantization::kAuto) {
    header.code_bits = static_cast<uint8_t>(codes_ != nullptr ? codes_->bits() : 0);
    header.suitable_bits = static_cast<uint8_t>(core_.codes.choice().suitable_bits());
  }
  header.seed = options.seed;
  header.slot_count = live_slots_.slot_count;
  header.live_count = live_slots_.live_count;
  VECTRON_RETURN_IF_ERROR(file.WriteHeader(header));
  VECTRON_RETURN_IF_ERROR(WriteQuantizer(&file));

  const uint64_t row_bytes = options.dimension * sizeof(float);
  const uint64_t slots_per_block = std::clamp<uint64_t>(kBlockBytes / row_bytes, 1, kBlockSlotsMax);
  for (uint64_t first = 0; first < live_slots_.slot_count; first += slots_per_block) {
    VECTRON_RETURN_IF_ERROR(
        WriteSlots(first, std::min(slots_per_block, live_slots_.slot_count - first), &file));
  }
  const CheckpointFooter footer{counts_.blocks, counts_.live, counts_.occupied, counts_.indexed};
  VECTRON_RETURN_IF_ERROR(
      file.WriteBlock(BlockType::kFooter, live_slots_.slot_count, 0, &footer, sizeof(footer)));
  return file.Sync();
}

// Records which nodes are in the graph. Must run before any neighbor list is written. A node that
// is added to the graph later is saved as unindexed (not in the graph), because the neighbor lists
// that were already written would lack the links to it.
void CheckpointWriter::RecordIndexedNodes() {
  indexed_.assign((live_slots_.slot_count + 63) / 64, 0);
  for (uint64_t slot = 0; slot < live_slots_.slot_count; ++slot) {
    const uint64_t indexed = (core_.graph.State(static_cast<Slot>(slot)) & Graph::kIndexed) != 0;
    indexed_[slot >> 6] |= indexed << (slot & 63);
  }
}

Status CheckpointWriter::WriteQuantizer(File* file) {
  if (codes_ == nullptr) return OkStatus();
  payload_.clear();
  const bool integral = codes_->sq8 != nullptr && codes_->sq8->integral();
  const bool is_lossy = codes_->has_clipped_codes || (integral && !codes_->lossless);
  const QuantizerHeader prefix{codes_->sample_count, integral ? 1u : 0u, is_lossy,
                               core_.codes.choice().ChangedShare(core_.live_count)};
  const size_t bytes = core_.options.dimension * sizeof(float);
  Append(&payload_, &prefix, sizeof(prefix));
  if (codes_->sq8 != nullptr) {
    Append(&payload_, codes_->sq8->low().data(), bytes);
    Append(&payload_, codes_->sq8->range().data(), bytes);
  } else {
    const float radius = codes_->rabitq->radius();
    Append(&payload_, codes_->rabitq->centroid().data(), bytes);
    Append(&payload_, &radius, sizeof(radius));
  }
  ++counts_.blocks;
  return file->WriteBlock(BlockType::kQuantizer, 0, 0, payload_.data(), payload_.size());
}

Status CheckpointWriter::WriteSlots(uint64_t first, uint64_t count, File* file) {
  {
    const EpochManager::Guard guard = core_.epochs.Enter();
    CollectVectors(first, count);
    CollectLinks(first);
  }
  payload_.clear();
  Append(&payload_, flags_.data(), flags_.size());
  Append(&payload_, labels_.data(), labels_.size() * sizeof(uint64_t));
  Append(&payload_, rows_.data(), rows_.size());
  counts_.blocks += 2;
  VECTRON_RETURN_IF_ERROR(
      file->WriteBlock(BlockType::kCodes, first, count, payload_.data(), payload_.size()));
  return file->WriteBlock(BlockType::kLinks, first, count, links_.data(),
                          links_.size() * sizeof(Slot));
}

// The caller must hold an epoch guard, so that a deleted vector's slot is not reused for another
// vector while it is being read.
void CheckpointWriter::CollectVectors(uint64_t first, uint64_t count) {
  flags_.assign(count, 0);
  labels_.clear();
  rows_.clear();
  for (uint64_t i = 0; i < count; ++i) {
    const auto slot = static_cast<Slot>(first + i);
    const uint8_t state = core_.graph.State(slot);
    const bool indexed = (indexed_[slot >> 6] >> (slot & 63)) & 1 && (state & Graph::kIndexed);
    const bool live = live_slots_.IsLive(slot);
    if (!live && !(indexed && (state & Graph::kDead))) continue;
    const bool duplicate = indexed && (state & Graph::kDuplicate);
    flags_[i] =
        static_cast<uint8_t>(kSlotOccupied | (live ? kSlotLive : 0) | (indexed ? kSlotIndexed : 0) |
                             (duplicate ? kSlotDuplicate : 0));
    labels_.push_back(core_.labels[slot]);
    const uint64_t fingerprint = core_.vectors.fingerprint(slot);
    Append(&rows_, &fingerprint, sizeof(fingerprint));
    if (codes_ != nullptr) Append(&rows_, codes_->Row(slot), codes_->serialized_bytes());
    ++counts_.occupied;
    counts_.live += live;
    counts_.indexed += indexed;
  }
}

void CheckpointWriter::CollectLinks(uint64_t first) {
  links_.clear();
  for (size_t i = 0; i < flags_.size(); ++i) {
    if (!(flags_[i] & kSlotIndexed)) continue;
    const auto slot = static_cast<Slot>(first + i);
    links_.push_back(core_.graph.Parent(slot));
    if (flags_[i] & kSlotDuplicate) continue;
    for (int level = 0; level <= core_.graph.LevelOf(slot); ++level) {
      const std::atomic<Slot>* links = core_.graph.Links(slot, level);
      for (uint32_t l = 0; l < core_.graph.degree_max(level); ++l) {
        links_.push_back(links[l].load(std::memory_order_acquire));
      }
    }
  }
}

}  // namespace vectron::index
