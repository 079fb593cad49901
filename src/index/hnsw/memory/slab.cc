#include "index/hnsw/memory/slab.h"

#include <sys/mman.h>

#include <algorithm>
#include <bit>

namespace vectron::index {

uint32_t SlabShift(size_t stride_bytes) {
  return static_cast<uint32_t>(std::bit_width(std::max<size_t>(kSlabBytes / stride_bytes, 1)) - 1);
}

uint64_t FootprintBytes(uint64_t bytes) {
  return RoundUp(bytes, bytes > kSmallArrayBytesMax ? kHugePageBytes : kPageBytes) + kPageBytes;
}

uint64_t ReleaseMemory(std::byte* start, size_t bytes) {
  const auto address = reinterpret_cast<uintptr_t>(start);
  const size_t before = RoundUp(address, kPageBytes) - address;
  if (before >= bytes) return 0;
  const size_t aligned_bytes = (bytes - before) / kPageBytes * kPageBytes;
  if (aligned_bytes == 0 || madvise(start + before, aligned_bytes, MADV_DONTNEED) != 0) return 0;
  return aligned_bytes;
}

// Linux limits a process to about 65,000 memory mappings, and even a small index has 16 slabs. To
// stay below that limit, slabs leave no gaps between them, so that the kernel can merge their
// mappings: each mapping is a multiple of the huge page size, and the padding that aligns the slab
// to a huge page is not unmapped.
Slab::Slab(size_t bytes)
    : bytes_(RoundUp(bytes, kPageBytes)),
      mapped_bytes_(RoundUp(bytes_, kHugePageBytes) + kHugePageBytes) {
  void* mapped = mmap(nullptr, mapped_bytes_, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (mapped == MAP_FAILED) return;
  // Start without huge pages. With them, a slab that holds only a few bytes would use 2 MiB.
  madvise(mapped, mapped_bytes_, MADV_NOHUGEPAGE);
  mapped_ = static_cast<std::byte*>(mapped);
  const auto address = reinterpret_cast<uintptr_t>(mapped);
  start_ = mapped_ + (RoundUp(address, kHugePageBytes) - address);
}

Slab::~Slab() {
  if (mapped_ != nullptr) munmap(mapped_, mapped_bytes_);
}

void Slab::EnableHugePages() const { madvise(start_, bytes_, MADV_HUGEPAGE); }

}  // namespace vectron::index
