#include "shard/state_holder.h"

#include <chrono>
#include <cstdint>
#include <utility>

#include "base/clock.h"
#include "shard/shard_state.h"

namespace vectron::shard {
namespace {

constexpr std::chrono::milliseconds kEpochPollPeriod{1};

}  // namespace

std::shared_ptr<ShardState> StateHolder::Shared() const {
  MutexLock lock(state_mutex_);
  return state_;
}

void StateHolder::Set(std::shared_ptr<ShardState> state) {
  MutexLock lock(state_mutex_);
  current_.store(state.get(), std::memory_order_release);
  state_ = std::move(state);
}

std::shared_ptr<ShardState> StateHolder::Swap(std::shared_ptr<ShardState> next) {
  std::shared_ptr<ShardState> old = Shared();
  Set(std::move(next));
  // After two epochs, no reader can still be using the old state.
  const uint64_t epoch = epochs_.Epoch();
  while (epochs_.TryAdvance() < epoch + 2) SleepUntil(SystemClock().Now() + kEpochPollPeriod);
  old->store->database().CancelManualCompactions();
  return old;
}

}  // namespace vectron::shard
