#pragma once

#include <absl/functional/function_ref.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <vector>

#include "base/mutex.h"

namespace vectron {

// Divides the memory that the MemoryGovernor can spare, the *capacity*, among the caches of stored
// data (ADR 70). Caches may grow while they are below the capacity together. When they have to
// shrink, the least recently used one does so first. An idle cache also gives way to one that is in
// use and incomplete. Thread-safe.
class CacheBudget {
 public:
  // How often the governor calls Tick.
  static constexpr std::chrono::milliseconds kTickPeriod{100};

  class Cache {
   public:
    // Evicts at least `bytes`, or everything, and returns the number of bytes evicted. Also frees
    // what earlier calls could not free yet. Thread-safe.
    virtual uint64_t Release(uint64_t bytes) = 0;

   protected:
    ~Cache() = default;

   private:
    friend class CacheBudget;
    mutable std::atomic<uint64_t> last_use_tick_{0};
  };

  // The caches may exceed a capacity other than 0 by `margin_bytes` before they have to shrink.
  explicit CacheBudget(uint64_t margin_bytes);

  uint64_t cached_bytes() const { return cached_bytes_.load(); }
  uint64_t evicted_bytes() const { return evicted_bytes_.load(); }  // Those that are not freed yet.

  // Frees what has been evicted, sets the capacity to the result of `capacity_bytes`, and shrinks
  // the caches to it if necessary.
  void Resize(absl::FunctionRef<uint64_t()> capacity_bytes);
  // Advances the time by which caches become idle, and returns the number of the tick.
  uint64_t Tick();

  // The remaining methods are for the caches. They must not hold a lock that Release takes while
  // they call Register or Unregister.
  void Register(Cache* cache);
  void Unregister(Cache* cache);
  // Returns whether `cache` may grow now. Takes no lock and makes no system call.
  bool HasRoom(const Cache& cache) const;
  // Returns whether the node can spare any memory. If so, a small cache that is needed for current
  // work may grow without room, at the expense of the least recently used ones.
  bool has_capacity() const { return capacity_bytes_ > 0; }
  // Records that a request uses `cache`, which `wants_room` if it lacks some of its data.
  void RecordUse(const Cache& cache, bool wants_room);
  // Bytes are cached, then evicted, and freed once their last reader has finished. A slow reader
  // can delay that, so evicted bytes count as used.
  void OnCached(uint64_t bytes) { cached_bytes_ += bytes; }
  void OnEvicted(uint64_t bytes) {
    evicted_bytes_ += bytes;
    cached_bytes_ -= bytes;
  }
  void OnFreed(uint64_t bytes) { evicted_bytes_ -= bytes; }
  void OnDropped(uint64_t bytes) { cached_bytes_ -= bytes; }  // Evicted and freed at once.

 private:
  bool IsRecent(uint64_t tick) const;
  // Evicts `bytes` from the caches that were last used before `end_tick`.
  void Evict(uint64_t bytes, uint64_t end_tick) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const uint64_t margin_bytes_;

  std::atomic<uint64_t> cached_bytes_{0};
  std::atomic<uint64_t> evicted_bytes_{0};
  std::atomic<uint64_t> capacity_bytes_{0};  // Caches may grow while cached_bytes_ is below this.
  std::atomic<uint64_t> tick_;
  std::atomic<uint64_t> wanted_tick_{0};  // When a cache last wanted room.

  Mutex mutex_;
  std::vector<Cache*> caches_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron
