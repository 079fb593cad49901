#pragma once

#include "base/error.h"
#include "base/mutex.h"
#include "base/periodic_task.h"
#include "base/runtime.h"
#include "consensus/log/log_store.h"

namespace vectron::consensus {

// Scrubs the Raft log at a low rate, so that damage is found while the other replicas are still
// intact, and syncs the durable watermark. Works on its own thread, off the write path.
// Thread-safe.
class LogMonitor {
 public:
  // The arguments must outlive this object.
  LogMonitor(LogStore* log, Runtime* runtime);

  // Returns CORRUPTION once the scrub has found damage, and otherwise OK.
  Status corruption() const;

 private:
  void Run();

  LogStore& log_;
  const Clock& clock_;
  TimePoint next_scrub_;  // Accessed only by the task.
  mutable Mutex mutex_;
  Status corruption_ ABSL_GUARDED_BY(mutex_);
  PeriodicTask task_;  // Declared last because it uses the other members.
};

}  // namespace vectron::consensus
