#pragma once

#include <functional>
#include <string>

#include "base/clock.h"
#include "base/mutex.h"
#include "base/thread.h"

namespace vectron::backup {

// Runs a task that may block on a thread of its own, with a pause of `period` before each run.
class PeriodicTask {
 public:
  PeriodicTask(const std::string& name, Duration period, std::function<void()> task);
  // Waits for a run in progress.
  ~PeriodicTask();

 private:
  // Returns false if the task should stop.
  bool Pause(Duration period);

  Mutex mutex_;
  CondVar wake_;
  bool stopping_ ABSL_GUARDED_BY(mutex_) = false;
  Thread thread_;  // Declared last because it uses the other members.
};

}  // namespace vectron::backup
