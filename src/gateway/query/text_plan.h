#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/string_map.h"
#include "gateway/query/query_tree.h"
#include "gateway/warning.h"
#include "model/data_ops.h"
#include "model/text/text_analyzer.h"

namespace vectron::gateway {

// Turns a text query into the weighted terms by which shards rank their points (ADR 92). The
// weights come from the statistics of all shards, so scores do not depend on the shard count. For
// each field, the caller runs NextLookup and passes its result to AddCounts, until there is none.
// Does no I/O. Not thread-safe.
class TextPlan {
 public:
  // `default_field` is searched if the query lists no fields. Errors: INVALID_ARGUMENT if a field
  // has no text index, LIMIT_EXCEEDED.
  static StatusOr<TextPlan> Make(const TextQuery& query, const std::string& default_field,
                                 const PayloadSchema& schema);

  size_t field_count() const { return fields_.size(); }
  // The first lookup counts the query's terms and expands its prefixes and typos. A second one
  // counts the stems of the corrected words.
  std::optional<TermAggregation> NextLookup(size_t field);
  void AddCounts(size_t field, const AggregationResult& result);

  // Requires the quoted phrases.
  const FilterRef& filter() const { return filter_; }
  TextScoring Scoring() const;
  // The limits that the query has met.
  const std::vector<Warning>& warnings() const { return warnings_; }

 private:
  struct Word {
    std::string term;
    float weight = 1;
    std::optional<TermPattern> pattern = {};
    std::pair<size_t, size_t> place = {};  // In the query, and so the same for all fields.
    // The other terms that `pattern` has matched, with their numbers of edits.
    StringMap<uint32_t> expansions = {};
  };
  struct Field {
    PayloadPath path;
    std::shared_ptr<const TextAnalyzer> analyzer;
    float weight = 1;
    std::vector<Word> words = {};
    uint32_t lookup_count = 0;
    uint64_t point_count = 0;
    uint64_t length_sum = 0;
    StringMap<uint64_t> counts = {};  // The number of points with each term.

    uint64_t CountOf(const std::string& term) const;
    double Idf(uint64_t count) const;
  };

  Status AnalyzeWords(const TextQuery& query, Field* field);
  void Expand(const AggregationResult& result, const TextAnalyzer& analyzer, Word* word);
  Status RequirePhrases(std::string_view text);
  // The least weight of the word among the fields that have it as it was typed, if any does.
  std::optional<double> LeastExactWeight(const Word& word) const;
  std::vector<std::pair<std::string, double>> WeighExpansions(const Field& field,
                                                              const Word& word) const;

  std::vector<Field> fields_;
  FilterRef filter_;
  std::vector<Warning> warnings_;
  float k_ = 0;
  float b_ = 0;
};

}  // namespace vectron::gateway
