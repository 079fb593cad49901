#pragma once

#include <absl/container/flat_hash_map.h>

#include <memory>
#include <string>
#include <vector>

#include "common/data_ops.h"
#include "common/payload/filter.h"
#include "common/payload/value_test.h"
#include "gateway/query/query_tree.h"

namespace vectron::gateway {

inline constexpr size_t kFormulaTermsMax = 1'024;
inline constexpr size_t kFormulaDepthMax = 64;

// By which FormulaQuery::defaults has a prefetch's score.
std::string ScoreName(uint32_t prefetch);

// The payload fields that the formula reads.
Select InputsOf(const Expression& formula);

// Gives the hits of prefetches their scores by a formula. For one thread.
class FormulaScorer {
 public:
  // `query` outlives it. INVALID_ARGUMENT, saying what is wrong with the formula; LIMIT_EXCEEDED.
  static StatusOr<FormulaScorer> Make(const FormulaQuery& query, size_t prefetch_count);

  // `scores`: that the point had in each prefetch, null where it was not found. INVALID_ARGUMENT
  // if the formula has no finite value for it, or a field no number and no default.
  StatusOr<float> Score(const Record& record, const std::vector<const float*>& scores);

 private:
  struct Subject;

  explicit FormulaScorer(const FormulaQuery& query) : query_(query) {}

  Status Check(const Expression& term, size_t depth, size_t prefetch_count);
  Status ReadDefaults();

  StatusOr<double> Evaluate(const Expression& term, const Subject& subject) const;
  StatusOr<double> EvaluateField(const Expression& term, const Subject& subject) const;
  StatusOr<double> EvaluateList(const Expression& term, const Subject& subject) const;
  StatusOr<double> EvaluateQuotient(const Expression& term, const Subject& subject) const;
  StatusOr<double> EvaluateDecay(const Expression& term, const Subject& subject) const;
  // What the payload has at the path: one value that is not null, or the default.
  StatusOr<PayloadValue> ValueAt(const PayloadPath& path, const Subject& subject) const;

  const FormulaQuery& query_;
  size_t term_count_ = 0;
  absl::flat_hash_map<const Expression*, Filter> conditions_;
  std::unique_ptr<PayloadParser> defaults_parser_;
  PayloadValue defaults_;  // an object by the names of fields and scores
  std::unique_ptr<PayloadParser> parser_;
};

// The hits of all prefetches, each point once, the highest score first.
StatusOr<std::vector<ScoredRecord>> ScoreByFormula(
    const FormulaQuery& query, const std::vector<std::vector<ScoredRecord>>& prefetches);

}  // namespace vectron::gateway
