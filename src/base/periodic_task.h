#pragma once

#include <functional>
#include <string>

#include "base/mutex.h"
#include "base/runtime.h"

namespace vectron {

// Runs a task repeatedly on a dedicated thread, waiting `period` between runs. The task may block.
class PeriodicTask {
 public:
  struct Options {
    std::string name;
    Duration period;
    bool runs_at_start = false;  // Otherwise the first run is after one period.
    ThreadPriority priority = ThreadPriority::kNormal;
  };

  PeriodicTask(Runtime* runtime, const Options& options, std::function<void()> task);
  // Stops the thread. If the task is running, waits for it to return.
  ~PeriodicTask();

 private:
  // Waits for `period`. Returns false if the task should stop.
  bool WaitForNextRun(const Clock& clock, Duration period);

  Mutex mutex_;
  CondVar wake_;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  Thread thread_;
};

}  // namespace vectron
