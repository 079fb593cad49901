#pragma once

#include <algorithm>
#include <optional>
#include <set>
#include <string>

#include "model/api_key.h"
#include "model/payload/filter_ref.h"

namespace vectron::auth {

// The identity and rights of a request's sender. The default value has no rights.
struct Principal {
  std::string name;  // For the audit log. Never a secret.
  Rights rights = {};
  bool is_anonymous = false;  // If set, the rights end once the node requires credentials.
  // Collections whose payload indexes may be changed without manage access.
  std::set<std::string> indexable_collections = {};
  // If set, the credential is valid only while a point in `collection` matches `filter`.
  struct RequiredPoint {
    std::string collection;
    FilterRef filter;
  };
  std::optional<RequiredPoint> required_point = std::nullopt;

  // `collection` must be the resolved name. Rights are never granted by alias.
  Access AccessTo(const std::string& collection) const {
    const auto found = rights.collections.find(collection);
    return found == rights.collections.end() ? rights.global
                                             : std::max(rights.global, found->second);
  }
  Access HighestAccess() const {
    Access highest = rights.global;
    for (const auto& [collection, access] : rights.collections) highest = std::max(highest, access);
    return highest;
  }
};

}  // namespace vectron::auth
