#include "shard/index/vector_field_index.h"

#include <cstring>
#include <utility>

#include "base/check.h"
#include "index/multi/multivector_set.h"

namespace vectron::shard {
namespace {

using index::MultivectorSet;
using index::Slot;

using index::Hnsw;

index::HnswOptions IndexOptionsOf(const VectorConfig& config,
                                  const VectorFieldIndex::Resources& resources) {
  index::HnswOptions options;
  options.runtime = resources.runtime;
  options.vector_source = resources.vector_source;
  options.cache_budget = resources.cache_budget;
  options.on_disk = config.on_disk;
  options.memory = resources.memory;
  options.dimension = config.dimension;
  options.metric = config.metric;
  options.datatype = config.datatype;
  options.quantization = config.quantization;
  // On-disk vectors are always quantized. Without quantized codes in memory, every step of a graph
  // search would read vectors from RocksDB.
  if (config.on_disk && config.quantization == Quantization::kNone) {
    options.quantization = Quantization::kSq8;
  }
  options.m = static_cast<uint32_t>(config.index.m());
  options.ef_construction = static_cast<uint32_t>(config.index.ef_construct());
  return options;
}

// Forwards the methods that the dense and the multivector index have in common.
template <typename Index>
class VectorFieldIndexAdapter : public VectorFieldIndex {
 public:
  explicit VectorFieldIndexAdapter(std::unique_ptr<Index> index) : index_(std::move(index)) {}

  uint64_t Label(Slot slot) const override { return index_->Label(slot); }
  void Delete(Slot slot) override { index_->Delete(slot); }
  std::unique_ptr<Snapshot> TakeSnapshot() override { return index_->TakeSnapshot(); }
  uint64_t FingerprintOf(Slot slot) const override { return index_->FingerprintOf(slot); }
  StatusOr<Slot> Put(std::span<const float> vector, uint64_t label) override {
    return index_->Put(vector, label);
  }
  void Relabel(Slot slot, uint64_t label) override { index_->Relabel(slot, label); }

  StatusOr<std::vector<index::Hit>> Search(std::span<const float> query,
                                           const index::SearchOptions& options) const override {
    return index_->Search(query, options);
  }
  StatusOr<std::vector<index::ScoredHit>> SearchByExamples(
      const SearchQuery& query, const index::SearchOptions& options) const override {
    return index_->SearchByExamples(index::ExampleQuery(query.vector, *query.examples), options);
  }
  StatusOr<float> Score(const SearchQuery& query, std::span<const float> vector) const override {
    const Metric metric = index_->options().metric;
    const auto distance_to = [&](std::span<const float> other) -> StatusOr<float> {
      return index_->Distance(other, vector);
    };
    if (!query.examples.has_value()) {
      VECTRON_ASSIGN_OR_RETURN(const float distance, distance_to(query.vector));
      return index::ScoreOf(metric, distance);
    }
    const index::ExampleQuery examples(query.vector, *query.examples);
    std::vector<float> distances;
    for (const std::span<const float> example : examples.vectors()) {
      VECTRON_ASSIGN_OR_RETURN(distances.emplace_back(), distance_to(example));
    }
    return examples.Score(metric, distances);
  }
  Status WriteCheckpoint(const Snapshot& snapshot, const std::string& path,
                         uint64_t bytes_per_second_max) const override {
    return index_->WriteCheckpoint(snapshot, path, bytes_per_second_max);
  }
  bool HasVectorsInMemory() const override { return index_->HasVectorsInMemory(); }
  index::SlotStats Stats() const override { return index_->Stats(); }
  void ForEachLive(const std::function<void(Slot, uint64_t)>& visit) const override {
    index_->ForEachLive(visit);
  }

 protected:
  const std::unique_ptr<Index> index_;
};

class DenseFieldIndex final : public VectorFieldIndexAdapter<Hnsw> {
 public:
  using VectorFieldIndexAdapter::VectorFieldIndexAdapter;

  bool NeedsVectors() const override { return index_->NeedsVectors(); }
  void RestoreVector(Slot slot, std::span<const float> values) override {
    index_->RestoreVector(slot, values);
  }
  std::vector<Slot> FinishLoad() override { return index_->FinishLoad(); }
  bool DoBackgroundWork(size_t count_max) override {
    const bool indexed_any = index_->IndexPending(count_max) > 0;
    const bool consolidated = index_->Consolidate();
    return index_->FillCache() || consolidated || indexed_any;
  }
  uint64_t ReleaseCache(uint64_t bytes) override { return index_->ReleaseCache(bytes); }
  bool PurgeDeleted(const Snapshot& snapshot) override { return index_->PurgeDeleted(snapshot); }
  std::vector<uint64_t> LabelsToRelocate() override { return index_->LabelsToRelocate(); }
};

class MultiVectorFieldIndex final : public VectorFieldIndexAdapter<MultivectorSet> {
 public:
  using VectorFieldIndexAdapter::VectorFieldIndexAdapter;

  bool DoBackgroundWork(size_t) override { return false; }
  uint64_t ReleaseCache(uint64_t bytes) override { return index_->Release(bytes); }
};

index::MultivectorSetOptions MultiOptionsOf(const VectorConfig& config,
                                            const VectorFieldIndex::Resources& resources) {
  return {.runtime = resources.runtime,
          .dimension = config.dimension,
          .metric = config.metric,
          .datatype = config.datatype,
          .vector_source = resources.vector_source,
          .cache_budget = resources.cache_budget,
          .on_disk = config.on_disk};
}

}  // namespace

StatusOr<std::unique_ptr<VectorFieldIndex>> VectorFieldIndex::Create(const VectorConfig& config,
                                                                     const Resources& resources) {
  if (config.is_multi()) {
    return std::make_unique<MultiVectorFieldIndex>(
        std::make_unique<MultivectorSet>(MultiOptionsOf(config, resources)));
  }
  VECTRON_ASSIGN_OR_RETURN(auto index, Hnsw::Create(IndexOptionsOf(config, resources)));
  return std::make_unique<DenseFieldIndex>(std::move(index));
}

StatusOr<std::unique_ptr<VectorFieldIndex>> VectorFieldIndex::Load(const VectorConfig& config,
                                                                   const Resources& resources,
                                                                   const std::string& path) {
  if (config.is_multi()) {
    VECTRON_ASSIGN_OR_RETURN(auto index,
                             MultivectorSet::Load(MultiOptionsOf(config, resources), path));
    return std::make_unique<MultiVectorFieldIndex>(std::move(index));
  }
  VECTRON_ASSIGN_OR_RETURN(auto index, Hnsw::Load(IndexOptionsOf(config, resources), path));
  return std::make_unique<DenseFieldIndex>(std::move(index));
}

}  // namespace vectron::shard
