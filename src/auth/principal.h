#pragma once

#include <algorithm>
#include <optional>
#include <set>
#include <string>

#include "base/fair_share.h"
#include "model/api_key.h"
#include "model/payload/filter_ref.h"
#include "model/settings.h"

namespace vectron::auth {

// The identity and permissions of a request's sender. The default value has no permissions.
struct Principal {
  std::string name;  // For the audit log. Never a secret.
  Permissions permissions = {};
  ClientId client = {};  // Whose share of the node's resources the request uses.
  // An anonymous principal loses its permissions once the node starts to require credentials.
  bool is_anonymous = false;
  // Collections whose payload indexes may be changed without manage access.
  std::set<std::string> index_admin_collections = {};
  // A JWT's `tenant_limits` claim, which overrides the collection's limits on its tenant.
  model::TenantLimits tenant_limits = {};
  // A JWT's `value_exists` claim: the token is valid only while a point in `collection` matches
  // `filter`.
  struct RequiredPoint {
    std::string collection;
    FilterRef filter;
  };
  std::optional<RequiredPoint> required_point = std::nullopt;
  // The name of a JWT claim that the server does not understand, and that may name a tenant.
  std::optional<std::string> unknown_claim = std::nullopt;

  Access HighestAccess() const {
    Access highest = permissions.global;
    for (const auto& [collection, access] : permissions.collections)
      highest = std::max(highest, access);
    return highest;
  }
};

}  // namespace vectron::auth
