#include "backup/aws/credential_cache.h"

#include <algorithm>
#include <chrono>

#include "base/logging.h"

namespace vectron::backup::aws {
namespace {

constexpr std::chrono::milliseconds kRenewalPeriodMax = std::chrono::minutes(15);
constexpr std::chrono::seconds kRenewalRetryDelay{30};

Duration RenewalDelay(const std::optional<int64_t>& expires_at_ms, int64_t now_ms) {
  if (!expires_at_ms.has_value()) return kRenewalPeriodMax;
  if (*expires_at_ms <= now_ms) return kRenewalRetryDelay;
  return std::min(kRenewalPeriodMax, std::chrono::milliseconds(*expires_at_ms - now_ms) / 2);
}

}  // namespace

StatusOr<Credentials> CredentialCache::Get() {
  MutexLock lock(mutex_);
  if (credentials_.has_value() && clock_->Now() < renew_at_) return *credentials_;
  const StatusOr<ExpiringCredentials> fetched = fetch_();
  if (fetched.ok()) {
    credentials_ = fetched->credentials;
    renew_at_ = clock_->Now() + RenewalDelay(fetched->expires_at_ms, clock_->WallTimeMs());
    return fetched->credentials;
  }
  if (!credentials_.has_value()) return fetched.status();
  VECTRON_LOG_WARN("backup: {}; using the previous ones", std::string(fetched.status().message()));
  renew_at_ = clock_->Now() + kRenewalRetryDelay;
  return *credentials_;
}

void CredentialCache::Invalidate(const Credentials& rejected) {
  MutexLock lock(mutex_);
  if (credentials_ == rejected) credentials_.reset();
}

}  // namespace vectron::backup::aws
