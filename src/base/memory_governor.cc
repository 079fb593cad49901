#include "base/memory_governor.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "base/coverage_mark.h"
#include "base/retry_window.h"
#include "base/test_config.h"

namespace vectron {
namespace {

// Margins that keep a decision from being reversed at once, as fractions of the limit.
constexpr uint64_t kCacheMarginDivisor = 32;   // Caches are evicted this far above the soft limit.
constexpr uint64_t kResumeMarginDivisor = 64;  // Writes resume this far below the high watermark.
constexpr uint64_t kCancelMarginDivisor = 10;  // A shortage is over this far below the soft limit.
// Slower indexes are not worth a saving below this fraction of the limit. The few points of the
// test configuration could never save that much, so it has no such minimum.
constexpr uint64_t kSavingDivisor = 64;

constexpr std::chrono::seconds kReclaimPeriod{1};
// While memory stays short, Reclaim is called once per this many ticks.
constexpr uint64_t kTicksPerReclaim = 3;
constexpr std::chrono::seconds kReclaimTimeout{5};
// On a full node, writes wait this long for a shard to become idle before they fail.
constexpr std::chrono::seconds kWriteWait{2};
// Searches and checkpoints may keep a replaced index in memory for this long.
constexpr std::chrono::seconds kIndexReleaseTimeout{10};
// Whoever was refused memory and still needs it asks again within this time.
constexpr std::chrono::seconds kRetryTimeout{3};

// Returns the headroom: the part of the memory limit that is kept free for requests, compaction and
// restarts. It is normally one fifth of the limit. That is too little under a small limit, because
// some buffers have a fixed size. The headroom is therefore at least 128 MiB, but never more than a
// third of the limit.
uint64_t HeadroomOf(uint64_t limit_bytes) {
  return std::clamp(uint64_t{128} << 20, limit_bytes / 5, limit_bytes / 3);
}

uint64_t Above(uint64_t bytes, uint64_t level) { return bytes - std::min(bytes, level); }

}  // namespace

MemoryGovernor::MemoryGovernor(uint64_t limit_bytes, std::function<uint64_t()> measure)
    : limit_bytes_(limit_bytes),
      high_watermark_bytes_(limit_bytes - HeadroomOf(limit_bytes)),
      critical_bytes_(limit_bytes - HeadroomOf(limit_bytes) / 2),
      measure_(std::move(measure)),
      caches_(limit_bytes / kCacheMarginDivisor) {
  FitCaches(0);
}

void MemoryGovernor::ClampToFraction(size_t* bytes, uint64_t divisor) const {
  *bytes = std::min<uint64_t>(*bytes, limit_bytes_ / divisor);
}

uint64_t MemoryGovernor::UsedBytes() const { return Above(measure_(), caches_.cached_bytes()); }

uint64_t MemoryGovernor::SpareBytes() const {
  return Above(soft_limit_bytes(), UsedBytes() + reserved_bytes_);
}

uint64_t MemoryGovernor::ExcessBytes(uint64_t extra_bytes) const {
  return Above(UsedBytes() + reserved_bytes_ + extra_bytes, soft_limit_bytes());
}

bool MemoryGovernor::IsFull(uint64_t used_bytes) const {
  // An index that is being replaced can be dropped at any moment, so the node is in no danger.
  if (is_shrinking_) return used_bytes >= critical_bytes_;
  const uint64_t margin_bytes = was_full_ ? limit_bytes_ / kResumeMarginDivisor : 0;
  return was_full_ = used_bytes >= high_watermark_bytes_ - margin_bytes;
}

MemoryPressure MemoryGovernor::Pressure() const {
  const uint64_t used = UsedBytes();
  if (!IsFull(used)) return MemoryPressure::kNormal;
  return used >= critical_bytes_ ? MemoryPressure::kCritical : MemoryPressure::kFull;
}

uint64_t MemoryGovernor::GrowthBytesLeft() const {
  const uint64_t used = UsedBytes();
  return IsFull(used) ? 0 : Above(critical_bytes_, used + reserved_bytes_);
}

bool MemoryGovernor::ShouldWritesWait() const {
  // While an index is being replaced, a little memory may be left, but too little for a write.
  return is_freeing() && GrowthBytesLeft() < critical_bytes_ - high_watermark_bytes_;
}

Status MemoryGovernor::CheckGrowth(uint64_t bytes) const {
  if (bytes < GrowthBytesLeft()) return OkStatus();
  CoverageMark("short_of_memory");
  if (is_freeing() && bytes < critical_bytes_ - high_watermark_bytes_)
    return RecoveringError("memory is being freed for new data");
  const std::string amount = bytes >> 20 == 0 ? "data" : fmt::format("{} MiB of data", bytes >> 20);
  return MakeError(Reason::kMemoryFull,
                   fmt::format("not enough memory to add {}: {} MiB of memory are in use, and "
                               "--memory-limit-bytes is {} MiB; you can still read, delete points "
                               "and drop collections",
                               amount, UsedBytes() >> 20, limit_bytes_ >> 20));
}

// --- Reservations ---

uint64_t MemoryGovernor::CeilingOf(MemoryNeed need) const {
  return need == MemoryNeed::kRequired ? critical_bytes_ : high_watermark_bytes_;
}

bool MemoryGovernor::Fits(uint64_t bytes, MemoryNeed need) const {
  // The reservations are read first, so that bytes which are allocated meanwhile are not missed.
  const uint64_t reserved_bytes = reserved_bytes_;
  return bytes < Above(CeilingOf(need), UsedBytes() + reserved_bytes);
}

Status MemoryGovernor::Grant(uint64_t bytes, MemoryNeed need) {
  MutexLock lock(mutex_);
  if (Fits(bytes, need)) {
    reserved_bytes_ += bytes;
    return OkStatus();
  }
  return MakeError(
      Reason::kMemoryFull,
      fmt::format("{} MiB of memory are needed, but {} MiB are in use or reserved, and "
                  "--memory-limit-bytes is {} MiB",
                  bytes >> 20, (UsedBytes() + reserved_bytes_) >> 20, limit_bytes_ >> 20));
}

Status MemoryGovernor::ReclaimAndGrant(uint64_t bytes, MemoryNeed need) {
  if (bytes >= CeilingOf(need)) return Grant(bytes, need);  // Nothing could make room for it.
  if (ExcessBytes(bytes) > 0) AwaitReclaim(bytes);
  const Status granted = Grant(bytes, need);
  if (granted.ok()) {
    FitCaches(0);
  } else if (need == MemoryNeed::kRequired) {
    refused_bytes_ = std::max(refused_bytes_.load(), bytes);
  }
  return granted;
}

Status MemoryReservation::Resize(uint64_t bytes, MemoryNeed need) {
  return ResizeWith(&MemoryGovernor::Grant, bytes, need);
}

Status MemoryReservation::ReclaimAndResize(uint64_t bytes, MemoryNeed need) {
  return ResizeWith(&MemoryGovernor::ReclaimAndGrant, bytes, need);
}

Status MemoryReservation::ResizeWith(Grant grant, uint64_t bytes, MemoryNeed need) {
  const uint64_t before = bytes_;
  if (governor_ == nullptr || bytes <= before) {
    MarkAllocated(Above(before, bytes));
    return OkStatus();
  }
  VECTRON_RETURN_IF_ERROR((governor_->*grant)(bytes - before, need));
  bytes_ += bytes - before;
  return OkStatus();
}

void MemoryReservation::MarkAllocated(uint64_t bytes) {
  uint64_t before = bytes_;
  while (before > 0 && !bytes_.compare_exchange_weak(before, Above(before, bytes))) {
  }
  if (before > 0) governor_->reserved_bytes_ -= std::min(before, bytes);
}

// --- Reclaiming ---

void MemoryGovernor::FitCaches(uint64_t extra_bytes) {
  caches_.Resize([&] {
    // Evicted bytes count as used until they are freed, but must not be evicted a second time.
    const uint64_t used = Above(UsedBytes(), caches_.evicted_bytes());
    return Above(soft_limit_bytes(), used + reserved_bytes_ + extra_bytes);
  });
}

void MemoryGovernor::Tick() {
  FitCaches(0);
  const uint64_t tick = caches_.Tick();
  const bool is_short = FindShortage(0) != Shortage::kNone;
  const bool was_short = was_short_.exchange(is_short);
  if (!is_short || (was_short && tick % kTicksPerReclaim != 0)) return;
  MutexLock lock(mutex_);
  is_reclaim_due_ = true;
  due_.NotifyAll();
}

void MemoryGovernor::MakeRoomForStore() {
  if (FindShortage(0) != Shortage::kNone) AwaitReclaim(0);
}

void MemoryGovernor::AwaitReclaim(uint64_t bytes) {
  MutexLock lock(mutex_);
  wanted_bytes_ += bytes;
  const uint64_t request = ++request_count_;
  is_reclaim_due_ = true;
  due_.NotifyAll();
  while (has_reclaimer_ && !is_stopping_ && served_count_ < request &&
         served_.WaitFor(mutex_, kReclaimTimeout)) {
  }
  wanted_bytes_ -= bytes;
}

MemoryGovernor::Shortage MemoryGovernor::FindShortage(uint64_t wanted_bytes) const {
  if (open_store_count_ > open_store_count_max_) return Shortage::kOpenStores;
  if (ExcessBytes(wanted_bytes) <= caches_.evicted_bytes()) return Shortage::kNone;
  const bool is_blocked = wanted_bytes > 0 && !Fits(wanted_bytes, MemoryNeed::kPreferred);
  return is_blocked ? Shortage::kBlockedLoad : Shortage::kMemory;
}

MemoryGovernor::IndexBudget MemoryGovernor::MakeIndexBudget(TimePoint now) {
  if (const uint64_t refused_bytes = refused_bytes_.exchange(0); refused_bytes > 0) {
    unmet_bytes_ = refused_bytes;
    unmet_until_ = now + kRetryTimeout;
  }
  // Granted reservations do not count. Most are brief, and an index that is being loaded may be the
  // best one to replace afterwards.
  const uint64_t used = Above(UsedBytes(), caches_.evicted_bytes());
  const uint64_t needed = used + (now < unmet_until_ ? unmet_bytes_ : 0);
  const uint64_t urgent_bytes = high_watermark_bytes_ / 2 + critical_bytes_ / 2;
  // With half of the spare memory left over, the faster index does not have to give way again soon.
  return {.excess_bytes = Above(needed, soft_limit_bytes()),
          .saving_bytes_min = ActiveTestConfig() != nullptr ? 0 : limit_bytes_ / kSavingDivisor,
          .spare_bytes = Above(soft_limit_bytes(), needed + reserved_bytes_) / 2,
          .recoding_bytes_max = Above(critical_bytes_, used),
          .recoding_bytes_safe = Above(urgent_bytes, used),
          .has_ended = needed + limit_bytes_ / kCancelMarginDivisor < soft_limit_bytes(),
          .is_urgent = used >= urgent_bytes};
}

void MemoryGovernor::Reclaim(Reclaimer& reclaimer, TimePoint now) {
  uint64_t wanted_bytes = 0;
  uint64_t request = 0;
  {
    MutexLock lock(mutex_);
    wanted_bytes = wanted_bytes_;
    request = request_count_;
    is_reclaim_due_ = false;
  }
  FitCaches(wanted_bytes);
  reclaimer.UnloadIdleShards([&] {
    const Shortage shortage = FindShortage(wanted_bytes);
    if (shortage == Shortage::kNone || shortage == Shortage::kOpenStores) return shortage;
    ReleaseFreeHeap();
    return FindShortage(wanted_bytes);
  });
  {
    MutexLock lock(mutex_);
    served_count_ = request;
    served_.NotifyAll();
  }

  IndexBudget budget = MakeIndexBudget(now);
  const bool is_short = budget.excess_bytes > 0;
  if (!is_short) shrinking_until_ = {};
  // What is in excess may be only the index that is being replaced, or has just been.
  if (now < shrinking_until_ && !budget.is_urgent) budget.excess_bytes = 0;
  const Reclaimer::Outcome outcome = reclaimer.ResizeIndexes(budget);
  if (outcome.is_shrinking) shrinking_until_ = now + kIndexReleaseTimeout;
  const bool is_shrinking = now < shrinking_until_;
  // The memory of an index that has already been replaced cannot be freed on demand.
  is_shrinking_ = outcome.is_shrinking;
  if (GrowthBytesLeft() > 0) wait_until_ = now + kWriteWait;
  is_freeing_ = is_shrinking || now < wait_until_;

  const uint64_t used = UsedBytes();
  const uint64_t left = Above(used, outcome.reclaimable_bytes);
  if (is_shrinking) {
    unreclaimable_bytes_ = std::min(left, unreclaimable_bytes_.load());
  } else {
    unreclaimable_bytes_ = left;
  }
}

void MemoryGovernor::RunReclaimer(Reclaimer& reclaimer, const Clock& clock) {
  for (;;) {
    {
      MutexLock lock(mutex_);
      has_reclaimer_ = true;
      if (!is_reclaim_due_ && !is_stopping_) due_.WaitFor(mutex_, kReclaimPeriod);
      if (is_stopping_) return;
    }
    Reclaim(reclaimer, clock.Now());
  }
}

void MemoryGovernor::StopReclaimer() {
  MutexLock lock(mutex_);
  is_stopping_ = true;
  due_.NotifyAll();
  served_.NotifyAll();
}

}  // namespace vectron
