#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "base/error.h"
#include "model/payload/path.h"

namespace vectron {

// uint64_t is used only for integers above INT64_MAX, and double only for numbers that are neither.
using AggregationValue = std::variant<std::string, int64_t, bool, uint64_t, double>;

inline constexpr size_t kHistogramBucketsMax = 10'000;

// A period of the calendar in UTC. A week starts on Monday.
enum class CalendarUnit : uint8_t { kNone, kMinute, kHour, kDay, kWeek, kMonth, kYear };

// Summarizes the numbers or the datetimes in a payload field. Each element of an array counts, and
// values of other types are ignored. A datetime is an integer: microseconds since 1970.
struct StatisticsAggregation {
  PayloadPath path;
  bool is_datetime = false;
  // Either of these asks for a histogram with buckets of this width. 0 and kNone ask for none.
  double interval = 0;
  CalendarUnit unit = CalendarUnit::kNone;
  // If set, the points with each string, number or boolean in this field are also summarized.
  std::optional<PayloadPath> group_by = {};
};

// The summary of some numbers. It does not depend on the order in which they were added or merged,
// so all replicas and all numbers of shards give the same answer.
struct Statistics {
  // Adds `times` copies of a number, where `times` is below 2^53. Fails with LIMIT_EXCEEDED if the
  // histogram gets too many buckets.
  Status Add(const StatisticsAggregation& spec, const AggregationValue& number, uint64_t times);
  Status Merge(const Statistics& other);

  // Returns the double that is nearest to the exact sum. It is not finite after an overflow.
  double Sum() const;
  // Returns the exact sum if it is an integer of at most 100 bits.
  std::optional<__int128_t> IntegerSum() const;
  long double Mean() const;  // Requires a `count` above 0.
  size_t MemoryBytes() const;

  uint64_t count = 0;
  AggregationValue min = int64_t{0};  // These two are meaningless if `count` is 0.
  AggregationValue max = int64_t{0};
  // The exact sum is the sum of these doubles. Their magnitudes ascend, and their bits do not
  // overlap (Shewchuk, "Adaptive precision floating-point arithmetic", 1997).
  std::vector<double> sum_parts = {};
  // The key and the count of each bucket that is not empty, in ascending order. The key is the
  // start of a calendar period, or the start of the bucket divided by the interval.
  std::vector<std::pair<int64_t, uint64_t>> buckets = {};
};

struct StatisticsGroup {
  size_t MemoryBytes() const;

  AggregationValue value;
  uint64_t point_count = 0;
  Statistics statistics = {};
};

// Returns the error for groups that take more than `bytes_max`.
Status TooManyGroupsError(size_t bytes_max);

}  // namespace vectron
