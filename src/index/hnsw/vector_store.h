#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "base/cache_budget.h"
#include "base/error.h"
#include "base/mutex.h"
#include "index/common/components.h"
#include "index/hnsw/external_vectors.h"
#include "index/hnsw/hnsw_options.h"
#include "index/hnsw/memory/epoch.h"
#include "index/hnsw/memory/slab.h"

namespace vectron::index {

// Provides the original (unquantized) vectors by slot, and caches them in slabs (ADR 70). A slab
// may be absent or lack some of its vectors, which are then read through ExternalVectors. Write and
// Fill add vectors while the CacheBudget has room, and Release evicts whole slabs. An index without
// quantization searches its graph on these vectors, so there they are required instead of cached.
//
// A slab holds bytes, 16-bit floats or floats, whichever is the narrowest type for its vectors.
// Bytes must be converted for every distance, so without quantization a slab is at least as wide as
// the field's datatype. A slab that is widened or evicted is freed after its last reader finishes.
//
// A row is a tagged pointer to one vector. Its two low bits are 0 for floats, 1 for bytes and 2 for
// 16-bit floats. They are 3 if the vector is not cached, and the other bits then hold the slot.
//
// Thread safety: only one thread, the one that applies Raft entries, calls Reserve and Write. Once
// the index has published a slot to readers, any thread may call Row for it. That thread must hold
// an EpochManager::Guard while it uses the row. Readers take no locks.
class VectorStore final : public CacheBudget::Cache {
 public:
  static constexpr size_t kBatchSizeMax = 64;

  VectorStore(const HnswOptions& options, EpochManager& epochs, ExternalVectors::Context context);
  ~VectorStore();
  VectorStore(const VectorStore&) = delete;
  VectorStore& operator=(const VectorStore&) = delete;

  size_t dimension() const { return dimension_; }
  // Makes slots [0, count) usable. Returns OVERLOADED if out of memory.
  Status Reserve(uint64_t count);
  // Gives an unused slot its vector. Returns false if that is required, but there is no memory.
  // During loading, threads may write different slots concurrently.
  [[nodiscard]] bool Write(Slot slot, const float* vector);
  // Call after `slot` has become live or has a new label. If its vector is not cached, Fill will
  // read it.
  void OnPublished(Slot slot);
  // Gives a slot of a checkpoint a vector that only the source has.
  void RestoreFingerprint(Slot slot, uint64_t value) {
    external_.set_fingerprint(slot, value);
    if (gap_count_ == 0) gap_count_ = 1;
  }
  uint64_t fingerprint(Slot slot) const { return external_.fingerprint(slot); }
  bool Equal(Slot a, Slot b) const { return fingerprint(a) == fingerprint(b); }

  const std::byte* Row(Slot slot) const {
    const Rows* const rows = directory_[slot >> shift_].load(std::memory_order_acquire);
    const uint64_t i = slot & mask_;
    if (rows != nullptr && rows->Has(i)) [[likely]] {
      return rows->first + i * rows->stride;
    }
    // NOLINTNEXTLINE(performance-no-int-to-ptr): never dereferenced.
    return reinterpret_cast<const std::byte*>(uintptr_t{slot} << 2 | kUncachedTag);
  }
  // Whether the row points directly to floats.
  static bool IsFloats(const std::byte* row) { return TagOf(row) == 0; }
  static bool IsCached(const std::byte* row) { return TagOf(row) != kUncachedTag; }
  [[gnu::always_inline]] void Prefetch(const std::byte* row) const {
    const size_t bytes = strides_[TagOf(row)];
    for (size_t i = 0; i < bytes; i += 64) __builtin_prefetch(row + i);
  }
  // Prefetches rows before their distances are computed.
  void PrefetchRows(const std::byte* const* rows, size_t count) const;

  // The number of vectors that are best read at once, at most kBatchSizeMax.
  size_t batch_size() const { return batch_size_; }
  // Points vectors[i] to the floats of rows[i], for at most kBatchSizeMax rows. A row that is not
  // stored as floats is copied to scratch + i * dimension(). Those that are not cached are read in
  // one batch. See ExternalVectors::Read for `read_error`.
  void Vectors(std::span<const std::byte* const> rows, float* scratch, const float** vectors,
               Status* read_error) const;
  const float* Vector(const std::byte* row, float* scratch, Status* read_error) const {
    if (IsFloats(row)) return reinterpret_cast<const float*>(row);
    const float* vector = nullptr;
    Vectors({&row, 1}, scratch, &vector, read_error);
    return vector;
  }
  const float* Vector(Slot slot, std::vector<float>* scratch, Status* read_error) const {
    scratch->resize(dimension_);
    return Vector(Row(slot), scratch->data(), read_error);
  }
  // Copies a vector, or returns false where the methods above would approximate it.
  bool TryCopy(Slot slot, float* vector) const;
  // See ExternalVectors::failed_read_count.
  uint64_t failed_read_count() const { return external_.failed_read_count(); }

  // Whether the live vectors can be had without reading the source.
  bool is_in_memory() const {
    return is_required_ || has_exact_codes_ || filled_gap_count_ == gap_count_;
  }
  // While the codes equal the vectors, a cache would hold the same bytes again, and stays empty.
  void SetHasExactCodes(bool has_exact_codes);
  // While this is set, only the vectors that were read last are cached.
  void SetOnDisk(bool is_on_disk);
  // Tells the CacheBudget that a request uses the vectors.
  void RecordUse() const;

  // Caches some of the missing vectors. Returns false if there was no work or no room, or if the
  // source failed. `slot_count` is the number of slots that the index has published.
  bool Fill(const std::atomic<uint64_t>& slot_count);
  // See CacheBudget::Cache. Evicts the last slabs first.
  uint64_t Release(uint64_t bytes) override;
  // Releases the memory of the unused slots [first, first + count) to the OS.
  void ReleaseSlots(uint64_t first, uint64_t count);

  uint64_t required_bytes() const;
  uint64_t cached_bytes() const;

 private:
  static constexpr uintptr_t kUncachedTag = 3;

  // The rows of one slab. Only the holder of mutex_ modifies them.
  struct Rows {
    Rows(uint64_t capacity, Datatype row_type, size_t row_stride);
    ~Rows();

    bool Has(uint64_t i) const {
      return (present[i / 64].load(std::memory_order_acquire) >> (i % 64) & 1) != 0;
    }
    std::byte* At(uint64_t i) const { return memory.start() + i * stride; }

    const Slab memory;
    const Datatype type;
    const size_t stride;
    const std::byte* first = nullptr;          // The row of the first slot.
    std::atomic<uint64_t>* present = nullptr;  // One bit per row, stored after the rows.
    uint64_t count = 0;                        // Of the rows that are present.
    bool uses_huge_pages = false;
    CacheBudget* evicted_from = nullptr;  // Told when the memory is freed.
  };

  static uintptr_t TagOf(const std::byte* row) { return reinterpret_cast<uintptr_t>(row) % 4; }
  bool MayGrow() const;
  // Caches the missing live vectors of slots [first, end). Returns false if the source failed.
  bool FillRange(uint64_t first, uint64_t end);
  // Returns false, with the slot not cached, if out of memory. `is_dense` promises that the
  // neighboring slots will be stored too.
  bool Store(Slot slot, const float* vector, bool is_dense) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Replaces a slab, if there is one, with a copy of a wider type. Returns false if out of memory.
  bool Widen(uint64_t number, Datatype type) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Installs `rows`, which may be null, and returns the bytes of the slab that they replace.
  uint64_t Replace(uint64_t number, std::shared_ptr<Rows> rows)
      ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  bool Has(Slot slot) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void SetPresent(Rows& rows, uint64_t i, bool is_present) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const size_t dimension_;
  // By tag. Multiples of 4, so that all rows of a slab have the same tag.
  const std::array<size_t, 4> strides_;
  const uint32_t shift_;  // log2 of the number of slots per slab.
  const uint64_t mask_;
  const uint64_t slabs_max_;
  const size_t batch_size_;
  const Datatype datatype_;
  const bool is_required_;
  const bool can_evict_;
  std::atomic<bool> is_on_disk_{false};
  CacheBudget* const budget_;  // Null if the vectors are required or the cache is unlimited.
  EpochManager& epochs_;
  const Slab directory_memory_;
  // slabs_max_ pointers to the elements of slabs_. Null if allocation failed.
  std::atomic<const Rows*>* const directory_;

  ExternalVectors external_;
  std::atomic<uint64_t> row_bytes_{0};  // Of the rows that are present in slabs_.
  std::atomic<bool> has_exact_codes_{false};
  // Counts the events that left a live vector uncached. A pass of Fill over all slots makes up for
  // those that preceded it, and then stores their count in filled_gap_count_.
  std::atomic<uint64_t> gap_count_{0};
  std::atomic<uint64_t> filled_gap_count_{0};

  Mutex fill_mutex_;  // Taken before mutex_.
  uint64_t fill_cursor_ ABSL_GUARDED_BY(fill_mutex_) = 0;
  uint64_t pass_gap_count_ ABSL_GUARDED_BY(fill_mutex_) = 0;  // gap_count_ when the pass began.

  Mutex mutex_;
  std::vector<std::shared_ptr<Rows>> slabs_ ABSL_GUARDED_BY(mutex_);  // Null if absent.
  uint64_t reserved_count_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::index
