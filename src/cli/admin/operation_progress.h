#pragma once

#include <cstddef>
#include <string>

#include "base/error.h"
#include "vectron/v1/vectron.pb.h"

namespace vectron::cli {

// The progress of a long-running cluster operation.
struct OperationProgress {
  size_t replicas_left = 0;    // replicas still to add, remove or move; 0 when done
  std::string blocked_reason;  // what the operation is blocked on, if anything
  std::string text = {};       // replaces the count of replicas in the progress line
};

// Whether the change continues in the background after the server responds.
bool IsLongRunning(const v1::ChangeClusterRequest& change);

// Computes the progress of a long-running change. `status` must have been fetched after the server
// accepted the change. Fails if the change can no longer complete, because another request
// superseded it or a node failed.
StatusOr<OperationProgress> GetOperationProgress(const v1::ChangeClusterRequest& change,
                                                 const v1::ClusterStatusResponse& status);

}  // namespace vectron::cli
