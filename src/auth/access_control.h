#pragma once

#include <atomic>
#include <memory>
#include <string>
#include <string_view>

#include "auth/audit_log.h"
#include "auth/principal.h"
#include "auth/rate_limiter.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/metrics.h"
#include "base/mutex.h"
#include "gateway/gateway.h"

namespace vectron::telemetry {
class RequestObserver;
}

namespace vectron::auth {

class Session;

struct AccessControlOptions {
  // Not owned. Must outlive the AccessControl.
  gateway::Gateway* gateway = nullptr;  // Null if the node is still starting. See Open.
  const Clock* clock = nullptr;
  MetricsRegistry* metrics = nullptr;              // May be null.
  AuditLog* audit = nullptr;                       // May be null.
  telemetry::RequestObserver* observer = nullptr;  // May be null.
  // The API keys from the node's configuration. Clients may also use named API keys, which are
  // stored in the cluster metadata. If both keys below are empty, a request without a named key is
  // anonymous and has full access (Access::kManage) until RequireCredentials is called.
  std::string api_key = {};
  std::string read_only_api_key = {};
  std::string jwt_audience = {};  // See VerifyJwt.
};

// The request data that is available before the body is read.
struct RequestAuthInfo {
  std::string_view api_key;        // The `api-key` header. Overrides `authorization`.
  std::string_view authorization;  // The `Authorization` header.
  std::string_view operation;      // For the audit log: the route or the gRPC method.
  std::string_view peer;           // The client's address, as IP:PORT or [V6]:PORT.
  // False if the node handles the request without the gateway, and so can serve it while starting.
  // The request must then not call its session's Gateway methods.
  bool needs_gateway = true;
  std::string_view request_id = {};   // See ChooseRequestId.
  std::string_view traceparent = {};  // The header of W3C Trace Context.
};

// Whether `status` is UNAUTHENTICATED, PERMISSION_DENIED or RATE_LIMITED.
bool IsDenial(const Status& status);

// Authenticates client requests. The REST and gRPC handlers can reach the gateway only through the
// Session that Authenticate returns, so they cannot skip authorization (docs/adr/0062).
// Thread-safe. Must outlive all gateway calls that its sessions have started.
class AccessControl {
 public:
  explicit AccessControl(AccessControlOptions options);

  // Identifies the sender of one request and counts it toward their rate limit. Does not block.
  // Errors: UNAUTHENTICATED, RATE_LIMITED or StartingError. For a named API key, also any error
  // from Gateway::ClusterMapForAuth, which provides the cluster metadata that stores these keys.
  StatusOr<std::shared_ptr<Session>> Authenticate(const RequestAuthInfo& auth_info);

  // The ports open before the gateway exists. Until Open supplies it, Authenticate fails with
  // StartingError if the request or its credential needs the gateway.
  void Open(gateway::Gateway* gateway) { gateway_ = gateway; }
  // Returns STARTING, with the text of the latest SetStartupProgress.
  Status StartingError() const;
  void SetStartupProgress(std::string progress);

  bool requires_credentials() const { return requires_credentials_.load(); }
  // Permanently ends anonymous access, also for sessions that exist already.
  void RequireCredentials() { requires_credentials_ = true; }

 private:
  friend class Session;

  // Sets `principal->name` as soon as it is known, even if the request is then rejected.
  Status Identify(std::string_view credential, Principal* principal);
  Status IdentifyNamedKey(const std::string& hash, Principal* principal);
  // Records a denial in the metrics and the audit log.
  void RecordDenial(const AuditLog::Event& event, const Status& status);

  const AccessControlOptions options_;
  const std::string api_key_hash_;  // Empty if the key is not configured.
  const std::string read_only_hash_;
  std::atomic<bool> requires_credentials_;
  std::atomic<gateway::Gateway*> gateway_;  // Never changes once it is set.
  prometheus::Family<prometheus::Counter>* denial_counters_ = nullptr;
  RateLimiter key_rate_limiter_;
  RateLimiter collection_rate_limiter_;
  mutable Mutex mutex_;
  std::string startup_progress_ ABSL_GUARDED_BY(mutex_) = "opening the data directory";
};

}  // namespace vectron::auth
