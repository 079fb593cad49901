#include "gateway/query/query_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <utility>

#include "base/budget.h"
#include "gateway/query/formula.h"
#include "gateway/query/rerank.h"
#include "gateway/query/vector_math.h"

namespace vectron::gateway {
namespace {

template <typename Query>
bool Is(const QueryTree& tree) {
  return std::holds_alternative<Query>(tree.query);
}

// Qdrant clients match on the text of some of these errors.
Status CheckOptionsAreCompatible(const QueryTree& tree) {
  const bool has_query = !Is<std::monostate>(tree);
  if (!tree.prefetches.empty() && !has_query) {
    return InvalidArgument(
        "Bad request: A query is needed to merge the prefetches. Can't have prefetches without "
        "defining a query.");
  }
  if (tree.params.has_score_threshold() && !has_query) {
    return InvalidArgument(
        "Bad request: A query is needed to use the score_threshold. Can't have score_threshold "
        "without defining a query.");
  }
  if (tree.params.has_score_threshold() && !std::isfinite(tree.params.score_threshold())) {
    return InvalidArgument("score_threshold is not a finite number");
  }
  if (tree.params.has_score_threshold() && Is<OrderBy>(tree)) {
    return InvalidArgument("Bad request: Can't use score_threshold with an order_by query.");
  }
  if (tree.sparse_values_max > 0 && tree.params.exact()) {
    return InvalidArgument("max_sparse_dims cannot be used together with exact");
  }
  if (RanksPrefetches(tree) && tree.prefetches.empty()) {
    return InvalidArgument("a fusion or formula query needs at least one prefetch");
  }
  const auto* nearest = std::get_if<NearestQuery>(&tree.query);
  const bool is_search = nearest != nullptr && !nearest->mmr.has_value() && tree.prefetches.empty();
  if (tree.after.has_value() && !is_search) {
    return InvalidArgument(
        "'after' is supported only for nearest neighbor queries without prefetches or mmr");
  }
  return OkStatus();
}

Status CheckFusion(const QueryTree& tree) {
  const auto* fusion = std::get_if<FusionQuery>(&tree.query);
  if (fusion == nullptr) return OkStatus();
  if (fusion->rrf_k == 0) return InvalidArgument("the RRF constant k is 0, it must be at least 1");
  const std::vector<float>& weights = fusion->weights;
  if (!weights.empty() && weights.size() != tree.prefetches.size()) {
    return InvalidArgument(fmt::format("the fusion has {} weights for {} prefetches",
                                       weights.size(), tree.prefetches.size()));
  }
  const auto is_usable = [](float weight) { return std::isfinite(weight) && weight >= 0; };
  if (std::all_of(weights.begin(), weights.end(), is_usable)) return OkStatus();
  return InvalidArgument("the weights of a fusion must be finite and non-negative");
}

Status CheckMmr(const QueryTree& tree) {
  const auto* nearest = std::get_if<NearestQuery>(&tree.query);
  if (nearest == nullptr || !nearest->mmr.has_value()) return OkStatus();
  const Mmr& mmr = *nearest->mmr;
  if (!(mmr.diversity >= 0 && mmr.diversity <= 1)) {
    return InvalidArgument(
        fmt::format("the diversity is {}, it must be from 0 to 1", mmr.diversity));
  }
  return OkStatus();
}

Status CheckQueryNode(const QueryTree& tree) {
  if (Is<RerankQuery>(tree)) VECTRON_RETURN_IF_ERROR(CheckRerank(tree));
  VECTRON_RETURN_IF_ERROR(CheckOptionsAreCompatible(tree));
  VECTRON_RETURN_IF_ERROR(CheckFusion(tree));
  VECTRON_RETURN_IF_ERROR(CheckMmr(tree));
  if (const auto* formula = std::get_if<FormulaQuery>(&tree.query)) {
    VECTRON_RETURN_IF_ERROR(FormulaScorer::Make(*formula, tree.prefetches.size()).status());
  }
  if (tree.limit == 0) return InvalidArgument("limit is 0, it must be at least 1");
  return ChargeWorkOrFail(work::kRecord);
}

class Planner {
 public:
  explicit Planner(size_t query_count) : query_count_(query_count) {}

  StatusOr<QueryNode*> Plan(QueryTree* tree, QueryNode* parent, size_t position, size_t depth) {
    auto owned = std::make_unique<QueryNode>();
    QueryNode* const node = owned.get();
    *node = {.tree = tree, .parent = parent, .position = position};
    Status status = CheckQueryNode(*tree);
    if (depth > kQueryDepthMax || ++node_count_ > kQueryNodesMax) {
      status = MakeError(
          Reason::kLimitExceeded,
          fmt::format("a query has more than {} prefetches or they are nested more than {} deep",
                      kQueryNodesMax - 1, kQueryDepthMax - 1));
    }
    if (!status.ok()) return AnnotateWithQueryPath(status, *node, query_count_);
    for (size_t i = 0; i < tree->prefetches.size(); ++i) {
      VECTRON_ASSIGN_OR_RETURN(QueryNode* const prefetch,
                               Plan(&tree->prefetches[i], node, i, depth + 1));
      node->prefetches.push_back(prefetch);
    }
    nodes_.push_back(std::move(owned));
    return node;
  }

  // Resets the node count, because kQueryNodesMax applies to each top-level query separately.
  void BeginQuery() { node_count_ = 0; }
  std::vector<std::unique_ptr<QueryNode>> Take() { return std::move(nodes_); }

 private:
  const size_t query_count_;
  size_t node_count_ = 0;
  std::vector<std::unique_ptr<QueryNode>> nodes_;
};

const QueryVector& VectorOf(const VectorInput& input) { return std::get<QueryVector>(input); }

std::vector<QueryVector> VectorsOf(const std::vector<VectorInput>& inputs) {
  std::vector<QueryVector> vectors;
  for (const VectorInput& input : inputs) vectors.push_back(VectorOf(input));
  return vectors;
}

// Normalizes `vector` if the metric is cosine.
QueryVector NormalizeIfCosine(const VectorConfig& config, QueryVector vector) {
  if (config.metric == Metric::kCosine) Normalize(vector.values);
  return vector;
}

void SetVector(QueryVector vector, SearchQuery* search) {
  search->vector = std::move(vector.values);
  search->indices = std::move(vector.indices);
}

// Builds a multivector query by concatenating the vectors of all examples. The vectors of negative
// examples are multiplied by -1.
QueryVector ConcatenateExamples(const RecommendQuery& query) {
  QueryVector all;
  for (const VectorInput& input : query.positives) {
    const std::vector<float>& values = VectorOf(input).values;
    all.values.insert(all.values.end(), values.begin(), values.end());
  }
  for (const VectorInput& input : query.negatives) {
    for (const float value : VectorOf(input).values) all.values.push_back(-value);
  }
  return all;
}

Status PlanRecommend(const VectorConfig& config, const RecommendQuery& query, SearchQuery* search) {
  if (query.strategy != RecommendQuery::Strategy::kAverageVector) {
    search->examples = {.kind = query.strategy == RecommendQuery::Strategy::kBestScore
                                    ? ExampleScoring::Kind::kBestScore
                                    : ExampleScoring::Kind::kSumScores,
                        .positives = VectorsOf(query.positives),
                        .negatives = VectorsOf(query.negatives)};
    return OkStatus();
  }
  if (query.positives.empty()) {
    return InvalidArgument("a recommendation by the average vector needs a positive example");
  }
  if (config.is_multi()) {
    SetVector(ConcatenateExamples(query), search);
    return OkStatus();
  }
  // As in Qdrant, the query vector is mean(positives) if there are no negative examples, and
  // 2 * mean(positives) - mean(negatives) otherwise.
  const float positive_weight =
      (query.negatives.empty() ? 1.0F : 2.0F) / static_cast<float>(query.positives.size());
  WeightedVectors terms;
  for (const VectorInput& input : query.positives) {
    terms.emplace_back(NormalizeIfCosine(config, VectorOf(input)), positive_weight);
  }
  for (const VectorInput& input : query.negatives) {
    terms.emplace_back(NormalizeIfCosine(config, VectorOf(input)),
                       -1.0F / static_cast<float>(query.negatives.size()));
  }
  VECTRON_ASSIGN_OR_RETURN(QueryVector sum, WeightedSum(terms));
  SetVector(std::move(sum), search);
  return OkStatus();
}

void SetPairs(ExampleScoring::Kind kind, const std::vector<ContextPair>& pairs,
              SearchQuery* search) {
  ExampleScoring& examples = search->examples.emplace();
  examples.kind = kind;
  for (const ContextPair& pair : pairs) {
    examples.positives.push_back(VectorOf(pair.positive));
    examples.negatives.push_back(VectorOf(pair.negative));
  }
}

// A relevance feedback query scores a point by a weighted sum of the point's similarities to the
// target and to each example. Returns those vectors with their weights.
StatusOr<WeightedVectors> FeedbackTerms(const FeedbackQuery& query) {
  WeightedVectors terms;
  terms.emplace_back(VectorOf(query.target), query.target_weight);
  for (const FeedbackQuery::Example& example : query.examples) {
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(query.examples.size() * work::kLookup));
    float weight = 0;
    for (const FeedbackQuery::Example& other : query.examples) {
      const float difference = example.score - other.score;
      if (difference == 0) continue;
      weight += std::copysign(std::pow(std::abs(difference), query.exponent), difference);
    }
    if (weight == 0) continue;
    terms.emplace_back(VectorOf(example.vector), weight * query.pair_weight);
  }
  return terms;
}

Status PlanFeedback(const VectorConfig& config, const FeedbackQuery& query, QueryNode* node) {
  VECTRON_ASSIGN_OR_RETURN(WeightedVectors terms, FeedbackTerms(query));
  if (config.is_multi() || config.is_sparse() ||
      (config.metric != Metric::kDot && config.metric != Metric::kCosine)) {
    ExampleScoring& examples = node->search->examples.emplace();
    examples.kind = ExampleScoring::Kind::kWeightedSum;
    for (auto& [vector, weight] : terms) {
      examples.positives.push_back(std::move(vector));
      examples.weights.push_back(weight);
    }
    return OkStatus();
  }
  // The inner product is linear, so one search for the weighted sum of the vectors is enough.
  // A cosine search divides that sum by its length, so score_factor multiplies the scores by the
  // same length.
  for (auto& term : terms) term.first = NormalizeIfCosine(config, std::move(term.first));
  VECTRON_ASSIGN_OR_RETURN(QueryVector sum, WeightedSum(terms));
  if (config.metric == Metric::kCosine) {
    double squares = 0;
    for (const float value : sum.values) squares += double{value} * value;
    if (squares > 0) node->score_factor = static_cast<float>(std::sqrt(squares));
  }
  SetVector(std::move(sum), &*node->search);
  return OkStatus();
}

}  // namespace

StatusOr<std::vector<std::unique_ptr<QueryNode>>> PlanQueries(std::vector<QueryTree>* trees,
                                                              const Limits& limits) {
  if (trees->empty()) return InvalidArgument("the request has no queries");
  if (trees->size() > limits.batch_queries_max) {
    return MakeError(Reason::kLimitExceeded,
                     fmt::format("the number of queries is {}, the limit is {}", trees->size(),
                                 limits.batch_queries_max));
  }
  Planner planner(trees->size());
  for (size_t i = 0; i < trees->size(); ++i) {
    planner.BeginQuery();
    VECTRON_RETURN_IF_ERROR(planner.Plan(&(*trees)[i], nullptr, i, 1).status());
  }
  return planner.Take();
}

std::string QueryPathOf(const QueryNode& node, size_t query_count) {
  std::string path;
  const QueryNode* at = &node;
  for (; at->parent != nullptr; at = at->parent) {
    path = fmt::format("prefetch[{}]{}{}", at->position, path.empty() ? "" : ".", path);
  }
  if (query_count == 1) return path;
  return fmt::format("query {}{}{}", at->position, path.empty() ? "" : ": ", path);
}

Status AnnotateWithQueryPath(const Status& status, const QueryNode& node, size_t query_count) {
  const std::string position = QueryPathOf(node, query_count);
  return position.empty() ? status : Annotate(status, position);
}

bool RanksPrefetches(const QueryTree& tree) {
  return Is<FusionQuery>(tree) || Is<FormulaQuery>(tree) || Is<RerankQuery>(tree);
}

bool IsPlainSearch(const QueryTree& tree) {
  const auto* nearest = std::get_if<NearestQuery>(&tree.query);
  if (nearest == nullptr || nearest->mmr.has_value() || !tree.prefetches.empty()) return false;
  const auto* vector = std::get_if<QueryVector>(&nearest->vector);
  // Exclude sparse vectors, because they may need an extra step that computes IDF weights.
  return vector != nullptr && vector->indices.empty() && !tree.lookup_from.has_value() &&
         tree.idf_corpus.empty() && !tree.highlight.has_value();
}

bool ComparesVectors(const QueryTree& tree) {
  return Is<NearestQuery>(tree) || Is<RecommendQuery>(tree) || Is<DiscoverQuery>(tree) ||
         Is<ContextQuery>(tree) || Is<FeedbackQuery>(tree);
}

Status PlanSearch(const VectorConfig& config, QueryNode* node) {
  const QueryTree& tree = *node->tree;
  SearchQuery& search = node->search.emplace();
  search.vector_name = tree.vector_name;
  search.params = tree.params;
  search.after = tree.after;
  search.params.set_explain(RootOf(*node).tree->params.explain());
  search.offset = tree.offset;
  if (const auto* nearest = std::get_if<NearestQuery>(&tree.query)) {
    SetVector(VectorOf(nearest->vector), &search);
  } else if (const auto* recommend = std::get_if<RecommendQuery>(&tree.query)) {
    VECTRON_RETURN_IF_ERROR(PlanRecommend(config, *recommend, &search));
  } else if (const auto* discover = std::get_if<DiscoverQuery>(&tree.query)) {
    SetPairs(ExampleScoring::Kind::kDiscover, discover->pairs, &search);
    SetVector(VectorOf(discover->target), &search);
  } else if (const auto* context = std::get_if<ContextQuery>(&tree.query)) {
    SetPairs(ExampleScoring::Kind::kContext, context->pairs, &search);
  } else if (const auto* feedback = std::get_if<FeedbackQuery>(&tree.query)) {
    VECTRON_RETURN_IF_ERROR(PlanFeedback(config, *feedback, node));
  }
  if (tree.params.has_score_threshold()) {
    search.params.set_score_threshold(tree.params.score_threshold() / node->score_factor);
  }
  return OkStatus();
}

}  // namespace vectron::gateway
