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

// A named thread that must be joined or detached before it is destroyed. If `body` throws, the
// process terminates. Components get their threads from Runtime::StartThread.
class Thread {
 public:
  Thread() = default;  // No thread.
  Thread(const std::string& name, ThreadPriority priority, std::function<void()> body);
  ~Thread();
  Thread(Thread&&) = default;
  Thread& operator=(Thread&&) = default;

  // Does nothing if there is no thread or it was already joined.
  void Join();
  // Only for a system call that cannot be cancelled and must not delay shutdown. `body` must own
  // everything that it uses.
  void Detach() { thread_.detach(); }

 private:
  std::thread thread_;
};

// Returns the number of CPUs in the affinity mask or the cgroup CPU quota (rounded up), whichever
// is smaller. The result is at least 1.
int UsableCores();

}  // namespace vectron
