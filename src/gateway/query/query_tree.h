#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "common/data_ops.h"
#include "common/payload/filter.h"
#include "common/point.h"

// What clients of either interface can ask for: queries that work on what others found.

namespace vectron::gateway {

// Several vectors for one, each as long as the others.
struct VectorList {
  std::vector<float> values;  // of one after the other
  uint32_t count = 0;
};
// What to compare with: a vector, or that of a stored point, which then is no hit itself. All are
// QueryVector once the collection is known, and what does not fit it is refused.
using VectorInput = std::variant<QueryVector, PointId, VectorList>;

// Ranks the hits anew so that they differ from each other: maximal marginal relevance (Carbonell
// and Goldstein, "The use of MMR, diversity-based reranking", SIGIR 1998).
struct Mmr {
  float diversity = 0.5F;        // 0: only nearness counts; 1: only difference
  uint32_t candidate_count = 0;  // of which the hits are chosen; 0: as many as are wanted
};
struct NearestQuery {
  VectorInput vector;
  std::optional<Mmr> mmr = {};
};

struct RecommendQuery {
  enum class Strategy : uint8_t {
    kAverageVector,  // nearness to avg(positives) + avg(positives) - avg(negatives)
    kBestScore,      // the others: as in ExampleScoring
    kSumScores,
  };
  std::vector<VectorInput> positives;
  std::vector<VectorInput> negatives;
  Strategy strategy = Strategy::kAverageVector;
};

struct ContextPair {
  VectorInput positive;
  VectorInput negative;
};
struct DiscoverQuery {
  VectorInput target;
  std::vector<ContextPair> pairs;
};
struct ContextQuery {
  std::vector<ContextPair> pairs;
};

// Nearness to a vector, corrected by what somebody said of others: `target_weight` times the
// similarity to the target, and for each two examples with scores a > b: (a - b)^`exponent` times
// `pair_weight` times how much more similar the first of them is. Of dot and cosine.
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

// Puts the lists of the prefetches together.
struct FusionQuery {
  enum class Kind : uint8_t {
    // Reciprocal rank fusion (Cormack, Clarke and Buettcher, SIGIR 2009).
    kRrf,
    // The sum of scores, each between 0 and 1 by the mean and deviation of its list.
    kDbsf,
  };
  Kind kind = Kind::kRrf;
  uint32_t rrf_k = 2;
  std::vector<float> weights = {};  // of kRrf: one a prefetch; empty: 1 each
};

// A number for each hit of the prefetches.
struct Expression {
  enum class Op : uint8_t {
    kConstant,
    kScore,        // that it had in prefetch `prefetch`; 0 where it was not among its hits
    kField,        // the number at `path`
    kTimeField,    // the date at `path`, in seconds since 1970 in UTC
    kCondition,    // 1 where `condition` holds, else 0
    kGeoDistance,  // metres from `origin` to the place at `path`
    kSum,
    kProduct,
    kNegation,
    kAbsolute,
    kQuotient,  // `constant`, if there is one, where the divisor is 0
    kPower,
    kSquareRoot,
    kExponential,
    kLogarithm10,
    kLogarithm,
    // From 1 down with the distance of the first operand to the second (absent: 0), `midpoint` at a
    // distance of `scale`.
    kLinearDecay,
    kExponentialDecay,
    kGaussDecay,
  };
  Op op = Op::kConstant;
  std::optional<double> constant = {};
  uint32_t prefetch = 0;
  PayloadPath path = {};
  std::string condition = {};  // as SearchQuery::filter
  GeoPoint origin = {};
  double scale = 1;
  double midpoint = 0.5;
  std::vector<Expression> operands = {};
};
struct FormulaQuery {
  Expression formula;
  // What fields (by their paths' text) and scores ("$score", "$score[1]") count where a hit has
  // none: JSON values.
  std::map<std::string, std::string> defaults = {};
};

struct SampleQuery {};  // at random

// Where the points are whose vectors are compared with.
struct LookupLocation {
  std::string collection;
  std::string vector_name;
};

// A query, and those whose hits it works on. Without a query the hits are in the order of ids.
struct QueryTree {
  std::vector<QueryTree> prefetches;
  std::variant<std::monostate, NearestQuery, RecommendQuery, DiscoverQuery, ContextQuery,
               FeedbackQuery, OrderBy, FusionQuery, FormulaQuery, SampleQuery>
      query;
  std::string vector_name;  // "" is the unnamed default vector
  std::string filter;       // as SearchQuery::filter; of the prefetches as well
  uint32_t limit = 10;
  uint32_t offset = 0;  // of the outermost query
  uint32_t ef = 0;      // as in SearchQuery
  bool exact = false;
  std::optional<float> score_threshold;
  std::optional<SearchQuery::Hit>
      after;  // as in SearchQuery; of a nearest query without prefetches
  std::optional<LookupLocation> lookup_from;
  // The points by which rare indices of sparse vectors are known, as SearchQuery::filter; "": all.
  std::string idf_corpus;
  bool explain = false;  // as in SearchQuery, of all searches that it takes
};

inline constexpr size_t kQueryDepthMax = 16;
inline constexpr size_t kQueryNodesMax = 256;

// One hit or more of each value that a field has.
struct GroupQuery {
  QueryTree query;       // its limit is of the groups
  PayloadPath group_by;  // to strings and whole numbers; an array stands for its elements
  uint32_t group_size = 3;
  // The collection in which the caller will look up the groups, with the same
  // RequestOptions::catalog; empty if none.
  std::string lookup_collection = {};
};

// The nearest to each point of a random sample, among the sample.
struct MatrixQuery {
  std::string vector_name;
  std::string filter;          // as SearchQuery::filter
  uint32_t sample_count = 10;  // 2 to Limits::batch_queries_max
  uint32_t limit = 3;          // for each; below Limits::k_max
};

}  // namespace vectron::gateway
