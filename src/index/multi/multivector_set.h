#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/cache_budget.h"
#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "index/common/example_search.h"
#include "index/common/search_options.h"
#include "index/common/slot_stats.h"
#include "index/common/vector_source.h"

namespace vectron::index {

struct MultivectorSetOptions {
  Runtime* runtime = nullptr;  // Required.
  uint32_t dimension = 0;
  Metric metric = Metric::kCosine;
  uint64_t slots_max = kSlotsMax;          // Put fails beyond this many slots.
  Datatype datatype = Datatype::kFloat32;  // See HnswOptions::datatype.
  // See HnswOptions. A search caches the documents that it reads, while there is room.
  std::shared_ptr<const VectorSource> vector_source = nullptr;
  CacheBudget* cache_budget = nullptr;
  bool on_disk = false;
};

// An index of multi-vector documents for late interaction. A document's score is the sum, over the
// query vectors, of the similarity to the document's nearest vector (MaxSim: Khattab and Zaharia,
// "ColBERT", SIGIR 2020). For a distance metric, the score is the sum of the distances to the
// nearest vectors. For L2, it is the sum of the squared distances.
//
// A slot is the internal id of a document. A label is an id that the caller assigns, as in Faiss.
//
// A search scans every document that passes its filter, so this index is meant for reranking.
//
// Thread safety: Put and Delete must be called by one thread at a time: the apply thread, which
// applies Raft log entries. Methods not marked "Apply thread only" may run concurrently with them
// on any number of threads. Readers hold the lock only while they copy the list of chunk pointers
// (one per 1,024 documents), or the pointer to a cached document.
class MultivectorSet final : public CacheBudget::Cache {
 public:
  static constexpr bool kAllowsLabelInFilter = false;  // See Label.

  explicit MultivectorSet(const MultivectorSetOptions& options);
  ~MultivectorSet();

  // Loads a file written by WriteCheckpoint. Returns CORRUPTION if it is truncated or modified,
  // INCOMPATIBLE_FORMAT if it has another version or dimension, and INTERNAL if it cannot be read.
  // The file holds no vectors, and the cache starts out empty.
  static StatusOr<std::unique_ptr<MultivectorSet>> Load(const MultivectorSetOptions& options,
                                                        const std::string& path);

  const MultivectorSetOptions& options() const { return options_; }

  // Stores a document, given as concatenated vectors, in a free slot. Returns OVERLOADED if out of
  // slots.
  StatusOr<Slot> Put(std::span<const float> vectors, uint64_t label);
  // Returns the label of `slot`, which must be live. Apply thread only.
  uint64_t Label(Slot slot) const;
  void Relabel(Slot slot, uint64_t label);
  // Like Label, but returns the Fingerprint of the document.
  uint64_t FingerprintOf(Slot slot) const;
  // Deletes `slot`, which must be live. Searches that start afterwards do not return it.
  void Delete(Slot slot);

  // Like Hnsw::Search, but exact, for a query of one or more concatenated vectors.
  StatusOr<std::vector<Hit>> Search(std::span<const float> query,
                                    const SearchOptions& options) const;
  StatusOr<std::vector<ScoredHit>> SearchByExamples(const ExampleQuery& query,
                                                    const SearchOptions& options) const;
  // Returns the MaxSim distance from `query` to a document, in the units of Hit::distance.
  float Distance(std::span<const float> query, std::span<const float> vectors) const;
  // Returns whether `slot` is live and has the fingerprint and size of `vectors`.
  bool Holds(Slot slot, std::span<const float> vectors) const;

  // Returns a point-in-time view of the index. Apply thread only.
  std::unique_ptr<SlotSnapshot> TakeSnapshot() const;
  // Writes `snapshot` directly to `path` and fsyncs the file. The write is not atomic. Returns
  // DISK_FULL or INTERNAL on failure.
  Status WriteCheckpoint(const SlotSnapshot& snapshot, const std::string& path,
                         uint64_t bytes_per_second_max) const;

  // See Hnsw::ReleaseCache and Hnsw::HasVectorsInMemory.
  uint64_t Release(uint64_t bytes) override;
  bool HasVectorsInMemory() const;

  SlotStats Stats() const;
  // Calls `visit` for each live document, in slot order.
  void ForEachLive(const std::function<void(Slot slot, uint64_t label)>& visit) const;

 private:
  struct Components {
    Datatype type;
    std::vector<std::byte> bytes;
  };
  struct Document {
    uint64_t label = 0;
    uint64_t fingerprint = 0;
    uint32_t value_count = 0;
    // Guarded by mutex_. A deleted document keeps them for its last readers, but does not count.
    mutable std::shared_ptr<const Components> cached = nullptr;
  };
  using DocumentPtr = std::shared_ptr<const Document>;
  // Chunks are copy-on-write: they are immutable once stored in chunks_.
  static constexpr size_t kChunkSlots = 1'024;
  using Chunk = std::array<DocumentPtr, kChunkSlots>;
  using Chunks = std::vector<std::shared_ptr<const Chunk>>;
  class Scan;
  class SnapshotImpl;

  // Caches the vectors of `document` if it is still in `slot` and there is room.
  void MaybeCache(Slot slot, const Document& document, std::span<const float> vectors) const;
  // Returns null unless the vectors may be cached now.
  std::shared_ptr<const Components> TryEncode(std::span<const float> vectors) const;
  // These add the cached vectors of `document`, if any, to the counts, or subtract them and return
  // their bytes.
  void Count(const Document& document) const ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  uint64_t Uncount(const Document& document) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  Chunks CopyChunks() const;
  DocumentPtr At(Slot slot) const;
  void SetDocument(Slot slot, DocumentPtr document);
  StatusOr<Slot> AllocateSlot();
  // Calls visit(slot, document) for each document, in slot order.
  template <typename Visit>
  static Status ForEach(const Chunks& chunks, Visit&& visit);

  const MultivectorSetOptions options_;
  CacheBudget* const budget_;  // Null if the cache is unlimited.

  mutable Mutex mutex_;
  Chunks chunks_ ABSL_GUARDED_BY(mutex_);
  mutable SlotStats stats_ ABSL_GUARDED_BY(mutex_);
  mutable uint64_t cached_count_ ABSL_GUARDED_BY(mutex_) = 0;  // Of live documents.
  // Slots of deleted documents. A slot is reusable once no reader references its document. Apply
  // thread only.
  std::deque<std::pair<Slot, std::weak_ptr<const Document>>> deleted_slots_;
  uint64_t slot_count_ = 0;
};

}  // namespace vectron::index
