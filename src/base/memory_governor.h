#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>

#include "base/cache_budget.h"
#include "base/clock.h"
#include "base/error.h"
#include "base/memory_levels.h"
#include "base/mutex.h"
#include "base/process_memory.h"

namespace vectron {

// How much a caller needs the memory that it reserves.
enum class MemoryNeed : uint8_t {
  kRequired,   // The work cannot be done with less. It may fill memory up to the critical level.
  kPreferred,  // There is an alternative. It may fill memory only up to the high watermark.
};

// Decides who may use the memory of a process, and what is given up when it is short (ADR 53).
// Every threshold of memory usage is defined here. The usage is read from the kernel, so that no
// allocation is missed. Cached data does not count as used. These levels apply to limits of 640 MiB
// or more:
//
// - 72% is the *soft limit*. Caches may use the memory below it. Above it, the governor evicts
//   caches, unloads idle shards, has codes narrowed, and at last has indexes replaced by smaller
//   ones.
// - 80% is the *high watermark*. Writes that add data wait or fail, unless indexes are being
//   replaced.
// - At 85%, an index that is being replaced is dropped at once, instead of serving until the end.
// - 90% is the *critical level*. No memory is granted. The rest is for requests and compactions.
//
// Whoever is about to allocate much memory first obtains a MemoryReservation. Open stores are a
// second budget, because each takes file descriptors, and any shard may be unloaded to free them.
// While the disk is low, shards are unloaded only for that, because unloading writes to it.
//
// Thread-safe.
class MemoryGovernor {
 public:
  static constexpr std::chrono::milliseconds kTickPeriod = CacheBudget::kTickPeriod;

  // Why shards should be unloaded.
  enum class Shortage : uint8_t {
    kNone,
    kMemory,       // The usage is above the soft limit, or would be with the waiting reservations.
    kBlockedLoad,  // In addition, a reservation cannot be granted unless something leaves.
    kOpenStores,   // The open stores may take more file descriptors than they should.
  };
  // What the governor wants of the indexes whose kind a node may choose.
  struct IndexBudget {
    // Smaller indexes should save this much memory. Those that are already being built count too.
    uint64_t excess_bytes = 0;
    // No index is worth replacing unless all of them together can save this much.
    uint64_t saving_bytes_min = 0;
    // Faster indexes may take this much more memory.
    uint64_t spare_bytes = 0;
    // New codes are made beside the old ones. They may take this much memory, and should be made
    // before they would need more than the second value, which is smaller.
    uint64_t recoding_bytes_max = 0;
    uint64_t recoding_bytes_safe = UINT64_MAX;
    bool has_ended = false;  // The shortage is over, so replacements may be cancelled.
    bool is_urgent = false;  // The old indexes must be dropped before the new ones are built.
  };
  // Frees the memory that shards hold. The governor calls it from one thread.
  class Reclaimer {
   public:
    struct Outcome {
      bool is_shrinking = false;       // Smaller indexes are being built.
      uint64_t reclaimable_bytes = 0;  // What further unloading and smaller indexes could free.
    };

    // Unloads idle shards, least recently used first, for as long as `shortage` reports one.
    virtual void UnloadIdleShards(absl::FunctionRef<Shortage()> shortage) = 0;
    // Starts, hastens or cancels the replacement of indexes. Does not wait for it.
    virtual Outcome ResizeIndexes(const IndexBudget& budget) = 0;

   protected:
    ~Reclaimer() = default;
  };

  // `measure` returns the bytes in use, including the caches.
  explicit MemoryGovernor(uint64_t limit_bytes,
                          std::function<uint64_t()> measure = AnonymousMemoryBytes);

  // --- Levels and usage. Each call that depends on the usage takes one system call. ---

  uint64_t limit_bytes() const { return limit_bytes_; }
  uint64_t soft_limit_bytes() const { return SoftLimitOf(high_watermark_bytes_); }
  uint64_t high_watermark_bytes() const { return high_watermark_bytes_; }
  // Lowers `*bytes`, the configured size of a cache or queue, to at most limit_bytes() / divisor.
  void ClampToFraction(size_t* bytes, uint64_t divisor) const;

  uint64_t UsedBytes() const;
  // Returns the part of the usage that the last call of Reclaim found it could not free.
  uint64_t unreclaimable_bytes() const { return unreclaimable_bytes_; }
  // Returns the memory below the soft limit that is neither used nor reserved.
  uint64_t SpareBytes() const;
  // Returns whether the usage and the reservations will exceed the soft limit even after evicted
  // data has been freed. Reclaim then takes memory from shards.
  bool IsAboveSoftLimit() const { return ExcessBytes(0) > caches_.evicted_bytes(); }
  // Returns whether less than half of the memory below the soft limit is spare.
  bool IsHalfUsed() const { return SpareBytes() < soft_limit_bytes() / 2; }
  // To avoid flapping, the pressure returns to kNormal only 1/64 of the limit below the watermark.
  MemoryPressure Pressure() const;
  // Returns whether a reservation of `bytes` would be granted now.
  bool Fits(uint64_t bytes, MemoryNeed need = MemoryNeed::kRequired) const;

  // --- Writes ---

  // Returns how many bytes one write may add. That is 0 unless the pressure is kNormal.
  uint64_t GrowthBytesLeft() const;
  // Fails unless `bytes` is less than GrowthBytesLeft: with UNAVAILABLE, which callers retry, if
  // memory is about to be freed, and otherwise with MEMORY_FULL.
  Status CheckGrowth(uint64_t bytes) const;
  // Returns whether a write of an ordinary size may not fit now, but should wait instead of
  // failing.
  bool ShouldWritesWait() const;

  // --- Caches and stores ---

  CacheBudget& caches() { return caches_; }
  void set_open_store_count_max(uint64_t count) { open_store_count_max_ = count; }
  // If memory or file descriptors are short, waits a few seconds at most for idle shards to leave.
  void MakeRoomForStore();
  void OnStoreOpened() { ++open_store_count_; }
  void OnStoreClosed() { --open_store_count_; }

  // --- Reclaiming ---

  // Shrinks the caches if necessary, and wakes RunReclaimer if that is not enough. Call it once per
  // kTickPeriod, from a thread that nothing else delays.
  void Tick();
  // Reclaims memory in the order above. Blocks while shards are unloaded. Calls must not overlap.
  void Reclaim(Reclaimer& reclaimer, TimePoint now);
  // Calls Reclaim once a second and whenever it is needed, until StopReclaimer is called. While
  // this is not running, nobody waits for memory to be reclaimed.
  void RunReclaimer(Reclaimer& reclaimer, const Clock& clock);
  void StopReclaimer();

 private:
  friend class MemoryReservation;

  bool is_freeing() const { return is_freeing_ || reserved_bytes_ > 0; }
  uint64_t CeilingOf(MemoryNeed need) const;
  bool IsFull(uint64_t used_bytes) const;
  // Adds `bytes` to the reserved memory, or returns MEMORY_FULL.
  Status Grant(uint64_t bytes, MemoryNeed need);
  // Like Grant, but first reclaims what is necessary to stay below the soft limit.
  Status ReclaimAndGrant(uint64_t bytes, MemoryNeed need);
  // Makes RunReclaimer find room for `bytes`, and waits a few seconds at most until it has tried.
  void AwaitReclaim(uint64_t bytes);
  // Returns by how much the usage, the reservations and `extra_bytes` exceed the soft limit.
  uint64_t ExcessBytes(uint64_t extra_bytes) const;
  void FitCaches(uint64_t extra_bytes);
  Shortage FindShortage(uint64_t wanted_bytes) const;
  IndexBudget MakeIndexBudget(TimePoint now);

  const uint64_t limit_bytes_;
  const uint64_t high_watermark_bytes_;
  const uint64_t critical_bytes_;
  const std::function<uint64_t()> measure_;
  CacheBudget caches_;

  mutable std::atomic<bool> was_full_{false};
  std::atomic<bool> was_short_{false};
  std::atomic<bool> is_freeing_{false};
  std::atomic<bool> is_shrinking_{false};
  std::atomic<uint64_t> reserved_bytes_{0};
  std::atomic<uint64_t> unreclaimable_bytes_{0};
  // The largest required reservation that has just failed.
  std::atomic<uint64_t> refused_bytes_{0};
  std::atomic<uint64_t> open_store_count_{0};
  std::atomic<uint64_t> open_store_count_max_{UINT64_MAX};

  // Only Reclaim uses these.
  TimePoint wait_until_;       // Writes wait until then for a shard to become idle.
  TimePoint shrinking_until_;  // An index that is being replaced may stay in memory until then.
  // This is taken from `refused_bytes_`, and is expected again until `unmet_until_`.
  uint64_t unmet_bytes_ = 0;
  TimePoint unmet_until_;

  Mutex mutex_;
  CondVar due_;
  CondVar served_;
  bool has_reclaimer_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_stopping_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_reclaim_due_ ABSL_GUARDED_BY(mutex_) = false;
  uint64_t wanted_bytes_ ABSL_GUARDED_BY(mutex_) = 0;  // The sum over the callers of AwaitReclaim.
  // Each call of AwaitReclaim takes the next number, and returns once that has been served.
  uint64_t request_count_ ABSL_GUARDED_BY(mutex_) = 0;
  uint64_t served_count_ ABSL_GUARDED_BY(mutex_) = 0;
};

// Memory that its owner is about to allocate, and that the governor therefore grants to nobody
// else. The destructor gives back what is left. Thread-safe, but calls that may grow it must not
// overlap.
class MemoryReservation {
 public:
  // It starts empty. `governor` must outlive it. If that is null, all memory is granted.
  explicit MemoryReservation(MemoryGovernor* governor) : governor_(governor) {}
  ~MemoryReservation() { Release(); }

  uint64_t bytes() const { return bytes_; }
  // Sets the size. If the added bytes do not fit, returns MEMORY_FULL and changes nothing. Never
  // waits.
  Status Resize(uint64_t bytes, MemoryNeed need = MemoryNeed::kRequired);
  // Like Resize, but first has caches evicted and idle shards unloaded if the usage would exceed
  // the soft limit. That can take seconds. The caller must hold no lock of a cache.
  Status ReclaimAndResize(uint64_t bytes, MemoryNeed need = MemoryNeed::kRequired);
  // Call as the memory is allocated. It is then part of the measured usage, and must not count
  // twice.
  void MarkAllocated(uint64_t bytes);
  void Release() { MarkAllocated(UINT64_MAX); }

 private:
  using Grant = Status (MemoryGovernor::*)(uint64_t, MemoryNeed);
  Status ResizeWith(Grant grant, uint64_t bytes, MemoryNeed need);

  MemoryGovernor* const governor_;
  std::atomic<uint64_t> bytes_{0};
};

}  // namespace vectron
