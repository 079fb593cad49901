#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/clock.h"
#include "base/error.h"
#include "base/mutex.h"
#include "base/string_map.h"

namespace vectron::auth {

// Token buckets that each hold one minute's worth of requests. A bucket is stored as the time at
// which it will be full again (the generic cell rate algorithm, ITU-T I.371, annex A). A bucket
// that is already full is not stored at all. Thread-safe.
class RateLimiter {
 public:
  // Takes one token from `bucket`, or returns RATE_LIMITED with the detail "retry_after_ms".
  // Requires `per_minute` > 0. `limit_name` names the limit in the error.
  Status Admit(const std::string& bucket, uint64_t per_minute, std::string_view limit_name,
               TimePoint now);

 private:
  Mutex mutex_;
  StringMap<TimePoint> full_at_ ABSL_GUARDED_BY(mutex_);
  TimePoint next_sweep_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::auth
