#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/runtime.h"
#include "index/search/example_search.h"
#include "index/sparse/sparse_index.h"
#include "index/vector_index.h"
#include "model/collection.h"
#include "model/data_ops.h"
#include "model/point.h"

namespace vectron::shard {

// Non-owning view of a dense or sparse vector or query.
struct VectorView {
  VectorView(std::span<const float> vector_values, std::span<const uint32_t> vector_indices = {})
      : values(vector_values), indices(vector_indices) {}
  VectorView(const NamedVector& vector) : VectorView(vector.values, vector.indices) {}
  VectorView(const QueryVector& vector) : VectorView(vector.values, vector.indices) {}

  std::span<const float> values;
  std::span<const uint32_t> indices;  // Sparse vectors only. See NamedVector.
};

// Common interface to the dense, sparse or multi-vector index of one vector field (a named vector
// of the collection schema). Vectors and queries must have the field's type and dimension. A slot
// is the id that the index assigns to a vector, and a label is the id that the caller assigns.
//
// Thread safety and all other guarantees are those of index::VectorIndex and index::SparseIndex.
class VectorFieldIndex {
 public:
  using Snapshot = index::VectorIndex::Snapshot;
  struct Resources {
    Runtime* runtime = nullptr;
    MemoryLimit* memory = nullptr;  // Must outlive the index. Null means unlimited.
    // Provides the full-precision values of an `on_disk` field. See index::IndexOptions.
    std::shared_ptr<const index::VectorSource> vector_source;
  };

  static StatusOr<std::unique_ptr<VectorFieldIndex>> Create(const VectorConfig& config,
                                                            const Resources& resources);
  // Loads a file that WriteCheckpoint wrote with the same configuration.
  static StatusOr<std::unique_ptr<VectorFieldIndex>> Load(const VectorConfig& config,
                                                          const Resources& resources,
                                                          const std::string& path);
  virtual ~VectorFieldIndex() = default;

  // --- Only for the thread that applies Raft entries ---

  // These methods are documented in VectorIndex. A sparse index needs none of the first three,
  // because its checkpoint is complete.
  virtual void RestoreVector(index::Slot, std::span<const float>) {}
  [[nodiscard]] virtual std::vector<index::Slot> FinishLoad() { return {}; }
  virtual uint64_t FingerprintOf(index::Slot) const { return 0; }
  virtual StatusOr<index::Slot> Put(VectorView vector, uint64_t label) = 0;
  virtual uint64_t Label(index::Slot slot) const = 0;
  virtual void Delete(index::Slot slot) = 0;
  virtual std::unique_ptr<Snapshot> TakeSnapshot() = 0;

  // --- For any thread ---

  virtual StatusOr<std::vector<index::Hit>> Search(VectorView query,
                                                   const index::SearchOptions& options) const = 0;
  // Returns the best matches for query.examples, best first.
  virtual StatusOr<std::vector<index::ScoredHit>> SearchByExamples(
      const SearchQuery& query, const index::SearchOptions& options) const = 0;
  virtual StatusOr<float> ScoreByExamples(const SearchQuery& query, VectorView vector) const = 0;
  // Returns the score that a search would give `vector`, or nullopt if it would not match.
  virtual StatusOr<std::optional<float>> Score(VectorView query, VectorView vector) const = 0;
  // Returns true if the slot is live and holds a bitwise copy of `vector`.
  virtual bool HoldsVector(index::Slot slot, VectorView vector) const = 0;
  // Counts the vectors that contain each of the sparse dimensions in `indices` (see
  // SparseIndex::CountTerms). Returns INVALID_ARGUMENT for a dense index.
  virtual StatusOr<index::SparseIndex::TermCounts> CountTerms(
      std::span<const uint32_t> indices, const index::SearchOptions& filter) const = 0;
  // Inserts up to `count_max` unindexed vectors into the HNSW graph, and repairs the graph after
  // deletes. Returns false if there was no work.
  virtual bool DoBackgroundWork(size_t count_max) = 0;
  // The next two methods are used by compaction and documented in VectorIndex. Only the dense index
  // overrides them. Sparse and multi-vector indexes free deleted vectors automatically and never
  // write them to a checkpoint.
  virtual bool PurgeDeleted(const Snapshot&) { return true; }
  virtual std::vector<uint64_t> LabelsToRelocate() { return {}; }
  virtual Status WriteCheckpoint(const Snapshot& snapshot, const std::string& path,
                                 uint64_t bytes_per_second_max) const = 0;
  virtual index::IndexStats Stats() const = 0;
  virtual void ForEachLive(
      const std::function<void(index::Slot slot, uint64_t label)>& visit) const = 0;
};

}  // namespace vectron::shard
