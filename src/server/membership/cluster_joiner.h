#pragma once

#include <memory>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/error.h"
#include "cluster/peer/hello.h"
#include "cluster/peer/peer_channels.h"
#include "cluster/peer/placement_client.h"
#include "cluster/placement_api.h"
#include "server/membership/bootstrap.h"
#include "server/membership/identity.h"

namespace vectron::server {

// Makes a new node a member of a cluster: it starts a single-node cluster, bootstraps one with the
// other initial members (bootstrap.h), or joins a running one. Not thread-safe.
class ClusterJoiner {
 public:
  struct Options {
    std::string dir;                 // directory of the identity file
    std::vector<std::string> peers;  // initial members including `self`, sorted
    // Nodes of a running cluster. If both `join` and `peers` are empty, the node is standalone.
    std::vector<std::string> join;
    cluster::NodeInfo self;  // advertised to other nodes
    // The value of --copy-name, which names a cluster that runs on copies of another cluster's data
    // directories. If it is set, the node joins or bootstraps only the cluster with this name.
    std::string copy_name;
  };
  // The pointers are not owned, and their targets must outlive the joiner.
  struct Environment {
    const Clock* clock = nullptr;
    // All null for a node that does not communicate with others.
    cluster::PeerChannels* channels = nullptr;
    cluster::PlacementClient* placement = nullptr;
    cluster::HelloService* hello = nullptr;
  };

  ClusterJoiner(Options options, const Environment& environment);

  // Advances the join without waiting for other nodes. Returns OK once `identity` has a node id and
  // a cluster id and has been saved. UNAVAILABLE means that the caller should poll again; its
  // message says what the node is waiting for. Other errors are fatal.
  Status Poll(Identity* identity);

  // Used by a member that cannot reach its peers. Returns the peers found so far at the addresses
  // in Options and in `identity`. Repeated calls probe those addresses again, at a limited rate.
  std::vector<Peer> FindPeers(const Identity& identity);

 private:
  // State shared with the callbacks of asynchronous calls.
  struct Responses;

  // For a node that already has an identity, checks that the configured addresses do not belong to
  // another cluster and that no other node runs on a copy of this data directory. Probes only once.
  Status CheckCluster(const Identity& identity);
  // Each node supports a range of cluster versions. For every node that has responded so far,
  // checks that its range overlaps this node's range, and that this node supports the cluster
  // version currently in use.
  Status CheckVersions(const Identity& identity) const;
  Status CheckPeer(const std::string& address, const cluster::ProcessHello& hello,
                   const Identity& identity) const;
  Status Bootstrap(Identity* identity);
  Status FinishBootstrap(Identity* identity);
  Status Join(const std::vector<std::string>& addresses, Identity* identity);
  // A stateless gateway (a node that routes requests and stores nothing) does not become a member.
  // It only obtains the cluster id and the addresses of the placement driver, the service that
  // manages the cluster's metadata.
  Status ConnectStatelessGateway(Identity* identity);
  // Picks the cluster that most of the responding seed nodes (`addresses`) belong to, and passes
  // the addresses of its placement driver to the PlacementClient. From then on, this node sends
  // RPCs only to that cluster. Returns UNAVAILABLE until one cluster has a majority of those seeds.
  Status FindCluster(const std::vector<std::string>& addresses);
  // Returns UNAVAILABLE with `reason` and the last error of each unreachable peer.
  Status WaitingStatus(std::string reason) const;
  void Register(StoreId store);
  // Sends the Hello RPC, which fetches a node's identity and bootstrap state, to each address.
  void SendHellos(const std::vector<std::string>& addresses, const cluster::ExpectedPeer& expected);
  // Persists `identity`, then advertises it in hello responses.
  Status Save(const Identity& identity);

  const Options options_;
  const Environment environment_;
  const std::shared_ptr<Responses> responses_;
  TimePoint next_hello_;
  std::string cluster_id_;  // picked by FindCluster
};

// Builds the hello message of a node with this identity. `peers` is ClusterJoiner::Options::peers.
cluster::ProcessHello MakeProcessHello(const Identity& identity,
                                       const std::vector<std::string>& peers,
                                       const cluster::Roles& roles, const VersionRange& versions);

}  // namespace vectron::server
