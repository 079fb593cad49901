#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>

#include "base/clock.h"
#include "base/fair_executor.h"
#include "consensus/applier.h"
#include "consensus/failure_detector.h"
#include "consensus/host.h"
#include "consensus/log/log_store.h"
#include "consensus/replica.h"
#include "consensus/round_context.h"
#include "consensus/snapshot_directories.h"
#include "consensus/transport.h"

namespace vectron::consensus {

class Group;

// Dependencies shared by all Raft groups on a node. The node's consensus::Host owns them.
struct GroupServices {
  const HostOptions* options = nullptr;
  const Clock* clock = nullptr;
  Transport* transport = nullptr;
  LogStore* log = nullptr;
  Applier* applier = nullptr;
  FairExecutor* reads = nullptr;      // Reads the log for lagging followers.
  FairExecutor* snapshots = nullptr;  // Saves snapshots, which can take a long time.
  SnapshotDirectories* snapshot_dirs = nullptr;
  const FailureDetector* failure_detector = nullptr;
  // Runs `action` on the thread that drives the given replica's Raft group. Does nothing if the
  // group has stopped.
  std::function<void(std::shared_ptr<Replica>, std::function<void(Group&, RoundContext&)> action)>
      post;
  std::function<bool()> disk_full;

  // Returns one group's equal share of `total`, a node-wide limit in bytes.
  uint64_t PerGroupShareOf(uint64_t total) const {
    return total / std::max<size_t>(log->GroupCount(), 1);
  }
};

}  // namespace vectron::consensus
