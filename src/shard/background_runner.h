#pragma once

#include <functional>

#include "base/mutex.h"
#include "base/thread_pool.h"

namespace vectron::shard {

// Runs one shard's background tasks on shared thread pools. The tasks flush the shard, build
// payload indexes, or resume RocksDB after a write error.
//
// Invariants: at most one task is queued or running, and none is submitted after Stop. The owner
// must call Stop before it destroys this object or anything that a task uses.
//
// Thread-safe. The internal mutex is not held while a task runs.
class BackgroundRunner {
 public:
  // Submits `task` to `pool`. The task is dropped if this runner already has a queued or running
  // task, if the pool rejects the submission, or if Stop has been called.
  void Start(std::function<void()> task, ThreadPool* pool);
  // Waits for the current task and rejects further ones. Idempotent. Must not be called by a task.
  void Stop();

  // Records a flush request, so that a flush task that is already running flushes once more.
  void RequestFlush();
  // Consumes the flush request. Returns false if there is none or Stop has been called.
  bool TakeFlushRequest();

 private:
  Mutex mutex_;
  CondVar done_;
  bool running_ ABSL_GUARDED_BY(mutex_) = false;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  // A flush was requested and has not started yet.
  bool flush_requested_ ABSL_GUARDED_BY(mutex_) = false;
};

}  // namespace vectron::shard
