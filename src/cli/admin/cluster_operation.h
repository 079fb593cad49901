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

// Waits for an operation that the server has already accepted to finish, and shows its progress.
Status WaitUntilDone(const AdminOptions& options, const ClusterOperation& operation,
                     Client* client);

// Submits the operation and, if `wait` is set, blocks until it finishes. If stderr is a terminal,
// shows the progress there. If it is not, prints only the reasons why the operation is blocked. If
// the user interrupts the wait, prints that the operation continues in the background.
Status RunOperation(const AdminOptions& options, const ClusterOperation& operation, bool wait);

}  // namespace vectron::cli
