#include "shard/fields/facet_counter.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <optional>
#include <string>
#include <variant>

#include "base/budget.h"
#include "model/payload/uuid.h"

// In this file, a "version" is one version of a point. The payload index gives each version a
// number, and a Column::VersionSet is a bitmap of those numbers.

namespace vectron::shard {

bool FacetCounter::IsMoreFrequent(const ValueCount& a, const ValueCount& b) {
  return a.second != b.second ? a.second > b.second : a.first < b.first;
}

size_t FacetCounter::BytesOf(const ValueCount& value_count) {
  const auto* const text = std::get_if<std::string>(&value_count.first);
  return sizeof(ValueCount) + (text == nullptr ? 0 : text->size());
}

template <typename Value>
Status FacetCounter::Add(const Value& value, uint64_t count) {
  if (count == 0) return OkStatus();
  const bool is_full = limit_ != 0 && top_counts_.size() == limit_;
  // Most values are less frequent than every entry of top_counts_. Skip them without making a copy.
  if (is_full && count < top_counts_.front().second) return OkStatus();
  ValueCount value_count(AggregationValue(value), count);
  if (is_full) {
    if (!IsMoreFrequent(value_count, top_counts_.front())) return OkStatus();
    std::pop_heap(top_counts_.begin(), top_counts_.end(), IsMoreFrequent);
    bytes_ -= BytesOf(top_counts_.back());
    top_counts_.pop_back();
  }
  bytes_ += BytesOf(value_count);
  if (bytes_ > bytes_max_) {
    return MakeError(Reason::kResponseTooLarge,
                     fmt::format("the field has too many distinct values: their counts exceed {} "
                                 "bytes; use a filter to count fewer points",
                                 bytes_max_));
  }
  top_counts_.push_back(std::move(value_count));
  if (limit_ != 0) std::push_heap(top_counts_.begin(), top_counts_.end(), IsMoreFrequent);
  return OkStatus();
}

Status FacetCounter::CountStrings(const Column& column, const Column::VersionSet& selected) {
  for (const auto& [text, versions] : column.strings()) {
    if (!ChargeWork(work::kLookup)) return CheckBudget();
    const auto uuid = merges_uuids_ ? CanonicalPayloadUuid(text) : std::nullopt;
    if (uuid.has_value() && column.uuid_variants().contains(*uuid)) continue;  // counted below
    VECTRON_RETURN_IF_ERROR(Add(text, versions.and_cardinality(selected)));
  }
  if (!merges_uuids_) return OkStatus();
  // Count all spellings of a UUID as one value. uuid_variants() maps the canonical spelling to the
  // versions that use another spelling.
  for (auto [uuid, versions] : column.uuid_variants()) {
    if (!ChargeWork(work::kLookup)) return CheckBudget();
    const auto canonical = column.strings().find(uuid);
    if (canonical != column.strings().end()) versions |= canonical->second;
    VECTRON_RETURN_IF_ERROR(Add(uuid, versions.and_cardinality(selected)));
  }
  return OkStatus();
}

template <typename Integer>
Status FacetCounter::CountIntegers(const OrderedValues<Integer>& values,
                                   const Column::VersionSet& selected) {
  Integer value = 0;
  uint64_t count = 0;
  Status status;
  values.Ascend(std::numeric_limits<Integer>::min(), [&](Integer next, uint32_t version) {
    if (next != value) status = Add(value, std::exchange(count, 0));
    value = next;
    if (selected.contains(version)) ++count;
    return status.ok() && ChargeWork(work::kLookup);
  });
  VECTRON_RETURN_IF_ERROR(status);
  VECTRON_RETURN_IF_ERROR(CheckBudget());
  return Add(value, count);
}

Status FacetCounter::Count(const Column& column, const Column::VersionSet& selected) {
  VECTRON_RETURN_IF_ERROR(CountStrings(column, selected));
  VECTRON_RETURN_IF_ERROR(CountIntegers(column.integers(), selected));
  VECTRON_RETURN_IF_ERROR(CountIntegers(column.large_integers(), selected));
  for (const bool value : {false, true}) {
    const Column::VersionSet& versions = column.boolean_versions(value);
    VECTRON_RETURN_IF_ERROR(Add(value, versions.and_cardinality(selected)));
  }
  return OkStatus();
}

std::vector<FacetCounter::ValueCount> FacetCounter::TakeTopCounts() {
  std::sort(top_counts_.begin(), top_counts_.end(), IsMoreFrequent);
  return std::move(top_counts_);
}

}  // namespace vectron::shard
