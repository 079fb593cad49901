#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/fair_executor.h"
#include "base/thread.h"

namespace vectron::consensus {

// Runs background tasks. Each task has a scheduling key, which usually stands for a collection.
// Tasks with the same key start in submission order (see FairExecutor). Thread-safe. Tasks must not
// throw.
class Executor {
 public:
  virtual ~Executor() = default;

  virtual void SubmitFor(SchedulingKey scheduling_key, std::function<void()> task) = 0;
  void Submit(std::function<void()> task) { SubmitFor(kSystemSchedulingKey, std::move(task)); }
  // Runs the queued tasks, then joins the threads. Tasks submitted later are dropped. Idempotent.
  virtual void Stop() = 0;
  // Runs one queued task on the calling thread. Returns false if the queue is empty or the executor
  // has its own threads.
  virtual bool RunOne() = 0;
  virtual size_t QueueLength() const = 0;
};

// Creates an executor with `thread_count` threads. With zero threads, tasks run only in RunOne. The
// queue needs no size limit, because callers keep only a few tasks queued for each Raft group.
std::unique_ptr<Executor> MakeExecutor(const std::string& name, int thread_count,
                                       ThreadPriority priority);

}  // namespace vectron::consensus
