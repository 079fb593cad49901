#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/error.h"
#include "cli/admin/cluster_client.h"

// The subcommands of `vectron admin keys`. Each prints its result to stdout.

namespace vectron::cli {

struct ApiKeyOptions {
  std::string name;
  std::string global = "none";  // Access to all collections: "none", "read", "write" or "manage".
  // For each access level, the names of the collections to which the key gets that access.
  std::vector<std::string> read;
  std::vector<std::string> write;
  std::vector<std::string> manage;
  std::string tenant;  // If not empty, the key is bound to this tenant.
  uint32_t expires_in_seconds = 0;
  uint32_t requests_per_minute_max = 0;
};

// Without --json, stdout receives only the secret, so that a script can capture it.
Status CreateKey(const AdminOptions& options, const ApiKeyOptions& key);
Status ListKeys(const AdminOptions& options);
Status RevokeKey(const AdminOptions& options, const std::string& name);

}  // namespace vectron::cli
