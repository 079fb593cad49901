#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

#include "base/error.h"
#include "index/components.h"
#include "index/external_vectors.h"
#include "index/memory/epoch.h"
#include "index/memory/slab.h"
#include "index/vector_index.h"

namespace vectron::index {

// Stores the original (unquantized) vectors by slot, a vector's position in the index. The vectors
// are held in slabs (large blocks of memory). The directory, an array that never moves, points to
// each slab.
//
// A slab holds bytes, 16-bit floats or floats. It starts out with the vector field's datatype. In
// some data sets, such as image descriptors and pixels, all components are integers in 0..255, so
// if `prefer_bytes` is set, it starts out with bytes instead. When a vector that does not fit is
// written, its slab is converted to a wider type, and the old slab is freed after its last reader
// finishes.
//
// A row is a tagged pointer to one vector in a slab. It is odd if the vector is stored as bytes, 2
// modulo 4 for 16-bit floats, and a multiple of 4 for floats.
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
              ExternalVectors* external = nullptr, Datatype datatype = Datatype::kFloat32);
  VectorStore(const VectorStore&) = delete;
  VectorStore& operator=(const VectorStore&) = delete;

  size_t dimension() const { return dimension_; }
  // Makes slots [0, count) usable. Returns OVERLOADED if out of memory.
  Status Reserve(uint64_t count);
  // Returns false, leaving the store unchanged, if there is no memory to widen the slab.
  [[nodiscard]] bool Write(Slot slot, const float* vector);

  // To load a checkpoint, reserve all slots and then, before the first search:
  // 1. Call EnsureStorage for each range of slots, with a type in which its vectors fit. It widens
  //    their slabs, and returns false if out of memory.
  // 2. Call FinishRestore.
  // 3. Call Restore for each slot, from any number of threads. The vector must fit in TypeOf(row).
  [[nodiscard]] bool EnsureStorage(uint64_t first, uint64_t count, Datatype type);
  void Restore(Slot slot, const float* vector);
  void FinishRestore(uint64_t slot_count) { written_end_ = slot_count; }

  const std::byte* Row(Slot slot) const {
    if (external_ == nullptr) return At(slot);
    // NOLINTNEXTLINE(performance-no-int-to-ptr): never dereferenced.
    return reinterpret_cast<const std::byte*>(uintptr_t{slot} * 2 + kByteRowTag);
  }
  // Returns the row as floats. Unless it is stored as floats, it is first copied to `scratch`,
  // which must have space for dimension() floats. See ExternalVectors::Read for `read_error`.
  const float* Vector(const std::byte* row, float* scratch, Status* read_error) const {
    if (IsFloats(row)) return reinterpret_cast<const float*>(row);
    if (external_ != nullptr) {
      external_->Read(static_cast<Slot>(reinterpret_cast<uintptr_t>(row) / 2), scratch, read_error);
    } else {
      DecodeComponents(TypeOf(row), row - TagOf(TypeOf(row)), {scratch, dimension_});
    }
    return scratch;
  }
  const float* Vector(Slot slot, std::vector<float>* scratch, Status* read_error) const {
    scratch->resize(dimension_);
    return Vector(Row(slot), scratch->data(), read_error);
  }
  bool is_on_disk() const { return external_ != nullptr; }
  // See ExternalVectors::failed_read_count. Always 0 for vectors in memory.
  uint64_t failed_read_count() const {
    return external_ != nullptr ? external_->failed_read_count() : 0;
  }
  // Compares two vectors bitwise.
  bool Equal(Slot a, Slot b) const;
  // Whether the row points directly to floats.
  static bool IsFloats(const std::byte* row) { return reinterpret_cast<uintptr_t>(row) % 4 == 0; }
  static bool IsBytes(const std::byte* row) {
    return reinterpret_cast<uintptr_t>(row) % 2 == kByteRowTag;
  }
  // Returns the components of a row that is in memory, or null unless they are stored as bytes.
  static const uint8_t* BytesOf(const std::byte* row) {
    return IsBytes(row) ? reinterpret_cast<const uint8_t*>(row - kByteRowTag) : nullptr;
  }
  static Datatype TypeOf(const std::byte* row) {
    return IsBytes(row)    ? Datatype::kUint8
           : IsFloats(row) ? Datatype::kFloat32
                           : Datatype::kFloat16;
  }
  [[gnu::always_inline]] void Prefetch(const std::byte* row) const {
    const size_t bytes = StrideOf(TypeOf(row));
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

  static ptrdiff_t TagOf(Datatype type) {
    return type == Datatype::kUint8 ? kByteRowTag : type == Datatype::kFloat16 ? 2 : 0;
  }
  size_t StrideOf(Datatype type) const {
    return type == Datatype::kUint8     ? byte_stride_
           : type == Datatype::kFloat16 ? half_stride_
                                        : float_stride_;
  }
  size_t SlabBytes(Datatype type) const { return StrideOf(type) << shift_; }
  bool AddSlab();
  void EnableHugePagesIfLarge();
  // Converts the slab unless it is already wide enough for `type`. Returns false if out of memory.
  bool Widen(uint64_t number, Datatype type);
  std::byte* At(Slot slot) const {
    std::byte* slab = directory_[slot >> shift_].load(std::memory_order_acquire);
    return slab + (slot & mask_) * StrideOf(TypeOf(slab));
  }

  const size_t dimension_;
  const size_t float_stride_;
  const size_t half_stride_;  // A multiple of 4, so that all rows of a slab have the same tag.
  // Always even, so that the low bit of a row's address is free for the tag. 0 if the vectors are
  // on disk, so that Prefetch does nothing.
  const size_t byte_stride_;
  const uint32_t shift_;  // log2 of the number of slots per slab.
  const uint64_t mask_;
  const Datatype datatype_;
  const Datatype initial_type_;  // Of a new slab.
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
