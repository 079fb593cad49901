#include "model/statistics.h"

#include <absl/time/civil_time.h>
#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "base/budget.h"
#include "model/payload/number.h"

namespace vectron {
namespace {

ExactNumber ToExact(const AggregationValue& value) {
  if (const auto* integer = std::get_if<int64_t>(&value)) return *integer;
  if (const auto* large = std::get_if<uint64_t>(&value)) return *large;
  const auto* const fraction = std::get_if<double>(&value);
  return fraction != nullptr ? *fraction : 0;
}

void AddExactly(double addend, std::vector<double>* parts) {
  if (addend == 0) return;
  size_t kept_count = 0;
  for (const double part : *parts) {
    // Knuth's two-sum: `error` is exactly what the addition has rounded away.
    const double sum = addend + part;
    const double part_in_sum = sum - addend;
    const double error = (addend - (sum - part_in_sum)) + (part - part_in_sum);
    if (error != 0) (*parts)[kept_count++] = error;
    addend = sum;
  }
  parts->resize(std::isfinite(addend) ? kept_count : 0);
  if (addend != 0) parts->push_back(addend);
}

int64_t StartOfPeriod(int64_t time_us, CalendarUnit unit) {
  constexpr int64_t kUsPerSecond = 1'000'000;
  const absl::CivilSecond epoch(1970);
  const absl::CivilSecond time = epoch + (time_us / kUsPerSecond - (time_us % kUsPerSecond < 0));
  absl::CivilSecond start = absl::CivilYear(time);
  if (unit == CalendarUnit::kMinute) start = absl::CivilMinute(time);
  if (unit == CalendarUnit::kHour) start = absl::CivilHour(time);
  if (unit == CalendarUnit::kDay) start = absl::CivilDay(time);
  if (unit == CalendarUnit::kWeek)
    start = absl::PrevWeekday(absl::CivilDay(time) + 1, absl::Weekday::monday);
  if (unit == CalendarUnit::kMonth) start = absl::CivilMonth(time);
  return (start - epoch) * kUsPerSecond;
}

ExactNumber BucketOf(ExactNumber number, double interval) {
  if (IsIntegral(interval)) {
    const ExactNumber rest = std::fmod(number, ExactNumber{interval});
    return std::round((number - rest) / interval) - (rest < 0 ? 1 : 0);
  }
  // Neither 0.3 nor 0.1 is a double, but 0.3 must start a bucket of the width 0.1.
  const ExactNumber quotient = number / interval;
  return std::floor(quotient + std::abs(quotient) * 0x1p-51);
}

Status TooManyBucketsError() {
  return MakeError(Reason::kLimitExceeded,
                   fmt::format("the histogram has more than {} buckets; use a wider interval, or a "
                               "filter",
                               kHistogramBucketsMax));
}

Status AddToBucket(int64_t key, uint64_t count,
                   std::vector<std::pair<int64_t, uint64_t>>* buckets) {
  auto bucket = std::lower_bound(buckets->begin(), buckets->end(), std::pair(key, uint64_t{0}));
  if (bucket == buckets->end() || bucket->first != key) {
    if (buckets->size() >= kHistogramBucketsMax) return TooManyBucketsError();
    VECTRON_RETURN_IF_ERROR(ChargeWorkOrFail(static_cast<uint64_t>(buckets->end() - bucket)));
    bucket = buckets->emplace(bucket, key, 0);
  }
  bucket->second += count;
  return OkStatus();
}

}  // namespace

Status Statistics::Add(const StatisticsAggregation& spec, const AggregationValue& number,
                       uint64_t times) {
  if (times == 0) return OkStatus();
  const ExactNumber exact = ToExact(number);
  if (count == 0 || exact < ToExact(min)) min = number;
  if (count == 0 || exact > ToExact(max)) max = number;
  count += times;
  // An integer can have more bits than a double, and so can a product.
  const auto high = static_cast<double>(exact);
  const auto factor = static_cast<double>(times);
  for (const double part : {high, static_cast<double>(exact - high)}) {
    const double product = part * factor;
    AddExactly(product, &sum_parts);
    if (times > 1) AddExactly(std::fma(part, factor, -product), &sum_parts);
  }
  if (spec.unit != CalendarUnit::kNone)
    return AddToBucket(StartOfPeriod(static_cast<int64_t>(exact), spec.unit), times, &buckets);
  if (spec.interval == 0) return OkStatus();
  const ExactNumber key = BucketOf(exact, spec.interval);
  if (std::abs(key) < 0x1p53) return AddToBucket(static_cast<int64_t>(key), times, &buckets);
  return InvalidArgument(
      fmt::format("the interval {} is too narrow for the value {}", spec.interval, high));
}

Status Statistics::Merge(const Statistics& other) {
  if (other.count == 0) return OkStatus();
  if (count == 0 || ToExact(other.min) < ToExact(min)) min = other.min;
  if (count == 0 || ToExact(other.max) > ToExact(max)) max = other.max;
  count += other.count;
  for (const double part : other.sum_parts) AddExactly(part, &sum_parts);
  for (const auto& [key, bucket_count] : other.buckets)
    VECTRON_RETURN_IF_ERROR(AddToBucket(key, bucket_count, &buckets));
  return OkStatus();
}

double Statistics::Sum() const {
  double sum = 0;
  for (size_t i = sum_parts.size(); i-- > 0;) {
    const double rounded = sum + sum_parts[i];
    const double error = sum_parts[i] - (rounded - sum);
    sum = rounded;
    if (error == 0) continue;
    // The smaller parts matter only if the error is exactly half of the gap to the next double.
    const double next = sum + 2 * error;
    const bool is_tie = next - sum == 2 * error;
    return is_tie && i > 0 && (sum_parts[i - 1] < 0) == (error < 0) ? next : sum;
  }
  return sum;
}

std::optional<__int128_t> Statistics::IntegerSum() const {
  __int128_t sum = 0;
  for (const double part : sum_parts) {
    if (std::trunc(part) != part || std::abs(part) >= 0x1p100) return std::nullopt;
    sum += static_cast<__int128_t>(part);
  }
  return sum;
}

long double Statistics::Mean() const {
  const std::optional<__int128_t> integer = IntegerSum();
  return (integer.has_value() ? static_cast<long double>(*integer) : Sum()) / count;
}

size_t Statistics::MemoryBytes() const {
  return sum_parts.size() * sizeof(double) + buckets.size() * sizeof(buckets[0]);
}

size_t StatisticsGroup::MemoryBytes() const {
  const auto* const text = std::get_if<std::string>(&value);
  return sizeof(*this) + (text != nullptr ? text->size() : 0) + statistics.MemoryBytes();
}

Status TooManyGroupsError(size_t bytes_max) {
  return MakeError(Reason::kResponseTooLarge,
                   fmt::format("the groups take more than {} bytes; use a filter, or a field with "
                               "fewer distinct values",
                               bytes_max));
}

}  // namespace vectron
