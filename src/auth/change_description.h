#pragma once

#include <string>

#include "cluster/placement_api.h"

namespace vectron::auth {

// Describes a change for the audit log, such as "drain node 3". The text never contains an API
// key's secret or its hash.
std::string DescribeChange(const cluster::ClusterChange& change);

}  // namespace vectron::auth
