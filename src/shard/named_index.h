#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "common/collection.h"
#include "common/data_ops.h"
#include "common/error.h"
#include "common/point.h"
#include "index/search/example_search.h"
#include "index/sparse/sparse_index.h"
#include "index/vector_index.h"

namespace vectron::shard {

// A vector or a query, dense or sparse, where its owner has it.
struct VectorView {
  VectorView(std::span<const float> its_values, std::span<const uint32_t> its_indices = {})
      : values(its_values), indices(its_indices) {}
  VectorView(const NamedVector& vector) : VectorView(vector.values, vector.indices) {}
  VectorView(const QueryVector& vector) : VectorView(vector.values, vector.indices) {}

  std::span<const float> values;
  std::span<const uint32_t> indices;  // of a sparse one, as in NamedVector
};

// The index of one named vector of a shard, whichever kind it is of. What it is given fits the
// vector's configuration.
//
// Thread-safety and all promises are those of index::VectorIndex and index::SparseIndex.
class NamedIndex {
 public:
  using Watermark = index::VectorIndex::Watermark;

  // `vectors_dir`: where vectors are that are to be on disk.
  static StatusOr<std::unique_ptr<NamedIndex>> Create(const VectorConfig& config,
                                                      const std::string& vectors_dir);
  // What WriteCheckpoint wrote for a vector that was configured like this.
  static StatusOr<std::unique_ptr<NamedIndex>> Load(const VectorConfig& config,
                                                    const std::string& vectors_dir,
                                                    const std::string& path);
  virtual ~NamedIndex() = default;

  // --- apply thread ---

  // As VectorIndex::MakeRoom.
  virtual Status MakeRoom(uint64_t count) = 0;
  virtual StatusOr<index::Slot> Put(VectorView vector, uint64_t label) = 0;
  virtual uint64_t Label(index::Slot slot) const = 0;
  virtual void Delete(index::Slot slot) = 0;
  virtual std::unique_ptr<Watermark> Cut() = 0;

  // --- any thread ---

  virtual StatusOr<std::vector<index::Hit>> Search(VectorView query,
                                                   const index::SearchOptions& options) const = 0;
  // The best by query.examples, best first.
  virtual StatusOr<std::vector<index::ScoredHit>> SearchByExamples(
      const SearchQuery& query, const index::SearchOptions& options) const = 0;
  virtual StatusOr<float> ScoreByExamples(const SearchQuery& query, VectorView vector) const = 0;
  // What a search would give `vector`, if there was one; nothing if it would not find it.
  virtual StatusOr<std::optional<float>> Score(VectorView query, VectorView vector) const = 0;
  // Whether the slot is live and has this, bit for bit.
  virtual bool Holds(index::Slot slot, VectorView vector) const = 0;
  // How many vectors have which of `indices`: as SparseIndex. INVALID_ARGUMENT of a dense one.
  virtual StatusOr<index::SparseIndex::TermCounts> CountIndices(
      std::span<const uint32_t> indices, const index::SearchOptions& filter) const = 0;
  // Links up to `count_max` and repairs; false when there was nothing to do.
  virtual bool DoWork(size_t count_max) = 0;
  // As in VectorIndex. The other kinds free deleted vectors unasked and never write them.
  virtual bool PurgeDeleted(const Watermark&) { return true; }
  virtual std::vector<uint64_t> FragmentedLabels() { return {}; }
  virtual Status WriteCheckpoint(const Watermark& watermark, const std::string& path,
                                 uint64_t bytes_per_second_max) const = 0;
  virtual index::IndexStats Stats() const = 0;
  virtual void ForEachLive(
      const std::function<void(index::Slot slot, uint64_t label)>& visit) const = 0;
};

}  // namespace vectron::shard
