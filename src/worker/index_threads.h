#pragma once

#include <atomic>
#include <vector>

#include "base/mutex.h"
#include "base/runtime.h"
#include "worker/shard_table.h"

namespace vectron::worker {

// Threads that insert unindexed vectors into the shards' HNSW graphs. They run at the lowest
// priority, using the CPU time that searches and writes leave idle. They visit the shards
// round-robin and do a small batch of work on each. If only one shard has work, all threads work on
// it. Thread-safe.
class IndexThreads {
 public:
  // `table` must outlive this object.
  IndexThreads(Runtime* runtime, const ShardTable* table, int thread_count);
  // Calls Stop.
  ~IndexThreads();

  // Wakes sleeping threads because there may be new work. Cheap.
  void Notify();

  // Waits for the batches in progress and joins the threads. Idempotent.
  void Stop();

 private:
  void Run(size_t thread_index);

  const ShardTable* const table_;
  const int thread_count_;
  std::atomic<int> sleeping_count_{0};
  Mutex mutex_;
  CondVar wake_;
  uint64_t notify_count_ ABSL_GUARDED_BY(mutex_) = 0;
  std::atomic<bool> stop_{false};  // Set under the mutex, so that no wakeup is lost.
  std::vector<Thread> threads_;
};

}  // namespace vectron::worker
