#include "shard/fields/column.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <optional>
#include <string_view>
#include <type_traits>

namespace vectron::shard {
namespace {

// Ways to read one column's texts. More come only where an index is made anew with other options.
constexpr size_t kTextsMax = 4;

// The numbers whose values are in the range.
template <typename Value>
void AddRange(const OrderedValues<Value>& values, const NumberRange& range, Pace* pace,
              ::Roaring* found) {
  const auto floor = [](double bound) {
    constexpr double kEnd = 0x1p63;
    if constexpr (std::is_same_v<Value, double>) return bound;
    return bound >= kEnd    ? std::numeric_limits<Value>::max()
           : bound <= -kEnd ? std::numeric_limits<Value>::lowest()
                            : static_cast<Value>(std::floor(bound));
  };
  const double low = std::max(range.gte.value_or(-HUGE_VAL), range.gt.value_or(-HUGE_VAL));
  const double high = std::min(range.lte.value_or(HUGE_VAL), range.lt.value_or(HUGE_VAL));
  if (!(low <= high)) return;
  // Large whole numbers are as doubles what others are: those beside the bounds are asked, too.
  values.AddRange(
      floor(std::nextafter(low, -HUGE_VAL)), floor(std::nextafter(high, HUGE_VAL)),
      [&](Value value) { return range.Contain(static_cast<double>(value)); },
      [pace] { return pace->GoesOn(); }, found);
}

}  // namespace

void Column::Add(PayloadValue payload, const PayloadPath& path, uint32_t number) {
  thread_local std::vector<PayloadValue> values;
  CollectValues(payload, path, &values);
  for (const PayloadValue value : values) {
    counts_[CountOf(value)].add(number);
    if (HasNull(value)) nulls_.add(number);
    simdjson::dom::array array;
    if (value.get(array) != simdjson::SUCCESS) {
      AddValue(value, number);
      continue;
    }
    for (const PayloadValue element : array) AddValue(element, number);
  }
}

void Column::AddValue(PayloadValue value, uint32_t number) {
  std::string_view text;
  int64_t integer = 0;
  double fraction = 0;
  bool boolean = false;
  if (value.get(text) == simdjson::SUCCESS) {
    AddString(text, number);
  } else if (value.get(integer) == simdjson::SUCCESS) {
    integers_.Insert(integer, number);
  } else if (value.get(boolean) == simdjson::SUCCESS) {
    booleans_[boolean ? 1 : 0].add(number);
  } else if (value.get(fraction) == simdjson::SUCCESS) {
    fractions_.Insert(fraction, number);
  } else if (!value.is_null()) {
    others_.add(number);
    if (const std::optional<GeoPoint> place = GeoPointOf(value)) places_.Add(*place, number);
  }
}

void Column::AddString(std::string_view text, uint32_t number) {
  auto it = strings_.find(text);
  if (it == strings_.end()) {
    it = strings_.try_emplace(std::string(text)).first;
    string_bytes_ += text.size();
    strings_in_order_.push_back(&*it);
    for (TextPostings& postings : texts_) postings.Add(text);
  }
  it->second.add(number);
  if (const std::optional<int64_t> time = ParseTimeUs(text)) times_.Insert(*time, number);
}

void Column::SetPostings(TextPostings postings) {
  for (size_t i = postings.string_count(); i < strings_in_order_.size(); ++i) {
    postings.Add(strings_in_order_[i]->first);
  }
  if (texts_.size() == kTextsMax) texts_.erase(texts_.begin());
  texts_.push_back(std::move(postings));
}

const TextPostings* Column::PostingsFor(const MatchText& match) const {
  const auto it = std::find_if(texts_.begin(), texts_.end(),
                               [&](const TextPostings& postings) { return postings.IsFor(match); });
  return it == texts_.end() ? nullptr : &*it;
}

template <typename IsMeant>
Column::Numbers Column::WithCount(const IsMeant& is_meant) const {
  Numbers found;
  for (const auto& [count, having] : counts_) {
    if (is_meant(count)) found |= having;
  }
  return found;
}

Column::Numbers Column::Find(const FieldCondition& condition, const Numbers& all,
                             Pace* pace) const {
  if (condition.count.has_value()) {
    Numbers found = WithCount([&](uint64_t count) { return condition.count->Contain(count); });
    // What is missing counts as none.
    if (condition.count->Contain(0)) found |= all - WithCount([](uint64_t) { return true; });
    return found;
  }
  if (condition.is_empty.has_value()) {
    Numbers filled = WithCount([](uint64_t count) { return count > 0; });
    return *condition.is_empty ? all - filled : filled;
  }
  if (condition.is_null.has_value()) return *condition.is_null ? nulls_ : all - nulls_;
  Found found;
  for (const ValueTest& test : condition.tests) {
    std::visit([&](const auto& one) { FindBy(one, pace, &found); }, test);
  }
  if (!found.listed.empty()) found.numbers |= SetOf(std::move(found.listed));
  return std::move(found.numbers);
}

void Column::FindBy(const MatchValues& match, Pace* pace, Found* found) const {
  if (match.kind == MatchValues::Kind::kAny) {
    for (const std::string& text : match.strings) {
      const auto having = strings_.find(text);
      if (having != strings_.end()) found->numbers |= having->second;
    }
    for (const int64_t value : match.integers) {
      integers_.AddRange(
          value, value, [value](int64_t other) { return other == value; },
          [pace] { return pace->GoesOn(); }, &found->numbers);
    }
    if (match.boolean.has_value()) found->numbers |= having(*match.boolean);
    return;
  }
  for (const auto& [text, having] : strings_) {
    if (!pace->GoesOn()) return;
    if (!match.HasString(text)) found->numbers |= having;
  }
  integers_.Ascend(std::numeric_limits<int64_t>::min(), [&](int64_t value, uint32_t number) {
    if (!match.HasInteger(value)) found->listed.push_back(number);
    return pace->GoesOn();
  });
  AddRange(fractions_, NumberRange(), pace, &found->numbers);
  found->numbers |= booleans_[0] | booleans_[1] | others_;
}

void Column::FindBy(const MatchText& match, Pace* pace, Found* found) const {
  const auto take = [found](const String& string) {
    found->listed.insert(found->listed.end(), string.second.begin(), string.second.end());
  };
  const TextPostings* const postings = PostingsFor(match);
  if (postings == nullptr) {
    for (const String& string : strings_) {
      if (!pace->GoesOn()) return;
      if (Passes(match, string.first)) take(string);
    }
    return;
  }
  const bool is_phrase = match.kind == MatchText::Kind::kPhrase;
  for (const uint32_t index : postings->Find(match)) {
    if (!pace->GoesOn()) return;
    const String& string = *strings_in_order_[index];
    if (!is_phrase || Passes(match, string.first)) take(string);
  }
}

void Column::FindBy(const NumberRange& range, Pace* pace, Found* found) const {
  AddRange(integers_, range, pace, &found->numbers);
  AddRange(fractions_, range, pace, &found->numbers);
}

void Column::FindBy(const TimeRange& range, Pace* pace, Found* found) const {
  constexpr int64_t kMin = std::numeric_limits<int64_t>::min();
  constexpr int64_t kMax = std::numeric_limits<int64_t>::max();
  const Bounds<int64_t>& bounds = range.bounds;
  times_.AddRange(
      std::max(bounds.gte.value_or(kMin), bounds.gt.value_or(kMin)),
      std::min(bounds.lte.value_or(kMax), bounds.lt.value_or(kMax)),
      [&](int64_t time) { return bounds.Contain(time); }, [pace] { return pace->GoesOn(); },
      &found->numbers);
}

}  // namespace vectron::shard
