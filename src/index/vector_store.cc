#include "index/vector_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <utility>

namespace vectron::index {
namespace {

Status NoMemory(uint64_t count, size_t dimension) {
  return MakeError(Reason::kOverloaded,
                   fmt::format("out of memory for {} vectors of dimension {}", count, dimension));
}

}  // namespace

VectorStore::VectorStore(size_t dimension, bool prefer_bytes, EpochManager& epochs,
                         ExternalVectors* external, Datatype datatype)
    : dimension_(dimension),
      float_stride_(dimension * sizeof(float)),
      half_stride_(RoundUp(dimension * 2, 4)),
      byte_stride_(external == nullptr ? RoundUp(dimension, 2) : 0),
      shift_(SlabShift(float_stride_)),
      mask_((uint64_t{1} << shift_) - 1),
      datatype_(datatype),
      initial_type_(prefer_bytes ? Datatype::kUint8 : datatype),
      slabs_max_(std::min(kSlabsMax, (kSlotsMax >> shift_) + 1)),
      epochs_(epochs),
      external_(external),
      directory_memory_(slabs_max_ * sizeof(*directory_)),
      directory_(reinterpret_cast<std::atomic<std::byte*>*>(directory_memory_.start())) {}

Status VectorStore::Reserve(uint64_t count) {
  if (external_ != nullptr) {
    return external_->Reserve(count) ? OkStatus() : NoMemory(count, dimension_);
  }
  const uint64_t reserved = reserved_count_.load(std::memory_order_relaxed);
  if (count <= reserved) return OkStatus();
  while (slabs_.size() << shift_ < count) {
    if (!AddSlab()) return NoMemory(count, dimension_);
  }
  reserved_count_.store(count, std::memory_order_release);
  EnableHugePagesIfLarge();
  return OkStatus();
}

// Once the store is large, enables huge pages for its existing slabs (the blocks of memory that
// hold the vectors). AddSlab enables them for later slabs.
void VectorStore::EnableHugePagesIfLarge() {
  if (uses_huge_pages_ || memory_bytes() <= kSmallArrayBytesMax) return;
  uses_huge_pages_ = true;
  for (const auto& slab : slabs_) slab->EnableHugePages();
}

bool VectorStore::AddSlab() {
  if (directory_ == nullptr || slabs_.size() == slabs_max_) return false;
  auto slab = std::make_shared<Slab>(SlabBytes(initial_type_));
  if (slab->start() == nullptr) return false;
  if (uses_huge_pages_) slab->EnableHugePages();
  directory_[slabs_.size()].store(slab->start() + TagOf(initial_type_), std::memory_order_release);
  slabs_.push_back(std::move(slab));
  return true;
}

bool VectorStore::Widen(uint64_t number, Datatype type) {
  const uint64_t first = number << shift_;
  if (ComponentBytes(TypeOf(At(static_cast<Slot>(first)))) >= ComponentBytes(type)) return true;
  auto slab = std::make_shared<Slab>(SlabBytes(type));
  if (slab->start() == nullptr) return false;
  if (uses_huge_pages_) slab->EnableHugePages();
  std::vector<float> scratch;
  for (uint64_t slot = first; slot < std::min(written_end_, first + mask_ + 1); ++slot) {
    EncodeComponents(
        type, {Vector(static_cast<Slot>(slot), &scratch, /*read_error=*/nullptr), dimension_},
        slab->start() + (slot - first) * StrideOf(type));
  }
  directory_[number].store(slab->start() + TagOf(type), std::memory_order_release);
  epochs_.Retire(std::exchange(slabs_[number], std::move(slab)));
  EnableHugePagesIfLarge();
  return true;
}

bool VectorStore::Write(Slot slot, const float* vector) {
  const bool may_not_fit = external_ == nullptr && !IsFloats(At(slot));
  if (may_not_fit && !Widen(slot >> shift_, NarrowestType({vector, dimension_}, datatype_)))
    return false;
  Restore(slot, vector);
  written_end_ = std::max(written_end_, uint64_t{slot} + 1);
  return true;
}

bool VectorStore::EnsureStorage(uint64_t first, uint64_t count, Datatype type) {
  if (external_ != nullptr) return true;
  for (uint64_t slab = first >> shift_; slab << shift_ < first + count; ++slab) {
    if (!Widen(slab, type)) return false;
    // Free the slab that was just replaced. Otherwise both copies of all converted slabs would be
    // in memory at the same time.
    epochs_.Collect();
  }
  return true;
}

void VectorStore::Restore(Slot slot, const float* vector) {
  if (external_ != nullptr) return external_->Write(slot, vector);
  std::byte* const row = At(slot);
  EncodeComponents(TypeOf(row), {vector, dimension_}, row - TagOf(TypeOf(row)));
}

bool VectorStore::Equal(Slot a, Slot b) const {
  if (external_ != nullptr) return external_->fingerprint(a) == external_->fingerprint(b);
  thread_local std::vector<float> a_scratch;
  thread_local std::vector<float> b_scratch;
  return std::memcmp(Vector(a, &a_scratch, /*read_error=*/nullptr),
                     Vector(b, &b_scratch, /*read_error=*/nullptr), float_stride_) == 0;
}

void VectorStore::PrefetchRows(const std::byte* const* rows, size_t count) const {
  for (size_t i = 0; i < count; ++i) Prefetch(rows[i]);
}

uint64_t VectorStore::ReleaseMemory(uint64_t first, uint64_t count) {
  if (external_ != nullptr) return 0;
  uint64_t bytes = 0;
  for (uint64_t slot = first; slot < first + count;) {
    const uint64_t contiguous = std::min(first + count - slot, mask_ + 1 - (slot & mask_));
    std::byte* row = At(static_cast<Slot>(slot));
    bytes += index::ReleaseMemory(row - TagOf(TypeOf(row)), contiguous * StrideOf(TypeOf(row)));
    slot += contiguous;
  }
  return bytes;
}

uint64_t VectorStore::memory_bytes() const {
  if (external_ != nullptr) return external_->memory_bytes();
  const uint64_t count = reserved_count_.load(std::memory_order_acquire);
  uint64_t used = 0;
  for (uint64_t first = 0; first < count; first += mask_ + 1) {
    const std::byte* slab = directory_[first >> shift_].load(std::memory_order_relaxed);
    const size_t stride = StrideOf(TypeOf(slab));
    used += RoundUp(std::min(count - first, mask_ + 1) * stride, kPageBytes);
  }
  return FootprintBytes(used);
}

}  // namespace vectron::index
