#pragma once

#include <variant>

#include "model/data_ops.h"
#include "model/payload/number.h"

namespace vectron {

inline ExactNumber ToExactNumber(const OrderValue& value) {
  return std::visit([](auto number) { return static_cast<ExactNumber>(number); }, value);
}

// Returns whether `a` is numerically less than `b`, even if they hold different numeric types.
inline bool IsOrderedBefore(const OrderValue& a, const OrderValue& b) {
  return ToExactNumber(a) < ToExactNumber(b);
}

}  // namespace vectron
