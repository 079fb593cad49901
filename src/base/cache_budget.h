#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <vector>

#include "base/memory_limit.h"
#include "base/mutex.h"

namespace vectron {

// Lends the memory that a process does not need to caches of stored data, and takes it back (ADR
// 70). This class is the whole policy:
//
// - Cached bytes do not count as used in memory_limit(), so they never cause a write to be
//   rejected, and they do not affect placement.
// - Caches may grow while the process's memory, including them, is a tenth of the limit below the
//   high watermark.
// - When it comes within a twentieth, caches shrink back to that level, least recently used first.
// - An idle cache gives way to one that is in use and incomplete.
//
// Thread-safe.
class CacheBudget {
 public:
  // How often the owner calls Tick.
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

  // `measure` returns the bytes in use, including the caches.
  explicit CacheBudget(uint64_t limit_bytes,
                       std::function<uint64_t()> measure = AnonymousMemoryBytes);

  MemoryLimit& memory_limit() { return memory_; }
  uint64_t cached_bytes() const { return cached_bytes_.load(); }

  // Measures the memory, and shrinks the caches if necessary.
  void Tick();
  // Like Tick, before an allocation of `bytes` that may be too fast for the next Tick.
  void MakeRoom(uint64_t bytes);

  // The remaining methods are for the caches. They must not hold a lock that Release takes while
  // they call Register or Unregister.
  void Register(Cache* cache);
  void Unregister(Cache* cache);
  // Returns whether `cache` may grow now. Takes no lock and makes no system call.
  bool HasRoom(const Cache& cache) const;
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
  // Returns the bytes in use that are neither cached nor about to be freed.
  uint64_t RequiredBytes() const;
  void Balance(uint64_t extra_bytes) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  // Evicts `bytes` from the caches that were last used before `end_tick`.
  void Evict(uint64_t bytes, uint64_t end_tick) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const std::function<uint64_t()> measure_;
  MemoryLimit memory_;

  std::atomic<uint64_t> cached_bytes_{0};
  std::atomic<uint64_t> evicted_bytes_{0};
  std::atomic<uint64_t> capacity_bytes_{0};  // Caches may grow while cached_bytes_ is below this.
  std::atomic<uint64_t> tick_;
  std::atomic<uint64_t> wanted_tick_{0};  // When a cache last wanted room.

  Mutex mutex_;
  std::vector<Cache*> caches_ ABSL_GUARDED_BY(mutex_);
};

}  // namespace vectron
