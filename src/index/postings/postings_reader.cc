#include "index/postings/postings_reader.h"

#include <string>
#include <utility>

#include "base/budget.h"
#include "index/postings/max_score.h"
#include "index/postings/sparse_vector.h"
#include "index/postings/terms.h"

namespace vectron::index {

StatusOr<std::vector<ScoredHit>> PostingsReader::Search(const SearchQuery& query,
                                                        const SearchScope& scope,
                                                        const SearchOptions& options) const {
  if (!query.examples.has_value())
    return WithScores(Metric::kDot, MatchTerms(query.indices, query.vector, scope, options));
  // The examples are in the order of ExampleQuery::vectors.
  std::vector<QueryVector> examples;
  if (!query.vector.empty()) examples.push_back({query.vector, query.indices});
  for (const auto* list : {&query.examples->positives, &query.examples->negatives})
    examples.insert(examples.end(), list->begin(), list->end());
  VECTRON_ASSIGN_OR_RETURN(const auto prefixes, ScopesOf(*this, scope.tenant));
  NumberSet with_vector;
  VECTRON_RETURN_IF_ERROR(CollectTerms(prefixes, &with_vector));
  const auto find = [&](size_t i, const SearchOptions& all) {
    return MatchTerms(examples[i].indices, examples[i].values, scope, all);
  };
  return SearchByExamples(
      scope.selected != nullptr ? with_vector & *scope.selected : scope.live->LiveOf(with_vector),
      find, ExampleQuery(query.vector, *query.examples), options);
}

StatusOr<std::vector<Hit>> PostingsReader::MatchTerms(std::span<const uint32_t> dimensions,
                                                      std::span<const float> weights,
                                                      const SearchScope& scope,
                                                      const SearchOptions& options) const {
  VECTRON_RETURN_IF_ERROR(ValidateSparse(dimensions, weights, "query"));
  MaxScoreSearch search(scope.live, scope.selected, &options);
  VECTRON_ASSIGN_OR_RETURN(const auto prefixes, ScopesOf(*this, scope.tenant));
  for (const std::string& prefix : prefixes) {
    std::vector<QueryTerm> terms;
    MemoryCharge memory;
    for (size_t i = 0; i < dimensions.size(); ++i) {
      VECTRON_ASSIGN_OR_RETURN(auto lists, Find(prefix + SparseTerm(dimensions[i])));
      if (lists.empty()) continue;
      terms.push_back({PostingCursor(std::move(lists), std::nullopt), weights[i]});
      VECTRON_RETURN_IF_ERROR(memory.Add(terms.back().cursor.memory_bytes()));
    }
    VECTRON_RETURN_IF_ERROR(search.Run(std::move(terms)));
  }
  return search.TakeHits();
}

}  // namespace vectron::index
