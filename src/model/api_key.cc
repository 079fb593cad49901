#include "model/api_key.h"

#include <absl/strings/ascii.h>
#include <absl/strings/escaping.h>
#include <absl/strings/str_cat.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include <algorithm>

#include "base/check.h"
#include "model/collection.h"

namespace vectron {
namespace {

// Returns whether `name` has 1 to `bytes_max` characters, each a letter, a digit or one of
// `punctuation`. Callers pass only punctuation that needs no escaping in JSON.
bool IsPlainName(std::string_view name, size_t bytes_max, std::string_view punctuation) {
  return !name.empty() && name.size() <= bytes_max &&
         std::all_of(name.begin(), name.end(), [punctuation](char c) {
           return absl::ascii_isalnum(static_cast<unsigned char>(c)) || punctuation.contains(c);
         });
}

Status ValidatePermissions(const Permissions& permissions) {
  if (permissions.collections.size() > kApiKeyCollectionsMax) {
    return InvalidArgument(
        absl::StrCat("an API key can name at most ", kApiKeyCollectionsMax, " collections"));
  }
  Access highest = permissions.global;
  for (const auto& [collection, access] : permissions.collections) {
    VECTRON_RETURN_IF_ERROR(ValidateCollectionName(collection));
    highest = std::max(highest, access);
  }
  if (highest == Access::kNone || highest > Access::kManage) {
    return InvalidArgument("an API key must grant read, write or manage access");
  }
  if (!permissions.tenant) return OkStatus();
  if (highest == Access::kManage) return InvalidArgument("a tenant key cannot have manage access");
  return ValidateTenant(*permissions.tenant);
}

}  // namespace

std::string_view AccessName(Access access) {
  switch (access) {
    case Access::kNone:
      break;
    case Access::kRead:
      return "read";
    case Access::kWrite:
      return "write";
    case Access::kManage:
      return "manage";
  }
  return "none";
}

std::optional<Access> AccessFromName(std::string_view name) {
  for (Access access : {Access::kNone, Access::kRead, Access::kWrite, Access::kManage}) {
    if (AccessName(access) == name) return access;
  }
  return std::nullopt;
}

std::string GenerateApiKeySecret() {
  std::string bytes(32, '\0');
  const int result =
      RAND_bytes(reinterpret_cast<unsigned char*>(bytes.data()), static_cast<int>(bytes.size()));
  VECTRON_CHECK(result == 1);
  return absl::StrCat(kApiKeySecretPrefix, absl::BytesToHexString(bytes));
}

std::string HashApiKeySecret(std::string_view secret) {
  std::string digest(kApiKeyHashBytes, '\0');
  SHA256(reinterpret_cast<const unsigned char*>(secret.data()), secret.size(),
         reinterpret_cast<unsigned char*>(digest.data()));
  return digest;
}

Status ValidateApiKey(const ApiKey& key) {
  if (!IsPlainName(key.name, kApiKeyNameBytesMax, "_-.") || key.name.front() == '.') {
    return InvalidArgument(
        absl::StrCat("the name of an API key must have 1 to ", kApiKeyNameBytesMax,
                     " letters, digits, '_', '-' or '.', and not begin with '.'"));
  }
  if (key.secret_hash.size() != kApiKeyHashBytes) {
    return InvalidArgument("the hash of an API key must be a SHA-256 digest");
  }
  if (key.expires_at_ms < 0) return InvalidArgument("the expiry of an API key cannot be negative");
  return ValidatePermissions(key.permissions);
}

}  // namespace vectron
