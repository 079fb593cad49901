#pragma once

#include <absl/container/flat_hash_map.h>

#include <array>
#include <cstddef>
#include <cstdint>
#include <list>
#include <memory>
#include <string>
#include <utility>

#include "base/cache_budget.h"
#include "base/mutex.h"

namespace vectron::index {

using PagePtr = std::shared_ptr<const std::string>;

// Whether a read puts what it has read into the cache. A pass over all data should not.
enum class Caching : uint8_t { kFill, kBypass };

// Keeps the immutable pages of all indexes of a process within one budget. It evicts by the CLOCK
// (second chance) algorithm, so that a hit touches only the hash table. An evicted page stays valid
// for those who hold it. Thread-safe.
class PageCache final : public CacheBudget::Cache {
 public:
  // With a `budget`, which must outlive the cache, it also takes no more than that can spare.
  explicit PageCache(size_t bytes_max, CacheBudget* budget = nullptr);
  ~PageCache();

  // A page is identified by its owner, and by a number that the owner chooses.
  using Key = std::pair<uint64_t, uint64_t>;
  static uint64_t NewOwner();

  // Returns null if the page is not cached.
  PagePtr Find(const Key& key);
  void Insert(const Key& key, PagePtr page);
  void Erase(const Key& key);
  void Clear();
  uint64_t Release(uint64_t bytes) override;

  size_t memory_bytes() const;

 private:
  // Few, because one posting list of several megabytes must fit.
  static constexpr size_t kPartitionCount = 8;

  struct Entry {
    PagePtr page;
    std::list<Key>::iterator position;
    bool is_used = false;  // Since it went to the back of the queue.
  };
  struct alignas(64) Partition {
    mutable Mutex mutex;
    std::list<Key> queue ABSL_GUARDED_BY(mutex);
    absl::flat_hash_map<Key, Entry> entries ABSL_GUARDED_BY(mutex);
    size_t bytes ABSL_GUARDED_BY(mutex) = 0;
  };

  Partition& PartitionOf(const Key& key) {
    return partitions_[(key.first + key.second) % kPartitionCount];
  }

  // These return the bytes freed. Evict requires a page.
  size_t Evict(Partition& partition) ABSL_EXCLUSIVE_LOCKS_REQUIRED(partition.mutex);
  size_t Erase(Partition& partition, Key key) ABSL_EXCLUSIVE_LOCKS_REQUIRED(partition.mutex);

  const size_t partition_bytes_max_;
  CacheBudget* const budget_;
  std::array<Partition, kPartitionCount> partitions_;
};

}  // namespace vectron::index
