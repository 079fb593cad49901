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
#include "index/common/example_search.h"
#include "index/hnsw/hnsw.h"
#include "model/collection.h"
#include "model/data_ops.h"
#include "model/point.h"

namespace vectron::shard {

// Common interface to the index of a dense or multivector field. Vectors and queries must have the
// field's type and dimension. Thread safety and all other guarantees are those of
// index::Hnsw.
class VectorFieldIndex {
 public:
  using Snapshot = index::SlotSnapshot;
  struct Resources {
    Runtime* runtime = nullptr;
    MemoryLimit* memory = nullptr;  // Must outlive the index. Null means unlimited.
    // See index::HnswOptions.
    std::shared_ptr<const index::VectorSource> vector_source;
    CacheBudget* cache_budget = nullptr;
  };

  static StatusOr<std::unique_ptr<VectorFieldIndex>> Create(const VectorConfig& config,
                                                            const Resources& resources);
  // Loads a file that WriteCheckpoint wrote with the same configuration.
  static StatusOr<std::unique_ptr<VectorFieldIndex>> Load(const VectorConfig& config,
                                                          const Resources& resources,
                                                          const std::string& path);
  virtual ~VectorFieldIndex() = default;

  // --- Only for the thread that applies Raft entries ---

  // A multivector index is complete once it is loaded, and needs none of the first three methods.
  virtual bool NeedsVectors() const { return false; }
  virtual void RestoreVector(index::Slot, std::span<const float>) {}
  [[nodiscard]] virtual std::vector<index::Slot> FinishLoad() { return {}; }
  virtual uint64_t FingerprintOf(index::Slot slot) const = 0;
  virtual StatusOr<index::Slot> Put(std::span<const float> vector, uint64_t label) = 0;
  virtual uint64_t Label(index::Slot slot) const = 0;
  virtual void Relabel(index::Slot slot, uint64_t label) = 0;
  virtual void Delete(index::Slot slot) = 0;
  virtual std::unique_ptr<Snapshot> TakeSnapshot() = 0;

  // --- For any thread ---

  virtual StatusOr<std::vector<index::Hit>> Search(std::span<const float> query,
                                                   const index::SearchOptions& options) const = 0;
  // Returns the best matches for query.examples, best first.
  virtual StatusOr<std::vector<index::ScoredHit>> SearchByExamples(
      const SearchQuery& query, const index::SearchOptions& options) const = 0;
  // Returns the score that a search would give `vector`.
  virtual StatusOr<float> Score(const SearchQuery& query, std::span<const float> vector) const = 0;

  // Inserts up to `count_max` unindexed vectors into the HNSW graph, repairs the graph after
  // deletes, and fills the cache of vectors. Returns false if there was no work.
  virtual bool DoBackgroundWork(size_t count_max) = 0;
  virtual uint64_t ReleaseCache(uint64_t bytes) = 0;
  virtual bool HasVectorsInMemory() const = 0;
  // The next two methods are used by compaction and documented in Hnsw. Only the dense index
  // overrides them. A multivector index frees deleted vectors automatically and never
  // write them to a checkpoint.
  virtual bool PurgeDeleted(const Snapshot&) { return true; }
  virtual std::vector<uint64_t> LabelsToRelocate() { return {}; }
  virtual Status WriteCheckpoint(const Snapshot& snapshot, const std::string& path,
                                 uint64_t bytes_per_second_max) const = 0;
  virtual index::SlotStats Stats() const = 0;
  virtual void ForEachLive(
      const std::function<void(index::Slot slot, uint64_t label)>& visit) const = 0;
};

}  // namespace vectron::shard
