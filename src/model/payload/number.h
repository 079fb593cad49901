#pragma once

#include <algorithm>
#include <cmath>
#include <limits>

namespace vectron {

// The type in which payload numbers are compared. It represents every int64_t, uint64_t and double
// exactly, so comparisons across these types never round.
using ExactNumber = long double;
static_assert(std::numeric_limits<ExactNumber>::digits >= 64);

// Whether `number` is an integer (such as 2.0) that fits in int64_t or uint64_t. Returns false for
// -2^63, because that double may be the rounded value of an integer that is too small for int64_t.
inline bool IsIntegral(double number) {
  return number > -0x1p63 && number < 0x1p64 && std::trunc(number) == number;
}

// Converts `number` to T, clamping it to the range of T. No value of type T lies strictly between
// `number` and the result. So a scan of sorted T values that should start at `number` can start at
// the result instead, in either direction, without missing a value.
template <typename T>
T SaturatingCast(ExactNumber number) {
  using Range = std::numeric_limits<T>;
  return static_cast<T>(std::clamp<ExactNumber>(number, Range::lowest(), Range::max()));
}

}  // namespace vectron
