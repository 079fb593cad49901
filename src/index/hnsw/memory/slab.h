#pragma once

#include <cstddef>
#include <cstdint>

#include "index/common/components.h"

namespace vectron::index {

// The index stores each of its arrays (SlabArray) in one or more large memory blocks, called slabs.

// Arrays up to this size use 4 KiB pages instead of huge pages. Huge pages would waste much of the
// last page and gain little, because a TLB with 2,048 entries already covers 8 MiB in 4 KiB pages.
inline constexpr size_t kSmallArrayBytesMax = size_t{8} << 20;
inline constexpr size_t kHugePageBytes = size_t{2} << 20;
inline constexpr size_t kPageBytes = 4096;
// Approximate size of a slab.
inline constexpr size_t kSlabBytes = size_t{16} << 20;
// Maximum number of slabs per array.
inline constexpr uint64_t kSlabsMax = uint64_t{1} << 20;

// Returns log2 of the number of elements per slab.
uint32_t SlabShift(size_t stride_bytes);
// Returns the memory used by an array that holds `bytes` of data: that size rounded up to whole
// pages, plus one page for the array's table of slab pointers.
uint64_t FootprintBytes(uint64_t bytes);

// Returns the whole pages within [start, start + bytes) to the OS. They read as zeros and use no
// memory until written again. Returns the number of bytes released.
uint64_t ReleaseMemory(std::byte* start, size_t bytes);

// An anonymous memory mapping, aligned to huge pages and initially zero. Pages are allocated on
// first touch, so untouched parts cost nothing.
class Slab {
 public:
  // start() is nullptr if the allocation failed.
  explicit Slab(size_t bytes);
  ~Slab();
  Slab(const Slab&) = delete;
  Slab& operator=(const Slab&) = delete;

  std::byte* start() const { return start_; }
  // Enables transparent huge pages, if available. Pages that were already touched are converted
  // eventually.
  void EnableHugePages() const;

 private:
  const size_t bytes_;         // A multiple of the page size.
  const size_t mapped_bytes_;  // Includes the alignment padding on both sides.
  std::byte* mapped_ = nullptr;
  std::byte* start_ = nullptr;
};

}  // namespace vectron::index
