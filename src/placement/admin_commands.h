#pragma once

#include <optional>
#include <variant>

#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"
#include "placement/catalog.h"
#include "placement/cluster_view.h"
#include "placement/scheduler.h"

namespace vectron::placement {

// The actions that carry out an admin command.
struct AdminPlan {
  // The command to propose; unset if the cluster is already in the requested state.
  std::optional<decltype(Command::body)> command;
  // Exempts the shard from rebalancing after a manual move or leadership transfer. Takes effect
  // once the command, if any, has been applied.
  std::optional<Pin> pin;
};

// Validates an admin command and plans it, without side effects. Errors describe the problem and
// the remedy: COLLECTION_NOT_FOUND or INVALID_ARGUMENT if the command is impossible or would lose
// data or a quorum, and UNAVAILABLE if it may succeed later.
StatusOr<AdminPlan> PlanAdminCommand(const cluster::ClusterChange& change, const ClusterView& view);

// Returns an error if immediately and permanently removing `node` would leave a group without a
// quorum.
Status CheckSafeToRemove(const ClusterView& view, NodeId node);

}  // namespace vectron::placement
