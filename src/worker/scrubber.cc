#include "worker/scrubber.h"

#include <algorithm>

#include "base/logging.h"

namespace vectron::worker {
namespace {

// Each tick verifies one chunk of a shard's files. To limit the read rate, the chunk's size is
// proportional to the time since the last tick. That time is capped at this value, so that the
// first chunk after a process pause is not huge.
constexpr std::chrono::seconds kElapsedTimeMax{2};

}  // namespace

void Scrubber::Tick() {
  const TimePoint now = clock_->Now();
  HostedShardPtr hosted;
  uint64_t bytes_max = 0;
  {
    MutexLock lock(mutex_);
    const Duration elapsed = std::min<Duration>(now - last_tick_.value_or(now), kElapsedTimeMax);
    last_tick_ = now;
    if (is_reading_) return;
    hosted = PickNextShard(now);
    if (hosted == nullptr) return;
    bytes_max = static_cast<uint64_t>(static_cast<double>(options_.bytes_per_second_max) *
                                      std::chrono::duration<double>(elapsed).count());
    if (bytes_max == 0) return;
    is_reading_ = true;
  }
  scheduler_->Submit(Scheduler::Priority::kDisk,
                     [this, hosted, bytes_max] { ScrubChunk(hosted, bytes_max); });
}

HostedShardPtr Scrubber::PickNextShard(TimePoint now) {
  const std::vector<HostedShardPtr> all = table_->All();
  std::map<ShardId, Schedule> schedules;
  HostedShardPtr selected;
  const Schedule* best = nullptr;
  for (const HostedShardPtr& hosted : all) {
    const auto it = schedules_.find(hosted->info.id);
    const Schedule& schedule =
        schedules
            .emplace(hosted->info.id, it != schedules_.end()
                                          ? it->second
                                          : Schedule{now + options_.first_delay, {}, false, {}})
            .first->second;
    if (schedule.due > now || !hosted->shard->CorruptionStatus().ok()) continue;
    // A pass verifies all files of one shard. Prefer a shard whose pass is in progress, and
    // otherwise the shard with the earliest due time.
    if (best == nullptr || schedule.is_in_progress > best->is_in_progress ||
        (schedule.is_in_progress == best->is_in_progress && schedule.due < best->due)) {
      best = &schedule;
      selected = hosted;
    }
  }
  schedules_ = std::move(schedules);
  if (selected == nullptr) return nullptr;
  Schedule& schedule = schedules_.at(selected->info.id);
  if (!schedule.is_in_progress) schedule.pass_start = now;
  schedule.is_in_progress = true;
  return selected;
}

void Scrubber::ScrubChunk(const HostedShardPtr& hosted, uint64_t bytes_max) {
  const auto progress = hosted->shard->Scrub(bytes_max);
  // Corruption is not logged here, because the shard has already logged it.
  if (!progress.ok() && ReasonOf(progress.status()) != Reason::kCorruption) {
    VECTRON_LOG_WARN("shard {}: a file could not be verified: {}", hosted->info.id.value(),
                     progress.status().ToString());
  }
  MutexLock lock(mutex_);
  is_reading_ = false;
  if (!progress.ok()) {
    ++stats_.failure_count;
    return;
  }
  stats_.read_bytes += progress->read_bytes;
  if (!progress->is_pass_complete) return;
  ++stats_.pass_count;
  const auto found = schedules_.find(hosted->info.id);
  if (found == schedules_.end()) return;
  Schedule& schedule = found->second;
  schedule.is_in_progress = false;
  schedule.due = schedule.pass_start + options_.interval;
  schedule.last_completed = clock_->Now();
}

Scrubber::Stats Scrubber::GetStats() const {
  const TimePoint now = clock_->Now();
  MutexLock lock(mutex_);
  Stats stats = stats_;
  for (const auto& [shard, schedule] : schedules_) {
    if (!schedule.last_completed.has_value()) continue;
    stats.oldest_pass_age =
        std::max(stats.oldest_pass_age,
                 std::chrono::duration_cast<std::chrono::seconds>(now - *schedule.last_completed));
  }
  return stats;
}

}  // namespace vectron::worker
