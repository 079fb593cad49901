#include "server/membership/bootstrap.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <xxhash.h>

#include <algorithm>
#include <tuple>
#include <utility>

namespace vectron::server {
namespace {

using Responses = std::map<std::string, std::optional<BootstrapState>>;

bool IsInitialMember(StoreId store, const std::vector<Peer>& initial_members) {
  return std::any_of(initial_members.begin(), initial_members.end(),
                     [store](const Peer& initial_member) { return initial_member.store == store; });
}

// To bootstrap a cluster, each node votes once for a list of initial members. This is not a Raft
// election. After voting, a node only waits for the others to vote for the same list.
BootstrapStep StepAfterVoting(const BootstrapState& self, const Responses& responses) {
  std::vector<std::string> missing;
  for (const auto& [address, response] : responses) {
    if (!response.has_value()) {
      missing.push_back(address);
    } else if (response->voted_for == self.voted_for) {
      if (response->has_cluster) return StartCluster{};  // the peer saw a unanimous vote
    } else if (response->has_cluster || !IsInitialMember(response->store, self.voted_for)) {
      return Wait{fmt::format(
          "the data directory of the node at {} was wiped or replaced during cluster bootstrap: "
          "if the cluster has never served requests, wipe the data directories of all nodes and "
          "restart them",
          address)};
    } else {
      missing.push_back(address);
    }
  }
  if (missing.empty()) return StartCluster{};
  return Wait{fmt::format("waiting for {} to bootstrap the cluster", fmt::join(missing, ", "))};
}

std::vector<Peer> InitialMembersOf(const BootstrapState& self, const Responses& responses) {
  std::vector<Peer> initial_members = {{NodeId(), self.store, self.address, self.roles}};
  for (const auto& [address, response] : responses) {
    initial_members.push_back({NodeId(), response->store, address, response->roles});
  }
  std::sort(initial_members.begin(), initial_members.end(), [](const Peer& a, const Peer& b) {
    return std::tuple(!a.roles.placement, a.address) < std::tuple(!b.roles.placement, b.address);
  });
  for (size_t i = 0; i < initial_members.size(); ++i) initial_members[i].node = NodeId(i + 1);
  return initial_members;
}

}  // namespace

BootstrapStep NextBootstrapStep(const BootstrapState& self, const Responses& responses) {
  if (!self.voted_for.empty()) return StepAfterVoting(self, responses);
  std::vector<std::string> missing;
  for (const auto& [address, response] : responses) {
    if (!response.has_value()) {
      missing.push_back(address);
      continue;
    }
    if (response->has_cluster) return Join{address};
    if (response->store == self.store) {
      return Wait{
          fmt::format("the node at {} uses this node's data directory or a copy of it", address)};
    }
    if (!response->voted_for.empty()) {
      if (IsInitialMember(self.store, response->voted_for))
        return BootstrapVote{response->voted_for};
      return Wait{fmt::format(
          "this node's data directory was wiped or replaced after the node at {} began "
          "bootstrapping the cluster: wipe the data directories of all nodes and restart them",
          address)};
    }
    if (response->configured_peers != self.configured_peers) {
      return Wait{fmt::format(
          "the node at {} was started with different --peers: it has {}, this node has {}", address,
          fmt::join(response->configured_peers, ","), fmt::join(self.configured_peers, ","))};
    }
  }
  if (!missing.empty()) {
    return Wait{
        fmt::format("waiting for {}: bootstrapping a cluster requires all --peers to be running",
                    fmt::join(missing, ", "))};
  }
  std::vector<Peer> initial_members = InitialMembersOf(self, responses);
  if (!initial_members.front().roles.placement) {
    return Wait{
        "no node in --peers has the placement role: include placement in the --roles of at least "
        "one"};
  }
  return BootstrapVote{std::move(initial_members)};
}

std::string ClusterIdOf(const std::vector<Peer>& initial_members) {
  std::string stores;
  for (const Peer& initial_member : initial_members)
    stores += fmt::format("{:016x}", initial_member.store.value());
  const XXH128_hash_t hash = XXH3_128bits(stores.data(), stores.size());
  return fmt::format("{:016x}{:016x}", hash.high64, hash.low64);
}

}  // namespace vectron::server
