#include "worker/reclaim_policy.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <chrono>
#include <numeric>
#include <utility>

namespace vectron::worker {
namespace {

// Background work may take several calls, such as those of a backup.
constexpr std::chrono::seconds kBackgroundIdleTime{2};
// A shard is idle after this time, plus one second for each kIndexBytesPerIdleSecond of its
// indexes. Loading shards again thus stays a small share of a node's work.
constexpr std::chrono::milliseconds kIdleTimeMin{200};
constexpr uint64_t kIndexBytesPerIdleSecond = 32 << 20;

// Returns the positions in `collections`, from the largest `saving` to the smallest.
std::vector<size_t> OrderBy(std::span<const shard::IndexSizes> collections,
                            uint64_t shard::IndexSizes::* saving) {
  std::vector<size_t> order(collections.size());
  std::iota(order.begin(), order.end(), 0);
  std::stable_sort(order.begin(), order.end(), [&](size_t a, size_t b) {
    return collections[a].*saving > collections[b].*saving;
  });
  return order;
}

// Chooses the collections whose codes become narrower, and returns whether there are any. It
// chooses none if they could not free `excess_bytes` together.
bool ChooseNarrowerCodes(std::span<const shard::IndexSizes> collections,
                         const MemoryGovernor::IndexBudget& budget, uint64_t excess_bytes,
                         std::vector<std::optional<shard::IndexSize>>* choices) {
  const bool is_under_way = std::any_of(collections.begin(), collections.end(),
                                        [](const auto& sizes) { return sizes.is_narrowing; });
  std::vector<size_t> chosen;
  for (const size_t i : OrderBy(collections, &shard::IndexSizes::narrowable_bytes)) {
    const shard::IndexSizes& sizes = collections[i];
    // The new codes add to the usage until they are complete, so only then can more be decided.
    const bool is_due = excess_bytes > 0 || sizes.narrowest_code_bytes > budget.recoding_bytes_safe;
    const bool starts = !is_under_way && is_due && sizes.narrowable_bytes > 0 &&
                        !sizes.is_shrinking &&
                        sizes.narrowest_code_bytes < budget.recoding_bytes_max;
    if (!starts && !sizes.is_narrowing) continue;
    chosen.push_back(i);
    excess_bytes -= std::min(excess_bytes, sizes.narrowable_bytes);
  }
  if (excess_bytes > 0 && !is_under_way) return false;
  for (const size_t i : chosen) (*choices)[i] = shard::IndexSize::kNarrowestCodes;
  return !chosen.empty();
}

}  // namespace

bool UnloadCandidate::ShouldLeave(MemoryGovernor::Shortage shortage) const {
  using Shortage = MemoryGovernor::Shortage;
  // Running out of file descriptors would fail requests, so any shard leaves for that.
  if (is_unused || shortage == Shortage::kOpenStores) return true;
  return is_idle &&
         (shortage == Shortage::kBlockedLoad || (shortage == Shortage::kMemory && !is_latest));
}

std::vector<UnloadCandidate> ListUnloadCandidates(std::span<const ShardUse> shards, TimePoint now) {
  absl::flat_hash_map<std::string_view, TimePoint> used_at;
  TimePoint latest;
  for (const ShardUse& shard : shards) {
    if (!shard.usage.is_used) continue;
    used_at[shard.collection] = std::max(used_at[shard.collection], shard.usage.used_at);
    latest = std::max(latest, shard.usage.used_at);
  }
  const auto last_use = [&](const ShardUse& shard) {
    return shard.usage.is_used ? used_at[shard.collection] : shard.usage.accessed_at;
  };
  std::vector<UnloadCandidate> candidates;
  for (size_t i = 0; i < shards.size(); ++i) {
    const ShardUse& shard = shards[i];
    if (shard.usage.residency == shard::Residency::kUnloaded || shard.is_resharding) continue;
    const bool is_used = shard.usage.is_used;
    const Duration idle_time = now - last_use(shard);
    const std::chrono::milliseconds reload_allowance(
        is_used ? shard.sizes.memory_bytes * 1000 / kIndexBytesPerIdleSecond : 0);
    candidates.push_back({.position = i,
                          .is_unused = !is_used && idle_time >= kBackgroundIdleTime,
                          .is_idle = idle_time >= kIdleTimeMin + reload_allowance,
                          .is_latest = is_used && last_use(shard) == latest});
  }
  const auto rank = [&](const UnloadCandidate& candidate) {
    const ShardUse& shard = shards[candidate.position];
    return std::pair(shard.usage.is_used, last_use(shard));
  };
  std::stable_sort(candidates.begin(), candidates.end(),
                   [&](const auto& a, const auto& b) { return rank(a) < rank(b); });
  return candidates;
}

std::vector<std::optional<shard::IndexSize>> ChooseIndexSizes(
    std::span<const shard::IndexSizes> collections, const MemoryGovernor::IndexBudget& budget,
    uint64_t saving_bytes_min) {
  using shard::IndexSize;
  uint64_t excess_bytes = budget.excess_bytes;
  uint64_t spare_bytes = budget.spare_bytes;
  uint64_t possible_bytes = 0;
  for (const shard::IndexSizes& sizes : collections) {
    possible_bytes += sizes.shrinkable_bytes;
    if (sizes.is_shrinking) {
      excess_bytes -= std::min(excess_bytes, sizes.shrinkable_bytes);
      spare_bytes = 0;
    }
    // Cancelling the faster index frees its memory at once, and that may be enough.
    if (sizes.is_growing) excess_bytes -= std::min(excess_bytes, sizes.growth_bytes);
  }
  if (possible_bytes < budget.saving_bytes_min) excess_bytes = 0;

  std::vector<std::optional<IndexSize>> choices(collections.size());
  if (ChooseNarrowerCodes(collections, budget, excess_bytes, &choices)) return choices;

  const IndexSize smallest = budget.is_urgent ? IndexSize::kSmallestAtOnce : IndexSize::kSmallest;
  for (const size_t i : OrderBy(collections, &shard::IndexSizes::shrinkable_bytes)) {
    const shard::IndexSizes& sizes = collections[i];
    const bool has_shrunk = sizes.growth_bytes > 0;
    if (sizes.is_shrinking) {
      choices[i] = budget.has_ended && !has_shrunk ? IndexSize::kFastest : smallest;
    } else if (sizes.is_growing) {
      choices[i] = budget.excess_bytes > 0 ? smallest : IndexSize::kFastest;
    } else if (has_shrunk && sizes.growth_bytes <= spare_bytes) {
      choices[i] = IndexSize::kFastest;
      spare_bytes -= sizes.growth_bytes;
    } else if (has_shrunk || (excess_bytes > 0 && sizes.shrinkable_bytes >= saving_bytes_min)) {
      choices[i] = smallest;
      excess_bytes -= std::min(excess_bytes, sizes.shrinkable_bytes);
    } else if (sizes.wider_code_bytes > 0 && sizes.wider_code_bytes <= spare_bytes) {
      choices[i] = IndexSize::kWiderCodes;
      spare_bytes -= sizes.wider_code_bytes;
    }
  }
  return choices;
}

}  // namespace vectron::worker
