#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/callback.h"
#include "base/clock.h"
#include "base/ids.h"
#include "base/mutex.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/peer/peer_unary_call.h"
#include "cluster/placement_api.h"

namespace vectron::cluster {

// A node's identity and bootstrap state, which other nodes fetch for discovery and bootstrap. A
// node serves it as soon as it starts, even before it has joined a cluster.
struct ProcessHello {
  StoreId store;        // The store id: a random id of the node's data directory.
  std::string version;  // Version of the binary.
  // Set once the node belongs to a cluster.
  NodeId node;
  std::string cluster_id;
  // The node-to-node addresses of the cluster's initial members, as configured on this node.
  std::vector<std::string> initial_members;
  // Their store ids, in the same order. Set after bootstrap.
  std::vector<StoreId> initial_member_stores;
  // Addresses of the members of the placement driver's Raft group, if known.
  std::vector<std::string> placement_addresses;
  // Which of the roles placement driver, worker and gateway this node runs.
  Roles roles;
  // The roles of each node in `initial_members`.
  std::vector<Roles> initial_member_roles;
  // Random for each process start. Distinguishes two processes with the same store id.
  uint64_t instance = 0;
  // The cluster versions (feature levels for rolling upgrades) that the node supports, and the
  // version that the cluster currently uses (0 if unknown).
  VersionRange versions;
  ClusterVersion cluster_version = 0;
  // The node's advertised HOST:PORT. HelloService sets it in each response.
  std::string address;

  bool operator==(const ProcessHello&) const = default;
};

// Serves this node's ProcessHello. Thread-safe.
class HelloService final : public PeerUnaryService {
 public:
  // `identity` provides ProcessHello::address. If not null, it must outlive this object.
  explicit HelloService(ProcessHello hello, const IdentityService* identity = nullptr);

  // Replaces the ProcessHello that is served.
  void Set(ProcessHello hello);

  // Returns UNAVAILABLE, with both cluster ids, for a caller from a different cluster. Such a call
  // is meant for a node that had this address earlier. Serving it could access the wrong data,
  // because node and shard ids are not unique across clusters. An empty cluster id is accepted,
  // because a joining node has none yet.
  Status CheckCaller(const std::string& cluster_id) const;

 private:
  mutable Mutex mutex_;
  ProcessHello hello_ ABSL_GUARDED_BY(mutex_);
};

// Fetches the ProcessHello of the node at `address`. Errors: INVALID_ARGUMENT (malformed address),
// UNAVAILABLE, DEADLINE_EXCEEDED.
void FetchHello(PeerChannels* channels, const std::string& address, Deadline deadline,
                Callback<ProcessHello> done, const ExpectedPeer& expected = {});

}  // namespace vectron::cluster
