#include "worker/reclaim_policy.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace vectron::worker {
namespace {

using shard::IndexSize;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Shortage = MemoryGovernor::Shortage;

constexpr TimePoint kPolicyNow = TimePoint() + std::chrono::hours(1);
constexpr std::optional<IndexSize> kUnchanged;

ShardUse UsedShard(std::string_view collection, int idle_ms, uint64_t index_mib = 0) {
  const TimePoint at = kPolicyNow - std::chrono::milliseconds(idle_ms);
  return {.collection = collection,
          .usage = {shard::Residency::kLoaded, at, at, /*is_used=*/true},
          .sizes = {.memory_bytes = index_mib << 20}};
}

std::vector<size_t> Leaving(const std::vector<ShardUse>& shards, Shortage shortage) {
  std::vector<size_t> positions;
  for (const UnloadCandidate& candidate : ListUnloadCandidates(shards, kPolicyNow)) {
    if (candidate.ShouldLeave(shortage)) positions.push_back(candidate.position);
  }
  return positions;
}

TEST(UnloadPolicyTest, LeastRecentlyUsedLeavesFirstAndTheLatestOnlyForAnother) {
  const std::vector shards = {UsedShard("a", 2'000), UsedShard("b", 1'000), UsedShard("c", 3'000)};
  EXPECT_THAT(Leaving(shards, Shortage::kNone), IsEmpty());
  EXPECT_THAT(Leaving(shards, Shortage::kMemory), ElementsAre(2, 0));
  EXPECT_THAT(Leaving(shards, Shortage::kBlockedLoad), ElementsAre(2, 0, 1));
}

TEST(UnloadPolicyTest, ShardsOfACollectionAreUsedTogether) {
  const std::vector shards = {UsedShard("a", 60'000), UsedShard("a", 50), UsedShard("b", 0)};
  EXPECT_THAT(Leaving(shards, Shortage::kBlockedLoad), IsEmpty());
}

TEST(UnloadPolicyTest, ALargeShardMustHaveBeenIdleForLongerUnlessFilesAreShort) {
  const std::vector shards = {UsedShard("large", 5'000, 320), UsedShard("small", 4'000, 32),
                              UsedShard("latest", 0)};
  EXPECT_THAT(Leaving(shards, Shortage::kMemory), ElementsAre(1));
  EXPECT_THAT(Leaving(shards, Shortage::kOpenStores), ElementsAre(0, 1, 2));
}

TEST(UnloadPolicyTest, WhatOnlyBackgroundWorkOpenedLeavesWithoutAShortage) {
  std::vector shards = {UsedShard("a", 2'000), UsedShard("b", 1'000), UsedShard("c", 9'000)};
  shards[0].usage.is_used = shards[1].usage.is_used = shards[2].usage.is_used = false;
  shards[2].is_resharding = true;
  EXPECT_THAT(Leaving(shards, Shortage::kNone), ElementsAre(0));
  EXPECT_THAT(Leaving(shards, Shortage::kMemory), ElementsAre(0, 1));
}

std::vector<std::optional<IndexSize>> Choose(const std::vector<shard::IndexSizes>& collections,
                                             const MemoryGovernor::IndexBudget& budget) {
  return ChooseIndexSizes(collections, budget, /*saving_bytes_min=*/4);
}

TEST(IndexSizePolicyTest, TheLargestCollectionsShrinkUntilTheExcessIsCovered) {
  const std::vector<shard::IndexSizes> sizes = {
      {.shrinkable_bytes = 50}, {.shrinkable_bytes = 100}, {.shrinkable_bytes = 3}};
  EXPECT_THAT(Choose(sizes, {}), ElementsAre(kUnchanged, kUnchanged, kUnchanged));
  EXPECT_THAT(Choose(sizes, {.excess_bytes = 100}),
              ElementsAre(kUnchanged, IndexSize::kSmallest, kUnchanged));
  EXPECT_THAT(Choose(sizes, {.excess_bytes = 1'000, .is_urgent = true}),
              ElementsAre(IndexSize::kSmallestAtOnce, IndexSize::kSmallestAtOnce, kUnchanged));
  EXPECT_THAT(Choose(sizes, {.excess_bytes = 1'000, .saving_bytes_min = 200}),
              ElementsAre(kUnchanged, kUnchanged, kUnchanged));
}

TEST(IndexSizePolicyTest, GraphsGetNarrowerCodesBeforeAnyIsReplaced) {
  constexpr auto kNarrowest = IndexSize::kNarrowestCodes;
  std::vector<shard::IndexSizes> sizes = {
      {.shrinkable_bytes = 100, .narrowable_bytes = 20, .narrowest_code_bytes = 25},
      {.shrinkable_bytes = 80, .narrowable_bytes = 60, .narrowest_code_bytes = 10}};
  EXPECT_THAT(Choose(sizes, {.excess_bytes = 60, .recoding_bytes_max = 30}),
              ElementsAre(kUnchanged, kNarrowest));
  EXPECT_THAT(Choose(sizes, {.excess_bytes = 80, .recoding_bytes_max = 30}),
              ElementsAre(kNarrowest, kNarrowest));
  // Narrower codes would not be enough, or there is no room to make them.
  EXPECT_THAT(Choose(sizes, {.excess_bytes = 90, .recoding_bytes_max = 30}),
              ElementsAre(IndexSize::kSmallest, kUnchanged));
  EXPECT_THAT(Choose(sizes, {.excess_bytes = 60, .recoding_bytes_max = 5}),
              ElementsAre(IndexSize::kSmallest, kUnchanged));
  // Codes are narrowed before the shortage if there would be no room for that later.
  EXPECT_THAT(Choose(sizes, {.recoding_bytes_max = 30, .recoding_bytes_safe = 20}),
              ElementsAre(kNarrowest, kUnchanged));
  // The new codes themselves must not cause a replacement.
  sizes[1].is_narrowing = true;
  EXPECT_THAT(Choose(sizes, {.excess_bytes = 90, .is_urgent = true}),
              ElementsAre(kUnchanged, kNarrowest));
}

TEST(IndexSizePolicyTest, CodesWidenWhenTheNewOnesFitBesideTheOld) {
  const std::vector<shard::IndexSizes> sizes = {{.wider_code_bytes = 50}, {.wider_code_bytes = 50}};
  EXPECT_THAT(Choose(sizes, {.spare_bytes = 49}), ElementsAre(kUnchanged, kUnchanged));
  EXPECT_THAT(Choose(sizes, {.spare_bytes = 99}), ElementsAre(IndexSize::kWiderCodes, kUnchanged));
}

TEST(IndexSizePolicyTest, AReplacementInProgressCountsAndIsCancelledOnlyBeforeAShardHasSwitched) {
  std::vector<shard::IndexSizes> sizes = {{.shrinkable_bytes = 50, .is_shrinking = true},
                                          {.shrinkable_bytes = 100}};
  EXPECT_THAT(Choose(sizes, {.excess_bytes = 50}), ElementsAre(IndexSize::kSmallest, kUnchanged));
  EXPECT_THAT(Choose(sizes, {.has_ended = true}), ElementsAre(IndexSize::kFastest, kUnchanged));
  sizes[0].growth_bytes = 50;
  EXPECT_THAT(Choose(sizes, {.has_ended = true}), ElementsAre(IndexSize::kSmallest, kUnchanged));
}

TEST(IndexSizePolicyTest, CollectionsDoNotShareTheSpareMemoryToGrow) {
  EXPECT_THAT(Choose({{.growth_bytes = 60}, {.growth_bytes = 60}}, {.spare_bytes = 100}),
              ElementsAre(IndexSize::kFastest, IndexSize::kSmallest));
}

TEST(IndexSizePolicyTest, AFasterIndexThatIsBeingBuiltGivesWayFirst) {
  const std::vector<shard::IndexSizes> sizes = {{.growth_bytes = 60, .is_growing = true},
                                                {.shrinkable_bytes = 100}};
  EXPECT_THAT(Choose(sizes, {}), ElementsAre(IndexSize::kFastest, kUnchanged));
  EXPECT_THAT(Choose(sizes, {.excess_bytes = 10}), ElementsAre(IndexSize::kSmallest, kUnchanged));
}

}  // namespace
}  // namespace vectron::worker
