#include "cmd/cluster/formation.h"

#include <gtest/gtest.h>

#include <set>

#include "common/random.h"

namespace vectron::cmd {
namespace {

const std::vector<std::string> kAddresses = {"a:1", "b:1", "c:1"};

// A simulated node: its own state and the latest state it received from each peer.
struct Process {
  Candidate state;
  std::map<std::string, std::optional<Candidate>> answers;
  std::string joined;  // the address that it joined through, if it did not bootstrap
};

class Founding {
 public:
  explicit Founding(uint64_t seed) : random_(seed) {
    for (const std::string& address : kAddresses) Empty(address);
  }

  // Replaces the node's data directory with an empty one.
  void Empty(const std::string& address) {
    Process& process = processes_[address];
    process = {};
    process.state = {address, StoreId(next_store_++), kAddresses, {}, false};
    ForgetAnswers(address);
  }
  void ForgetAnswers(const std::string& address) {
    for (const std::string& other : kAddresses) {
      if (other != address) processes_[address].answers[other].reset();
    }
  }
  void Ask(const std::string& from, const std::string& to) {
    processes_[from].answers[to] = processes_[to].state;
  }
  void Step(const std::string& address) {
    Process& process = processes_[address];
    if (process.state.has_begun) return;
    const NextStep step = NextFoundingStep(process.state, process.answers);
    if (const auto* pledge = std::get_if<Pledge>(&step)) {
      process.state.pledged = pledge->founders;
    } else if (std::holds_alternative<Begin>(step)) {
      process.state.has_begun = true;
      clusters_.insert(ClusterIdOf(process.state.pledged));
    } else if (const auto* join = std::get_if<Join>(&step)) {
      process.state.has_begun = true;
      process.joined = join->address;
    }
  }
  void StepAtRandom() {
    const std::string& from = kAddresses[random_.Below(3)];
    const std::string& to = kAddresses[random_.Below(3)];
    if (from != to && random_.Below(2) == 0) {
      Ask(from, to);
    } else {
      Step(from);
    }
  }

  bool AllHaveBegun() const {
    return std::all_of(processes_.begin(), processes_.end(),
                       [](const auto& process) { return process.second.state.has_begun; });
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

TEST(FormationTest, ProcessesWithTheSameListBecomeOneCluster) {
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    Founding founding(seed);
    for (int i = 0; i < 10'000 && !founding.AllHaveBegun(); ++i) founding.StepAtRandom();
    ASSERT_TRUE(founding.AllHaveBegun()) << seed;
    ASSERT_EQ(founding.clusters().size(), 1u) << seed;
    for (const std::string& address : kAddresses) {
      const Process& process = founding.process(address);
      ASSERT_EQ(process.state.pledged, founding.process("a:1").state.pledged);
      ASSERT_TRUE(process.joined.empty());
    }
    ASSERT_EQ(founding.process("a:1").state.pledged[1].node, NodeId(2));
  }
}

// No matter when directories are wiped, a second cluster never starts while the first may exist.
TEST(FormationTest, EmptiedDirectoriesNeverMakeASecondCluster) {
  int begun = 0;
  for (uint64_t seed = 1; seed <= 2'000; ++seed) {
    Founding founding(seed);
    std::set<std::string> emptied;
    for (int i = 0; i < 400; ++i) {
      founding.StepAtRandom();
      const std::string& address = kAddresses[founding.random().Below(3)];
      // One node always keeps its data. If all were wiped, starting a new cluster would be correct.
      if (address != "a:1" && founding.random().Below(60) == 0) founding.Empty(address);
    }
    ASSERT_LE(founding.clusters().size(), 1u) << seed;
    begun += founding.clusters().size() == 1 ? 1 : 0;
  }
  EXPECT_GT(begun, 500);
}

TEST(FormationTest, AnEmptiedFounderJoinsWhatTheOthersHave) {
  Founding founding(7);
  while (!founding.AllHaveBegun()) founding.StepAtRandom();
  founding.Empty("b:1");
  founding.Ask("b:1", "c:1");
  founding.Step("b:1");
  EXPECT_EQ(founding.process("b:1").joined, "c:1");
}

TEST(FormationTest, NobodyBeginsWhileOneIsMissingAndAllSayWhom) {
  Founding founding(1);
  founding.Ask("a:1", "b:1");
  const Process& a = founding.process("a:1");
  const NextStep step = NextFoundingStep(a.state, a.answers);
  ASSERT_TRUE(std::holds_alternative<Wait>(step));
  EXPECT_NE(std::get<Wait>(step).reason.find("c:1"), std::string::npos);
}

TEST(FormationTest, PlacementBeginsWhereRolesAllowIt) {
  const auto candidate = [](const std::string& address, uint64_t store, bool placement) {
    return Candidate{address, StoreId(store), kAddresses, {}, false, {placement, true, true}};
  };
  const Candidate a = candidate("a:1", 1, false);
  const std::map<std::string, std::optional<Candidate>> others = {
      {"b:1", candidate("b:1", 2, false)}, {"c:1", candidate("c:1", 3, true)}};
  const NextStep step = NextFoundingStep(a, others);
  ASSERT_TRUE(std::holds_alternative<Pledge>(step));
  const std::vector<Peer>& founders = std::get<Pledge>(step).founders;
  EXPECT_EQ(founders[0], (Peer{NodeId(1), StoreId(3), "c:1", {true, true, true}}));
  EXPECT_EQ(founders[1], (Peer{NodeId(2), StoreId(1), "a:1", {false, true, true}}));

  const NextStep nobody = NextFoundingStep(a, {{"b:1", candidate("b:1", 2, false)}});
  ASSERT_TRUE(std::holds_alternative<Wait>(nobody));
  EXPECT_NE(std::get<Wait>(nobody).reason.find("--roles"), std::string::npos);
}

TEST(FormationTest, OtherListsAndCopiedDirectoriesAreNamed) {
  Candidate self{"a:1", StoreId(1), kAddresses, {}, false};
  Candidate other{"b:1", StoreId(2), {"a:1", "b:1"}, {}, false};
  const auto reason = [&] {
    const NextStep step = NextFoundingStep(self, {{"b:1", other}});
    return std::holds_alternative<Wait>(step) ? std::get<Wait>(step).reason : "";
  };
  EXPECT_NE(reason().find("other --peers"), std::string::npos);
  other.founding = kAddresses;
  other.store = self.store;
  EXPECT_NE(reason().find("copy"), std::string::npos);
}

}  // namespace
}  // namespace vectron::cmd
