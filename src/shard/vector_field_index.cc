#include "shard/vector_field_index.h"

#include <cstring>
#include <utility>

#include "base/check.h"

namespace vectron::shard {
namespace {

using index::MultiIndex;
using index::Slot;
using index::SparseIndex;
using index::TermWeight;
using index::VectorIndex;

bool SameBits(std::span<const float> a, std::span<const float> b) {
  // Compare bits so that -0 and 0 differ.
  return a.size() == b.size() &&
         (a.empty() || std::memcmp(a.data(), b.data(), a.size_bytes()) == 0);
}

index::IndexOptions IndexOptionsOf(const VectorConfig& config,
                                   const VectorFieldIndex::Resources& resources) {
  index::IndexOptions options;
  options.runtime = resources.runtime;
  options.vector_source = resources.vector_source;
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

// Base class that adapts a dense, sparse or multi-vector index to VectorFieldIndex, the interface
// to the index of one named vector field. Forwards the methods that all three index types have.
template <typename Index>
class VectorFieldIndexAdapter : public VectorFieldIndex {
 public:
  explicit VectorFieldIndexAdapter(std::unique_ptr<Index> index) : index_(std::move(index)) {}

  uint64_t Label(Slot slot) const override { return index_->Label(slot); }
  void Delete(Slot slot) override { index_->Delete(slot); }
  std::unique_ptr<Snapshot> TakeSnapshot() override { return index_->TakeSnapshot(); }
  StatusOr<SparseIndex::TermCounts> CountTerms(std::span<const uint32_t>,
                                               const index::SearchOptions&) const override {
    return InvalidArgument("terms can be counted only in a sparse vector field");
  }
  Status WriteCheckpoint(const Snapshot& snapshot, const std::string& path,
                         uint64_t bytes_per_second_max) const override {
    return index_->WriteCheckpoint(snapshot, path, bytes_per_second_max);
  }
  index::IndexStats Stats() const override { return index_->Stats(); }
  void ForEachLive(const std::function<void(Slot, uint64_t)>& visit) const override {
    index_->ForEachLive(visit);
  }

 protected:
  const std::unique_ptr<Index> index_;
};

class DenseFieldIndex final : public VectorFieldIndexAdapter<VectorIndex> {
 public:
  using VectorFieldIndexAdapter::VectorFieldIndexAdapter;

  void RestoreVector(Slot slot, std::span<const float> values) override {
    index_->RestoreVector(slot, values);
  }
  std::vector<Slot> FinishLoad() override { return index_->FinishLoad(); }
  uint64_t FingerprintOf(Slot slot) const override { return index_->FingerprintOf(slot); }
  StatusOr<Slot> Put(VectorView vector, uint64_t label) override {
    return index_->Put(vector.values, label);
  }

  StatusOr<std::vector<index::Hit>> Search(VectorView query,
                                           const index::SearchOptions& options) const override {
    return index_->Search(query.values, options);
  }
  StatusOr<std::vector<index::ScoredHit>> SearchByExamples(
      const SearchQuery& query, const index::SearchOptions& options) const override {
    const index::ExampleQuery examples(query.vector, *query.examples);
    return index::SearchByExamples(*index_, examples, options);
  }
  StatusOr<float> ScoreByExamples(const SearchQuery& query, VectorView vector) const override {
    const index::ExampleQuery examples(query.vector, *query.examples);
    std::vector<float> distances;
    for (const std::span<const float> example : examples.vectors()) {
      VECTRON_ASSIGN_OR_RETURN(distances.emplace_back(), index_->Distance(example, vector.values));
    }
    return examples.Score(index_->options().metric, distances);
  }
  StatusOr<std::optional<float>> Score(VectorView query, VectorView vector) const override {
    VECTRON_ASSIGN_OR_RETURN(const float distance, index_->Distance(query.values, vector.values));
    return std::optional(index::ScoreOf(index_->options().metric, distance));
  }
  bool HoldsVector(Slot slot, VectorView vector) const override {
    const StatusOr<std::vector<float>> stored = index_->GetVector(slot);
    return stored.ok() && SameBits(*stored, vector.values);
  }
  bool DoBackgroundWork(size_t count_max) override {
    const bool indexed_any = index_->IndexPending(count_max) > 0;
    return index_->Consolidate() || indexed_any;
  }
  bool PurgeDeleted(const Snapshot& snapshot) override { return index_->PurgeDeleted(snapshot); }
  std::vector<uint64_t> LabelsToRelocate() override { return index_->LabelsToRelocate(); }
};

std::vector<TermWeight> TermsOf(VectorView vector) {
  VECTRON_CHECK(vector.values.size() == vector.indices.size());
  std::vector<TermWeight> terms;
  terms.reserve(vector.values.size());
  for (size_t i = 0; i < vector.values.size(); ++i) {
    terms.push_back({vector.indices[i], vector.values[i]});
  }
  return terms;
}

// Returns the example vectors of a recommendation or discovery query: the target vector if there is
// one, then the positive examples, then the negative ones. ExampleQuery::Score expects this order.
std::vector<std::vector<TermWeight>> ExamplesOf(const SearchQuery& query) {
  std::vector<std::vector<TermWeight>> examples;
  if (!query.vector.empty()) examples.push_back(TermsOf({query.vector, query.indices}));
  for (const QueryVector& example : query.examples->positives) examples.push_back(TermsOf(example));
  for (const QueryVector& example : query.examples->negatives) examples.push_back(TermsOf(example));
  return examples;
}

class SparseFieldIndex final : public VectorFieldIndexAdapter<SparseIndex> {
 public:
  using VectorFieldIndexAdapter::VectorFieldIndexAdapter;

  StatusOr<Slot> Put(VectorView vector, uint64_t label) override {
    return index_->Put(TermsOf(vector), label);
  }

  StatusOr<std::vector<index::Hit>> Search(VectorView query,
                                           const index::SearchOptions& options) const override {
    return index_->Search(TermsOf(query), options);
  }
  StatusOr<std::vector<index::ScoredHit>> SearchByExamples(
      const SearchQuery& query, const index::SearchOptions& options) const override {
    return index::SearchByExamples(*index_, ExamplesOf(query),
                                   index::ExampleQuery(query.vector, *query.examples), options);
  }
  StatusOr<float> ScoreByExamples(const SearchQuery& query, VectorView vector) const override {
    const std::vector<TermWeight> terms = TermsOf(vector);
    std::vector<float> distances;
    for (const std::vector<TermWeight>& example : ExamplesOf(query)) {
      distances.push_back(-index::SparseDotProduct(example, terms).value_or(0));
    }
    return index::ExampleQuery(query.vector, *query.examples).Score(Metric::kDot, distances);
  }
  StatusOr<std::optional<float>> Score(VectorView query, VectorView vector) const override {
    return index::SparseDotProduct(TermsOf(query), TermsOf(vector));
  }
  bool HoldsVector(Slot slot, VectorView vector) const override {
    const StatusOr<std::vector<TermWeight>> stored = index_->GetVector(slot);
    if (!stored.ok() || stored->size() != vector.indices.size()) return false;
    std::vector<float> weights;
    weights.reserve(stored->size());
    for (size_t i = 0; i < stored->size(); ++i) {
      if ((*stored)[i].term != vector.indices[i]) return false;
      weights.push_back((*stored)[i].weight);
    }
    return SameBits(weights, vector.values);
  }
  StatusOr<SparseIndex::TermCounts> CountTerms(std::span<const uint32_t> indices,
                                               const index::SearchOptions& filter) const override {
    return index_->CountTerms(indices, filter);
  }
  bool DoBackgroundWork(size_t) override { return index_->Consolidate(); }
};

class MultiVectorFieldIndex final : public VectorFieldIndexAdapter<MultiIndex> {
 public:
  using VectorFieldIndexAdapter::VectorFieldIndexAdapter;

  void RestoreVector(Slot slot, std::span<const float> values) override {
    index_->RestoreVector(slot, values);
  }
  std::vector<Slot> FinishLoad() override { return index_->FinishLoad(); }
  uint64_t FingerprintOf(Slot slot) const override { return index_->FingerprintOf(slot); }
  StatusOr<Slot> Put(VectorView vector, uint64_t label) override {
    return index_->Put(vector.values, label);
  }

  StatusOr<std::vector<index::Hit>> Search(VectorView query,
                                           const index::SearchOptions& options) const override {
    return index_->Search(query.values, options);
  }
  StatusOr<std::vector<index::ScoredHit>> SearchByExamples(
      const SearchQuery& query, const index::SearchOptions& options) const override {
    return index::SearchByExamples(*index_, index::ExampleQuery(query.vector, *query.examples),
                                   options);
  }
  StatusOr<float> ScoreByExamples(const SearchQuery& query, VectorView vector) const override {
    const index::ExampleQuery examples(query.vector, *query.examples);
    std::vector<float> distances;
    for (const std::span<const float> example : examples.vectors()) {
      distances.push_back(index_->Distance(example, vector.values));
    }
    return examples.Score(index_->options().metric, distances);
  }
  StatusOr<std::optional<float>> Score(VectorView query, VectorView vector) const override {
    return std::optional(
        index::ScoreOf(index_->options().metric, index_->Distance(query.values, vector.values)));
  }
  bool HoldsVector(Slot slot, VectorView vector) const override {
    return index_->Holds(slot, vector.values);
  }
  bool DoBackgroundWork(size_t) override { return false; }
};

index::MultiIndexOptions MultiOptionsOf(const VectorConfig& config,
                                        const VectorFieldIndex::Resources& resources) {
  return {.runtime = resources.runtime,
          .dimension = config.dimension,
          .metric = config.metric,
          .datatype = config.datatype,
          .vector_source = resources.vector_source};
}

}  // namespace

StatusOr<std::unique_ptr<VectorFieldIndex>> VectorFieldIndex::Create(const VectorConfig& config,
                                                                     const Resources& resources) {
  if (config.is_sparse()) {
    return std::make_unique<SparseFieldIndex>(
        std::make_unique<SparseIndex>(index::SparseIndexOptions{resources.runtime}));
  }
  if (config.is_multi()) {
    return std::make_unique<MultiVectorFieldIndex>(
        std::make_unique<MultiIndex>(MultiOptionsOf(config, resources)));
  }
  VECTRON_ASSIGN_OR_RETURN(auto index, VectorIndex::Create(IndexOptionsOf(config, resources)));
  return std::make_unique<DenseFieldIndex>(std::move(index));
}

StatusOr<std::unique_ptr<VectorFieldIndex>> VectorFieldIndex::Load(const VectorConfig& config,
                                                                   const Resources& resources,
                                                                   const std::string& path) {
  if (config.is_sparse()) {
    VECTRON_ASSIGN_OR_RETURN(auto index, SparseIndex::Load({resources.runtime}, path));
    return std::make_unique<SparseFieldIndex>(std::move(index));
  }
  if (config.is_multi()) {
    VECTRON_ASSIGN_OR_RETURN(auto index, MultiIndex::Load(MultiOptionsOf(config, resources), path));
    return std::make_unique<MultiVectorFieldIndex>(std::move(index));
  }
  VECTRON_ASSIGN_OR_RETURN(auto index, VectorIndex::Load(IndexOptionsOf(config, resources), path));
  return std::make_unique<DenseFieldIndex>(std::move(index));
}

}  // namespace vectron::shard
