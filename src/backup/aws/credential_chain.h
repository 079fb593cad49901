#pragma once

#include <map>
#include <optional>
#include <string>

#include "backup/aws/settings.h"
#include "backup/aws/signing_client.h"
#include "base/error.h"
#include "base/runtime.h"
#include "net/http/http_client.h"

namespace vectron::backup::aws {

struct ExpiringCredentials {
  Credentials credentials;
  std::optional<int64_t> expires_at_ms = {};  // Unix time, if the source has told it.
};

// AWS's standard chain of credential sources. The first one that is configured is used:
//
// 1. Keys in the environment.
// 2. A web identity token, which STS exchanges for a role's credentials.
// 3. The profile in the shared files: keys, a role to assume, or a process.
// 4. A container's role, on ECS or through EKS Pod Identity.
// 5. An EC2 instance's role, through IMDSv2.
//
// If that source fails, the next is not tried, because it would silently be another identity. Every
// Fetch reads the files again, because tokens are rotated. Thread-safe.
class CredentialChain {
 public:
  // `runtime` must outlive the chain. `region` and `ca_file` are those for STS.
  CredentialChain(Runtime* runtime, std::string region, const std::string& ca_file);

  // Blocks. Returns UNAVAILABLE with the name of the source that failed.
  StatusOr<ExpiringCredentials> Fetch();

 private:
  using Profiles = std::map<std::string, Profile>;

  StatusOr<ExpiringCredentials> FromFirstSource();
  // `depth` is the number of profiles that have led to this one.
  StatusOr<ExpiringCredentials> FromProfile(const Profiles& profiles, const std::string& name,
                                            int depth);
  // Returns the credentials with which the role of the profile `name` is assumed.
  StatusOr<ExpiringCredentials> FromRoleSource(const Profiles& profiles, const std::string& name,
                                               int depth);
  // `role` has the properties of a profile. Without `source`, uses its web identity.
  StatusOr<ExpiringCredentials> AssumeRole(const Profile& role, const Credentials* source);
  StatusOr<ExpiringCredentials> FromContainer();
  StatusOr<ExpiringCredentials> FromInstance();
  // Returns the body of a successful response from a container's or an instance's endpoint.
  StatusOr<std::string> CallMetadata(const net::HttpClient::Request& request);

  Runtime* const runtime_;
  const std::string region_;
  net::HttpClient metadata_;
  net::HttpClient unsigned_sts_;
  SigningClient signed_sts_;
};

}  // namespace vectron::backup::aws
