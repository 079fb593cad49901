#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "index/hnsw/memory/slab.h"

namespace vectron::index {

// An array of fixed-size elements that grows without moving them. It consists of slabs of about
// 16 MB and a directory, which is a table of pointers to the slabs. The directory never moves
// either. New elements are zero. Once the array exceeds a few megabytes, it uses huge pages, which
// speeds up random access by 10 to 20%.
//
// Thread safety: one thread at a time may call Reserve. Any thread may call At(i), provided that
// the Reserve call that added element i happens before it (for example, through a release store and
// an acquire load). Callers must synchronize access to the elements' contents.
class SlabArray {
 public:
  // A copy of the addressing parameters that a loop can keep in registers. Otherwise gcc reloads
  // the members after every atomic load.
  struct Layout {
    const std::atomic<std::byte*>* directory;
    uint64_t mask;
    size_t stride;
    uint32_t shift;

    std::byte* At(uint64_t i) const {
      return directory[i >> shift].load(std::memory_order_relaxed) + (i & mask) * stride;
    }
  };

  explicit SlabArray(size_t stride_bytes);
  SlabArray(const SlabArray&) = delete;
  SlabArray& operator=(const SlabArray&) = delete;

  // Makes [0, count) usable. Returns false, with no visible change, if out of memory or if the
  // directory is full.
  [[nodiscard]] bool Reserve(uint64_t count);

  Layout layout() const { return {directory_, mask_, stride_, shift_}; }
  std::byte* At(uint64_t i) const { return layout().At(i); }

  template <typename T>
  T* At(uint64_t i) const {
    return reinterpret_cast<T*>(At(i));
  }

  size_t stride_bytes() const { return stride_; }
  // Returns the number of elements per slab. Elements [i, i + n) are contiguous if i is a multiple
  // of this value and n does not exceed it.
  uint64_t elements_per_slab() const { return mask_ + 1; }

  // Releases the memory of the reserved elements [first, first + count) to the OS, and returns the
  // number of bytes released. The elements read as zeros until written again. Any thread may call
  // this while the elements are unused.
  uint64_t ReleaseMemory(uint64_t first, uint64_t count);

  // Returns the memory used by the reserved elements, rounded up to pages. Thread-safe.
  uint64_t memory_bytes() const;

 private:
  bool AddSlab();

  const size_t stride_;
  const uint32_t shift_;
  const uint64_t mask_;
  const uint64_t slabs_max_;
  const size_t slab_bytes_;
  const Slab directory_memory_;
  std::atomic<std::byte*>* const directory_;  // slabs_max_ entries. Null if allocation failed.
  std::vector<std::unique_ptr<Slab>> slabs_;  // Accessed only by Reserve.
  bool uses_huge_pages_ = false;              // Accessed only by Reserve.
  std::atomic<uint64_t> reserved_{0};         // Number of reserved elements.
};

// A SlabArray with elements of type T.
template <typename T>
class TypedSlabArray {
 public:
  TypedSlabArray() : slabs_(sizeof(T)) {}

  [[nodiscard]] bool Reserve(uint64_t count) { return slabs_.Reserve(count); }
  T& operator[](uint64_t i) const { return *slabs_.At<T>(i); }
  uint64_t memory_bytes() const { return slabs_.memory_bytes(); }

 private:
  SlabArray slabs_;
};

}  // namespace vectron::index
