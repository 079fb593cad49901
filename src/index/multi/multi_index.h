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

#include "base/error.h"
#include "base/mutex.h"
#include "base/runtime.h"
#include "index/vector_index.h"

namespace vectron::index {

struct MultiIndexOptions {
  Runtime* runtime = nullptr;  // Required.
  uint32_t dimension = 0;
  Metric metric = Metric::kCosine;
  uint64_t slots_max = kSlotsMax;          // Put fails beyond this many slots.
  Datatype datatype = Datatype::kFloat32;  // See IndexOptions::datatype.
  // If not null, the vectors are not kept in memory, and a search reads each document that it
  // scores from this source.
  std::shared_ptr<const VectorSource> vector_source = nullptr;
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
// (one per 1,024 documents).
class MultiIndex {
 public:
  explicit MultiIndex(const MultiIndexOptions& options) : options_(options) {}

  // Loads a file written by WriteCheckpoint. Returns CORRUPTION if it is truncated or modified,
  // INCOMPATIBLE_FORMAT if it has another version or dimension, and INTERNAL if it cannot be read.
  // The file holds no vectors, so continue as after VectorIndex::Load.
  static StatusOr<std::unique_ptr<MultiIndex>> Load(const MultiIndexOptions& options,
                                                    const std::string& path);

  // See VectorIndex.
  void RestoreVector(Slot slot, std::span<const float> vectors);
  [[nodiscard]] std::vector<Slot> FinishLoad();

  const MultiIndexOptions& options() const { return options_; }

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

  // Like VectorIndex::Search, but exact, for a query of one or more concatenated vectors.
  StatusOr<std::vector<Hit>> Search(std::span<const float> query,
                                    const SearchOptions& options) const;
  // Returns the MaxSim distance from `query` to a document, in the units of Hit::distance.
  float Distance(std::span<const float> query, std::span<const float> vectors) const;
  // Returns whether `slot` is live and has the fingerprint and size of `vectors`.
  bool Holds(Slot slot, std::span<const float> vectors) const;

  // Returns a point-in-time view of the index. Apply thread only.
  std::unique_ptr<VectorIndex::Snapshot> TakeSnapshot() const;
  // Writes `snapshot` directly to `path` and fsyncs the file. The write is not atomic. Returns
  // DISK_FULL or INTERNAL on failure.
  Status WriteCheckpoint(const VectorIndex::Snapshot& snapshot, const std::string& path,
                         uint64_t bytes_per_second_max) const;

  IndexStats Stats() const;
  // Calls `visit` for each live document, in slot order.
  void ForEachLive(const std::function<void(Slot slot, uint64_t label)>& visit) const;

 private:
  struct Document {
    uint64_t label = 0;
    uint64_t fingerprint = 0;
    uint32_t value_count = 0;
    Datatype type = Datatype::kFloat32;
    std::vector<std::byte> components = {};  // Of `type`. Empty with a VectorSource.
  };
  using DocumentPtr = std::shared_ptr<const Document>;
  // Chunks are copy-on-write: they are immutable once stored in chunks_.
  static constexpr size_t kChunkSlots = 1'024;
  using Chunk = std::array<DocumentPtr, kChunkSlots>;
  using Chunks = std::vector<std::shared_ptr<const Chunk>>;
  class SnapshotImpl;

  void Encode(std::span<const float> vectors, Document* document) const;
  // `vectors` must have document.value_count elements. See VectorSource::Read for the result.
  StatusOr<bool> Read(const Document& document, std::span<float> vectors) const;
  Chunks CopyChunks() const;
  DocumentPtr At(Slot slot) const;
  void SetDocument(Slot slot, DocumentPtr document);
  StatusOr<Slot> AllocateSlot();
  // Calls visit(slot, document) for each document, in slot order.
  template <typename Visit>
  static Status ForEach(const Chunks& chunks, Visit&& visit);

  const MultiIndexOptions options_;

  mutable Mutex mutex_;
  Chunks chunks_ ABSL_GUARDED_BY(mutex_);
  IndexStats stats_ ABSL_GUARDED_BY(mutex_);
  // Slots of deleted documents. A slot is reusable once no reader references its document. Apply
  // thread only.
  std::deque<std::pair<Slot, std::weak_ptr<const Document>>> deleted_slots_;
  uint64_t slot_count_ = 0;
  // By slot, between Load and FinishLoad: the documents that RestoreVector completes.
  std::vector<std::shared_ptr<Document>> loading_;
};

}  // namespace vectron::index
