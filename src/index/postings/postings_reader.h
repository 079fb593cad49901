#pragma once

#include <memory>
#include <span>
#include <vector>

#include "index/index.h"
#include "index/postings/postings.h"

namespace vectron::index {

// One version of a PostingsIndex. Immutable. Only the index of a sparse field can be searched, and
// that search is exact.
class PostingsReader final : public Index::Reader, public Postings {
 public:
  using Postings::Postings;

  StatusOr<std::vector<ScoredHit>> Search(const SearchQuery& query, const SearchScope& scope,
                                          const SearchOptions& options) const override;
  bool ReadsVectorsFromDisk() const override { return false; }
  const Postings* postings() const override { return this; }

 private:
  // Returns the points with the highest dot product among those that have one of the `dimensions`.
  StatusOr<std::vector<Hit>> MatchTerms(std::span<const uint32_t> dimensions,
                                        std::span<const float> weights, const SearchScope& scope,
                                        const SearchOptions& options) const;
};

using PostingsReaderPtr = std::shared_ptr<const PostingsReader>;

}  // namespace vectron::index
