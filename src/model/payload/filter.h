#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/error.h"
#include "model/payload/filter_ref.h"
#include "model/payload/number.h"
#include "model/payload/path.h"
#include "model/point.h"

// The compiled form of filters. A filter is sent as a protobuf message (filter_ref.h), and is
// compiled on the node that evaluates it.
//
// The filter of a conditional write is evaluated when its Raft log entry is applied, and every
// replica must get the same result. The matching rules, including the text analyzers, are thus part
// of the format of the shards' Raft commands (ADR 52).

namespace vectron {

class TextAnalyzer;

template <typename T>
struct Bounds {
  std::optional<T> gt;
  std::optional<T> gte;
  std::optional<T> lt;
  std::optional<T> lte;

  bool Contains(T value) const {
    return (!gt.has_value() || value > *gt) && (!gte.has_value() || value >= *gte) &&
           (!lt.has_value() || value < *lt) && (!lte.has_value() || value <= *lte);
  }
};

// For kAny, matches a value that equals one of the listed values. For kExcept, matches any non-null
// value, of any type, that equals none of them. Numbers are compared by value, so 2.0 equals 2.
struct MatchValues {
  enum class Kind : uint8_t { kAny, kExcept };
  Kind kind = Kind::kAny;
  std::vector<std::string> strings;   // Sorted.
  std::vector<ExactNumber> integers;  // Sorted.
  std::optional<bool> boolean;        // kAny only.
  // True if the field has a uuid index. All spellings of a UUID then compare equal, and `strings`
  // holds the canonical forms.
  bool compares_uuids = false;

  bool HasString(std::string_view text) const;
  bool HasInteger(ExactNumber value) const {
    return std::binary_search(integers.begin(), integers.end(), value);
  }
};

// A full-text or partial match on the strings of a field.
struct MatchText {
  enum class Kind : uint8_t {
    kAll,     // every token occurs in some string
    kAny,     // at least one token occurs
    kPhrase,  // one string has all tokens, adjacent and in order
    kPrefix,  // kPrefix and kSubstring compare `text` bytewise
    kSubstring,
  };
  Kind kind = Kind::kAll;
  std::string text;

  // The remaining fields are set only if uses_tokens().
  // True if `analyzer` comes from a text index, false if it is the default.
  bool has_index = false;
  std::shared_ptr<const TextAnalyzer> analyzer;
  std::vector<std::string> tokens;  // sorted and unique
  std::vector<std::string> phrase;  // kPhrase: the sequence to find

  bool uses_tokens() const { return kind != Kind::kPrefix && kind != Kind::kSubstring; }
};

using NumberRange = Bounds<ExactNumber>;
// Matches date or datetime strings. The bounds are in microseconds since the Unix epoch.
struct TimeRange {
  Bounds<int64_t> bounds;
};

// A location in degrees. Its payload form is {"lat": 52.5, "lon": 13.4}.
struct GeoPoint {
  double lat = 0;
  double lon = 0;
};
struct GeoBox {  // may span the 180th meridian
  GeoPoint top_left;
  GeoPoint bottom_right;
};
struct GeoCircle {
  GeoPoint center;
  double radius_m = 0;
};
struct GeoPolygon {  // rings are closed
  std::vector<GeoPoint> exterior;
  std::vector<std::vector<GeoPoint>> interiors;
};

// A predicate on a single payload value.
using ValuePredicate =
    std::variant<MatchValues, MatchText, NumberRange, TimeRange, GeoBox, GeoCircle, GeoPolygon>;

// Matches if any value at `path` satisfies any of the predicates. Each element of an array is
// tested separately. Instead of predicates, a condition may set one of `count`, `is_empty` and
// `is_null`, which examine an array as a whole. A missing field has a count of 0, is empty, and is
// not null.
struct FieldCondition {
  PayloadPath path;
  std::vector<ValuePredicate> predicates;
  std::optional<Bounds<uint64_t>> count;
  std::optional<bool> is_empty;
  std::optional<bool> is_null;
};

// An id without a tenant matches in every tenant.
struct HasId {
  std::vector<PointId> ids;  // Sorted.

  bool Has(const PointId& id) const {
    return std::binary_search(ids.begin(), ids.end(), id) ||
           (id.has_tenant() && std::binary_search(ids.begin(), ids.end(), id.WithoutTenant()));
  }
};
// Matches points whose id is in the stored id set with this name. See ChangeIdSet.
struct HasIdSet {
  std::string name;
};
struct HasVector {
  std::string name;
};
// Matches one of `total` disjoint, stable partitions of roughly equal size. Points are assigned to
// partitions by the hash of their id.
struct Slice {
  uint64_t total = 1;
  uint64_t index = 0;  // Zero-based.

  bool Has(const PointId& id) const { return id.Hash() % total == index; }
};

struct Condition;

// Matches if all of `must` match, none of `must_not`, at least one of `should` (unless it is
// empty), and at least `min_should_count` of `min_should`.
struct Filter {
  std::vector<Condition> must;
  std::vector<Condition> must_not;
  std::vector<Condition> should;
  std::vector<Condition> min_should;
  uint64_t min_should_count = 0;

  bool empty() const;
};

// Matches if at least one object in an array matches `filter`.
struct Nested {
  PayloadPath path;  // Path to the array's elements.
  Filter filter;
};

struct Condition {
  std::variant<FieldCondition, HasId, HasVector, Slice, Nested, Filter, HasIdSet> body;
};

inline constexpr size_t kFilterConditionsMax = 65'536;
inline constexpr size_t kFilterDepthMax = 32;
inline constexpr size_t kFilterValuesMax = 1'000'000;  // Over all lists and texts.
inline constexpr size_t kFilterTokensMax = 4'096;      // Per text condition.

// Returns LIMIT_EXCEEDED if a filter is too deep or too large. Takes constant time.
Status CheckFilterLimits(const FilterRef::SizeStats& size_stats);

// Extra input to CompileFilter for a message that was converted from JSON.
struct FilterCompileOptions {
  bool work_already_charged = false;  // Whether parsing already counted toward the work budget.
  // The JSON paths of the clauses (such as "must") that held a single condition instead of an
  // array. Error messages omit the array index "[0]" after these paths.
  std::vector<std::string> single_condition_paths = {};
};

// Validates an untrusted filter and prepares it for evaluation. Fails with LIMIT_EXCEEDED, or with
// INVALID_ARGUMENT and the location of the error. Compiling counts toward the current request's
// work budget, a limit on its CPU use (base/budget.h).
StatusOr<Filter> CompileFilter(const FilterRef& filter,
                               const FilterCompileOptions& compile_options = {});

// Parses the path of a nested condition. "a" means "a[]".
StatusOr<PayloadPath> ParseNestedPath(std::string_view text);

// Provides access to the stored id sets that filters reference.
class IdSetLookup {
 public:
  virtual ~IdSetLookup() = default;
  // Returns whether `id` is in its tenant's set of this name, or IdSetNotFound if there is none.
  virtual StatusOr<bool> Has(const std::string& set, const PointId& id) const = 0;
};
// Returns an INVALID_ARGUMENT error with the set's name attached as a detail.
Status IdSetNotFound(std::string_view name);
bool IsIdSetNotFound(const Status& status);

// Calls visit(condition, prefix) for each condition, where `prefix` is `outer` followed by the
// paths of the enclosing Nested conditions.
template <typename Visit>
void ForEachCondition(const Filter& filter, const std::string& outer, const Visit& visit) {
  for (const auto* conditions :
       {&filter.must, &filter.must_not, &filter.should, &filter.min_should}) {
    for (const Condition& condition : *conditions) {
      if (const auto* inner = std::get_if<Filter>(&condition.body)) {
        ForEachCondition(*inner, outer, visit);
        continue;
      }
      visit(condition, outer);
      if (const auto* nested = std::get_if<Nested>(&condition.body)) {
        ForEachCondition(nested->filter, outer + nested->path.ToString() + ".", visit);
      }
    }
  }
}

// Calls visit(name) for each id set that the filter references.
template <typename Visit>
void ForEachIdSet(const Filter& filter, const Visit& visit) {
  ForEachCondition(filter, "", [&](const Condition& condition, const std::string&) {
    if (const auto* set = std::get_if<HasIdSet>(&condition.body)) visit(set->name);
  });
}

// The fields of a point that a filter is evaluated on.
struct FilterInput {
  const PointId* id = nullptr;  // If null, conditions on the id do not match.
  std::string_view payload;     // Empty if there is none.
  std::vector<std::string_view> vector_names;
  const IdSetLookup* id_sets = nullptr;  // If null, filters that reference an id set fail.
};
// Returns whether `input` matches `filter`. Fails with CORRUPTION if the payload is not valid
// JSON. Also fails if an `id_sets` lookup fails or the current request's work budget is exceeded.
StatusOr<bool> Matches(const Filter& filter, const FilterInput& input);

}  // namespace vectron
