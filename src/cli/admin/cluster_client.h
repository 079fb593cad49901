#pragma once

#include <chrono>
#include <string>
#include <vector>

#include "base/error.h"
#include "cli/client.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::cli {

// Options common to all admin commands.
struct AdminOptions {
  std::string server;  // HOST:PORT
  double timeout_seconds = 10;
  bool json = false;

  std::chrono::milliseconds timeout() const {
    return std::chrono::milliseconds(static_cast<int64_t>(timeout_seconds * 1000));
  }
};

struct CollectionWithStats {
  v1::Collection collection;
  v1::Stats stats;
};

// In the functions below, `options.timeout()` applies separately to connecting and to each request.
StatusOr<v1::ClusterStatusResponse> FetchStatus(const AdminOptions& options, Client* client);
StatusOr<std::vector<CollectionWithStats>> FetchCollections(const AdminOptions& options,
                                                            Client* client);
StatusOr<bool> FetchReadiness(const AdminOptions& options, Client* client);
Status SendClusterChange(const AdminOptions& options, const v1::ChangeClusterRequest& request,
                         Client* client, v1::ChangeClusterResponse* response);

// Returns `name` if `status` lists a collection with that name. Otherwise treats `name` as an alias
// and asks the server for the name of its collection. Errors: COLLECTION_NOT_FOUND.
StatusOr<std::string> ResolveAlias(const AdminOptions& options,
                                   const v1::ClusterStatusResponse& status, const std::string& name,
                                   Client* client);

}  // namespace vectron::cli
