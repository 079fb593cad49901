#pragma once

#include <cstddef>
#include <memory>

#include "index/common/number_set.h"

namespace vectron::index {

// The numbers of the points that exist at one moment. All other numbers below end() are *dead*:
// their point has been deleted or written again. Immutable.
//
// Successive objects share one large set and list their differences from it, so that a write does
// not copy that set.
class LiveNumbers {
 public:
  explicit LiveNumbers(NumberSet live = {}, Number end = 1);

  // Returns the state after the numbers in [end(), `next_end`) were given out and `dead` have died.
  LiveNumbers After(Number next_end, const NumberSet& dead) const;

  Number end() const { return end_; }  // The next number to be given out.
  bool Contains(Number number) const {
    return (number < base_end_ ? base_->Contains(number) : number < end_) &&
           !dead_.Contains(number);
  }
  NumberSet All() const;
  // These return the live and the dead members of `numbers`. Those from end() on are neither.
  NumberSet LiveOf(const NumberSet& numbers) const;
  NumberSet DeadOf(NumberSet numbers) const;
  // Returns the numbers that are live here, but not in `other`.
  NumberSet Without(const LiveNumbers& other) const;

  size_t memory_bytes() const { return base_->memory_bytes() + dead_.memory_bytes(); }

 private:
  std::shared_ptr<const NumberSet> base_;  // The numbers that were live when end() was `base_end_`.
  Number base_end_;
  Number end_;
  NumberSet dead_;  // Those that have died since.
};

using LiveNumbersPtr = std::shared_ptr<const LiveNumbers>;

}  // namespace vectron::index
