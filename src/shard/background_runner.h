#pragma once

#include <functional>

#include "base/mutex.h"
#include "base/thread_pool.h"

namespace vectron::shard {

// Runs one kind of background task of one shard on a shared thread pool, one at a time. The owner
// must call Stop before it destroys anything that the task uses. Thread-safe.
class BackgroundRunner {
 public:
  // `task` returns true if it should run again, which it then does after the pool's other tasks.
  BackgroundRunner(ThreadPool* pool, std::function<bool()> task)
      : pool_(*pool), task_(std::move(task)) {}

  // Makes the task run once more, unless the pool is full or Stop has been called.
  void Start();
  // Waits for the task and rejects further starts. Idempotent. The task must not call it.
  void Stop();

 private:
  void Submit() ABSL_EXCLUSIVE_LOCKS_REQUIRED(mutex_);
  void Run();

  ThreadPool& pool_;
  const std::function<bool()> task_;
  Mutex mutex_;
  CondVar done_;
  bool is_submitted_ ABSL_GUARDED_BY(mutex_) = false;
  bool is_wanted_ ABSL_GUARDED_BY(mutex_) = false;  // Started since the task last began.
  bool is_stopping_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace vectron::shard
