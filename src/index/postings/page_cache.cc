#include "index/postings/page_cache.h"

#include <atomic>

namespace vectron::index {
namespace {

size_t CachedBytes(const PagePtr& page) {
  constexpr size_t kEntryBytes = 160;  // The list node, the hash table's slot and the string.
  return kEntryBytes + page->capacity();
}

}  // namespace

uint64_t PageCache::NewOwner() {
  static std::atomic<uint64_t> next{0};
  return next++;
}

PagePtr PageCache::Find(const Key& key) {
  Partition& partition = PartitionOf(key);
  MutexLock lock(partition.mutex);
  const auto found = partition.positions.find(key);
  if (found == partition.positions.end()) return nullptr;
  partition.pages.splice(partition.pages.begin(), partition.pages, found->second);
  return found->second->second;
}

void PageCache::Insert(const Key& key, PagePtr page) {
  if (CachedBytes(page) > partition_bytes_max_) return;
  Partition& partition = PartitionOf(key);
  MutexLock lock(partition.mutex);
  partition.Erase(key);
  partition.bytes += CachedBytes(page);
  partition.pages.emplace_front(key, std::move(page));
  partition.positions[key] = partition.pages.begin();
  while (partition.bytes > partition_bytes_max_) partition.Erase(partition.pages.back().first);
}

void PageCache::Erase(const Key& key) {
  Partition& partition = PartitionOf(key);
  MutexLock lock(partition.mutex);
  partition.Erase(key);
}

void PageCache::Partition::Erase(const Key& key) {
  const auto found = positions.find(key);
  if (found == positions.end()) return;
  bytes -= CachedBytes(found->second->second);
  pages.erase(found->second);
  positions.erase(found);
}

void PageCache::Clear() {
  for (Partition& partition : partitions_) {
    MutexLock lock(partition.mutex);
    partition.pages.clear();
    partition.positions.clear();
    partition.bytes = 0;
  }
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
