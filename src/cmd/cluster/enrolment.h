#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "cmd/cluster/formation.h"
#include "cmd/cluster/identity.h"
#include "common/clock.h"
#include "common/error.h"
#include "rpc/peer/hello.h"
#include "rpc/peer/peer_channels.h"
#include "rpc/peer/placement_client.h"
#include "rpc/placement_api.h"

namespace vectron::cmd {

// Brings a process that is in no cluster yet into one: alone, with others that found it together
// (formation.h), or as one more of a cluster that runs. One thread calls it.
class Enrolment {
 public:
  struct Options {
    std::string dir;                 // where the identity is kept
    std::vector<std::string> peers;  // to found a cluster with, sorted, `self` among them
    std::vector<std::string> join;   // any of a running cluster; neither: alone
    rpc::NodeInfo self;              // what the others are told
  };
  // None of it is owned; all of it outlives the enrolment.
  struct Environment {
    const Clock* clock = nullptr;
    // All null for a process that nobody reaches.
    rpc::PeerChannels* channels = nullptr;
    rpc::PlacementClient* placement = nullptr;
    rpc::HelloService* hello = nullptr;
    std::function<Status(const rpc::PeerDirectory::NodeAddressMap&)> retire;  // PeerNetwork::Retire
  };

  Enrolment(Options options, const Environment& environment);

  // Does what can be done now, and waits for nobody. OK: `identity`, which is saved, says which
  // node of which cluster the process is. UNAVAILABLE says what is missing; other errors are final.
  Status Poll(Identity* identity);

  // For a process that is in its cluster and does not get to its others: which of them were found
  // at the addresses that it was started with, or where any of them was. Asks again now and then.
  std::vector<Peer> FindPeers(const Identity& identity, const rpc::PeerDirectory& directory);

 private:
  // Of calls whose answers come when they want.
  struct Answers;

  // That an operator who names other processes does not mean another cluster, and that no other one
  // has the same data directory, or a copy of it. Asks once.
  Status CheckCluster(const Identity& identity);
  // That all that answered so far speak as this one does.
  Status CheckProtocols(const Identity& identity) const;
  Status CheckOther(const std::string& address, const rpc::ProcessHello& hello,
                    const Identity& identity) const;
  Status Found(Identity* identity);
  Status BeginPledged(Identity* identity);
  Status Join(const std::vector<std::string>& addresses, Identity* identity);
  // A stateless gateway only learns which cluster it serves, and where placement is.
  Status Attach(Identity* identity);
  // UNAVAILABLE with `reason` and the last error of each unreachable peer.
  Status Waiting(std::string reason) const;
  // The catalog of a restored cluster may still have addresses of its original.
  Status AdoptRetiredAddresses();
  void Register(StoreId store);
  void AskOthers(const std::vector<std::string>& addresses, const rpc::ExpectedPeer& expected);
  // What this process says of itself from now on; then the same on disk.
  Status Save(const Identity& identity);

  const Options options_;
  const Environment environment_;
  const std::shared_ptr<Answers> answers_;
  TimePoint next_question_;
};

// What a process with this identity says of itself. `peers`: as in Enrolment's options.
rpc::ProcessHello HelloOf(const Identity& identity, const std::vector<std::string>& peers,
                          const rpc::Roles& roles);

}  // namespace vectron::cmd
