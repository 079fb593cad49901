#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "base/error.h"
#include "index/memory/slab_array.h"
#include "index/vector_index.h"
#include "index/vector_source.h"

namespace vectron::index {

// Provides the full vectors of an index that keeps them on disk, in a VectorSource. Only a small
// cache and a fingerprint (hash) per slot (internal vector id) are in memory. A cache miss costs
// microseconds if the source has the vector in memory, and a disk read otherwise, so graph
// traversals should use the quantized codes.
//
// After a vector is deleted, its node can remain in the HNSW graph although the source no longer
// has the vector. Read then returns an approximation. That is sufficient, because such a node only
// guides traversals and is never a search result.
//
// Thread safety: as for VectorStore. No method waits for another thread.
class ExternalVectors {
 public:
  // Callbacks into the rest of the index. They run on the reading thread, which holds an epoch
  // guard (as in epoch-based memory reclamation).
  struct Context {
    // Returns the label (external id) of the slot's vector, or nullopt if the slot is empty or its
    // vector is deleted.
    std::function<std::optional<uint64_t>(Slot slot)> live_label;
    // Fills `vector` with an approximation of a vector that cannot be read. All values are finite.
    std::function<void(Slot slot, float* vector, Status* read_error)> approximate_vector;
  };

  ExternalVectors(size_t dimension, std::shared_ptr<const VectorSource> source, Context context);

  // Makes slots [0, count) usable. Returns false if out of memory.
  [[nodiscard]] bool Reserve(uint64_t count);
  // Records that `slot` holds `vector`. Threads may write different slots concurrently.
  void Write(Slot slot, const float* vector);
  void RestoreFingerprint(Slot slot, uint64_t fingerprint) { fingerprints_[slot] = fingerprint; }
  uint64_t fingerprint(Slot slot) const { return fingerprints_[slot]; }

  // Copies the vector of `slot` to `vector`, or an approximation if it cannot be read, so that
  // distance loops need no error path. If the source fails, also stores the
  // error in `*read_error`, unless that already holds one. Graph construction tolerates
  // approximations and passes null. An operation whose result reaches a client must not.
  void Read(Slot slot, float* vector, Status* read_error) const;
  // Like Read, but returns false instead of approximating.
  bool TryRead(Slot slot, float* vector, Status* read_error) const;

  // Returns how many reads from the source have failed, on all threads. Reading a vector that no
  // longer exists does not count as a failure.
  uint64_t failed_read_count() const { return failed_read_count_.load(std::memory_order_relaxed); }

  uint64_t memory_bytes() const { return fingerprints_.memory_bytes() + cache_.memory_bytes(); }

 private:
  // An entry of the direct-mapped cache. The vector follows it in memory.
  struct CacheEntry {
    std::atomic<bool> is_busy;  // A thread that finds it set bypasses the cache.
    uint64_t fingerprint;       // 0 if empty.
  };

  bool ReadCache(Slot slot, float* vector) const;
  void FillCache(Slot slot, const float* vector) const;

  const size_t dimension_;
  const std::shared_ptr<const VectorSource> source_;
  const Context context_;
  TypedSlabArray<uint64_t> fingerprints_;
  SlabArray cache_;
  mutable std::atomic<uint64_t> failed_read_count_{0};
};

}  // namespace vectron::index
