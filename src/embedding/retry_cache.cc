#include "embedding/retry_cache.h"

#include <fmt/format.h>

#include <chrono>
#include <utility>

#include "base/sha256.h"

namespace vectron::embedding {
namespace {

constexpr size_t kCacheBytesMax = 64 << 20;
constexpr std::chrono::minutes kCacheLifetime{10};

std::string CacheKeyOf(const gateway::EmbeddingRequest& request, size_t index) {
  Sha256 hash;
  hash.Update(fmt::format("{} {} {} {} {} ", request.client.value(), static_cast<int>(request.role),
                          request.dimension, request.model.size(), request.model));
  hash.Update(fmt::format("{} {} ", request.rerank_query.size(), request.rerank_query));
  hash.Update(request.texts[index]->text);
  return hash.FinishHex();
}

size_t CacheBytesOf(const std::vector<float>& vector) {
  constexpr size_t kOverheadBytes = 256;  // The key, and a node in each container.
  return kOverheadBytes + vector.size() * sizeof(float);
}

}  // namespace

void RetryCache::Put(const gateway::EmbeddingRequest& request, gateway::Embeddings vectors) {
  for (size_t i = 0; i < vectors.size(); ++i) {
    if (vectors[i].empty()) continue;
    std::string key = CacheKeyOf(request, i);
    MutexLock lock(mutex_);
    bytes_ += CacheBytesOf(vectors[i]);
    const auto entry =
        entries_.insert(entries_.end(), {std::move(vectors[i]), clock_.Now() + kCacheLifetime, {}});
    entry->position = index_.emplace(std::move(key), entry);
    while (bytes_ > kCacheBytesMax) Remove(entries_.begin());
  }
}

gateway::Embeddings RetryCache::Take(const gateway::EmbeddingRequest& request) {
  gateway::Embeddings vectors(request.texts.size());
  for (size_t i = 0; i < vectors.size() && !is_empty(); ++i) {
    const std::string key = CacheKeyOf(request, i);
    MutexLock lock(mutex_);
    const auto found = index_.find(key);
    if (found != index_.end()) vectors[i] = Remove(found->second);
  }
  return vectors;
}

void RetryCache::Evict() {
  MutexLock lock(mutex_);
  const TimePoint now = clock_.Now();
  while (!entries_.empty() && entries_.front().expiry <= now) Remove(entries_.begin());
}

bool RetryCache::is_empty() const {
  MutexLock lock(mutex_);
  return entries_.empty();
}

std::vector<float> RetryCache::Remove(std::list<Entry>::iterator entry) {
  std::vector<float> vector = std::move(entry->vector);
  bytes_ -= CacheBytesOf(vector);
  index_.erase(entry->position);
  entries_.erase(entry);
  return vector;
}

}  // namespace vectron::embedding
