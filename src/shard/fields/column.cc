#include "shard/fields/column.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <optional>
#include <string_view>

#include "base/check.h"
#include "model/payload/uuid.h"

namespace vectron::shard {
namespace {

// Maximum number of text analyzers per column. A column (the index of one payload field) has more
// than one only if the field's text index is recreated with different options.
constexpr size_t kAnalyzersMax = 4;

// Adds to `found` the point versions that have a value in `range`. Each write of a point creates a
// new version, and a column refers to versions by their numbers.
template <typename Value>
void AddRange(const OrderedValues<Value>& values, const NumberRange& range, ::Roaring* found) {
  const ExactNumber low = std::max(range.gte.value_or(-HUGE_VALL), range.gt.value_or(-HUGE_VALL));
  const ExactNumber high = std::min(range.lte.value_or(HUGE_VALL), range.lt.value_or(HUGE_VALL));
  if (low > high) return;
  values.AddRange(
      SaturatingCast<Value>(low), SaturatingCast<Value>(high),
      [&](Value value) { return range.Contains(static_cast<ExactNumber>(value)); },
      [] { return ChargeWork(work::kRecord); }, found);
}

template <typename Value>
void AddEqual(const OrderedValues<Value>& values, Value value, ::Roaring* found) {
  values.AddRange(
      value, value, [value](Value other) { return other == value; },
      [] { return ChargeWork(work::kRecord); }, found);
}

}  // namespace

bool Column::Add(PayloadValue payload, const PayloadPath& path, uint32_t version,
                 GrowthGuard* guard) {
  thread_local std::vector<PayloadValue> values;
  CollectValues(payload, path, &values);
  for (const PayloadValue value : values) {
    counts_[ValueCountOf(value)].add(version);
    if (HasNull(value)) nulls_.add(version);
  }
  FlattenArrays(&values);
  size_t string_count = 0;
  for (const PayloadValue value : values) {
    if (!guard->Admit(kBytesPerValue) || !AddValue(value, version, guard)) return false;
    if (value.is_string()) ++string_count;
  }
  has_multiple_strings_ |= string_count > 1;
  return true;
}

bool Column::AddValue(PayloadValue value, uint32_t version, GrowthGuard* guard) {
  std::string_view text;
  bool boolean = false;
  if (value.get(text) == simdjson::SUCCESS) return AddString(text, version, guard);
  if (value.get(boolean) == simdjson::SUCCESS) {
    booleans_[boolean ? 1 : 0].add(version);
  } else if (value.is_number()) {
    if (const std::optional<ExactNumber> integer = IntegerOf(value)) {
      *integer > INT64_MAX ? large_integers_.Insert(static_cast<uint64_t>(*integer), version)
                           : integers_.Insert(static_cast<int64_t>(*integer), version);
    }
    if (value.type() == simdjson::dom::element_type::DOUBLE) {
      doubles_.Insert(value.get_double().value_unsafe(), version);
    }
  } else if (!value.is_null()) {
    other_values_.add(version);
    if (const std::optional<GeoPoint> location = GeoPointOf(value))
      locations_.Add(*location, version);
  }
  return true;
}

bool Column::AddString(std::string_view text, uint32_t version, GrowthGuard* guard) {
  auto it = strings_.find(text);
  if (it == strings_.end()) {
    // The factor covers the hash table and the first container of the bitmap.
    if (!guard->Admit(3 * sizeof(String) + text.size())) return false;
    it = strings_.try_emplace(std::string(text)).first;
    string_bytes_ += text.size();
    strings_in_order_.push_back(&*it);
    for (TextPostings& postings : text_postings_) {
      if (!postings.Add(text, guard)) return false;
    }
  }
  it->second.add(version);
  if (const std::optional<int64_t> time = ParseTimeUs(text)) times_.Insert(*time, version);
  if (const auto uuid = CanonicalPayloadUuid(text); uuid.has_value() && *uuid != text) {
    uuid_variants_[*uuid].add(version);
  }
  return true;
}

void Column::AddPostings(std::shared_ptr<const TextAnalyzer> analyzer) {
  VECTRON_CHECK(strings_.empty());
  if (text_postings_.size() == kAnalyzersMax) text_postings_.erase(text_postings_.begin());
  text_postings_.emplace_back(std::move(analyzer));
}

const TextPostings* Column::PostingsFor(const MatchText& match) const {
  const auto it =
      std::find_if(text_postings_.begin(), text_postings_.end(),
                   [&](const TextPostings& postings) { return postings.HasSameAnalyzer(match); });
  return it == text_postings_.end() ? nullptr : &*it;
}

bool Column::CanEvaluate(const FieldCondition& condition) const {
  return std::all_of(condition.predicates.begin(), condition.predicates.end(),
                     [&](const ValuePredicate& value_predicate) {
                       const auto* const match = std::get_if<MatchText>(&value_predicate);
                       return match == nullptr || !match->uses_tokens() ||
                              PostingsFor(*match) != nullptr;
                     });
}

template <typename Predicate>
Column::VersionSet Column::WithCount(const Predicate& predicate) const {
  VersionSet found;
  for (const auto& [count, versions] : counts_) {
    if (predicate(count)) found |= versions;
  }
  return found;
}

Column::VersionSet Column::Find(const FieldCondition& condition, const VersionSet& all) const {
  if (condition.count.has_value()) {
    VersionSet found = WithCount([&](uint64_t count) { return condition.count->Contains(count); });
    // A missing field has a count of 0.
    if (condition.count->Contains(0)) found |= all - WithCount([](uint64_t) { return true; });
    return found;
  }
  if (condition.is_empty.has_value()) {
    VersionSet non_empty = WithCount([](uint64_t count) { return count > 0; });
    return *condition.is_empty ? all - non_empty : non_empty;
  }
  if (condition.is_null.has_value()) return *condition.is_null ? nulls_ : all - nulls_;
  MatchedVersions found;
  for (const ValuePredicate& value_predicate : condition.predicates) {
    std::visit([&](const auto& predicate) { FindBy(predicate, &found); }, value_predicate);
  }
  if (!found.unsorted.empty() && ChargeWork(found.unsorted.size() * work::kStep))
    found.bitmap |= MakeVersionSet(std::move(found.unsorted));
  return std::move(found.bitmap);
}

void Column::FindBy(const MatchValues& match, MatchedVersions* found) const {
  if (match.kind == MatchValues::Kind::kExcept) return FindExcept(match, found);
  for (const std::string& text : match.strings) {
    if (!ChargeWork(work::kLookup)) return;
    const auto entry = strings_.find(text);
    if (entry != strings_.end()) found->bitmap |= entry->second;
    if (!match.compares_uuids) continue;
    const auto variants = uuid_variants_.find(text);
    if (variants != uuid_variants_.end()) found->bitmap |= variants->second;
  }
  for (const ExactNumber value : match.integers) {
    if (!ChargeWork(work::kLookup)) return;
    if (value > INT64_MAX) {
      AddEqual(large_integers_, static_cast<uint64_t>(value), &found->bitmap);
    } else {
      AddEqual(integers_, static_cast<int64_t>(value), &found->bitmap);
    }
  }
  if (match.boolean.has_value()) found->bitmap |= boolean_versions(*match.boolean);
}

void Column::FindExcept(const MatchValues& match, MatchedVersions* found) const {
  for (const auto& [text, versions] : strings_) {
    if (!ChargeWork(work::kLookup)) return;
    if (!match.HasString(text)) found->bitmap |= versions;
  }
  const auto add_unless_excluded = [&](auto value, uint32_t version) {
    if (!match.HasInteger(static_cast<ExactNumber>(value))) found->unsorted.push_back(version);
    return ChargeWork(work::kLookup);
  };
  integers_.Ascend(INT64_MIN, add_unless_excluded);
  large_integers_.Ascend(0, add_unless_excluded);
  doubles_.Ascend(-HUGE_VAL, [&](double value, uint32_t version) {
    if (!IsIntegral(value)) found->unsorted.push_back(version);
    return ChargeWork(work::kLookup);
  });
  found->bitmap |= booleans_[0] | booleans_[1] | other_values_;
}

Column::VersionSet Column::WithStrings(const ::Roaring& strings) const {
  std::vector<uint32_t> version_numbers;
  for (const uint32_t index : strings) {
    const VersionSet& versions = strings_in_order_[index]->second;
    if (!ChargeWork(work::kLookup + versions.cardinality() * work::kStep)) break;
    version_numbers.insert(version_numbers.end(), versions.begin(), versions.end());
  }
  return MakeVersionSet(std::move(version_numbers));
}

void Column::FindBy(const MatchText& match, MatchedVersions* found) const {
  const auto verify = [&](const String& string) {
    if (!MatchesPrefixSubstringOrPhrase(match, string.first)) return;
    found->unsorted.insert(found->unsorted.end(), string.second.begin(), string.second.end());
  };
  if (!match.uses_tokens()) {
    for (const String& string : strings_) {
      if (!ChargeWork(work::kLookup)) return;
      verify(string);
    }
    return;
  }
  const TextPostings* const postings = PostingsFor(match);
  VECTRON_CHECK(postings != nullptr);
  if (match.kind == MatchText::Kind::kPhrase) {
    for (const uint32_t index : postings->Find(match)) {
      if (!ChargeWork(work::kLookup)) return;
      verify(*strings_in_order_[index]);
    }
  } else if (match.kind == MatchText::Kind::kAny || !has_multiple_strings_) {
    found->bitmap |= WithStrings(postings->Find(match));
  } else if (!match.tokens.empty()) {
    // The tokens may be in different strings of a point, so intersect points rather than strings.
    VersionSet with_all_tokens = WithStrings(postings->FindToken(match.tokens[0]));
    for (size_t i = 1; i < match.tokens.size() && !with_all_tokens.isEmpty(); ++i) {
      with_all_tokens &= WithStrings(postings->FindToken(match.tokens[i]));
    }
    found->bitmap |= with_all_tokens;
  }
}

void Column::FindBy(const NumberRange& range, MatchedVersions* found) const {
  AddRange(integers_, range, &found->bitmap);
  AddRange(large_integers_, range, &found->bitmap);
  AddRange(doubles_, range, &found->bitmap);
}

void Column::FindBy(const TimeRange& range, MatchedVersions* found) const {
  constexpr int64_t kMin = std::numeric_limits<int64_t>::min();
  constexpr int64_t kMax = std::numeric_limits<int64_t>::max();
  const Bounds<int64_t>& bounds = range.bounds;
  times_.AddRange(
      std::max(bounds.gte.value_or(kMin), bounds.gt.value_or(kMin)),
      std::min(bounds.lte.value_or(kMax), bounds.lt.value_or(kMax)),
      [&](int64_t time) { return bounds.Contains(time); }, [] { return ChargeWork(work::kRecord); },
      &found->bitmap);
}

}  // namespace vectron::shard
