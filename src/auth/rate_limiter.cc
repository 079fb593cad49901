#include "auth/rate_limiter.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>

#include "base/check.h"

namespace vectron::auth {

// Each token bucket is stored as the time at which it will be full again. A request moves that time
// forward by `cost`, the time needed to refill one token. An empty bucket refills in kWindow.
Status RateLimiter::Admit(const std::string& bucket, uint64_t per_minute,
                          std::string_view limit_name, TimePoint now) {
  VECTRON_CHECK(per_minute > 0);
  constexpr Duration kWindow = std::chrono::minutes(1);
  const Duration cost(static_cast<int64_t>(static_cast<uint64_t>(kWindow.count()) / per_minute));
  MutexLock lock(mutex_);
  if (now >= next_sweep_) {
    absl::erase_if(full_at_, [now](const auto& entry) { return entry.second <= now; });
    next_sweep_ = now + kWindow;
  }
  TimePoint& full_at = full_at_[bucket];
  const TimePoint next = std::max(full_at, now) + cost;
  if (next <= now + kWindow) {
    full_at = next;
    return OkStatus();
  }
  const int64_t wait_ms =
      std::chrono::ceil<std::chrono::milliseconds>(next - now - kWindow).count();
  return MakeError(
      Reason::kRateLimited,
      fmt::format("{} is {} requests per minute; retry in {} ms", limit_name, per_minute, wait_ms),
      {{"retry_after_ms", std::to_string(wait_ms)}});
}

}  // namespace vectron::auth
