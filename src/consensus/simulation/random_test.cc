#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>

#include "consensus/testing/randomized_simulation.h"
#include "consensus/testing/sim_fixture.h"

namespace vectron::consensus {
namespace {

// The seeds are split over this many test instances.
constexpr uint64_t kParts = 6;
constexpr uint64_t kSeeds = 300;

class RandomTest : public testing::SimTest, public ::testing::WithParamInterface<uint64_t> {};

TEST_P(RandomTest, GroupSurvivesRandomFaults) {
  testing::RandomizedSimulation::Stats total;
  testing::ForEachSeed(GetParam(), kParts, kSeeds, [&](uint64_t seed) {
    testing::RandomizedSimulation run(seed);
    const auto failure = run.Run();
    const testing::RandomizedSimulation::Stats stats = run.GetStats();
    total.writes += stats.writes;
    total.terms += stats.terms;
    total.memberships += stats.memberships;
    total.snapshots += stats.snapshots;
    return failure;
  });
  // Report the total activity of all runs.
  RecordProperty("writes", fmt::format("{}", total.writes));
  RecordProperty("terms", fmt::format("{}", total.terms));
  RecordProperty("memberships", fmt::format("{}", total.memberships));
  RecordProperty("snapshots", fmt::format("{}", total.snapshots));
}
INSTANTIATE_TEST_SUITE_P(Parts, RandomTest, ::testing::Range<uint64_t>(0, kParts));

}  // namespace
}  // namespace vectron::consensus
