#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "model/data_ops.h"
#include "model/payload/filter.h"
#include "model/point.h"
#include "model/text/highlight.h"

// The model of multi-stage queries, shared by the gRPC and REST front ends.

namespace vectron::gateway {

// A multivector: several vectors of equal dimension.
struct VectorList {
  std::vector<float> values;  // The vectors, concatenated.
  uint32_t count = 0;
};
// A vector used in a query. It can be given as the id of a stored point; that point is excluded
// from the results. LookUpVectors resolves every input to a QueryVector and rejects inputs that do
// not match the configuration of the vector field. Texts are embedded before that.
using VectorInput = std::variant<QueryVector, PointId, VectorList, TextInputPtr>;

// Reranks hits for diversity by maximal marginal relevance (Carbonell and Goldstein, "The use of
// MMR, diversity-based reranking", SIGIR 1998).
struct Mmr {
  float diversity = 0.5F;        // From 0 (relevance only) to 1 (diversity only).
  uint32_t candidate_count = 0;  // Hits to rerank. 0 means limit + offset.
};
struct NearestQuery {
  VectorInput vector;
  std::optional<Mmr> mmr = {};
};

struct RecommendQuery {
  enum class Strategy : uint8_t {
    kAverageVector,  // Searches for avg(positives) + (avg(positives) - avg(negatives)).
    kBestScore,      // See ExampleScoring in model/data_ops.h.
    kSumScores,      // See ExampleScoring.
  };
  std::vector<VectorInput> positives;
  std::vector<VectorInput> negatives;
  Strategy strategy = Strategy::kAverageVector;
};

struct ContextPair {
  VectorInput positive;
  VectorInput negative;
};
// Ranks points by the number of pairs in which they are nearer to the positive example than to the
// negative one, and then by similarity to `target`.
struct DiscoverQuery {
  VectorInput target;
  std::vector<ContextPair> pairs;
};
// Finds points that are nearer to the positive example of each pair than to the negative one.
struct ContextQuery {
  std::vector<ContextPair> pairs;
};

// A search for `target`, adjusted by relevance feedback. The score is target_weight * sim(target),
// plus pair_weight * (a.score - b.score)^exponent * (sim(a) - sim(b)) for every two examples with
// a.score > b.score. sim(v) is the similarity of the scored point to v (see ExampleScoring).
struct FeedbackQuery {
  struct Example {
    VectorInput vector;
    float score = 0;
  };
  VectorInput target;
  std::vector<Example> examples;
  float target_weight = 1;
  float exponent = 1;
  float pair_weight = 1;
};

// Ranks points by BM25 over the text indexes of payload fields.
struct TextQuery {
  std::string text;
  // Payload paths with their weights. If empty, QueryTree::vector_name is the path.
  std::vector<std::pair<std::string, float>> fields = {};
  float k = 1.2F;
  float b = 0.75F;
  bool tolerates_typos = false;
  bool has_syntax = true;  // Whether a "quoted phrase" is required, and word* is a prefix.
};

// Merges the results of the prefetches (the subqueries of a QueryTree) into one ranking.
struct FusionQuery {
  enum class Kind : uint8_t {
    // Reciprocal rank fusion (Cormack, Clarke and Buettcher, SIGIR 2009).
    kRrf,
    // Distribution-based score fusion, which sums scores normalized by each list's mean and
    // standard deviation.
    kDbsf,
  };
  Kind kind = Kind::kRrf;
  uint32_t rrf_k = 2;
  std::vector<float> weights = {};  // One per prefetch. Empty means all 1.
};

// An arithmetic expression that is evaluated for each hit of the prefetches.
struct Expression {
  enum class Op : uint8_t {
    kConstant,
    kScore,        // The hit's score in subquery number `prefetch`, or 0 if it has none.
    kField,        // The number at `path`.
    kTimeField,    // The datetime at `path`, in seconds since the Unix epoch.
    kCondition,    // 1 if `condition` matches, otherwise 0.
    kGeoDistance,  // Meters from `origin` to the nearest location at `path`.
    kSum,
    kProduct,
    kMaximum,
    kMinimum,
    kNegation,
    kAbsolute,
    kQuotient,  // If the divisor is 0 and `constant` is set, the result is `constant`.
    kPower,
    kSquareRoot,
    kExponential,
    kLogarithm10,
    kLogarithm,
    kInverseHyperbolicCosine,
    // Decay functions of the distance between the two operands. The second operand defaults to 0.
    // The result is 1 at distance 0, and falls to `midpoint` at distance `scale`.
    kLinearDecay,
    kExponentialDecay,
    kGaussDecay,
  };
  Op op = Op::kConstant;
  std::optional<double> constant = {};
  uint32_t prefetch = 0;
  PayloadPath path = {};
  FilterRef condition = {};
  GeoPoint origin = {};
  double scale = 1;
  double midpoint = 0.5;
  std::vector<Expression> operands = {};
};
struct FormulaQuery {
  Expression formula;
  // JSON fallback values for hits that lack a field or a score, keyed by payload path or score name
  // ("$score", "$score[1]").
  std::map<std::string, std::string> defaults = {};
};

// Orders the hits of the prefetches by how well a model finds that their text answers `text`.
struct RerankQuery {
  std::string text;
  std::string model;
  std::vector<PayloadPath> fields;  // The strings at these paths are the text of a hit.
};

struct SampleQuery {};  // Selects random points.

// Where to read the vectors of points that a query references by id.
struct LookupLocation {
  std::string collection;
  std::string vector_name;
  Tenants tenants = {};  // Empty means those of the query, if `collection` has tenants.
};

// A query and its prefetches. A prefetch is a subquery whose hits are the input of the parent
// query. If `query` is not set, points are returned in id order.
struct QueryTree {
  std::vector<QueryTree> prefetches;
  std::variant<std::monostate, NearestQuery, TextQuery, RecommendQuery, DiscoverQuery, ContextQuery,
               FeedbackQuery, OrderBy, FusionQuery, FormulaQuery, RerankQuery, SampleQuery>
      query;
  std::string vector_name;  // "" is the default vector field.
  FilterRef filter;         // Also applies to the prefetches.
  uint32_t limit = 10;
  // Number of top hits to skip. Also applied in a prefetch, but normally set only on the root.
  uint32_t offset = 0;
  // The root query's `params.explain` applies to all searches in the tree.
  model::SearchParams params = {};
  // The pagination cursor (see SearchQuery::after). Only for a NearestQuery without prefetches.
  std::optional<SearchQuery::Hit> after;
  std::optional<LookupLocation> lookup_from;
  // Selects the points over which inverse document frequencies are computed. Empty means all.
  FilterRef idf_corpus;
  // If not 0, a sparse query vector keeps only this many values, those of the largest magnitude.
  uint32_t sparse_values_max = 0;
  // Whether the client left out `limit`. A grouped query raises such a limit of a prefetch.
  bool has_default_limit = false;
  // Root only. Requests SearchResult::prefetch_results.
  bool reports_prefetch_results = false;
  // Root only. Requests SearchResult::highlights.
  std::optional<HighlightOptions> highlight = {};
  // Root only. An error in this query goes to SearchResult::errors instead of failing the batch.
  bool may_fail_alone = false;
  // Root only. If not empty, replaces RequestOptions::tenants for this query.
  Tenants tenants = {};
};

// Returns limit + offset, capped at UINT32_MAX.
inline uint32_t LimitPlusOffset(const QueryTree& tree) {
  return static_cast<uint32_t>(std::min<uint64_t>(uint64_t{tree.limit} + tree.offset, UINT32_MAX));
}

inline constexpr size_t kQueryDepthMax = 16;
inline constexpr size_t kQueryNodesMax = 256;

// A query whose hits are grouped by the values of a payload field.
struct GroupQuery {
  QueryTree query;       // Its limit is the number of groups.
  PayloadPath group_by;  // Strings and integers, including array elements, form groups.
  uint32_t group_size = 3;
  // If not empty, each group's value is used as a point id, and that point is read from this
  // collection (see group_lookup.h).
  std::string lookup_collection = {};
};

// Draws a random sample of points and finds each point's nearest neighbors within that sample.
struct MatrixQuery {
  std::string vector_name;
  FilterRef filter;
  uint32_t sample_count = 10;  // At least 2.
  uint32_t limit = 3;          // Neighbors per point.
};

}  // namespace vectron::gateway
