#include "index/vector_store.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

namespace vectron::index {
namespace {

// Number of components processed per branch-free inner loop, which the compiler vectorizes. With
// a chunk size of 16, gcc 12 unrolls the loop instead of vectorizing it.
constexpr size_t kChunkSize = 32;

// Converts x, an integer in 0..255, to int32_t. The result is arbitrary for any other x. Adding
// 2^23 to such an x yields a float whose low mantissa bits equal x.
int32_t ToByte(float x) {
  constexpr float k2To23 = 8'388'608.0f;
  return std::bit_cast<int32_t>(x + k2To23) & 255;
}

// Returns the bits of x that change when it is converted to a byte and back. The result is 0 only
// if a byte represents x exactly. It is nonzero for -0.0, which loses its sign.
uint32_t LostBits(float x) {
  return std::bit_cast<uint32_t>(static_cast<float>(ToByte(x))) ^ std::bit_cast<uint32_t>(x);
}

Status NoMemory(uint64_t count, size_t dimension) {
  return MakeError(Reason::kOverloaded,
                   fmt::format("out of memory for {} vectors of dimension {}", count, dimension));
}

}  // namespace

bool FitsInBytes(const float* vector, size_t dimension) {
  size_t d = 0;
  for (; d + kChunkSize <= dimension; d += kChunkSize) {
    uint32_t lost = 0;
    for (size_t i = 0; i < kChunkSize; ++i) lost |= LostBits(vector[d + i]);
    if (lost != 0) return false;
  }
  for (; d < dimension; ++d) {
    if (LostBits(vector[d]) != 0) return false;
  }
  return true;
}

void FloatsToBytes(const float* vector, size_t dimension, uint8_t* bytes) {
  for (size_t d = 0; d < dimension; ++d) bytes[d] = static_cast<uint8_t>(ToByte(vector[d]));
}

void BytesToFloats(const uint8_t* bytes, size_t dimension, float* vector) {
  size_t d = 0;
  for (; d + kChunkSize <= dimension; d += kChunkSize) {
    for (size_t i = 0; i < kChunkSize; ++i) vector[d + i] = static_cast<float>(bytes[d + i]);
  }
  for (; d < dimension; ++d) vector[d] = static_cast<float>(bytes[d]);
}

VectorStore::VectorStore(size_t dimension, bool prefer_bytes, EpochManager& epochs,
                         ExternalVectors* external)
    : dimension_(dimension),
      float_stride_(dimension * sizeof(float)),
      byte_stride_(external == nullptr ? RoundUp(dimension, 2) : 0),
      shift_(SlabShift(float_stride_)),
      mask_((uint64_t{1} << shift_) - 1),
      prefer_bytes_(prefer_bytes),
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
  auto slab = std::make_shared<Slab>(SlabBytes(prefer_bytes_ ? byte_stride_ : float_stride_));
  if (slab->start() == nullptr) return false;
  if (uses_huge_pages_) slab->EnableHugePages();
  directory_[slabs_.size()].store(slab->start() + (prefer_bytes_ ? kByteRowTag : 0),
                                  std::memory_order_release);
  slabs_.push_back(std::move(slab));
  return true;
}

bool VectorStore::ConvertToFloats(uint64_t number) {
  auto slab = std::make_shared<Slab>(SlabBytes(float_stride_));
  if (slab->start() == nullptr) return false;
  const uint64_t first = number << shift_;
  if (uses_huge_pages_) slab->EnableHugePages();
  auto* to = reinterpret_cast<float*>(slab->start());
  for (uint64_t slot = first; slot < std::min(written_end_, first + mask_ + 1); ++slot) {
    Vector(Row(static_cast<Slot>(slot)), to + (slot - first) * dimension_);
  }
  directory_[number].store(slab->start(), std::memory_order_release);
  epochs_.Retire(std::exchange(slabs_[number], std::move(slab)));
  EnableHugePagesIfLarge();
  return true;
}

bool VectorStore::Write(Slot slot, const float* vector) {
  const bool fits = external_ != nullptr || !IsBytes(Row(slot)) || FitsInBytes(vector, dimension_);
  if (!fits && !ConvertToFloats(slot >> shift_)) return false;
  Restore(slot, vector);
  written_end_ = std::max(written_end_, uint64_t{slot} + 1);
  return true;
}

bool VectorStore::EnsureFloatStorage(uint64_t first, uint64_t count) {
  if (external_ != nullptr) return true;
  for (uint64_t slab = first >> shift_; slab << shift_ < first + count; ++slab) {
    if (!IsBytes(Row(static_cast<Slot>(slab << shift_)))) continue;
    if (!ConvertToFloats(slab)) return false;
    // Free the slab that was just replaced. Otherwise the byte and float copies of all converted
    // slabs would be in memory at the same time.
    epochs_.Collect();
  }
  return true;
}

void VectorStore::Restore(Slot slot, const float* vector) {
  if (external_ != nullptr) return external_->Write(slot, vector);
  std::byte* row = At(slot);
  if (IsBytes(row)) {
    FloatsToBytes(vector, dimension_, reinterpret_cast<uint8_t*>(row - kByteRowTag));
  } else {
    std::memcpy(row, vector, float_stride_);
  }
}

void VectorStore::RestoreBytes(Slot slot, const uint8_t* bytes) {
  if (external_ != nullptr) {
    std::vector<float> vector(dimension_);
    BytesToFloats(bytes, dimension_, vector.data());
    return external_->Write(slot, vector.data());
  }
  std::byte* row = At(slot);
  if (IsBytes(row)) {
    std::memcpy(row - kByteRowTag, bytes, dimension_);
  } else {
    BytesToFloats(bytes, dimension_, reinterpret_cast<float*>(row));
  }
}

bool VectorStore::Equal(Slot a, Slot b) const {
  if (external_ != nullptr) return external_->fingerprint(a) == external_->fingerprint(b);
  thread_local std::vector<float> a_scratch;
  thread_local std::vector<float> b_scratch;
  return std::memcmp(Vector(a, &a_scratch), Vector(b, &b_scratch), float_stride_) == 0;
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
    bytes += IsBytes(row) ? index::ReleaseMemory(row - kByteRowTag, contiguous * byte_stride_)
                          : index::ReleaseMemory(row, contiguous * float_stride_);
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
    const size_t stride = IsBytes(slab) ? byte_stride_ : float_stride_;
    used += RoundUp(std::min(count - first, mask_ + 1) * stride, kPageBytes);
  }
  return FootprintBytes(used);
}

}  // namespace vectron::index
