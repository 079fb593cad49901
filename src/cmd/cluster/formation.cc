#include "cmd/cluster/formation.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <xxhash.h>

#include <algorithm>
#include <tuple>
#include <utility>

namespace vectron::cmd {
namespace {

using Answers = std::map<std::string, std::optional<Candidate>>;

bool IsAmong(StoreId store, const std::vector<Peer>& founders) {
  return std::any_of(founders.begin(), founders.end(),
                     [store](const Peer& founder) { return founder.store == store; });
}

// After voting, a node only waits for the others to cast the same vote.
NextStep StepOfPledged(const Candidate& self, const Answers& answers) {
  std::vector<std::string> missing;
  for (const auto& [address, answer] : answers) {
    if (!answer.has_value()) {
      missing.push_back(address);
    } else if (answer->pledged == self.pledged) {
      if (answer->has_begun) return Begin{};  // it saw a unanimous vote
    } else if (answer->has_begun || !IsAmong(answer->store, self.pledged)) {
      return Wait{fmt::format(
          "{} is not the process that it was when this cluster began to be founded: if it never "
          "served, empty the data directories of all and start them again",
          address)};
    } else {
      missing.push_back(address);
    }
  }
  if (missing.empty()) return Begin{};
  return Wait{fmt::format("waiting for {} to found the cluster", fmt::join(missing, ", "))};
}

std::vector<Peer> FoundersOf(const Candidate& self, const Answers& answers) {
  std::vector<Peer> founders = {{NodeId(), self.store, self.address, self.roles}};
  for (const auto& [address, answer] : answers) {
    founders.push_back({NodeId(), answer->store, address, answer->roles});
  }
  std::sort(founders.begin(), founders.end(), [](const Peer& a, const Peer& b) {
    return std::tuple(!a.roles.placement, a.address) < std::tuple(!b.roles.placement, b.address);
  });
  for (size_t i = 0; i < founders.size(); ++i) founders[i].node = NodeId(i + 1);
  return founders;
}

}  // namespace

NextStep NextFoundingStep(const Candidate& self, const Answers& answers) {
  if (!self.pledged.empty()) return StepOfPledged(self, answers);
  std::vector<std::string> missing;
  for (const auto& [address, answer] : answers) {
    if (!answer.has_value()) {
      missing.push_back(address);
      continue;
    }
    if (answer->has_begun) return Join{address};
    if (answer->store == self.store) {
      return Wait{fmt::format("{} has the data directory of this process, or a copy", address)};
    }
    if (!answer->pledged.empty()) {
      if (IsAmong(self.store, answer->pledged)) return Pledge{answer->pledged};
      return Wait{fmt::format(
          "{} began to found a cluster with a process that was here before: empty the data "
          "directories of all and start them again",
          address)};
    }
    if (answer->founding != self.founding) {
      return Wait{fmt::format("{} was started with other --peers: {} there, {} here", address,
                              fmt::join(answer->founding, ","), fmt::join(self.founding, ","))};
    }
  }
  if (!missing.empty()) {
    return Wait{fmt::format("waiting for {}: a cluster is founded once all --peers are there",
                            fmt::join(missing, ", "))};
  }
  std::vector<Peer> founders = FoundersOf(self, answers);
  if (!founders.front().roles.placement) {
    return Wait{
        "none of --peers may keep the cluster's metadata: start one at least with placement among "
        "its --roles"};
  }
  return Pledge{std::move(founders)};
}

std::string ClusterIdOf(const std::vector<Peer>& founders) {
  std::string stores;
  for (const Peer& founder : founders) stores += fmt::format("{:016x}", founder.store.value());
  const XXH128_hash_t hash = XXH3_128bits(stores.data(), stores.size());
  return fmt::format("{:016x}{:016x}", hash.high64, hash.low64);
}

}  // namespace vectron::cmd
