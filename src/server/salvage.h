#pragma once

#include <string>
#include <vector>

#include "base/error.h"

namespace vectron::server {

struct SalvageOptions {
  std::string data_dir;
  bool accept_data_loss = false;  // If false, the node's data is not changed.
  // Removes all other nodes from the cluster, and continues each group from this node's copy.
  // That includes replicas that no cluster map has any more (stray_replicas.h).
  // Otherwise a group that has a copy on another node is left to be rebuilt from that copy.
  bool abandon_peers = false;
};

struct SalvageReport {
  std::vector<std::string> lines;  // One per affected Raft group: what is kept, and may be lost.
  bool has_repairs = false;        // If false, the lines describe only what is left unchanged.
};

// Makes the damaged data directory of a stopped node usable again, from whatever is intact, and
// quarantines what it replaces (ADR 71). Safe to repeat after an error or a crash. Errors: those of
// DataDir::Open, INVALID_ARGUMENT, DISK_FULL, or CORRUPTION if no cluster map is left.
StatusOr<SalvageReport> Salvage(const SalvageOptions& options);

}  // namespace vectron::server
