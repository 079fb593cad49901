#include "base/periodic_task.h"

#include <utility>

namespace vectron {

PeriodicTask::PeriodicTask(Runtime* runtime, const Options& options, std::function<void()> task) {
  auto run = [this, runtime, options, task = std::move(task)] {
    if (options.runs_at_start) task();
    while (WaitForNextRun(*runtime, options.period)) task();
  };
  thread_ = runtime->StartThread(options.name, options.priority, std::move(run));
}

PeriodicTask::~PeriodicTask() {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    wake_.NotifyAll();
  }
  thread_.Join();
}

bool PeriodicTask::WaitForNextRun(const Clock& clock, Duration period) {
  const Deadline due = clock.Now() + period;
  MutexLock lock(mutex_);
  while (!stopping_ && clock.Now() < due) wake_.WaitUntil(mutex_, clock, due);
  return !stopping_;
}

}  // namespace vectron
