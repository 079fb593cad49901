#pragma once

#include <functional>
#include <optional>
#include <utility>

#include "backup/aws/credential_chain.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/mutex.h"

namespace vectron::backup::aws {

// Keeps credentials, and renews them before they expire. The time of expiry is only a hint, because
// this node's clock may be wrong: credentials are also renewed every 15 minutes and when the
// service rejects them, and are used until then if the renewal fails. Thread-safe.
class CredentialCache {
 public:
  using Fetch = std::function<StatusOr<ExpiringCredentials>()>;

  // `clock` must outlive the cache.
  CredentialCache(const Clock* clock, Fetch fetch) : clock_(clock), fetch_(std::move(fetch)) {}

  // Blocks while this thread or another fetches credentials.
  StatusOr<Credentials> Get();
  // Forgets `rejected`, unless they have already been replaced.
  void Invalidate(const Credentials& rejected);

 private:
  const Clock* const clock_;
  const Fetch fetch_;
  Mutex mutex_;
  std::optional<Credentials> credentials_ ABSL_GUARDED_BY(mutex_);
  TimePoint renew_at_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron::backup::aws
