#pragma once

#include <optional>

#include "base/error.h"
#include "base/ids.h"
#include "cluster/placement_api.h"
#include "placement/catalog.h"
#include "placement/cluster_view.h"
#include "placement/scheduler.h"

namespace vectron::placement {

// The actions that carry out an admin command.
struct AdminPlan {
  // The metadata change to propose to Raft. Unset if the metadata needs no change.
  std::optional<Command> command;
  // Set if the operator moves a shard's replica or transfers its leadership. Exempts that shard
  // from automatic rebalancing. If `command` is set, the pin takes effect after it is applied.
  std::optional<Pin> pin = {};
  // If true, `command` is only a first step. Plan again after it is applied.
  bool is_partial = false;
  // If `command` adds a collection, the node of each of its replicas.
  std::vector<NodeId> added_replicas = {};
};

// Names a Raft group in a message to the operator.
std::string NameOf(const ClusterView::Group& group);

// Validates an admin command and plans it, without side effects. Errors describe the problem and
// the remedy: COLLECTION_NOT_FOUND or INVALID_ARGUMENT if the command is impossible or would lose
// data or a quorum, and UNAVAILABLE if it may succeed later.
StatusOr<AdminPlan> PlanAdminCommand(const cluster::ClusterChange& change, const ClusterView& view);

// Returns an error if immediately and permanently removing `node` would leave a Raft group without
// a quorum.
Status CheckSafeToRemove(const ClusterView& view, NodeId node);

}  // namespace vectron::placement
