#include "cmd/cluster/formation.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <xxhash.h>

#include <algorithm>
#include <tuple>
#include <utility>

namespace vectron::cmd {
namespace {

using Responses = std::map<std::string, std::optional<Candidate>>;

bool IsAmong(StoreId store, const std::vector<Peer>& founders) {
  return std::any_of(founders.begin(), founders.end(),
                     [store](const Peer& initial_member) { return initial_member.store == store; });
}

// After voting, a node only waits for the others to cast the same vote.
NextStep StepAfterVoting(const Candidate& self, const Responses& responses) {
  std::vector<std::string> missing;
  for (const auto& [address, response] : responses) {
    if (!response.has_value()) {
      missing.push_back(address);
    } else if (response->voted_for == self.voted_for) {
      if (response->has_cluster) return StartCluster{};  // it saw a unanimous vote
    } else if (response->has_cluster || !IsAmong(response->store, self.voted_for)) {
      return Wait{fmt::format(
          "{} is not the process that it was when this cluster began to be founded: if it never "
          "served, empty the data directories of all and start them again",
          address)};
    } else {
      missing.push_back(address);
    }
  }
  if (missing.empty()) return StartCluster{};
  return Wait{fmt::format("waiting for {} to found the cluster", fmt::join(missing, ", "))};
}

std::vector<Peer> InitialMembersOf(const Candidate& self, const Responses& responses) {
  std::vector<Peer> founders = {{NodeId(), self.store, self.address, self.roles}};
  for (const auto& [address, response] : responses) {
    founders.push_back({NodeId(), response->store, address, response->roles});
  }
  std::sort(founders.begin(), founders.end(), [](const Peer& a, const Peer& b) {
    return std::tuple(!a.roles.placement, a.address) < std::tuple(!b.roles.placement, b.address);
  });
  for (size_t i = 0; i < founders.size(); ++i) founders[i].node = NodeId(i + 1);
  return founders;
}

}  // namespace

NextStep NextBootstrapStep(const Candidate& self, const Responses& responses) {
  if (!self.voted_for.empty()) return StepAfterVoting(self, responses);
  std::vector<std::string> missing;
  for (const auto& [address, response] : responses) {
    if (!response.has_value()) {
      missing.push_back(address);
      continue;
    }
    if (response->has_cluster) return Join{address};
    if (response->store == self.store) {
      return Wait{fmt::format("{} has the data directory of this process, or a copy", address)};
    }
    if (!response->voted_for.empty()) {
      if (IsAmong(self.store, response->voted_for)) return BootstrapVote{response->voted_for};
      return Wait{fmt::format(
          "{} began to found a cluster with a process that was here before: empty the data "
          "directories of all and start them again",
          address)};
    }
    if (response->configured_peers != self.configured_peers) {
      return Wait{fmt::format("{} was started with other --peers: {} there, {} here", address,
                              fmt::join(response->configured_peers, ","),
                              fmt::join(self.configured_peers, ","))};
    }
  }
  if (!missing.empty()) {
    return Wait{fmt::format("waiting for {}: a cluster is founded once all --peers are there",
                            fmt::join(missing, ", "))};
  }
  std::vector<Peer> founders = InitialMembersOf(self, responses);
  if (!founders.front().roles.placement) {
    return Wait{
        "none of --peers may keep the cluster's metadata: start one at least with placement among "
        "its --roles"};
  }
  return BootstrapVote{std::move(founders)};
}

std::string ClusterIdOf(const std::vector<Peer>& founders) {
  std::string stores;
  for (const Peer& initial_member : founders)
    stores += fmt::format("{:016x}", initial_member.store.value());
  const XXH128_hash_t hash = XXH3_128bits(stores.data(), stores.size());
  return fmt::format("{:016x}{:016x}", hash.high64, hash.low64);
}

}  // namespace vectron::cmd
