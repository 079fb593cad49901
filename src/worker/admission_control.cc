#include "worker/admission_control.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "base/logging.h"

namespace vectron::worker {
namespace {

// A shard's backlog is its number of unindexed vectors divided by the maximum allowed (see
// IndexingBacklog::scan_fraction). Inserts are delayed once the backlog reaches this value.
constexpr double kThrottleBacklogMin = 0.5;
// Above this backlog, inserts wait for indexing even if nobody searches the shard.
constexpr double kWaitingBacklogMin = 0.4;

// Limits on how long an insert waits for indexing. Clients commonly time out after five seconds.
constexpr std::chrono::milliseconds kIndexingWaitPerPoint{10};
constexpr std::chrono::seconds kIndexingWaitMax{2};
constexpr std::chrono::milliseconds kIndexingPollPeriod{10};

Status Overloaded(std::string_view message, std::chrono::milliseconds retry_after) {
  return MakeError(Reason::kOverloaded, message,
                   {{"retry_after_ms", std::to_string(retry_after.count())}});
}

}  // namespace

// Keeps a delayed write counted in delayed_count_ and delayed_bytes_ until it runs or is dropped.
struct AdmissionControl::Reservation {
  Reservation(AdmissionControl* owner, size_t bytes_count) : admission(owner), bytes(bytes_count) {}
  ~Reservation() {
    admission->delayed_count_.fetch_sub(1);
    admission->delayed_bytes_.fetch_sub(bytes);
  }
  Reservation(const Reservation&) = delete;
  Reservation& operator=(const Reservation&) = delete;

  AdmissionControl* const admission;
  const size_t bytes;
};

AdmissionControl::AdmissionControl(Options options, TimerQueue* timers, const Clock* clock)
    : options_(std::move(options)),
      timers_(timers),
      clock_(clock),
      disk_space_(options_.disk_reserve_bytes, options_.dir) {}

void AdmissionControl::RefreshDiskSpace() {
  std::error_code error;
  const std::filesystem::space_info space = std::filesystem::space(options_.dir, error);
  if (error) return;                                 // keep the previous measurement
  if (!disk_space_.Update(space.available)) return;  // the same writes are accepted as before
  const Status can_add = disk_space_.Check(DiskSpaceUse::kAddData);
  if (can_add.ok()) {
    VECTRON_LOG_WARN("worker: disk space is available again; accepting writes");
  } else {
    const Status can_delete = disk_space_.Check(DiskSpaceUse::kDeleteData);
    const Status& rejection = can_delete.ok() ? can_add : can_delete;
    VECTRON_LOG_ERROR("worker: {}", std::string(rejection.message()));
  }
}

StatusOr<Duration> AdmissionControl::ComputeWriteDelay(double backlog, Deadline deadline) const {
  if (backlog < kThrottleBacklogMin) return Duration::zero();
  if (backlog >= 1) {
    return Overloaded("the shard has too many vectors that are not indexed yet",
                      2 * options_.delay_max);
  }
  const double pressure = (backlog - kThrottleBacklogMin) / (1 - kThrottleBacklogMin);
  const Duration delay = std::chrono::duration_cast<Duration>(options_.delay_max * pressure);
  if (deadline != kNoDeadline && clock_->Now() + delay >= deadline) {
    return Overloaded("writes to the shard are throttled while its vectors are indexed",
                      options_.delay_max);
  }
  return delay;
}

void AdmissionControl::SetSearchedShards(std::span<const ShardId> shards) {
  MutexLock lock(mutex_);
  searched_shards_ = {shards.begin(), shards.end()};
}

bool AdmissionControl::IsIndexingBehind(uint64_t unindexed_count, double backlog) const {
  return unindexed_count > options_.unindexed_count_target || backlog > kWaitingBacklogMin;
}

bool AdmissionControl::ShouldWait(ShardId shard, uint64_t unindexed_count, double backlog) const {
  if (backlog > kWaitingBacklogMin) return true;
  if (unindexed_count <= options_.unindexed_count_target) return false;
  // Indexing needs memory too, and a change to smaller indexes needs time.
  const MemoryGovernor* const memory = options_.memory;
  if (memory != nullptr && memory->IsHalfUsed()) return true;
  MutexLock lock(mutex_);
  return searched_shards_.contains(shard);
}

TimePoint AdmissionControl::ComputeWaitEnd(size_t point_count, Deadline deadline) const {
  const TimePoint now = clock_->Now();
  const Duration wait = std::min<Duration>(
      static_cast<int64_t>(point_count) * kIndexingWaitPerPoint, kIndexingWaitMax);
  return now + (deadline == kNoDeadline ? wait : std::min<Duration>(wait, (deadline - now) / 2));
}

Duration AdmissionControl::ComputeWait(TimePoint wait_end) const {
  return std::clamp<Duration>(wait_end - clock_->Now(), Duration::zero(), kIndexingPollPeriod);
}

Status AdmissionControl::RunLater(Duration delay, size_t bytes, std::function<void()> write) {
  const size_t count = delayed_count_.fetch_add(1) + 1;
  const size_t total = delayed_bytes_.fetch_add(bytes) + bytes;
  auto reservation = std::make_shared<Reservation>(this, bytes);
  if (count > options_.delayed_count_max || total > options_.delayed_bytes_max) {
    return Overloaded("too many writes are waiting for vectors to be indexed",
                      2 * options_.delay_max);
  }
  timers_->RunAfter(delay,
                    [reservation = std::move(reservation), write = std::move(write)]() mutable {
                      reservation.reset();
                      write();
                    });
  return OkStatus();
}

}  // namespace vectron::worker
