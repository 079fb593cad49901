#pragma once

#include <map>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "base/ids.h"
#include "cluster/placement_api.h"

namespace vectron::server {

// The identity and address of a node.
struct Peer {
  NodeId node;
  StoreId store;              // identifies the node's data directory
  std::string address;        // internal, HOST:PORT
  cluster::Roles roles = {};  // set only for initial members

  bool operator==(const Peer&) const = default;
};

// The bootstrap state that a node advertises to the other initial members.
struct BootstrapState {
  std::string address;  // as listed in --peers
  StoreId store;
  std::vector<std::string> configured_peers;  // its --peers list
  // The initial members that the node voted for; empty if it has not voted. A node votes only once
  // in the lifetime of its data directory.
  std::vector<Peer> voted_for;
  // Whether the node already belongs to a cluster. If the node has voted, this is the cluster that
  // it voted for. Otherwise, the node joined an existing cluster.
  bool has_cluster = false;
  cluster::Roles roles = {};

  bool operator==(const BootstrapState&) const = default;
};

// The possible next steps of the bootstrap protocol.
struct Wait {
  std::string reason;  // human-readable
};
struct BootstrapVote {
  std::vector<Peer> initial_members;  // must be durable before it is advertised
};
struct StartCluster {};  // start the cluster that this node voted for
struct Join {
  std::string address;  // a node of the existing cluster
};
using BootstrapStep = std::variant<Wait, BootstrapVote, StartCluster, Join>;

// Returns the next step of the bootstrap protocol, by which nodes started with the same --peers
// list form exactly one cluster despite lost or delayed messages and wiped data directories.
// `responses` holds the latest state received from each other node, if any. No side effects.
//
// Once all peers have responded, a node votes for a list of initial members: itself and its peers,
// each identified by the store id of its data directory. It starts the cluster when all of them
// have cast the same vote. Each node votes once and the vote must be unanimous, so a data directory
// cannot belong to two clusters. A node whose data directory was wiped gets a new store id, which
// appears in no vote, so that node joins the cluster that the others have started.
//
// The placement group, the Raft group that stores the cluster's metadata, is formed from the first
// nodes in the list of initial members. Nodes with the placement role are therefore listed first.
BootstrapStep NextBootstrapStep(
    const BootstrapState& self,
    const std::map<std::string, std::optional<BootstrapState>>& responses);

// Derives the cluster id from the initial members' store ids, so that every member computes the
// same id.
std::string ClusterIdOf(const std::vector<Peer>& initial_members);

}  // namespace vectron::server
