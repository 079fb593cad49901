#pragma once

#include <functional>
#include <string>
#include <thread>

#include "base/error.h"

namespace vectron {

enum class ThreadPriority {
  // For the Raft threads and for time-critical network traffic between nodes. Same as kNormal
  // unless EnableRealtimePriority was called.
  kLatencyCritical,
  kNormal,
  kBackground,  // Low priority, for graph construction, compaction and checkpoints.
};

// After this call, new kLatencyCritical threads use the SCHED_FIFO scheduling policy. Returns
// INVALID_ARGUMENT and changes nothing if the process is not permitted to use that policy.
Status EnableRealtimePriority();

// A named thread that must be joined before it is destroyed. If `body` throws, the process
// terminates.
class Thread {
 public:
  // The system shows only the first 15 characters of `name`.
  Thread(const std::string& name, ThreadPriority priority, std::function<void()> body);
  ~Thread();
  Thread(const Thread&) = delete;
  Thread& operator=(const Thread&) = delete;

  void Join();

 private:
  std::thread thread_;
};

// Runs body(0) on the calling thread and body(1) to body(count - 1) on one new thread each, and
// waits for all of them. Use it only for work that outweighs the cost of starting threads.
void RunInParallel(const std::string& name, int count, const std::function<void(int)>& body);

// Returns the number of CPUs in the affinity mask or the cgroup CPU quota (rounded up), whichever
// is smaller. The result is at least 1.
int UsableCores();

}  // namespace vectron
