#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "base/error.h"
#include "index/external_vectors.h"
#include "index/memory/epoch.h"
#include "index/memory/slab.h"
#include "index/vector_index.h"

namespace vectron::index {

// Returns whether all components are integers in 0..255, so that bytes represent them bit-exactly.
bool FitsInBytes(const float* vector, size_t dimension);
// `vector` must satisfy FitsInBytes.
void FloatsToBytes(const float* vector, size_t dimension, uint8_t* bytes);
void BytesToFloats(const uint8_t* bytes, size_t dimension, float* vector);

// Stores the original (unquantized) vectors by slot, a vector's position in the index. The vectors
// are held in slabs (large blocks of memory). The directory, an array that never moves, points to
// each slab.
//
// In some data sets, such as image descriptors and pixels, all components are integers in 0..255.
// If `prefer_bytes` is set, a slab therefore starts out with one byte per component, which takes
// about a quarter of the memory of floats. When a vector that does not fit in bytes is written, its
// slab is converted to floats, and the byte slab is freed after its last reader finishes.
//
// A row is a tagged pointer to one vector in a slab. The low bit is set if the vector is stored as
// bytes (a byte row), and clear if it is stored as floats.
//
// If the vectors are on disk (ExternalVectors), there are no slabs. A row then encodes the slot
// number and has the low bit set, and Vector() reads the vector from ExternalVectors.
//
// Thread safety: only one thread, the one that applies Raft entries, calls Reserve and Write. Once
// the index has published a slot to readers, any thread may call Row for it. That thread must hold
// an EpochManager::Guard while it uses the row, so that the slab is not freed.
class VectorStore {
 public:
  // Byte rows must be converted to floats for every distance computation, so set `prefer_bytes`
  // only if graph searches use quantized codes instead of these vectors. If `external` is not
  // null, it must outlive this object.
  VectorStore(size_t dimension, bool prefer_bytes, EpochManager& epochs,
              ExternalVectors* external = nullptr);
  VectorStore(const VectorStore&) = delete;
  VectorStore& operator=(const VectorStore&) = delete;

  size_t dimension() const { return dimension_; }
  // Makes slots [0, count) usable. Returns OVERLOADED if out of memory.
  Status Reserve(uint64_t count);
  // Returns false, leaving the store unchanged, if there is no memory to convert the slab to
  // floats.
  [[nodiscard]] bool Write(Slot slot, const float* vector);

  // To load a checkpoint, reserve all slots and then, before the first search:
  // 1. Call EnsureFloatStorage for each range of slots whose vectors may not fit in bytes. It
  //    converts their slabs to floats, and returns false if out of memory.
  // 2. Call Restore or RestoreBytes for each slot, from any number of threads.
  // 3. Call FinishRestore.
  [[nodiscard]] bool EnsureFloatStorage(uint64_t first, uint64_t count);
  void Restore(Slot slot, const float* vector);
  void RestoreBytes(Slot slot, const uint8_t* bytes);
  void FinishRestore(uint64_t slot_count) { written_end_ = slot_count; }

  const std::byte* Row(Slot slot) const {
    if (external_ == nullptr) return At(slot);
    // NOLINTNEXTLINE(performance-no-int-to-ptr): never dereferenced.
    return reinterpret_cast<const std::byte*>(uintptr_t{slot} * 2 + kByteRowTag);
  }
  // Returns the row as floats. A byte row or an on-disk row is first copied to `scratch`, which
  // must have space for dimension() floats.
  const float* Vector(const std::byte* row, float* scratch) const {
    if (IsFloats(row)) return reinterpret_cast<const float*>(row);
    if (external_ != nullptr) {
      external_->Read(static_cast<Slot>(reinterpret_cast<uintptr_t>(row) / 2), scratch);
    } else {
      BytesToFloats(reinterpret_cast<const uint8_t*>(row - kByteRowTag), dimension_, scratch);
    }
    return scratch;
  }
  const float* Vector(Slot slot, std::vector<float>* scratch) const {
    scratch->resize(dimension_);
    return Vector(Row(slot), scratch->data());
  }
  // See ExternalVectors::failed_read_count. Always 0 for vectors in memory.
  uint64_t failed_read_count() const {
    return external_ != nullptr ? external_->failed_read_count() : 0;
  }
  // Compares two vectors bitwise.
  bool Equal(Slot a, Slot b) const;
  // Whether the row points directly to floats.
  static bool IsFloats(const std::byte* row) { return !IsBytes(row); }
  static bool IsBytes(const std::byte* row) {
    return reinterpret_cast<uintptr_t>(row) % 2 == kByteRowTag;
  }
  [[gnu::always_inline]] void Prefetch(const std::byte* row) const {
    const size_t bytes = IsBytes(row) ? byte_stride_ : float_stride_;
    for (size_t i = 0; i < bytes; i += 64) __builtin_prefetch(row + i);
  }

  // Prefetches rows before their distances are computed.
  void PrefetchRows(const std::byte* const* rows, size_t count) const;

  // Releases the memory of the unused slots [first, first + count) to the OS, and returns the
  // number of bytes released. The caller must hold an EpochManager::Guard.
  uint64_t ReleaseMemory(uint64_t first, uint64_t count);

  // Returns the memory used by the reserved slots, rounded up to pages. Thread-safe.
  uint64_t memory_bytes() const;

 private:
  static constexpr ptrdiff_t kByteRowTag = 1;

  size_t SlabBytes(size_t stride) const { return stride << shift_; }
  bool AddSlab();
  void EnableHugePagesIfLarge();
  bool ConvertToFloats(uint64_t slab);
  std::byte* At(Slot slot) const {
    std::byte* slab = directory_[slot >> shift_].load(std::memory_order_acquire);
    return slab + (slot & mask_) * (IsBytes(slab) ? byte_stride_ : float_stride_);
  }

  const size_t dimension_;
  const size_t float_stride_;
  // Always even, so that the low bit of a row's address is free for the tag. 0 if the vectors are
  // on disk, so that Prefetch does nothing.
  const size_t byte_stride_;
  const uint32_t shift_;  // log2 of the number of slots per slab.
  const uint64_t mask_;
  const bool prefer_bytes_;
  const uint64_t slabs_max_;
  EpochManager& epochs_;
  ExternalVectors* const external_;  // Null if vectors are in memory.
  const Slab directory_memory_;
  // slabs_max_ pointers, each to the first row of a slab. Null if allocation failed.
  std::atomic<std::byte*>* const directory_;
  std::atomic<uint64_t> reserved_count_{0};
  // Accessed only by the thread that calls Reserve.
  std::vector<std::shared_ptr<Slab>> slabs_;
  uint64_t written_end_ = 0;  // Slots at or above this were never written.
  bool uses_huge_pages_ = false;
};

}  // namespace vectron::index
