#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>

#include "base/cache_budget.h"
#include "base/error.h"
#include "index/common/vector_source.h"
#include "index/hnsw/hnsw_options.h"
#include "index/hnsw/memory/slab_array.h"

namespace vectron::index {

// Provides the vectors that are not in a VectorStore's slabs. It has a fingerprint (hash) per slot,
// and looks for a vector with that fingerprint among the recently read ones, in the slot's code,
// and in the VectorSource. The source takes microseconds per vector if the operating system has it
// in memory, and a disk read otherwise, so graph traversals should use the quantized codes.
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
    // Returns the slot's code if codes are meant to equal the components, and otherwise null.
    std::function<const uint8_t*(Slot slot)> integral_code;
    // Fills `vector` with an approximation of a vector that cannot be read. All values are finite.
    // Returns false if it had to take the vector of another node.
    std::function<bool(Slot slot, float* vector)> approximate_vector;
  };
  struct Lookup {
    Slot slot;
    float* vector;  // Receives the vector.
    bool is_found;
  };

  // `source` and `budget` may be null. The recently read vectors count as cached in `budget`.
  ExternalVectors(size_t dimension, std::shared_ptr<const VectorSource> source, CacheBudget* budget,
                  Context context);
  ~ExternalVectors() { ForgetRecent(); }

  // Makes slots [0, count) usable. Returns false if out of memory.
  [[nodiscard]] bool Reserve(uint64_t count);
  // Threads may set different slots concurrently.
  void set_fingerprint(Slot slot, uint64_t fingerprint) { fingerprints_[slot] = fingerprint; }
  uint64_t fingerprint(Slot slot) const { return fingerprints_[slot]; }
  bool IsLive(Slot slot) const { return context_.live_label(slot).has_value(); }

  // Reads the vectors in one batch. Stores an approximation for one that cannot be read, so that
  // distance loops need no error path. If the source fails, also stores the error in `*read_error`,
  // unless that already holds one. Graph construction tolerates approximations and passes null. An
  // operation whose result reaches a client must not.
  void Read(std::span<Lookup> lookups, Status* read_error) const;
  // Like Read, but neither approximates nor remembers vectors. Fails only if the source does.
  Status TryRead(std::span<Lookup> lookups) const;

  // Adds the vector of `slot` to the recently read ones, unless the node can spare no memory.
  void Remember(Slot slot, const float* vector) const;
  // Frees the recently read vectors, unless one is being copied. Returns the bytes freed.
  uint64_t ForgetRecent();

  // Returns how many reads have failed, on all threads. A vector that has disappeared counts only
  // if its slot is live and gets the vector of another node, which must not become its code.
  uint64_t failed_read_count() const { return failed_read_count_.load(std::memory_order_relaxed); }

  uint64_t fingerprint_bytes() const { return fingerprints_.memory_bytes(); }
  uint64_t recent_bytes() const {
    return recent_count_.load(std::memory_order_relaxed) * dimension_ * sizeof(float);
  }

 private:
  // An entry of the direct-mapped cache of recently read vectors.
  struct Tag {
    std::atomic<bool> is_busy;  // A thread that finds it set bypasses the cache.
    uint64_t fingerprint;       // 0 if empty.
  };

  Tag& TagOf(Slot slot) const;
  float* RecentRow(Slot slot) const;
  bool ReadRecent(Slot slot, float* vector) const;
  bool ReadCode(Slot slot, float* vector) const;
  Status ReadSource(std::span<Lookup> lookups, bool remember) const;

  const size_t dimension_;
  const std::shared_ptr<const VectorSource> source_;
  CacheBudget* const budget_;
  const Context context_;
  TypedSlabArray<uint64_t> fingerprints_;
  const Slab recent_;  // The tags, then the vectors.
  mutable std::atomic<uint64_t> recent_count_{0};
  mutable std::atomic<uint64_t> failed_read_count_{0};
};

}  // namespace vectron::index
