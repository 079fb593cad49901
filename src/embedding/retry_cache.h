#pragma once

#include <cstddef>
#include <list>
#include <map>
#include <string>
#include <vector>

#include "base/clock.h"
#include "base/mutex.h"
#include "gateway/embedder.h"

namespace vectron::embedding {

// The finished vectors of requests that failed. A retry takes them, so it pays only for the
// remaining texts, and a request of any size eventually gets through a provider's rate limit.
//
// A vector is given only to the client that paid for it, and only once. It is dropped after ten
// minutes, or when newer ones fill 64 MiB. Texts are kept only as hashes. Thread-safe.
class RetryCache {
 public:
  // `clock` must outlive the cache.
  explicit RetryCache(const Clock* clock) : clock_(*clock) {}

  // `vectors` has one element for each text of `request`. It is empty if it was not computed.
  void Put(const gateway::EmbeddingRequest& request, gateway::Embeddings vectors);
  // Removes and returns the vectors of `request`, in the form that Put takes.
  gateway::Embeddings Take(const gateway::EmbeddingRequest& request);
  // Frees the vectors that have expired. Call it periodically unless the cache is empty.
  void Evict();
  bool is_empty() const;

 private:
  struct Entry;
  // A request may have the same text many times.
  using Index = std::multimap<std::string, std::list<Entry>::iterator>;
  struct Entry {
    std::vector<float> vector;
    TimePoint expiry;
    Index::iterator position;
  };

  std::vector<float> Remove(std::list<Entry>::iterator entry) ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);

  const Clock& clock_;
  mutable Mutex mutex_;
  std::list<Entry> entries_ ABSL_GUARDED_BY(mutex_);  // Oldest first.
  Index index_ ABSL_GUARDED_BY(mutex_);
  size_t bytes_ ABSL_GUARDED_BY(mutex_) = 0;
};

}  // namespace vectron::embedding
