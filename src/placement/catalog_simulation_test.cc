#include <fmt/format.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <limits>

#include "consensus/testing/randomized_simulation.h"
#include "consensus/testing/sim_fixture.h"
#include "placement/catalog_machine.h"
#include "placement/testing/catalog_fixture.h"

// Runs the catalog (the cluster's metadata) in a Raft group under random faults. See
// consensus/testing/randomized_simulation.h. Every replica and every response must match a
// reference model, which applies the committed log to an in-memory catalog.

namespace vectron::placement {
namespace {

using consensus::ApplyResult;
using consensus::CommittedEntry;
using vectron::testing::SimMachine;

// Returns unique paths inside a temporary directory, which the destructor deletes.
class TempDirs {
 public:
  std::string New() { return dir_.Join(std::to_string(++count_)); }

 private:
  const vectron::testing::TempDir dir_;
  int count_ = 0;
};

// Wraps the catalog's state machine. A simulated crash resets the state to the last checkpoint.
class CatalogReplica final : public SimMachine {
 public:
  CatalogReplica(TempDirs* temp_dirs, std::string dir)
      : temp_dirs_(*temp_dirs), dir_(std::move(dir)) {
    std::filesystem::create_directories(dir_);
    // Checkpoints are written only on request, and synchronously.
    auto machine = CatalogMachine::Open({.dir = dir_,
                                         .checkpoint_entries = std::numeric_limits<uint64_t>::max(),
                                         .on_cluster_map_change = {}});
    VECTRON_CHECK_OK(machine.status());
    machine_ = *std::move(machine);
  }

  const CatalogMachine& machine() const { return *machine_; }

  LogIndex AppliedIndex() const override { return machine_->AppliedIndex(); }
  LogIndex DurableIndex() const override { return machine_->DurableIndex(); }
  StatusOr<std::vector<ApplyResult>> Apply(std::span<const CommittedEntry> entries) override {
    return machine_->Apply(entries);
  }
  void RequestFlush() override { VECTRON_CHECK_OK(machine_->WriteCheckpoint()); }
  StatusOr<LogIndex> SaveSnapshot(const std::string& dir) override {
    return machine_->SaveSnapshot(dir);
  }
  Status RestoreSnapshot(const std::string& dir) override { return machine_->RestoreSnapshot(dir); }

  std::shared_ptr<SimMachine> CloneDurable() const override {
    const std::string copy = temp_dirs_.New();
    std::filesystem::copy(dir_, copy, std::filesystem::copy_options::recursive);
    return std::make_shared<CatalogReplica>(&temp_dirs_, copy);
  }

 private:
  TempDirs& temp_dirs_;
  const std::string dir_;
  std::shared_ptr<CatalogMachine> machine_;
};

class CatalogUnderTest final : public vectron::testing::SystemUnderTest {
 public:
  std::shared_ptr<SimMachine> MakeMachine(bool) override {
    return std::make_shared<CatalogReplica>(&temp_dirs_, temp_dirs_.New());
  }

  std::string MakeCommand(uint64_t number, LogIndex, Random* random) override {
    // Repeat InitCluster, because the first attempts may be lost.
    if (number <= 3 || random->Below(100) == 0) {
      return Encode(number, InitCluster{"c1", testing::InitialMembers(3), 3});
    }
    const NodeId node(1 + random->Below(8));
    const std::string name = fmt::format("c{}", random->Below(6));
    switch (random->Below(8)) {
      case 0:
        return Encode(number,
                      testing::Registration(node.value(), fmt::format("a{}", random->Below(8))));
      case 1:
        return Encode(number,
                      SetNodeState{node, random->Below(4) == 0 ? cluster::NodeState::kRemoved
                                                               : cluster::NodeState::kUp});
      case 2:
      case 3:
        return Encode(number, CreateCollection{testing::Config(name, 2, 3),
                                               {{node}, {NodeId(1 + random->Below(3))}}});
      case 4:
        return Encode(number, DropCollection{name});
      case 5:
        return Encode(number,
                      SetReplicationFactor{name, 1 + static_cast<uint32_t>(random->Below(3))});
      case 6: {
        // The shard may or may not exist.
        const GroupId group = GroupOf(ShardId(1 + random->Below(30)));
        const uint64_t conf_version = 1 + random->Below(3);
        return Encode(number, UpdateReplicas{.completed = {{group, conf_version}},
                                             .destroyed = {},
                                             .changes = {{group, conf_version, {node}, {}}}});
      }
      default:
        return Encode(number,
                      SetPayloadIndex{name, fmt::format("f{}", random->Below(9)), PayloadIndex{}});
    }
  }

  ApplyResult Apply(LogIndex, std::string_view command) override {
    const StatusOr<Command> decoded = DecodeCommand(command);
    VECTRON_CHECK_OK(decoded.status());
    const StatusOr<CommandResult> result = ApplyCommand(*decoded, &catalog_);
    if (!result.ok()) return result.status();
    return EncodeResult(*result);
  }
  std::optional<std::string> Compare(const SimMachine& machine) const override {
    const CatalogPtr current = dynamic_cast<const CatalogReplica&>(machine).machine().Current();
    if (*current == catalog_) return std::nullopt;
    return fmt::format("the replica's catalog at version {} differs from the model's at version {}",
                       current->map_version, catalog_.map_version);
  }

 private:
  static std::string Encode(uint64_t number, decltype(Command::body) body) {
    return EncodeCommand({static_cast<int64_t>(number), std::move(body)});
  }

  TempDirs temp_dirs_;
  Catalog catalog_;
};

constexpr uint64_t kParts = 3;  // The seeds are divided among this many test instances.
constexpr uint64_t kSeeds = 12;

using CatalogSimulationTest = vectron::testing::SimTest;

TEST_F(CatalogSimulationTest, SameSeedGivesSameRun) {
  const auto run_and_get_stats = [] {
    CatalogUnderTest sut;
    vectron::testing::RandomizedSimulation run(1, &sut);
    EXPECT_EQ(run.Run(), std::nullopt);
    return run.GetStats();
  };
  EXPECT_EQ(run_and_get_stats(), run_and_get_stats());
}

class CatalogSeedsTest : public CatalogSimulationTest,
                         public ::testing::WithParamInterface<uint64_t> {};

TEST_P(CatalogSeedsTest, AllReplicasConvergeToTheModel) {
  vectron::testing::ForEachSeed(GetParam(), kParts, kSeeds, [](uint64_t seed) {
    CatalogUnderTest sut;
    return vectron::testing::RandomizedSimulation(seed, &sut).Run();
  });
}
INSTANTIATE_TEST_SUITE_P(Parts, CatalogSeedsTest, ::testing::Range<uint64_t>(0, kParts));

}  // namespace
}  // namespace vectron::placement
