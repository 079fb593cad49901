#include "base/cache_budget.h"

#include <algorithm>
#include <utility>

#include "base/test_config.h"

namespace vectron {
namespace {

// A cache is idle if no request has used it for this long.
constexpr uint64_t kIdleTicks = std::chrono::minutes(1) / CacheBudget::kTickPeriod;
// With the test configuration, caches are empty for the last ticks of each such cycle.
constexpr uint64_t kTestCycleTicks = 40;
constexpr uint64_t kTestFullTicks = 30;

uint64_t ExcessOver(uint64_t value, uint64_t level) { return value - std::min(value, level); }

// Most calls change nothing, and then leave the cache line shared among the CPUs.
void StoreIfChanged(std::atomic<uint64_t>& variable, uint64_t value) {
  if (variable.load(std::memory_order_relaxed) != value) {
    variable.store(value, std::memory_order_relaxed);
  }
}

}  // namespace

CacheBudget::CacheBudget(uint64_t margin_bytes) : margin_bytes_(margin_bytes), tick_(kIdleTicks) {}

void CacheBudget::Resize(absl::FunctionRef<uint64_t()> capacity_bytes) {
  MutexLock lock(mutex_);
  if (evicted_bytes_ > 0) {
    for (Cache* const cache : caches_) cache->Release(0);
  }
  const bool is_emptied =
      ActiveTestConfig() != nullptr && tick_ % kTestCycleTicks >= kTestFullTicks;
  capacity_bytes_ = is_emptied ? 0 : capacity_bytes();
  const uint64_t excess_bytes = ExcessOver(cached_bytes_, capacity_bytes_);
  if (excess_bytes > (capacity_bytes_ > 0 ? margin_bytes_ : 0)) Evict(excess_bytes, UINT64_MAX);
}

uint64_t CacheBudget::Tick() {
  MutexLock lock(mutex_);
  ++tick_;
  if (IsRecent(wanted_tick_) && cached_bytes_ >= capacity_bytes_)
    Evict(margin_bytes_, tick_ - kIdleTicks + 1);
  return tick_;
}

void CacheBudget::Evict(uint64_t bytes, uint64_t end_tick) {
  std::vector<std::pair<uint64_t, size_t>> by_use;
  for (size_t i = 0; i < caches_.size(); ++i) {
    const uint64_t tick = caches_[i]->last_use_tick_.load(std::memory_order_relaxed);
    if (tick < end_tick) by_use.emplace_back(tick, i);
  }
  std::sort(by_use.begin(), by_use.end());
  for (size_t i = 0; i < by_use.size() && bytes > 0; ++i) {
    bytes = ExcessOver(bytes, caches_[by_use[i].second]->Release(bytes));
  }
}

void CacheBudget::Register(Cache* cache) {
  RecordUse(*cache, /*wants_room=*/false);
  MutexLock lock(mutex_);
  caches_.push_back(cache);
}

void CacheBudget::Unregister(Cache* cache) {
  MutexLock lock(mutex_);
  std::erase(caches_, cache);
}

bool CacheBudget::IsRecent(uint64_t tick) const { return tick + kIdleTicks > tick_; }

bool CacheBudget::HasRoom(const Cache& cache) const {
  return cached_bytes_ < capacity_bytes_ &&
         (IsRecent(cache.last_use_tick_) || !IsRecent(wanted_tick_));
}

void CacheBudget::RecordUse(const Cache& cache, bool wants_room) {
  const uint64_t tick = tick_.load(std::memory_order_relaxed);
  StoreIfChanged(cache.last_use_tick_, tick);
  if (wants_room) StoreIfChanged(wanted_tick_, tick);
}

}  // namespace vectron
