#include "index/memory/slab.h"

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

uint64_t Discard(std::byte* start, size_t bytes) {
  const auto address = reinterpret_cast<uintptr_t>(start);
  const size_t before = RoundUp(address, kPageBytes) - address;
  if (before >= bytes) return 0;
  const size_t aligned_bytes = (bytes - before) / kPageBytes * kPageBytes;
  if (aligned_bytes == 0 || madvise(start + before, aligned_bytes, MADV_DONTNEED) != 0) return 0;
  return aligned_bytes;
}

// The alignment padding stays mapped and sizes are multiples of the huge page size, so the kernel
// can merge adjacent slabs into one mapping. A process is limited to about 65,000 mappings, and
// even a small index has 16 slabs.
Slab::Slab(size_t bytes)
    : bytes_(RoundUp(bytes, kPageBytes)),
      mapped_bytes_(RoundUp(bytes_, kHugePageBytes) + kHugePageBytes) {
  void* mapped = mmap(nullptr, mapped_bytes_, PROT_READ | PROT_WRITE,
                      MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (mapped == MAP_FAILED) return;
  // If huge pages are on by default, the first touch of each small array would cost 2 MB.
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
