#include "index/postings/page_cache.h"

#include <atomic>

namespace vectron::index {
namespace {

size_t CachedBytes(const PagePtr& page) {
  constexpr size_t kEntryBytes = 160;  // The list node, the hash table's slot and the string.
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
  const auto found = partition.positions.find(key);
  if (budget_ != nullptr) budget_->RecordUse(*this, found == partition.positions.end());
  if (found == partition.positions.end()) return nullptr;
  partition.pages.splice(partition.pages.begin(), partition.pages, found->second);
  return found->second->second;
}

void PageCache::Insert(const Key& key, PagePtr page) {
  const size_t bytes = CachedBytes(page);
  if (bytes > partition_bytes_max_) return;
  Partition& partition = PartitionOf(key);
  MutexLock lock(partition.mutex);
  Erase(partition, key);
  const bool may_grow = budget_ == nullptr || budget_->HasRoom(*this);
  const size_t bytes_max = may_grow ? partition_bytes_max_ : partition.bytes;
  partition.bytes += bytes;
  if (budget_ != nullptr) budget_->OnCached(bytes);
  partition.pages.emplace_front(key, std::move(page));
  partition.positions[key] = partition.pages.begin();
  while (partition.bytes > bytes_max) Erase(partition, partition.pages.back().first);
}

void PageCache::Erase(const Key& key) {
  Partition& partition = PartitionOf(key);
  MutexLock lock(partition.mutex);
  Erase(partition, key);
}

size_t PageCache::Erase(Partition& partition, Key key) {
  const auto found = partition.positions.find(key);
  if (found == partition.positions.end()) return 0;
  const size_t bytes = CachedBytes(found->second->second);
  partition.bytes -= bytes;
  if (budget_ != nullptr) budget_->OnDropped(bytes);
  partition.pages.erase(found->second);
  partition.positions.erase(found);
  return bytes;
}

void PageCache::Clear() {
  for (Partition& partition : partitions_) {
    MutexLock lock(partition.mutex);
    while (!partition.pages.empty()) Erase(partition, partition.pages.back().first);
  }
}

uint64_t PageCache::Release(uint64_t bytes) {
  if (bytes == 0) return 0;
  uint64_t total = 0;
  for (Partition& partition : partitions_) {
    MutexLock lock(partition.mutex);
    for (const uint64_t before = total;
         !partition.pages.empty() && total - before <= bytes / kPartitionCount;) {
      total += Erase(partition, partition.pages.back().first);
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
