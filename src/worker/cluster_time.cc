#include "worker/cluster_time.h"

#include <algorithm>
#include <chrono>
#include <utility>

namespace vectron::worker {
namespace {

cluster::TimeRecord Shifted(cluster::TimeRecord record, int64_t ms) {
  record.set_trusted_ms(record.trusted_ms() + ms);
  return record;
}

}  // namespace

ClusterTime::ClusterTime(const Clock* clock, cluster::TimeRecord saved,
                         std::function<int64_t()> suspended_s)
    : clock_(*clock),
      suspended_s_(std::move(suspended_s)),
      record_(Shifted(std::move(saved), -UptimeMs())) {}

int64_t ClusterTime::UptimeMs() const {
  return clock_.Now().time_since_epoch() / std::chrono::milliseconds(1);
}

bool ClusterTime::CheckForSuspend() const {
  const int64_t suspended_s = suspended_s_();
  if (std::exchange(known_suspended_s_, suspended_s) == suspended_s) return false;
  bounds_.reset();
  record_.set_is_interrupted(true);
  return true;
}

void ClusterTime::Update(const cluster::HeartbeatResponse& response, TimePoint sent_at) {
  if (!response.time.has_value()) return;
  const int64_t uptime_ms = UptimeMs();
  const int64_t round_trip_ms = (clock_.Now() - sent_at) / std::chrono::milliseconds(1);
  MutexLock lock(mutex_);
  if (CheckForSuspend()) return;  // The response may be from before.
  bounds_ = {response.time->earliest_ms - uptime_ms,
             response.time->latest_ms + round_trip_ms - uptime_ms};
  if (response.time_record.has_value()) record_ = Shifted(*response.time_record, -uptime_ms);
}

cluster::TimeRecord ClusterTime::Record() const {
  MutexLock lock(mutex_);
  CheckForSuspend();
  return Shifted(record_, UptimeMs());
}

std::optional<int64_t> ClusterTime::CutoffSeconds(const model::Expiry& rule) const {
  MutexLock lock(mutex_);
  CheckForSuspend();
  if (!bounds_.has_value()) return std::nullopt;
  const int64_t now_ms = UptimeMs() + bounds_->earliest_ms;
  const int64_t ttl_ms = 1000 * static_cast<int64_t>(rule.ttl_seconds());
  // Writes have the trusted time, whereas a field has the time of the client's clock.
  return (rule.field().empty() ? cluster::TrustedTimeBefore(record_, now_ms, ttl_ms)
                               : now_ms - ttl_ms) /
         1000;
}

uint32_t ClusterTime::LatestSeconds() const {
  MutexLock lock(mutex_);
  CheckForSuspend();
  // An estimate rests on this node's clock alone.
  if (!bounds_.has_value() && record_.revision() == 0) return UINT32_MAX;
  int64_t latest_ms = UptimeMs();
  if (bounds_.has_value()) {
    latest_ms += bounds_->latest_ms;
  } else {
    latest_ms += record_.trusted_ms() + std::max<int64_t>(0, record_.lead_ms());
    if (record_.is_interrupted()) latest_ms += cluster::kDowntimeMax / std::chrono::milliseconds(1);
    latest_ms = std::max(latest_ms, clock_.WallTimeMs());
  }
  return static_cast<uint32_t>(std::clamp<int64_t>(latest_ms / 1000 + 1, 1, UINT32_MAX));
}

}  // namespace vectron::worker
