#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "index/multi/multivector_set.h"
#include "index/slot_index.h"

namespace vectron::index {

// The index of a multivector field. A search compares the query with every point in its scope.
class MultivectorIndex final : public SlotIndex<MultivectorSet> {
 public:
  // See IndexKind in index/factory.h.
  static bool Supports(const VectorConfig& field) { return field.is_multi(); }
  static uint64_t EstimateBytes(const VectorConfig&, uint64_t count) {
    constexpr uint64_t kBytesPerDocument = 96;  // The vectors themselves are only cached.
    return count * kBytesPerDocument;
  }

  using SlotIndex::SlotIndex;

  uint64_t ExpectedBytes(uint64_t count) const override { return EstimateBytes(settings(), count); }

 private:
  StatusOr<std::unique_ptr<MultivectorSet>> Open(std::shared_ptr<const FieldVectors> vectors,
                                                 const std::string* path) override {
    const MultivectorSetOptions options{.runtime = context_->runtime,
                                        .dimension = settings().dimension,
                                        .metric = settings().metric,
                                        .datatype = settings().datatype,
                                        .vector_source = std::move(vectors),
                                        .cache_budget = context_->caches(),
                                        .on_disk = settings().on_disk};
    if (path != nullptr) return MultivectorSet::Load(options, *path);
    return std::make_unique<MultivectorSet>(options);
  }
};

}  // namespace vectron::index
