#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "index/free_slots.h"
#include "index/sparse/sparse_core.h"
#include "index/sparse/sparse_vector.h"
#include "index/vector_index.h"

namespace vectron::index {

struct SparseIndexOptions {
  Runtime* runtime = nullptr;      // Required.
  uint64_t slots_max = kSlotsMax;  // Put fails beyond this many slots.
};

// An inverted index for exact maximum inner product search over sparse vectors. Only vectors that
// share at least one term (dimension) with the query are considered. Each component of a stored
// vector takes 8 bytes in a posting list, plus 1 to 5 bytes in a per-vector list of terms. A stored
// vector is identified by its slot, an integer id that is reused after the vector is deleted.
//
// Thread safety: Put and Delete must be called by one thread at a time (the apply thread, which
// applies Raft log entries). All other methods may run concurrently on any number of threads.
// Readers take no locks.
//
// A search sees the index as it was when the search started. During a replacement (Put of the new
// vector, then Delete of the old one), it sees at least one of the two.
class SparseIndex {
 public:
  explicit SparseIndex(const SparseIndexOptions& options);
  ~SparseIndex();
  SparseIndex(const SparseIndex&) = delete;
  SparseIndex& operator=(const SparseIndex&) = delete;

  // Loads a file written by WriteCheckpoint. Returns CORRUPTION if it is truncated or modified,
  // INCOMPATIBLE_FORMAT if its format version differs, and INTERNAL if it cannot be read.
  static StatusOr<std::unique_ptr<SparseIndex>> Load(const SparseIndexOptions& options,
                                                     const std::string& path);

  // Stores `vector`, which may be empty, in a free slot. `label` is an opaque value that is
  // returned in hits and saved in checkpoints. Returns INVALID_ARGUMENT for an invalid vector, or
  // OVERLOADED if out of slots.
  StatusOr<Slot> Put(SparseVectorView vector, uint64_t label);
  // Returns the label of `slot`, which must be live. Apply thread only.
  uint64_t Label(Slot slot) const;
  // Deletes `slot`, which must be live. Searches that start afterwards do not return it.
  void Delete(Slot slot);
  // Performs a bounded amount of work to reclaim deleted vectors. Returns true if there was work to
  // do. Put also reclaims deleted vectors, so this call is only needed when there are no new puts.
  bool Consolidate();

  // Returns up to k live vectors with the largest inner products, among those that share a term
  // with the query. Hit::distance is the negated product. Ignores `ef`, `exact` and the filter
  // planning options. Returns INVALID_ARGUMENT for an invalid query. Also fails if the request has
  // exhausted its work budget, timed out or been cancelled (see base/budget.h).
  StatusOr<std::vector<Hit>> Search(SparseVectorView query, const SearchOptions& options) const;
  // Returns a bit-exact copy of the stored vector, or POINT_NOT_FOUND if `slot` is not live.
  StatusOr<std::vector<TermWeight>> GetVector(Slot slot) const;

  struct TermCounts {
    std::vector<uint64_t> counts;  // Document frequency of each requested term.
    uint64_t live_count = 0;       // Total number of vectors counted.
  };
  // For each term, counts the live vectors that contain it and pass the filter in `options`. The
  // other options are ignored. Without a filter, it reads per-term counters instead of postings, so
  // the counts may be mutually inconsistent under concurrent writes. Fails only if the request has
  // exhausted its work budget, timed out or been cancelled.
  StatusOr<TermCounts> CountTerms(std::span<const uint32_t> terms,
                                  const SearchOptions& options) const;

  // Returns a point-in-time view that can be checkpointed while updates continue. Vectors deleted
  // while it exists are not reclaimed. It must not outlive the index. Apply thread only.
  std::unique_ptr<VectorIndex::Snapshot> TakeSnapshot() const;
  // Writes a checkpoint of `snapshot` directly to `path` (not atomically) and fsyncs it. A
  // `bytes_per_second_max` of 0 means no rate limit. Returns DISK_FULL or INTERNAL on failure.
  Status WriteCheckpoint(const VectorIndex::Snapshot& snapshot, const std::string& path,
                         uint64_t bytes_per_second_max) const;

  IndexStats Stats() const;
  // Calls `visit` for each live vector, in slot order.
  void ForEachLive(const std::function<void(Slot slot, uint64_t label)>& visit) const;

 private:
  class SnapshotImpl;
  struct DeletedSlot {
    Slot slot;
    // For epoch-based reclamation: no reader can see the slot once this epoch has passed.
    uint64_t epoch;
  };

  StatusOr<Slot> AllocateSlot() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Removes the postings of a batch of deleted vectors that no reader can see. Returns false if
  // there are none.
  bool ReclaimDeleted() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const SparseIndexOptions options_;
  SparseCore core_;

  // Held while modifying posting lists. Consolidate holds it for only one batch of deleted vectors.
  Mutex mutex_;
  PostingWriter writer_ ABSL_GUARDED_BY(mutex_){&core_.memory};
  std::deque<DeletedSlot> deleted_slots_ ABSL_GUARDED_BY(mutex_);  // In deletion order.
  std::atomic<uint64_t> deleted_count_{0};
  FreeSlots free_slots_;
};

}  // namespace vectron::index
