#include "index/hnsw/memory/slab_array.h"

#include <algorithm>

#include "base/check.h"

namespace vectron::index {
namespace {

constexpr uint64_t kElementsMax = uint64_t{1} << 32;

}  // namespace

SlabArray::SlabArray(size_t stride_bytes)
    : stride_(stride_bytes),
      shift_(SlabShift(stride_bytes)),
      mask_((uint64_t{1} << shift_) - 1),
      slabs_max_(std::min(kSlabsMax, std::max<uint64_t>(kElementsMax >> shift_, 1))),
      slab_bytes_(RoundUp(stride_bytes << shift_, kPageBytes)),
      directory_memory_(slabs_max_ * sizeof(*directory_)),
      directory_(reinterpret_cast<std::atomic<std::byte*>*>(directory_memory_.start())) {
  VECTRON_CHECK(stride_bytes > 0);
}

bool SlabArray::Reserve(uint64_t count) {
  if (count <= reserved_.load(std::memory_order_relaxed)) return true;
  while (slabs_.size() << shift_ < count) {
    if (!AddSlab()) return false;
  }
  if (!uses_huge_pages_ && count * stride_ > kSmallArrayBytesMax) {
    uses_huge_pages_ = true;
    // The first slab was mapped without huge pages, in case the array stayed small.
    slabs_.front()->EnableHugePages();
  }
  reserved_.store(count, std::memory_order_relaxed);
  return true;
}

bool SlabArray::AddSlab() {
  if (directory_ == nullptr || slabs_.size() == slabs_max_) return false;
  auto slab = std::make_unique<Slab>(slab_bytes_);
  if (slab->start() == nullptr) return false;
  if (!slabs_.empty()) slab->EnableHugePages();
  directory_[slabs_.size()].store(slab->start(), std::memory_order_relaxed);
  slabs_.push_back(std::move(slab));
  return true;
}

uint64_t SlabArray::ReleaseMemory(uint64_t first, uint64_t count) {
  uint64_t bytes = 0;
  for (uint64_t i = first; i < first + count;) {
    const uint64_t contiguous = std::min(first + count - i, elements_per_slab() - (i & mask_));
    bytes += index::ReleaseMemory(At(i), contiguous * stride_);
    i += contiguous;
  }
  return bytes;
}

uint64_t SlabArray::memory_bytes() const {
  const uint64_t count = reserved_.load(std::memory_order_relaxed);
  return FootprintBytes((count >> shift_) * slab_bytes_ + (count & mask_) * stride_);
}

}  // namespace vectron::index
