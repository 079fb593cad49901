#include "index/common/live_numbers.h"

#include <utility>

namespace vectron::index {

LiveNumbers::LiveNumbers(NumberSet live, Number end) : base_end_(end), end_(end) {
  live.Optimize();
  base_ = std::make_shared<const NumberSet>(std::move(live));
}

LiveNumbers LiveNumbers::After(Number next_end, const NumberSet& dead) const {
  constexpr uint64_t kListedDeadMax = 1'024;
  LiveNumbers next = *this;
  next.end_ = next_end;
  next.dead_ |= dead;
  return next.dead_.size() <= kListedDeadMax ? next : LiveNumbers(next.All(), next_end);
}

NumberSet LiveNumbers::All() const {
  NumberSet all = *base_;
  all |= NumberSet::Between(base_end_, end_);
  all -= dead_;
  return all;
}

NumberSet LiveNumbers::LiveOf(const NumberSet& numbers) const {
  NumberSet live = numbers & *base_;
  if (base_end_ < end_) live |= numbers & NumberSet::Between(base_end_, end_);
  live -= dead_;
  return live;
}

NumberSet LiveNumbers::DeadOf(NumberSet numbers) const {
  numbers &= NumberSet::Between(0, end_);
  numbers -= LiveOf(numbers);
  return numbers;
}

NumberSet LiveNumbers::Without(const LiveNumbers& other) const {
  if (base_ != other.base_) {
    NumberSet all = All();
    all -= other.All();
    return all;
  }
  NumberSet candidates = NumberSet::Between(other.end_, end_);
  candidates |= other.dead_;
  return LiveOf(candidates);
}

}  // namespace vectron::index
