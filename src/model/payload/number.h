#pragma once

#include <algorithm>
#include <cmath>
#include <limits>

namespace vectron {

// The type in which payload numbers are compared. It represents every int64_t, uint64_t and double
// exactly, so comparisons across these types never round.
using ExactNumber = long double;
static_assert(std::numeric_limits<ExactNumber>::digits >= 64);

// Whether `number` equals a 64-bit integer, as 2.0 does. Returns false for -2^63, because integer
// literals just below the int64_t range are also parsed as that double.
inline bool IsIntegral(double number) {
  return number > -0x1p63 && number < 0x1p64 && std::trunc(number) == number;
}

// Converts to T, clamping to its range. No value of type T lies strictly between `number` and the
// result, so the result is a valid starting point for an ascending or descending scan of sorted
// values.
template <typename T>
T SaturatingCast(ExactNumber number) {
  using Range = std::numeric_limits<T>;
  return static_cast<T>(std::clamp<ExactNumber>(number, Range::lowest(), Range::max()));
}

}  // namespace vectron
