#pragma once

#include <string>

#include "base/error.h"
#include "cli/admin/cluster_client.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::cli {

// A cluster change requested by an operator, with the texts shown for it: `description` is an
// imperative phrase ("drain node 3"), and `success_message` is printed on completion.
struct ClusterOperation {
  v1::ChangeClusterRequest request;
  std::string description;
  std::string success_message;
};

// Waits for an accepted long-running operation to finish, showing its progress.
Status WaitUntilDone(const AdminOptions& options, const ClusterOperation& operation,
                     Client* client);

// Submits the operation and, if `wait` is set, blocks until it finishes. Shows progress on stderr
// if that is a terminal; otherwise prints only what the operation is blocked on. If interrupted,
// prints that the operation continues in the background.
Status RunOperation(const AdminOptions& options, const ClusterOperation& operation, bool wait);

}  // namespace vectron::cli
