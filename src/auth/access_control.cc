#include "auth/access_control.h"

#include <absl/strings/ascii.h>
#include <openssl/crypto.h>

#include <algorithm>
#include <utility>

#include "auth/jwt.h"
#include "auth/session.h"

namespace vectron::auth {
namespace {

constexpr Reason kDenialReasons[] = {Reason::kUnauthenticated, Reason::kPermissionDenied,
                                     Reason::kRateLimited};

std::string HashIfSet(const std::string& key) { return key.empty() ? "" : HashApiKeySecret(key); }

// Comparing digests in constant time reveals neither a key's prefix nor its length.
bool IsSameHash(const std::string& presented, const std::string& configured) {
  return presented.size() == configured.size() &&
         CRYPTO_memcmp(presented.data(), configured.data(), presented.size()) == 0;
}

std::string_view CredentialOf(const RequestAuthInfo& auth_info) {
  if (!auth_info.api_key.empty()) return auth_info.api_key;
  constexpr std::string_view kScheme = "bearer ";
  if (absl::AsciiStrToLower(std::string(auth_info.authorization.substr(0, kScheme.size()))) !=
      kScheme) {
    return {};
  }
  const size_t begin = auth_info.authorization.find_first_not_of(' ', kScheme.size());
  return begin == std::string_view::npos ? std::string_view()
                                         : auth_info.authorization.substr(begin);
}

Status InvalidApiKeyError() { return MakeError(Reason::kUnauthenticated, "invalid API key"); }

}  // namespace

bool IsDenial(const Status& status) {
  return !status.ok() &&
         std::count(std::begin(kDenialReasons), std::end(kDenialReasons), ReasonOf(status)) > 0;
}

AccessControl::AccessControl(AccessControlOptions options)
    : options_(std::move(options)),
      api_key_hash_(HashIfSet(options_.api_key)),
      read_only_hash_(HashIfSet(options_.read_only_api_key)),
      requires_credentials_(!api_key_hash_.empty() || !read_only_hash_.empty()),
      gateway_(options_.gateway) {
  if (options_.metrics == nullptr) return;
  denial_counters_ =
      &prometheus::BuildCounter()
           .Name("vectron_access_denials_total")
           .Help("Requests rejected by authentication, authorization or a rate limit")
           .Register(*options_.metrics);
  for (const Reason reason : kDenialReasons) {
    denial_counters_->Add({{"reason", std::string(ReasonName(reason))}});
  }
}

StatusOr<std::shared_ptr<Session>> AccessControl::Authenticate(const RequestAuthInfo& auth_info) {
  Principal principal;
  const Status status = Identify(CredentialOf(auth_info), &principal);
  // More credentials do not give a tenant a larger share of the node.
  if (const auto& tenant = principal.permissions.tenant)
    principal.client = ClientIdOf("tenant:" + *tenant);
  if (principal.client == ClientId()) {
    // Anonymous clients differ only in their IP addresses.
    const std::string_view ip = auth_info.peer.substr(0, auth_info.peer.rfind(':'));
    principal.client = principal.is_anonymous ? ClientIdOf("anonymous:" + std::string(ip))
                                              : ClientIdOf(principal.name);
  }
  if (IsDenial(status))
    RecordDenial({principal.name, auth_info.peer, auth_info.operation, "", auth_info.request_id},
                 status);
  VECTRON_RETURN_IF_ERROR(status);
  gateway::Gateway* const gateway = gateway_.load();
  if (gateway == nullptr && (auth_info.needs_gateway || principal.required_point.has_value())) {
    return StartingError();
  }
  return std::make_shared<Session>(this, gateway, std::move(principal), auth_info);
}

Status AccessControl::StartingError() const {
  MutexLock lock(mutex_);
  return MakeError(Reason::kStarting, "the server is starting: " + startup_progress_,
                   {{"retry_after_ms", "1000"}});
}

void AccessControl::SetStartupProgress(std::string progress) {
  MutexLock lock(mutex_);
  startup_progress_ = std::move(progress);
}

Status AccessControl::Identify(std::string_view credential, Principal* principal) {
  const auto grant = [principal](const char* name, Access access) {
    principal->name = name;
    principal->permissions.global = access;
    return OkStatus();
  };
  // A named API key is stored in the cluster metadata instead of the node's configuration. It is
  // verified even if the node allows anonymous access. Without this check, a request with a key
  // that is limited to one tenant would count as anonymous and get full access.
  const bool is_named_key = credential.starts_with(kApiKeySecretPrefix);
  if (!requires_credentials() && !is_named_key) {
    principal->is_anonymous = true;
    return grant("anonymous", Access::kManage);
  }
  if (credential.empty()) {
    return MakeError(Reason::kUnauthenticated,
                     "the request needs an API key in the api-key header, or an API key or JWT "
                     "in the header Authorization: Bearer");
  }
  const std::string hash = HashApiKeySecret(credential);
  if (IsSameHash(hash, api_key_hash_)) return grant("api-key", Access::kManage);
  if (IsSameHash(hash, read_only_hash_)) return grant("read-only-api-key", Access::kRead);
  if (is_named_key) return IdentifyNamedKey(hash, principal);
  const bool is_jwt = std::count(credential.begin(), credential.end(), '.') == 2;
  if (!is_jwt || options_.api_key.empty()) return InvalidApiKeyError();
  VECTRON_ASSIGN_OR_RETURN(
      *principal,
      VerifyJwt(credential, options_.api_key, options_.jwt_audience, options_.clock->WallTimeMs()));
  return OkStatus();
}

// The lookup's timing depends only on the hash, so it does not leak the secret.
Status AccessControl::IdentifyNamedKey(const std::string& hash, Principal* principal) {
  const gateway::Gateway* const gateway = gateway_.load();
  if (gateway == nullptr) return StartingError();
  VECTRON_ASSIGN_OR_RETURN(const cluster::ClusterMapPtr map, gateway->ClusterMapForAuth());
  const auto found = map->api_keys.find(hash);
  if (found == map->api_keys.end()) return InvalidApiKeyError();
  const ApiKey& key = found->second;
  principal->name = "key:" + key.name;
  if (key.expires_at_ms != 0 && options_.clock->WallTimeMs() >= key.expires_at_ms) {
    return MakeError(Reason::kUnauthenticated, "the API key has expired");
  }
  if (key.requests_per_minute_max != 0) {
    VECTRON_RETURN_IF_ERROR(key_rate_limiter_.Admit(
        hash, key.requests_per_minute_max, "the API key's rate limit", options_.clock->Now()));
  }
  principal->permissions = key.permissions;
  return OkStatus();
}

void AccessControl::RecordDenial(const AuditLog::Event& event, const Status& status) {
  const Reason reason = ReasonOf(status);
  if (denial_counters_ != nullptr)
    denial_counters_->Add({{"reason", std::string(ReasonName(reason))}}).Increment();
  if (options_.audit != nullptr) options_.audit->RecordDenial(event, status);
}

}  // namespace vectron::auth
