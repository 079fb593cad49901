#include "index/common/page_cache.h"

#include <atomic>

#include "base/process_memory.h"

namespace vectron::index {
namespace {

size_t CachedBytes(const PagePtr& page) {
  constexpr size_t kEntryBytes = 176;  // The list node, the hash table's slot and the string.
  return kEntryBytes + page->capacity();
}

}  // namespace

PageCache::PageCache(size_t bytes_max, CacheBudget* budget)
    : partition_bytes_max_(bytes_max / kPartitionCount), budget_(budget) {
  if (budget_ != nullptr) budget_->Register(this);
}

PageCache::~PageCache() {
  if (budget_ != nullptr) budget_->Unregister(this);
  Clear();
}

uint64_t PageCache::NewOwner() {
  static std::atomic<uint64_t> next{0};
  return next++;
}

PagePtr PageCache::Find(const Key& key) {
  Partition& partition = PartitionOf(key);
  MutexLock lock(partition.mutex);
  const auto found = partition.entries.find(key);
  if (budget_ != nullptr) budget_->RecordUse(*this, found == partition.entries.end());
  if (found == partition.entries.end()) return nullptr;
  found->second.is_used = true;
  return found->second.page;
}

void PageCache::Insert(const Key& key, PagePtr page) {
  const size_t bytes = CachedBytes(page);
  Partition& partition = PartitionOf(key);
  MutexLock lock(partition.mutex);
  Erase(partition, key);
  if (bytes > partition_bytes_max_) return;
  // Without room, one page takes the place of one other. Evicting until the new one fits would free
  // a little too much each time. The allocator keeps that memory, so it counts as used, there is
  // still no room, and the cache dwindles.
  if (budget_ != nullptr && !budget_->HasRoom(*this)) {
    if (partition.queue.empty()) return;
    Evict(partition);
  }
  while (partition.bytes + bytes > partition_bytes_max_) Evict(partition);
  partition.bytes += bytes;
  if (budget_ != nullptr) budget_->OnCached(bytes);
  partition.entries[key] = {std::move(page), partition.queue.insert(partition.queue.end(), key)};
}

size_t PageCache::Evict(Partition& partition) {
  std::list<Key>& queue = partition.queue;
  while (std::exchange(partition.entries.at(queue.front()).is_used, false))
    queue.splice(queue.end(), queue, queue.begin());
  return Erase(partition, queue.front());
}

void PageCache::Erase(const Key& key) {
  Partition& partition = PartitionOf(key);
  MutexLock lock(partition.mutex);
  Erase(partition, key);
}

size_t PageCache::Erase(Partition& partition, Key key) {
  const auto found = partition.entries.find(key);
  if (found == partition.entries.end()) return 0;
  const size_t bytes = CachedBytes(found->second.page);
  partition.bytes -= bytes;
  if (budget_ != nullptr) budget_->OnDropped(bytes);
  partition.queue.erase(found->second.position);
  partition.entries.erase(found);
  return bytes;
}

void PageCache::Clear() {
  for (Partition& partition : partitions_) {
    MutexLock lock(partition.mutex);
    while (!partition.queue.empty()) Evict(partition);
  }
}

uint64_t PageCache::Release(uint64_t bytes) {
  if (bytes == 0) return 0;
  uint64_t total = 0;
  for (Partition& partition : partitions_) {
    MutexLock lock(partition.mutex);
    for (const uint64_t before = total;
         !partition.queue.empty() && total - before <= bytes / kPartitionCount;) {
      total += Evict(partition);
    }
  }
  // Until the allocator returns them, the pages count as required memory.
  if (total > 0) ReleaseFreeHeap();
  return total;
}

size_t PageCache::memory_bytes() const {
  size_t bytes = 0;
  for (const Partition& partition : partitions_) {
    MutexLock lock(partition.mutex);
    bytes += partition.bytes;
  }
  return bytes;
}

}  // namespace vectron::index
