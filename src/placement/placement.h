#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/clock.h"
#include "common/error.h"
#include "common/ids.h"
#include "common/metrics.h"
#include "consensus/host.h"
#include "rpc/placement_api.h"

namespace vectron::placement {

// How many of the processes that form a cluster together become its placement's first members: an
// odd number, as an even one stands no more failures than one less. Those that have the role come
// first.
inline size_t FoundingMemberCount(const std::vector<rpc::NodeInfo>& founders) {
  const auto able = std::count_if(founders.begin(), founders.end(),
                                  [](const rpc::NodeInfo& info) { return info.roles.placement; });
  return able >= 5 ? 5 : able >= 3 ? 3 : able >= 1 ? 1 : 0;
}

struct PlacementOptions {
  std::string dir;  // of the catalogue's checkpoint; created if missing
  NodeId node;      // this process
  // This member of the group: the number that the cluster map, or the host's log, has for it.
  ReplicaId self{1};
  // The processes that a new cluster begins with, the same list on all of them. The first
  // FoundingMemberCount() are its placement, as replicas 1, 2 and so on. Ignored once there is a
  // log. Empty: this one joins those that there are.
  std::vector<rpc::NodeInfo> founders;
  // Of a cluster that begins now, the same on all founders. Empty: a random one.
  std::string cluster_id;
  // Of the cluster's id and of the write session: another one in every life of the
  // process (RandomSeed()), or changes would be taken for an earlier life's.
  uint64_t seed = 0;

  // A node that was silent for this long gets no new replicas.
  std::chrono::milliseconds worker_alive_timeout{5000};
  // After this long its replicas are replaced.
  std::chrono::milliseconds repair_after{30'000};
  // How long a metadata change waits for the fence of a shard without a leader.
  std::chrono::milliseconds fence_timeout{5000};
  size_t watcher_count_max = 4096;  // calls of WatchMap that wait
  size_t change_count_max = 1024;   // creations, drops and orders under way
  size_t collection_count_max = 10'000;
  uint32_t default_replication_factor = 0;  // 0: by the number of workers
  size_t replicas_per_worker_max = 4096;
};

// None of it is owned; all of it outlives the placement.
struct PlacementEnvironment {
  const Clock* clock = nullptr;
  consensus::Host* host = nullptr;
  MetricsRegistry* metrics = nullptr;
  // Asks which store the process has that listens at an internal address. Null: new processes are
  // taken in without anybody trying to reach them.
  std::function<void(const std::string& address, Deadline deadline, Callback<StoreId> done)>
      ask_store = {};
};

// One member of the placement driver (DESIGN, "Placement driver"): runs
// kPlacementGroup in the host it is given, keeps the catalogue, schedules shards,
// knows from heartbeats who is alive. Thread-safe; answers its callers' callbacks
// from the caller's, the host's or its own thread.
//
// Every member answers GetMap and WatchMap; what else there is, its leader does, and the others say
// NOT_LEADER with a hint. Without a leader calls wait for one until their deadlines.
//
// Order of a process: Host, Placement, Worker; stopped in the opposite order.
class Placement : public rpc::PlacementApi {
 public:
  // Loads the catalogue's checkpoint and begins to run the group. Calls are accepted
  // at once and wait, until their deadlines, for the group to have a leader.
  // CORRUPTION (naming the file), INCOMPATIBLE_FORMAT.
  static StatusOr<std::unique_ptr<Placement>> Start(const PlacementOptions& options,
                                                    const PlacementEnvironment& environment);

  // Deletes what is left of a member whose tombstone the cluster map has, once it is stopped. Can
  // be repeated; only then may this process have a new one.
  static Status Destroy(const std::string& dir, consensus::Host* host);

  // Answers what waits with SHUTTING_DOWN, stops the group, writes a checkpoint.
  // Idempotent; the destructor does the same without the checkpoint.
  virtual void Stop() = 0;
};

}  // namespace vectron::placement
