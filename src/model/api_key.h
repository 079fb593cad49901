#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "base/error.h"
#include "model/tenant.h"

namespace vectron {

// The access level of a credential. Each level includes the ones before it. The values are
// persisted.
enum class Access : uint8_t {
  kNone = 0,
  kRead = 1,   // Search, get, scroll and count points, and describe collections.
  kWrite = 2,  // Change points and stored sets of point ids.
  // Create, change and drop collections. In Permissions::global, also administer the cluster.
  kManage = 3,
};

// Returns "none", "read", "write" or "manage".
std::string_view AccessName(Access access);
std::optional<Access> AccessFromName(std::string_view name);

struct Permissions {
  Access global = Access::kNone;  // Applies to every collection.
  // Keyed by collection name, never by alias. The access level for a collection is the higher of
  // its entry here and `global`.
  std::map<std::string, Access> collections = {};
  // Confines the credential to this tenant of multi-tenant collections. Incompatible with kManage.
  std::optional<std::string> tenant = std::nullopt;

  // `collection` must be the collection's real name, not an alias.
  Access AccessTo(const std::string& collection) const {
    const auto found = collections.find(collection);
    return found == collections.end() ? global : std::max(global, found->second);
  }

  bool operator==(const Permissions&) const = default;
};

// A named API key, as stored in the cluster's metadata. The secret itself is never stored.
struct ApiKey {
  std::string name;
  std::string secret_hash;    // HashApiKeySecret of the secret.
  int64_t created_at_ms = 0;  // Wall-clock time.
  int64_t expires_at_ms = 0;  // Wall-clock time, or 0 if the key does not expire.
  Permissions permissions = {};
  uint32_t requests_per_minute_max = 0;  // Enforced by each gateway separately. 0 means no limit.

  bool operator==(const ApiKey&) const = default;
};

inline constexpr char kApiKeySecretPrefix[] = "vk_";
inline constexpr size_t kApiKeysMax = 4096;  // Per cluster.
inline constexpr size_t kApiKeyNameBytesMax = 64;
inline constexpr size_t kApiKeyCollectionsMax = 64;
inline constexpr size_t kApiKeyHashBytes = 32;

// Returns "vk_" and 256 bits from OpenSSL's secure generator, in hexadecimal.
std::string GenerateApiKeySecret();

// Returns the binary SHA-256 digest of `secret`. A generated secret cannot be guessed, so it needs
// neither a salt nor a slow hash.
std::string HashApiKeySecret(std::string_view secret);

// Returns INVALID_ARGUMENT unless the name consists of letters, digits, '_', '-' and '.', the key
// grants at least read access, and all fields are within their limits. Does not check whether the
// key has expired, so the result does not depend on the current time.
Status ValidateApiKey(const ApiKey& key);

}  // namespace vectron
