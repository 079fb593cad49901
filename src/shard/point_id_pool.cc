#include "shard/point_id_pool.h"

#include <algorithm>
#include <cstring>
#include <utility>

#include "base/check.h"

namespace vectron::shard {

PointIdPool::PointIdPool() = default;

PointIdPool::~PointIdPool() {
  for (size_t i = 0; i < chunk_count_; ++i) delete[](*directory_)[i].load();
}

char* PointIdPool::At(uint64_t unit) const {
  char* chunk = (*directory_)[unit / kChunkUnits].load(std::memory_order_acquire);
  return chunk + unit % kChunkUnits * kUnitBytes;
}

void PointIdPool::AddChunk() {
  if (directory_ == nullptr) directory_ = std::make_unique<Directory>();
  // The chunk is zero-initialized. Each entry starts with the length of its key, and Load takes a
  // length of 0 to mean that the rest of the chunk is unused.
  (*directory_)[chunk_count_].store(new char[kChunkBytes](), std::memory_order_release);
  ++chunk_count_;
}

uint64_t PointIdPool::Allocate(size_t units) {
  if (freeze_count_.load(std::memory_order_acquire) == 0 && !free_lists_[units].empty()) {
    const uint64_t unit = free_lists_[units].back();
    free_lists_[units].pop_back();
    return unit;
  }
  const size_t units_left = kChunkUnits - next_unit_ % kChunkUnits;
  uint64_t unit = units_left < units ? next_unit_ + units_left : next_unit_;
  if (unit / kChunkUnits >= chunk_count_) {
    if (chunk_count_ == kChunkCountMax) return kPooledBit;
    AddChunk();
  }
  next_unit_ = unit + units;
  return unit;
}

StatusOr<uint64_t> PointIdPool::Add(const PointId& id) {
  VECTRON_CHECK(IsPooled(id));
  const std::string key = id.Key();
  const uint64_t unit = Allocate(UnitsOf(key.size()));
  if (unit == kPooledBit) {
    return MakeError(Reason::kLimitExceeded,
                     "the shard has reached its limit on the total size of point ids");
  }
  char* entry = At(unit);
  const auto length = static_cast<uint16_t>(key.size());
  std::memcpy(entry, &length, sizeof(length));
  std::memcpy(entry + kHeaderBytes, key.data(), key.size());
  return kPooledBit | unit;
}

std::string_view PointIdPool::Key(uint64_t label) const {
  const char* entry = At(label & ~kPooledBit);
  uint16_t length = 0;
  std::memcpy(&length, entry, sizeof(length));
  return {entry + kHeaderBytes, length};
}

PointId PointIdPool::Resolve(uint64_t label) const {
  if (!IsPooledLabel(label)) return PointId(label);
  auto id = PointId::FromKey(Key(label));
  VECTRON_CHECK_OK(id);
  return *std::move(id);
}

void PointIdPool::Retire(uint64_t label, uint64_t epoch) {
  VECTRON_CHECK(IsPooledLabel(label));
  retired_.push_back({label & ~kPooledBit, epoch});
}

void PointIdPool::Reclaim(uint64_t epoch) {
  while (!retired_.empty() && retired_.front().epoch <= epoch) {
    const uint64_t unit = retired_.front().unit;
    free_lists_[UnitsOf(Key(kPooledBit | unit).size())].push_back(unit);
    retired_.pop_front();
  }
}

uint64_t PointIdPool::Freeze() {
  freeze_count_.fetch_add(1, std::memory_order_relaxed);
  return next_unit_;
}

std::string PointIdPool::Serialize(uint64_t frozen_unit_count) const {
  std::string out;
  out.reserve(frozen_unit_count * kUnitBytes);
  for (uint64_t unit = 0; unit < frozen_unit_count; unit += kChunkUnits) {
    const uint64_t count = std::min<uint64_t>(kChunkUnits, frozen_unit_count - unit);
    out.append(At(unit), count * kUnitBytes);
  }
  return out;
}

Status PointIdPool::Load(std::string_view serialized, std::vector<uint64_t> used_labels) {
  VECTRON_CHECK(chunk_count_ == 0);
  const uint64_t unit_count = serialized.size() / kUnitBytes;
  if (serialized.size() % kUnitBytes != 0 || unit_count > kChunkCountMax * kChunkUnits) {
    return Corruption("id pool in index checkpoint has an invalid size");
  }
  for (uint64_t unit = 0; unit < unit_count; unit += kChunkUnits) {
    AddChunk();
    const std::string_view part = serialized.substr(unit * kUnitBytes, kChunkBytes);
    std::memcpy(At(unit), part.data(), part.size());
  }
  next_unit_ = unit_count;

  // Rebuild the free lists: an entry is free unless one of `used_labels` points to it. A label that
  // points to no entry indicates corruption.
  std::sort(used_labels.begin(), used_labels.end());
  used_labels.erase(std::unique(used_labels.begin(), used_labels.end()), used_labels.end());
  auto used = used_labels.begin();
  for (uint64_t unit = 0; unit < unit_count;) {
    const size_t length = Key(kPooledBit | unit).size();
    const size_t units = length == 0 ? kChunkUnits - unit % kChunkUnits : UnitsOf(length);
    if (units > kChunkUnits - unit % kChunkUnits || length > kPointIdBytesMax + 1 ||
        (length > 0 && unit + units > unit_count)) {
      return Corruption("id pool in index checkpoint is malformed");
    }
    if (length > 0 && used != used_labels.end() && *used == (kPooledBit | unit)) {
      VECTRON_RETURN_IF_ERROR(PointId::FromKey(Key(*used)).status());
      ++used;
    } else if (length > 0) {
      free_lists_[units].push_back(unit);
    }
    unit += units;
  }
  if (used != used_labels.end()) return Corruption("id pool in index checkpoint is missing an id");
  return OkStatus();
}

}  // namespace vectron::shard
