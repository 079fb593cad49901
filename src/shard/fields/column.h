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

#include "common/budget.h"
#include "common/payload/filter.h"
#include "common/payload/path.h"
#include "common/payload/value_test.h"
#include "common/string_map.h"
#include "shard/fields/geo_column.h"
#include "shard/fields/growth_guard.h"
#include "shard/fields/ordered_values.h"
#include "shard/fields/text_postings.h"

namespace vectron::shard {

// The values at one path of the payloads, each with the versions of points that have it (see
// FieldColumns). Arrays stand for their elements. Nothing is ever taken out.
//
// Thread-safety: that of a container.
class Column {
 public:
  using Numbers = ::Roaring;
  using Strings = absl::node_hash_map<std::string, Numbers, StringHash, std::equal_to<>>;
  using String = Strings::value_type;  // stays where it is

  // Adds what the payload of a version has there. False if `guard` refused; the column is then
  // incomplete and must be discarded.
  [[nodiscard]] bool Add(PayloadValue payload, const PayloadPath& path, uint32_t number,
                         GrowthGuard* guard);
  // Whether the column has the text postings that the condition needs. Find requires it.
  bool CanFind(const FieldCondition& condition) const;
  // Those of `all` that the condition holds for, and maybe versions that `all` has not. Ends early,
  // with some of them, when this thread's budget runs out.
  Numbers Find(const FieldCondition& condition, const Numbers& all) const;

  // Makes an empty column index its strings by these tokens, too. Keeps only the last few
  // analyzers.
  void AddPostings(std::shared_ptr<const TextAnalyzer> analyzer);
  const std::vector<TextPostings>& postings() const { return texts_; }
  const TextPostings* PostingsFor(const MatchText& match) const;

  const Strings& strings() const { return strings_; }
  // By canonical UUID, the versions that have it in another spelling.
  const StringMap<Numbers>& uuid_variants() const { return uuid_variants_; }
  const OrderedValues<int64_t>& integers() const { return integers_; }
  const OrderedValues<uint64_t>& large_integers() const { return large_integers_; }
  const OrderedValues<double>& fractions() const { return fractions_; }
  const OrderedValues<int64_t>& times() const { return times_; }
  const Numbers& having(bool value) const { return booleans_[value ? 1 : 0]; }
  // How many values there are, of which one that several points have may count several times.
  size_t value_count() const {
    return strings_.size() + integers_.size() + large_integers_.size() + fractions_.size() +
           times_.size() + places_.size();
  }
  // About what they take.
  size_t value_bytes() const { return string_bytes_ + kBytesPerValue * value_count(); }

 private:
  static constexpr size_t kBytesPerValue = 16;

  bool AddValue(PayloadValue value, uint32_t number, GrowthGuard* guard);
  bool AddString(std::string_view text, uint32_t number, GrowthGuard* guard);
  // The versions with a value of which is_meant(CountOf).
  template <typename IsMeant>
  Numbers WithCount(const IsMeant& is_meant) const;

  // The versions that have one of `strings`, which are positions in strings_in_order_.
  Numbers WithStrings(const ::Roaring& strings) const;

  // What one test finds goes to either.
  struct Found {
    Numbers numbers;
    std::vector<uint32_t> listed;  // in any order
  };
  void FindBy(const MatchValues& match, Found* found) const;
  void FindExcept(const MatchValues& match, Found* found) const;
  void FindBy(const MatchText& match, Found* found) const;
  void FindBy(const NumberRange& range, Found* found) const;
  void FindBy(const TimeRange& range, Found* found) const;
  template <typename Area>
  void FindBy(const Area& area, Found* found) const {
    places_.Find(area, &found->listed);
  }

  Strings strings_;
  size_t string_bytes_ = 0;
  std::vector<const String*> strings_in_order_;
  std::vector<TextPostings> texts_;    // by analysis; of all strings
  bool has_multiple_strings_ = false;  // some version has more than one
  StringMap<Numbers> uuid_variants_;
  // A number such as 2.0 is stored twice: it matches as an integer and is returned as a double.
  OrderedValues<int64_t> integers_;
  OrderedValues<uint64_t> large_integers_;  // above INT64_MAX
  OrderedValues<double> fractions_;
  OrderedValues<int64_t> times_;  // strings that are dates: microseconds
  GeoColumn places_;
  Numbers booleans_[2];
  Numbers others_;                             // objects, and arrays in arrays
  Numbers nulls_;                              // HasNull
  absl::btree_map<uint64_t, Numbers> counts_;  // by CountOf
};

}  // namespace vectron::shard
