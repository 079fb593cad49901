#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "common/error.h"
#include "common/payload/number.h"
#include "common/payload/path.h"
#include "common/point.h"

// Conditions on points. They travel as the JSON text of the REST dialect's filters, and are read
// where they are used.

namespace vectron {

class TextAnalyzer;

// The semantics of a filter. Conditional writes are evaluated when their Raft log entry is applied,
// so any change to what matches needs a new version and a new shard command format (ADR 52).
enum class FilterVersion : uint8_t {
  kV1 = 1,  // see filter_v1.h; supported by Matches only
  kV2 = 2,
  kCurrent = kV2,
};

template <typename T>
struct Bounds {
  std::optional<T> gt;
  std::optional<T> gte;
  std::optional<T> lt;
  std::optional<T> lte;

  bool Contain(T value) const {
    return (!gt.has_value() || value > *gt) && (!gte.has_value() || value >= *gte) &&
           (!lt.has_value() || value < *lt) && (!lte.has_value() || value <= *lte);
  }
};

// A value that is one of these, or, of kExcept, one that is none of them, whatever else it may be
// (but not null). Numbers are compared by value: 2.0 equals 2.
struct MatchValues {
  enum class Kind : uint8_t { kAny, kExcept };
  Kind kind = Kind::kAny;
  std::vector<std::string> strings;  // these two in order
  std::vector<ExactNumber> integers;
  std::optional<bool> boolean;  // of kAny
  // The field has a uuid index: all spellings of a UUID are equal, and `strings` are canonical.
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
    kAny,     // at least one token does
    kPhrase,  // one string has all tokens, adjacent and in order
    kPrefix,  // these two compare `text` byte by byte
    kSubstring,
  };
  Kind kind = Kind::kAll;
  std::string text;

  // The rest is set only if uses_tokens().
  bool has_index = false;  // whether `analyzer` is that of a text index, or the default
  std::shared_ptr<const TextAnalyzer> analyzer;
  std::vector<std::string> tokens;  // sorted and unique
  std::vector<std::string> phrase;  // kPhrase: the sequence to find

  bool uses_tokens() const { return kind != Kind::kPrefix && kind != Kind::kSubstring; }
};

using NumberRange = Bounds<ExactNumber>;
// Of a string that is a date, with or without a time: microseconds since 1970 in UTC.
struct TimeRange {
  Bounds<int64_t> bounds;
};

// Degrees. In a payload: {"lat": 52.5, "lon": 13.4}.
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

// What one value may be held to.
using ValueTest =
    std::variant<MatchValues, MatchText, NumberRange, TimeRange, GeoBox, GeoCircle, GeoPolygon>;

// Holds if any value at the path passes any of the tests. Arrays stand for their elements. Instead
// of tests there may be one of the others, which look at an array as a whole; what is missing has
// no values, is empty, and is not null.
struct FieldCondition {
  PayloadPath path;
  std::vector<ValueTest> tests;
  std::optional<Bounds<uint64_t>> count;
  std::optional<bool> is_empty;
  std::optional<bool> is_null;
  FilterVersion version = FilterVersion::kCurrent;
};

struct HasId {
  std::vector<PointId> ids;  // in order
};
// In the stored set of ids with this name: see ChangeIdSet.
struct HasIdSet {
  std::string name;
};
struct HasVector {
  std::string name;
};
// One of `total` parts of all points, which are about equal, share none, and never change: by a
// hash of the id.
struct Slice {
  uint64_t total = 1;
  uint64_t index = 0;  // from 0

  bool Has(const PointId& id) const { return id.RingHash() % total == index; }
};

struct Condition;

// All of `must` hold, none of `must_not`, one of `should` (if there are any), and so many of
// `min_should`.
struct Filter {
  std::vector<Condition> must;
  std::vector<Condition> must_not;
  std::vector<Condition> should;
  std::vector<Condition> min_should;
  uint64_t min_should_count = 0;

  bool empty() const;
};

// Holds if one of the objects in an array does.
struct Nested {
  PayloadPath path;  // to each of them
  Filter filter;
};

struct Condition {
  std::variant<FieldCondition, HasId, HasVector, Slice, Nested, Filter, HasIdSet> body;
};

inline constexpr size_t kFilterConditionsMax = 4'096;
inline constexpr size_t kFilterDepthMax = 32;
inline constexpr size_t kFilterTokensMax = 4'096;  // of one text

// INVALID_ARGUMENT, saying where it is wrong; LIMIT_EXCEEDED. "" and "null" are an empty filter.
// The filter may carry index options (see payload/filter_analysis.h).
StatusOr<Filter> ParseFilter(std::string_view json,
                             FilterVersion version = FilterVersion::kCurrent);

// Who has the stored sets of ids that filters name.
class IdSets {
 public:
  virtual ~IdSets() = default;
  // IdSetNotFound.
  virtual StatusOr<bool> Has(const std::string& set, const PointId& id) const = 0;
};
// INVALID_ARGUMENT, with the name among its details.
Status IdSetNotFound(std::string_view name);
bool IsIdSetNotFound(const Status& status);

// Calls visit(condition, path of what it is nested in) for each condition.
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

// Calls visit(name) for each set that the filter names.
template <typename Visit>
void ForEachIdSet(const Filter& filter, const Visit& visit) {
  ForEachCondition(filter, "", [&](const Condition& condition, const std::string&) {
    if (const auto* set = std::get_if<HasIdSet>(&condition.body)) visit(set->name);
  });
}

// What a filter sees of a point.
struct FilterSubject {
  const PointId* id = nullptr;  // null: nothing has an id here
  std::string_view payload;     // "" for none
  std::vector<std::string_view> vector_names;
  const IdSets* id_sets = nullptr;  // null: filters that name one are refused
};
// CORRUPTION for a payload that is no JSON; what `id_sets` says; the error of this thread's budget.
StatusOr<bool> Matches(const Filter& filter, const FilterSubject& subject);

}  // namespace vectron
