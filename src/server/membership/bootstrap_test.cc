#include "server/membership/bootstrap.h"

#include <gtest/gtest.h>

#include <set>

#include "base/random.h"

namespace vectron::server {
namespace {

const std::vector<std::string> kAddresses = {"a:1", "b:1", "c:1"};

// A simulated node: its own state and the latest state it received from each peer.
struct Process {
  BootstrapState state;
  std::map<std::string, std::optional<BootstrapState>> responses;
  std::string joined;  // the address of the peer through which it joined an existing cluster, or ""
};

class BootstrapSimulation {
 public:
  explicit BootstrapSimulation(uint64_t seed) : random_(seed) {
    for (const std::string& address : kAddresses) Wipe(address);
  }

  // Replaces the node's data directory with an empty one.
  void Wipe(const std::string& address) {
    Process& process = processes_[address];
    process = {};
    process.state = {address, StoreId(next_store_++), kAddresses, {}, false};
    ClearResponses(address);
  }
  void ClearResponses(const std::string& address) {
    for (const std::string& other : kAddresses) {
      if (other != address) processes_[address].responses[other].reset();
    }
  }
  void FetchState(const std::string& from, const std::string& to) {
    processes_[from].responses[to] = processes_[to].state;
  }
  void Step(const std::string& address) {
    Process& process = processes_[address];
    if (process.state.has_cluster) return;
    const BootstrapStep step = NextBootstrapStep(process.state, process.responses);
    if (const auto* vote = std::get_if<BootstrapVote>(&step)) {
      process.state.voted_for = vote->initial_members;
    } else if (std::holds_alternative<StartCluster>(step)) {
      process.state.has_cluster = true;
      clusters_.insert(ClusterIdOf(process.state.voted_for));
    } else if (const auto* join = std::get_if<Join>(&step)) {
      process.state.has_cluster = true;
      process.joined = join->address;
    }
  }
  void StepAtRandom() {
    const std::string& from = kAddresses[random_.Below(3)];
    const std::string& to = kAddresses[random_.Below(3)];
    if (from != to && random_.Below(2) == 0) {
      FetchState(from, to);
    } else {
      Step(from);
    }
  }

  bool AllHaveCluster() const {
    return std::all_of(processes_.begin(), processes_.end(),
                       [](const auto& process) { return process.second.state.has_cluster; });
  }
  const Process& process(const std::string& address) { return processes_[address]; }
  const std::set<std::string>& clusters() const { return clusters_; }
  Random& random() { return random_; }

 private:
  Random random_;
  uint64_t next_store_ = 1;
  std::map<std::string, Process> processes_;
  std::set<std::string> clusters_;  // ids of all clusters ever started
};

TEST(BootstrapTest, NodesWithSamePeersFormOneCluster) {
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    BootstrapSimulation simulation(seed);
    for (int i = 0; i < 10'000 && !simulation.AllHaveCluster(); ++i) simulation.StepAtRandom();
    ASSERT_TRUE(simulation.AllHaveCluster()) << seed;
    ASSERT_EQ(simulation.clusters().size(), 1u) << seed;
    for (const std::string& address : kAddresses) {
      const Process& process = simulation.process(address);
      ASSERT_EQ(process.state.voted_for, simulation.process("a:1").state.voted_for);
      ASSERT_TRUE(process.joined.empty());
    }
    ASSERT_EQ(simulation.process("a:1").state.voted_for[1].node, NodeId(2));
  }
}

// As long as one node keeps its data directory, wiping the others never starts a second cluster.
TEST(BootstrapTest, WipedDirectoriesNeverCreateASecondCluster) {
  int bootstrapped_count = 0;
  for (uint64_t seed = 1; seed <= 2'000; ++seed) {
    BootstrapSimulation simulation(seed);
    for (int i = 0; i < 400; ++i) {
      simulation.StepAtRandom();
      const std::string& address = kAddresses[simulation.random().Below(3)];
      // One node always keeps its data. If all were wiped, starting a new cluster would be correct.
      if (address != "a:1" && simulation.random().Below(60) == 0) simulation.Wipe(address);
    }
    ASSERT_LE(simulation.clusters().size(), 1u) << seed;
    bootstrapped_count += simulation.clusters().size() == 1 ? 1 : 0;
  }
  EXPECT_GT(bootstrapped_count, 500);
}

TEST(BootstrapTest, WipedInitialMemberJoinsExistingCluster) {
  BootstrapSimulation simulation(7);
  while (!simulation.AllHaveCluster()) simulation.StepAtRandom();
  simulation.Wipe("b:1");
  simulation.FetchState("b:1", "c:1");
  simulation.Step("b:1");
  EXPECT_EQ(simulation.process("b:1").joined, "c:1");
}

TEST(BootstrapTest, WaitsForMissingPeerAndNamesIt) {
  BootstrapSimulation simulation(1);
  simulation.FetchState("a:1", "b:1");
  const Process& a = simulation.process("a:1");
  const BootstrapStep step = NextBootstrapStep(a.state, a.responses);
  ASSERT_TRUE(std::holds_alternative<Wait>(step));
  EXPECT_NE(std::get<Wait>(step).reason.find("c:1"), std::string::npos);
}

TEST(BootstrapTest, NodesWithPlacementRoleGetLowestNodeIds) {
  const auto state_of = [](const std::string& address, uint64_t store, bool placement) {
    // The last field is the node's roles: placement driver, worker and gateway.
    return BootstrapState{address, StoreId(store), kAddresses, {}, false, {placement, true, true}};
  };
  const BootstrapState a = state_of("a:1", 1, false);
  const std::map<std::string, std::optional<BootstrapState>> others = {
      {"b:1", state_of("b:1", 2, false)}, {"c:1", state_of("c:1", 3, true)}};
  const BootstrapStep step = NextBootstrapStep(a, others);
  ASSERT_TRUE(std::holds_alternative<BootstrapVote>(step));
  const std::vector<Peer>& initial_members = std::get<BootstrapVote>(step).initial_members;
  EXPECT_EQ(initial_members[0], (Peer{NodeId(1), StoreId(3), "c:1", {true, true, true}}));
  EXPECT_EQ(initial_members[1], (Peer{NodeId(2), StoreId(1), "a:1", {false, true, true}}));

  const BootstrapStep without_placement =
      NextBootstrapStep(a, {{"b:1", state_of("b:1", 2, false)}});
  ASSERT_TRUE(std::holds_alternative<Wait>(without_placement));
  EXPECT_NE(std::get<Wait>(without_placement).reason.find("--roles"), std::string::npos);
}

TEST(BootstrapTest, ReportsMismatchedPeersAndCopiedDirectories) {
  BootstrapState self{"a:1", StoreId(1), kAddresses, {}, false};
  BootstrapState other{"b:1", StoreId(2), {"a:1", "b:1"}, {}, false};
  const auto reason = [&] {
    const BootstrapStep step = NextBootstrapStep(self, {{"b:1", other}});
    return std::holds_alternative<Wait>(step) ? std::get<Wait>(step).reason : "";
  };
  EXPECT_NE(reason().find("different --peers"), std::string::npos);
  other.configured_peers = kAddresses;
  other.store = self.store;
  EXPECT_NE(reason().find("copy"), std::string::npos);
}

}  // namespace
}  // namespace vectron::server
