#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "base/thread.h"
#include "index/vector_index.h"

namespace vectron::bench {

// A thread that searches continuously, from construction until Stop, while other threads modify the
// index. It measures the latency of the searches, and the recall of some of them.
//
// To measure recall on a changing index, the thread runs an exact search, an approximate search and
// another exact search for the same query. If both exact searches return a vector, that vector
// existed during the approximate search. The approximate search is expected to return it too,
// unless that search found k vectors that are nearer to the query.
class ConcurrentSearcher {
 public:
  // `index` and `queries` must outlive this object.
  ConcurrentSearcher(const index::VectorIndex& index,
                     const std::vector<std::vector<float>>& queries, uint32_t ef);
  ~ConcurrentSearcher();
  ConcurrentSearcher(const ConcurrentSearcher&) = delete;
  ConcurrentSearcher& operator=(const ConcurrentSearcher&) = delete;

  void Stop();

  // Call only after Stop.
  double recall() const;
  // Returns one line with the search count, latency percentiles and recall.
  std::string Summary() const;

 private:
  std::vector<index::Hit> Search(size_t i, bool exact) const;
  void TimeSearch(size_t i);
  void CheckRecall(size_t i);

  const index::VectorIndex& index_;
  const std::vector<std::vector<float>>& queries_;
  const uint32_t ef_;
  std::atomic<bool> stop_ = false;
  // Accessed only by the search thread until Stop returns.
  std::vector<double> wall_seconds_;
  std::vector<double> cpu_seconds_;
  size_t found_count_ = 0;
  size_t expected_count_ = 0;
  Thread thread_;  // Declared last because it uses the other members.
};

}  // namespace vectron::bench
