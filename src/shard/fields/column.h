#pragma once

#include <absl/container/btree_map.h>
#include <absl/container/node_hash_map.h>

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <roaring/roaring.hh>
#include <string>
#include <utility>
#include <vector>

#include "base/budget.h"
#include "base/string_map.h"
#include "model/payload/filter.h"
#include "model/payload/path.h"
#include "model/payload/predicate.h"
#include "shard/fields/geo_column.h"
#include "shard/fields/growth_guard.h"
#include "shard/fields/ordered_values.h"
#include "shard/fields/text_postings.h"

namespace vectron::shard {

// A column is the in-memory inverted index of one payload field (path). It maps each value to the
// point versions that have it. Each write of a point creates a new version, which is identified by
// a version number (see PayloadIndexes). Each element of an array is indexed separately. Entries
// are never removed.
//
// Concurrent reads are safe; writes require external synchronization.
class Column {
 public:
  using VersionSet = ::Roaring;
  using Strings = absl::node_hash_map<std::string, VersionSet, StringHash, std::equal_to<>>;
  using String = Strings::value_type;  // Has a stable address.

  // Indexes the values at `path` in the payload of a point version. Returns false if `guard`
  // reports that there is not enough memory. The column is then incomplete and must be discarded.
  [[nodiscard]] bool Add(PayloadValue payload, const PayloadPath& path, uint32_t version,
                         GrowthGuard* guard);
  // Returns true if the column has the text postings that the condition needs. This is a
  // precondition of Find.
  bool CanEvaluate(const FieldCondition& condition) const;
  // Returns the versions that match the condition. `all` is the set of versions to consider. The
  // result may also contain versions that are not in `all`, which the caller must ignore.
  // Returns a partial result if the current request's work budget (base/budget.h) runs out.
  VersionSet Find(const FieldCondition& condition, const VersionSet& all) const;

  // Adds a full-text index that uses `analyzer`. The column must be empty. If the column already
  // has the maximum number of full-text indexes, the oldest one is dropped.
  void AddPostings(std::shared_ptr<const TextAnalyzer> analyzer);
  const std::vector<TextPostings>& postings() const { return text_postings_; }
  const TextPostings* PostingsFor(const MatchText& match) const;

  const Strings& strings() const { return strings_; }
  // Maps a canonical UUID to the versions that store it in a non-canonical form.
  const StringMap<VersionSet>& uuid_variants() const { return uuid_variants_; }
  const OrderedValues<int64_t>& integers() const { return integers_; }
  const OrderedValues<uint64_t>& large_integers() const { return large_integers_; }
  const OrderedValues<double>& doubles() const { return doubles_; }
  const OrderedValues<int64_t>& times() const { return times_; }
  const VersionSet& boolean_versions(bool value) const { return booleans_[value ? 1 : 0]; }
  // Returns the number of entries. A value shared by several points may be counted more than once.
  size_t value_count() const {
    return strings_.size() + integers_.size() + large_integers_.size() + doubles_.size() +
           times_.size() + locations_.size();
  }
  // Returns the approximate memory used by the values.
  size_t value_bytes() const { return string_bytes_ + kBytesPerValue * value_count(); }

 private:
  static constexpr size_t kBytesPerValue = 16;

  bool AddValue(PayloadValue value, uint32_t version, GrowthGuard* guard);
  bool AddString(std::string_view text, uint32_t version, GrowthGuard* guard);
  // Returns the versions with a value whose element count (see counts_) satisfies `predicate`.
  template <typename Predicate>
  VersionSet WithCount(const Predicate& predicate) const;

  // Returns the versions that have any of `strings`, which are indexes into strings_in_order_.
  VersionSet WithStrings(const ::Roaring& strings) const;

  // Accumulates matching versions. Each predicate adds to the bitmap or to the unsorted list,
  // whichever is cheaper.
  struct MatchedVersions {
    VersionSet bitmap;
    std::vector<uint32_t> unsorted;
  };
  void FindBy(const MatchValues& match, MatchedVersions* found) const;
  void FindExcept(const MatchValues& match, MatchedVersions* found) const;
  void FindBy(const MatchText& match, MatchedVersions* found) const;
  void FindBy(const NumberRange& range, MatchedVersions* found) const;
  void FindBy(const TimeRange& range, MatchedVersions* found) const;
  template <typename Area>
  void FindBy(const Area& area, MatchedVersions* found) const {
    locations_.Find(area, &found->unsorted);
  }

  Strings strings_;
  size_t string_bytes_ = 0;
  std::vector<const String*> strings_in_order_;
  std::vector<TextPostings> text_postings_;  // One per analyzer, each covering all strings.
  bool has_multiple_strings_ = false;        // True if any version has more than one string.
  StringMap<VersionSet> uuid_variants_;
  // A number such as 2.0 is stored twice: in integers_, so that it matches the integer 2, and in
  // doubles_, so that it can be returned as a double.
  OrderedValues<int64_t> integers_;
  OrderedValues<uint64_t> large_integers_;  // Values above INT64_MAX.
  OrderedValues<double> doubles_;
  OrderedValues<int64_t> times_;  // Datetime strings, in microseconds.
  GeoColumn locations_;
  VersionSet booleans_[2];
  VersionSet other_values_;  // Versions with objects or nested arrays.
  VersionSet nulls_;         // Versions with a null value or array element.
  // Versions by element count: the length of an array, 0 for null, and 1 for any other value.
  absl::btree_map<uint64_t, VersionSet> counts_;
};

}  // namespace vectron::shard
