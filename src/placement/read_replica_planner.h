#pragma once

#include <string>

#include "placement/catalog.h"
#include "placement/cluster_view.h"
#include "placement/node_selector.h"

namespace vectron::placement {

// Adds to `change` the next steps toward the read replicas that the group's collection asks for:
// removes lost, misplaced and surplus ones, lets those that have caught up serve, and adds missing
// ones. The group must be ready for a change. Returns why it cannot get enough, or "".
std::string PlanReadReplicas(const ClusterView& view, const ClusterView::Group& group,
                             NodeSelector* selector, pb::ReplicaChange* change);

}  // namespace vectron::placement
