#include "worker/recall_tuner.h"

#include <algorithm>

namespace vectron::worker {
namespace {

// The parameters of a one-sided CUSUM test (Page, 1954). Samples that average more than the
// tolerance below their target add up to the limit: after about 20 samples if they are 0.1 below
// it, and after 100 if they are 0.03 below it.
constexpr double kRecallTolerance = 0.01;
constexpr double kShortfallMax = 2;

}  // namespace

RecallTuner::Key RecallTuner::KeyOf(const Scope& scope, index::Effort requested) {
  return {scope.shard.value(), std::string(scope.field), std::string(scope.tenant),
          requested.ef != 0};
}

index::Effort RecallTuner::Correct(const Scope& scope, index::Effort requested) const {
  if (requested.recall == 0 || raised_count_.load(std::memory_order_relaxed) == 0) return requested;
  const Key key = KeyOf(scope, requested);
  MutexLock lock(mutex_);
  const auto found = states_.find(key);
  const int level = found != states_.end() ? found->second.level : 0;
  return level > 0 ? requested.WithFewerMisses(1 << level) : requested;
}

void RecallTuner::Record(const Scope& scope, index::Effort requested, double recall,
                         TimePoint now) {
  if (requested.recall == 0) return;
  const double shortfall = requested.recall - kRecallTolerance - recall;
  const Key key = KeyOf(scope, requested);
  MutexLock lock(mutex_);
  if (shortfall <= 0 && !states_.contains(key)) return;
  State& state = states_.try_emplace(key, State{.expires_at = now + kLevelLifetime}).first->second;
  state.shortfall = std::max(0.0, state.shortfall + shortfall);
  if (state.shortfall < kShortfallMax) return;
  if (state.level == 0) ++raised_count_;
  state = {.level = std::min(state.level + 1, kLevelMax), .expires_at = now + kLevelLifetime};
}

void RecallTuner::Expire(TimePoint now) {
  MutexLock lock(mutex_);
  absl::erase_if(states_, [&](auto& entry) {
    State& state = entry.second;
    if (now < state.expires_at) return false;
    if (state.level == 1) --raised_count_;
    state.expires_at = now + kLevelLifetime;
    return --state.level <= 0;
  });
}

}  // namespace vectron::worker
