#include "worker/unloader.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>
#include <chrono>
#include <string_view>
#include <tuple>
#include <utility>

#include "base/logging.h"
#include "base/test_config.h"

namespace vectron::worker {
namespace {

constexpr std::chrono::milliseconds kUnloadPeriod{250};
// While memory is plentiful, the shards are listed only this often.
constexpr std::chrono::seconds kListPeriod{1};
constexpr std::chrono::seconds kMakeRoomTimeout{5};
constexpr std::chrono::seconds kUnloadRetryDelay{30};
// On a full node, writes wait this long for a shard to become idle, or for a move to begin.
constexpr std::chrono::seconds kReliefTimeout{2};
// After a move, searches and checkpoints may hold the old graph for a while.
constexpr std::chrono::seconds kGraphReleaseTimeout{30};
// Background work may take several calls, such as those of a backup.
constexpr std::chrono::seconds kBackgroundIdleTime{2};

// Memory is *low* within this fraction of the limit from the high watermark, at which writes are
// rejected, and *nearly full* within the second. Each has the idle time that lets a shard leave.
constexpr uint64_t kLowMarginDivisor = 10;
constexpr std::chrono::seconds kLowIdleTime{30};
constexpr uint64_t kNearlyFullMarginDivisor = 20;
constexpr std::chrono::milliseconds kNearlyFullIdleTime{200};
// Once the caches have about all the memory that they may take, long-idle shards give way to them.
constexpr uint64_t kCachesFullMarginDivisor = 8;
constexpr std::chrono::minutes kCachesFullIdleTime{10};
// Indexes of this size add a second to the idle time.
constexpr uint64_t kIndexBytesPerIdleSecond = 32 << 20;

}  // namespace

Unloader::Unloader(Environment environment)
    : environment_(std::move(environment)),
      unload_count_(prometheus::BuildCounter()
                        .Name("vectron_worker_shard_unloads_total")
                        .Help("Times that an idle shard replica has left memory")
                        .Register(*environment_.metrics)
                        .Add({})),
      thread_(environment_.runtime->StartThread("unloader", ThreadPriority::kNormal,
                                                [this] { Run(); })) {}

void Unloader::Stop() {
  {
    MutexLock lock(mutex_);
    is_stopping_ = true;
  }
  changed_.NotifyAll();
  thread_.Join();
}

// The caller does not unload shards itself: it could end up with the last pointer to its own shard,
// whose destructor waits for it.
void Unloader::MakeRoom(uint64_t bytes) {
  if (IdleTimeMin(bytes) > kNearlyFullIdleTime) return;
  const Deadline deadline = environment_.runtime->Now() + kMakeRoomTimeout;
  MutexLock lock(mutex_);
  wanted_bytes_ += bytes;
  const uint64_t request = ++request_count_;
  changed_.NotifyAll();
  while (served_count_ < request && !is_stopping_ &&
         changed_.WaitUntil(mutex_, *environment_.runtime, deadline)) {
  }
  wanted_bytes_ -= bytes;
}

void Unloader::Run() {
  TimePoint next_list;
  while (!is_stopping_) {
    uint64_t wanted_bytes = 0;
    uint64_t request = 0;
    {
      MutexLock lock(mutex_);
      if (served_count_ == request_count_ && !is_stopping_) changed_.WaitFor(mutex_, kUnloadPeriod);
      wanted_bytes = wanted_bytes_;
      request = request_count_;
    }
    const TimePoint now = environment_.runtime->Now();
    if (now >= next_list || IdleTimeMin(wanted_bytes) <= kNearlyFullIdleTime) {
      next_list = now + kListPeriod;
      if (environment_.has_disk_space()) UnloadIdleShards(wanted_bytes);
      if (environment_.memory != nullptr) UpdateIsFreeing(now);
    }
    MutexLock lock(mutex_);
    if (std::exchange(served_count_, request) != request) changed_.NotifyAll();
  }
}

void Unloader::UpdateIsFreeing(TimePoint now) {
  MemoryLimit& memory = *environment_.memory;
  if (!chooser_.has_value()) chooser_.emplace(&memory);
  if (chooser_->Update(environment_.table->All(), now)) freeing_until_ = now + kGraphReleaseTimeout;
  if (memory.GrowthBytesLeft() > 0) relief_deadline_ = now + kReliefTimeout;
  memory.set_is_freeing(now < std::max(freeing_until_, relief_deadline_));
}

Duration Unloader::IdleTimeMin(uint64_t wanted_bytes) const {
  const MemoryLimit* const memory = environment_.memory;
  if (memory == nullptr) return Duration::max();
  uint64_t needed_bytes = memory->UsedBytes() + wanted_bytes;
  const auto is_within = [&](uint64_t divisor) {
    return needed_bytes + memory->limit_bytes() / divisor >= memory->high_watermark_bytes();
  };
  if (is_within(kNearlyFullMarginDivisor)) return kNearlyFullIdleTime;
  if (is_within(kLowMarginDivisor)) return kLowIdleTime;
  if (environment_.cache_budget != nullptr)
    needed_bytes += environment_.cache_budget->cached_bytes();
  return is_within(kCachesFullMarginDivisor) ? Duration(kCachesFullIdleTime) : Duration::max();
}

std::vector<Unloader::Candidate> Unloader::ListCandidates() const {
  const std::vector<HostedShardPtr> shards = environment_.table->All();
  std::vector<Candidate> candidates;
  absl::flat_hash_map<std::string_view, TimePoint> used_at;
  for (const HostedShardPtr& hosted : shards) {
    const shard::ShardUsage usage = hosted->shard->usage();
    if (usage.is_used) {
      TimePoint& latest = used_at[hosted->collection->name];
      latest = std::max(latest, usage.used_at);
    }
    if (usage.residency != shard::Residency::kUnloaded && !hosted->is_resharding())
      candidates.push_back({hosted, usage});
  }
  for (Candidate& candidate : candidates) {
    if (candidate.usage.is_used)
      candidate.usage.used_at = used_at[candidate.hosted->collection->name];
  }
  std::sort(candidates.begin(), candidates.end(), [](const Candidate& a, const Candidate& b) {
    return std::tie(a.usage.is_used, a.usage.used_at, a.hosted->info.id) <
           std::tie(b.usage.is_used, b.usage.used_at, b.hosted->info.id);
  });
  return candidates;
}

void Unloader::UnloadIdleShards(uint64_t wanted_bytes) {
  const std::vector<Candidate> candidates = ListCandidates();
  const TestConfig* const test = ActiveTestConfig();
  const TimePoint now = environment_.runtime->Now();
  std::erase_if(retry_at_, [now](const auto& entry) { return entry.second <= now; });
  bool is_heap_released = false;
  Duration idle_time_min = IdleTimeMin(wanted_bytes);
  for (const auto& [hosted, usage] : candidates) {
    if (is_stopping_) return;
    const bool is_short = idle_time_min <= kNearlyFullIdleTime;
    if (!usage.is_used) {
      const Duration idle_time = is_short ? idle_time_min : Duration(kBackgroundIdleTime);
      if (now - usage.accessed_at >= idle_time) Unload(*hosted);
      continue;
    }
    if (test != nullptr && now - usage.accessed_at >= test->unload_after && Unload(*hosted))
      continue;
    if (now - usage.used_at < idle_time_min) continue;
    const bool is_latest = usage.used_at == candidates.back().usage.used_at;
    if (is_latest && (wanted_bytes == 0 || environment_.memory->Fits(wanted_bytes))) continue;
    const std::chrono::milliseconds reload_allowance(hosted->shard->Stats().index_bytes * 1000 /
                                                     kIndexBytesPerIdleSecond);
    const Duration idle_time = now - usage.used_at - reload_allowance;
    // Memory that is free already is cheaper than any shard.
    if (idle_time >= idle_time_min && !std::exchange(is_heap_released, true)) {
      ReleaseFreeHeap();
      idle_time_min = IdleTimeMin(wanted_bytes);
    }
    if (idle_time < idle_time_min || !Unload(*hosted)) continue;
    ReleaseFreeHeap();
    idle_time_min = IdleTimeMin(wanted_bytes);
  }
}

bool Unloader::Unload(const HostedShard& hosted) {
  if (retry_at_.contains(hosted.info.id)) return false;
  const TimePoint accessed_at = hosted.shard->usage().accessed_at;
  const StatusOr<bool> unloaded = hosted.shard->Unload();
  if (!unloaded.ok()) {
    VECTRON_LOG_WARN("shard {} stays in memory: {}", hosted.info.id.value(),
                     unloaded.status().ToString());
    retry_at_[hosted.info.id] = environment_.runtime->Now() + kUnloadRetryDelay;
  }
  if (!unloaded.value_or(false)) return false;
  unload_count_.Increment();
  // Shards that keep leaving and returning on a full node free nothing, so writes must not wait for
  // them.
  if (accessed_at < relief_deadline_)
    freeing_until_ = std::max(freeing_until_, environment_.runtime->Now() + kReliefTimeout);
  return true;
}

}  // namespace vectron::worker
