#include "worker/shard_reclaimer.h"

#include <algorithm>
#include <chrono>
#include <string_view>
#include <utility>

#include "base/logging.h"
#include "base/test_config.h"

namespace vectron::worker {
namespace {

constexpr std::chrono::seconds kUnloadRetryDelay{30};

// Returns the shards that are not unloaded, in the order of their ids.
std::vector<HostedShardPtr> OpenShardsOf(const ShardTable& table) {
  std::vector<HostedShardPtr> shards = table.All();
  std::erase_if(shards, [](const HostedShardPtr& hosted) {
    return hosted->shard->loaded_state() == nullptr;
  });
  std::sort(shards.begin(), shards.end(),
            [](const auto& a, const auto& b) { return a->info.id < b->info.id; });
  return shards;
}

std::vector<ShardUse> UsesOf(const std::vector<HostedShardPtr>& shards) {
  std::vector<ShardUse> uses;
  uses.reserve(shards.size());
  for (const HostedShardPtr& hosted : shards) {
    uses.push_back({hosted->collection->name, hosted->is_resharding(), hosted->shard->usage(),
                    hosted->shard->index_sizes()});
  }
  return uses;
}

}  // namespace

ShardReclaimer::ShardReclaimer(Environment environment)
    : environment_(std::move(environment)),
      unload_count_(prometheus::BuildCounter()
                        .Name("vectron_worker_shard_unloads_total")
                        .Help("Times that an idle shard replica has left memory")
                        .Register(*environment_.metrics)
                        .Add({})),
      thread_(environment_.runtime->StartThread("reclaimer", ThreadPriority::kNormal, [this] {
        environment_.memory->RunReclaimer(*this, *environment_.runtime);
      })) {}

void ShardReclaimer::Stop() {
  is_stopping_ = true;
  environment_.memory->StopReclaimer();
  thread_.Join();
}

void ShardReclaimer::UnloadIdleShards(absl::FunctionRef<MemoryGovernor::Shortage()> find_shortage) {
  MemoryGovernor::Shortage shortage = find_shortage();
  const bool has_disk_space = environment_.has_disk_space();
  const TimePoint now = environment_.runtime->Now();
  std::erase_if(retry_at_, [now](const auto& entry) { return entry.second <= now; });
  const TestConfig* const test = ActiveTestConfig();
  const std::vector<HostedShardPtr> shards = OpenShardsOf(*environment_.table);
  const std::vector<ShardUse> uses = UsesOf(shards);
  for (const UnloadCandidate& candidate : ListUnloadCandidates(uses, now)) {
    // Unloading flushes the store. Only a lack of file descriptors is worse than using the reserve.
    if (is_stopping_ || (!has_disk_space && shortage != MemoryGovernor::Shortage::kOpenStores))
      return;
    const HostedShard& hosted = *shards[candidate.position];
    const shard::ShardUsage& usage = uses[candidate.position].usage;
    const bool is_due_in_test =
        test != nullptr && usage.is_used && now - usage.accessed_at >= test->unload_after;
    if (!candidate.ShouldLeave(shortage) && !is_due_in_test) continue;
    // Unloading the earlier ones has taken time.
    if (hosted.shard->usage().used_at == usage.used_at && Unload(hosted))
      shortage = find_shortage();
  }
}

bool ShardReclaimer::Unload(const HostedShard& hosted) {
  if (retry_at_.contains(hosted.info.id)) return false;
  const StatusOr<bool> unloaded = hosted.shard->Unload();
  if (!unloaded.ok()) {
    VECTRON_LOG_WARN("shard {} stays in memory: {}", hosted.info.id.value(),
                     unloaded.status().ToString());
    retry_at_[hosted.info.id] = environment_.runtime->Now() + kUnloadRetryDelay;
  }
  if (unloaded.value_or(false)) unload_count_.Increment();
  return unloaded.value_or(false);
}

ShardReclaimer::Outcome ShardReclaimer::ResizeIndexes(const MemoryGovernor::IndexBudget& budget) {
  const std::vector<HostedShardPtr> shards = OpenShardsOf(*environment_.table);
  const std::vector<ShardUse> uses = UsesOf(shards);
  std::map<std::string_view, size_t> positions;
  std::vector<shard::IndexSizes> collections;
  for (const ShardUse& use : uses) {
    const auto [entry, is_new] = positions.emplace(use.collection, collections.size());
    (is_new ? collections.emplace_back() : collections[entry->second]) += use.sizes;
  }
  // See ShardOptions::large_index_bytes.
  const uint64_t saving_bytes_min =
      TestValueOr(&TestConfig::large_index_bytes, shard::ShardOptions().large_index_bytes) / 4;
  const auto choices = ChooseIndexSizes(collections, budget, saving_bytes_min);

  Outcome outcome;
  for (const auto& [name, i] : positions) {
    const shard::IndexSizes& sizes = collections[i];
    const shard::IndexSize size = choices[i].value_or(shard::IndexSize::kFastest);
    if (size < shard::IndexSize::kNarrowestCodes) continue;
    const bool narrows = size == shard::IndexSize::kNarrowestCodes;
    const uint64_t saved_bytes = narrows ? sizes.narrowable_bytes : sizes.shrinkable_bytes;
    if (saved_bytes == 0) continue;
    outcome.is_shrinking = true;
    if (sizes.is_shrinking || sizes.is_narrowing) continue;
    VECTRON_LOG_WARN("collection '{}': memory is short; {} to free {} MiB", name,
                     narrows ? "narrowing the codes" : "building smaller indexes",
                     saved_bytes >> 20);
  }
  std::vector<uint64_t> reclaimable(uses.size());
  for (size_t i = 0; i < uses.size(); ++i) {
    const size_t position = positions[uses[i].collection];
    if (collections[position].shrinkable_bytes >= saving_bytes_min)
      reclaimable[i] = uses[i].sizes.shrinkable_bytes;
    if (!choices[position].has_value()) continue;
    // After an error such as a full disk, the next call tries again.
    shards[i]->shard->SetIndexSize(*choices[position]).IgnoreError();
  }
  for (const UnloadCandidate& candidate : ListUnloadCandidates(uses, environment_.runtime->Now())) {
    if (candidate.is_idle)
      reclaimable[candidate.position] = uses[candidate.position].sizes.memory_bytes;
  }
  // If a shortage is left that no smaller index will end, the rest could not be freed after all.
  if (budget.excess_bytes > 0 && !outcome.is_shrinking) return outcome;
  for (const uint64_t bytes : reclaimable) outcome.reclaimable_bytes += bytes;
  return outcome;
}

}  // namespace vectron::worker
