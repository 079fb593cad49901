#pragma once

#include <functional>
#include <memory>
#include <string>

#include "common/fair_executor.h"
#include "common/thread.h"

namespace vectron::consensus {

// Starts each tenant's tasks in the order of submission (see FairExecutor). Thread-safe. Tasks must
// not throw.
class Executor {
 public:
  virtual ~Executor() = default;

  virtual void SubmitFor(Tenant tenant, std::function<void()> task) = 0;
  void Submit(std::function<void()> task) { SubmitFor(kSystemTenant, std::move(task)); }
  // Runs what is queued, then joins. Later tasks are dropped. Idempotent.
  virtual void Stop() = 0;
  // Without threads of its own: runs one task; false if there is none. Executors
  // with threads return false.
  virtual bool RunOne() = 0;
  virtual size_t QueueLength() const = 0;
};

// With `thread_count` threads; with none, tasks run where RunOne is called. The
// queue is bounded by what its users submit: a few tasks a group or round.
std::unique_ptr<Executor> MakeExecutor(const std::string& name, int thread_count,
                                       ThreadPriority priority);

}  // namespace vectron::consensus
