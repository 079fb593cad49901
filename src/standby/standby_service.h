#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/callback.h"
#include "base/metrics.h"
#include "base/runtime.h"
#include "cluster/placement_api.h"
#include "cluster/worker_api.h"
#include "gateway/gateway.h"
#include "vectron/peer/standby.pb.h"

namespace vectron::standby {

// A node's part in a pair of a primary and a standby (model/standby.h). It serves the calls of
// vectron/peer/standby.proto, which the caller must have authorized. On a standby it also reports
// the lag, and runs the Follower while this node is the owner. It takes over from an owner that has
// stopped recording its progress. Thread-safe.
class StandbyService {
 public:
  // The pointees must be thread-safe, and outlive Stop.
  struct Environment {
    Runtime* runtime = nullptr;
    std::string cluster_id;
    NodeId node;                  // 0 for a stateless gateway.
    size_t page_bytes = 4 << 20;  // Of the feed. Up to 16 are in memory, each in a few copies.
    cluster::PlacementApi* placement = nullptr;
    gateway::Gateway* gateway = nullptr;
    std::function<cluster::WorkerApi*(NodeId)> find_worker;  // Returns null for an unknown node.
    // Returns this node's latest cluster map without blocking, or null if it has none.
    std::function<cluster::ClusterMapPtr()> cached_map;
  };

  static std::unique_ptr<StandbyService> Make(MetricsRegistry* metrics);
  virtual ~StandbyService() = default;

  // Call once, before any of the calls below.
  virtual void Start(Environment environment) = 0;
  // Calls in progress fail. Idempotent.
  virtual void Stop() = 0;

  virtual void Describe(const peer::DescribeRequest& request, Callback<peer::Description> done) = 0;
  virtual void ReadChanges(const peer::ReadChangesRequest& request,
                           Callback<internal::FeedPage> done) = 0;
  virtual void GetPositions(const peer::GetPositionsRequest& request,
                            Callback<internal::FeedProgress> done) = 0;
  virtual void ChangeRole(const peer::ChangeRoleRequest& request,
                          Callback<peer::Description> done) = 0;
};

}  // namespace vectron::standby
