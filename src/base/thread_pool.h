#pragma once

#include <deque>
#include <functional>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/runtime.h"

namespace vectron {

// A fixed-size thread pool with one bounded FIFO queue. Thread-safe. Tasks must not throw.
class ThreadPool {
 public:
  struct Options {
    std::string name;
    int thread_count = 1;
    size_t queue_length_max = 1024;
    ThreadPriority priority = ThreadPriority::kNormal;
  };

  ThreadPool(Runtime* runtime, const Options& options);
  // Calls Stop.
  ~ThreadPool();

  // Returns false without running `task` if the queue is full or the pool has stopped. The caller
  // is then responsible for reporting the failure.
  [[nodiscard]] bool TrySubmit(std::function<void()> task);

  // Runs the queued tasks, then joins the threads. Idempotent. Must not be called from a task.
  void Stop();

  size_t QueueLength() const;

 private:
  void Run();

  const size_t queue_length_max_;
  mutable Mutex mutex_;
  CondVar wake_;
  std::deque<std::function<void()>> queue_ ABSL_GUARDED_BY(mutex_);
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  std::vector<Thread> threads_;
};

}  // namespace vectron
